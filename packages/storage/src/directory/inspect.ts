/** Checks a data directory without starting a node. `quorate doctor` prints the report. */

import { resolve } from "node:path";
import { invalidArgument, QuorateError } from "@quorate/base";
import { type Identity, type MemberId, type NodeId, nodeIdOf, type RecoveryTarget } from "@quorate/raft";
import { readDatabase } from "../leveldb/database.ts";
import { slotsOf } from "../log/slots.ts";
import { newestRecord, readStoredState, type StoredState } from "../recovery/decide.ts";
import { type Finding, loss, type RecoveryPlan, type Sources } from "../recovery/plan.ts";
import { judgeStart, outcomeMessage, type Start } from "../recovery/verdict.ts";
import { isIntact } from "../snapshots/format.ts";
import { filesIn, spaceOf } from "./files.ts";
import { isNew, type Layout, layoutOf, readIdentity } from "./layout.ts";
import { holderOf } from "./lock.ts";
import { readObstacle, writeObstacle } from "./obstacles.ts";
import { damageOf } from "./openDatabase.ts";
import { SalvagedFiles } from "./openFiles.ts";
import { assertNoPartialRestore, hasStagedData, isData } from "./staging.ts";

/** The state in which a node would start. `refused` means that the start would fail, or may lack space. */
export type StartupOutcome =
  | "voter"
  | "recovering"
  | "metadataLost"
  | "uninitialized"
  | "new"
  | "suspended"
  | "refused";

export interface Report {
  readonly directory: string;
  /** The process that has the directory open, if any. */
  readonly pid: number | undefined;
  readonly identity: Identity | undefined;
  readonly clusterId: string | undefined;
  /** The number of times that the directory has been opened. */
  readonly bootCount: number | undefined;
  /**
   * The sequence number of the latest write in the database and in each superblock slot. Undefined if the record is
   * missing or corrupt.
   */
  readonly sequence: {
    readonly database: number | undefined;
    readonly slots: readonly [number | undefined, number | undefined] | undefined;
    /** The small appends that the journal holds, and that the database does not have yet. */
    readonly journal: readonly number[];
  };
  readonly term: number | undefined;
  readonly vote: MemberId | undefined;
  readonly recoveryTarget: RecoveryTarget | undefined;
  readonly log: LogReport | undefined;
  /** The snapshots that the node would keep, newest first. */
  readonly snapshots: readonly SnapshotReport[];
  /** The space on the volume that a node can still use. */
  readonly freeBytes: number;
  readonly startupOutcome: StartupOutcome;
  /** A description of the startup outcome. */
  readonly verdict: string;
  /** A description of each way in which the directory differs from one that was shut down cleanly. */
  readonly findings: readonly string[];
}

export interface SnapshotReport {
  /** The index of the last entry that the snapshot includes. */
  readonly index: number;
  readonly term: number;
  /** The size of the content. */
  readonly bytes: number;
  /** True if the content matches its checksum. */
  readonly intact: boolean;
}

export interface LogReport {
  readonly firstIndex: number;
  /** The last index according to the state record. */
  readonly lastIndex: number;
  /**
   * Every entry up to this index has a valid checksum. Each entry's checksum also covers the previous entry's checksum.
   */
  readonly verifiedTo: number;
  /**
   * The term at `verifiedTo`. When you compare the logs of several nodes, the log with the highest `verifiedTerm` is
   * the most recent.
   */
  readonly verifiedTerm: number;
  /** The first problem found in the log, such as "entry 7 is missing". */
  readonly fault: string | undefined;
}

/** The maximum number of attempts to read a directory. A running node can change the files meanwhile. */
const readAttempts = 10;

/**
 * Reports the contents of a data directory and predicts how a node would start on it. Changes nothing. The directory
 * can be inspected while its node is running. A block that stays unreadable counts as corrupt.
 *
 * Rejects with `INVALID_ARGUMENT` if the directory is empty or missing, and with `WRONG_DIRECTORY` if its format is
 * too old or a restore was interrupted. For `UNSUPPORTED_VERSION`, see `openDirectory`.
 */
export async function inspectDirectory(directory: string, supportedVersion?: number): Promise<Report> {
  return withInspection(directory, supportedVersion, async ({ report }) => report);
}

/** A directory as it was at one moment. */
export interface Inspection {
  readonly report: Report;
  /** Undefined if the directory is new, or if its state records cannot be trusted. */
  readonly start: Start | undefined;
  readonly stored: StoredState;
  readonly sources: Sources;
  /** What is missing or corrupt, as in `Report.findings`. */
  readonly damage: readonly string[];
}

/** Inspects a directory as `inspectDirectory` does, and keeps its files readable until `use` settles. */
export async function withInspection<Result>(
  directory: string,
  supportedVersion: number | undefined,
  use: (inspection: Inspection) => Promise<Result>,
): Promise<Result> {
  const layout = layoutOf(resolve(directory));
  const names = await filesIn(layout.directory);
  if (hasStagedData(names)) {
    throw new QuorateError(
      "WRONG_DIRECTORY",
      `A restore, rebuild or repair of ${layout.directory} was interrupted after it wrote all data. Start the node to complete it.`,
    );
  }
  await assertNoPartialRestore(layout);
  if (!names.some(isData)) throw invalidArgument(`${layout.directory} is empty or does not exist.`);
  for (let attempt = 1; ; attempt += 1) {
    const files = new SalvagedFiles();
    try {
      // A process id does not show a node in another container, so look for changes instead.
      const before = await changeMarker(layout, files);
      const hasChanged = async (): Promise<boolean> => (await changeMarker(layout, files)) !== before;
      const inspection = await inspect(layout, files, supportedVersion, hasChanged);
      const isWhole = inspection.start !== undefined && inspection.damage.length === 0;
      if (isWhole || attempt === readAttempts || !(await hasChanged())) return await use(inspection);
    } finally {
      await files.close();
    }
  }
}

/** Returns a value that changes with each write, compaction and snapshot. */
async function changeMarker({ superblock, log, snapshots }: Layout, files: SalvagedFiles): Promise<string> {
  const slots = (await files.readIfPresent(superblock))?.toString("latin1");
  return [slots, await filesIn(log), await filesIn(snapshots)].join();
}

async function inspect(
  layout: Layout,
  files: SalvagedFiles,
  supportedVersion: number | undefined,
  hasChanged: () => Promise<boolean>,
): Promise<Inspection> {
  const { directory } = layout;
  const identity = await readIdentity(layout.identity, supportedVersion, files.readIfPresent);
  const snapshots = await files.openSnapshots(layout.snapshots);
  // In the opposite order, a concurrent write could make the superblock newer than the database, which would look like
  // a lost batch.
  const superblock = await files.readIfPresent(layout.superblock);
  const database = await readDatabase(layout.log, files);
  const circumstances = { mayCreate: await isNew(layout), isLiveCopy: await hasChanged() };
  const stored = await readStoredState(database, superblock && slotsOf(superblock));
  const sources = { batches: database, snapshots, damage: damageOf(database) };
  const nodeId = nameOf(identity, stored);
  const verdict = await judgeStart(sources, stored, { nodeId, location: directory, ...circumstances });
  const { start } = verdict;
  // So far, this function has read exactly what a start reads.
  const refusal =
    readObstacle(directory, [...files.unreadable]) ??
    (verdict.kind === "refuse" ? verdict.reason : undefined);
  const obstacle = refusal ? `The node would not start. ${refusal}` : await writeObstacle(layout, database);
  const pid = await holderOf(layout, files.readIfPresent);
  const kept = start === undefined ? [] : await snapshotReports(sources, start.plan);
  const unreadable = Array.from(files.unreadable, (path) => loss(`a block of ${path} cannot be read`));
  const findings = [...unreadable, ...(start?.plan.findings ?? sources.damage)];
  const report: Report = {
    directory,
    pid,
    identity,
    ...contentOf(stored, start),
    snapshots: kept,
    freeBytes: (await spaceOf(directory)).freeBytes,
    ...outcomeOf(obstacle, start?.plan),
    findings: findings.map(formatFinding),
  };
  const damage = findings.filter(({ kind }) => kind === "loss").map(formatFinding);
  return { report, start, stored, sources, damage };
}

function contentOf(
  stored: StoredState,
  start: Start | undefined,
): Pick<Report, "clusterId" | "bootCount" | "sequence" | "term" | "vote" | "recoveryTarget" | "log"> {
  const record = start?.plan.record ?? newestRecord(stored);
  const { database, slots } = stored;
  return {
    clusterId: record?.membership?.clusterId,
    bootCount: record?.bootCount,
    sequence: {
      database: database?.sequence,
      slots: slots && [slots[0]?.sequence, slots[1]?.sequence],
      journal: start?.decision.appends.map(({ sequence }) => sequence) ?? [],
    },
    term: record?.term,
    vote: record?.vote,
    recoveryTarget: start?.plan.recoveryTarget ?? record?.recoveryTarget,
    log: start && logReport(start.plan),
  };
}

function logReport({ lastIncluded, scan, record }: RecoveryPlan): LogReport {
  return {
    firstIndex: lastIncluded.index + 1,
    lastIndex: record.last.index,
    verifiedTo: scan.tail.last.index,
    verifiedTerm: scan.tail.last.term,
    fault: scan.fault,
  };
}

function outcomeOf(
  obstacle: string | undefined,
  plan: RecoveryPlan | undefined,
): Pick<Report, "startupOutcome" | "verdict"> {
  if (obstacle !== undefined) return { startupOutcome: "refused", verdict: obstacle };
  if (plan === undefined) {
    const verdict = "The directory has no data. The node starts as a new node that belongs to no cluster.";
    return { startupOutcome: "new", verdict };
  }
  const reporters = plan.record.rollbackReport?.reporters.join(" and ");
  if (reporters === undefined) return { startupOutcome: plan.outcome, verdict: outcomeMessage(plan) };
  const verdict = `The node would not vote or replicate, because ${reporters} reported that this directory is an older copy.`;
  return { startupOutcome: "suspended", verdict };
}

function formatFinding({ text }: Finding): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}

/** Verifies the older snapshot too, because the node uses it if the newer snapshot is corrupt. */
async function snapshotReports(
  { snapshots }: Sources,
  plan: RecoveryPlan,
): Promise<readonly SnapshotReport[]> {
  const reports: SnapshotReport[] = [];
  for (const snapshot of plan.snapshots) {
    const { lastIncluded, bytes } = snapshot.header;
    reports.push({ ...lastIncluded, bytes, intact: await isIntact(snapshots, snapshot) });
  }
  return reports;
}

/** Returns the directory's node id from the identity file, or else from a state record. */
function nameOf(identity: Identity | undefined, stored: StoredState): NodeId {
  const record = newestRecord(stored);
  return identity?.nodeId ?? (record === undefined ? ("unknown" as NodeId) : nodeIdOf(record.member));
}
