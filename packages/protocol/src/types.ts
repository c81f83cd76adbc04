/** Basic types that commands, requests, responses and snapshots share, and their fields. */
import {
  byteArray,
  byteString,
  convert,
  type Field,
  int64,
  nonNegative,
  oneOf,
  optional,
  positive,
  struct,
  text,
  where,
} from "@quorate/base/pure";
import {
  maxHolderBytes,
  maxKeyBytes,
  maxLeaseNameBytes,
  maxRangeBoundBytes,
  maxValueBytes,
} from "./limits.ts";

/** Each format is stored and sent as its index in this list, so add new formats only at the end. */
export const formats = ["bytes", "text", "json"] as const;

/** How to interpret a value: raw bytes, UTF-8 text, or JSON in UTF-8. */
export type Format = (typeof formats)[number];

export const valueFormat = oneOf(formats);

/** Bytes stored as a string with one character (U+0000 to U+00FF) per byte, so that `<` compares in byte order. */
export type ByteString = string;

export const keyField = byteString(1, maxKeyBytes);
/** An empty string means unbounded. */
export const rangeBound = byteString(0, maxRangeBoundBytes);

/** A set of keys: `from` ≤ key < `to`; an empty `to` means no upper bound. A prefix is such a range. */
export interface KeyRange {
  readonly from: ByteString;
  readonly to: ByteString;
}

export const keyRange = struct<KeyRange>({ from: rangeBound, to: rangeBound });

/** A name that a client chooses for a session. The etcd API uses it as the lease id. */
export const aliasField = where(int64, (alias, name) => (alias === 0n ? `${name} must not be 0` : undefined));

/** The TTL of a session. An infinite TTL is encoded as 0. */
export const ttlField = convert(
  nonNegative,
  (ttlMs: number) => (ttlMs === Infinity ? 0 : ttlMs),
  (encoded) => (encoded === 0 ? Infinity : encoded),
);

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

const pair = {
  key: keyField,
  value: byteArray(maxValueBytes),
  format: valueFormat,
  createRevision: positive,
  modRevision: positive,
  version: positive,
  session: optional(positive),
  alias: optional(aliasField),
};

export const pairField = where(
  struct<StoredKeyValue>(
    pair,
    (source) => ({
      key: pair.key.read(source, "key"),
      value: pair.value.read(source, "value"),
      format: pair.format.read(source, "format"),
      createRevision: pair.createRevision.read(source, "createRevision"),
      modRevision: pair.modRevision.read(source, "modRevision"),
      version: pair.version.read(source, "version"),
    }),
    (sink, value) => {
      sink.byteString(value.key);
      sink.run(value.value);
      pair.format.write(sink, value.format);
      sink.varint(value.createRevision);
      sink.varint(value.modRevision);
      sink.varint(value.version);
    },
  ),
  ({ session, alias }) =>
    alias !== undefined && session === undefined ? "an alias needs a session" : undefined,
);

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
export function aliasOf(pair: Pick<StoredKeyValue, "session" | "alias"> | undefined): bigint {
  return pair?.alias ?? BigInt(pair?.session ?? 0);
}

/** Identifies one grant of a lease. */
export interface LeaseRef {
  readonly name: ByteString;
  /** The fencing token, which is the store revision of the grant. At least 1. */
  readonly term: number;
}

export const leaseNameField = byteString(1, maxLeaseNameBytes);
export const leaseRef = struct<LeaseRef>(
  { name: leaseNameField, term: positive },
  (source) => ({ name: leaseNameField.read(source, "name"), term: positive.read(source, "term") }),
  (sink, { name, term }) => {
    leaseNameField.write(sink, name);
    positive.write(sink, term);
  },
);
/** A display name in UTF-8. */
export const holderField = byteString(0, maxHolderBytes);

/** Text that the encoder truncates, because a decoder rejects the whole frame if one field is too long. */
export function truncatedText(max: number): Field<string> {
  return convert(
    text(max),
    (value: string) => value.slice(0, max),
    (value) => value,
  );
}
