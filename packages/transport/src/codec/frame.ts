/**
 * A peer frame carries the sequence number of the sender's last durable write, and its messages from one
 * turn:
 *
 *     [sequence, [tag, field, field, …], [tag, …], …]
 *
 * Decoding validates every field and never throws. It copies entry data once, so the result does not refer to
 * the receive buffer.
 */
import type { PeerMessage } from "@quorate/raft";
import { isCount } from "./fields.ts";
import { type CopyBytes, readMessage, writeMessage } from "./messages.ts";
import { pack, unpack } from "./positional.ts";

export interface Frame {
  readonly sequence: number;
  readonly messages: readonly PeerMessage[];
}

export function encodeFrame(sequence: number, messages: readonly PeerMessage[]): Uint8Array {
  const fields: unknown[] = [sequence];
  for (const message of messages) fields.push(writeMessage(message));
  return pack(fields);
}

/** Returns undefined unless `bytes` is exactly one well-formed frame. */
export function decodeFrame(bytes: Uint8Array): Frame | undefined {
  const fields = unpack(bytes);
  if (!Array.isArray(fields)) return undefined;
  const sequence: unknown = fields[0];
  if (!isCount(sequence)) return undefined;
  const copyBytes = copier(bytes.length);
  const messages: PeerMessage[] = [];
  for (let at = 1; at < fields.length; at += 1) {
    const message = readMessage(fields[at], copyBytes);
    if (message === undefined) return undefined;
    messages.push(message);
  }
  return { sequence, messages };
}

/** Returns a function that copies the byte strings of a frame into one buffer, allocated on first use. */
function copier(frameBytes: number): CopyBytes {
  let buffer: Uint8Array | undefined;
  let used = 0;
  return (bytes) => {
    buffer ??= new Uint8Array(frameBytes);
    const copy = buffer.subarray(used, used + bytes.length);
    copy.set(bytes);
    used += bytes.length;
    return copy;
  };
}
