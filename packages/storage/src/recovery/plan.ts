/**
 * The second stage of crash recovery. It chooses which entries and snapshots to keep. It also determines the recovery
 * target and the state in which the node starts. This stage writes nothing, so `inspectDirectory` can use it too.
 */
import {
  asIndex,
  asTerm,
  type BootstrapRecord,
  continuesFromLog,
  type Index,
  type MemberId,
  type PeerWatermark,
  type RecoveryTarget,
  reachesRecoveryTarget,
  type Term,
} from "@quorate/raft";
import { withAppends } from "../log/journal.ts";
import { keptEnd, pointAt, type Ranges, type Scan, scanLog } from "../log/read.ts";
import { decodeBootstrap, decodeWatermarks } from "../log/records.ts";
import { Tail } from "../log/tail.ts";
import {
  type FoundSnapshots,
  findSnapshots,
  isIntact,
  type SnapshotSource,
  type StoredSnapshot,
} from "../snapshots/format.ts";
import { isOwnFile } from "../snapshots/snapshotStore.ts";
import { type LogPoint, origin, type StateRecord } from "../stateRecord.ts";
import type { OpenDecision, StoredState } from "./decide.ts";

export interface RecoveryPlan {
  /** `recovering` means that the node is initialized, but its log ends before the recovery target. */
  readonly outcome: "uninitialized" | "metadataLost" | "recovering" | "voter";
  readonly record: StateRecord;
  readonly bootstrap: BootstrapRecord | undefined;
  /** The point before the first retained entry. */
  readonly lastIncluded: LogPoint;
  readonly scan: Scan;
  /** The index of the last entry to keep. Later entries are removed. */
  readonly keepTo: Index;
  readonly recoveryTarget: RecoveryTarget | undefined;
  /** True if the store contains data that is not part of the retained log. */
  readonly cleanUp: boolean;
  /** The snapshots to keep: at most two, newest first. */
  readonly snapshots: readonly StoredSnapshot[];
  /** The names of the snapshot files to delete. */
  readonly leftovers: readonly string[];
  readonly peerWatermarks: Map<MemberId, PeerWatermark>;
  readonly findings: readonly Finding[];
}

export interface Sources {
  readonly batches: Ranges;
  readonly snapshots: SnapshotSource;
  /** What is known to be wrong with the files beneath `batches`. */
  readonly damage?: readonly Finding[];
  /**
   * Returns the last entry that the state machine has stored by itself. If the machine can continue from the log, the
   * snapshot is not read. A follower that receives the snapshot later verifies it.
   */
  readonly storedIndex?: (() => Promise<Index | undefined>) | undefined;
}

export async function planRecovery(
  { batches: database, snapshots, damage = [], storedIndex }: Sources,
  stored: StoredState,
  decision: OpenDecision,
): Promise<RecoveryPlan> {
  const { record, appends } = decision;
  const batches = withAppends(database, appends);
  const { membership, last } = record;
  const scan = await scanLog(batches, record.lastIncluded, last);
  const initialized = membership !== undefined;
  const bootstrap =
    initialized && stored.bootstrap ? decodeBootstrap(stored.bootstrap, membership.genesis) : undefined;
  const lost = initialized && bootstrap === undefined;
  const found = await findSnapshots(snapshots, membership);
  const base = await chooseBase(snapshots, {
    record,
    batches,
    scan,
    keepTo: trustedEnd(scan, record.lastIncluded, last),
    found,
    needsSnapshot:
      scan.fault !== undefined ||
      record.isRestoring ||
      !continuesFromLog(await storedIndex?.(), record.lastIncluded),
  });
  const faulty = base.scan.fault !== undefined;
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
    leftovers: found.names.filter((name) => isOwnFile(name) && !kept.has(name)),
    peerWatermarks: watermarks ?? new Map<MemberId, PeerWatermark>(),
    findings: [
      ...damage,
      ...batchFindings(stored, decision),
      ...journalFindings(stored, decision),
      ...logFindings(scan, record, base),
      ...base.findings,
      ...(lost ? [loss("the bootstrap record is missing or corrupt")] : []),
      ...(watermarks === undefined
        ? [loss("the counters that detect rolled-back peers were lost and will be collected again")]
        : []),
    ],
  };
}

function trustedEnd(scan: Scan, start: LogPoint, last: LogPoint): Index {
  return scan.fault === undefined ? last.index : keptEnd(scan, last.index, last.term, start);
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
function termAt(scan: Scan, index: Index, lastIncludedTerm: Term): Term {
  return scan.termRuns.findLast((run) => run.firstIndex <= index)?.term ?? lastIncludedTerm;
}

function batchFindings(
  stored: StoredState,
  { checkpoint: record, lostBatches, isSuperblockBehind }: OpenDecision,
): Finding[] {
  const findings: Finding[] = [];
  const torn = stored.slots?.indexOf(undefined) ?? -1;
  if (torn >= 0) {
    findings.push(
      note(`slot ${torn} of the superblock was torn; write ${record.sequence} is complete in the database`),
    );
  } else if (isSuperblockBehind) {
    findings.push(
      note(
        `write ${record.sequence} has not reached the superblock, as is normal while a node runs or after a crash`,
      ),
    );
  }
  if (lostBatches > 0 && stored.database === undefined) {
    findings.push(
      loss(`the database has no state record, but the superblock file is at write ${record.sequence}`),
    );
  } else if (lostBatches > 0) {
    findings.push(
      loss(
        `the database lost ${lostBatches} of its latest writes; the superblock file is at write ${record.sequence}`,
      ),
    );
  }
  return findings;
}

function journalFindings({ journal }: StoredState, { checkpoint, appends, record }: OpenDecision): Finding[] {
  const findings: Finding[] = [];
  const replayedTo = Math.max(appends.at(-1)?.sequence ?? 0, checkpoint.sequence);
  if (journal.corruptSlots.length > 0) {
    findings.push(note(`the journal has torn or corrupt slots (${journal.corruptSlots.join(", ")})`));
  }
  if (appends.length > 0) {
    findings.push(
      note("the last entries are in the journal, as is normal while a node runs or after a crash"),
    );
  }
  if (replayedTo < record.sequence) {
    findings.push(loss(`the journal lost both copies of write ${replayedTo + 1}`));
  }
  return findings;
}

function logFindings(whole: Scan, { lastIncluded, last }: StateRecord, base: LogBase): Finding[] {
  const findings: Finding[] = [];
  const start = base.lastIncluded.index;
  if (start > lastIncluded.index) {
    findings.push(loss(`${whole.fault}; the log restarts from the intact snapshot at entry ${start}`));
  }
  if (base.scan.fault !== undefined) {
    const had = `the log had entries ${lastIncluded.index + 1} to ${last.index}`;
    findings.push(loss(`${base.scan.fault}; ${had}, and those after ${base.keepTo} cannot be trusted`));
  } else if (whole.surplus) findings.push(loss("truncated entries have reappeared after the end of the log"));
  return findings;
}

export interface LogBase {
  readonly lastIncluded: LogPoint;
  /** The scan of the retained log, starting after `lastIncluded`. */
  readonly scan: Scan;
  /** The index of the last entry to keep. Later entries are removed. */
  readonly keepTo: Index;
  /** At most two snapshots, newest first. The newest has been verified, if the state machine needs it. */
  readonly kept: readonly StoredSnapshot[];
  /**
   * True if no snapshot covers the compacted entries. In that case, the state machine cannot be rebuilt, so the
   * remaining entries are unusable.
   */
  readonly isStateLost: boolean;
  readonly findings: readonly Finding[];
}

export interface BaseCandidates {
  readonly record: StateRecord;
  readonly batches: Ranges;
  readonly scan: Scan;
  /** The end of the verified part of the log. */
  readonly keepTo: Index;
  readonly found: FoundSnapshots;
  readonly needsSnapshot: boolean;
}

/**
 * Chooses the start of the retained log, and the snapshots that go with it.
 *
 * - A snapshot beyond the end of the log was never installed. A snapshot before `lastIncluded` is obsolete.
 * - A snapshot within the log is valid if its chain value matches the log.
 * - If an intact snapshot extends beyond the verified part of the log, the log restarts from that snapshot, with
 *   the entries that chain to it. This is safe, because a snapshot contains only committed data.
 * - If the log was compacted and no snapshot is intact, the node must recover everything from the leader.
 */
async function chooseBase(files: SnapshotSource, candidates: BaseCandidates): Promise<LogBase> {
  const { record, scan, keepTo } = candidates;
  const { lastIncluded } = record;
  const { kept, findings } = await usableSnapshots(files, candidates);
  const newest = kept[0];
  if (newest === undefined && lastIncluded.index > 0) {
    const start: LogPoint = { ...origin, chain: record.membership?.genesis ?? 0 };
    const gone = loss(`no intact snapshot is left, and the log begins after entry ${lastIncluded.index}`);
    return { ...emptyLogAt(start, scan), kept, isStateLost: true, findings: [...findings, gone] };
  }
  if (newest !== undefined && newest.header.lastIncluded.index > keepTo) {
    const { header } = newest;
    const start: LogPoint = { ...header.lastIncluded, chain: header.chain };
    const rest = await scanLog(candidates.batches, start, record.last);
    const log = { lastIncluded: start, scan: rest, keepTo: trustedEnd(rest, start, record.last) };
    return { ...log, kept: [newest], isStateLost: false, findings };
  }
  return { lastIncluded, scan, keepTo, kept, isStateLost: false, findings };
}

/** Returns an empty log at `start`. */
function emptyLogAt(start: LogPoint, { fault }: Scan): Pick<LogBase, "lastIncluded" | "scan" | "keepTo"> {
  const scan: Scan = {
    tail: new Tail(start),
    recordEnds: [],
    termRuns: [],
    configurations: [],
    fault,
    surplus: true,
  };
  return { lastIncluded: start, scan, keepTo: start.index };
}

/** Selects the newest intact snapshot and its predecessor. */
async function usableSnapshots(
  files: SnapshotSource,
  candidates: BaseCandidates,
): Promise<{ readonly kept: readonly StoredSnapshot[]; readonly findings: readonly Finding[] }> {
  const kept: StoredSnapshot[] = [];
  const findings: Finding[] = [];
  for (const name of candidates.found.unusable) findings.push(loss(`${name} is not a usable snapshot`));
  for (const snapshot of candidates.found.complete) {
    if (kept.length === 2) break;
    if (!(await matchesLog(snapshot, candidates))) continue;
    const isNeeded = kept.length === 0 && candidates.needsSnapshot;
    if (!isNeeded || (await isIntact(files, snapshot))) kept.push(snapshot);
    else findings.push(loss(`the snapshot at entry ${snapshot.header.lastIncluded.index} is corrupt`));
  }
  return { kept, findings };
}

async function matchesLog({ header }: StoredSnapshot, candidates: BaseCandidates): Promise<boolean> {
  const { record, batches, scan, keepTo } = candidates;
  const { index, term } = header.lastIncluded;
  if (index < record.lastIncluded.index || index > record.last.index) return false;
  if (index > keepTo) return true;
  const point =
    index === record.lastIncluded.index ? record.lastIncluded : await pointAt(batches, scan.tail, index);
  return point?.term === term && point.chain === header.chain;
}

/** Returns a recovery target that covers both the previous target and the end of the lost log. */
function raiseRecoveryTarget(
  recoveryTarget: RecoveryTarget | undefined,
  { last }: StateRecord,
): RecoveryTarget {
  if (recoveryTarget === undefined) return { lastIndex: last.index, lastTerm: last.term };
  return {
    lastIndex: asIndex(Math.max(last.index, recoveryTarget.lastIndex)),
    lastTerm: asTerm(Math.max(last.term, recoveryTarget.lastTerm)),
  };
}

/** A difference from the state after a clean shutdown. */
export interface Finding {
  /** `loss`: stored data is missing or corrupt. `note`: a harmless result of a crash. */
  readonly kind: "loss" | "note";
  /** A lowercase clause without a final period. */
  readonly text: string;
}

export function loss(text: string): Finding {
  return { kind: "loss", text };
}

export function note(text: string): Finding {
  return { kind: "note", text };
}
