/** Validates values, and converts them to and from bytes. */
import { types } from "node:util";
import { invalidArgument } from "@quorate/base";
import {
  bytesOf,
  type Format,
  maxValueBytes,
  type StoredKeyValue,
  textOfByteString,
} from "@quorate/protocol";
import type { KeyValue, Value } from "../api/types.ts";
import { tooLarge } from "../errors.ts";
import { losslessJson } from "../json.ts";

/** Values can be large, so they are decoded with the native `TextDecoder`. */
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
/** What `keysOnly` leaves of a value. */
export const noValue: Pick<KeyValue, "value" | "bytes"> = { value: undefined, bytes: Buffer.alloc(0) };

export interface EncodedValue {
  readonly bytes: Uint8Array;
  readonly format: Format;
}

/** A value whose format the command line has chosen on purpose. It can thus store a string as JSON. */
export class FormattedValue {
  readonly value: unknown;
  readonly format: Format;

  constructor(value: unknown, format: Format) {
    this.value = value;
    this.format = format;
  }
}

/** Returns a copy of the value as bytes. `name` identifies the argument in error messages. */
export function encodeValue(given: Value, name = "value", maxBytes: number = maxValueBytes): EncodedValue {
  const isFormatted = given instanceof FormattedValue;
  const value = isFormatted ? given.value : given;
  const format = isFormatted ? given.format : formatOf(value);
  if (format === "json") {
    return { bytes: Buffer.from(losslessJson(value, { name, maxBytes, acceptsBytes: true })), format };
  }
  const { length } = value as string | Uint8Array;
  if (length > maxBytes) throw tooLarge(name, maxBytes, format === "bytes" ? length : undefined);
  if (format === "text" && /\p{Surrogate}/u.test(value as string)) {
    throw invalidArgument(
      `The ${name} has a lone surrogate and cannot be encoded as UTF-8. Pass a Uint8Array instead.`,
    );
  }
  // `Buffer.from` copies into a pool, which is much faster than allocating an array.
  const bytes = Buffer.from(value as string | Uint8Array);
  if (bytes.length > maxBytes) throw tooLarge(name, maxBytes, bytes.length);
  return { bytes, format };
}

function formatOf(value: unknown): Format {
  // Avoid `instanceof`, which misses arrays from another realm.
  return types.isUint8Array(value) ? "bytes" : typeof value === "string" ? "text" : "json";
}

/** Returns a copy of the value in the form that `kv.get` would return. Throws the same errors as `encodeValue`. */
export function copyValue(value: Value, name: string, maxBytes: number): unknown {
  const { bytes, format } = encodeValue(value, name, maxBytes);
  return decodeValue({ value: new Uint8Array(bytes), format });
}

export function keyValueOf(pair: StoredKeyValue, keysOnly: boolean): KeyValue {
  const { createRevision, modRevision, version, format } = pair;
  return {
    key: textOfByteString(pair.key),
    keyBytes: bytesOf(pair.key),
    value: keysOnly ? undefined : decodeValue(pair),
    bytes: keysOnly ? noValue.bytes : asBuffer(pair.value),
    format,
    createRevision,
    modRevision,
    version,
    session: pair.session ?? null,
  };
}

/** Unlike that of a `Uint8Array`, the `toString()` of a `Buffer` returns the text. */
function asBuffer({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length);
}

/** Decodes a stored value. If another client stored invalid JSON, returns it as text. */
export function decodeValue({ value, format }: Pick<StoredKeyValue, "value" | "format">): unknown {
  if (format === "bytes") return asBuffer(value);
  const text = decoder.decode(value);
  if (format === "text") return text;
  try {
    return JSON.parse(text) as unknown;
  } catch {
    return text;
  }
}
