/**
 * The encoding of the JSON gateway. Bytes are written in base64, enum values as names, and integers as strings. Fields
 * that have their default value are omitted.
 */
import { errorText, isRecord, type Steps } from "@quorate/base";
import { codes, EtcdError, etcdError } from "../errors.ts";
import {
  type Codec,
  emptyMessage,
  type Field,
  type Fields,
  fieldsOf,
  integerOf,
  joined,
  maxDepth,
  maxFields,
  maxMessageBytes,
  setField,
  stepBytes,
  valuesOf,
} from "./fields.ts";
import type { Decoded, MessageName } from "./schema.ts";

/** `decode` takes the documents that `JsonSplitter` returns. */
export const json: Codec = {
  decode(name, bytes) {
    try {
      return read(name, JSON.parse(bytes.toString())) as Decoded<typeof name>;
    } catch (error) {
      throw new EtcdError(codes.invalidArgument, errorText(error));
    }
  },
  encode: (name, message) => enclosed("", name, message, ""),
};

/** The encoding of a stream, in which each response is a line of its own. */
export const jsonLines: Codec = {
  ...json,
  encode: (name, message) => enclosed('{"result":', name, message, "}\n"),
};

function* enclosed(start: string, name: MessageName, message: Fields, end: string): Steps<Buffer> {
  const output: Output = { parts: [], text: start };
  yield* write(name, message, output);
  return yield* joined([...output.parts, Buffer.from(output.text + end)]);
}

function read(name: MessageName, given: unknown): Fields {
  if (!isRecord(given)) throw new Error(`${name} must be an object`);
  const message = emptyMessage(name);
  for (const field of fieldsOf[name]) {
    const value = given[field.camelName] ?? given[field.name];
    if (value === undefined || value === null) continue;
    const values = field.label === "repeated" ? value : [value];
    if (!Array.isArray(values)) throw new Error(`${field.name} must be an array`);
    for (const each of values) {
      const decoded = field.kind === "message" ? read(field.message, each) : readScalar(field, each);
      if (decoded === undefined) throw new Error(`invalid value for ${field.name}`);
      setField(name, message, field, decoded);
    }
  }
  return message;
}

function readScalar(field: Field, value: unknown): unknown {
  const { kind } = field;
  if (kind === "bool") return typeof value === "boolean" ? value : undefined;
  if (typeof value !== "string") return undefined;
  if (kind === "string" || (kind === "enum" && field.names.includes(value))) return value;
  if (kind === "bytes" || kind === "key") {
    const text = value.replace(/[\r\n]+/g, "");
    const bytes = Buffer.from(text, "base64");
    // Validate the text here, because the base64 decoder of Node.js silently skips invalid characters.
    if (
      text.length % 4 !== 0 ||
      bytes.length !== Buffer.byteLength(text, "base64") ||
      /[^\w+/=-]/.test(text)
    ) {
      return undefined;
    }
    return kind === "key" ? bytes.toString("latin1") : bytes;
  }
  const digits = /^#?(-?\d{1,20})$/.exec(value)?.[1];
  if (digits === undefined) return undefined;
  const integer = BigInt(digits);
  const wrapped =
    kind === "uid" || kind === "uint" ? BigInt.asUintN(64, integer) : BigInt.asIntN(64, integer);
  return wrapped === integer ? integerOf(field, integer) : undefined;
}

interface Output {
  readonly parts: Buffer[];
  text: string;
}

function* write(name: MessageName, message: Fields, output: Output): Steps {
  let separator = "";
  output.text += "{";
  for (const field of fieldsOf[name]) {
    const values = valuesOf(message, field);
    if (values.length === 0) continue;
    let prefix = `${separator}"${field.name}":${field.label === "repeated" ? "[" : ""}`;
    for (const value of values) {
      output.text += prefix;
      prefix = ",";
      if (field.kind === "message") yield* write(field.message, value as Fields, output);
      else output.text += scalarText(field, value);
      if (output.text.length < stepBytes) continue;
      output.parts.push(Buffer.from(output.text));
      output.text = "";
      yield;
    }
    if (field.label === "repeated") output.text += "]";
    separator = ",";
  }
  output.text += "}";
}

function scalarText({ kind }: Field, value: unknown): string {
  if (kind === "key") return `"${Buffer.from(value as string, "latin1").toString("base64")}"`;
  if (kind === "bytes") return `"${Buffer.from(value as Uint8Array).toString("base64")}"`;
  return kind === "bool" || kind === "string" ? JSON.stringify(value) : `"${value}"`;
}

/**
 * Splits a request body into its JSON objects, and bounds their size before they are parsed. Numbers are rewritten as
 * strings (12 becomes "#12"), because `JSON.parse` would round 64-bit integers.
 */
export class JsonSplitter {
  #document = "";
  #depth = 0;
  #tokens = 0;
  #state: "structure" | "number" | "string" | "escape" = "structure";

  get isIncomplete(): boolean {
    return this.#depth > 0;
  }

  /** Yields the objects that end in `chunk`. Throws an `EtcdError`. */
  *split(chunk: Buffer): Generator<Buffer> {
    const text = chunk.toString("latin1");
    let copied = 0;
    const copy = (to: number, inserted = ""): void => {
      this.#document += text.slice(copied, to) + inserted;
      copied = to;
      if (this.#document.length > 1.5 * maxMessageBytes) throw etcdError("tooLarge");
    };
    for (let at = 0; at < text.length; at += 1) {
      const char = text[at] as string;
      if (this.#state === "escape") this.#state = "string";
      else if (this.#state === "string") {
        if (char === '"') this.#state = "structure";
        else if (char === "\\") this.#state = "escape";
      } else if (this.#state !== "number" || !"0123456789.eE+-".includes(char)) {
        if (this.#state === "number") copy(at, '"');
        this.#state = this.#stateAfter(char);
        if (this.#state === "number") copy(at, '"#');
        if (this.#depth > 0 || char <= " ") continue;
        copy(at + 1);
        const document = Buffer.from(this.#document, "latin1");
        this.#document = "";
        this.#tokens = 0;
        yield document;
      }
    }
    copy(text.length);
  }

  #stateAfter(char: string): "structure" | "number" | "string" {
    if (char <= " ") return "structure";
    if (this.#depth === 0 && char !== "{") {
      throw new EtcdError(codes.invalidArgument, "a request must be a JSON object");
    }
    if (char === "{" || char === "[") this.#depth += 1;
    else if (char === "}" || char === "]") this.#depth -= 1;
    this.#tokens += 1;
    if (this.#tokens > 4 * maxFields || this.#depth > maxDepth) throw etcdError("tooManyOps");
    if (char === '"') return "string";
    return char === "-" || (char >= "0" && char <= "9") ? "number" : "structure";
  }
}
