import {
  asIndex,
  asTerm,
  type Index,
  QuorateError,
  type RecoveryTarget,
  type SnapshotFiles,
} from "@quorate/raft";
import { type FoundSnapshots, isIntact, type StoredSnapshot } from "../snapshots/findSnapshots.ts";
import { type Finding, loss } from "./finding.ts";
import type { Scan } from "./scan.ts";
import { origin, type Position, type StateRecord } from "./stateRecord.ts";
import { Tail } from "./tail.ts";

export interface LogBase {
  readonly lastIncluded: Position;
  /** The scan of the retained log, starting after `lastIncluded`. */
  readonly scan: Scan;
  /** Entries after this one are removed. */
  readonly keepTo: Index;
  /** At most two snapshots, newest first. The newest has been verified. */
  readonly kept: readonly StoredSnapshot[];
  /** True if no snapshot covers the compacted entries, which makes the whole log unusable. */
  readonly isStateLost: boolean;
  readonly findings: readonly Finding[];
}

export interface BaseCandidates {
  readonly record: StateRecord;
  readonly scan: Scan;
  /** The end of the verified part of the log. */
  readonly keepTo: Index;
  readonly found: FoundSnapshots;
  /** Returns undefined if the log does not contain the entry. */
  positionAt(index: Index): Promise<Position | undefined>;
}

/**
 * Chooses the start of the retained log, and the snapshots that go with it.
 *
 * - A snapshot beyond the end of the log was never installed. A snapshot before `lastIncluded` is obsolete.
 * - A snapshot within the log is valid if its chain value matches the log.
 * - If the log is corrupt before an intact snapshot, it restarts there. A snapshot contains only committed
 * data.
 * - If the log was compacted and no snapshot is intact, the node must recover everything from the leader.
 */
export async function chooseBase(files: SnapshotFiles, candidates: BaseCandidates): Promise<LogBase> {
  const { record, scan, keepTo } = candidates;
  const { lastIncluded } = record;
  const { kept, findings } = await usableSnapshots(files, candidates);
  const newest = kept[0];
  if (newest === undefined && lastIncluded.index > 0) {
    const start: Position = { ...origin, chain: record.membership?.genesis ?? 0 };
    const gone = loss(`no intact snapshot is left, and the log begins after entry ${lastIncluded.index}`);
    return { ...emptyLogAt(start, scan), kept, isStateLost: true, findings: [...findings, gone] };
  }
  if (newest !== undefined && newest.header.lastIncluded.index > keepTo) {
    const { header } = newest;
    const start: Position = { ...header.lastIncluded, chain: header.chain };
    return { ...emptyLogAt(start, scan), kept: [newest], isStateLost: false, findings };
  }
  return { lastIncluded, scan, keepTo, kept, isStateLost: false, findings };
}

/** Returns an empty log at `start`. */
function emptyLogAt(start: Position, { fault }: Scan): Pick<LogBase, "lastIncluded" | "scan" | "keepTo"> {
  const scan: Scan = { tail: new Tail(start), termRuns: [], configurations: [], fault, surplus: true };
  return { lastIncluded: start, scan, keepTo: start.index };
}

/** Selects the newest intact snapshot and its predecessor. */
async function usableSnapshots(
  files: SnapshotFiles,
  candidates: BaseCandidates,
): Promise<{ readonly kept: readonly StoredSnapshot[]; readonly findings: readonly Finding[] }> {
  const kept: StoredSnapshot[] = [];
  const findings: Finding[] = [];
  for (const name of candidates.found.unusable) findings.push(loss(`${name} is not a usable snapshot`));
  for (const snapshot of candidates.found.complete) {
    if (kept.length === 2) break;
    if (!(await matchesLog(snapshot, candidates))) continue;
    const damage = kept.length > 0 ? undefined : await corruptionOf(files, snapshot);
    if (damage === undefined) kept.push(snapshot);
    else findings.push(loss(`the snapshot at entry ${snapshot.header.lastIncluded.index} ${damage}`));
  }
  return { kept, findings };
}

async function matchesLog({ header }: StoredSnapshot, candidates: BaseCandidates): Promise<boolean> {
  const { record, keepTo } = candidates;
  const { index, term } = header.lastIncluded;
  if (index < record.lastIncluded.index || index > record.last.index) return false;
  if (index > keepTo) return true;
  const position =
    index === record.lastIncluded.index ? record.lastIncluded : await candidates.positionAt(index);
  return position?.term === term && position.chain === header.chain;
}

/** Describes the problem with a snapshot, or returns undefined. An unreadable file counts as corrupt. */
async function corruptionOf(files: SnapshotFiles, snapshot: StoredSnapshot): Promise<string | undefined> {
  try {
    return (await isIntact(files, snapshot)) ? undefined : "is corrupt";
  } catch (error) {
    // A running node may have removed the file. `inspectDirectory` retries on this error.
    const isGone = error instanceof Error && "code" in error && error.code === "ENOENT";
    if (error instanceof QuorateError || isGone) throw error;
    return `cannot be read (${error instanceof Error ? error.message : String(error)})`;
  }
}

/** Returns a recovery target that covers both the previous target and the end of the lost log. */
export function raiseRecoveryTarget(
  recoveryTarget: RecoveryTarget | undefined,
  { last }: StateRecord,
): RecoveryTarget {
  if (recoveryTarget === undefined) return { lastIndex: last.index, lastTerm: last.term };
  return {
    lastIndex: asIndex(Math.max(last.index, recoveryTarget.lastIndex)),
    lastTerm: asTerm(Math.max(last.term, recoveryTarget.lastTerm)),
  };
}
