/** Converts between the store's values and the input and output of commands, without changing a value's type. */
import { isUtf8 } from "node:buffer";
import { decodeText, isBytes } from "@quorate/base";
import type { Value } from "@quorate/client";
import { FormattedValue } from "@quorate/client/internal";
import { type Format, jsonProblem } from "@quorate/protocol";
import { UsageError } from "../errors.ts";
import { asField } from "../textTable.ts";

/** Returns the format for a new value. It is JSON only if the value then reads back as the same text. */
export function formatOfNewValue(input: Buffer): Format {
  if (!isUtf8(input)) return "bytes";
  const text = input.toString();
  return jsonProblem(text) === undefined && JSON.stringify(JSON.parse(text)) === text ? "json" : "text";
}

/** Returns true for valid JSON, and for what may be a mistyped object or array. */
export function looksLikeJson(input: Buffer): boolean {
  const text = input.toString().trim();
  return (
    isUtf8(input) && (/^[[{]|^-?[1-9]\d*(\.\d+)?(e\+?\d+)?$/i.test(text) || jsonProblem(text) === undefined)
  );
}

/** Names the type that a command has chosen for `input`, unless it is text that cannot be meant as JSON. */
export function noteType(format: Format, input: Buffer): void {
  if (format === "text" && !looksLikeJson(input)) return;
  process.stderr.write(`quorate: Stored the value as ${typeName(format, input)}.\n`);
}

function typeName(format: Format, input: Buffer): string {
  if (format === "bytes") return "bytes";
  if (format === "text") {
    return "text, because it would not read back the same as JSON. To store JSON, add --format json";
  }
  const value: unknown = JSON.parse(decodeText(input, "The value"));
  if (value === null) return "JSON null";
  // A key that holds the number 1.9 stores "1.10" as 1.1.
  if (typeof value === "number") return `the JSON number ${JSON.stringify(value)}`;
  return `a JSON ${Array.isArray(value) ? "array" : typeof value}`;
}

/** Returns a value that is stored in `format`. If the input does not fit, the error ends with `remedy`. */
export function valueIn(format: Format, input: Buffer, remedy: string): Value {
  if (format === "bytes") return input;
  if (!isUtf8(input)) throw new UsageError(`The value is not valid UTF-8. ${remedy}`);
  if (format === "text") return new FormattedValue(input.toString(), format);
  const text = decodeText(input, "The value");
  const problem = jsonProblem(text);
  if (problem !== undefined) throw new UsageError(`The value ${problem}. ${remedy}`);
  // The client then spells the value as it does for a service, which comparisons and `increment` rely on.
  return new FormattedValue(JSON.parse(text), format);
}

/** Formats a value on one line: text in quotes, JSON as it is, and bytes as `b"…"` with hexadecimal escapes. */
export function valueAsLine(value: unknown): string {
  if (isBytes(value)) {
    const escapeByte = (char: string): string => `\\x${char.charCodeAt(0).toString(16).padStart(2, "0")}`;
    const characters = Buffer.from(value).toString("latin1");
    return `b"${characters.replace(/[^ -~]|["\\]/g, escapeByte)}"`;
  }
  return asField(JSON.stringify(value));
}

/** If the field `name` holds bytes, encodes it as base64 and adds `format: "bytes"`. */
export function withBase64<Row extends object>(row: Row, name: keyof Row): object {
  const value = row[name];
  return isBytes(value) ? { ...row, [name]: Buffer.from(value).toString("base64"), format: "bytes" } : row;
}
