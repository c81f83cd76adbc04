import { asIndex, asTerm, type Floor, type Index, QuorateError, type SnapshotFiles } from "@quorate/raft";
import { type FoundSnapshots, isIntact, type StoredSnapshot } from "../snapshots/findSnapshots.ts";
import { type Finding, loss } from "./finding.ts";
import type { Scan } from "./scan.ts";
import { origin, type Position, type StateRecord } from "./stateRecord.ts";
import { Tail } from "./tail.ts";

export interface Base {
  readonly boundary: Position;
  /** The scan of the retained log, starting after `lastIncluded`. */
  readonly scan: Scan;
  /** Entries after this one are removed. */
  readonly keepTo: Index;
  /** At most two snapshots, newest first. The newest has been verified. */
  readonly kept: readonly StoredSnapshot[];
  /** True if no snapshot covers the compacted entries, which makes the whole log unusable. */
  readonly stateIsGone: boolean;
  readonly findings: readonly Finding[];
}

export interface Remains {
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
export async function chooseBase(files: SnapshotFiles, remains: Remains): Promise<Base> {
  const { record, scan, keepTo } = remains;
  const { boundary } = record;
  const { kept, findings } = await usable(files, remains);
  const newest = kept[0];
  if (newest === undefined && boundary.index > 0) {
    const start: Position = { ...origin, chain: record.membership?.genesis ?? 0 };
    const gone = loss(`no intact snapshot is left, and the log begins after entry ${boundary.index}`);
    return { ...anew(start, scan), kept, stateIsGone: true, findings: [...findings, gone] };
  }
  if (newest !== undefined && newest.header.boundary.index > keepTo) {
    const { header } = newest;
    const start: Position = { ...header.boundary, chain: header.chain };
    return { ...anew(start, scan), kept: [newest], stateIsGone: false, findings };
  }
  return { boundary, scan, keepTo, kept, stateIsGone: false, findings };
}

/** Returns an empty log at `start`. */
function anew(start: Position, { fault }: Scan): Pick<Base, "boundary" | "scan" | "keepTo"> {
  const scan: Scan = { tail: new Tail(start), termRuns: [], configurations: [], fault, surplus: true };
  return { boundary: start, scan, keepTo: start.index };
}

/** Selects the newest intact snapshot and its predecessor. */
async function usable(
  files: SnapshotFiles,
  remains: Remains,
): Promise<{ readonly kept: readonly StoredSnapshot[]; readonly findings: readonly Finding[] }> {
  const kept: StoredSnapshot[] = [];
  const findings: Finding[] = [];
  for (const name of remains.found.unusable) findings.push(loss(`${name} is not a usable snapshot`));
  for (const snapshot of remains.found.whole) {
    if (kept.length === 2) break;
    if (!(await fits(snapshot, remains))) continue;
    const damage = kept.length > 0 ? undefined : await damageOf(files, snapshot);
    if (damage === undefined) kept.push(snapshot);
    else findings.push(loss(`the snapshot at entry ${snapshot.header.boundary.index} ${damage}`));
  }
  return { kept, findings };
}

async function fits({ header }: StoredSnapshot, remains: Remains): Promise<boolean> {
  const { record, keepTo } = remains;
  const { index, term } = header.boundary;
  if (index < record.boundary.index || index > record.last.index) return false;
  if (index > keepTo) return true;
  const position = index === record.boundary.index ? record.boundary : await remains.positionAt(index);
  return position?.term === term && position.chain === header.chain;
}

/** Describes the problem with a snapshot, or returns undefined. An unreadable file counts as corrupt. */
async function damageOf(files: SnapshotFiles, snapshot: StoredSnapshot): Promise<string | undefined> {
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
export function raisedFloor(floor: Floor | undefined, { last }: StateRecord): Floor {
  if (floor === undefined) return { lastIndex: last.index, lastTerm: last.term };
  return {
    lastIndex: asIndex(Math.max(last.index, floor.lastIndex)),
    lastTerm: asTerm(Math.max(last.term, floor.lastTerm)),
  };
}
