/** Checks a data directory without starting a node. `quorate doctor` prints the report. */

import { copyFile, mkdir, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { errorCode, invalidArgument, QuorateError } from "@quorate/base";
import {
  type Identity,
  type MemberId,
  type NodeId,
  nodeIdOf,
  type RecoveryTarget,
  type SnapshotFiles,
} from "@quorate/raft";
import { withAppends } from "../log/journal.ts";
import type { Ranges } from "../log/read.ts";
import {
  decideRecovery,
  type RecoveryDecision,
  readStoredState,
  type StoredState,
} from "../recovery/decide.ts";
import { type Finding, outcomeMessage, planRecovery, type RecoveryPlan } from "../recovery/plan.ts";
import { isIntact } from "../snapshots/format.ts";
import type { StateRecord } from "../stateRecord.ts";
import { DiskSlotFile, filesIn, RetainedSnapshotFiles, readIfPresent } from "./files.ts";
import { assertCurrentLayout, type Layout, layoutOf, readIdentity } from "./layout.ts";
import { corruptionMessage, isCorruption, openLevelBatchStore } from "./levelBatchStore.ts";
import { holderOf } from "./lock.ts";
import { assertNoPartialRestore, hasStagedData, isData } from "./staging.ts";

/** The state in which a node would start. `refused` means that the node would not start. */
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

export interface Inspection {
  readonly directory: string;
  readonly pid: number | undefined;
  readonly identity: Identity | undefined;
  readonly stored: StoredState | undefined;
  readonly decision: RecoveryDecision;
  readonly plan: RecoveryPlan | undefined;
  readonly snapshots: readonly SnapshotReport[];
}

function reportOf(inspection: Inspection): Report {
  const { directory, pid, identity, stored, decision, plan, snapshots } = inspection;
  const record = decision.kind === "open" ? decision.record : stored && highest(stored);
  const slots = stored?.slots;
  return {
    directory,
    pid,
    identity,
    clusterId: record?.membership?.clusterId,
    bootCount: record?.bootCount,
    sequence: {
      database: stored?.database?.sequence,
      slots: slots && [slots[0]?.sequence, slots[1]?.sequence],
      journal: decision.kind === "open" ? decision.appends.map(({ sequence }) => sequence) : [],
    },
    term: record?.term,
    vote: record?.vote,
    recoveryTarget: plan?.recoveryTarget ?? record?.recoveryTarget,
    log: plan && logReport(plan),
    snapshots,
    startupOutcome: startupOutcomeOf(decision, plan),
    verdict: verdictOf(decision, plan),
    findings: (plan?.findings ?? []).map(formatFinding),
  };
}

/** Returns the report for a directory whose database cannot be read. */
function refusalReport(
  directory: string,
  pid: number | undefined,
  identity: Identity | undefined,
  reason: string,
): Report {
  const decision: RecoveryDecision = { kind: "refuse", code: "DATA_LOST", reason };
  return reportOf({
    directory,
    pid,
    identity,
    stored: undefined,
    decision,
    plan: undefined,
    snapshots: [],
  });
}

function highest({ database, slots }: StoredState): StateRecord | undefined {
  const records = [database, slots?.[0], slots?.[1]].filter((record) => record !== undefined);
  return records.sort((one, other) => other.sequence - one.sequence)[0];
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

function startupOutcomeOf(decision: RecoveryDecision, plan: RecoveryPlan | undefined): StartupOutcome {
  if (decision.kind === "refuse") return "refused";
  if (plan?.record.rollbackReport !== undefined) return "suspended";
  return decision.kind === "create" || plan === undefined ? "new" : plan.outcome;
}

function verdictOf(decision: RecoveryDecision, plan: RecoveryPlan | undefined): string {
  if (decision.kind === "refuse") return `The node would refuse to start. ${decision.reason}`;
  if (plan === undefined)
    return "The directory has no data. The node starts as a new node that belongs to no cluster.";
  const reporters = plan.record.rollbackReport?.reporters.join(" and ");
  if (reporters === undefined) return outcomeMessage(plan);
  return `The node would not vote or replicate, because ${reporters} reported that this directory is an older copy.`;
}

function formatFinding({ text }: Finding): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}

/** The maximum number of attempts to copy the database. A copy can fail if a running node changes the files. */
const copyAttempts = 10;

/**
 * Reports the contents of a data directory and predicts how a node would start on it. Changes nothing.
 *
 * Opening a LevelDB database modifies its files, so this function opens a copy. The system's temporary directory must
 * have enough space for that copy. The directory can be inspected while its node is running. This function copies the
 * superblock before the database. In the opposite order, a concurrent write could make the copied superblock newer than
 * the copied database, which would look like a lost batch.
 *
 * Rejects with `INVALID_ARGUMENT` if the directory is empty or missing, and with `WRONG_DIRECTORY` if the directory's
 * format is unsupported or a restore was interrupted. For `supportedVersion`, see `openDirectory`.
 */
export async function inspectDirectory(directory: string, supportedVersion?: number): Promise<Report> {
  return withCopy(directory, supportedVersion, async ({ report }) => report);
}

/** A directory as it was at one moment. */
export interface DirectoryCopy {
  readonly report: Report;
  /** Undefined if the directory has no data that a rebuild could use. */
  readonly data?: {
    readonly plan: RecoveryPlan;
    readonly batches: Ranges;
    readonly snapshots: SnapshotFiles;
  };
}

/** Inspects a directory as `inspectDirectory` does, and keeps the copy readable until `use` settles. */
export async function withCopy<Result>(
  directory: string,
  supportedVersion: number | undefined,
  use: (copy: DirectoryCopy) => Promise<Result>,
): Promise<Result> {
  const layout = layoutOf(resolve(directory));
  const names = await filesIn(layout.directory);
  if (hasStagedData(names)) {
    throw new QuorateError(
      "WRONG_DIRECTORY",
      `A restore or rebuild of ${layout.directory} was interrupted after it wrote all data. Start the node to complete it.`,
    );
  }
  await assertNoPartialRestore(layout);
  await assertCurrentLayout(layout);
  if (!names.some(isData)) throw invalidArgument(`${layout.directory} is empty or does not exist.`);
  const pid = await holderOf(layout);
  const identity = await readIdentity(layout.identity, supportedVersion);
  for (let attempt = 1; ; attempt += 1) {
    // `pid` does not show a node in another container, so look for changes instead.
    const before = await changeMarker(layout);
    const hasChanged = async (): Promise<boolean> => (await changeMarker(layout)) !== before;
    const mayRetry = async (): Promise<boolean> => attempt < copyAttempts && hasChanged();
    const cleanUps: CleanUp[] = [];
    try {
      const copy = await openCopy(layout, pid, identity, hasChanged, cleanUps).catch(
        async (error: unknown) => {
          if (errorCode(error) === "ENOENT" && (await mayRetry())) return undefined;
          if (!isCorruption(error)) throw error;
          return {
            report: refusalReport(layout.directory, pid, identity, corruptionMessage(layout.log, error)),
          };
        },
      );
      if (copy !== undefined && (isComplete(copy) || !(await mayRetry()))) return await use(copy);
    } finally {
      for (const cleanUp of cleanUps.reverse()) await cleanUp();
    }
  }
}

type CleanUp = () => Promise<void>;

/** Returns a value that changes with each write, compaction and snapshot. */
async function changeMarker({ superblock, log, snapshots }: Layout): Promise<string> {
  const slots = (await readIfPresent(superblock))?.toString("latin1");
  return [slots, await filesIn(log), await filesIn(snapshots)].join();
}

function isComplete({ data }: DirectoryCopy): boolean {
  return data?.plan.findings.every(({ kind }) => kind === "note") ?? false;
}

async function openCopy(
  layout: Layout,
  pid: number | undefined,
  identity: Identity | undefined,
  hasChanged: () => Promise<boolean>,
  cleanUps: CleanUp[],
): Promise<DirectoryCopy> {
  const copy = layoutOf(await mkdtemp(join(tmpdir(), "quorate-doctor-")));
  cleanUps.push(() => rm(copy.directory, { recursive: true }));
  const snapshots = new RetainedSnapshotFiles(layout.snapshots);
  cleanUps.push(() => snapshots.close());
  await snapshots.retain();
  await copyInto(layout, copy);
  const isLiveCopy = await hasChanged();
  const batches = await openLevelBatchStore(copy.log);
  cleanUps.push(() => batches.close());
  const stored = await readStoredState(batches, new DiskSlotFile(copy.superblock));
  const decision = decideRecovery(stored, nameOf(identity, stored), {
    mayCreate: stored.slots === undefined,
    isLiveCopy,
  });
  const found = { directory: layout.directory, pid, identity, stored, decision };
  const usable = decision.kind === "refuse" ? decision.remains : decision;
  if (usable?.kind !== "open") return { report: reportOf({ ...found, plan: undefined, snapshots: [] }) };
  const plan = await planRecovery({ batches, snapshots }, stored, usable);
  return {
    report: reportOf({ ...found, plan, snapshots: await snapshotReports(snapshots, plan) }),
    data: { plan, snapshots, batches: withAppends(batches, usable.appends) },
  };
}

/** Verifies the older snapshot too, because the node uses it if the newer snapshot is corrupt. */
async function snapshotReports(files: SnapshotFiles, plan: RecoveryPlan): Promise<readonly SnapshotReport[]> {
  const reports: SnapshotReport[] = [];
  for (const snapshot of plan.snapshots) {
    const { lastIncluded, bytes } = snapshot.header;
    reports.push({ ...lastIncluded, bytes, intact: await isIntact(files, snapshot) });
  }
  return reports;
}

async function copyInto(from: Layout, to: Layout): Promise<void> {
  await mkdir(to.log);
  const names = await filesIn(from.directory);
  if (names.includes("superblock")) await copyFile(from.superblock, to.superblock);
  // Copy the manifest first, so that the tables in it are complete. The newest files follow, because LevelDB replaces
  // them soonest.
  for (const name of (await filesIn(from.log)).toSorted().reverse()) {
    if (name !== "LOCK") await copyFile(join(from.log, name), join(to.log, name));
  }
}

/**
 * Returns the directory's node id from the identity file, the superblock or the database, whichever is the first that
 * can be read.
 */
function nameOf(identity: Identity | undefined, { database, slots }: StoredState): NodeId {
  const record = slots?.[0] ?? slots?.[1] ?? database;
  return identity?.nodeId ?? (record === undefined ? ("unknown" as NodeId) : nodeIdOf(record.member));
}
