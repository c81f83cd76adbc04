import type { Field } from "@quorate/base/pure";
import {
  commandSpecs,
  principalField,
  requestField,
  responseField,
  resultField,
  roleField,
  userField,
} from "@quorate/protocol";
import { describe, expect, it } from "vitest";
import { expectRoundTrip, samplesOf, wronglyAccepted } from "../base/tableChecks.ts";
import { commandExamples, requestExamples, responseExamples } from "../golden/examples.ts";

/** Each table, and the number of values to generate from it. Every other table of the package is part of these. */
const tables = [
  ["request", requestField, 1_000],
  ["response", responseField, 1_000],
  ["result", resultField, 1_000],
  ["principal", principalField, 20],
  ["role", roleField, 20],
  ["user", userField, 20],
  ...Object.entries(commandSpecs).map(([kind, { codec }]) => [
    kind,
    codec,
    kind === "transaction" ? 500 : 20,
  ]),
] as [string, Field<unknown>, number][];

describe.each(tables)("the %s table", (_name, field, count) => {
  it("round-trips as bytes and as a message", () => {
    for (const value of samplesOf(field, count)) expectRoundTrip(field, value);
  });

  it("decodes damaged input to a valid value or rejects it", () => {
    for (const value of samplesOf(field, Math.ceil(count / 10))) {
      expect(wronglyAccepted(field, value)).toEqual([]);
    }
  });
});

describe("the examples, which must include every kind,", () => {
  const requests = requestExamples.map((body) => ({ id: 1, timeoutMs: 2, body }));
  const responses = responseExamples.map((body) => ({ id: 1, body }));
  const kindsOf = (messages: readonly { body: { kind: string } }[]) =>
    new Set(messages.map(({ body }) => body.kind));

  it("have the same kinds as the generated values", () => {
    expect(kindsOf(samplesOf(requestField, 1_000))).toEqual(kindsOf(requests));
    expect(kindsOf(samplesOf(responseField, 1_000))).toEqual(kindsOf(responses));
  });

  it("round-trip, and are never decoded to an invalid value if they are damaged", () => {
    const cases = [
      ...requests.map((request) => [requestField, request]),
      ...responses.map((response) => [responseField, response]),
      ...commandExamples.map(({ kind, ...fields }) => [commandSpecs[kind].codec, fields]),
    ] as [Field<unknown>, unknown][];
    for (const [field, value] of cases) {
      expectRoundTrip(field, value);
      expect(wronglyAccepted(field, value)).toEqual([]);
    }
  });
});
