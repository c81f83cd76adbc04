/**
 * The superblock: a redundant copy of the state record outside the database. Comparing the two copies reveals whether
 * the database has lost batches.
 *
 * A write syncs the batch first and the superblock second. If the two syncs ran in parallel, a power failure could
 * leave the superblock ahead of the database, and a healthy node would appear to have lost data. Writes alternate
 * between two slots, so a torn write never destroys the latest valid record. A small append uses the journal instead.
 */
import { invariant } from "@quorate/base";
import type { BatchOperation, BatchStore, SlotContents, SlotFile } from "@quorate/raft";
import { decodeStateRecord, encodeStateRecord, type StateRecord } from "../stateRecord.ts";
import { recordKey } from "./records.ts";
import { slotBytes } from "./slots.ts";

export interface Stores {
  readonly batches: BatchStore;
  readonly slots: SlotFile;
}

/**
 * Writes `operations` and the state record as one batch, then writes the superblock. Resolves with the record when the
 * batch and the superblock are both durable. After the batch store has consumed `operations`, this function calls
 * `recordOf` to get the state record.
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
  await slots.write(slotOf(encoded.record.generation), encodeSlot(encoded.value));
  return encoded.record;
}

/** Completes a superblock write that a crash interrupted. */
export async function writeSuperblock({ slots }: Stores, record: StateRecord): Promise<void> {
  await slots.write(slotOf(record.generation), encodeSlot(encodeStateRecord(record)));
}

const copyBytes = slotBytes / 2;

export type Slots = readonly [StateRecord | undefined, StateRecord | undefined];

/** Returns the slot for the write with this generation. */
function slotOf(generation: number): 0 | 1 {
  return generation % 2 === 0 ? 0 : 1;
}

/**
 * Puts a copy of an encoded state record in each half of a slot, so that one flipped byte does not destroy
 * the slot and stop the node. A torn write can update one copy but not the other. Recovery can trust the updated copy,
 * because the batch that it describes was durable before the slot write began.
 */
export function encodeSlot(bytes: Uint8Array): Uint8Array {
  if (bytes.length > copyBytes) {
    throw new RangeError(`A state record of ${bytes.length} bytes does not fit in a slot.`);
  }
  const slot = Buffer.alloc(slotBytes);
  slot.set(bytes, 0);
  slot.set(bytes, copyBytes);
  return slot;
}

/** Decodes both slots. The result contains undefined in place of a corrupt slot. */
export function decodeSlots(content: SlotContents | undefined): Slots | undefined {
  return content && [decodeSlot(content[0]!, 0), decodeSlot(content[1]!, 1)];
}

function decodeSlot(content: Uint8Array, slot: 0 | 1): StateRecord | undefined {
  const copies = [
    decodeStateRecord(content.subarray(0, copyBytes)),
    decodeStateRecord(content.subarray(copyBytes)),
  ];
  const [one, other] = copies.map((record) => (isInOwnSlot(record, slot) ? record : undefined));
  if (one === undefined || other === undefined) return one ?? other;
  return one.generation > other.generation ? one : other;
}

/**
 * Returns true if the record's generation belongs in `slot`. A record in the wrong slot comes from a misdirected
 * write. Generation 0 is valid in both slots.
 */
function isInOwnSlot(record: StateRecord | undefined, slot: 0 | 1): boolean {
  return record !== undefined && (record.generation === 0 || slotOf(record.generation) === slot);
}
