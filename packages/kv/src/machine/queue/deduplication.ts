/**
 * A deduplication id is a key, its marker, whose value is the id of the message that has it. The ack of the message
 * gives the marker a TTL.
 */
import { type ByteString, bytesOf, recipeKey } from "@quorate/protocol";
import type { Write } from "../keys/writes.ts";
import type { PairRecord } from "../mvcc/pairRecord.ts";
import type { StoreState } from "../state/store.ts";

export type Marker = Omit<Write, "put">;

export function markerOf({ pairs }: Pick<StoreState, "pairs">, name: ByteString, id: ByteString): Marker {
  const key = recipeKey("queue", name, `deduplication/${id}`);
  return { key, before: pairs.record(key) };
}

/** Returns the id of the message that has the deduplication id, or that had it until its ack. */
export function ownerOf({ before }: Marker): number | undefined {
  return before && idIn(before);
}

/** A user can overwrite the key, and a result must still have a valid id. */
function idIn({ value, createRevision }: PairRecord): number {
  const id = typeof value === "string" ? Number(value) : 0;
  return Number.isSafeInteger(id) && id > 0 ? id : createRevision;
}

/** Returns the write that gives the deduplication id to the message `owner`. */
export function claimOf(marker: Marker, owner: number, ttlMs?: number): Write {
  const expiry = ttlMs === undefined ? undefined : { ttlMs };
  return { ...marker, put: { value: bytesOf(String(owner)), format: "text", session: undefined, expiry } };
}
