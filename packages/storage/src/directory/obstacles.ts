/** Finds what would make a start fail although the data is usable. */
import { access, constants, readFile, realpath } from "node:fs/promises";
import { basename, join } from "node:path";
import { errorCode, errorText, shellArguments } from "@quorate/base";
import type { StoredDatabase } from "../leveldb/database.ts";
import { slotBytes, slotCount } from "../log/slots.ts";
import { ignoreMissing, spaceOf } from "./files.ts";
import type { Layout } from "./layout.ts";
import { lockFolderName } from "./lock.ts";

const MiB = 1_048_576;
/** LevelDB needs about this much space to merge its files. */
const mergeBytes = 30 * MiB;
/** A start creates fewer files than this, apart from tables. */
const startFiles = 16;
const tableBytes = 2 * MiB;

/** Finds a read-only or full volume, or files that belong to another user than the one who runs this function. */
export async function writeObstacle(layout: Layout, database: StoredDatabase): Promise<string | undefined> {
  const { directory, superblock, log, snapshots } = layout;
  const lockFolder = join(directory, lockFolderName);
  const locks = [lockFolder, join(lockFolder, "LOCK"), join(log, "LOCK")];
  try {
    for (const path of [directory, superblock, log, snapshots, ...locks]) {
      await access(path, constants.W_OK).catch(ignoreMissing);
    }
  } catch (error) {
    const remedy =
      errorCode(error) === "EROFS"
        ? "Mount the volume for writing"
        : "Correct the owner and the mode of that file";
    return `The node would not start, because this user cannot write its files (${errorText(error)}). ${remedy}.`;
  }
  const mount = database.faults.length > 0 ? await mountObstacle(directory, [log]) : undefined;
  if (mount !== undefined) return `The node would not start, because it must repair its database. ${mount}`;
  const { freeBytes, freeFiles } = await spaceOf(directory);
  const neededBytes = startBytes(database);
  const full = "The node may fail to start. The disk is full:";
  if (freeBytes < neededBytes) {
    return `${full} it has ${freeBytes} free bytes, and a start can need ${neededBytes}. Free space or enlarge the volume.`;
  }
  if (freeFiles < startFiles + neededBytes / tableBytes) {
    return `${full} it has ${freeFiles} free inodes. Delete other files or enlarge the volume.`;
  }
  return undefined;
}

/**
 * Finds a mount point among the `paths` in `directory`, because it cannot be renamed. The device number would not show
 * a bind mount, so this function reads the mount table, which only Linux has.
 */
export async function mountObstacle(
  directory: string,
  paths: readonly string[],
): Promise<string | undefined> {
  const table = (await readFile("/proc/self/mountinfo", "utf8").catch(ignoreMissing)) ?? "";
  const unescaped = (_: string, octal: string): string => String.fromCharCode(Number.parseInt(octal, 8));
  const mounts = table.split("\n").map((line) => line.split(" ")[4]?.replace(/\\(\d{3})/g, unescaped));
  const real = await realpath(directory);
  const found = paths.find((path) => mounts.includes(join(real, basename(path))));
  if (found === undefined) return undefined;
  return (
    `${found} is a mount point, so it cannot be replaced. Unmount it, and copy its content to the same path. ` +
    "Only the whole data directory can be a mount point."
  );
}

/** Returns an upper estimate of the space that a start needs. */
function startBytes({ faults, bytes: { tables, logs } }: StoredDatabase): number {
  // A repair copies the database. Then LevelDB copies its write-ahead logs to tables.
  const copied = logs + (faults.length > 0 ? tables + logs : 0);
  // The size of the superblock file also covers its journal, and the small files that a start writes.
  return copied + Math.min(tables + logs, mergeBytes) + slotCount * slotBytes;
}

export function readObstacle(directory: string, unreadable: readonly string[]): string | undefined {
  if (unreadable.length === 0) return undefined;
  return (
    `A start fails, and changes nothing, while a block of ${unreadable.join(" and ")} cannot be read. Check the disk. ` +
    "If the error persists and the other members form a majority, start the node with an empty directory. " +
    `If they do not, run \`quorate rebuild ${shellArguments(directory)}\` to keep the data that is intact.`
  );
}
