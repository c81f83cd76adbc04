/**
 * The superblock: a redundant copy of the state record outside the database, which reveals lost batches.
 *
 * A write syncs the batch first and the superblock second. If they ran in parallel, a power failure could
 * leave the superblock ahead, and a healthy node would appear to have lost data. Writes alternate between two
 * slots, so a torn write never destroys the latest valid record.
 */
import { type BatchOperation, type BatchStore, invariant, type SlotFile } from "@quorate/raft";
import { recordKey } from "./keys.ts";
import { encodeSlot, slotOf } from "./slot.ts";
import { encodeStateRecord, type StateRecord } from "./stateRecord.ts";

export interface Stores {
  readonly batches: BatchStore;
  readonly slots: SlotFile;
}

/**
 * Writes `operations` and the state record as one batch, then writes the superblock. Resolves with the record
 * when both are durable. Calls `recordOf` after `operations` has been consumed.
 */
export async function writeBatchAndSuperblock(
  { batches, slots }: Stores,
  operations: Iterable<BatchOperation>,
  recordOf: () => StateRecord,
): Promise<StateRecord> {
  let encoded = undefined as { readonly record: StateRecord; readonly value: Uint8Array } | undefined;
  function* all(): Generator<BatchOperation, void> {
    yield* operations;
    const record = recordOf();
    encoded = { record, value: encodeStateRecord(record) };
    yield { kind: "put", key: recordKey, value: encoded.value };
  }
  await batches.write(all());
  invariant(encoded !== undefined, "a batch store consumes all operations of a batch");
  await slots.write(slotOf(encoded.record.sequence), encodeSlot(encoded.value));
  return encoded.record;
}

/** Completes a superblock write that a crash interrupted. */
export async function writeSuperblock({ slots }: Stores, record: StateRecord): Promise<void> {
  await slots.write(slotOf(record.sequence), encodeSlot(encodeStateRecord(record)));
}
