/**
 * Readers of unknown values. Use them instead of `instanceof` with a built-in class, which fails for a value from
 * another realm. Jest runs this code in one realm, and the `node:` modules in another.
 */

/** Returns true for an error of any realm, including a `DOMException`. */
export function isError(value: unknown): value is Error {
  if (value instanceof Error) return true;
  const tag = Object.prototype.toString.call(value);
  return tag === "[object Error]" || tag === "[object DOMException]";
}

/** Returns true for a `Uint8Array` or a `Buffer` of any realm. */
export function isBytes(value: unknown): value is Uint8Array {
  if (value instanceof Uint8Array) return true;
  return ArrayBuffer.isView(value) && (value as Uint8Array)[Symbol.toStringTag] === "Uint8Array";
}

/** Returns the bytes as a `Uint8Array` of this realm, for a library that uses `instanceof`. Does not copy them. */
export function localBytes(bytes: Uint8Array): Uint8Array {
  if ((bytes as unknown) instanceof Uint8Array) return bytes;
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Returns true for a `URL` of any realm. */
export function isUrl(value: unknown): value is { readonly href: string } {
  return Object.prototype.toString.call(value) === "[object URL]";
}

/** Returns true for an object literal of any realm, or an object without a prototype. */
export function isPlainObject(value: unknown): value is Record<string, unknown> {
  if (typeof value !== "object" || value === null) return false;
  const prototype: object | null = Object.getPrototypeOf(value);
  if (prototype === null || prototype === Object.prototype) return true;
  return Object.getPrototypeOf(prototype) === null && Object.keys(prototype).length === 0;
}

/** Returns true for an object that is neither null nor an array. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/**
 * Lets the caller read properties of any value, such as a thrown value or the exports of a module. Unlike `isRecord`,
 * it includes those of functions, arrays and strings. Null and undefined have none.
 */
export function propertiesOf(value: unknown): Readonly<Record<PropertyKey, unknown>> {
  return Object(value);
}

/** Returns the message of an error, or the text of any other thrown value. Never throws. */
export function errorText(error: unknown): string {
  try {
    const message = isRecord(error) ? error.message : undefined;
    // If a name has several addresses, Node.js reports a failed connection as an `AggregateError` without a message.
    const errors = isRecord(error) && message === "" ? error.errors : undefined;
    if (Array.isArray(errors)) return errors.map(errorText).join(", ");
    return typeof message === "string" ? message : String(error);
  } catch {
    // A getter or a proxy threw, or the value has no prototype.
    return "The thrown value cannot be converted to text";
  }
}

/** Returns the `code` of an error, such as `ENOENT`. */
export function errorCode(error: unknown): unknown {
  return isRecord(error) ? error.code : undefined;
}

/** Describes an invalid value for an error message. Unlike a template literal, it accepts every type. */
export function showValue(value: unknown): string {
  if (typeof value === "string") return JSON.stringify(withoutCredentials(value));
  if (Array.isArray(value)) return `an array of length ${value.length}`;
  if (typeof value === "bigint") return `${value}n`;
  return typeof value === "function" ? "a function" : isRecord(value) ? "an object" : String(value);
}

/** Omits the user, password and query of what may be an address. It may be malformed, so `URL` cannot parse it. */
function withoutCredentials(text: string): string {
  if (!text.includes(":")) return text;
  return text.replace(/^(\w+:\/\/)?.*@/s, "$1…@").replace(/\?.+/s, "?…");
}

/** Returns true for anything that `await` would wait for. */
export function isThenable<T>(value: T | PromiseLike<T>): value is PromiseLike<T> {
  return typeof (value as Partial<PromiseLike<T>> | null | undefined)?.then === "function";
}

/** Returns the value of `key`. If the cache has none, it first stores the result of `create`. */
export function cached<Key, Value>(
  cache: { has(key: Key): boolean; get(key: Key): Value | undefined; set(key: Key, value: Value): void },
  key: Key,
  create: () => Value,
): Value {
  if (!cache.has(key)) cache.set(key, create());
  return cache.get(key) as Value;
}

/** Work that can be interrupted at each `yield`. A step should take a few milliseconds at most. */
export type Steps<Result = void> = Generator<void, Result, void>;

/** Characters that control a terminal, start a line, or change the direction of text. */
const controls = /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu;

/**
 * Escapes control characters as in JSON, so that a user's text cannot control a terminal or forge a line of a log.
 * A line of JSON keeps its value.
 */
export function escapeControls(text: string): string {
  return text.replace(controls, (char) => {
    const json = JSON.stringify(char).slice(1, -1);
    return json === char ? `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}` : json;
  });
}

/** Like `escapeControls`, but keeps line feeds and tabs. */
export function escapeLines(text: string): string {
  return text.replace(/[^\n\t]+/g, escapeControls);
}

/** Quotes a word of a command that a message suggests, so that pasting the command cannot run anything else. */
export function quotedForShell(word: string): string {
  if (/^[\w./:=-]+$/.test(word)) return word;
  if (word.search(controls) < 0) return `'${word.replace(/'/g, "'\\''")}'`;
  // The message is escaped when it is shown, so the shell must decode the escapes (POSIX.1-2024, dollar-single-quotes).
  const bytesOf = (char: string): string => encodeURIComponent(char).replace(/%/g, "\\x");
  return `$'${word.replace(/\\/g, "\\\\").replace(/'/g, "\\x27").replace(controls, bytesOf)}'`;
}

/** Returns the arguments of a suggested command, so that neither the shell nor the command misreads one. */
export function shellArguments(...words: readonly string[]): string {
  return `${words.some((word) => word.startsWith("-")) ? "-- " : ""}${words.map(quotedForShell).join(" ")}`;
}
