/**
 * The journal: a second copy of the latest small append, in two slots after those of the superblock.
 *
 * A journal slot is written in parallel with its batch, so the append waits for one sync in series instead of two. A
 * power failure can leave the journal one write ahead of the database. That state looks like a lost batch, but it is
 * harmless, because the slot holds the whole batch. A power failure can also tear the slot. Recovery ignores a torn
 * slot, which is safe only because an append never changes the term or the vote.
 */
import type { BatchStore, Slot, SlotContents } from "@quorate/raft";
import { decodeChecked, encodeChecked, getUint32 } from "../bytes.ts";
import { decodeStateRecord, encodeStateRecord, type StateRecord } from "../stateRecord.ts";
import { entryKey, recordKey } from "./records.ts";
import type { Stores } from "./superblock.ts";

export interface Append {
  /** The state record after the append. */
  readonly record: StateRecord;
  /** One record of entries, which ends at `record.last`. */
  readonly entries: Uint8Array;
}

export interface Journal {
  readonly appends: readonly Append[];
  readonly corruptSlots: readonly Slot[];
}

/** Resolves when the batch and the journal slot are both durable. */
export async function writeBatchAndJournal({ batches, slots }: Stores, append: Append): Promise<void> {
  const { record, entries } = append;
  const state = encodeStateRecord(record);
  // Wait for both writes even if one fails, so that the stores are not closed with a write in flight.
  const results = await Promise.allSettled([
    batches.write([
      { kind: "put", key: entryKey(record.last.index), value: entries },
      { kind: "put", key: recordKey, value: state },
    ]),
    // The slots alternate, so a torn write never destroys the copy of the previous write.
    slots.write(record.sequence % 2 === 0 ? 2 : 3, encodeChecked([state, entries])),
  ]);
  for (const result of results) if (result.status === "rejected") throw result.reason;
}

/** A slot holds a state record and its entries, or has an empty body. */
export function decodeJournal(contents: SlotContents | undefined): Journal {
  const appends: Append[] = [];
  const corruptSlots: Slot[] = [];
  for (const slot of [2, 3] as const) {
    const body = contents && decodeChecked(contents[slot]);
    if (body?.length === 0) continue;
    const record = body && decodeStateRecord(body);
    if (body === undefined || record === undefined) corruptSlots.push(slot);
    else appends.push({ record, entries: body.subarray(8 + getUint32(body, 4)) });
  }
  return { appends, corruptSlots };
}

/** Returns a view of `batches` whose ranges include the entries of `append`, without writing them. */
export function withAppend(batches: BatchStore, { record, entries }: Append): Pick<BatchStore, "range"> {
  const key = entryKey(record.last.index);
  return {
    range: async (from, to, limit) => {
      const stored = await batches.range(from, to, limit);
      if (Buffer.compare(key, from) < 0 || Buffer.compare(key, to) >= 0) return stored;
      const before = stored.filter(([other]) => Buffer.compare(other, key) < 0);
      const after = stored.filter(([other]) => Buffer.compare(other, key) > 0);
      return [...before, [key, entries] as const, ...after].slice(0, limit);
    },
  };
}
