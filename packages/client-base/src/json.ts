/**
 * Serializes a value as JSON, or throws if parsing the JSON text would not return an equal value. As in
 * `JSON.stringify`, properties that are `undefined` are omitted, because they read back the same.
 */
import { types } from "node:util";
import { isPlainObject, QuorateError } from "@quorate/base";
import { maxJsonDepth } from "@quorate/protocol";
import { tooLarge } from "./errors.ts";

export interface JsonRules {
  /** Identifies the value in errors. The path of an offending field starts with it. */
  readonly name: string;
  readonly maxBytes: number;
  /** Whether the caller also accepts a Uint8Array. If so, the error message suggests passing one. */
  readonly acceptsBytes?: boolean;
}

interface Traversal {
  readonly rules: JsonRules;
  readonly path: (string | number)[];
  readonly ancestors: Set<object>;
  /** A lower bound for the bytes of the text so far. */
  length: number;
}

/** Throws `INVALID_ARGUMENT`, or `TOO_LARGE` as soon as the text passes the limit. */
export function losslessJson(value: unknown, rules: JsonRules): string {
  const traversal: Traversal = { rules, path: [], ancestors: new Set(), length: 0 };
  let text: string;
  try {
    text = serialize(value, traversal);
  } catch (error) {
    if (error instanceof QuorateError) throw error;
    throw rejection(traversal, `could not be read (${String(error)})`, undefined, error);
  }
  // A character has at most three bytes.
  if (text.length * 3 > rules.maxBytes && Buffer.byteLength(text) > rules.maxBytes) {
    throw tooLarge(rules.name, rules.maxBytes, Buffer.byteLength(text));
  }
  return text;
}

/** Freezes parsed JSON and everything in it. Does not recurse, because another client may have stored any depth. */
export function deepFreeze(json: unknown): void {
  const pending = [json];
  while (pending.length > 0) {
    const value = pending.pop();
    if (typeof value !== "object" || value === null) continue;
    for (const child of Object.values(Object.freeze(value))) pending.push(child);
  }
}

function count(traversal: Traversal, length: number): void {
  const { name, maxBytes } = traversal.rules;
  traversal.length += length;
  if (traversal.length > maxBytes) throw tooLarge(name, maxBytes);
}

function quoted(text: string, traversal: Traversal): string {
  // Count the text before it is copied, and the quotes and escapes afterwards.
  count(traversal, text.length);
  const json = JSON.stringify(text);
  count(traversal, json.length - text.length);
  return json;
}

function serialize(value: unknown, traversal: Traversal): string {
  if (typeof value === "string") return quoted(value, traversal);
  if (value === null || typeof value === "boolean" || Number.isFinite(value)) {
    const text = Object.is(value, -0) ? "-0" : String(value);
    count(traversal, text.length);
    return text;
  }
  if (typeof value === "number" || value === undefined) throw rejection(traversal, `is ${value}`);
  if (typeof value !== "object") throw rejection(traversal, `is a ${typeof value}`);
  const { ancestors } = traversal;
  if (ancestors.has(value)) throw rejection(traversal, "is a circular reference");
  if (ancestors.size >= maxJsonDepth) {
    throw rejection(traversal, `is nested more than ${maxJsonDepth} levels deep`, "Make it flatter.");
  }
  ancestors.add(value);
  const text = Array.isArray(value) ? serializeArray(value, traversal) : serializeObject(value, traversal);
  ancestors.delete(value);
  for (const symbol of Object.getOwnPropertySymbols(value)) {
    if (Object.prototype.propertyIsEnumerable.call(value, symbol)) {
      throw rejection(traversal, `has the property ${String(symbol)}`);
    }
  }
  return text;
}

function serializeArray(array: readonly unknown[], traversal: Traversal): string {
  // The brackets and the commas.
  count(traversal, array.length + 1);
  const items: string[] = [];
  for (let index = 0; index < array.length; index += 1) {
    traversal.path.push(index);
    items.push(serialize(array[index], traversal));
    traversal.path.pop();
  }
  const extra = Object.keys(array)[array.length];
  if (extra !== undefined) {
    throw rejection(traversal, `is an array with the property ${JSON.stringify(extra)}`);
  }
  return `[${items.join(",")}]`;
}

function serializeObject(object: object, traversal: Traversal): string {
  if (!isPlainObject(object)) throw instanceRejection(object, traversal);
  count(traversal, "{".length);
  const fields: string[] = [];
  for (const key of Object.keys(object)) {
    traversal.path.push(key);
    const field = object[key];
    if (field !== undefined) {
      count(traversal, ":,".length);
      fields.push(`${quoted(key, traversal)}:${serialize(field, traversal)}`);
    }
    traversal.path.pop();
  }
  return `{${fields.join(",")}}`;
}

function instanceRejection(object: object, traversal: Traversal): QuorateError {
  if (types.isDate(object)) {
    return rejection(
      traversal,
      "is a Date",
      "It would come back as a string. Store its getTime() or its toISOString().",
    );
  }
  const hasJson = typeof Reflect.get(object, "toJSON") === "function" && !ArrayBuffer.isView(object);
  return rejection(
    traversal,
    `is an instance of ${object.constructor?.name || "a class"}`,
    hasJson
      ? "It would not come back as one. Store its toJSON(), and convert that after reading."
      : undefined,
  );
}

/** Keeps the message short for a deep or a wide value. */
const maxPathLength = 200;

function rejection(
  { rules, path }: Traversal,
  problem: string,
  remedy?: string,
  cause?: unknown,
): QuorateError {
  const { name, acceptsBytes } = rules;
  const steps = path.map((key) =>
    /^[a-z_$][\w$]*$/i.test(String(key)) ? `.${key}` : `[${JSON.stringify(key)}]`,
  );
  const field = name + steps.join("");
  const shown = field.length > maxPathLength ? `${field.slice(0, maxPathLength)}…` : field;
  const asBytes = acceptsBytes ? `, or pass the whole ${name} as a Uint8Array` : "";
  const advice = remedy ?? `Use plain objects, arrays, strings, finite numbers, booleans and null${asBytes}.`;
  return new QuorateError(
    "INVALID_ARGUMENT",
    `Cannot store the ${name} as JSON: ${shown} ${problem}. ${advice}`,
    {
      cause,
    },
  );
}
