/**
 * The first stage of crash recovery: decides which state record is authoritative, and whether the node may
 * start.
 *
 *        batch k durable  ──▶  superblock k durable  ──▶  votes and acknowledgements of k are sent
 *
 * Because of this order, the newer of the two superblock slots covers everything that the node acknowledged, except
 * small appends, which the journal covers. Superblock writes have consecutive generations, and recovery completes an
 * interrupted superblock write before it begins the next. So if nothing was lost, the slots hold generations k and
 * k − 1, and the database is at generation k or k + 1. There are three cases:
 *
 * - Both slots are valid. If the database is behind the newest record in the superblock, recovery uses that record.
 *   The database has then lost batches.
 * - One slot is corrupt and the other holds generation g. The corrupt slot held g − 1 or g + 1. If the database is
 *   beyond g, it is at least as new as the corrupt slot was, so it has the latest vote. If the database is at g or
 *   below, generation g + 1 may have been lost from both places, and that write may have contained a vote.
 * - Both slots are corrupt, or the superblock is missing and the database is not empty. The last vote is
 *   unknown.
 *
 * The journal's appends of the latest generation follow that record. Recovery empties corrupt journal slots before the
 * next append, so crashes alone never leave more of them than one append writes.
 *
 * Sequence numbers cannot reveal a hole in the middle of the log. `scanLog` checks for missing entries.
 */
import { type BatchStore, type NodeId, nodeIdOf, type SlotContents } from "@quorate/raft";
import { equalBytes } from "../bytes.ts";
import { type Append, decodeJournal, replayJournal, type StoredJournal } from "../log/journal.ts";
import { bootstrapKey, firstKey, lastKey, peersKey, recordKey } from "../log/records.ts";
import { decodeSlots, type Slots } from "../log/superblock.ts";
import { decodeStateRecord, encodeStateRecord, type StateRecord } from "../stateRecord.ts";

export type RecoveryDecision =
  /** The stores are empty, or their creation was interrupted. */
  | { readonly kind: "create" }
  /** The node must not start. */
  | { readonly kind: "refuse"; readonly code: "DATA_LOST" | "WRONG_DIRECTORY"; readonly reason: string }
  | OpenDecision;

export interface OpenDecision {
  readonly kind: "open";
  /** The latest state record in the database or the superblock. */
  readonly checkpoint: StateRecord;
  /** The appends that the journal has, and the database does not. */
  readonly appends: readonly Append[];
  /** The state record after the latest write. */
  readonly record: StateRecord;
  /** The number of batches by which the database is behind `checkpoint`. */
  readonly lostBatches: number;
  /** True if the node crashed after writing the batch and before writing the superblock. */
  readonly isSuperblockBehind: boolean;
}

/**
 * A crash leaves the superblock one generation behind the database. A corrupt slot can add one more, and so can a slot
 * whose sync failed, if the next start found it in the kernel's cache.
 */
const maxSuperblockLag = 2;

export interface Circumstances {
  /** If this is false and the stores are empty, their data is treated as lost. */
  readonly mayCreate: boolean;
  /** True if a running node has written between the reads of the superblock file and of the database. */
  readonly isLiveCopy?: boolean;
}

/** Decides whether to create, open or refuse the stores. */
export function decideRecovery(
  stored: StoredState,
  nodeId: NodeId,
  { mayCreate, isLiveCopy }: Circumstances,
): RecoveryDecision {
  const { slots, journal, database, empty } = stored;
  const records = recordsOf(stored);
  const foreign = records.find((record) => nodeIdOf(record.member) !== nodeId);
  if (foreign !== undefined) return wrongNode(nodeIdOf(foreign.member), nodeId);
  if (new Set(records.map((record) => record.member)).size > 1) return lost(mismatchMessage);
  if (mayCreate && empty && (slots === undefined || unfinished(slots))) return { kind: "create" };
  if (slots === undefined) return lost("the superblock file is missing, so the node's last vote is unknown.");
  const [zero, one] = slots;
  const superblock = newest(zero, one);
  if (superblock === undefined) return lost("both superblock slots are corrupt.");
  const isOneSlotCorrupt = zero === undefined || one === undefined;
  if (isOneSlotCorrupt && (database === undefined || database.generation <= superblock.generation)) {
    return lost(oneSlotMessage(superblock, database));
  }
  const decision = compare(superblock, journal, database);
  if (decision.kind !== "open") return decision;
  if (journal.isDestroyed) return lost("the journal is corrupt or truncated.", unknownEnd);
  if (!isLiveCopy && decision.checkpoint.generation > superblock.generation + maxSuperblockLag) {
    return lost("the superblock file is older than the database.", unknownEnd);
  }
  return decision;
}

function compare(superblock: StateRecord, journal: StoredJournal, database?: StateRecord): RecoveryDecision {
  if (database !== undefined && contradict(superblock, database)) return lost(mismatchMessage);
  const checkpoint = newer(superblock, database ?? superblock);
  if (journal.parts.some(({ generation }) => generation > checkpoint.generation)) {
    return lost(
      "the database and the superblock are older than the journal. The last vote may have been lost.",
    );
  }
  const lostBatches = checkpoint.generation - (database?.generation ?? 0);
  const { appends, record } = replayJournal(journal, checkpoint);
  // If the database has lost the last checkpoint, its appends are still in the journal until that is reused.
  const earlier = lostBatches === 1 && database !== undefined ? replayJournal(journal, database).appends : [];
  const isRepairable = earlier.at(-1)?.last.chain === checkpoint.last.chain;
  return {
    kind: "open",
    checkpoint,
    appends: isRepairable ? [...earlier, ...appends] : appends,
    record,
    lostBatches,
    isSuperblockBehind: checkpoint.generation > superblock.generation,
  };
}

/** Returns true if the two records cannot come from the same directory. */
function contradict(superblock: StateRecord, database: StateRecord): boolean {
  if (database.sequence === superblock.sequence) {
    return !equalBytes(encodeStateRecord(database), encodeStateRecord(superblock));
  }
  const [older, later] =
    database.sequence > superblock.sequence ? [superblock, database] : [database, superblock];
  if (older.bootCount > later.bootCount || older.term > later.term) return true;
  return older.membership !== undefined && older.membership.genesis !== later.membership?.genesis;
}

/** Returns true if creation stopped before both slots were written. At that point, no database exists. */
function unfinished(slots: readonly [StateRecord | undefined, StateRecord | undefined]): boolean {
  const [zero, one] = slots;
  if (zero !== undefined && one !== undefined) return false;
  return (zero?.sequence ?? 0) === 0 && (one?.sequence ?? 0) === 0;
}

function recordsOf({ database, slots }: StoredState): readonly StateRecord[] {
  return [database, ...(slots ?? [])].filter((record) => record !== undefined);
}

/** Returns the latest intact state record. If some come from another directory, the database's owner counts. */
export function newestRecord(stored: StoredState): StateRecord | undefined {
  const records = recordsOf(stored);
  return records.filter(({ member }) => member === records[0]!.member).reduce(newest, undefined);
}

function newest(zero: StateRecord | undefined, one: StateRecord | undefined): StateRecord | undefined {
  return zero === undefined || one === undefined ? (zero ?? one) : newer(zero, one);
}

function newer(first: StateRecord, second: StateRecord): StateRecord {
  return second.sequence > first.sequence ? second : first;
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

const unknownEnd = "it may have lost its last entries";

function lost(detail: string, risk = "it could vote twice in one term"): RecoveryDecision {
  const reason = `This node's data cannot be trusted: ${detail} The node cannot start, because ${risk}.`;
  return { kind: "refuse", code: "DATA_LOST", reason };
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
  readonly journal: StoredJournal;
  /** The database's state record. Undefined if it is missing or corrupt. */
  readonly database: StateRecord | undefined;
  /** True if the database has no keys. */
  readonly empty: boolean;
  /** The raw bytes of the bootstrap record, not yet verified. */
  readonly bootstrap: Uint8Array | undefined;
  readonly peerWatermarks: Uint8Array | undefined;
}

export async function readStoredState(
  batches: Pick<BatchStore, "get" | "range">,
  contents: SlotContents | undefined,
): Promise<StoredState> {
  const record = await batches.get(recordKey);
  return {
    slots: decodeSlots(contents),
    journal: decodeJournal(contents),
    database: record === undefined ? undefined : decodeStateRecord(record),
    empty: (await batches.range(firstKey, lastKey, 1)).length === 0,
    bootstrap: await batches.get(bootstrapKey),
    peerWatermarks: await batches.get(peersKey),
  };
}
