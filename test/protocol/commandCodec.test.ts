import {
  commandSpecs,
  decodeProposal,
  encodeProposal,
  latestClusterVersion,
  maxKeyBytes,
  maxRequestBytes,
  maxValueBytes,
  type Proposal,
  peekCommandKind,
} from "@quorate/protocol";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { commandExamples } from "../golden/examples.ts";
import { hasFixedSeeds } from "../harness/settings.ts";
import { proposals } from "./arbitraries.ts";

const anonymous = { kind: "anonymous" } as const;

function put(key: string, value: Uint8Array): Proposal {
  return {
    origin: anonymous,
    command: { kind: "put", key, value, format: "bytes", condition: { kind: "none" } },
  };
}

function reasonFor(bytes: readonly number[]): string {
  const decoded = decodeProposal(Uint8Array.from(bytes));
  return decoded.kind === "malformed" ? decoded.reason : "none";
}

describe("the command table", () => {
  it("gives each encoding a unique one-byte opcode", () => {
    const opcodes = Object.values(commandSpecs).map(({ opcode }) => opcode);
    expect([...new Set(Uint8Array.from(opcodes))]).toEqual(opcodes);
  });

  it("has no command that needs an unsupported version", () => {
    for (const { since } of Object.values(commandSpecs)) {
      expect(since).toBeLessThanOrEqual(latestClusterVersion);
    }
    for (const command of commandExamples) {
      expect(decodeProposal(encodeProposal({ origin: anonymous, command })).version).toBeLessThanOrEqual(
        latestClusterVersion,
      );
    }
  });

  it.each(commandExamples)("round-trips $kind", (command) => {
    const proposal = { origin: anonymous, command };
    expect(decodeProposal(encodeProposal(proposal))).toStrictEqual({
      kind: "proposal",
      proposal,
      principal: undefined,
      version: expect.any(Number),
    });
  });
});

describe("an encoded proposal", () => {
  it("decodes to the proposal that was encoded", () => {
    fc.assert(
      fc.property(proposals, (proposal) => {
        const bytes = encodeProposal(proposal);
        expect(decodeProposal(bytes)).toEqual({ kind: "proposal", proposal, version: expect.any(Number) });
        expect(peekCommandKind(bytes)).toBe(proposal.command.kind);
      }),
      { numRuns: 1_000 },
    );
  });

  it("is rejected if a byte is missing or added", () => {
    fc.assert(
      fc.property(proposals, fc.nat(), fc.integer({ min: 0, max: 255 }), (proposal, cut, added) => {
        const bytes = encodeProposal(proposal);
        expect(decodeProposal(bytes.subarray(0, cut % bytes.length)).kind).toBe("malformed");
        expect(decodeProposal(Uint8Array.from([...bytes, added])).kind).toBe("malformed");
      }),
      { numRuns: 500 },
    );
  });

  it("is canonical: any bytes that decode are encoded identically", () => {
    const mutated = fc
      .tuple(proposals, fc.array(fc.tuple(fc.nat(), fc.integer({ min: 0, max: 255 })), { maxLength: 3 }))
      .map(([proposal, changes]) => {
        const bytes = encodeProposal(proposal);
        for (const [at, byte] of changes) bytes[at % bytes.length] = byte;
        return bytes;
      });
    const random = fc.uint8Array({ maxLength: 24 }).map((bytes) => Uint8Array.from([1, ...bytes]));
    let decodable = 0;
    fc.assert(
      fc.property(fc.oneof(mutated, random), (bytes) => {
        const decoded = decodeProposal(bytes);
        if (decoded.kind === "malformed") return;
        decodable += 1;
        expect(encodeProposal(decoded.proposal)).toEqual(bytes);
      }),
      { numRuns: 5_000 },
    );
    if (!hasFixedSeeds) return;
    expect(decodable).toBeGreaterThan(100);
  });

  it("is decoded without throwing, even if it is garbage", () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 64 }), (bytes) => {
        expect(["proposal", "malformed"]).toContain(decodeProposal(bytes).kind);
        peekCommandKind(bytes);
      }),
      { numRuns: 2_000 },
    );
  });

  it.each([
    ["nothing", [], "The command is malformed: it ends before its version."],
    ["another version", [2, 3, 0, 5], "its version is 2, not 1"],
    ["an unknown command", [1, 99, 0, 0, 5], "its opcode is unknown"],
    ["an unknown origin", [1, 3, 0, 2, 5], 'its "origin" field has an unknown value'],
    ["a longer varint than needed", [1, 3, 0, 0, 0, 0, 0x85, 0], "its session is not minimally encoded"],
    [
      "a varint of 2^53",
      [1, 3, 0, 0, 0, 0, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x10],
      "its session is above 2^53 - 1",
    ],
    [
      "an unterminated varint",
      [1, 3, 0, 0, 0, 0, ...Array<number>(20).fill(0xff)],
      "its session is above 2^53 - 1",
    ],
    ["session 0", [1, 3, 0, 0, 0, 0, 0], "session must be an integer from 1"],
    ["an empty key", [1, 1, 0, 0, 0, 0, 0, 0, 0], "key must have 1 to 4096 bytes"],
    ["a truncated key", [1, 1, 0, 0, 0, 0, 0, 0, 3, 97], "it ends before its key"],
    [
      "a key of 4,097 bytes",
      [1, 1, 0, 0, 0, 0, 0, 0, 0x81, 0x20, ...Array<number>(4_097).fill(97)],
      "longer than 4096 bytes",
    ],
    ["trailing bytes", [1, 3, 0, 0, 0, 0, 5, 0], "it has trailing bytes"],
    ["unknown flags", [1, 0, 0, 0, 0, 64, 0, 0, 0, 1, 97, 0], "it has an unknown field"],
    ["a flag without its field", [1, 0, 0, 0, 0, 4, 0, 0, 0, 1, 97, 0], "it ends before its ttlMs"],
    ["a term of 0", [1, 13, 0, 0, 0, 0, 0, 1, 120, 0], "term must be an integer from 1"],
    ["a lease without a name", [1, 17, 0, 0, 0, 0, 0], "name must have 1 to 512 bytes"],
    [
      "a lease named twice",
      [1, 11, 0, 0, 0, 0, 2, 1, 120, 1, 120, 0, 0, 0, 0, 0, 0, 0, 0],
      "it names a lease twice",
    ],
    ["too many names", [1, 11, 0, 0, 0, 0, 33], "names must have 1 to 32 items"],
    ["an empty batch", [1, 9, 0, 0, 0, 0, 0], "sessions must have 1 to 1024 items"],
    [
      "a TTL above a day",
      [1, 2, 0, 0, 0, 0, 129, 184, 153, 41],
      "its time to live is not from 1 to 86400000 milliseconds",
    ],
  ])("with %s is rejected with a reason", (_what, bytes, reason) => {
    expect(reasonFor(bytes)).toContain(reason);
  });

  it("shares only the stored value with its input buffer", () => {
    const frame = encodeProposal(put("k", Uint8Array.of(1, 2, 3)));
    const decoded = decodeProposal(frame);
    frame.fill(0xee);
    expect(decoded).toEqual({
      kind: "proposal",
      proposal: put("k", Uint8Array.of(0xee, 0xee, 0xee)),
      version: 1,
    });
  });

  it("fits the largest key and value in one request, and rejects one more byte", () => {
    const largest = put("\u00ff".repeat(maxKeyBytes), new Uint8Array(maxValueBytes).fill(7));
    const bytes = encodeProposal(largest);
    expect(bytes.length).toBeLessThan(maxRequestBytes);
    expect(decodeProposal(bytes).kind).toBe("proposal");
    expect(() => encodeProposal(put("k".repeat(maxKeyBytes + 1), new Uint8Array()))).toThrow(RangeError);
    expect(() => encodeProposal(put("k", new Uint8Array(maxValueBytes + 1)))).toThrow(RangeError);
    expect(() => encodeProposal(put("\u0100", new Uint8Array()))).toThrow(RangeError);
    expect(() => encodeProposal(put("", new Uint8Array()))).toThrow(RangeError);
  });
});
