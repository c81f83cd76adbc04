/** Finds what would make a start fail although the data is usable. */
import { access, constants } from "node:fs/promises";
import { join } from "node:path";
import { errorCode, errorText } from "@quorate/base";
import type { StoredDatabase } from "../leveldb/database.ts";
import { slotBytes, slotCount } from "../log/slots.ts";
import { ignoreMissing } from "./files.ts";
import type { Layout } from "./layout.ts";

const MiB = 1_048_576;
/** LevelDB needs about this much space to merge its files. */
const mergeBytes = 30 * MiB;

/** Returns an upper estimate of the space that a start needs. */
export function startBytes({ faults, bytes: { tables, logs } }: StoredDatabase): number {
  // A repair copies the database. Otherwise, LevelDB copies its write-ahead logs to tables.
  const copied = faults.length > 0 ? tables + logs : logs;
  // The size of the superblock file also covers its journal, and the small files that a start writes.
  return copied + Math.min(tables + logs, mergeBytes) + slotCount * slotBytes;
}

export function spaceObstacle(freeBytes: number, neededBytes: number): string | undefined {
  if (freeBytes >= neededBytes) return undefined;
  return (
    `The disk is full: it has ${freeBytes} free bytes, and a start can need ${neededBytes}. ` +
    "Free space or enlarge the volume."
  );
}

/** Finds a read-only volume, or files that belong to another user than the one who runs this function. */
export async function accessObstacle({
  directory,
  superblock,
  log,
  snapshots,
}: Layout): Promise<string | undefined> {
  try {
    for (const path of [directory, superblock, log, snapshots, join(log, "LOCK")])
      await access(path, constants.W_OK).catch(ignoreMissing);
    return undefined;
  } catch (error) {
    const remedy =
      errorCode(error) === "EROFS" ? "Mount the volume for writing" : "Run the node as their owner";
    return `This user cannot write the files (${errorText(error)}). ${remedy}.`;
  }
}

export function readObstacle(directory: string, unreadable: readonly string[]): string | undefined {
  if (unreadable.length === 0) return undefined;
  return (
    `A start fails, and changes nothing, while a block of ${unreadable.join(" and ")} cannot be read. Check the disk. ` +
    "If the error persists and the other members form a majority, start the node with an empty directory. " +
    `If they do not, run \`quorate rebuild ${directory}\` to keep the data that is intact.`
  );
}
