/**
 * Opens a log store and runs crash recovery. Recovery ends with a durable write that increments the boot
 * count, before the node can acknowledge anything.
 *
 *   read stored state ──▶ decide ──▶ create
 *                               ├──▶ refuse
 *                               └──▶ open ──▶ plan ──▶ complete the superblock ──▶ first write
 *
 * A refusal changes nothing. If acknowledged entries are missing, recovery sets a recovery target. The node
 * does not vote until the leader has replicated the log up to that target.
 */
import {
  asIndex,
  asTerm,
  type BatchOperation,
  type BatchStore,
  guardLogger,
  type Index,
  invariant,
  type Logger,
  type LogStore,
  memberId,
  type NodeId,
  QuorateError,
  type Random,
  randomHex,
  type SlotFile,
  type SnapshotFiles,
  type Standing,
} from "@quorate/raft";
import { ChainedLog } from "./chainedLog.ts";
import { type Evidence, gatherEvidence } from "./evidence.ts";
import { judge } from "./judgement.ts";
import { birthKey, entriesEnd, entryKey } from "./keys.ts";
import { positionAt } from "./readEntries.ts";
import { outcomeSentence, planRecovery, type Recovery } from "./recovery.ts";
import { restoredState } from "./restoredState.ts";
import { encodeSlot } from "./slot.ts";
import { encodeStateRecord, newbornRecord, type Position, type StateRecord } from "./stateRecord.ts";
import { type Stores, writeWitness, writeWitnessed } from "./witness.ts";

export interface LogOptions {
  readonly batches: BatchStore;
  readonly slots: SlotFile;
  readonly snapshots: SnapshotFiles;
  readonly nodeId: NodeId;
  /** Generates the incarnation of a new log. */
  readonly random: Random;
  /** Receives the findings of crash recovery. Default: no logging. */
  readonly logger?: Logger;
  /** The name of the log in messages. Default: "the log". */
  readonly location?: string;
  /** Set to false if the stores were already created, so that empty stores count as data loss. Default: true. */
  readonly mayCreate?: boolean;
}

/**
 * Opens the log and takes ownership of the three stores. They are closed with the log, or if opening fails.
 * Rejects with:
 *
 * - `DATA_LOST` if the term or vote may have been lost, or the directory is quarantined.
 * - `WRONG_DIRECTORY` if the data belongs to another node or has an unsupported format.
 * - `STORAGE_FAILED` if a read or write fails.
 */
export async function openLog(options: LogOptions): Promise<LogStore> {
  const { batches, slots, snapshots } = options;
  try {
    return await open(options);
  } catch (error) {
    await snapshots.close();
    await slots.close();
    await batches.close();
    throw error instanceof QuorateError ? error : failedToOpen(error, options.location ?? defaultLocation);
  }
}

const defaultLocation = "the log";

async function open(options: LogOptions): Promise<ChainedLog> {
  const { batches, slots, snapshots, nodeId, location = defaultLocation, mayCreate = true } = options;
  const logger = guardLogger(options.logger);
  const stores: Stores = { batches, slots };
  let evidence = await gatherEvidence(batches, slots);
  let judgement = judge(evidence, nodeId, mayCreate);
  if (judgement.kind === "create") {
    evidence = await create(options, stores);
    judgement = judge(evidence, nodeId, false);
  }
  if (judgement.kind === "refuse") throw new QuorateError(judgement.code, `${location}: ${judgement.reason}`);
  invariant(judgement.kind === "open", "a newly created log can be opened");
  const recovery = await planRecovery({ batches, snapshots }, evidence, judgement);
  report(logger, location, recovery);
  if (judgement.unwitnessed) await writeWitness(stores, judgement.record);
  return recover({ stores, snapshots, location, logger }, evidence, recovery);
}

/** Creates a new incarnation. An interrupted creation acknowledged nothing, so it is safe to overwrite. */
async function create({ nodeId, random }: LogOptions, { batches, slots }: Stores): Promise<Evidence> {
  const [zero, one] = newbornSlots(nodeId, randomHex(random, 16));
  await slots.write(0, zero);
  await slots.write(1, one);
  return gatherEvidence(batches, slots);
}

/** Returns the content of both slots in a new directory. */
export function newbornSlots(nodeId: NodeId, incarnation: string): readonly [Uint8Array, Uint8Array] {
  const content = encodeSlot(encodeStateRecord(newbornRecord(memberId(nodeId, incarnation))));
  return [content, content];
}

interface Place {
  readonly stores: Stores;
  readonly snapshots: SnapshotFiles;
  readonly location: string;
  readonly logger: Logger;
}

async function recover(place: Place, evidence: Evidence, recovery: Recovery): Promise<ChainedLog> {
  const { stores, snapshots } = place;
  const { scan, seen, birth } = recovery;
  const last = await keptPosition(stores.batches, recovery);
  if (recovery.cleanUp) await removeEntries(stores.batches, asIndex(last.index + 1), entriesEnd);
  scan.tail.cutTo(last);
  const record = openingRecord(recovery, last);
  const operations: BatchOperation[] = [];
  if (record.membership === undefined && evidence.birth !== undefined) {
    operations.push({ kind: "delete", key: birthKey });
  }
  await writeWitnessed(stores, operations, () => record);
  // Compaction and snapshot installation move `lastIncluded` first, so a crash can leave entries before it.
  await removeEntries(stores.batches, asIndex(0), entryKey(asIndex(record.boundary.index + 1)));
  for (const name of recovery.leftovers) await snapshots.remove(name);
  const standing = standingOf(record, recovery);
  invariant(standing.kind !== "born" || birth !== undefined, "an initialized node has a bootstrap record");
  return new ChainedLog({ ...place, record, tail: scan.tail, standing, seen, kept: recovery.snapshots });
}

function openingRecord(recovery: Recovery, last: Position): StateRecord {
  const { record, boundary, floor, seen } = recovery;
  const term = asTerm(Math.max(record.term, last.term));
  return {
    ...record,
    k: record.k + 1,
    boot: record.boot + 1,
    term,
    vote: term > record.term ? undefined : record.vote,
    floor,
    boundary,
    last,
    seen: seen.size === 0 ? 0 : record.seen,
  };
}

function standingOf(record: StateRecord, { birth, scan, snapshots }: Recovery): Standing {
  const { membership, promisedTo, floor, last } = record;
  if (membership === undefined) return { kind: "unborn", promisedTo };
  if (birth === undefined) {
    const { clusterId } = membership;
    return { kind: "lost", clusterId, floor: floor ?? { lastIndex: last.index, lastTerm: last.term } };
  }
  const restored = restoredState(record, birth, scan, snapshots[0]?.header);
  return { kind: "born", birth, restored };
}

async function keptPosition(batches: BatchStore, { scan, keepTo, boundary }: Recovery): Promise<Position> {
  if (keepTo === boundary.index) return boundary;
  const position = await positionAt(batches, scan.tail, keepTo);
  if (position !== undefined) return position;
  throw new QuorateError(
    "STORAGE_FAILED",
    `Entry ${keepTo} passed verification, but reading it again failed.`,
  );
}

/**
 * Deletes entries in small batches. A crash between two batches does not change the outcome of the next
 * recovery, which finds the same fault or the same start of the log.
 */
async function removeEntries(batches: BatchStore, first: Index, end: Uint8Array): Promise<void> {
  let from = entryKey(first);
  for (;;) {
    const doomed = await batches.range(from, end, 512);
    if (doomed.length === 0) return;
    await batches.write(doomed.map(([key]) => ({ kind: "delete", key })));
    from = doomed.at(-1)![0]; // Resume here, or LevelDB would scan all deleted keys again.
  }
}

function report(logger: Logger, location: string, recovery: Recovery): void {
  const { findings, outcome } = recovery;
  for (const { kind, text } of findings) {
    if (kind === "note") logger.info({ location }, `${location}: ${text}.`);
    else logger.warn({ location, outcome }, `${location}: ${text}. ${outcomeSentence(recovery)}`);
  }
}

function failedToOpen(cause: unknown, location: string): QuorateError {
  const detail = cause instanceof Error ? cause.message : String(cause);
  const advice =
    "Check for a full or failing disk and for missing permissions, then restart the node.";
  return new QuorateError("STORAGE_FAILED", `Opening ${location} failed: ${detail}. ${advice}`, { cause });
}
