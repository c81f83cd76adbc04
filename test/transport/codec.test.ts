import { createRequire } from "node:module";
import { unreachable } from "@quorate/base";
import {
  asIndex,
  asTerm,
  type Entry,
  isMemberId,
  isNodeId,
  type PeerMessage,
  votersOnly,
} from "@quorate/raft";
import { pack } from "@quorate/transport/internal";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { decodeFrame, encodeFrame } from "../../packages/transport/src/codec/frame.ts";
import { unpack } from "../../packages/transport/src/codec/msgpack.ts";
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
    default:
      return unreachable(message);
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

/** Returns the array that is sent for a message. Encoding does not validate, so the message may be invalid. */
function fieldsOf(message: object): readonly unknown[] {
  return (unpack(encodeFrame(0, [message as PeerMessage])) as unknown[][])[1] as unknown[];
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

  it("with a heartbeat has at most 22 bytes after a million writes", () => {
    const message: PeerMessage = {
      ...(heartbeat(900_000) as object),
      commitIndex: 1_000_000,
      term: 200,
    } as never;
    expect(encodeFrame(1_000_000, [message]).length).toBeLessThanOrEqual(22);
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

  const junk = [null, true, -1, 0, 1, 300, 1.5, 2 ** 32, 2 ** 53, "", "a b\n", Uint8Array.of(1), [], [1]];
  for (const [kind, arbitrary] of Object.entries(messages)) {
    it(`never returns a malformed ${kind} if one field is replaced, and rejects a wrong number of fields`, () => {
      for (const message of fc.sample(arbitrary, 5)) {
        const fields = fieldsOf(message);
        for (const at of fields.keys()) {
          for (const value of junk) expectRejectedOrWellFormed(pack([1, fields.with(at, value)]));
        }
        expect(decodeFrame(pack([1, fields.slice(0, -1)]))).toBeUndefined();
        expect(decodeFrame(pack([1, [...fields, 1]]))).toBeUndefined();
      }
    });
  }

  const data = Uint8Array.of(1);
  const append = (terms: readonly number[], rest: object = {}) => {
    const entries = terms.map((term) => ({ term, kind: "command", data }));
    const indexes = { prevIndex: 10, prevTerm: 3, commitIndex: 9 };
    return fieldsOf({ kind: "appendRequest", term: 7, epoch: 1, ...indexes, entries, ...rest });
  };
  const vote = fieldsOf({ kind: "voteResponse", term: 1, granted: true });
  const request = fieldsOf({ kind: "preVoteRequest", term: 1, lastIndex: 0, lastTerm: 0 });
  const beat = fieldsOf(heartbeat(1));
  const read = (readIndex: number) =>
    fieldsOf({ kind: "readIndexResponse", term: 1, requestId: { bootCount: 1, counter: 1 }, readIndex });
  const promise = (coordinator: string) => fieldsOf({ kind: "bootstrapPromise", coordinator, peers: [] });
  const prepare = (names: readonly string[], address = "ws://a:1") =>
    fieldsOf({ kind: "bootstrapPrepare", peers: names.map((nodeId) => ({ nodeId, address })) });
  const commit = (names: readonly string[], clusterId = "0".repeat(32)) => {
    const voters = names.map((name, at) => ({ id: member(name), address: `ws://a:${at + 1}` }));
    return fieldsOf({ kind: "bootstrapCommit", bootstrap: { clusterId, configuration: { voters } } });
  };
  const reject = fieldsOf({ kind: "bootstrapReject", reason: "ab" });
  const chunk = (header: object, rest: object = {}) => {
    const configuration = { index: 5, configuration: votersOnly([{ id: member("a"), address: "ws://a:1" }]) };
    const all = {
      lastIncluded: { index: 5, term: 7 },
      chain: 0,
      configuration,
      bytes: 9,
      checksum: 0,
      ...header,
    };
    return fieldsOf({ kind: "snapshotChunk", term: 7, epoch: 1, header: all, offset: 8, data, ...rest });
  };
  const nodes = (length: number) => Array.from({ length }, (_, i) => `n${i}`);

  it("accepts the messages from which the following cases are made", () => {
    const good = [append([3, 7]), vote, request, beat, read(-1), promise(member("a")), reject, chunk({})];
    for (const message of [...good, prepare(nodes(64), "x".repeat(255)), commit(["a", "b"])]) {
      expect(decodeFrame(pack([1, beat, message]))).toBeDefined();
    }
  });

  const bad: Record<string, unknown> = {
    "a negative term": request.with(2, -1),
    "a fraction": request.with(2, 1.5),
    "an index beyond the safe integers": request.with(3, 2 ** 53),
    "a vote that is not a boolean": vote.with(3, 2),
    "an unknown tag": beat.with(0, 99),
    "a tag that is a string": beat.with(0, "heartbeat"),
    "a message that is not an array": 7,
    "an empty message": [],
    "an entry of an unknown kind": append([3]).with(-2, 3),
    "an entry whose kind is a name": append([3]).with(-2, "length"),
    "an entry without its data": append([3]).slice(0, -1),
    "an entry whose data is text": append([3]).with(-1, "x"),
    "an entry of term 0": append([0], { prevIndex: 0, prevTerm: 0 }),
    "an entry with a term below prevTerm": append([2]),
    "entries whose terms decrease": append([5, 4]),
    "an entry of a later term than its leader's": append([8]),
    "entries beyond the last index": append([3], { prevIndex: Number.MAX_SAFE_INTEGER }),
    "a read index below -1": read(-2),
    "an invalid coordinator id": promise("a"),
    "a node that is listed twice": prepare(["a", "a"]),
    "a voter that is listed twice": commit(["a", "a"]),
    "a configuration without voters": commit([]),
    "a cluster id of another length": commit(["a"], "0".repeat(31)),
    "more nodes than a message may list": prepare(nodes(65)),
    "an address of 256 characters": prepare(["a"], "x".repeat(256)),
    "a reason with a line break": reject.with(2, "a\nb"),
    "a chunk that ends after its snapshot": chunk({ bytes: 8 }),
    "a chunk above the size limit": chunk({ bytes: 2 ** 30 }, { data: new Uint8Array(2 ** 20 + 1) }),
    "a snapshot of a later term than its leader's": chunk({}, { term: 6 }),
    "a snapshot that ends before its configuration": chunk({ lastIncluded: { index: 4, term: 7 } }),
    "a checksum above 32 bits": chunk({ checksum: 2 ** 32 }),
  };
  for (const [name, message] of Object.entries(bad)) {
    it(`rejects ${name}`, () => {
      expect(decodeFrame(pack([1, message]))).toBeUndefined();
      // The whole frame is refused, not only the message.
      expect(decodeFrame(pack([1, beat, message]))).toBeUndefined();
    });
  }

  it("rejects a frame without a sequence number", () => {
    for (const value of [[], [-1], ["1"], [[9, 1, 1, 1]], 1, null]) {
      expect(decodeFrame(pack(value))).toBeUndefined();
    }
  });
});
