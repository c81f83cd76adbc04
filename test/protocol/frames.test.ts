import {
  failure,
  maxListLimit,
  maxMessageChars,
  type Request,
  type Response,
  requestsFromWire,
  requestsToWire,
  responseField,
  responsesFromWire,
  responsesToWire,
} from "@quorate/protocol";
import fc from "fast-check";
import { Packr } from "msgpackr";
import { describe, expect, it } from "vitest";
import { responseExamples } from "../golden/examples.ts";
import { requests, responses } from "./arbitraries.ts";

const packr = new Packr({ useRecords: false });

function overTheWire(value: unknown): unknown {
  return packr.unpack(packr.pack(value));
}

/** Anything that msgpack can carry. */
const anything = fc.anything({
  withBigInt: true,
  withDate: true,
  withMap: true,
  withSet: true,
  withTypedArray: true,
  withNullPrototype: true,
  withSparseArray: true,
});

/** Replaces one nested field of a wire value. */
function withOneFieldReplaced(wire: unknown[], path: readonly number[], by: unknown): unknown[] {
  const copy = [...wire];
  const at = (path[0] ?? 0) % Math.max(1, copy.length);
  const inner = copy[at];
  copy[at] = Array.isArray(inner) && path.length > 1 ? withOneFieldReplaced(inner, path.slice(1), by) : by;
  return copy;
}

const paths = fc.array(fc.nat(20), { minLength: 1, maxLength: 4 });

const decodedRequests = (frame: unknown): Request[] =>
  requestsFromWire(frame)?.filter((each) => "body" in each) ?? [];
const requestToWire = (request: Request): unknown[] => requestsToWire([request])[0] ?? [];
const requestFromWire = (wire: unknown): Request | undefined => decodedRequests([wire])[0];
const responseToWire = (response: Response): unknown[] => responsesToWire([response])[0] ?? [];
const responseFromWire = (wire: unknown): Response | undefined => responsesFromWire([wire])?.[0];

describe("request frames", () => {
  it("round-trip through msgpack", () => {
    fc.assert(
      fc.property(fc.array(requests, { maxLength: 5 }), (batch) => {
        expect(requestsFromWire(overTheWire(requestsToWire(batch)))).toEqual(batch);
      }),
      { numRuns: 300 },
    );
  });

  it("decode to a valid request or undefined for any input", () => {
    fc.assert(
      fc.property(anything, (value) => {
        const decoded = requestFromWire(value);
        if (decoded !== undefined) expect(requestFromWire(requestToWire(decoded))).toEqual(decoded);
      }),
      { numRuns: 1_000 },
    );
    fc.assert(
      fc.property(requests, paths, anything, (request, path, by) => {
        const decoded = requestFromWire(withOneFieldReplaced(requestToWire(request), path, by));
        if (decoded !== undefined) expect(requestFromWire(requestToWire(decoded))).toEqual(decoded);
      }),
      { numRuns: 2_000 },
    );
  });

  it("keep the other requests if one is unknown or malformed, unless it has no id", () => {
    const good = requestToWire({ id: 1, timeoutMs: 100, body: { kind: "status" } });
    expect(requestsFromWire([[2, 1, 99], [3, 1, 4, 1], [4, 1, 4, 0, 0], [5, 1], good])).toMatchObject([
      { id: 2, isUnknown: true },
      { id: 3, isUnknown: true },
      { id: 4, isUnknown: true },
      { id: 5, isUnknown: false },
      { id: 1, body: { kind: "status" } },
    ]);
    expect(requestsFromWire([good, []])).toBeUndefined();
    expect(requestsFromWire("frame")).toBeUndefined();
  });

  it.each<[string, unknown[]]>([
    ["a negative id", [-1, 1, 4, 0]],
    ["a non-integer id", [1.5, 1, 4, 0]],
    ["an id above 2^53 - 1", [2 ** 53, 1, 4, 0]],
    ["a timeout of 0", [1, 0, 4, 0]],
    ["a timeout above the timer limit", [1, 2 ** 31, 4, 0]],
    ["an unknown kind", [1, 1, 99]],
    ["a fractional kind", [1, 1, 0.5]],
    ["a proposal that is text", [1, 1, 0, 0, "bytes"]],
    ["a proposal above the limit", [1, 1, 0, 0, new Uint8Array(1_835_009)]],
    ["an empty key", [1, 1, 1, 0, "", 0]],
    ["a key of 4,097 bytes", [1, 1, 1, 0, "k".repeat(4_097), 0]],
    ["a key with a character above one byte", [1, 1, 1, 0, "\u0100", 0]],
    ["an unknown consistency", [1, 1, 1, 0, "k", 2]],
    ["a limit of 0", [1, 1, 2, 0, 0, "", "", 0, 0, 0, 0]],
    ["a limit above 10,000", [1, 1, 2, 0, 0, "", "", 10_001, 0, 0, 0]],
    ["a boolean of 2", [1, 1, 2, 0, 0, "", "", 1, 2, 0, 0]],
    ["session 0", [1, 1, 3, 0, 0]],
  ])("with %s are rejected", (_what, wire) => {
    expect(requestFromWire(wire)).toBeUndefined();
  });

  it("are accepted if the cases above are repaired", () => {
    const repaired = [
      [1, 1, 4, 0],
      [1, 1, 0, 0, new Uint8Array(1)],
      [1, 1, 1, 0, "k", 0],
      [1, 1, 2, 0, 0, "", "", 1, 1, 0, 0],
      [1, 1, 3, 0, 1],
    ];
    expect(decodedRequests(repaired)).toHaveLength(repaired.length);
  });

  it("are decoded without retaining the input buffer", () => {
    const request: Request = {
      id: 1,
      timeoutMs: 1,
      body: { kind: "execute", proposal: Uint8Array.of(1, 2) },
    };
    const frame = Buffer.from(packr.pack(requestsToWire([request])));
    const decoded = requestsFromWire(packr.unpack(frame));
    frame.fill(0);
    expect(decoded).toEqual([request]);
  });
});

describe("the proposals of a frame", () => {
  const proposalsOf = (sizes: readonly number[]): readonly Uint8Array[] => {
    const sent = sizes.map((size, at) => new Uint8Array(size).fill(at + 1));
    const batch = sent.map(
      (proposal, id): Request => ({ id, timeoutMs: 1, body: { kind: "execute", proposal } }),
    );
    const frame = packr.pack(requestsToWire(batch));
    const decoded = decodedRequests(packr.unpack(frame));
    const proposals = decoded.map(({ body }) =>
      body.kind === "execute" ? body.proposal : new Uint8Array(0),
    );
    expect(proposals).toEqual(sent);
    return proposals;
  };
  const buffersOf = (proposals: readonly Uint8Array[]): number[] =>
    [...new Set(proposals.map(({ buffer }) => buffer))].map(({ byteLength }) => byteLength);

  it("share a tightly sized buffer if they are small", () => {
    const buffers = buffersOf(proposalsOf(Array.from({ length: 1_000 }, () => 300)));
    expect(buffers.length).toBeLessThan(7);
    expect(Math.max(...buffers)).toBeLessThanOrEqual(65_536);
    expect(buffers.reduce((sum, bytes) => sum + bytes, 0)).toBeLessThan(1.1 * 300_000);
    expect(buffersOf(proposalsOf([300]))[0]).toBeLessThan(330);
  });

  it("get their own buffer if they are large", () => {
    expect(buffersOf(proposalsOf([100, 100_000, 100, 9_000, 0]))).toEqual([200, 100_000, 9_000]);
  });

  it("reserve no space for other requests", () => {
    const key = "k".repeat(1_000);
    const read = (id: number): Request => ({
      id,
      timeoutMs: 1,
      body: { kind: "get", key, consistency: "local" },
    });
    const proposal = new Uint8Array(100);
    const batch = [...Array.from({ length: 99 }, (_, id) => read(id))];
    batch.splice(10, 0, { id: 99, timeoutMs: 1, body: { kind: "execute", proposal } });
    const decoded = decodedRequests(overTheWire(requestsToWire(batch)));
    const kept = decoded.flatMap(({ body }) => (body.kind === "execute" ? [body.proposal] : []));
    expect(buffersOf(kept)).toEqual([100]);
  });
});

describe("response frames", () => {
  const unreadable = {
    id: 1,
    body: { failure: { code: "PROTOCOL_MISMATCH", retryable: false, outcome: "unknown" } },
  };

  it("turn only the response of an unknown kind into a failure", () => {
    const known: Response = { id: 2, body: { kind: "keptAlive", alive: true } };
    expect(responsesFromWire([[1, 99, "new"], responseToWire(known)])).toMatchObject([unreadable, known]);
  });

  it("ignore additions to every structure of every response", () => {
    for (const body of responseExamples) {
      const values: unknown[] = [];
      const push = (value: unknown): number => values.push(value);
      const leave = (start: number): void => {
        values.push("added", 7, [null, Uint8Array.of(1)]);
        values.splice(start - 1, 2, values.length - start, Number(values[start]) + 2 ** 20);
      };
      const sink = {
        byte: push,
        varint: push,
        byteString: push,
        text: push,
        run: push,
        enter: () => push(0),
        leave,
      };
      responseField.write(sink, { id: 1, body });
      expect(responseFromWire([...values, "added"])).toEqual({ id: 1, body });
    }
  });

  it("round-trip through msgpack", () => {
    fc.assert(
      fc.property(fc.array(responses, { maxLength: 5 }), (batch) => {
        expect(responsesFromWire(overTheWire(responsesToWire(batch)))).toEqual(batch);
      }),
      { numRuns: 500 },
    );
  });

  it("decode to a valid response or undefined for any input", () => {
    fc.assert(
      fc.property(anything, (value) => {
        const decoded = responseFromWire(value);
        if (decoded !== undefined) expect(responseFromWire(responseToWire(decoded))).toEqual(decoded);
      }),
      { numRuns: 1_000 },
    );
    fc.assert(
      fc.property(responses, paths, anything, (response, path, by) => {
        const decoded = responseFromWire(withOneFieldReplaced(responseToWire(response), path, by));
        if (decoded !== undefined) expect(responseFromWire(responseToWire(decoded))).toEqual(decoded);
      }),
      { numRuns: 2_000 },
    );
  });

  it("carry a list page of the maximum length", () => {
    const pair = {
      key: "k",
      value: new Uint8Array(0),
      format: "text",
      createRevision: 1,
      modRevision: 1,
      version: 1,
    } as const;
    const listed: Response = {
      id: 1,
      body: { kind: "listed", pairs: Array(maxListLimit).fill(pair), more: true, revision: 1 },
    };
    expect(responsesFromWire(overTheWire(responsesToWire([listed])))).toEqual([listed]);
    const longer = { ...listed.body, pairs: Array(maxListLimit + 1).fill(pair) } as Response["body"];
    expect(responseFromWire(responseToWire({ id: 1, body: longer }))).toMatchObject(unreadable);
  });

  it("truncate long messages", () => {
    const facts = {
      code: "PROTOCOL_MISMATCH",
      message: "m".repeat(maxMessageChars + 1),
      retryable: true,
      outcome: "none",
    } as const;
    const response: Response = { id: 1, body: { kind: "failed", failure: { ...facts, leaderEndpoint: "" } } };
    const decoded = responseFromWire(overTheWire(responseToWire(response)));
    expect(decoded?.body).toEqual({ kind: "failed", failure: failure(facts) });
  });
});
