/**
 * The second stage of crash recovery: plans which entries and snapshots to keep, the recovery target, and the
 * state in which the node starts. Planning only reads, so `inspectDirectory` uses it too.
 */
import {
  type BatchStore,
  type Birth,
  type Floor,
  type Index,
  type MemberId,
  reachesFloor,
  type Seen,
  type SnapshotFiles,
  type Term,
} from "@quorate/raft";
import { findSnapshots, type StoredSnapshot } from "../snapshots/findSnapshots.ts";
import { type Base, chooseBase, raisedFloor } from "./base.ts";
import { decodeBirth } from "./birthRecord.ts";
import type { Evidence } from "./evidence.ts";
import { type Finding, loss, note } from "./finding.ts";
import type { Judgement } from "./judgement.ts";
import { positionAt } from "./readEntries.ts";
import { keptEnd, type Scan, scanLog } from "./scan.ts";
import { decodeSeen } from "./seenRecord.ts";
import type { Position, StateRecord } from "./stateRecord.ts";

export type OpenJudgement = Extract<Judgement, { kind: "open" }>;

export interface Recovery {
  /** `recovering` means that the node is initialized, but its log ends before the recovery target. */
  readonly outcome: "unborn" | "lost" | "mute" | "voter";
  readonly record: StateRecord;
  readonly birth: Birth | undefined;
  /** The position before the first retained entry. */
  readonly boundary: Position;
  readonly scan: Scan;
  /** Entries after this one are removed. */
  readonly keepTo: Index;
  readonly floor: Floor | undefined;
  /** True if the store contains data that is not part of the retained log. */
  readonly cleanUp: boolean;
  /** At most two snapshots, newest first. */
  readonly snapshots: readonly StoredSnapshot[];
  /** The names of the snapshot files to delete. */
  readonly leftovers: readonly string[];
  readonly seen: Map<MemberId, Seen>;
  readonly findings: readonly Finding[];
}

export interface Sources {
  readonly batches: BatchStore;
  readonly snapshots: SnapshotFiles;
}

export async function planRecovery(
  { batches, snapshots }: Sources,
  evidence: Evidence,
  judgement: OpenJudgement,
): Promise<Recovery> {
  const { record } = judgement;
  const { membership, last } = record;
  const scan = await scanLog(batches, record.boundary, last);
  const born = membership !== undefined;
  const birth = born && evidence.birth ? decodeBirth(evidence.birth, membership.genesis) : undefined;
  const faulty = scan.fault !== undefined;
  const lost = born && birth === undefined;
  const verifiedTo = faulty ? keptEnd(scan, last.index, last.term, record.boundary) : last.index;
  const found = await findSnapshots(snapshots, membership);
  const base = await chooseBase(snapshots, {
    record,
    scan,
    keepTo: verifiedTo,
    found,
    positionAt: (index) => positionAt(batches, scan.tail, index),
  });
  const floor = faulty || lost || base.stateIsGone ? raisedFloor(record.floor, record) : record.floor;
  const seen = decodeSeen(evidence.seen, record.seen);
  const kept = new Set(base.kept.map(({ name }) => name));
  return {
    outcome: !born ? "unborn" : lost ? "lost" : isMute(base, floor) ? "mute" : "voter",
    record,
    birth,
    boundary: base.boundary,
    scan: base.scan,
    keepTo: base.keepTo,
    floor,
    cleanUp: faulty || base.scan.surplus || (!born && evidence.birth !== undefined),
    snapshots: base.kept,
    leftovers: found.names.filter((name) => !kept.has(name)),
    seen: seen ?? new Map<MemberId, Seen>(),
    findings: [
      ...batchFindings(evidence, judgement),
      ...logFindings(scan, record, base),
      ...base.findings,
      ...(lost ? [loss("the bootstrap record is missing or corrupt")] : []),
      ...(seen === undefined ? [loss("the peer watermarks were lost and will be collected again")] : []),
    ],
  };
}

function isMute({ scan, keepTo, boundary }: Base, floor: Floor | undefined): boolean {
  return floor !== undefined && !reachesFloor(floor, keepTo, termAt(scan, keepTo, boundary.term));
}

/** The term of a scanned entry. */
export function termAt(scan: Scan, index: Index, boundaryTerm: Term): Term {
  return scan.termRuns.findLast((run) => run.firstIndex <= index)?.term ?? boundaryTerm;
}

function batchFindings(evidence: Evidence, { record, lostBatches, unwitnessed }: OpenJudgement): Finding[] {
  const findings: Finding[] = [];
  const torn = evidence.slots?.indexOf(undefined) ?? -1;
  if (torn >= 0) {
    findings.push(note(`slot ${torn} of the superblock was torn; write ${record.k} is complete in the database`));
  } else if (unwitnessed) {
    findings.push(note(`the node stopped before write ${record.k} reached the superblock; the write is kept`));
  }
  if (lostBatches > 0 && evidence.database === undefined) {
    findings.push(loss(`the database has no state record, but the superblock is at write ${record.k}`));
  } else if (lostBatches > 0) {
    findings.push(
      loss(`the database lost its last writes (${lostBatches}); the superblock is at write ${record.k}`),
    );
  }
  return findings;
}

function logFindings({ fault, surplus }: Scan, { boundary, last }: StateRecord, base: Base): Finding[] {
  if (fault !== undefined) {
    const first = boundary.index + 1;
    return [
      base.keepTo > base.boundary.index || base.boundary.index === boundary.index
        ? loss(`${fault}; the log had entries ${first} to ${last.index}, and those after ${base.keepTo} cannot be trusted`)
        : loss(`${fault}; the log restarts from the intact snapshot at entry ${base.boundary.index}`),
    ];
  }
  if (surplus) return [loss("truncated entries have reappeared after the end of the log")];
  return [];
}

/** Describes how the node starts. */
export function outcomeSentence(recovery: Recovery): string {
  const { outcome, floor, record } = recovery;
  switch (outcome) {
    case "voter":
      return "The node starts as a voter with all acknowledged data.";
    case "unborn":
      return "The node starts uninitialized, because it has not joined a cluster yet.";
    case "lost":
      return (
        `The node is a member of cluster ${record.membership?.clusterId}. It cannot vote until it has ` + "recovered its bootstrap record and log from its peers. No action is needed."
      );
    case "mute":
      return (
        `The node cannot vote until it has recovered its log up to entry ` + `${floor?.lastIndex} from the leader. No action is needed.`
      );
  }
}
