import { crc32 } from "node:zlib";

export const checksumBytes = 4;

/**
 * Returns a copy of the frame, prefixed with its CRC-32. The copy costs less than the checksum.
 *
 * The TCP checksum has only 16 bits and is often offloaded to hardware. Corruption that it misses would enter
 * the log and make replicas diverge permanently (Stone and Partridge, "When the CRC and TCP checksum
 * disagree", SIGCOMM 2000). A corrupt frame closes its connection, and the sender retransmits as needed.
 */
export function addChecksum(frame: Uint8Array): Uint8Array {
  const withChecksum = Buffer.allocUnsafe(checksumBytes + frame.length);
  withChecksum.writeUInt32BE(crc32(frame), 0);
  withChecksum.set(frame, checksumBytes);
  return withChecksum;
}

/** Returns a view of the frame without its checksum, or undefined if the checksum does not match. */
export function verifyChecksum(withChecksum: Buffer): Uint8Array | undefined {
  if (withChecksum.length < checksumBytes) return undefined;
  const frame = withChecksum.subarray(checksumBytes);
  return crc32(frame) === withChecksum.readUInt32BE(0) ? frame : undefined;
}
