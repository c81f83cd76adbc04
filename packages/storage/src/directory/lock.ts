/**
 * The two locks on a data directory. The kernel releases both when the owning process dies, so a crashed node never
 * leaves a stale lock that prevents a restart.
 *
 * Node.js has no flock(2). On Linux the first lock is an abstract Unix socket that is named after the directory's
 * inode. On Windows it is a named pipe. On macOS and BSD the directory is opened with `O_EXLOCK`.
 *
 * An abstract socket is visible in only one network namespace, so it does not exclude another container. The second
 * lock is therefore that of an empty LevelDB database. The node's own database cannot serve, because a start must
 * verify its files before they are opened, and may replace them.
 *
 * The second lock alone is not sufficient. It is a POSIX record lock, which belongs to the whole process and is
 * released when the process closes any descriptor of the file (fcntl(2)). If the same process tries to open the
 * database a second time, the failed attempt closes such a descriptor. The first lock belongs to one descriptor, so it
 * also prevents a worker thread or another copy of this module from opening the directory.
 *
 * The file `lock` contains the owner's process id, which is used only in messages.
 */
import { once } from "node:events";
import { constants } from "node:fs";
import { type FileHandle, open, readdir, readlink, realpath, rm, unlink, writeFile } from "node:fs/promises";
import { createServer } from "node:net";
import { join } from "node:path";
import { errorCode, errorText, QuorateError } from "@quorate/base";
import { createDirectory, filesIn, ignoreMissing, naming, openFile, readIfPresent } from "./files.ts";
import type { Layout } from "./layout.ts";
import { type LevelBatchStore, LevelOpenError, openLevelBatchStore } from "./levelBatchStore.ts";
import { retryTransient } from "./transientErrors.ts";

/** Releases a lock. Further calls do nothing. */
export type Unlock = () => Promise<void>;

export const lockFolderName = ".quorate-lock";

/** `O_EXLOCK`, which `fs.constants` does not have. */
const exclusiveLockFlag = 0x20;
/**
 * Some Node.js versions pad the name of an abstract socket to the size of `sun_path`, and other versions do not. A name
 * that already has the full length is the same in every version.
 */
const socketNameLength = 108;

/** Takes the first lock of an existing directory without changing it. Rejects with `IN_USE` if it is held. */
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

/**
 * Takes the second lock. The caller must hold the first. LevelDB writes a few small files when it opens, so this
 * function calls `freeSpace` if the disk is full. No other process held the lock a moment before that call.
 */
export async function lockAcrossNamespaces(layout: Layout, freeSpace: () => Promise<void>): Promise<Unlock> {
  const folder = join(layout.directory, lockFolderName);
  const acquire = async (isRetry: boolean): Promise<LevelBatchStore> => {
    try {
      await createDirectory(folder);
      return await openLevelBatchStore(folder);
    } catch (error) {
      if (error instanceof LevelOpenError && error.isLocked) throw await inUse(layout);
      if (isRetry) throw error;
      if (/no space left|quota exceeded/i.test(errorText(error))) await freeSpace();
      // The database may be corrupt. It has no data, and only its LOCK file must stay the same.
      for (const name of await filesIn(folder)) {
        if (name !== "LOCK") await rm(join(folder, name), { force: true });
      }
      return acquire(true);
    }
  };
  const database = await acquire(false);
  return () => database.close();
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
