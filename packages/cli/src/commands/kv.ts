import { isUtf8 } from "node:buffer";
import { createReadStream } from "node:fs";
import { decodeText, errorText, QuorateError } from "@quorate/base";
import type {
  ChangeEvent,
  KeySet,
  KeyValue,
  Page,
  Txn,
  Value,
  WatchOptions,
  WriteOptions,
} from "@quorate/client";
import { deleteKeys } from "@quorate/client/internal";
import {
  type Format,
  formats,
  jsonProblem,
  maxKeyTtlMs,
  maxValueBytes,
  recipeRange,
} from "@quorate/protocol";
import { CommandFailure, exitCodes, UsageError } from "../errors.ts";
import type { ParsedOptions } from "../optionTable.ts";
import { choiceOption, durationOption, integerOption, limitOption, textOption } from "../optionValues.ts";
import { asField, print } from "../textTable.ts";
import { connectionOptions, withCluster, withFencedCluster } from "./connection.ts";
import { formatOfNewValue, noteType, valueAsLine, valueIn } from "./values.ts";

export async function runPut(
  [key = "", given = ""]: readonly string[],
  options: ParsedOptions,
): Promise<void> {
  const connection = connectionOptions(options);
  const isPermanent = /^never$/i.test(textOption(options, "ttl")?.trim() ?? "");
  const ttlMs = isPermanent ? undefined : durationOption(options, "ttl", maxKeyTtlMs);
  const condition = writeCondition(options);
  const format = choiceOption(options, "format", formats);
  const isPiped = given === "-";
  const input = Buffer.from(isPiped ? await readInput("-", "The value", maxValueBytes) : given);
  const chosen = format && valueIn(format, input, "Correct it, or choose another --format.");
  let inferred: Format | undefined;
  const replacing = (entry: KeyValue | undefined): Value => {
    requireCondition(key, entry, condition);
    if (chosen !== undefined) return chosen;
    // In `quorate get KEY | quorate put KEY -`, a failure of `get` must not erase the value.
    if (isPiped && input.length === 0 && entry?.bytes.length !== 0) {
      throw new UsageError("Standard input is empty. To store an empty value, add --format text or bytes.");
    }
    inferred = entry?.format ?? formatOfNewValue(input);
    return valueIn(
      inferred,
      input,
      `The key has the format ${inferred}. To change it, add --format text, json or bytes.`,
    );
  };
  const { revision } = await withFencedCluster(connection, async ({ kv }) => {
    // An update keeps the key's TTL and session, and starts again if the key changes after it was read.
    if (!isPermanent) return kv.update(key, (_, entry) => replacing(entry), { ttlMs });
    if (chosen !== undefined) return kv.put(key, chosen, condition);
    const entry = await kv.get(key);
    return kv.put(key, replacing(entry), entry ? { ifRevision: entry.modRevision } : { ifAbsent: true });
  });
  if (inferred !== undefined) noteType(inferred, input);
  print(options, { revision }, [revision]);
}

function requireCondition(
  key: string,
  entry: KeyValue | undefined,
  { ifAbsent, ifRevision }: WriteOptions,
): void {
  if (ifAbsent ? entry === undefined : ifRevision === undefined || ifRevision === entry?.modRevision) return;
  const found = entry === undefined ? "does not exist" : `is at revision ${entry.modRevision}`;
  const expected = ifAbsent ? "absent" : `at revision ${ifRevision}`;
  throw new QuorateError(
    "CONFLICT",
    `The key ${JSON.stringify(key)} ${found}, but the write expected it to be ${expected}. Read it again before retrying.`,
  );
}

export function writeCondition(options: ParsedOptions): WriteOptions {
  const ifRevision = integerOption(options, "if-revision", { from: 1, to: Number.MAX_SAFE_INTEGER });
  if (options["if-absent"] && ifRevision !== undefined) {
    throw new UsageError("--if-absent cannot be used with --if-revision.");
  }
  if (options["if-absent"]) return { ifAbsent: true };
  return ifRevision === undefined ? {} : { ifRevision };
}

export async function runGet([key = ""]: readonly string[], options: ParsedOptions): Promise<void> {
  const pair = await withCluster(connectionOptions(options), (cluster) =>
    cluster.kv.get(key, revisionOption(options)),
  );
  if (pair === undefined) throw notFound(key, "quorate list PREFIX");
  if (options.json) {
    process.stdout.write(`${JSON.stringify(pairAsJson(pair))}\n`);
  } else if (process.stdout.isTTY) {
    process.stdout.write(`${isUtf8(pair.bytes) ? Buffer.from(pair.bytes) : valueAsLine(pair.bytes)}\n`);
  } else {
    process.stdout.write(pair.bytes);
  }
}

/** Returns advice if `key` ends with a separator, and so was probably meant as a prefix. */
function prefixAdvice(key: string, remedy: string): string {
  return /[/:]$/.test(key) ? ` For all keys that start with it, use ${remedy}.` : "";
}

function notFound(key: string, remedy: string): CommandFailure {
  const message = `Key ${JSON.stringify(key)} not found.${prefixAdvice(key, remedy)}`;
  return new CommandFailure(exitCodes.notFound, message);
}

function revisionOption(options: ParsedOptions): { readonly revision?: number } {
  const revision = integerOption(options, "revision", { from: 1, to: Number.MAX_SAFE_INTEGER });
  return revision === undefined ? {} : { revision };
}

/** The value is base64-encoded if `format` is "bytes". */
export function pairAsJson(pair: KeyValue): object {
  const { format, createRevision, modRevision, version } = pair;
  const value = format === "bytes" ? Buffer.from(pair.bytes).toString("base64") : pair.value;
  return { ...keyAsJson(pair), value, format, createRevision, modRevision, version };
}

/** Adds `keyBase64` if the key is not valid UTF-8, because `key` then contains replacement characters. */
export function keyAsJson({ key, keyBytes }: Pick<KeyValue, "key" | "keyBytes">): object {
  return isUtf8(keyBytes) ? { key } : { key, keyBase64: Buffer.from(keyBytes).toString("base64") };
}

/** Returns the prefix that `--prefix` or `--all` selects, or undefined if `key` is given instead. */
function selectedPrefix(key: string | undefined, options: ParsedOptions): string | undefined {
  if ([key, options.prefix, options.all].filter((given) => given !== undefined).length !== 1) {
    throw new UsageError("Specify either KEY or --prefix PREFIX, or --all for every key.");
  }
  // Users of Redis expect `jobs/*` to match the keys that start with `jobs/`.
  if (key?.endsWith("*")) {
    process.stderr.write("quorate: * is not a wildcard here. It matches only itself.\n");
  }
  return options.all ? "" : textOption(options, "prefix");
}

export async function runDelete(positionals: readonly string[], options: ParsedOptions): Promise<void> {
  const [key = ""] = positionals;
  const prefix = selectedPrefix(positionals[0], options);
  if (prefix !== undefined && options["if-revision"]) {
    throw new UsageError("--if-revision cannot be used with --prefix or --all.");
  }
  const condition = writeCondition(options);
  const deleted = await withFencedCluster<number | boolean>(connectionOptions(options), ({ kv }) =>
    prefix === undefined
      ? kv.delete(key, condition)
      : deleteKeys(kv, options.all ? applicationKeys : [{ prefix }]),
  );
  print(options, { deleted }, deleted === false ? [] : [Number(deleted)]);
  if (deleted === false) throw notFound(key, "--prefix PREFIX");
}

/** All keys but the records of recipes. */
const applicationKeys: readonly KeySet[] = [{ to: recipeRange.from }, { from: recipeRange.to }];

export async function runList([prefix = ""]: readonly string[], options: ParsedOptions): Promise<void> {
  const keysOnly = options["keys-only"] === true;
  const limit = limitOption(options);
  const cursor = textOption(options, "cursor");
  const reading = { keysOnly, ...revisionOption(options) };
  const next = await withCluster(connectionOptions(options), async ({ kv }) => {
    const isWhole = limit === Infinity && cursor === undefined;
    const pages = isWhole
      ? kv.pages({ prefix }, reading)
      : [await kv.list({ prefix }, { ...reading, limit, cursor })];
    for await (const page of pages) {
      const lines = options.json
        ? [JSON.stringify(pageAsJson(page, keysOnly))]
        : page.entries.map((pair) => pairAsLine(pair, keysOnly));
      const text = lines.map((line) => `${line}\n`).join("");
      const readerGone = await new Promise((resolve) => process.stdout.write(text, resolve));
      if (readerGone) break;
      if (!isWhole) return page.cursor;
    }
    return undefined;
  });
  if (next !== undefined && !options.json) {
    process.stderr.write(`quorate: More keys exist. For the next page, add --cursor ${next}\n`);
  }
}

export function pageAsJson(page: Page, keysOnly: boolean): object {
  const entries = page.entries.map((pair) => {
    if (!keysOnly) return pairAsJson(pair);
    const { createRevision, modRevision, version } = pair;
    return { ...keyAsJson(pair), createRevision, modRevision, version };
  });
  return { entries, cursor: page.cursor ?? null, revision: page.revision };
}

/** Formats the key and value as one tab-separated line, with control characters escaped. */
export function pairAsLine(pair: KeyValue, keysOnly: boolean): string {
  const key = asField(pair.key);
  if (keysOnly) return key;
  return `${key}\t${valueAsLine(pair.value)}`;
}

export async function runWatch(positionals: readonly string[], options: ParsedOptions): Promise<void> {
  const [key = ""] = positionals;
  const prefix = selectedPrefix(positionals[0], options);
  const keys: KeySet = prefix === undefined ? { key } : { prefix };
  const advice = prefixAdvice(key, "--prefix PREFIX");
  if (advice !== "") {
    process.stderr.write(`quorate: Watching only the key ${JSON.stringify(key)}.${advice}\n`);
  }
  const from = integerOption(options, "from", { from: 1, to: Number.MAX_SAFE_INTEGER });
  const readerGone = new AbortController();
  process.stdout.once("error", () => readerGone.abort());
  const watching: WatchOptions = { from, prevKv: options.json === true, signal: readerGone.signal };
  const lineOf = options.json ? eventAsJson : eventAsLine;
  return withCluster(connectionOptions(options), async (cluster) => {
    try {
      const watch = cluster.kv.watch(keys, watching);
      // Fail if no node is reachable, instead of waiting forever.
      await watch.started();
      for await (const event of watch) process.stdout.write(`${lineOf(event)}\n`);
    } catch (error) {
      if (!readerGone.signal.aborted) throw error;
    }
  });
}

/** Formats an event as its revision, kind, key and value (if it has a value), separated by tabs. */
function eventAsLine(event: ChangeEvent): string {
  const what = event.kind === "put" ? pairAsLine(event.entry, false) : asField(event.key);
  return `${event.revision}\t${event.kind}\t${what}`;
}

function eventAsJson(event: ChangeEvent): string {
  const { revision, kind, last, previous } = event;
  return JSON.stringify({
    revision,
    kind,
    ...(event.kind === "put" ? pairAsJson(event.entry) : keyAsJson(event)),
    last,
    previous: previous && pairAsJson(previous),
  });
}

/** The store's maximum transaction size, plus room for JSON overhead. */
const maxDescriptionBytes: number = 8 * 1024 * 1024;

interface OpResult {
  readonly key?: string;
  readonly value?: number;
  readonly deleted?: number;
  readonly entry?: KeyValue | undefined;
  readonly entries?: readonly KeyValue[];
  readonly more?: boolean;
  readonly previous?: KeyValue | readonly KeyValue[];
  readonly count?: number;
  readonly results?: readonly OpResult[];
}

/**
 * `quorate txn` reads the argument of `kv.txn()` from JSON. Strings are stored as text, and other values as
 * JSON.
 */
export async function runTxn([file = "-"]: readonly string[], options: ParsedOptions): Promise<number> {
  const connection = connectionOptions(options);
  const description = parseDescription(await readDescription(file));
  const done = await withFencedCluster(connection, (cluster) => cluster.kv.txn(description));
  const { succeeded, revision } = done;
  const results: readonly OpResult[] = done.results;
  if (options.json) {
    process.stdout.write(`${JSON.stringify({ succeeded, revision, results: results.map(resultAsJson) })}\n`);
  } else {
    const lines = [`${succeeded ? "then" : "else"}\t${revision}`, ...results.flatMap(resultAsLines)];
    process.stdout.write(`${lines.join("\n")}\n`);
  }
  return succeeded ? exitCodes.done : exitCodes.conflict;
}

async function readDescription(file: string): Promise<string> {
  const input = await readInput(file, "The transaction", maxDescriptionBytes).catch((error: unknown) => {
    throw error instanceof UsageError
      ? error
      : new UsageError(`Cannot read the transaction: ${errorText(error)}.`);
  });
  return decodeText(input, "The transaction");
}

/** `kv.txn()` validates the transaction. */
export function parseDescription(text: string): Txn {
  const problem = jsonProblem(text);
  if (problem !== undefined) throw new UsageError(`The transaction ${problem}.`);
  return JSON.parse(text);
}

function resultAsJson(result: OpResult): object {
  const { entry, entries, previous, results } = result;
  return {
    ...result,
    ...("entry" in result && { entry: entry === undefined ? null : pairAsJson(entry) }),
    ...(entries && { entries: entries.map(pairAsJson) }),
    ...(previous && { previous: "key" in previous ? pairAsJson(previous) : previous.map(pairAsJson) }),
    ...(results && { results: results.map(resultAsJson) }),
  };
}

/** Formats the result of a read, a sequential put or an increment, one key or number per line. */
function resultAsLines({ key, value, entry, entries, previous, count, results }: OpResult): string[] {
  if (results !== undefined) return results.flatMap(resultAsLines);
  if (key !== undefined || value !== undefined) return [asField(key ?? String(value))];
  const lines = [entries ?? entry ?? previous ?? []].flat().map((pair) => pairAsLine(pair, false));
  return count === undefined ? lines : [...lines, String(count)];
}

/** Reads a file, or standard input for `-`. Throws `UsageError` as soon as it exceeds `maxBytes`. */
export async function readInput(file: string, what: string, maxBytes: number): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of file === "-" ? process.stdin : createReadStream(file)) {
    chunks.push(chunk);
    length += chunk.length;
    if (length > maxBytes) {
      const mebibytes = maxBytes / 1024 / 1024;
      throw new UsageError(
        `${what} ${file === "-" ? "on standard input" : "in the file"} exceeds the limit of ${maxBytes} bytes (${mebibytes} MiB).`,
      );
    }
  }
  return Buffer.concat(chunks);
}
