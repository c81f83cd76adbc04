import { crc32 } from "node:zlib";

export const sealBytes = 4;

/**
 * Returns a copy of the frame, prefixed with its CRC-32. The copy costs less than the checksum.
 *
 * The TCP checksum has only 16 bits and is often offloaded to hardware. Corruption that it misses would enter
 * the log and make replicas diverge permanently (Stone and Partridge, "When the CRC and TCP checksum
 * disagree", SIGCOMM 2000). A corrupt frame closes its connection, and the sender retransmits as needed.
 */
export function seal(frame: Uint8Array): Uint8Array {
  const sealed = Buffer.allocUnsafe(sealBytes + frame.length);
  sealed.writeUInt32BE(crc32(frame), 0);
  sealed.set(frame, sealBytes);
  return sealed;
}

/** Returns a view of the frame without its checksum, or undefined if the checksum does not match. */
export function unseal(sealed: Buffer): Uint8Array | undefined {
  if (sealed.length < sealBytes) return undefined;
  const frame = sealed.subarray(sealBytes);
  return crc32(frame) === sealed.readUInt32BE(0) ? frame : undefined;
}
