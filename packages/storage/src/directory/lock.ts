/**
 * The lock on a data directory. The kernel releases the lock when the owning process dies, so a crashed node never
 * leaves a stale lock that prevents a restart.
 *
 * LevelDB's lock is not sufficient. It is a POSIX record lock, which belongs to the whole process and is
 * released when the process closes any descriptor of the file (fcntl(2)). If the same process tries to open the
 * database a second time, the failed attempt closes such a descriptor and so releases LevelDB's lock. The directory
 * lock belongs to one descriptor, so it also prevents a worker thread or another copy of this module from opening the
 * directory.
 *
 * Node.js has no flock(2). On Linux the directory lock is an abstract Unix socket that is named after the directory's
 * inode. On Windows it is a named pipe. On macOS and BSD the directory is opened with `O_EXLOCK`. An abstract socket is
 * visible in only one network namespace, so only LevelDB's lock prevents a process in another namespace from opening
 * the database.
 *
 * The file `lock` contains the owner's process id, which is used only in messages.
 */
import { once } from "node:events";
import { constants } from "node:fs";
import {
  type FileHandle,
  mkdtemp,
  open,
  readdir,
  readlink,
  realpath,
  rm,
  unlink,
  writeFile,
} from "node:fs/promises";
import { createServer } from "node:net";
import { join } from "node:path";
import { errorCode, QuorateError } from "@quorate/base";
import { createDirectory, ignoreMissing, linkIfSupported, naming, openFile, readIfPresent } from "./files.ts";
import type { Layout } from "./layout.ts";
import {
  isLevelLocked,
  type LevelBatchStore,
  LevelOpenError,
  openLevelBatchStore,
} from "./levelBatchStore.ts";
import { retryTransient } from "./transientErrors.ts";

/** Releases a lock. Further calls do nothing. */
export type Unlock = () => Promise<void>;

/** `O_EXLOCK`, which `fs.constants` does not have. */
const exclusiveLockFlag = 0x20;
/**
 * Some Node.js versions pad the name of an abstract socket to the size of `sun_path`, and other versions do not. A name
 * that already has the full length is the same in every version.
 */
const socketNameLength = 108;

/** Locks an existing directory without changing it. Rejects with `IN_USE` if it is locked already. */
export async function lockDirectory(layout: Layout): Promise<Unlock> {
  let handle: FileHandle | undefined;
  try {
    if (process.platform !== "linux" && process.platform !== "win32") {
      handle = await open(layout.directory, constants.O_RDONLY | constants.O_NONBLOCK | exclusiveLockFlag);
      return handle.close.bind(handle);
    }
    handle = await openFile(layout.directory, "r");
    return await bindSocket(handle);
  } catch (error) {
    await handle?.close();
    throw errorCode(error) === "EADDRINUSE" || errorCode(error) === "EAGAIN" ? await inUse(layout) : error;
  }
}

async function bindSocket(directory: FileHandle): Promise<Unlock> {
  const { dev, ino } = await directory.stat({ bigint: true });
  const path =
    process.platform === "win32"
      ? `\\\\.\\pipe\\quorate-${dev}-${ino}`
      : `\0quorate/${dev}/${ino}/`.padEnd(socketNameLength, "-");
  const server = createServer((socket) => socket.destroy()).unref();
  // Without `exclusive`, the workers of node:cluster would share one socket.
  await retryTransient(() => once(server.listen({ path, exclusive: true }), "listening"));
  // Ignore errors, because a failed accept(2) does not affect the lock.
  server.on("error", () => {});
  // Keep the directory open until the socket closes, so that no other directory can reuse its inode number.
  const released = new Promise((resolve) => server.once("close", resolve)).then(() => directory.close());
  return () => {
    server.close();
    return released;
  };
}

/** Rejects with `IN_USE` if a process in another network namespace has the database open. */
export async function assertLevelUnlocked(layout: Layout): Promise<void> {
  // LevelDB has no option for file modes. The mode of the `log` directory keeps the database files private.
  await createDirectory(layout.log);
  if (await isLevelLocked(layout.log)) throw await inUse(layout);
}

/** Opens a database whose lock stands for the whole directory. */
export function openOrInUse(
  layout: Layout,
  path: string,
  createIfMissing: boolean,
): Promise<LevelBatchStore> {
  return openLevelBatchStore(path, createIfMissing).catch(async (error: unknown) => {
    throw error instanceof LevelOpenError && error.isLocked ? await inUse(layout) : error;
  });
}

/** The name prefix of the empty database that `withLevelLock` opens. */
export const lockHolderPrefix = ".level-lock-";

/**
 * Holds LevelDB's lock without opening the node's database, which may be damaged. An empty database takes the lock
 * through a hard link. On a volume without hard links, the lock is only tested.
 */
export async function withLevelLock<Result>(layout: Layout, use: () => Promise<Result>): Promise<Result> {
  await assertLevelUnlocked(layout);
  const folder = await mkdtemp(join(layout.directory, lockHolderPrefix));
  try {
    await linkIfSupported(join(layout.log, "LOCK"), join(folder, "LOCK"));
    const holder = await openOrInUse(layout, folder, true);
    return await use().finally(() => holder.close());
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

/** Returns the `IN_USE` error, which includes the owner's process id if that id is known. */
export async function inUse(layout: Layout): Promise<QuorateError> {
  const holder = await holderOf(layout);
  const pid = holder === undefined ? "" : ` (pid ${holder})`;
  return new QuorateError(
    "IN_USE",
    holder === process.pid
      ? `This process already has ${layout.directory} open. Close the node that uses it, or choose another data directory.`
      : `Another process${pid} has ${layout.directory} open. Stop it, or choose another data directory.`,
  );
}

export async function writeLockFile({ lock }: Layout): Promise<void> {
  await naming(
    lock,
    retryTransient(() => writeFile(lock, `${process.pid}\n`, { mode: 0o600 })),
  );
}

export async function removeLockFile({ lock }: Layout): Promise<void> {
  await unlink(lock).catch(ignoreMissing);
}

/** Returns the id of the process that appears to have the directory open. */
export async function holderOf(
  layout: Layout,
  read: typeof readIfPresent = readIfPresent,
): Promise<number | undefined> {
  const text = (await read(layout.lock))?.toString("latin1").trim();
  if (text === undefined || !/^[1-9][0-9]{0,9}$/.test(text)) return undefined;
  const pid = Number(text);
  return isAlive(pid) && (await mayHold(pid, layout)) ? pid : undefined;
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return errorCode(error) === "EPERM";
  }
}

/**
 * Checks in /proc that the process has the database open. The lock file is not enough, because an unrelated process may
 * have reused the process id.
 */
async function mayHold(pid: number, { log }: Layout): Promise<boolean> {
  const descriptors = `/proc/${pid}/fd`;
  const wanted = await realpath(join(log, "LOCK")).catch(ignoreMissing);
  if (wanted === undefined) return false;
  let names: readonly string[];
  try {
    names = await readdir(descriptors);
  } catch {
    // Either /proc does not exist, or the process belongs to another user. Trust the lock file.
    return true;
  }
  for (const name of names) {
    const target = await readlink(join(descriptors, name)).catch(() => undefined);
    if (target === wanted) return true;
  }
  return false;
}
