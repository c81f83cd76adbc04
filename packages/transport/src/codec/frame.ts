/**
 * A peer frame has two parts: the sequence number of the sender's last durable write, and the messages that the sender
 * produced in one turn of the event loop:
 *
 *     [sequence, [tag, field, field, …], [tag, …], …]
 *
 * Decoding validates every field and never throws. It copies entry data once, so the result does not refer to
 * the receive buffer.
 */

import { fromValues, toValues } from "@quorate/base/pure";
import type { PeerMessage } from "@quorate/raft";
import { isCount } from "./fields.ts";
import { peerMessage } from "./messages.ts";
import { pack, unpack } from "./msgpack.ts";

export interface Frame {
  readonly sequence: number;
  readonly messages: readonly PeerMessage[];
}

export function encodeFrame(sequence: number, messages: readonly PeerMessage[]): Uint8Array {
  const fields: unknown[] = [sequence];
  for (const message of messages) fields.push(toValues(peerMessage, message));
  return pack(fields);
}

/** Returns undefined unless `bytes` is exactly one well-formed frame. */
export function decodeFrame(bytes: Uint8Array): Frame | undefined {
  const fields = unpack(bytes);
  if (!Array.isArray(fields)) return undefined;
  const sequence: unknown = fields[0];
  if (!isCount(sequence)) return undefined;
  const detach = copier(bytes.length);
  const messages: PeerMessage[] = [];
  for (let at = 1; at < fields.length; at += 1) {
    const message = fromValues(peerMessage, fields[at]);
    if (message === undefined) return undefined;
    if (message.kind === "appendRequest") for (const entry of message.entries) detach(entry);
    else if (message.kind === "snapshotChunk") detach(message);
    messages.push(message);
  }
  return { sequence, messages };
}

/**
 * Returns a function that replaces `data`, a view of the receive buffer, with a copy. The copies of a frame share one
 * buffer, which the first call allocates.
 */
function copier(frameBytes: number): (holder: { data: Uint8Array }) => void {
  let buffer: Uint8Array | undefined;
  let used = 0;
  return (holder) => {
    const bytes = holder.data;
    buffer ??= new Uint8Array(frameBytes);
    const copy = buffer.subarray(used, used + bytes.length);
    copy.set(bytes);
    used += bytes.length;
    holder.data = copy;
  };
}

/**
 * Frames above this size bypass the heartbeat cache. A frame with one heartbeat has at most 48 bytes: five numbers of
 * up to nine bytes each, plus the tag and the array headers.
 */
const maxCachedBytes = 64;

type HeartbeatMessage = Extract<PeerMessage, { kind: "heartbeat" | "heartbeatResponse" }>;

/**
 * Encodes the frames of one link. The encoder caches the last heartbeat frame, because an idle link repeats that frame
 * twenty times per second. Other frames bypass the cache, so the cache stays small and costs nothing under load.
 */
export class FrameEncoder {
  #sequence = -1;
  #message: HeartbeatMessage | undefined;
  #bytes: Uint8Array | undefined;

  /** The caller must not modify the result, because the encoder may return the same bytes again. */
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
