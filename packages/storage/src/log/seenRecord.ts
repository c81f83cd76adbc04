import { crc32 } from "node:zlib";
import { isMemberId, type MemberId, type PeerWatermark } from "@quorate/raft";

/** Above this limit, the least recently updated watermark is dropped. */
export const maxWatermarks = 256;

export interface EncodedWatermarks {
  readonly bytes: Uint8Array;
  readonly checksum: number;
}

/**
 * Encodes the watermarks as JSON rows of [member, runId, bootCount, sequence], least recently updated first.
 * The state record holds the checksum.
 *
 * A peer whose counters decrease was wiped or rolled back. This is only a second line of defense, so a node
 * with a corrupt record logs a warning and continues without it.
 */
export function encodeWatermarks(watermarks: ReadonlyMap<MemberId, PeerWatermark>): EncodedWatermarks {
  const rows = [...watermarks].map(([member, { runId, bootCount, sequence }]) => [
    member,
    runId,
    bootCount,
    sequence,
  ]);
  const bytes = Buffer.from(JSON.stringify(rows), "latin1");
  return { bytes, checksum: crc32(bytes) };
}

/** Returns undefined if the bytes do not match `checksum`. A checksum of 0 means no watermarks. */
export function decodeWatermarks(
  bytes: Uint8Array | undefined,
  checksum: number,
): Map<MemberId, PeerWatermark> | undefined {
  if (checksum === 0) return new Map();
  if (bytes === undefined || crc32(bytes) !== checksum) return undefined;
  const rows: unknown = JSON.parse(Buffer.from(bytes).toString("latin1"));
  if (!Array.isArray(rows)) return undefined;
  const watermarks = new Map<MemberId, PeerWatermark>();
  for (const row of rows as readonly unknown[]) {
    if (!Array.isArray(row)) return undefined;
    const [member, runId, bootCount, sequence] = row as readonly unknown[];
    if (typeof member !== "string" || !isMemberId(member)) return undefined;
    if (typeof runId !== "string" || typeof bootCount !== "number" || typeof sequence !== "number")
      return undefined;
    watermarks.set(member, { runId, bootCount, sequence });
  }
  return watermarks;
}
