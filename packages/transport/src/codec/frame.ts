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
