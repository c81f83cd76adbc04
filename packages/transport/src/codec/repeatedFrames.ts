import type { PeerMessage } from "@quorate/raft";
import { decodeFrame, encodeFrame, type Frame } from "./frame.ts";

/** A frame with one heartbeat has at most 48 bytes: five numbers of nine bytes, plus framing. */
const maxCachedBytes = 64;

type HeartbeatMessage = Extract<PeerMessage, { kind: "heartbeat" | "heartbeatResponse" }>;

/**
 * Encodes the frames of one link, and caches the last heartbeat frame, which an idle link repeats twenty
 * times per second. Other frames bypass the cache, so it stays small and costs nothing under load.
 */
export class FrameEncoder {
  #sequence = -1;
  #message: HeartbeatMessage | undefined;
  #bytes: Uint8Array | undefined;

  /** The caller must not modify the result, because it may be sent again. */
  encode(sequence: number, messages: readonly PeerMessage[]): Uint8Array {
    const message = messages.length === 1 ? messages[0] : undefined;
    if (message === undefined || !isHeartbeat(message)) return encodeFrame(sequence, messages);
    if (this.#bytes === undefined || sequence !== this.#sequence || !isSame(message, this.#message)) {
      this.#bytes = encodeFrame(sequence, messages);
      this.#sequence = sequence;
      this.#message = message;
    }
    return this.#bytes;
  }
}

export class FrameDecoder {
  #bytes: Uint8Array | undefined;
  #frame: Frame | undefined;

  /** Like `decodeFrame`, but returns the cached frame for a repeated heartbeat. */
  decode(bytes: Uint8Array): Frame | undefined {
    if (bytes.length > maxCachedBytes) return decodeFrame(bytes);
    if (this.#bytes !== undefined && areEqual(bytes, this.#bytes)) return this.#frame;
    const frame = decodeFrame(bytes);
    const message = frame?.messages.length === 1 ? frame.messages[0] : undefined;
    if (message !== undefined && isHeartbeat(message)) {
      this.#bytes = new Uint8Array(bytes); // `Buffer.slice` would not copy.
      this.#frame = frame;
    }
    return frame;
  }
}

function isHeartbeat(message: PeerMessage): message is HeartbeatMessage {
  return message.kind === "heartbeat" || message.kind === "heartbeatResponse";
}

function isSame(a: HeartbeatMessage, b: HeartbeatMessage | undefined): boolean {
  if (b === undefined || a.term !== b.term || a.epoch !== b.epoch || a.token !== b.token) return false;
  if (a.kind === "heartbeat") return b.kind === "heartbeat" && a.commitIndex === b.commitIndex;
  return a.kind === b.kind;
}

function areEqual(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  for (let at = 0; at < a.length; at += 1) if (a[at] !== b[at]) return false;
  return true;
}
