/** The run-time form of the schema, and the limits that the JSON and Protocol Buffers encodings share. */
import { isBytes, type Steps } from "@quorate/base";
import { type Decoded, enums, type Message, type MessageName, messages, type Scalars } from "./schema.ts";

export interface Codec {
  /** Throws an `EtcdError` if the message is malformed or exceeds a limit. */
  decode<Name extends MessageName>(name: Name, bytes: Buffer): Decoded<Name>;
  encode<Name extends MessageName>(name: Name, message: Message<Name>): Steps<Buffer>;
}

/** The size limit of a gRPC request, as in etcd. */
export const maxMessageBytes: number = 2 * 1024 * 1024;
/** The maximum number of fields in one request. It limits the time needed to decode the request. */
export const maxFields = 16_384;
/** The maximum nesting depth of one request. It limits the stack space needed to decode the request. */
export const maxDepth = 128;
/** The approximate number of bytes that one encoding step produces. */
export const stepBytes = 16_384;

/** Concatenates the parts of a message in steps, because copying megabytes into new memory would stall the node. */
export function* joined(parts: readonly Uint8Array[]): Steps<Buffer> {
  const whole = Buffer.allocUnsafe(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    if (at > 0) yield;
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

export type Fields = Record<string, unknown>;

export interface Field {
  readonly name: string;
  readonly camelName: string;
  readonly number: number;
  readonly kind: keyof Scalars | "enum" | "message";
  readonly label: "repeated" | "oneof" | undefined;
  /** The field's message type. It is meaningful only if `kind` is `message`. */
  readonly message: MessageName;
  /** The names of the enum's values. They are set only if `kind` is `enum`. */
  readonly names: readonly string[];
  readonly absent: unknown;
}

const defaults: Scalars = {
  bool: false,
  string: "",
  bytes: new Uint8Array(),
  key: "",
  int: 0,
  uint: 0,
  id: 0n,
  uid: 0n,
};

function fieldOf([name, [number, type, label]]: [string, readonly [number, string, Field["label"]?]]): Field {
  const names = enums[type as keyof typeof enums];
  const kind = type in messages ? "message" : type in enums ? "enum" : (type as keyof Scalars);
  const camelName = name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase());
  const absent = kind === "enum" ? names[0] : defaults[type as keyof Scalars];
  return { name, camelName, number, kind, label, message: type as MessageName, names, absent };
}

export const fieldsOf = Object.fromEntries(
  Object.entries(messages).map(([name, rows]) => [name, Object.entries(rows).map(fieldOf)]),
) as Record<MessageName, Field[]>;

export function emptyMessage(name: MessageName): Fields {
  const message: Fields = {};
  for (const field of fieldsOf[name]) message[field.name] = field.label === "repeated" ? [] : field.absent;
  return message;
}

/** Stores a decoded value. Setting one field of a `oneof` clears the other fields of that `oneof`. */
export function setField(name: MessageName, message: Fields, field: Field, value: unknown): void {
  if (field.label === "oneof") {
    for (const other of fieldsOf[name]) if (other.label === "oneof") message[other.name] = other.absent;
  }
  if (field.label === "repeated") (message[field.name] as unknown[]).push(value);
  else message[field.name] = value;
}

/** Default values are not encoded. */
export function isPresent({ absent, kind }: Field, value: unknown): boolean {
  return value !== undefined && value !== absent && (kind !== "bytes" || (value as Uint8Array).length > 0);
}

/** Returns the values to encode for a field. */
export function valuesOf(message: Fields, field: Field): readonly unknown[] {
  const value = message[field.name];
  if (field.label === "repeated") return (value ?? none) as unknown[];
  return isPresent(field, value) ? [value] : none;
}

const none: readonly unknown[] = [];

export function integerOf({ kind, names }: Field, value: bigint): unknown {
  if (kind === "id" || kind === "uid") return value;
  if (kind === "enum") return names[Number(value)] ?? "UNKNOWN";
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, Number(value)));
}

/** Estimates how many bytes of memory a message uses while it waits to be sent. */
export function sizeOf(value: unknown): number {
  if (typeof value === "string" || isBytes(value)) return value.length;
  if (typeof value !== "object" || value === null) return 0;
  const pair = value as Message<"KeyValue">;
  let bytes = 64;
  if (pair.key !== undefined) return bytes + pair.key.length + (pair.value?.length ?? 0);
  for (const each of Array.isArray(value) ? value : Object.values(value)) bytes += sizeOf(each);
  return bytes;
}

/** Estimates the memory of a decoded message without the contents of its strings and bytes. */
export function overheadOf(value: unknown): number {
  if (typeof value !== "object" || value === null) return 16;
  if (isBytes(value)) return 128;
  return Object.values(value).reduce((sum: number, each) => sum + overheadOf(each), 64);
}
