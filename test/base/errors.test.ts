import { runInNewContext } from "node:vm";
import { errorCode, errorText, invalidArgument } from "@quorate/base";
import { describe, expect, it } from "vitest";

describe("reading a thrown value", () => {
  it("reads an error from another realm", () => {
    const error: unknown = runInNewContext('Object.assign(new TypeError("gone"), { code: "ENOENT" })');
    expect([errorText(error), errorCode(error)]).toEqual(["gone", "ENOENT"]);
  });

  it("gives the reasons of a connection to a name with two addresses", () => {
    const error = { message: "", errors: [new Error("refused at ::1"), new Error("refused at 127.0.0.1")] };
    expect(errorText(error)).toBe("refused at ::1, refused at 127.0.0.1");
  });

  it.each([undefined, null, 7, "text", Symbol("name")])("converts %s to text", (value) => {
    expect([errorText(value), errorCode(value)]).toEqual([String(value), undefined]);
  });

  it("returns text for a value that resists conversion", () => {
    const { proxy, revoke } = Proxy.revocable({}, {});
    revoke();
    const getter = Object.defineProperty({}, "message", { get: () => JSON.parse("") });
    for (const value of [Object.create(null), proxy, getter]) expect(errorText(value)).toBeTypeOf("string");
  });
});

describe("an error for invalid input", () => {
  it("has its code, and ends with one full stop", () => {
    expect(invalidArgument("a")).toMatchObject({ code: "INVALID_ARGUMENT", message: "a." });
    expect(invalidArgument("a.")).toMatchObject({ code: "INVALID_ARGUMENT", message: "a." });
  });
});
