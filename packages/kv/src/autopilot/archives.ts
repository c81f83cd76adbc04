/**
 * A node archives its old data each time it rejoins its cluster. This module deletes old archives, so that they do not
 * fill the disk.
 */
import { lstat, readdir, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Logger } from "@quorate/raft";

/** Does not match an archive that an operator has renamed with a suffix such as `.keep`. */
const archiveName = /^before-rejoin-[0-9a-z]+$/;

/** Keeps the archive at the path `latest`, and the newest of the others. Never rejects. */
export async function pruneRejoinArchives(latest: string, logger: Logger): Promise<void> {
  const dataDir = dirname(latest);
  try {
    const older: { path: string; changedMs: number }[] = [];
    for (const name of await readdir(dataDir)) {
      const path = join(dataDir, name);
      if (archiveName.test(name) && path !== latest)
        older.push({ path, changedMs: (await lstat(path)).mtimeMs });
    }
    for (const { path } of older.sort((a, b) => b.changedMs - a.changedMs).slice(1)) {
      await rm(path, { recursive: true, force: true });
      logger.info({}, `Deleted the old data in ${path}.`);
    }
  } catch (error) {
    logger.warn({ err: error }, `Cannot delete the older before-rejoin-* subdirectories of ${dataDir}.`);
  }
}
