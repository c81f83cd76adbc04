/**
 * The contents of a data directory:
 *
 *   identity.json   the node id and incarnation in readable form
 *   superblock      two slots with copies of the latest state records
 *   log/            LevelDB
 *   snapshots/      the last two snapshots; created with the first snapshot
 *   lock            the id of the owning process, used only in messages
 */
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { preReleaseFormat } from "../log/stateRecord.ts";
import { retryTransient } from "../transientErrors.ts";
import { ignoreMissing } from "./durableFiles.ts";

export interface Layout {
  readonly directory: string;
  readonly identity: string;
  readonly superblock: string;
  readonly log: string;
  readonly snapshots: string;
  readonly lock: string;
}

export function layoutOf(directory: string): Layout {
  return {
    directory,
    identity: join(directory, "identity.json"),
    superblock: join(directory, "superblock"),
    log: join(directory, "log"),
    snapshots: join(directory, "snapshots"),
    lock: join(directory, "lock"),
  };
}

/** Pre-release builds had another name for the superblock. Their directories must not be mistaken for new ones. */
export async function assertCurrentLayout({ directory }: Layout): Promise<void> {
  if ((await filesIn(directory)).includes("witness")) throw preReleaseFormat();
}

/** Lists a directory. Returns an empty array if it does not exist. */
export async function filesIn(path: string): Promise<readonly string[]> {
  return (await retryTransient(() => readdir(path)).catch(ignoreMissing)) ?? [];
}
