/**
 * The messages of PostgreSQL's protocol, version 3 (PostgreSQL manual, "Message Formats").
 *
 * A message has a letter for its type, a length of four bytes, and its fields. A client sends Query (Q), Parse (P),
 * Bind (B), Describe (D), Close (C), Flush (H), Sync (S), FunctionCall (F), CopyDone (c), CopyFail (f) and Terminate
 * (X). A server sends RowDescription (T), DataRow (D), CommandComplete (C), ErrorResponse (E), NotificationResponse
 * (A), CopyInResponse (G) and ReadyForQuery (Z).
 */
import { quoted, type Rewrite, type Statement, statementsOf, withValues } from "./sql.ts";

/** A string ends with a zero byte, and a number has 32 bits. */
export function message(type: string, ...fields: readonly (string | number | Buffer)[]): Buffer {
  const parts = fields.map((field) => {
    if (typeof field === "number") return Buffer.of(field >> 24, field >> 16, field >> 8, field);
    return typeof field === "string" ? Buffer.from(`${field}\0`) : field;
  });
  const bytes = Buffer.concat([Buffer.from(`${type}\0\0\0\0`), ...parts]);
  bytes.writeInt32BE(bytes.length - 1, 1);
  return bytes;
}

export const sync: Buffer = message("S");

export function typeOf(bytes: Buffer | undefined): string {
  return String.fromCharCode(bytes?.[0] ?? 0);
}

/** Reads the fields of a message in order. */
export class Fields {
  readonly #bytes: Buffer;
  #at: number;

  constructor(bytes: Buffer, at: number = 5) {
    this.#bytes = bytes;
    this.#at = at;
  }

  take(length: number = this.#bytes.length): Buffer {
    this.#at += length;
    return this.#bytes.subarray(this.#at - length, this.#at);
  }

  string(): string {
    const length = this.#bytes.indexOf(0, this.#at) - this.#at;
    return this.take(length + 1).toString("utf8", 0, length);
  }

  list<T>(read: () => T): T[] {
    return Array.from({ length: this.take(2).readUint16BE() }, read);
  }

  /** Reads the values of a row, or the parameters of a statement. */
  values(encoding: BufferEncoding = "utf8"): (string | null)[] {
    return this.list(() => {
      const length = this.take(4).readInt32BE();
      return length < 0 ? null : this.take(length).toString(encoding);
    });
  }
}

export function errorMessage(code: string, text: string, severity: string = "ERROR"): Buffer {
  return message("E", `S${severity}`, `V${severity}`, `C${code}`, `M${text}`, "");
}

/** Returns the code and the text of the first error among `messages`. */
export function errorIn(messages: readonly Buffer[]): string | undefined {
  const fields = messages
    .find((each) => typeOf(each) === "E")
    ?.toString("utf8", 5)
    .split("\0");
  return fields && ["C", "M"].map((key) => fields.find((each) => each.startsWith(key))?.slice(1)).join(": ");
}

export function rowsIn(messages: readonly Buffer[]): (string | null)[][] {
  return messages.filter((each) => typeOf(each) === "D").map((each) => new Fields(each).values());
}

/** Returns the name of the prepared statement that a Parse message creates. */
export function preparedBy(bytes: Buffer): string | undefined {
  return typeOf(bytes) === "P" ? new Fields(bytes).string() : undefined;
}

/** Returns the request that closes the prepared statements that `request` creates, so that it can be sent again. */
export function closing(request: readonly Buffer[]): readonly Buffer[] {
  return [...request.flatMap((each) => preparedBy(each) ?? []).map((name) => message("C", `S${name}`)), sync];
}

/** Rewrites the SQL of a Query or Parse message. Returns any other message unchanged. */
export function withSql(bytes: Buffer, rewrite: Rewrite): Buffer {
  const fields = new Fields(bytes);
  if (typeOf(bytes) === "Q") return message("Q", rewrite(fields.string()));
  return typeOf(bytes) === "P"
    ? message("P", fields.string(), rewrite(fields.string()), fields.take())
    : bytes;
}

/** Replaces each parameter of a Bind message that matches `pattern`. Returns any other message unchanged. */
export function withParameter(bytes: Buffer, pattern: RegExp, to: string): Buffer {
  if (typeOf(bytes) !== "B") return bytes;
  const fields = new Fields(bytes);
  const portal = fields.string();
  const name = fields.string();
  const formats = fields.list(() => fields.take(2));
  const values = fields.values("latin1").map((value) => (value !== null && pattern.test(value) ? to : value));
  return message("B", portal, name, countOf(formats), ...formats, ...fieldsOf(values), fields.take());
}

function countOf({ length }: readonly unknown[]): Buffer {
  return Buffer.of(length >> 8, length);
}

/** The inverse of `Fields.values("latin1")`. */
export function fieldsOf(values: readonly (string | null)[]): readonly (number | Buffer)[] {
  const fields = values.flatMap((value) =>
    value === null ? [-1] : [value.length, Buffer.from(value, "latin1")],
  );
  return [countOf(values), ...fields];
}

/** Splits a stream into messages. */
export class Framer {
  #rest: Buffer = Buffer.alloc(0);

  push(bytes: Buffer): Buffer[] {
    const messages: Buffer[] = [];
    let rest = this.#rest.length === 0 ? bytes : Buffer.concat([this.#rest, bytes]);
    while (rest.length >= 5) {
      // The messages of the handshake have no type, so they begin with the high byte of their length.
      const length = Math.max(5, rest[0] === 0 ? rest.readUint32BE(0) : rest.readUint32BE(1) + 1);
      if (rest.length < length) break;
      messages.push(rest.subarray(0, length));
      rest = rest.subarray(length);
    }
    this.#rest = rest;
    return messages;
  }
}

/** The messages up to one after which a client may wait for the server. */
export interface Request {
  readonly kind: "request";
  readonly messages: readonly Buffer[];
  /** The statements that it executes. */
  readonly statements: readonly Statement[];
  /** The last prepared statement that it creates or executes. */
  readonly prepared?: Prepared | undefined;
}

export interface Prepared {
  readonly parse: Buffer;
  readonly statements: readonly Statement[];
}

export type Incoming =
  | Request
  | { readonly kind: "startup"; readonly parameters: ReadonlyMap<string, string> }
  | { readonly kind: "cancel"; readonly id: number }
  | { readonly kind: "tls" }
  | { readonly kind: "terminate" };

/** These take the place of the protocol version in the first message. */
const cancelCode = 80_877_102;
const tlsCode = 80_877_103;

function handshake(bytes: Buffer): Incoming {
  if (bytes.readInt32BE(4) === tlsCode) return { kind: "tls" };
  if (bytes.readInt32BE(4) === cancelCode) return { kind: "cancel", id: bytes.readInt32BE(8) };
  const fields = new Fields(bytes, 8);
  const parameters = new Map<string, string>();
  for (let name = fields.string(); name !== ""; name = fields.string()) parameters.set(name, fields.string());
  return { kind: "startup", parameters };
}

function literalOf(value: string | null): string {
  if (value === null) return "NULL";
  return /^(-?\d+(\.\d+)?|true|false)$/.test(value) ? value : quoted(value);
}

/** Decodes what a client sends. */
export class RequestDecoder {
  readonly #framer = new Framer();
  readonly #byName = new Map<string, Prepared>();
  readonly #messages: Buffer[] = [];
  #statements: readonly Statement[] = [];
  #prepared: Prepared | undefined;

  push(bytes: Buffer): Incoming[] {
    return this.#framer.push(bytes).flatMap((each): Incoming | [] => {
      const type = typeOf(each);
      if (type === "\0") return handshake(each);
      if (type === "X") return { kind: "terminate" };
      this.#messages.push(each);
      const statements = this.#statements.concat(this.#read(type, new Fields(each), each));
      const prepared = this.#prepared;
      this.#statements = statements;
      // After any other message, a client sends more before it waits.
      if (!"QSHFcf".includes(type)) return [];
      this.#statements = [];
      this.#prepared = undefined;
      return { kind: "request", messages: this.#messages.splice(0), statements, prepared };
    });
  }

  #read(type: string, fields: Fields, parse: Buffer): readonly Statement[] {
    if (type === "Q") return statementsOf(fields.string());
    if (type === "P") {
      const name = fields.string();
      this.#prepared = { parse, statements: statementsOf(fields.string()) };
      this.#byName.set(name, this.#prepared);
    }
    if (type !== "B") return [];
    fields.string(); // The portal.
    const name = fields.string();
    fields.list(() => fields.take(2)); // The formats.
    const values = fields.values().map(literalOf);
    this.#prepared = this.#byName.get(name);
    return this.#prepared?.statements.map((each) => withValues(each, values)) ?? [];
  }
}

/** A request that ends with Flush gets no ReadyForQuery. */
export function isFlushed(request: readonly Buffer[]): boolean {
  return typeOf(request.at(-1)) === "H";
}

/** Collects the server's answer to a request. */
export class Reply {
  readonly messages: Buffer[] = [];
  /** The number of the request's messages that have no answer yet. */
  #missing: number;

  constructor(request: readonly Buffer[]) {
    this.#missing = isFlushed(request) ? request.length - 1 : Infinity;
  }

  get isComplete(): boolean {
    return this.#missing === 0;
  }

  add(bytes: Buffer): void {
    const type = typeOf(bytes);
    this.messages.push(bytes);
    // Each of the types in the second list is the last answer to one message of a request that ends with Flush.
    if (type === "Z" || type === "G" || (type === "E" && this.#missing < Infinity)) this.#missing = 0;
    else if ("123TnCsI".includes(type)) this.#missing -= 1;
  }
}
