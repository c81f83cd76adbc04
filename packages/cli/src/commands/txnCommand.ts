/**
 * `quorate txn` reads the arguments of `kv.txn()` from JSON. Strings are stored as text, and other values as
 * JSON.
 */
import { readFileSync } from "node:fs";
import type { KeyValue, TxnCompare, TxnOp } from "@quorate/client";
import type { ParsedOptions } from "../arguments.ts";
import { exitCodes } from "../exitCodes.ts";
import { UsageError } from "../usageError.ts";
import { connectionOptions, withCluster } from "./clusterConnection.ts";
import { pairAsJson } from "./getCommand.ts";
import { pairAsLine } from "./listCommand.ts";
import { readStandardInput } from "./standardInput.ts";

/** The store's maximum transaction size, plus room for JSON overhead. */
const maxDescriptionBytes: number = 8 * 1024 * 1024;

interface Description {
  readonly if: readonly TxnCompare[];
  readonly then: readonly TxnOp[];
  readonly else: readonly TxnOp[];
}

interface OpResult {
  readonly deleted?: number;
  readonly entry?: KeyValue | undefined;
  readonly entries?: readonly KeyValue[];
  readonly more?: boolean;
}

export async function runTxn(positionals: readonly string[], options: ParsedOptions): Promise<number> {
  const [file = "-"] = positionals;
  const connection = connectionOptions(options);
  const description = parseDescription(await readDescription(file));
  const done = await withCluster(connection, (cluster) =>
    cluster.kv
      .txn()
      .if(...description.if)
      .then(...description.then)
      .else(...description.else)
      .commit(),
  );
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
  const piped = file === "-" ? await readStandardInput("The transaction", maxDescriptionBytes) : undefined;
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(piped ?? readFileSync(file));
  } catch (error) {
    throw new UsageError(`Cannot read the transaction: ${(error as Error).message}.`);
  }
}

/** Validates only the outer structure. `kv.txn()` validates the comparisons and operations. */
export function parseDescription(text: string): Description {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw new UsageError(`The transaction is not valid JSON: ${(error as Error).message}.`);
  }
  requireExactIntegers(text);
  const shape =
    'The transaction must be an object {"if": […], "then": […], "else": […]}. Each field is optional.';
  if (typeof value !== "object" || value === null || Array.isArray(value)) throw new UsageError(shape);
  // biome-ignore lint/suspicious/noThenProperty: an array does not make the object thenable.
  const parts: Record<string, unknown> = { if: [], then: [], else: [], ...value };
  for (const [name, items] of Object.entries(parts)) {
    const isList = Array.isArray(items) && items.every((item) => typeof item === "object" && item !== null);
    if (!["if", "then", "else"].includes(name) || !isList) throw new UsageError(shape);
  }
  return parts as unknown as Description;
}

/** `JSON.parse` rounds large integers, such as 64-bit ids. `text` must be valid JSON. */
function requireExactIntegers(text: string): void {
  const withoutStrings = text.replace(/\\./g, "").replace(/"[^"]*"/g, "");
  for (const [literal] of withoutStrings.matchAll(/\d[\d.eE+-]*/g)) {
    if (/\D/.test(literal) || String(Number(literal)) === literal) continue;
    throw new UsageError(
      `The integer ${literal} would be stored as ${Number(literal)}. Write it as a string.`,
    );
  }
}

function resultAsJson(result: OpResult): object {
  const { deleted, entry, entries, more } = result;
  if (deleted !== undefined) return { deleted };
  if (entries !== undefined) return { entries: entries.map(pairAsJson), more };
  return "entry" in result ? { entry: entry === undefined ? null : pairAsJson(entry) } : {};
}

/** Formats the result of a read, one key per line. */
function resultAsLines({ entry, entries }: OpResult): string[] {
  const pairs = entries ?? (entry === undefined ? [] : [entry]);
  return pairs.map((pair) => pairAsLine(pair, false));
}
