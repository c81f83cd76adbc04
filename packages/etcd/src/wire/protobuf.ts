/**
 * The Protocol Buffers encoding. Unlike generated code, this module limits the work of decoding a message. It also
 * encodes in steps, so that other work can run in between.
 */
import { errorText, type Steps } from "@quorate/base";
import wire, { type Reader, type Writer } from "protobufjs/minimal.js";
import { codes, EtcdError, etcdError } from "../errors.ts";
import {
  type Codec,
  emptyMessage,
  type Field,
  type Fields,
  fieldsOf,
  integerOf,
  isPresent,
  joined,
  maxDepth,
  maxFields,
  setField,
  stepBytes,
  valuesOf,
} from "./fields.ts";
import type { Decoded, MessageName } from "./schema.ts";

const varint = 0;
const delimited = 2;
const group = 3;

export const protobuf: Codec = {
  decode(name, bytes) {
    try {
      return read(name, bytes, 0, { fields: 0 }) as Decoded<typeof name>;
    } catch (error) {
      if (error instanceof EtcdError) throw error;
      throw new EtcdError(codes.internal, `grpc: error unmarshalling request: ${errorText(error)}`);
    }
  },
  *encode(name, message) {
    const parts = yield* write(name, message);
    return parts.length === 1 ? (parts[0] as Buffer) : yield* joined(parts);
  },
};

function wireTypeOf({ kind }: Field): number {
  return kind === "message" || kind === "key" || kind === "bytes" || kind === "string" ? delimited : varint;
}

function read(name: MessageName, bytes: Uint8Array, depth: number, used: { fields: number }): Fields {
  const message = emptyMessage(name);
  const reader = wire.Reader.create(bytes);
  const hasMore = (from: Reader): boolean => {
    used.fields += 1;
    if (used.fields > maxFields || depth > maxDepth) throw etcdError("tooManyOps");
    return from.pos < from.len;
  };
  while (hasMore(reader)) {
    const tag = reader.uint32();
    const number = tag >>> 3;
    const type = tag & 7;
    if (number === 0 || type === group) throw new Error(`illegal tag ${tag}`);
    const field = fieldsOf[name].find((each) => each.number === number);
    if (field === undefined) reader.skipType(type);
    else if (type === wireTypeOf(field)) {
      const value =
        field.kind === "message"
          ? read(field.message, reader.bytes(), depth + 1, used)
          : readScalar(reader, field);
      setField(name, message, field, value);
    } else if (type === delimited && field.label === "repeated") {
      const packed = wire.Reader.create(reader.bytes());
      while (hasMore(packed)) setField(name, message, field, readScalar(packed, field));
    } else throw new Error(`wrong wire type ${type} for field ${field.name}`);
  }
  return message;
}

function readScalar(reader: Reader, field: Field): unknown {
  const { kind } = field;
  if (kind === "bytes") return reader.bytes();
  if (kind === "key" || kind === "string") {
    return (reader.bytes() as Buffer).toString(kind === "key" ? "latin1" : "utf8");
  }
  // Decode the integer here instead of calling `reader.int64`. That method loses precision without the optional `long`
  // package, and protobufjs cannot load that package in a bundle.
  const start = reader.pos;
  if (reader.skip().pos - start > 10) throw new Error("integer overflow");
  let value = 0n;
  for (let at = reader.pos - 1; at >= start; at -= 1) {
    value = (value << 7n) | BigInt((reader.buf[at] as number) & 0x7f);
  }
  if (kind === "bool") return value !== 0n;
  return integerOf(
    field,
    kind === "uid" || kind === "uint" ? BigInt.asUintN(64, value) : BigInt.asIntN(64, value),
  );
}

/** A flat message has no repeated field at any depth, so it is small enough for one step. */
function isFlat(name: MessageName): boolean {
  return fieldsOf[name].every(
    ({ label, kind, message }) => !label && (kind !== "message" || isFlat(message)),
  );
}

const flatMessages = new Set((Object.keys(fieldsOf) as MessageName[]).filter(isFlat));

/** Returns the encoded message in parts of about `stepBytes`. */
function* write(name: MessageName, message: Fields): Steps<Uint8Array[]> {
  const parts: Uint8Array[] = [];
  let writer = wire.Writer.create();
  for (const field of fieldsOf[name]) {
    for (const value of valuesOf(message, field)) {
      if (writer.len > stepBytes) {
        parts.push(writer.finish());
        writer = wire.Writer.create();
        yield;
      }
      if (field.kind !== "message" || flatMessages.has(field.message)) {
        writeField(writer, field, value);
        continue;
      }
      const inner = yield* write(field.message, value as Fields);
      writer.uint32(tagOf(field));
      if (inner.length === 1) writer.bytes(inner[0] as Uint8Array);
      else {
        parts.push(writer.uint32(inner.reduce((sum, { length }) => sum + length, 0)).finish(), ...inner);
        writer = wire.Writer.create();
      }
    }
  }
  parts.push(writer.finish());
  return parts;
}

function tagOf(field: Field): number {
  return (field.number << 3) | wireTypeOf(field);
}

/** Writes a scalar or a flat message. */
function writeField(writer: Writer, field: Field, value: unknown): void {
  const { kind } = field;
  writer.uint32(tagOf(field));
  if (kind === "message") {
    writer.fork();
    for (const inner of fieldsOf[field.message]) {
      const innerValue = (value as Fields)[inner.name];
      if (isPresent(inner, innerValue)) writeField(writer, inner, innerValue);
    }
    writer.ldelim();
  } else if (typeof value === "bigint") {
    const low = Number(BigInt.asIntN(32, value));
    const high = Number(BigInt.asIntN(32, value >> 32n));
    writer.int64({ low, high, unsigned: false });
  } else if (kind === "enum") writer.uint32(field.names.indexOf(value as string));
  else if (typeof value === "string") writer.bytes(Buffer.from(value, kind === "key" ? "latin1" : "utf8"));
  else if (kind === "bytes") writer.bytes(value as Uint8Array);
  else writer.int64(Number(value));
}
