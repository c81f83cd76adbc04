/** Adds and verifies the checksum that precedes each frame on a socket. */
import { crc32 } from "node:zlib";

export const checksumBytes = 4;

/**
 * Frames below this size are not tracked in `enclosing`, because copying such a frame again costs less than a `WeakMap`
 * entry.
 */
const minTrackedBytes = 8_192;
/** Maps a frame to its enclosing buffer, which has space for the checksum in front of the frame. */
const enclosing = new WeakMap<Uint8Array, Buffer>();

function enclose(frame: Uint8Array): Buffer {
  const buffer = Buffer.allocUnsafe(checksumBytes + frame.length);
  buffer.set(frame, checksumBytes);
  return buffer;
}

/**
 * Copies a frame into a buffer that has space for the checksum. If the frame is large, `addChecksum` reuses that buffer
 * instead of making another copy.
 */
export function copyWithHeadroom(frame: Uint8Array): Uint8Array {
  const buffer = enclose(frame);
  const copy = buffer.subarray(checksumBytes);
  if (copy.length >= minTrackedBytes) enclosing.set(copy, buffer);
  return copy;
}

/**
 * Returns the frame, prefixed with its CRC-32.
 *
 * The TCP checksum has only 16 bits and is often offloaded to hardware. Undetected corruption would enter
 * the log and make replicas diverge permanently (Stone and Partridge, "When the CRC and TCP checksum
 * disagree", SIGCOMM 2000). If a frame is corrupt, the receiver closes the connection, and the sender retransmits as
 * needed.
 */
export function addChecksum(frame: Uint8Array): Uint8Array {
  const withChecksum = enclosing.get(frame) ?? enclose(frame);
  withChecksum.writeUInt32BE(crc32(frame), 0);
  return withChecksum;
}

/** Returns a view of the frame without its checksum, or undefined if the checksum does not match. */
export function verifyChecksum(withChecksum: Buffer): Uint8Array | undefined {
  if (withChecksum.length < checksumBytes) return undefined;
  const frame = withChecksum.subarray(checksumBytes);
  return crc32(frame) === withChecksum.readUInt32BE(0) ? frame : undefined;
}
