/** Basic types that commands, requests and responses share. */

/** How to interpret a value: raw bytes, UTF-8 text, or JSON in UTF-8. */
export type Format = "bytes" | "text" | "json";

/** Each format is stored and sent as its index in this list, so add new formats only at the end. */
export const formats: readonly Format[] = ["bytes", "text", "json"];

/** Bytes stored as a string with one character (U+0000 to U+00FF) per byte, so that `<` compares in byte order. */
export type ByteString = string;

/** A set of keys: `from` ≤ key < `to`; an empty `to` means no upper bound. A prefix is such a range. */
export interface KeyRange {
  readonly from: ByteString;
  readonly to: ByteString;
}

export interface StoredKeyValue {
  readonly key: ByteString;
  /** Empty in a keys-only result. */
  readonly value: Uint8Array;
  readonly format: Format;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** The session that the key is attached to, if any. */
  readonly session?: number;
  /**
   * The alias (etcd lease id) of `session`, if it has one. The key-value pair stores the alias, because the pair can
   * remain in the store's history after the session has ended.
   */
  readonly alias?: bigint;
}

/**
 * Returns the key under which a `Map` stores an id that a caller chose. V8 hashes strings with a random seed, but
 * integers without one, so a caller could choose integers that all collide.
 */
export function idKey(id: number | bigint): string {
  return `#${id}`;
}

/**
 * Returns the alias of the pair's session, or the session id if there is no alias. Returns 0 if the key is missing or
 * not attached.
 */
export function aliasOf(pair: StoredKeyValue | undefined): bigint {
  return pair?.alias ?? BigInt(pair?.session ?? 0);
}

/** Identifies one grant of a lease. */
export interface LeaseRef {
  readonly name: ByteString;
  /** The fencing token, which is the store revision of the grant. At least 1. */
  readonly term: number;
}
