import { asIndex, type BatchStore, type SlotFile } from "@quorate/raft";
import { bootstrapKey, entriesEnd, entryKey, firstKey, lastKey, peersKey, recordKey } from "./keys.ts";
import { decodeSlots, type Slots } from "./slot.ts";
import { decodeStateRecord, type StateRecord } from "./stateRecord.ts";

/** The contents of the database and the superblock before recovery. */
export interface StoredState {
  /** Undefined if there is no superblock file. A corrupt slot is undefined too. */
  readonly slots: Slots | undefined;
  /** The database's state record. Undefined if it is missing or corrupt. */
  readonly database: StateRecord | undefined;
  /** True if the database has no keys. */
  readonly empty: boolean;
  readonly hasEntries: boolean;
  /** The raw bytes, not yet verified. */
  readonly bootstrap: Uint8Array | undefined;
  readonly peerWatermarks: Uint8Array | undefined;
}

export async function readStoredState(batches: BatchStore, slotFile: SlotFile): Promise<StoredState> {
  const slots = decodeSlots(await slotFile.read());
  const record = await batches.get(recordKey);
  const entries = await batches.range(entryKey(asIndex(0)), entriesEnd, 1);
  return {
    slots,
    database: record === undefined ? undefined : decodeStateRecord(record),
    empty: (await batches.range(firstKey, lastKey, 1)).length === 0,
    hasEntries: entries.length > 0,
    bootstrap: await batches.get(bootstrapKey),
    peerWatermarks: await batches.get(peersKey),
  };
}
