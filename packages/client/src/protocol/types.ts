/** Basic types that commands, requests and responses share. */

/** How a value's bytes are meant: raw bytes, UTF-8 text, or JSON in UTF-8. */
export type Format = "bytes" | "text" | "json";

/** The position of a format is its number on disk and on the wire. Append only. */
export const formats: readonly Format[] = ["bytes", "text", "json"];

/** A key as the state machine holds it: one character (U+0000 to U+00FF) a byte, so that `<` is byte order. */
export type ByteString = string;

/** A set of keys: `from` ≤ key < `to`; an empty `to` means no upper bound. A prefix is such a range. */
export interface KeyRange {
  readonly from: ByteString;
  readonly to: ByteString;
}

export interface StoredPair {
  readonly key: ByteString;
  /** Empty where only keys were asked for. */
  readonly value: Uint8Array;
  readonly format: Format;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** That it is attached to; left out where it is attached to none. */
  readonly session?: number;
}

/** A lease by its name and the term of one grant: no other grant of the name is meant. */
export interface LeaseAt {
  readonly name: ByteString;
  /** The store's revision of the grant: the fencing token. From 1. */
  readonly term: number;
}

/** The compiler proves that this is never reached. */
export function unreachable(value: never): never {
  throw new Error(`Broken invariant: every member of the union is handled ${JSON.stringify(value)}`);
}
