import { copyFile, mkdir, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { type Identity, type NodeId, nodeIdOf, QuorateError, type SnapshotFiles } from "@quorate/raft";
import { corruptionMessage, isCorruption, openLevelBatchStore } from "../level/levelBatchStore.ts";
import { readStoredState, type StoredState } from "../log/evidence.ts";
import { decideRecovery } from "../log/judgement.ts";
import { planRecovery, type RecoveryPlan } from "../log/recovery.ts";
import { isIntact } from "../snapshots/findSnapshots.ts";
import { holderOf } from "./directoryLock.ts";
import { DiskSlotFile } from "./diskSlotFile.ts";
import { DiskSnapshotFiles } from "./diskSnapshotFiles.ts";
import { codeOf } from "./durableFiles.ts";
import { readIdentity } from "./identityFile.ts";
import { assertCurrentLayout, filesIn, type Layout, layoutOf } from "./layout.ts";
import { type Report, refusalReport, reportOf, type SnapshotReport } from "./report.ts";
import { assertNoPartialRestore, hasStagedData, isData } from "./staging.ts";

/** A running node may change the database during the copy, so the copy is retried. */
const copyAttempts = 5;

/**
 * Reports the contents of a data directory and predicts how a node would start on it. Changes nothing.
 *
 * LevelDB writes to a database when it opens it, so this opens a copy in the system's temporary directory,
 * which must have enough space. The node may be running: the superblock is copied first, so the copy of the
 * database is never older than the copy of the superblock.
 *
 * Rejects with `INVALID_ARGUMENT` if the directory is empty or missing, and with `WRONG_DIRECTORY` if its
 * format is unsupported or a restore was interrupted.
 */
export async function inspectDirectory(directory: string): Promise<Report> {
  const layout = layoutOf(resolve(directory));
  const names = await filesIn(layout.directory);
  if (hasStagedData(names)) {
    throw new QuorateError(
      "WRONG_DIRECTORY",
      `A restore or recovery of ${layout.directory} was interrupted after it wrote all data. Start the node to complete it.`,
    );
  }
  await assertNoPartialRestore(layout);
  await assertCurrentLayout(layout);
  if (!names.some(isData)) {
    throw new QuorateError("INVALID_ARGUMENT", `${layout.directory} is empty or does not exist.`);
  }
  const pid = await holderOf(layout);
  const identity = await readIdentity(layout.identity);
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await inspectCopy(layout, pid, identity);
    } catch (error) {
      const moved = codeOf(error) === "ENOENT" || isCorruption(error);
      if (moved && pid !== undefined && attempt < copyAttempts) continue;
      if (!isCorruption(error)) throw error;
      return refusalReport(layout.directory, pid, identity, corruptionMessage(layout.log, error));
    }
  }
}

async function inspectCopy(
  layout: Layout,
  pid: number | undefined,
  identity: Identity | undefined,
): Promise<Report> {
  const temporary = await mkdtemp(join(tmpdir(), "quorate-doctor-"));
  try {
    const copy = layoutOf(temporary);
    await copyInto(layout, copy);
    const batches = await openLevelBatchStore(copy.log);
    const snapshots = new DiskSnapshotFiles(layout.snapshots);
    try {
      const stored = await readStoredState(batches, new DiskSlotFile(copy.superblock));
      const decision = decideRecovery(stored, nameOf(identity, stored), stored.slots === undefined);
      const plan =
        decision.kind === "open" ? await planRecovery({ batches, snapshots }, stored, decision) : undefined;
      const reports = await snapshotReports(snapshots, plan);
      const { directory } = layout;
      return reportOf({ directory, pid, identity, stored, decision, plan, snapshots: reports });
    } finally {
      await batches.close();
    }
  } finally {
    await rm(temporary, { recursive: true });
  }
}

/** Verifies the older snapshot too, because it is the node's fallback. */
async function snapshotReports(
  files: SnapshotFiles,
  plan: RecoveryPlan | undefined,
): Promise<readonly SnapshotReport[]> {
  const reports: SnapshotReport[] = [];
  for (const snapshot of plan?.snapshots ?? []) {
    const { lastIncluded, bytes } = snapshot.header;
    reports.push({ ...lastIncluded, bytes, intact: await isIntact(files, snapshot) });
  }
  return reports;
}

async function copyInto(from: Layout, to: Layout): Promise<void> {
  await mkdir(to.log);
  const names = await filesIn(from.directory);
  if (names.includes("superblock")) await copyFile(from.superblock, to.superblock);
  for (const name of await filesIn(from.log)) {
    if (name !== "LOCK") await copyFile(join(from.log, name), join(to.log, name));
  }
}

/** Returns the directory's node id from the first source that is still readable. */
function nameOf(identity: Identity | undefined, { database, slots }: StoredState): NodeId {
  const record = slots?.[0] ?? slots?.[1] ?? database;
  return identity?.nodeId ?? (record === undefined ? ("unknown" as NodeId) : nodeIdOf(record.member));
}
