import { crc32 } from "node:zlib";
import { isMemberId, type MemberId, type Seen } from "@quorate/raft";

/** Above this limit, the least recently updated watermark is dropped. */
export const maxSeenMembers = 256;

export interface EncodedSeen {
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
export function encodeSeen(seen: ReadonlyMap<MemberId, Seen>): EncodedSeen {
  const rows = [...seen].map(([member, { start, boot, sequence }]) => [member, start, boot, sequence]);
  const bytes = Buffer.from(JSON.stringify(rows), "latin1");
  return { bytes, checksum: crc32(bytes) };
}

/** Returns undefined if the bytes do not match `checksum`. A checksum of 0 means no watermarks. */
export function decodeSeen(bytes: Uint8Array | undefined, checksum: number): Map<MemberId, Seen> | undefined {
  if (checksum === 0) return new Map();
  if (bytes === undefined || crc32(bytes) !== checksum) return undefined;
  const rows: unknown = JSON.parse(Buffer.from(bytes).toString("latin1"));
  if (!Array.isArray(rows)) return undefined;
  const seen = new Map<MemberId, Seen>();
  for (const row of rows as readonly unknown[]) {
    if (!Array.isArray(row)) return undefined;
    const [member, start, boot, sequence] = row as readonly unknown[];
    if (typeof member !== "string" || !isMemberId(member)) return undefined;
    if (typeof start !== "string" || typeof boot !== "number" || typeof sequence !== "number")
      return undefined;
    seen.set(member, { start, boot, sequence });
  }
  return seen;
}
