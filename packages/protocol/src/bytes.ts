/** Byte strings: conversions, key ranges, and copies out of a frame. */

import { byteStringOf, writeByteString } from "@quorate/base/pure";
import type { ByteString, KeyRange } from "./types.ts";

export { byteStringOf } from "@quorate/base/pure";

/** Copies a byte string into a new array. Does not validate the string; see `isByteString`. */
export function bytesOf(key: ByteString): Uint8Array {
  const bytes = new Uint8Array(key.length);
  writeByteString(bytes, 0, key);
  return bytes;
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
  options: { ignoreBOM: boolean; fatal?: boolean },
) => { decode(bytes: Uint8Array): string };

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
const strictDecoder = new TextDecoder("utf-8", { ignoreBOM: true, fatal: true });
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

/** Like `decodeUtf8`, but returns undefined if the bytes are not valid UTF-8. */
export function exactText(bytes: Uint8Array): string | undefined {
  try {
    return strictDecoder.decode(bytes);
  } catch {
    return undefined;
  }
}

const sharedBytes = 65_536;
/** Maximum size of a copy that is placed in a shared buffer. A larger copy gets its own buffer. */
export const maxSharedBytes: number = sharedBytes / 8;

export class FrameCopies {
  /**
   * The total size of the small items that are still to be copied. The next shared buffer is no larger than this total,
   * because the memory limits do not count unused space in a buffer.
   */
  #left: number;
  #shared: Uint8Array = new Uint8Array(0);
  #used = 0;

  /** `smallBytes` is the total size of all items of at most `maxSharedBytes`. */
  constructor(smallBytes: number) {
    this.#left = smallBytes;
  }

  copyOf(bytes: Uint8Array): Uint8Array {
    const { length } = bytes;
    const copy = length > maxSharedBytes ? new Uint8Array(length) : this.#reserve(length);
    copy.set(bytes);
    return copy;
  }

  #reserve(length: number): Uint8Array {
    if (this.#used + length > this.#shared.length) {
      this.#shared = new Uint8Array(Math.max(length, Math.min(sharedBytes, this.#left)));
      this.#used = 0;
    }
    this.#used += length;
    this.#left -= length;
    return this.#shared.subarray(this.#used - length, this.#used);
  }
}
