/** Validates values, and converts them to and from bytes. */
import { types } from "node:util";
import { invalidArgument, QuorateError } from "@quorate/base";
import {
  bytesOf,
  type Format,
  maxValueBytes,
  type StoredKeyValue,
  textOfByteString,
} from "@quorate/protocol";
import type { KeyValue, Value } from "../api/types.ts";
import { losslessJson } from "../json.ts";

/** Values can be large, so they are decoded with the native `TextDecoder`. */
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

export interface EncodedValue {
  readonly bytes: Uint8Array;
  readonly format: Format;
}

/** Returns a copy of the value as bytes. `name` identifies the argument in error messages. */
export function encodeValue(value: Value, name = "value"): EncodedValue {
  const encoded = encode(value, name);
  if (encoded.bytes.length > maxValueBytes) {
    throw new QuorateError(
      "TOO_LARGE",
      `The ${name} has ${encoded.bytes.length} bytes; at most ${maxValueBytes} are allowed. Store a reference instead.`,
    );
  }
  return encoded;
}

/** Returns a copy of the value in the form that `kv.get` would return. Throws the same errors as `encodeValue`. */
export function copyValue(value: Value, name: string): unknown {
  const { bytes, format } = encodeValue(value, name);
  return decodeValue({ value: new Uint8Array(bytes), format });
}

export function keyValueOf(pair: StoredKeyValue, keysOnly: boolean): KeyValue {
  const { createRevision, modRevision, version, format } = pair;
  return {
    key: textOfByteString(pair.key),
    keyBytes: bytesOf(pair.key),
    value: keysOnly ? undefined : decodeValue(pair),
    bytes: pair.value,
    format,
    createRevision,
    modRevision,
    version,
    session: pair.session ?? null,
  };
}

function encode(value: Value, name: string): EncodedValue {
  // Avoid `instanceof`, which misses arrays from another realm. `Buffer.from` copies into a pool, which is much faster
  // than allocating an array.
  if (types.isUint8Array(value)) return { bytes: Buffer.from(value), format: "bytes" };
  if (typeof value !== "string") return { bytes: Buffer.from(losslessJson(value, name)), format: "json" };
  if (/\p{Surrogate}/u.test(value)) {
    throw invalidArgument(
      `The ${name} has a lone surrogate and cannot be encoded as UTF-8. Pass a Uint8Array instead.`,
    );
  }
  return { bytes: Buffer.from(value), format: "text" };
}

/** Decodes a stored value. If another client stored invalid JSON, returns it as text. */
export function decodeValue({ value, format }: Pick<StoredKeyValue, "value" | "format">): unknown {
  if (format === "bytes") return value;
  const text = decoder.decode(value);
  if (format === "text") return text;
  try {
    return JSON.parse(text) as unknown;
  } catch {
    return text;
  }
}
