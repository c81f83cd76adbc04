import { asIndex, asTerm, type PeerMessage } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import {
  decodeFrame,
  encodeFrame,
  FrameDecoder,
  FrameEncoder,
} from "../../packages/transport/src/codec/frame.ts";

const base = { kind: "heartbeat", term: asTerm(3), epoch: 1, commitIndex: asIndex(9), token: 4 } as const;
const answer = { kind: "heartbeatResponse", term: asTerm(3), epoch: 1, token: 4 } as const;

/** Each frame differs from the previous frame in one respect. */
const frames: readonly (readonly [sequence: number, messages: readonly PeerMessage[]])[] = [
  [7, [base]],
  [8, [base]],
  [8, [{ ...base, term: asTerm(4) }]],
  [8, [{ ...base, term: asTerm(4), epoch: 2 }]],
  [8, [{ ...base, term: asTerm(4), epoch: 2, commitIndex: asIndex(10) }]],
  [8, [{ ...base, term: asTerm(4), epoch: 2, commitIndex: asIndex(10), token: 5 }]],
  [8, [answer]],
  [8, [base]],
  [8, [base, answer]],
  [8, [answer]],
  [8, [{ kind: "voteResponse", term: asTerm(3), granted: true }]],
  [8, [{ kind: "voteResponse", term: asTerm(3), granted: false }]],
  [8, [{ ...answer, term: asTerm(2 ** 52), epoch: 2 ** 52, token: 2 ** 52 }]],
];

describe("the heartbeat frame cache", () => {
  it("encodes the same bytes as encodeFrame after any change", () => {
    const encoder = new FrameEncoder();
    for (const [sequence, messages] of frames) {
      const expected = [...encodeFrame(sequence, messages)];
      expect([...encoder.encode(sequence, messages)]).toEqual(expected);
      expect([...encoder.encode(sequence, messages)]).toEqual(expected);
    }
  });

  it("encodes and decodes a repeated heartbeat once", () => {
    const encoder = new FrameEncoder();
    expect(encoder.encode(7, [{ ...base }])).toBe(encoder.encode(7, [{ ...base }]));
    const bytes = encodeFrame(7, [base]);
    const decoder = new FrameDecoder();
    expect(decoder.decode(bytes)).toBe(decoder.decode(bytes.slice()));
  });

  it("decodes the same messages as decodeFrame after any change", () => {
    const decoder = new FrameDecoder();
    for (const [sequence, messages] of frames) {
      expect(decoder.decode(encodeFrame(sequence, messages))).toEqual({ sequence, messages });
      expect(decoder.decode(encodeFrame(sequence, messages))).toEqual({ sequence, messages });
    }
  });

  it("misses if a frame differs in one bit", () => {
    const bytes = encodeFrame(7, [base]);
    for (let at = 0; at < bytes.length; at += 1) {
      for (let bit = 0; bit < 8; bit += 1) {
        const other = Uint8Array.from(bytes);
        other[at] = (bytes[at] as number) ^ (1 << bit);
        const decoder = new FrameDecoder();
        decoder.decode(bytes);
        expect(decoder.decode(other)).toEqual(decodeFrame(other));
        expect(decoder.decode(bytes)).toEqual({ sequence: 7, messages: [base] });
      }
    }
  });

  it("does not alias the receive buffer", () => {
    const decoder = new FrameDecoder();
    const buffer = Buffer.from(encodeFrame(7, [base]));
    decoder.decode(buffer);
    buffer.set(encodeFrame(7, [{ ...base, token: 5 }]));
    expect(decoder.decode(buffer)?.messages).toEqual([{ ...base, token: 5 }]);
  });
});
