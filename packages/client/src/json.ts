/**
 * Serializes a value as JSON, or throws if parsing the JSON text would not return an equal value.
 *
 * Two conversions are allowed, as in `JSON.stringify`: `toJSON()` is called, and properties that are `undefined` are
 * omitted.
 */
import { types } from "node:util";
import { invalidArgument, isPlainObject, QuorateError } from "@quorate/base";

/** Limits the recursion, so that the size of the call stack does not determine whether a value is accepted. */
const maxDepth = 1_000;

interface Traversal {
  readonly name: string;
  /** Whether the caller also accepts a Uint8Array. If so, the error message suggests passing one. */
  readonly acceptsBytes: boolean;
  readonly path: (string | number)[];
  readonly ancestors: Set<object>;
}

/** Throws `INVALID_ARGUMENT` with the path of the offending field. The path starts with `name`. */
export function losslessJson(value: unknown, name: string, acceptsBytes: boolean = true): string {
  const traversal: Traversal = { name, acceptsBytes, path: [], ancestors: new Set() };
  try {
    return serialize(applyToJson(value, ""), traversal);
  } catch (error) {
    if (error instanceof QuorateError) throw error;
    throw rejection(traversal, `could not be read (${String(error)})`, error);
  }
}

/** Throws if the JSON text is nested more deeply than `losslessJson` allows. Does not parse the text. */
export function requireShallowJson(text: string): void {
  let depth = 0;
  let isInString = false;
  for (let at = 0; at < text.length; at += 1) {
    const char = text[at];
    if (char === "\\") {
      at += 1;
    } else if (char === '"') {
      isInString = !isInString;
    } else if (!isInString) {
      depth += Number(char === "[" || char === "{") - Number(char === "]" || char === "}");
    }
    if (depth > maxDepth) throw invalidArgument(`The value is nested more than ${maxDepth} levels deep.`);
  }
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

/**
 * Calls the value's `toJSON` method, except on a Buffer or an invalid Date. That method would turn a Buffer into a
 * plain object, and an invalid Date into `null`.
 */
function applyToJson(value: unknown, key: string | number): unknown {
  if (value === null || (typeof value !== "object" && typeof value !== "bigint")) return value;
  const { toJSON } = value as { readonly toJSON?: unknown };
  if (typeof toJSON !== "function" || ArrayBuffer.isView(value)) return value;
  return types.isDate(value) && Number.isNaN(value.getTime()) ? value : toJSON.call(value, String(key));
}

function serialize(value: unknown, traversal: Traversal): string {
  if (value === null || typeof value === "boolean" || typeof value === "string") return JSON.stringify(value);
  if (Number.isFinite(value)) return Object.is(value, -0) ? "-0" : String(value);
  if (typeof value === "number" || value === undefined) throw rejection(traversal, `is ${value}`);
  if (typeof value !== "object") throw rejection(traversal, `is a ${typeof value}`);
  const { ancestors } = traversal;
  if (ancestors.has(value)) throw rejection(traversal, "is a circular reference");
  if (ancestors.size >= maxDepth) throw rejection(traversal, `is nested more than ${maxDepth} levels deep`);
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
  const items: string[] = [];
  for (let index = 0; index < array.length; index += 1) {
    traversal.path.push(index);
    items.push(serialize(applyToJson(array[index], index), traversal));
    traversal.path.pop();
  }
  const extra = Object.keys(array)[array.length];
  if (extra !== undefined) {
    throw rejection(traversal, `is an array with the property ${JSON.stringify(extra)}`);
  }
  return `[${items.join(",")}]`;
}

function serializeObject(object: object, traversal: Traversal): string {
  if (!isPlainObject(object)) {
    const type = object.constructor?.name || "a class";
    throw rejection(traversal, types.isDate(object) ? "is an invalid Date" : `is an instance of ${type}`);
  }
  const fields: string[] = [];
  for (const key of Object.keys(object)) {
    traversal.path.push(key);
    const field = applyToJson((object as Record<string, unknown>)[key], key);
    if (field !== undefined) fields.push(`${JSON.stringify(key)}:${serialize(field, traversal)}`);
    traversal.path.pop();
  }
  return `{${fields.join(",")}}`;
}

function rejection({ name, acceptsBytes, path }: Traversal, problem: string, cause?: unknown): QuorateError {
  const steps = path.map((key) =>
    /^[a-z_$][\w$]*$/i.test(String(key)) ? `.${key}` : `[${JSON.stringify(key)}]`,
  );
  return new QuorateError(
    "INVALID_ARGUMENT",
    `Cannot store the ${name} as JSON: ${name}${steps.join("")} ${problem}. Use plain objects, arrays, strings, ` +
      `finite numbers, booleans and null${acceptsBytes ? `, or pass the whole ${name} as a Uint8Array` : ""}.`,
    { cause },
  );
}
