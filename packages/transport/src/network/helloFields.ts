/**
 * Limits a hello to a few short, printable fields whose names are valid in HTTP headers. Every network
 * applies this check on both sides, so a hello that works on one network works on all.
 */
import { type Hello, invalidArgument } from "@quorate/base";
import { isText } from "../codec/fields.ts";
import { maxHelloFields, maxHelloValueLength } from "../limits.ts";

const fieldName = /^[a-z][a-z0-9-]{0,31}$/;

/** Describes the problem with a hello, or returns undefined if it is valid. */
export function validateHello(hello: Hello): string | undefined {
  const fields = Object.entries(hello);
  if (fields.length > maxHelloFields) {
    return `a hello may have at most ${maxHelloFields} fields, but this one has ${fields.length}`;
  }
  for (const [name, value] of fields) {
    if (!fieldName.test(name)) return `${JSON.stringify(name)} is not a valid hello field name`;
    if (!isText(value, maxHelloValueLength) || value !== value.trim()) {
      return `hello field ${name} must be printable ASCII of at most ${maxHelloValueLength} characters, without leading or trailing spaces`;
    }
  }
  return undefined;
}

/** Throws `INVALID_ARGUMENT` if an outgoing hello is invalid. */
export function checkHello(hello: Hello): void {
  const fault = validateHello(hello);
  if (fault !== undefined) throw invalidArgument(`Invalid hello: ${fault}.`);
}
