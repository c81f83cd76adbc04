/**
 * Reads and writes the integers and byte arrays in encoded commands.
 *
 * A varint encodes an integer up to 2^53 - 1 in little-endian base 128, using as few bytes as possible. The reader
 * never throws. It records the first error in `problem` and returns zeros afterwards, so callers check only once, at
 * the end.
 */
import type { ByteString, KeyRange } from "./types.ts";

export function varintBytes(value: number): number {
  let length = 1;
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) length += 1;
  return length;
}

/** The output of an encoder: either a buffer or a byte counter. */
export interface ByteSink {
  byte(value: number): void;
  varint(value: number): void;
  byteString(value: string): void;
  run(value: Uint8Array): void;
}

export class ByteCounter implements ByteSink {
  length = 0;

  byte(): void {
    this.length += 1;
  }

  varint(value: number): void {
    this.length += varintBytes(value);
  }

  byteString(value: string): void {
    this.length += varintBytes(value.length) + value.length;
  }

  run(value: Uint8Array): void {
    this.length += varintBytes(value.length) + value.length;
  }
}

/** Writes into a buffer of precomputed size. */
export class ByteWriter implements ByteSink {
  readonly bytes: Uint8Array;
  private at = 0;

  constructor(length: number, allocate?: (length: number) => Uint8Array) {
    this.bytes = allocate?.(length) ?? new Uint8Array(length);
  }

  byte(value: number): void {
    this.bytes[this.at] = value;
    this.at += 1;
  }

  varint(value: number): void {
    let rest = value;
    while (rest >= 0x80) {
      this.byte((rest % 0x80) | 0x80);
      rest = Math.floor(rest / 0x80);
    }
    this.byte(rest);
  }

  byteString(value: string): void {
    this.varint(value.length);
    writeByteString(this.bytes, this.at, value);
    this.at += value.length;
  }

  run(value: Uint8Array): void {
    this.varint(value.length);
    this.bytes.set(value, this.at);
    this.at += value.length;
  }
}

export class ByteReader {
  /** The first decoding error. */
  problem: string | undefined;
  private readonly bytes: Uint8Array;
  private at = 0;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }

  get isAtEnd(): boolean {
    return this.at >= this.bytes.length;
  }

  fail(problem: string): void {
    this.problem ??= problem;
  }

  byte(field: string): number {
    const value = this.bytes[this.at];
    if (value === undefined || this.problem !== undefined) {
      this.fail(`it ends before its ${field}`);
      return 0;
    }
    this.at += 1;
    return value;
  }

  varint(field: string): number {
    let value = 0;
    let unit = 1;
    for (let length = 1; length <= 8; length += 1) {
      const next = this.byte(field);
      value += (next & 0x7f) * unit;
      unit *= 0x80;
      if (next >= 0x80) continue;
      if (next === 0 && length > 1) this.fail(`its ${field} is not minimally encoded`);
      else if (value <= Number.MAX_SAFE_INTEGER) return value;
      break;
    }
    this.fail(`its ${field} is above 2^53 - 1`);
    return 0;
  }

  byteString(field: string, maxLength: number): string {
    const from = this.runStart(field, maxLength);
    return byteStringOf(this.bytes, from, this.at);
  }

  /** Reads a length-prefixed byte array and returns a copy. */
  run(field: string, maxLength: number): Uint8Array {
    const from = this.runStart(field, maxLength);
    const copy = new Uint8Array(this.at - from);
    if (copy.length > 0) copy.set(this.bytes.subarray(from, this.at));
    return copy;
  }

  /** Reads a length-prefixed byte array and returns a view of the input. */
  view(field: string, maxLength: number): Uint8Array {
    const from = this.runStart(field, maxLength);
    return this.bytes.subarray(from, this.at);
  }

  end(): void {
    if (this.at < this.bytes.length) this.fail("it has trailing bytes");
  }

  /** Skips a length-prefixed byte array and returns its start offset. After an error, the array is empty. */
  private runStart(field: string, maxLength: number): number {
    const length = this.varint(`${field}'s length`);
    const from = this.at;
    if (length > maxLength) this.fail(`its ${field} is longer than ${maxLength} bytes`);
    else if (length > this.bytes.length - from) this.fail(`it ends before its ${field}`);
    if (this.problem === undefined) this.at = from + length;
    return from;
  }
}

/** The maximum number of arguments in one call of `String.fromCharCode`. It is far below any engine's limit. */
const chunkBytes = 8_192;

/** Copies the bytes from `from` up to, but excluding, `to` into a byte string. */
export function byteStringOf(bytes: Uint8Array, from: number = 0, to: number = bytes.length): ByteString {
  let result = "";
  for (let at = from; at < to; at += chunkBytes) {
    // V8 converts a plain array to arguments much faster than a typed array.
    const units = new Array<number>(Math.min(chunkBytes, to - at));
    for (let n = 0; n < units.length; n += 1) units[n] = bytes[at + n] as number;
    result += String.fromCharCode.apply(null, units);
  }
  return result;
}

/** Copies a byte string into a new array. Does not validate the string; see `isByteString`. */
export function bytesOf(key: ByteString): Uint8Array {
  const bytes = new Uint8Array(key.length);
  writeByteString(bytes, 0, key);
  return bytes;
}

export function writeByteString(target: Uint8Array, at: number, key: ByteString): void {
  for (let n = 0; n < key.length; n += 1) target[at + n] = key.charCodeAt(n);
}

/**
 * Returns the range of all keys that begin with `prefix`. The range has no upper bound if the prefix is empty or all
 * 0xff.
 */
export function prefixRange(prefix: ByteString): KeyRange {
  let end = prefix.length;
  while (end > 0 && prefix.charCodeAt(end - 1) === 0xff) end -= 1;
  if (end === 0) return { from: prefix, to: "" };
  return { from: prefix, to: prefix.slice(0, end - 1) + String.fromCharCode(prefix.charCodeAt(end - 1) + 1) };
}

/** Returns the range that contains only `key`. */
export function singleKeyRange(key: ByteString): KeyRange {
  return { from: key, to: keyAfter(key) };
}

/** Returns the smallest key that sorts after `key`. */
export function keyAfter(key: ByteString): ByteString {
  return `${key}\0`;
}

/** A string that sorts after every byte string. It is not a byte string itself. */
export const afterAllKeys = "\u0100";

// Declared here because this package compiles without Node.js or DOM types. Both classes are deterministic.
declare const TextEncoder: new () => { encode(text: string): Uint8Array };
declare const TextDecoder: new (
  label: string,
  options: { ignoreBOM: boolean },
) => { decode(bytes: Uint8Array): string };

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
const nonAscii = /[\u0080-\uffff]/;

/**
 * Returns undefined if `text` has a lone surrogate. Replacing the surrogate with U+FFFD could give two different keys
 * the same bytes.
 */
export function encodeUtf8(text: string): Uint8Array | undefined {
  return /\p{Surrogate}/u.test(text) ? undefined : encoder.encode(text);
}

/** Decodes UTF-8. Replaces invalid sequences with U+FFFD. Does not remove a leading byte order mark. */
export function decodeUtf8(bytes: Uint8Array): string {
  return decoder.decode(bytes);
}

/** Like `encodeUtf8`, but returns a byte string. */
export function utf8ByteString(text: string): ByteString | undefined {
  if (!nonAscii.test(text)) return text;
  const bytes = encodeUtf8(text);
  return bytes && byteStringOf(bytes);
}

/** Like `decodeUtf8`, but takes a byte string. */
export function textOfByteString(key: ByteString): string {
  return nonAscii.test(key) ? decodeUtf8(bytesOf(key)) : key;
}

/** Returns whether the bytes are valid UTF-8. */
export function isUtf8(key: ByteString): boolean {
  return utf8ByteString(textOfByteString(key)) === key;
}

const sharedBytes = 65_536;
/** Maximum size of a copy that is placed in a shared buffer. A larger copy gets its own buffer. */
export const maxSharedBytes: number = sharedBytes / 8;

export class FrameCopies {
  /**
   * The total size of the small items that are still to be copied. The next shared buffer is no larger than this total,
   * because the memory limits do not count unused space in a buffer.
   */
  private left: number;
  private shared: Uint8Array = new Uint8Array(0);
  private used = 0;

  /** `smallBytes` is the total size of all items of at most `maxSharedBytes`. */
  constructor(smallBytes: number) {
    this.left = smallBytes;
  }

  copyOf(bytes: Uint8Array): Uint8Array {
    const { length } = bytes;
    const copy = length > maxSharedBytes ? new Uint8Array(length) : this.reserve(length);
    copy.set(bytes);
    return copy;
  }

  private reserve(length: number): Uint8Array {
    if (this.used + length > this.shared.length) {
      this.shared = new Uint8Array(Math.max(length, Math.min(sharedBytes, this.left)));
      this.used = 0;
    }
    this.used += length;
    this.left -= length;
    return this.shared.subarray(this.used - length, this.used);
  }
}
