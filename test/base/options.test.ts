import {
  integer,
  optionSet,
  parseOptions,
  recordOf,
  required,
  text,
  withDefault,
} from "@quorate/base/options";
import { describe, expect, it } from "vitest";

interface Options {
  readonly id: string;
  readonly count?: number | undefined;
  readonly weights?: Readonly<Record<string, number>>;
}

const options = optionSet<Options, "count">({
  id: required(text),
  count: withDefault(integer(1, 9), 3),
  weights: recordOf(integer(0)),
});
const parse = (given: unknown): Options => parseOptions(options, given, "call()");

describe("parseOptions", () => {
  it("returns a frozen copy with the defaults, and treats undefined as omitted", () => {
    const parsed = parse({ id: "a", count: undefined, weights: undefined, other: undefined });
    expect(parsed).toStrictEqual({ id: "a", count: 3 });
    expect(Object.isFrozen(parsed)).toBe(true);
  });

  it.each([
    [{}, "id"],
    [{ id: "a", count: 10 }, "count"],
    [{ id: "a", counts: 1 }, "closest match is count"],
    [{ id: "a", weights: { b: -1 } }, "weights.b"],
    [{ id: "a", weights: { constructor: -1 } }, "weights.constructor"],
  ])("rejects %j and names the option", (given, name) => {
    expect(() => parse(given)).toThrow(
      expect.objectContaining({ code: "INVALID_ARGUMENT", message: expect.stringContaining(name) }),
    );
  });

  it.each([
    ["inherited", Object.create({ count: 5 })],
    ["non-enumerable", Object.defineProperty({}, "count", { value: 5 })],
    ["proxied", new Proxy({}, { get: (_, name) => (name === "count" ? 5 : undefined) })],
  ])("does not ignore an option that is %s", (_, given) => {
    const optional = optionSet<Pick<Options, "count">>({ count: integer(1) });
    expect(parseOptions(optional, given, "call()")).toEqual({ count: 5 });
  });

  it("does not show the password of an address", () => {
    expect(() => parse({ id: "a", count: "ws://user:secret@host:1" })).toThrow(/"ws:\/\/…@host:1"/);
  });

  it("keeps every key of a record, even one that objects inherit", () => {
    const entries = ["constructor", "prototype", "__proto__"].map((key) => [key, 1]);
    const { weights = {} } = parse({ id: "a", weights: Object.fromEntries(entries) });
    expect(Object.entries(weights)).toEqual(entries);
  });
});
