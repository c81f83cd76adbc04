/**
 * The keys and records in the batch store. The keys of log entries sort by index, and before all other keys.
 *
 *   e<index, 8 bytes>   consecutive log entries of one batch; <index> is the last entry's index
 *   m/bootstrap         the bootstrap record, once the node is a member
 *   m/peers             the peer watermarks
 *   m/record            the state record, written with every batch
 */

import { crc32 } from "node:zlib";
import { unreachable } from "@quorate/base";
import {
  asIndex,
  asTerm,
  type BatchOperation,
  type BootstrapRecord,
  decodeConfiguration,
  type Entry,
  type EntryKind,
  encodeConfiguration,
  type Index,
  isMemberId,
  type MemberId,
  type PeerWatermark,
} from "@quorate/raft";
import { getUint32, getUint53, putUint32, putUint53 } from "../bytes.ts";

const entryPrefix = 0x65;

export const bootstrapKey: Uint8Array = Buffer.from("m/bootstrap");
export const recordKey: Uint8Array = Buffer.from("m/record");
export const peersKey: Uint8Array = Buffer.from("m/peers");

export function entryKey(index: Index): Uint8Array {
  const key = new Uint8Array(9);
  key[0] = entryPrefix;
  putUint53(key, 1, index);
  return key;
}

/** Sorts after all entry keys and before all other keys. */
export const entriesEnd: Uint8Array = Uint8Array.of(entryPrefix + 1);

/** Sorts before all stored keys. */
export const firstKey: Uint8Array = Uint8Array.of(0);
/** Sorts after all stored keys. */
export const lastKey: Uint8Array = Uint8Array.of(0xff);

/** Returns undefined for a malformed key, which a corrupt store may return. */
export function indexOfKey(key: Uint8Array): Index | undefined {
  return key.length === 9 && key[0] === entryPrefix ? asIndex(getUint53(key, 1)) : undefined;
}

/** Returns the operations that delete the records that end at these indexes. */
export function deletions(ends: readonly Index[]): BatchOperation[] {
  return ends.map((end) => ({ kind: "delete", key: entryKey(end) }));
}

export const entryHeaderBytes = 32;

export interface StoredEntry {
  readonly entry: Entry;
  /** The checksum (chain value) of the previous entry. This entry's checksum covers it. */
  readonly previous: number;
  readonly chain: number;
}

export interface EncodedRecord {
  readonly bytes: Uint8Array;
  /** The chain value of each entry. */
  readonly chains: readonly number[];
}

/**
 * The maximum size of a record. The size is limited because reading one entry loads its whole record. An entry that
 * exceeds this size gets its own record.
 */
export const maxRecordBytes = 32_768;

/** Returns the size of an entry in a record. */
export function entryBytes({ data }: Entry): number {
  return entryHeaderBytes + data.length;
}

export function recordBytes(entries: readonly Entry[]): number {
  return entries.reduce((sum, entry) => sum + entryBytes(entry), 0);
}

/** Splits the entries or appends of one batch into groups, one for each record. */
export function* recordGroups<Item>(
  items: readonly Item[],
  bytesOf: (item: Item) => number,
): Generator<readonly Item[], void> {
  let from = 0;
  let bytes = 0;
  for (let at = 0; at < items.length; at += 1) {
    const more = bytesOf(items[at]!);
    if (at > from && bytes + more > maxRecordBytes) {
      yield items.slice(from, at);
      [from, bytes] = [at, 0];
    }
    bytes += more;
  }
  if (from < items.length) yield items.slice(from);
}

/**
 * Encodes entries as one record. Each entry is a fixed header followed by the payload:
 *
 *   0  checksum   CRC-32 of the remaining bytes; the entry's chain value
 *   4  previous   the predecessor's chain value
 *   8  length     of the payload
 *  12  kind       1 byte, then 3 zero bytes
 *  16  term       8 bytes
 *  24  index      8 bytes
 *  32  payload
 *
 * Each checksum covers the previous checksum. If two logs have the same chain value at an index, they are therefore
 * equal up to that index. Chain values do not depend on how a node groups its entries into records. Stored bytes must
 * pass `decodeEntry` before they are used.
 */
export function encodeRecord(entries: readonly Entry[], previous: number): EncodedRecord {
  const bytes = Buffer.allocUnsafe(recordBytes(entries));
  const { buffer, byteOffset } = bytes;
  const chains: number[] = [];
  let at = 0;
  let chain = previous;
  for (const { kind, term, index, data } of entries) {
    const length = entryHeaderBytes + data.length;
    putUint32(bytes, at + 4, chain);
    putUint32(bytes, at + 8, data.length);
    putUint32(bytes, at + 12, codeOf(kind) * 0x100_0000);
    putUint53(bytes, at + 16, term);
    putUint53(bytes, at + 24, index);
    bytes.set(data, at + entryHeaderBytes);
    chain = crc32(new Uint8Array(buffer, byteOffset + at + 4, length - 4));
    putUint32(bytes, at, chain);
    chains.push(chain);
    at += length;
  }
  return { bytes, chains };
}

/** Returns where the entry at offset `at` ends, according to its unverified header. */
export function endOfEntry(record: Uint8Array, at: number): number {
  return at + entryHeaderBytes + (at + entryHeaderBytes <= record.length ? getUint32(record, at + 8) : 0);
}

/** Returns the offset of an entry according to the unverified headers, or 0 if no header has this index. */
export function offsetOfEntry(record: Uint8Array, index: Index): number {
  for (let at = 0; at + entryHeaderBytes <= record.length; at = endOfEntry(record, at)) {
    if (getUint53(record, at + 24) === index) return at;
  }
  return 0;
}

/** Returns undefined if the length, checksum or kind is invalid. The entry's data is a view of `bytes`, not a copy. */
export function decodeEntry(bytes: Uint8Array): StoredEntry | undefined {
  if (bytes.length < entryHeaderBytes) return undefined;
  if (getUint32(bytes, 8) !== bytes.length - entryHeaderBytes) return undefined;
  const chain = getUint32(bytes, 0);
  if (crc32(bytes.subarray(4)) !== chain) return undefined;
  const kind = kindOf(bytes[12]!);
  if (kind === undefined) return undefined;
  const term = asTerm(getUint53(bytes, 16));
  const index = asIndex(getUint53(bytes, 24));
  const data = bytes.subarray(entryHeaderBytes);
  return { entry: { term, index, kind, data }, previous: getUint32(bytes, 4), chain };
}

function codeOf(kind: EntryKind): number {
  switch (kind) {
    case "noop":
      return 0;
    case "command":
      return 1;
    case "configuration":
      return 2;
    default:
      return unreachable(kind);
  }
}

const kinds: readonly EntryKind[] = ["noop", "command", "configuration"];

function kindOf(code: number): EntryKind | undefined {
  return kinds[code];
}

const clusterIdDigits = 32;
const clusterIdPattern = /^[0-9a-f]{32}$/;

export interface EncodedBootstrap {
  readonly bytes: Uint8Array;
  readonly genesis: number;
}

/**
 * Encodes the bootstrap record as a checksum, the cluster id and the configuration.
 *
 * The checksum is also the first chain value (`Membership.genesis`). The state record stores that value, so recovery
 * can verify the bootstrap record. A log therefore cannot be combined with the bootstrap record of another cluster.
 */
export function encodeBootstrap(bootstrap: BootstrapRecord): EncodedBootstrap {
  if (!clusterIdPattern.test(bootstrap.clusterId)) {
    throw new RangeError(
      `A cluster id must have 32 hexadecimal digits. Received ${JSON.stringify(bootstrap.clusterId)}.`,
    );
  }
  const configuration = encodeConfiguration(bootstrap.configuration);
  const bytes = Buffer.allocUnsafe(4 + clusterIdDigits + configuration.length);
  bytes.write(bootstrap.clusterId, 4, "latin1");
  bytes.set(configuration, 4 + clusterIdDigits);
  const genesis = crc32(bytes.subarray(4));
  putUint32(bytes, 0, genesis);
  return { bytes, genesis };
}

/** Returns undefined if the record is corrupt or does not match `genesis`. */
export function decodeBootstrap(bytes: Uint8Array, genesis: number): BootstrapRecord | undefined {
  if (bytes.length < 4 + clusterIdDigits || getUint32(bytes, 0) !== genesis) return undefined;
  if (crc32(bytes.subarray(4)) !== genesis) return undefined;
  const clusterId = Buffer.from(bytes.subarray(4, 4 + clusterIdDigits)).toString("latin1");
  const configuration = decodeConfiguration(bytes.subarray(4 + clusterIdDigits));
  return configuration === undefined ? undefined : { clusterId, configuration };
}

/** If there are more watermarks than this, the least recently updated watermark is dropped. */
export const maxWatermarks = 256;

export interface EncodedWatermarks {
  readonly bytes: Uint8Array;
  readonly checksum: number;
}

/**
 * Encodes the watermarks (the highest counters that each peer has reported) as JSON rows of [member, runId, bootCount,
 * sequence], least recently updated first. The state record holds the checksum.
 *
 * If a peer's counters decrease, its data directory was rolled back. This rollback detection is only an
 * additional safeguard. If the watermarks are corrupt, the node logs a warning and continues without them.
 */
export function encodeWatermarks(watermarks: ReadonlyMap<MemberId, PeerWatermark>): EncodedWatermarks {
  const rows = [...watermarks].map(([member, { runId, bootCount, sequence }]) => [
    member,
    runId,
    bootCount,
    sequence,
  ]);
  const bytes = Buffer.from(JSON.stringify(rows), "latin1");
  return { bytes, checksum: crc32(bytes) };
}

/** Returns undefined if the bytes do not match `checksum`. A checksum of 0 means that no watermarks are stored. */
export function decodeWatermarks(
  bytes: Uint8Array | undefined,
  checksum: number,
): Map<MemberId, PeerWatermark> | undefined {
  if (checksum === 0) return new Map();
  if (bytes === undefined || crc32(bytes) !== checksum) return undefined;
  const rows: unknown = JSON.parse(Buffer.from(bytes).toString("latin1"));
  if (!Array.isArray(rows)) return undefined;
  const watermarks = new Map<MemberId, PeerWatermark>();
  for (const row of rows as readonly unknown[]) {
    if (!Array.isArray(row)) return undefined;
    const [member, runId, bootCount, sequence] = row as readonly unknown[];
    if (typeof member !== "string" || !isMemberId(member)) return undefined;
    if (typeof runId !== "string" || typeof bootCount !== "number" || typeof sequence !== "number") {
      return undefined;
    }
    watermarks.set(member, { runId, bootCount, sequence });
  }
  return watermarks;
}
