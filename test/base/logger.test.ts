import { guardLogger, type LogFields, silentLogger } from "@quorate/base";
import { expect, it } from "vitest";

function logged(err: unknown): Error {
  let fields: LogFields = {};
  guardLogger({ ...silentLogger, warn: (given) => (fields = given) }).warn({ err }, "Failed.");
  return fields.err as Error;
}

it("a logged error keeps its stack, code and cause, but no property that could hold a credential", () => {
  const cause = Object.assign(new TypeError("Invalid URL"), { input: "postgres://user:password@db" });
  const error = Object.assign(new Error("Failed.", { cause }), { code: "E", config: { auth: "password" } });
  const copy = logged(error);
  expect(copy).toMatchObject({ message: "Failed.", stack: error.stack, cause: { message: "Invalid URL" } });
  expect([{ ...copy }, { ...(copy.cause as Error) }]).toEqual([
    { name: "Error", code: "E" },
    { name: "TypeError" },
  ]);
});

it("a thrown value and an error that is its own cause are logged as errors too", () => {
  expect(logged("text").message).toBe("text");
  const error = new Error("Again.");
  error.cause = error;
  expect(logged(error).cause).toMatchObject({ message: "Again." });
});
