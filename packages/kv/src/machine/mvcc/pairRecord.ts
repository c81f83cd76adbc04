/** One stored version of a key. Records are immutable, so the index, the history and views share them. */
import { optional, type Sink, type Source, writeByteString } from "@quorate/base/pure";
import {
  aliasField,
  type ByteString,
  byteStringOf,
  maxValueBytes,
  pairOverheadBytes,
  type StoredKeyValue,
  valueFormat,
} from "@quorate/protocol";
import { hashOf } from "./digest.ts";

export interface PairRecord extends Omit<StoredKeyValue, "value"> {
  /**
   * A small value is a string, because a buffer of its own costs hundreds of bytes, and a part of a shared buffer keeps
   * the whole buffer in memory. A large value is a buffer, which stays off the heap. See `bytesOfValue`.
   */
  readonly value: ByteString | Uint8Array;
  /** The pair's share of the digest. */
  readonly hash: number;
}

const maxStringBytes = 2_048;

/** Copies the value, so that the record does not keep a log entry or a network frame in memory. */
export function recordOf(pair: StoredKeyValue, hash: number = hashOf(pair)): PairRecord {
  const { key, format, createRevision, modRevision, version, session, alias } = pair;
  const value = pair.value.length > maxStringBytes ? new Uint8Array(pair.value) : byteStringOf(pair.value);
  // V8 stores the fields of a literal inside the object, which makes the record smaller than a spread would.
  if (session === undefined) return { key, value, format, createRevision, modRevision, version, hash };
  return alias === undefined
    ? { key, value, format, createRevision, modRevision, version, hash, session }
    : { key, value, format, createRevision, modRevision, version, hash, session, alias };
}

const optionalAlias = optional(aliasField);

/** Writes a record without its key and its hash. */
export function writeRecord(sink: Sink, record: PairRecord): void {
  if (typeof record.value === "string") sink.byteString(record.value);
  else sink.run(record.value);
  valueFormat.write(sink, record.format);
  sink.varint(record.createRevision);
  sink.varint(record.modRevision);
  sink.varint(record.version);
  sink.varint(record.session ?? 0);
  if (record.session !== undefined) optionalAlias.write(sink, record.alias);
}

/** Reads what `writeRecord` wrote. Computes the hash unless it is given. */
export function readRecord(source: Source, key: ByteString, hash?: number): PairRecord {
  return ownRecord(borrowRecord(source, key, hash));
}

/** Like `readRecord`, but the value is a part of the source's buffer. To keep it, pack it or use `ownRecord`. */
export function borrowRecord(source: Source, key: ByteString, hash?: number): PairRecord {
  const record: { -readonly [Name in keyof StoredKeyValue]: StoredKeyValue[Name] } & { hash: number } = {
    key,
    value: source.view("value", maxValueBytes),
    // A failed read returns no format, and the pair is hashed before the caller sees the failure.
    format: valueFormat.read(source, "format") ?? "bytes",
    createRevision: source.varint("createRevision"),
    modRevision: source.varint("modRevision"),
    version: source.varint("version"),
    hash: 0,
  };
  const session = source.varint("session");
  if (session !== 0) {
    record.session = session;
    const alias = optionalAlias.read(source, "alias");
    if (alias !== undefined) record.alias = alias;
  }
  record.hash = hash ?? hashOf(record);
  return record;
}

/** Returns an equal record that does not share its value with a buffer. */
export function ownRecord(record: PairRecord): PairRecord {
  return typeof record.value === "string" ? record : recordOf(record as StoredKeyValue, record.hash);
}

/** Returns true if the record may be packed into a shared buffer. A large value has a buffer of its own already. */
export function isSmall(record: PairRecord | undefined): boolean {
  return record === undefined || record.value.length <= maxStringBytes;
}

/** Writes a record for `unpackRecord`. */
export function packRecord(sink: Sink, record: PairRecord | undefined): void {
  sink.varint(record === undefined ? 0 : 1 + (record.hash >>> 0));
  if (record !== undefined) writeRecord(sink, record);
}

/** The result does not keep the source's buffer in memory. */
export function unpackRecord(source: Source, key: ByteString): PairRecord | undefined {
  const hash = source.varint("hash");
  return hash === 0 ? undefined : readRecord(source, key, (hash - 1) | 0);
}

/** Returns the pair that a reader sees. */
export function pairOf(record: PairRecord, value: Uint8Array = bytesOfValue(record)): StoredKeyValue {
  const { key, format, createRevision, modRevision, version, session, alias } = record;
  const pair = { key, value, format, createRevision, modRevision, version };
  if (session === undefined) return pair;
  return Object.assign(pair, alias === undefined ? { session } : { session, alias });
}

/** Allocating a buffer costs more than the rest of a read, so consecutive reads fill one buffer. */
const poolBytes = 16_384;
let pool = new Uint8Array(0);
let poolEnd = 0;

/** The result may be part of a larger buffer. Do not modify it, and copy it to keep it. */
export function bytesOfValue({ value }: PairRecord): Uint8Array {
  if (typeof value !== "string") return value;
  if (poolEnd + value.length > pool.length) [pool, poolEnd] = [new Uint8Array(poolBytes), 0];
  writeByteString(pool, poolEnd, value);
  poolEnd += value.length;
  return pool.subarray(poolEnd - value.length, poolEnd);
}

/** Returns the bytes that a pair counts towards the quota. */
export function bytesOfPair({ key, value }: Pick<PairRecord, "key" | "value">): number {
  return pairOverheadBytes + key.length + value.length;
}

/** Compares two values by their bytes, and returns a negative number, 0 or a positive number. */
export function byteOrder(a: PairRecord["value"], b: PairRecord["value"]): number {
  const shared = Math.min(a.length, b.length);
  for (let at = 0; at < shared; at += 1) {
    const difference = byteAt(a, at) - byteAt(b, at);
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}

function byteAt(value: PairRecord["value"], at: number): number {
  return typeof value === "string" ? value.charCodeAt(at) : (value[at] as number);
}
