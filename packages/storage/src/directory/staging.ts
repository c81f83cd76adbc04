/**
 * Atomically replaces the data in a directory. The directory itself is never renamed, because it may be a mount point.
 *
 * The new data is in a subdirectory whose name records the progress:
 *
 *   .staging      The new data is being written. The old data is unchanged.
 *   .staged       The new data is complete. The old data is being moved to the archive inside this subdirectory.
 *   .installing   The new data and the archive are being moved up into the data directory.
 *
 * The rename to `.staged` is the commit point. Every later step can safely be repeated after a crash, for the following
 * reason. Each step moves a file to or from a path inside the subdirectory, and each phase ends by renaming or removing
 * the subdirectory. Once a phase has ended, its paths no longer exist, so repeating one of its steps does nothing.
 */
import { rename, rm, rmdir } from "node:fs/promises";
import { basename, join, resolve } from "node:path";
import { QuorateError } from "@quorate/base";
import { createDirectory, filesIn, ignoreMissing, syncDirectory } from "./files.ts";
import { isNodeFile, type Layout } from "./layout.ts";
import { mountObstacle } from "./obstacles.ts";
import { retryTransient } from "./transientErrors.ts";

export const stagingName = ".staging";
const stagedName = ".staged";
const installingName = ".installing";

/** The name prefix of a subdirectory that holds replaced data. */
export const archivePrefix = "before-";

/** The archive of a repair, which is deleted when the new database is in place. */
export const repairId = "repair";

/** Returns the path at which a replacement keeps the old data. */
export function archivePath(directory: string, archiveId: string): string {
  return resolve(directory, `${archivePrefix}${archiveId}`);
}

/**
 * Replaces the files that `build` writes at `staging`. If `archiveId` is set, the old ones move to that archive.
 * Otherwise there must be none. The caller must hold both locks, and must have emptied the staging directory.
 */
export async function replaceData<Result>(
  layout: Layout,
  archiveId: string | undefined,
  build: (staging: string) => Promise<Result>,
): Promise<Result> {
  await assertMovable(layout, archiveId);
  const staging = join(layout.directory, stagingName);
  let result: Result;
  try {
    await createDirectory(staging);
    result = await build(staging);
    if (archiveId !== undefined) await createDirectory(archivePath(staging, archiveId));
    await commitStaging(layout);
  } catch (error) {
    // The disk may be full.
    await emptyStaging(layout);
    throw error;
  }
  await installStaged(layout);
  return result;
}

/** After the commit point, a file that cannot be moved would make every later start fail. */
async function assertMovable(layout: Layout, archiveId: string | undefined): Promise<void> {
  const { directory, log, snapshots, superblock, identity } = layout;
  const moved = archiveId === repairId ? [log] : [log, snapshots, superblock, identity];
  const obstacle = await mountObstacle(directory, moved);
  if (obstacle !== undefined) throw new QuorateError("WRONG_DIRECTORY", `${obstacle} Nothing was changed.`);
}

/** Deletes partial data. The empty staging directory still marks a restore as unfinished. */
export async function emptyStaging({ directory }: Layout): Promise<void> {
  const staging = join(directory, stagingName);
  for (const name of await filesIn(staging)) await rm(join(staging, name), { recursive: true });
}

/** Commits the data in `.staging`. From here on, `installStaged` completes the replacement. */
async function commitStaging({ directory }: Layout): Promise<void> {
  await syncDirectory(join(directory, stagingName));
  await retryTransient(() => rename(join(directory, stagingName), join(directory, stagedName)));
  await syncDirectory(directory);
}

/** Returns true if a replacement was committed but not completed. `names` are the file names in the data directory. */
export function hasStagedData(names: readonly string[]): boolean {
  return names.includes(stagedName) || names.includes(installingName);
}

/** Completes a committed replacement, if there is one. */
export async function installStaged(layout: Layout): Promise<void> {
  const { directory } = layout;
  if (!hasStagedData(await filesIn(directory))) return;
  const staged = join(directory, stagedName);
  const installing = join(directory, installingName);
  const names = await filesIn(staged);
  const archive = names.find((name) => name.startsWith(archivePrefix));
  if (archive !== undefined) {
    // The snapshots belong to the old superblock.
    const snapshots = names.includes(basename(layout.superblock)) ? [basename(layout.snapshots)] : [];
    for (const name of new Set([...names, ...snapshots])) {
      await moveIfPresent(join(directory, name), join(staged, archive, name));
    }
    await syncDirectory(join(staged, archive));
    await syncDirectory(directory);
  }
  await moveIfPresent(staged, installing);
  await syncDirectory(directory);
  for (const name of await filesIn(installing)) {
    await moveIfPresent(join(installing, name), join(directory, name));
  }
  await syncDirectory(directory);
  await rmdir(installing).catch(ignoreMissing);
  await syncDirectory(directory);
}

/**
 * Rejects if a restore was interrupted. Without this check, the node would serve an empty store instead of the backup.
 */
export async function assertNoPartialRestore({ directory }: Layout): Promise<void> {
  const names = await filesIn(directory);
  if (!names.includes(stagingName) || names.some(isNodeFile)) return;
  throw new QuorateError(
    "WRONG_DIRECTORY",
    `A restore into ${directory} did not finish. Run it again, ` +
      `or delete ${join(directory, stagingName)} to start the node without data.`,
  );
}

/** Returns false for `lost+found` and hidden files such as `.snapshot`, because a new volume may contain them. */
export function isData(name: string): boolean {
  return name !== "lost+found" && !name.startsWith(".");
}

async function moveIfPresent(from: string, to: string): Promise<void> {
  await retryTransient(() => rename(from, to)).catch(ignoreMissing);
}
