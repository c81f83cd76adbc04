/**
 * Deletes the files of interrupted operations: partial snapshots, temporary files, and the data of a replacement that
 * was never committed. These files may have filled the disk, and LevelDB needs free space to open.
 */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { Logger } from "@quorate/base";
import { partialNames } from "../snapshots/snapshotStore.ts";
import { filesIn } from "./files.ts";
import type { Layout } from "./layout.ts";
import { isLevelLocked } from "./levelBatchStore.ts";
import { inUse } from "./lock.ts";
import { stagingName } from "./staging.ts";

const temporaryName = /^(identity\.json|superblock)\.\d+\.tmp$/;

/** The caller must hold the directory lock, and must have checked that the directory belongs to this node. */
export async function removeLeftovers(layout: Layout, logger: Logger): Promise<void> {
  const { directory, snapshots, log } = layout;
  const paths = [
    ...(await pathsIn(directory, (name) => name === stagingName || temporaryName.test(name))),
    ...(await pathsIn(snapshots, (name) => partialNames.includes(name))),
  ];
  if (paths.length === 0) return;
  // A process in another network namespace may still be writing these files. Only LevelDB's lock shows that.
  if (await isLevelLocked(log)) throw await inUse(layout);
  for (const path of paths) {
    await rm(path, { recursive: true, force: true });
    logger.info({ location: directory }, `Deleted ${path}, which an interrupted operation left behind.`);
  }
}

async function pathsIn(folder: string, matches: (name: string) => boolean): Promise<readonly string[]> {
  return (await filesIn(folder)).filter(matches).map((name) => join(folder, name));
}
