import { methods, protobuf } from "@quorate/etcd/internal";
import fc from "fast-check";
import type { Enum, Type } from "protobufjs";
import { expect, it } from "vitest";
import { EtcdError } from "../../packages/etcd/src/errors.ts";
import { fieldsOf, joined } from "../../packages/etcd/src/wire/fields.ts";
import { JsonSplitter, json } from "../../packages/etcd/src/wire/json.ts";
import type { MessageName } from "../../packages/etcd/src/wire/schema.ts";
import { methodOf } from "./client.ts";
import { finish } from "./virtual.ts";

const wireTypes: Record<string, string> = {
  key: "bytes",
  int: "int64",
  id: "int64",
  uint: "uint64",
  uid: "uint64",
};

it("every field has the name, number and type that it has in the npm package etcd3", () => {
  const seen = new Set<Type>();
  const check = (name: MessageName, type: Type): void => {
    if (seen.has(type)) return;
    seen.add(type);
    // etcd never sets the error of a grant.
    expect(fieldsOf[name].map((field) => field.name)).toEqual(
      Object.keys(type.fields).filter((field) => field !== "error"),
    );
    for (const field of fieldsOf[name]) {
      const { id, repeated, partOf, resolvedType, type: scalar } = type.fields[field.name] ?? {};
      expect([field.number, field.label]).toEqual([id, repeated ? "repeated" : partOf ? "oneof" : undefined]);
      if (field.kind === "message") {
        check(field.message, resolvedType as Type);
      } else if (field.kind !== "enum") {
        expect(wireTypes[field.kind] ?? field.kind).toBe(scalar);
      } else {
        expect(field.names.join().replace("_", "")).toBe(
          Object.values((resolvedType as Enum).valuesById)
            .join()
            .toUpperCase(),
        );
      }
    }
  };
  for (const [name, [service, request, response, path]] of Object.entries(methods)) {
    if (service === "Health") continue;
    const { parent, options, resolvedRequestType, resolvedResponseType } = methodOf(name);
    expect([service, `/v3/${path}`]).toEqual([parent?.name, options?.["(google.api.http).post"]]);
    check(request, resolvedRequestType as Type);
    check(response, resolvedResponseType as Type);
  }
});

it("reads bare 64-bit numbers, enum names and camel case from JSON that arrives in any two parts", () => {
  const body = Buffer.from(
    '{"lease":-9007199254740993,"x":["}\\"1",1.5e3]}\n {"target":"MOD","modRevision":"7","key":"/w=="}',
  );
  for (let at = 0; at < body.length; at += 1) {
    const splitter = new JsonSplitter();
    const documents = [...splitter.split(body.subarray(0, at)), ...splitter.split(body.subarray(at))];
    expect(documents.map((each) => json.decode("Compare", each))).toMatchObject([
      { lease: -9007199254740993n },
      { target: "MOD", mod_revision: 7, key: "\xff" },
    ]);
  }
});

it.for([
  ["protobuf", protobuf],
  ["JSON", json],
] as const)("corrupted %s is decoded or rejected with an etcd error", ([, codec]) => {
  const valid = finish(
    codec.encode("TxnRequest", {
      compare: [{ key: "a", target: "LEASE", lease: -1n }],
      success: [{ request_txn: { failure: [{ request_range: { key: "b", limit: 300 } }] } }],
    }),
  );
  fc.assert(
    fc.property(fc.array(fc.tuple(fc.nat(valid.length), fc.nat(255)), { maxLength: 3 }), (changes) => {
      const bytes = Buffer.from(valid);
      for (const [at, byte] of changes) bytes[at] = byte;
      try {
        for (const each of codec === json ? new JsonSplitter().split(bytes) : [bytes]) {
          codec.decode("TxnRequest", each);
        }
        return true;
      } catch (error) {
        return changes.length > 0 && error instanceof EtcdError;
      }
    }),
    { numRuns: 1_000 },
  );
});

it("encodes a large response in many steps, even inside a transaction", () => {
  const kvs = Array.from({ length: 1_000 }, () => ({ key: "k", value: new Uint8Array(1_000) }));
  for (const codec of [protobuf, json]) {
    expect(
      [...codec.encode("TxnResponse", { responses: [{ response_range: { kvs } }] })].length,
    ).toBeGreaterThan(50);
  }
});

it("copies a large response in many steps, and keeps its bytes", () => {
  const parts = Array.from({ length: 100 }, (_, n) => Buffer.alloc(1_000, n));
  expect([...joined(parts)].length).toBe(99);
  expect(finish(joined(parts)).equals(Buffer.concat(parts))).toBe(true);
  const kvs = parts.map((value) => ({ key: "k", value }));
  const message = { responses: [{ response_range: { kvs, more: true } }, { response_put: {} }] };
  const decoded = protobuf.decode("TxnResponse", finish(protobuf.encode("TxnResponse", message)));
  expect(decoded).toMatchObject(message);
});
