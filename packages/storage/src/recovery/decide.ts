/**
 * The first stage of crash recovery: decides which state record is authoritative, and whether the node may
 * start.
 *
 *        batch k durable  ──▶  superblock k durable  ──▶  votes and acknowledgements of k are sent
 *
 * Because of this order, the newer of the two superblock slots covers everything that the node acknowledged. Writes
 * have consecutive sequence numbers, and recovery completes an interrupted superblock write before it writes anything
 * else. So if nothing was lost, the slots hold writes k and k − 1, and the database is at write k or k + 1. There are
 * three cases:
 *
 * - Both slots are valid. If the database is behind the newer slot, the database has lost batches. Recovery then
 *   takes the term and vote from the newer slot.
 * - One slot is corrupt and the other holds write g. The corrupt slot held g − 1 or g + 1. If the database is beyond g,
 *   it is at least as new as the corrupt slot was, so it has the latest vote. If the database is at g or below, write
 *   g + 1 may have been lost from both places, and that write may have contained a vote.
 * - Both slots are corrupt, or the superblock is missing and the database is not empty. The last vote is
 *   unknown.
 *
 * Sequence numbers cannot reveal a hole in the middle of the log. `scanLog` checks for missing entries.
 */
import { type BatchStore, type NodeId, nodeIdOf, type SlotFile } from "@quorate/raft";
import { equalBytes } from "../bytes.ts";
import { bootstrapKey, firstKey, lastKey, peersKey, recordKey } from "../log/records.ts";
import { decodeSlots, type Slots } from "../log/superblock.ts";
import { decodeStateRecord, encodeStateRecord, type StateRecord } from "../stateRecord.ts";

export type RecoveryDecision =
  /** The stores are empty, or their creation was interrupted. */
  | { readonly kind: "create" }
  /** The node must not start. `reason` is the error message. */
  | { readonly kind: "refuse"; readonly code: "DATA_LOST" | "WRONG_DIRECTORY"; readonly reason: string }
  | {
      readonly kind: "open";
      /** The latest state record. */
      readonly record: StateRecord;
      /** The number of batches by which the database is behind the superblock. */
      readonly lostBatches: number;
      /** True if the node crashed after writing the batch and before writing the superblock. */
      readonly isSuperblockBehind: boolean;
    };

const cannotStartMessage =
  "The node cannot start, because it could vote twice in one term. The cluster continues without it. " +
  "Keep the directory if you want to inspect it with `quorate doctor`.";

/**
 * Decides whether to create, open or refuse the stores. If `mayCreate` is false and the stores are empty, their data is
 * treated as lost.
 */
export function decideRecovery(stored: StoredState, nodeId: NodeId, mayCreate: boolean): RecoveryDecision {
  const { slots, database, empty } = stored;
  const records = [database, slots?.[0], slots?.[1]].filter((record) => record !== undefined);
  const foreign = records.find((record) => nodeIdOf(record.member) !== nodeId);
  if (foreign !== undefined) return wrongNode(nodeIdOf(foreign.member), nodeId);
  if (new Set(records.map((record) => record.member)).size > 1) return lost(mismatchMessage);
  if (mayCreate && empty && (slots === undefined || unfinished(slots))) return { kind: "create" };
  if (slots === undefined) return lost("the superblock file is missing, so the node's last vote is unknown.");
  const [zero, one] = slots;
  const superblock = newest(zero, one);
  if (superblock === undefined) return lost("both superblock slots are corrupt.");
  const isOneSlotCorrupt = zero === undefined || one === undefined;
  if (isOneSlotCorrupt && (database === undefined || database.sequence <= superblock.sequence))
    return lost(oneSlotMessage(superblock, database));
  return compare(superblock, database);
}

function compare(superblock: StateRecord, database: StateRecord | undefined): RecoveryDecision {
  if (database === undefined) {
    return { kind: "open", record: superblock, lostBatches: superblock.sequence, isSuperblockBehind: false };
  }
  if (contradict(superblock, database)) return lost(mismatchMessage);
  if (database.sequence > superblock.sequence)
    return { kind: "open", record: database, lostBatches: 0, isSuperblockBehind: true };
  return {
    kind: "open",
    record: superblock,
    lostBatches: superblock.sequence - database.sequence,
    isSuperblockBehind: false,
  };
}

/** Returns true if the two records cannot come from the same directory. */
function contradict(superblock: StateRecord, database: StateRecord): boolean {
  if (database.sequence === superblock.sequence)
    return !equalBytes(encodeStateRecord(database), encodeStateRecord(superblock));
  const [older, newer] =
    database.sequence > superblock.sequence ? [superblock, database] : [database, superblock];
  if (older.bootCount > newer.bootCount || older.term > newer.term) return true;
  return older.membership !== undefined && older.membership.genesis !== newer.membership?.genesis;
}

/** Returns true if creation stopped before both slots were written. At that point, no database exists. */
function unfinished(slots: readonly [StateRecord | undefined, StateRecord | undefined]): boolean {
  const [zero, one] = slots;
  if (zero !== undefined && one !== undefined) return false;
  return (zero?.sequence ?? 0) === 0 && (one?.sequence ?? 0) === 0;
}

function newest(zero: StateRecord | undefined, one: StateRecord | undefined): StateRecord | undefined {
  if (zero === undefined || one === undefined) return zero ?? one;
  return one.sequence > zero.sequence ? one : zero;
}

const mismatchMessage =
  "the database and the superblock do not match. One of them comes from another directory or a backup.";

function oneSlotMessage(superblock: StateRecord, database: StateRecord | undefined): string {
  const held = database === undefined ? "has no state record" : `ends at write ${database.sequence}`;
  return (
    `one superblock slot is corrupt, the other is at write ${superblock.sequence}, and the ` +
    `database ${held}. The last vote may have been lost.`
  );
}

function lost(detail: string): RecoveryDecision {
  return {
    kind: "refuse",
    code: "DATA_LOST",
    reason: `This node's data cannot be trusted: ${detail} ${cannotStartMessage}`,
  };
}

function wrongNode(found: NodeId, wanted: NodeId): RecoveryDecision {
  const reason =
    `The data belongs to node "${found}", but this is node "${wanted}". Use the data directory of ` +
    `"${wanted}", or start the node as "${found}". Nothing was changed.`;
  return { kind: "refuse", code: "WRONG_DIRECTORY", reason };
}

/** The contents of the database and the superblock before recovery. */
export interface StoredState {
  /** Undefined if there is no superblock file. If the file exists, the element for a corrupt slot is undefined. */
  readonly slots: Slots | undefined;
  /** The database's state record. Undefined if it is missing or corrupt. */
  readonly database: StateRecord | undefined;
  /** True if the database has no keys. */
  readonly empty: boolean;
  /** The raw bytes of the bootstrap record, not yet verified. */
  readonly bootstrap: Uint8Array | undefined;
  readonly peerWatermarks: Uint8Array | undefined;
}

export async function readStoredState(batches: BatchStore, slotFile: SlotFile): Promise<StoredState> {
  const slots = decodeSlots(await slotFile.read());
  const record = await batches.get(recordKey);
  return {
    slots,
    database: record === undefined ? undefined : decodeStateRecord(record),
    empty: (await batches.range(firstKey, lastKey, 1)).length === 0,
    bootstrap: await batches.get(bootstrapKey),
    peerWatermarks: await batches.get(peersKey),
  };
}
