import { createRequire } from "node:module";
import { asIndex, asTerm, type Entry, isMemberId, isNodeId, type PeerMessage } from "@quorate/raft";
import { decodeFrame, encodeFrame, pack } from "@quorate/transport/internal";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { heartbeat, member } from "./harness.ts";
import { count, messages } from "./messageArbitraries.ts";
import { isChunkWellFormed } from "./snapshotChunks.ts";

const frame = fc.tuple(count, fc.array(fc.oneof(...Object.values(messages)), { maxLength: 6 }));

/** Validates a message against its type, independently of the code under test. */
function isWellFormed(message: PeerMessage): boolean {
  const isInt = (value: unknown, min = 0): boolean => Number.isSafeInteger(value) && (value as number) >= min;
  const isPeers = (list: readonly { nodeId: string; address: string }[]): boolean =>
    list.every((each) => isNodeId(each.nodeId) && each.address.length > 0 && each.address.length <= 255);
  const ids = (id: { bootCount: number; counter: number }): boolean =>
    isInt(id.bootCount) && isInt(id.counter);
  switch (message.kind) {
    case "voteRequest":
      if (typeof message.transfer !== "boolean") return false;
      return isInt(message.term) && isInt(message.lastIndex) && isInt(message.lastTerm);
    case "preVoteRequest":
    case "timeoutNow":
      return isInt(message.term) && isInt(message.lastIndex) && isInt(message.lastTerm);
    case "preVoteResponse":
    case "voteResponse":
      return isInt(message.term) && typeof message.granted === "boolean";
    case "appendRequest":
      return (
        [message.term, message.epoch, message.prevIndex, message.prevTerm, message.commitIndex].every((v) =>
          isInt(v),
        ) &&
        message.entries.every(
          (entry, i) =>
            isInt(entry.term, 1) &&
            entry.index === message.prevIndex + 1 + i &&
            ["noop", "command", "configuration"].includes(entry.kind) &&
            entry.data instanceof Uint8Array,
        )
      );
    case "appendResponse":
      return isInt(message.term) && isInt(message.epoch) && isResultWellFormed(message.result);
    case "heartbeat":
      return [message.term, message.epoch, message.commitIndex, message.token].every((v) => isInt(v));
    case "heartbeatResponse":
      return [message.term, message.epoch, message.token].every((v) => isInt(v));
    case "readIndexRequest":
      return isInt(message.term) && ids(message.requestId);
    case "readIndexResponse":
      return isInt(message.term) && ids(message.requestId) && isInt(message.readIndex, -1);
    case "snapshotChunk":
      return isChunkWellFormed(message);
    case "snapshotResponse":
      return [message.epoch, message.index, message.requestOffset, message.offset].every((v) => isInt(v));
    case "bootstrapPrepare":
      return isPeers(message.peers);
    case "bootstrapPromise":
      return isMemberId(message.coordinator) && isPeers(message.peers);
    case "bootstrapReject":
      return /^[\x20-\x7e]{0,500}$/.test(message.reason);
    case "bootstrapCommit": {
      const { clusterId: id, configuration } = message.bootstrap;
      return (
        /^[0-9a-f]{32}$/.test(id) &&
        configuration.voters.length > 0 &&
        configuration.voters.every((v) => isMemberId(v.id))
      );
    }
    case "diskReport":
      return ["ok", "tight", "low", "full", "exhausted"].includes(message.level);
    case "bootstrapAck":
      return /^[0-9a-f]{32}$/.test(message.clusterId);
  }
}

function isResultWellFormed(value: Extract<PeerMessage, { kind: "appendResponse" }>["result"]): boolean {
  const numbers =
    value.kind === "matched" ? [value.matchIndex] : [value.rejectedIndex, value.hintIndex, value.hintTerm];
  return numbers.every((number) => Number.isSafeInteger(number) && number >= 0);
}

function expectRejectedOrWellFormed(bytes: Uint8Array): void {
  const decoded = decodeFrame(bytes);
  if (decoded === undefined) return;
  expect(Number.isSafeInteger(decoded.sequence) && decoded.sequence >= 0).toBe(true);
  for (const message of decoded.messages) expect(isWellFormed(message), JSON.stringify(message)).toBe(true);
}

const seven = asTerm(7);

describe("a frame", () => {
  for (const [kind, arbitrary] of Object.entries(messages)) {
    it(`round-trips every ${kind}`, () => {
      fc.assert(
        fc.property(count, arbitrary, (sequence, message) => {
          expect(decodeFrame(encodeFrame(sequence, [message]))).toEqual({ sequence, messages: [message] });
        }),
        { numRuns: 200 },
      );
    });
  }

  it("round-trips several messages in order", () => {
    fc.assert(
      fc.property(frame, ([sequence, list]) => {
        expect(decodeFrame(encodeFrame(sequence, list))).toEqual({ sequence, messages: list });
      }),
    );
  });

  it("with a heartbeat has at most 21 bytes after a million writes", () => {
    const message: PeerMessage = {
      ...(heartbeat(900_000) as object),
      commitIndex: 1_000_000,
      term: 200,
    } as never;
    expect(encodeFrame(1_000_000, [message]).length).toBeLessThanOrEqual(21);
  });

  it("does not alias the receive buffer", () => {
    const data = Uint8Array.of(1, 2, 3);
    const entry: Entry = { term: seven, index: asIndex(1), kind: "command", data };
    const message: PeerMessage = {
      kind: "appendRequest",
      term: seven,
      epoch: 0,
      prevIndex: asIndex(0),
      prevTerm: asTerm(0),
      commitIndex: asIndex(0),
      entries: [entry, { ...entry, index: asIndex(2), data: Uint8Array.of(9) }],
    };
    const bytes = Uint8Array.from(encodeFrame(1, [message]));
    const decoded = decodeFrame(bytes);
    bytes.fill(0xff);
    expect(decoded?.messages).toEqual([message]);
  });

  it("is not overwritten by later frames", () => {
    const frames = Array.from({ length: 2_000 }, (_, i) => encodeFrame(i, [heartbeat(i)]));
    frames.forEach((bytes, i) => {
      expect(decodeFrame(bytes)).toEqual({ sequence: i, messages: [heartbeat(i)] });
    });
  });

  it("does not overwrite what the application encodes with msgpackr", () => {
    const require = createRequire(new URL("../../packages/transport/", import.meta.url));
    const msgpackr = require("msgpackr/index-no-eval");
    encodeFrame(0, []);
    const bytes = msgpackr.pack("kept");
    encodeFrame(1, [heartbeat(1), heartbeat(2), heartbeat(3)]);
    expect(msgpackr.unpack(bytes)).toBe("kept");
  });

  it("limits a rejection reason to 500 printable characters", () => {
    const decoded = decodeFrame(encodeFrame(0, [{ kind: "bootstrapReject", reason: `é${"x".repeat(900)}` }]));
    expect(decoded?.messages).toEqual([{ kind: "bootstrapReject", reason: `?${"x".repeat(499)}` }]);
  });
});

describe("decoding", () => {
  it("never throws or returns a malformed message for random bytes", () => {
    fc.assert(fc.property(fc.uint8Array({ maxLength: 200 }), expectRejectedOrWellFormed), { numRuns: 3_000 });
  });

  it("never throws or returns a malformed message for mutated frames", () => {
    const changes = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 4 });
    fc.assert(
      fc.property(frame, changes, ([sequence, list], edits) => {
        const bytes = Uint8Array.from(encodeFrame(sequence, list));
        for (const [at, value] of edits) bytes[at % bytes.length] = value;
        expectRejectedOrWellFormed(bytes);
      }),
      { numRuns: 2_000 },
    );
  });

  it("rejects truncated frames and trailing bytes", () => {
    fc.assert(
      fc.property(frame, fc.nat(), ([sequence, list], cut) => {
        const bytes = encodeFrame(sequence, list);
        expect(decodeFrame(bytes.subarray(0, cut % bytes.length))).toBeUndefined();
        expect(decodeFrame(Uint8Array.of(...bytes, 0))).toBeUndefined();
      }),
      { numRuns: 300 },
    );
  });

  it("never returns a malformed message for arbitrary positional values", () => {
    const { value } = fc.letrec((tie) => ({
      value: fc.oneof(
        { maxDepth: 4 },
        fc.constantFrom(
          null,
          true,
          false,
          -1,
          0,
          1,
          1.5,
          Number.NaN,
          2 ** 53,
          2 ** 60,
          "a",
          "a.00000000000000ff",
        ),
        fc.integer(),
        fc.string(),
        fc.uint8Array({ maxLength: 5 }),
        fc.array(tie("value"), { maxLength: 8 }),
      ),
    }));
    const message = fc.tuple(fc.integer({ min: 0, max: 36 }), fc.array(value, { maxLength: 9 }));
    fc.assert(
      fc.property(count, fc.array(message, { maxLength: 3 }), (sequence, list) => {
        expectRejectedOrWellFormed(pack([sequence, ...list.map(([tag, fields]) => [tag, ...fields])]));
      }),
      { numRuns: 3_000 },
    );
  });

  const append = (...fields: unknown[]): unknown[] => [5, 7, 1, 10, 3, 9, ...fields];
  const data = Uint8Array.of(1);
  const bad: Record<string, unknown> = {
    "a negative term": [1, -1, 0, 0],
    "a fraction": [1, 1.5, 0, 0],
    "an index beyond the safe integers": [1, 1, 2 ** 53, 0],
    "a vote that is not a boolean": [2, 1, 1],
    "a missing field": [8, 1, 1, 1],
    "an extra field": [8, 1, 1, 1, 1, 1],
    "an unknown tag": [99, 1, 1],
    "a tag that is a string": ["heartbeat", 1, 1, 1, 1],
    "a message that is not an array": 7,
    "an empty message": [],
    "an entry of an unknown kind": append(3, 3, data),
    "an entry whose kind is a name": append(3, "length", data),
    "an entry without its data": append(3, 1),
    "an entry whose data is text": append(3, 1, "x"),
    "an entry of term 0": [5, 7, 1, 0, 0, 9, 0, 1, data],
    "an entry with a term below prevTerm": append(2, 1, data),
    "entries whose terms decrease": append(5, 1, data, 4, 1, data),
    "an entry of a later term than its leader's": append(8, 1, data),
    "entries beyond the last index": [5, 7, 1, Number.MAX_SAFE_INTEGER, 3, 9, 3, 1, data],
    "a read index below -1": [11, 1, 1, 1, -2],
    "an invalid coordinator id": [33, "a", []],
    "a node that is listed twice": [
      32,
      [
        ["a", "ws://a:1"],
        ["a", "ws://b:1"],
      ],
    ],
    "a voter that is listed twice": [
      35,
      "0".repeat(32),
      [
        [member("a"), "ws://a:1"],
        [member("a"), "ws://b:1"],
      ],
    ],
    "a configuration without voters": [35, "0".repeat(32), []],
    "a cluster id of another length": [35, "0".repeat(31), [[member("a"), "ws://a:1"]]],
    "more nodes than a message may list": [32, Array.from({ length: 65 }, (_, i) => [`n${i}`, "ws://a:1"])],
    "an address of 256 characters": [32, [["a", "x".repeat(256)]]],
    "a reason with a line break": [34, "a\nb"],
  };
  for (const [name, message] of Object.entries(bad)) {
    it(`rejects ${name}`, () => {
      expect(decodeFrame(pack([1, message]))).toBeUndefined();
      // The whole frame is refused, not only the message.
      expect(decodeFrame(pack([1, [9, 1, 1, 1], message]))).toBeUndefined();
    });
  }

  it("rejects a frame without a sequence number", () => {
    for (const value of [[], [-1], ["1"], [[9, 1, 1, 1]], 1, null])
      expect(decodeFrame(pack(value))).toBeUndefined();
  });
});
