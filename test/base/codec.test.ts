import {
  estimateBytes,
  type Field,
  type Fields,
  flag,
  fromBytes,
  fromValues,
  int64,
  integer,
  listOf,
  optional,
  positive,
  signedInteger,
  struct,
  text,
  toBytes,
  toValues,
  tree,
  type Variants,
} from "@quorate/base/pure";
import { describe, expect, expectTypeOf, it } from "vitest";
import { expectRoundTrip } from "./tableChecks.ts";

describe("a table", () => {
  interface Point {
    readonly x: number;
    readonly y?: number;
  }

  it("does not compile if it lacks a property or a kind of its type", () => {
    type PointTable = Fields<Point>;
    expectTypeOf({ x: positive, y: optional(positive) }).toExtend<PointTable>();
    expectTypeOf({ x: positive }).not.toExtend<PointTable>();
    expectTypeOf({ x: positive, y: positive }).not.toExtend<PointTable>();
    type Kinds = Variants<{ kind: "a" } | { kind: "b" }>;
    expectTypeOf({ a: {}, b: {} }).toExtend<Kinds>();
    expectTypeOf({ a: {} }).not.toExtend<Kinds>();
    expectRoundTrip(struct<Point>({ x: positive, y: optional(positive) }), { x: 1, y: 2 });
  });

  it("estimates its size from its values and their lengths", () => {
    const field = struct({ id: positive, names: listOf(text(1_000), 2) });
    expect(estimateBytes(field, { id: 1, names: ["a".repeat(1_000), "b"] })).toBe(5 * 9 + 1_001);
  });

  it("spends one bit on each optional property, and omits an absent one when it decodes", () => {
    const field = struct({ a: optional(positive), b: flag, c: optional(positive) });
    expect([...toBytes(field, { b: true, c: 7 })]).toEqual([6, 7]);
    expect(fromBytes(field, Uint8Array.of(6, 7))).toStrictEqual({ b: true, c: 7 });
    expect(fromBytes(field, Uint8Array.of(8))).toBeUndefined();
  });
});

describe("a field", () => {
  it("keeps the extreme integers", () => {
    for (const value of [Number.MIN_SAFE_INTEGER, 0, Number.MAX_SAFE_INTEGER]) {
      expectRoundTrip(signedInteger(), value);
    }
    for (const value of [-(2n ** 63n), -1n, 0n, 2n ** 63n - 1n]) expectRoundTrip(int64, value);
  });

  it("rejects an integer outside its bounds, and a negative zero", () => {
    const decoded = [
      [1, 2],
      [1, 1],
      [1, 0],
      [0, 5],
      [0, 6],
    ].map((values) => fromValues(integer(-1, 5), values));
    expect(decoded).toEqual([undefined, -1, undefined, 5, undefined]);
  });

  it("keeps a lone surrogate in bytes", () => {
    expect(fromBytes(text(2), toBytes(text(2), "a\ud83d"))).toBe("a\ud83d");
  });
});

describe("a tree", () => {
  interface Branch {
    readonly children: readonly Branch[];
  }
  const field: Field<Branch> = tree<Branch>(
    { maxDepth: 3, maxParts: 4, parts: "children", countParts: ({ children }) => children.length },
    (self) => struct<Branch>({ children: listOf(self, 10, 0) }),
  );
  const branch = (...children: Branch[]): Branch => ({ children });

  it.each([
    ["too deep", branch(branch(branch(branch())))],
    ["too large", branch(branch(branch(), branch()), branch(branch()))],
  ])("is rejected if it is %s, and the next one is not affected", (_what, value) => {
    expect(field.validate(value, "tree")).toBeDefined();
    expect(fromValues(field, toValues(field, value))).toBeUndefined();
    expectRoundTrip(field, branch(branch(branch()), branch(branch())));
  });

  it("does not exhaust the stack on hostile input", () => {
    expect(fromBytes(field, new Uint8Array(1_000_000).fill(1))).toBeUndefined();
  });
});
