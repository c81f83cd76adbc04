/**
 * The first stage of crash recovery: decides which state record is authoritative, and whether the node may
 * start.
 *
 *        batch k durable  ──▶  superblock k durable  ──▶  votes and acknowledgements of k are sent
 *
 * The newest slot therefore covers everything that the node acknowledged. Sequence numbers are consecutive,
 * and recovery first completes an interrupted superblock write. So the slots hold k and k − 1, and the
 * database holds k or k + 1. There are three cases:
 *
 * - Both slots are valid. If the database is behind the newer slot, it has lost batches, and the term and
 *   vote come from that slot.
 * - One slot is corrupt and the other holds g. The corrupt slot held g − 1 or g + 1. A database above g has
 *   the latest vote, because a crash can tear a slot only after its batch is durable. If the database is at g
 *   or below, a vote may have been lost.
 * - Both slots are corrupt, or the superblock is missing and the database is not empty. The last vote is
 *   unknown.
 *
 * Sequence numbers cannot reveal a hole in the middle of the log. `scanLog` checks for that.
 */
import { type NodeId, nodeIdOf } from "@quorate/raft";
import { equalBytes } from "./bytes.ts";
import type { Evidence } from "./evidence.ts";
import { encodeStateRecord, type StateRecord } from "./stateRecord.ts";

export type Judgement =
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
      readonly unwitnessed: boolean;
    };

const staysOut =
  "The node cannot start, because it could vote twice in one term. The cluster continues without it. " + "Keep the directory if you want to inspect it with `quorate doctor`.";

/** A pure function. If `mayCreate` is false, the stores were already created, so empty stores mean data loss. */
export function judge(evidence: Evidence, nodeId: NodeId, mayCreate: boolean): Judgement {
  const { slots, database, empty } = evidence;
  const records = [database, slots?.[0], slots?.[1]].filter((record) => record !== undefined);
  const stranger = records.find((record) => nodeIdOf(record.member) !== nodeId);
  if (stranger !== undefined) return anotherNode(nodeIdOf(stranger.member), nodeId);
  const quarantined = records.find((record) => record.quarantine !== undefined);
  if (quarantined !== undefined)
    return lost(`it was quarantined: ${quarantined.quarantine?.replace(/[.\s]+$/, "")}.`);
  if (new Set(records.map((record) => record.member)).size > 1) return lost(mixed);
  if (mayCreate && empty && (slots === undefined || unfinished(slots))) return { kind: "create" };
  if (slots === undefined) return lost("the superblock file is missing, so the node's last vote is unknown.");
  const [zero, one] = slots;
  const witness = newest(zero, one);
  if (witness === undefined) return lost("both superblock slots are corrupt.");
  const oneBad = zero === undefined || one === undefined;
  if (oneBad && (database === undefined || database.k <= witness.k))
    return lost(oneSlotLeft(witness, database));
  return compare(witness, database);
}

function compare(witness: StateRecord, database: StateRecord | undefined): Judgement {
  if (database === undefined) {
    return { kind: "open", record: witness, lostBatches: witness.k, unwitnessed: false };
  }
  if (contradict(witness, database)) return lost(mixed);
  if (database.k > witness.k) return { kind: "open", record: database, lostBatches: 0, unwitnessed: true };
  return { kind: "open", record: witness, lostBatches: witness.k - database.k, unwitnessed: false };
}

/** Returns true if the two records cannot come from the same directory. */
function contradict(witness: StateRecord, database: StateRecord): boolean {
  if (database.k === witness.k) return !equalBytes(encodeStateRecord(database), encodeStateRecord(witness));
  const [older, newer] = database.k > witness.k ? [witness, database] : [database, witness];
  if (older.boot > newer.boot || older.term > newer.term) return true;
  return older.membership !== undefined && older.membership.genesis !== newer.membership?.genesis;
}

/** Returns true if creation stopped before both slots were written. The database is created after them. */
function unfinished(slots: readonly [StateRecord | undefined, StateRecord | undefined]): boolean {
  const [zero, one] = slots;
  if (zero !== undefined && one !== undefined) return false;
  return (zero?.k ?? 0) === 0 && (one?.k ?? 0) === 0;
}

function newest(zero: StateRecord | undefined, one: StateRecord | undefined): StateRecord | undefined {
  if (zero === undefined || one === undefined) return zero ?? one;
  return one.k > zero.k ? one : zero;
}

const mixed =
  "the database and the superblock do not match. One of them comes from another directory or a backup.";

function oneSlotLeft(witness: StateRecord, database: StateRecord | undefined): string {
  const held = database === undefined ? "has no state record" : `ends at write ${database.k}`;
  return (
    `one superblock slot is corrupt, the other is at write ${witness.k}, and the ` + `database ${held}. The last vote may have been lost.`
  );
}

function lost(what: string): Judgement {
  return {
    kind: "refuse",
    code: "DATA_LOST",
    reason: `This node's data cannot be trusted: ${what} ${staysOut}`,
  };
}

function anotherNode(found: NodeId, wanted: NodeId): Judgement {
  const reason =
    `The data belongs to node "${found}", but this is node "${wanted}". Use the data directory of ` + `"${wanted}", or start the node as "${found}". Nothing was changed.`;
  return { kind: "refuse", code: "WRONG_DIRECTORY", reason };
}
