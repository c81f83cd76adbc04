import {
  failure,
  maxListLimit,
  maxMessageChars,
  type Request,
  type Response,
  requestsFromWire,
  requestsToWire,
  responsesFromWire,
  responsesToWire,
} from "@quorate/protocol";
import fc from "fast-check";
import { Packr } from "msgpackr";
import { describe, expect, it } from "vitest";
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

const requestToWire = (request: Request): unknown[] => requestsToWire([request])[0] ?? [];
const requestFromWire = (wire: unknown): Request | undefined => requestsFromWire([wire])?.[0];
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

  it("are rejected entirely if one request is invalid or has the wrong number of fields", () => {
    const good = requestToWire({ id: 1, timeoutMs: 100, body: { kind: "status" } });
    expect(requestsFromWire([good, good])).toHaveLength(2);
    expect(requestsFromWire([good, [...good, 0]])).toBeUndefined();
    expect(requestsFromWire([good, good.slice(0, 2)])).toBeUndefined();
    expect(requestsFromWire("frame")).toBeUndefined();
  });

  it.each<[string, unknown[]]>([
    ["a negative id", [-1, 1, 4]],
    ["a non-integer id", [1.5, 1, 4]],
    ["an id above 2^53 - 1", [2 ** 53, 1, 4]],
    ["a timeout of 0", [1, 0, 4]],
    ["a timeout above the timer limit", [1, 2 ** 31, 4]],
    ["an unknown kind", [1, 1, 99]],
    ["a fractional kind", [1, 1, 0.5]],
    ["a proposal that is text", [1, 1, 0, "bytes"]],
    ["a proposal above the limit", [1, 1, 0, new Uint8Array(1_835_009)]],
    ["an empty key", [1, 1, 1, 0, "", 0]],
    ["a key of 4,097 bytes", [1, 1, 1, 0, "k".repeat(4_097), 0]],
    ["a key with a character above one byte", [1, 1, 1, 0, "\u0100", 0]],
    ["an unknown consistency", [1, 1, 1, 0, "k", 2]],
    ["a limit of 0", [1, 1, 2, 0, "", "", 0, 0, 0, 0]],
    ["a limit above 10,000", [1, 1, 2, 0, "", "", 10_001, 0, 0, 0]],
    ["a boolean of 2", [1, 1, 2, 0, "", "", 1, 2, 0, 0]],
    ["session 0", [1, 1, 3, 0]],
  ])("with %s are rejected", (_what, wire) => {
    expect(requestFromWire(wire)).toBeUndefined();
  });

  it("are accepted if the cases above are repaired", () => {
    const repaired = [
      [1, 1, 4],
      [1, 1, 0, new Uint8Array(1)],
      [1, 1, 1, 0, "k", 0],
      [1, 1, 2, 0, "", "", 1, 1, 0, 0],
      [1, 1, 3, 1],
    ];
    expect(requestsFromWire(repaired)).toHaveLength(repaired.length);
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
    const decoded = requestsFromWire(packr.unpack(frame)) ?? [];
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
    const decoded = requestsFromWire(packr.unpack(packr.pack(requestsToWire(batch)))) ?? [];
    const kept = decoded.flatMap(({ body }) => (body.kind === "execute" ? [body.proposal] : []));
    expect(buffersOf(kept)).toEqual([100]);
  });
});

describe("response frames", () => {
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
    expect(responseFromWire(responseToWire({ id: 1, body: longer }))).toBeUndefined();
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
