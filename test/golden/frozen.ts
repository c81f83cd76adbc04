/** What the frozen fixtures record. `pnpm freeze` writes it, and `frozen.test.ts` compares it. */
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { ByteWriter, toBytes } from "@quorate/base/pure";
import {
  type AppliedEntry,
  applyEntry,
  comparableDigest,
  type StoreState,
  viewOf,
  writeContent,
} from "@quorate/kv/machine";
import * as protocol from "@quorate/protocol";
import { comparableResult, sections } from "../../packages/kv/src/machine/snapshot/sections.ts";
import { filesBelow, root } from "../tidy/repoFiles.ts";

/** The files of `testdata` that are copied. Each has one record per line. */
export const recordFiles = [
  "commands.txt",
  "requests.txt",
  "responses.txt",
  "peers.txt",
  "disk.txt",
  "codes.txt",
];

/** Bytes are hexadecimal. */
export interface FrozenLog {
  readonly entries: readonly [index: number, term: number, data: string, results: string, digest: number][];
  /** The content of a snapshot after the last entry. */
  readonly snapshot: string;
}

export const hexOf = (pieces: Iterable<Uint8Array>): string => Buffer.concat([...pieces]).toString("hex");
export const bytesOf = (hex: string): Uint8Array => Uint8Array.from(Buffer.from(hex, "hex"));
export const snapshotOf = (state: StoreState): string => hexOf(writeContent(viewOf(state)));
export const linesOf = (...path: string[]): string[] =>
  readFileSync(join(...path), "utf8")
    .trim()
    .split("\n");

/** Removes the files of a data directory that only describe the process that wrote it, or hide it from Git. */
export function removeLockFiles(directory: string): void {
  for (const name of [
    ".gitignore",
    ".lifelines",
    ".quorate-lock",
    "lock",
    "log/LOCK",
    "log/LOG",
    "log/LOG.old",
  ]) {
    rmSync(join(directory, name), { force: true, recursive: true });
  }
}

/** Applies an entry, and returns its results, and a checksum of the digest and the state. */
export function outcomeOf(state: StoreState, entry: AppliedEntry): [results: string, digest: number] {
  const result = applyEntry(state, entry);
  const results = (result.batched ?? [result]).map((each) =>
    toBytes(protocol.resultField, comparableResult(each)),
  );
  const out = new ByteWriter(1_024);
  for (const word of comparableDigest(state)) out.varint(word);
  // The digest covers the keys, but only counts the other records.
  const { pairs, history, ...others } = sections;
  for (const { record, list, hashed = list } of Object.values(others)) {
    for (const item of hashed(state)) record.write(out, item);
  }
  return [hexOf(results), crc32(out.bytes.subarray(0, out.length))];
}

/**
 * Returns a checksum of what `version` makes of every change to one byte of a command. It changes if a later release
 * accepts a field, a kind or a value that this version did not, without requiring a later version for it.
 */
export function grammarOf(command: Uint8Array, version: number): number {
  let verdicts = "";
  for (const at of command.keys()) {
    for (let byte = 0; byte < 256; byte += 1) {
      const decoded = protocol.decodeProposal(command.with(at, byte));
      verdicts += decoded.version > version ? "l" : decoded.kind.charAt(0);
    }
  }
  return crc32(verdicts);
}

/** The constants of the state machine and the command table on which no result depends. */
const unreplicated = /^(latestClusterVersion|maxBatch(Commands|Bytes|Receives)|maxShownBytes|visitsPerStep)$/;

/** Returns the limits on which the result of a command can depend. A small log does not reach most of them. */
export function replicatedLimits(): Record<string, unknown> {
  const sources = ["kv/src/machine", "protocol/src/commands"]
    .flatMap((folder) => filesBelow(join(root, "packages", folder)))
    .filter(({ path }) => !/\/(mvcc|snapshot)\//.test(path))
    .map(({ text }) => text)
    .join("");
  const local = [...sources.matchAll(/^(?:export )?const (\w+) = ([\d_ ./*]+);/gm)].map((match) =>
    match.slice(1),
  );
  const imported = Object.entries(protocol).filter(
    ([name, value]) => typeof value === "number" && new RegExp(`\\b${name}\\b`).test(sources),
  );
  const { defaultStoreLimits, storeLimitBounds, maxKeyBytes, maxLeaseNameBytes, maxHolderBytes } = protocol;
  const limits = Object.fromEntries(
    [...local, ...imported].filter(([name]) => !unreplicated.test(String(name))),
  );
  return { ...limits, defaultStoreLimits, storeLimitBounds, maxKeyBytes, maxLeaseNameBytes, maxHolderBytes };
}
