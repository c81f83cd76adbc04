/**
 * The second stage of crash recovery: plans which entries and snapshots to keep, the recovery target, and the
 * state in which the node starts. Planning only reads, so `inspectDirectory` uses it too.
 */
import {
  type BatchStore,
  type BootstrapRecord,
  type Index,
  type MemberId,
  type PeerWatermark,
  type RecoveryTarget,
  reachesRecoveryTarget,
  type SnapshotFiles,
  type Term,
} from "@quorate/raft";
import { findSnapshots, type StoredSnapshot } from "../snapshots/findSnapshots.ts";
import { chooseBase, type LogBase, raiseRecoveryTarget } from "./base.ts";
import { decodeBootstrap } from "./birthRecord.ts";
import type { StoredState } from "./evidence.ts";
import { type Finding, loss, note } from "./finding.ts";
import type { RecoveryDecision } from "./judgement.ts";
import { positionAt } from "./readEntries.ts";
import { keptEnd, type Scan, scanLog } from "./scan.ts";
import { decodeWatermarks } from "./seenRecord.ts";
import type { Position, StateRecord } from "./stateRecord.ts";

export type OpenDecision = Extract<RecoveryDecision, { kind: "open" }>;

export interface RecoveryPlan {
  /** `recovering` means that the node is initialized, but its log ends before the recovery target. */
  readonly outcome: "uninitialized" | "metadataLost" | "recovering" | "voter";
  readonly record: StateRecord;
  readonly bootstrap: BootstrapRecord | undefined;
  /** The position before the first retained entry. */
  readonly lastIncluded: Position;
  readonly scan: Scan;
  /** Entries after this one are removed. */
  readonly keepTo: Index;
  readonly recoveryTarget: RecoveryTarget | undefined;
  /** True if the store contains data that is not part of the retained log. */
  readonly cleanUp: boolean;
  /** At most two snapshots, newest first. */
  readonly snapshots: readonly StoredSnapshot[];
  /** The names of the snapshot files to delete. */
  readonly leftovers: readonly string[];
  readonly peerWatermarks: Map<MemberId, PeerWatermark>;
  readonly findings: readonly Finding[];
}

export interface Sources {
  readonly batches: BatchStore;
  readonly snapshots: SnapshotFiles;
}

export async function planRecovery(
  { batches, snapshots }: Sources,
  stored: StoredState,
  decision: OpenDecision,
): Promise<RecoveryPlan> {
  const { record } = decision;
  const { membership, last } = record;
  const scan = await scanLog(batches, record.lastIncluded, last);
  const initialized = membership !== undefined;
  const bootstrap =
    initialized && stored.bootstrap ? decodeBootstrap(stored.bootstrap, membership.genesis) : undefined;
  const faulty = scan.fault !== undefined;
  const lost = initialized && bootstrap === undefined;
  const verifiedTo = faulty ? keptEnd(scan, last.index, last.term, record.lastIncluded) : last.index;
  const found = await findSnapshots(snapshots, membership);
  const base = await chooseBase(snapshots, {
    record,
    scan,
    keepTo: verifiedTo,
    found,
    positionAt: (index) => positionAt(batches, scan.tail, index),
  });
  const recoveryTarget =
    faulty || lost || base.isStateLost
      ? raiseRecoveryTarget(record.recoveryTarget, record)
      : record.recoveryTarget;
  const watermarks = decodeWatermarks(stored.peerWatermarks, record.peersChecksum);
  const kept = new Set(base.kept.map(({ name }) => name));
  return {
    outcome: !initialized
      ? "uninitialized"
      : lost
        ? "metadataLost"
        : isRecovering(base, recoveryTarget)
          ? "recovering"
          : "voter",
    record,
    bootstrap,
    lastIncluded: base.lastIncluded,
    scan: base.scan,
    keepTo: base.keepTo,
    recoveryTarget,
    cleanUp: faulty || base.scan.surplus || (!initialized && stored.bootstrap !== undefined),
    snapshots: base.kept,
    leftovers: found.names.filter((name) => !kept.has(name)),
    peerWatermarks: watermarks ?? new Map<MemberId, PeerWatermark>(),
    findings: [
      ...batchFindings(stored, decision),
      ...logFindings(scan, record, base),
      ...base.findings,
      ...(lost ? [loss("the bootstrap record is missing or corrupt")] : []),
      ...(watermarks === undefined
        ? [loss("the peer watermarks were lost and will be collected again")]
        : []),
    ],
  };
}

function isRecovering(
  { scan, keepTo, lastIncluded }: LogBase,
  recoveryTarget: RecoveryTarget | undefined,
): boolean {
  return (
    recoveryTarget !== undefined &&
    !reachesRecoveryTarget(recoveryTarget, keepTo, termAt(scan, keepTo, lastIncluded.term))
  );
}

/** The term of a scanned entry. */
export function termAt(scan: Scan, index: Index, lastIncludedTerm: Term): Term {
  return scan.termRuns.findLast((run) => run.firstIndex <= index)?.term ?? lastIncludedTerm;
}

function batchFindings(
  stored: StoredState,
  { record, lostBatches, isSuperblockBehind }: OpenDecision,
): Finding[] {
  const findings: Finding[] = [];
  const torn = stored.slots?.indexOf(undefined) ?? -1;
  if (torn >= 0) {
    findings.push(
      note(`slot ${torn} of the superblock was torn; write ${record.sequence} is complete in the database`),
    );
  } else if (isSuperblockBehind) {
    findings.push(
      note(`the node stopped before write ${record.sequence} reached the superblock; the write is kept`),
    );
  }
  if (lostBatches > 0 && stored.database === undefined) {
    findings.push(
      loss(`the database has no state record, but the superblock is at write ${record.sequence}`),
    );
  } else if (lostBatches > 0) {
    findings.push(
      loss(
        `the database lost its last writes (${lostBatches}); the superblock is at write ${record.sequence}`,
      ),
    );
  }
  return findings;
}

function logFindings(
  { fault, surplus }: Scan,
  { lastIncluded, last }: StateRecord,
  base: LogBase,
): Finding[] {
  if (fault !== undefined) {
    const first = lastIncluded.index + 1;
    return [
      base.keepTo > base.lastIncluded.index || base.lastIncluded.index === lastIncluded.index
        ? loss(
            `${fault}; the log had entries ${first} to ${last.index}, and those after ${base.keepTo} cannot be trusted`,
          )
        : loss(`${fault}; the log restarts from the intact snapshot at entry ${base.lastIncluded.index}`),
    ];
  }
  if (surplus) return [loss("truncated entries have reappeared after the end of the log")];
  return [];
}

/** Describes how the node starts. */
export function outcomeMessage(plan: RecoveryPlan): string {
  const { outcome, recoveryTarget, record } = plan;
  switch (outcome) {
    case "voter":
      return "The node starts as a voter with all acknowledged data.";
    case "uninitialized":
      return "The node starts uninitialized, because it has not joined a cluster yet.";
    case "metadataLost":
      return (
        `The node is a member of cluster ${record.membership?.clusterId}. It cannot vote until it has ` +
        "recovered its bootstrap record and log from its peers. No action is needed."
      );
    case "recovering":
      return (
        `The node cannot vote until it has recovered its log up to entry ` +
        `${recoveryTarget?.lastIndex} from the leader. No action is needed.`
      );
  }
}
