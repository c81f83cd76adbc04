/**
 * Opens a log store and runs crash recovery. Recovery ends with a durable write that increments the boot count. The
 * node cannot acknowledge anything before that write completes.
 *
 *   read stored state ──▶ decide ──▶ create
 *                               ├──▶ refuse
 *                               └──▶ open ──▶ plan ──▶ repair the slots ──▶ replay ──▶ first write
 *
 * If recovery refuses to open the log, it writes nothing. If acknowledged entries are missing, recovery sets a recovery
 * target, which is the index and term at which the log used to end. The node does not vote until the leader has
 * replicated the log up to that target.
 */
import {
  errorText,
  guardLogger,
  invariant,
  type Logger,
  QuorateError,
  type Random,
  randomHex,
} from "@quorate/base";
import {
  asIndex,
  asTerm,
  type BatchOperation,
  type BatchStore,
  type Index,
  type Lifecycle,
  type LogStore,
  memberId,
  type NodeId,
  type SnapshotFiles,
} from "@quorate/raft";
import { insertions } from "../log/journal.ts";
import { ChainedLog } from "../log/logStore.ts";
import { endRecordAt, pointAt, restoredState } from "../log/read.ts";
import { bootstrapKey, entriesEnd, entryKey } from "../log/records.ts";
import { emptySlot } from "../log/slots.ts";
import { encodeSlot, type Stores, writeBatchAndSuperblock, writeSuperblock } from "../log/superblock.ts";
import {
  encodeStateRecord,
  initialRecord,
  type LogPoint,
  type Ownership,
  type StateRecord,
} from "../stateRecord.ts";
import { readStoredState, type StoredState } from "./decide.ts";
import type { RecoveryPlan, Sources } from "./plan.ts";
import { judgeStart, outcomeMessage, type Start, type Verdict } from "./verdict.ts";

export interface LogOptions extends Stores, Pick<Sources, "storedIndex"> {
  readonly snapshots: SnapshotFiles;
  readonly nodeId: NodeId;
  /** The source of randomness for the incarnation id of a new log. */
  readonly random: Random;
  /** Receives the findings of crash recovery. Default: no logging. */
  readonly logger?: Logger | undefined;
  /** The name of the log in messages. Default: "the log". */
  readonly location?: string;
  /** Set to false if the stores were already created, so that empty stores count as data loss. Default: true. */
  readonly mayCreate?: boolean;
}

/**
 * Opens the log and takes ownership of the three stores. The stores are closed when the log closes or fails to open.
 * Rejects with:
 *
 * - `DATA_LOST` if the term or vote may have been lost, or if a sole voter has lost entries.
 * - `WRONG_DIRECTORY` if the data belongs to another node, or its format is too old.
 * - `UNSUPPORTED_VERSION` if the data has a newer format.
 * - `STORAGE_FAILED` if a read or write fails.
 */
export function openLog(options: LogOptions): Promise<LogStore> {
  const { batches, slots, nodeId, location = defaultLocation, mayCreate = true } = options;
  const judge = async (mayCreate: boolean): Promise<Verdict> => {
    const stored = await readStoredState(batches, await slots.read());
    return judgeStart(options, stored, { nodeId, location, mayCreate });
  };
  return startLog(options, async () => {
    const verdict = await judge(mayCreate);
    if (verdict.kind !== "create") return startOf(verdict, location);
    await create(options);
    return startOf(await judge(false), location);
  });
}

/** Throws if the verdict is a refusal. */
export function startOf(verdict: Verdict, location: string): Start {
  if (verdict.kind === "refuse") throw new QuorateError(verdict.code, `${location}: ${verdict.reason}`);
  invariant(verdict.kind === "start", "a log that was created can be opened");
  return verdict.start;
}

/** Carries out the plan that `judge` returns. Takes ownership of the stores as `openLog` does. */
export async function startLog(
  options: Pick<LogOptions, "batches" | "slots" | "snapshots" | "logger" | "location">,
  judge: () => Start | Promise<Start>,
): Promise<LogStore> {
  const { batches, slots, snapshots, location = defaultLocation } = options;
  const logger = guardLogger(options.logger);
  const stores: Stores = { batches, slots };
  try {
    const { stored, decision, plan } = await judge();
    report(logger, location, plan);
    for (const slot of stored.journal.corruptSlots) await slots.write(slot, emptySlot);
    if (decision.isSuperblockBehind) await writeSuperblock(stores, decision.checkpoint);
    // Remove the unused snapshots before the first batch, which may need their space.
    for (const name of plan.leftovers) await snapshots.remove(name);
    if (decision.appends.length > 0) await batches.write(insertions(decision.appends));
    return await recover({ stores, snapshots, location, logger }, stored, plan);
  } catch (error) {
    await snapshots.close();
    await slots.close();
    await batches.close();
    throw error instanceof QuorateError ? error : failedToOpen(error, location);
  }
}

const defaultLocation = "the log";

/**
 * Creates a new incarnation. An earlier attempt that was interrupted may already have written a slot. Overwriting that
 * slot is safe, because the node has not acknowledged anything yet.
 */
async function create({ nodeId, random, slots }: LogOptions): Promise<void> {
  const [zero, one] = initialSlots(nodeId, randomHex(random, 16));
  await slots.write(0, zero);
  await slots.write(1, one);
}

/** Returns the content of both slots in a new directory. */
export function initialSlots(
  nodeId: NodeId,
  incarnation: string,
  ownership: Ownership = {},
): readonly [Uint8Array, Uint8Array] {
  const record = { ...ownership, ...initialRecord(memberId(nodeId, incarnation)) };
  const content = encodeSlot(encodeStateRecord(record));
  return [content, content];
}

interface RecoveryContext {
  readonly stores: Stores;
  readonly snapshots: SnapshotFiles;
  readonly location: string;
  readonly logger: Logger;
}

async function recover(
  context: RecoveryContext,
  stored: StoredState,
  plan: RecoveryPlan,
): Promise<ChainedLog> {
  const { stores } = context;
  const { scan, peerWatermarks, bootstrap } = plan;
  const last = await keptPoint(stores.batches, plan);
  if (plan.cleanUp) await removeEntriesAfter(stores.batches, last, plan.lastIncluded);
  scan.tail.cutTo(last);
  const record = openingRecord(plan, last);
  const operations: BatchOperation[] = [];
  if (record.membership === undefined && stored.bootstrap !== undefined) {
    operations.push({ kind: "delete", key: bootstrapKey });
  }
  await writeBatchAndSuperblock(stores, operations, () => record);
  // Compaction and snapshot installation advance `lastIncluded` before they delete entries. If the node crashed between
  // those two steps, delete the remaining entries and free their space now.
  const firstKept = entryKey(asIndex(record.lastIncluded.index + 1));
  await removeEntries(stores.batches, asIndex(0), firstKept);
  if (stores.batches.reclaim !== undefined) await stores.batches.reclaim(entryKey(asIndex(0)), firstKept);
  const lifecycle = lifecycleOf(record, plan);
  invariant(
    lifecycle.kind !== "initialized" || bootstrap !== undefined,
    "an initialized node has a bootstrap record",
  );
  return new ChainedLog({
    ...context,
    record,
    tail: scan.tail,
    recordEnds: [...scan.recordEnds.filter((end) => end < last.index), last.index].filter(
      (end) => end > record.lastIncluded.index,
    ),
    lifecycle,
    peerWatermarks,
    kept: plan.snapshots,
  });
}

function openingRecord(plan: RecoveryPlan, last: LogPoint): StateRecord {
  const { record, lastIncluded, recoveryTarget, peerWatermarks } = plan;
  const term = asTerm(Math.max(record.term, last.term));
  return {
    ...record,
    sequence: record.sequence + 1,
    generation: record.generation + 1,
    bootCount: record.bootCount + 1,
    term,
    vote: term > record.term ? undefined : record.vote,
    recoveryTarget,
    lastIncluded,
    last,
    peersChecksum: peerWatermarks.size === 0 ? 0 : record.peersChecksum,
  };
}

function lifecycleOf(record: StateRecord, { bootstrap, scan, snapshots }: RecoveryPlan): Lifecycle {
  const { membership, promisedTo, isJoinOnly, recoveryTarget, last, firstVersion } = record;
  if (membership === undefined) {
    return { kind: "uninitialized", promisedTo, ...(isJoinOnly && { isJoinOnly }) };
  }
  if (bootstrap === undefined) {
    const { clusterId } = membership;
    return {
      kind: "metadataLost",
      clusterId,
      recoveryTarget: recoveryTarget ?? { lastIndex: last.index, lastTerm: last.term },
    };
  }
  const restored = restoredState(record, bootstrap, scan, snapshots[0]?.header);
  return {
    kind: "initialized",
    bootstrap: { ...bootstrap, ...(firstVersion && { firstVersion }) },
    restored,
  };
}

async function keptPoint(
  batches: BatchStore,
  { scan, keepTo, lastIncluded }: RecoveryPlan,
): Promise<LogPoint> {
  if (keepTo === lastIncluded.index) return lastIncluded;
  const point = await pointAt(batches, scan.tail, keepTo);
  if (point !== undefined) return point;
  throw unreadable(keepTo);
}

function unreadable(index: Index): QuorateError {
  return new QuorateError(
    "STORAGE_FAILED",
    `Entry ${index} passed verification, but reading it again failed.`,
  );
}

async function removeEntriesAfter(
  batches: BatchStore,
  last: LogPoint,
  lastIncluded: LogPoint,
): Promise<void> {
  const operations = last.index > lastIncluded.index ? await endRecordAt(batches, last) : [];
  if (operations === undefined) throw unreadable(last.index);
  if (operations.length > 0) await batches.write(operations);
  await removeEntries(batches, asIndex(last.index + 1), entriesEnd);
}

/**
 * Deletes records in small batches. A crash between two batches is safe, because the next recovery finds the remaining
 * records and deletes them.
 */
async function removeEntries(batches: BatchStore, first: Index, end: Uint8Array): Promise<void> {
  let from = entryKey(first);
  for (;;) {
    const obsolete = await batches.range(from, end, 512);
    if (obsolete.length === 0) return;
    await batches.write(obsolete.map(([key]) => ({ kind: "delete", key })));
    from = obsolete.at(-1)![0]; // Resume here, or LevelDB would scan all deleted keys again.
  }
}

function report(logger: Logger, location: string, plan: RecoveryPlan): void {
  const { findings, outcome } = plan;
  for (const { kind, text } of findings) {
    if (kind === "note") logger.info({ location }, `${location}: ${text}.`);
    else logger.warn({ location, outcome }, `${location}: ${text}. ${outcomeMessage(plan)}`);
  }
}

export function failedToOpen(cause: unknown, location: string): QuorateError {
  const advice =
    "Check for a full or failing disk and for missing permissions, then restart the node. " +
    "If the error persists, run `quorate doctor`.";
  return new QuorateError("STORAGE_FAILED", `Opening ${location} failed: ${errorText(cause)}. ${advice}`, {
    cause,
  });
}
