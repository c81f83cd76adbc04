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
import { archivePrefix, repairId, stagingName } from "./staging.ts";

const temporaryName = /^(identity\.json|superblock|\.gitignore)\.\d+\.tmp$/;

/** The caller must hold the directory lock, and must have checked that the directory belongs to this node. */
export async function removeLeftovers({ directory, snapshots }: Layout, logger: Logger): Promise<void> {
  const paths = [
    ...(await pathsIn(directory, isLeftover)),
    ...(await pathsIn(snapshots, (name) => partialNames.includes(name))),
  ];
  for (const path of paths) {
    await rm(path, { recursive: true, force: true });
    logger.info({ location: directory }, `Deleted ${path}, which an interrupted operation left behind.`);
  }
}

function isLeftover(name: string): boolean {
  return name === stagingName || name === archivePrefix + repairId || temporaryName.test(name);
}

async function pathsIn(folder: string, matches: (name: string) => boolean): Promise<readonly string[]> {
  return (await filesIn(folder)).filter(matches).map((name) => join(folder, name));
}
