/**
 * Makes the lifeline of an application reachable through a socket file in the data directory of its node. A restarted
 * container has a new network namespace, but the same volume. The lock of the directory cannot serve as the proof,
 * because a node can end while its application still works.
 *
 * A copy of a socket file refuses connections, and so does the original on another kernel. The name of the file
 * therefore records the boot and the inode to which the socket was bound. A bound socket keeps its inode and its mount
 * in use, so no other file can get these numbers while the process lives. For that reason, the socket is never closed.
 *
 * Do not use `rm` on a socket. It calls `lstat`, after which Node.js stops following symbolic links when it resolves
 * the application's modules (nodejs/node#51142).
 */
import { createHash, randomUUID } from "node:crypto";
import { once } from "node:events";
import { unlinkSync } from "node:fs";
import { chmod, open, readdir, readFile, rename, stat, statfs, unlink } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";
import { errorCode, type Logger } from "@quorate/base";
import { lifelineServer, processLifeline } from "@quorate/client/internal";

/** `O_PATH`, which `fs.constants` does not have. */
const pathOnlyFlag = 0o10000000;
/**
 * ext2 to ext4, XFS, tmpfs and OverlayFS, as in statfs(2). Elsewhere, equal numbers may not mean the same inode of the
 * kernel: a server or a FUSE daemon chooses them, and the snapshots of Btrfs and ZFS repeat them.
 */
const trustedFileSystems = [0xef53, 0x58465342, 0x01021994, 0x794c7630];
const maxSockets = 16;
export const tagPrefix = ".lifeline-";

let sockets = 0;

/** Returns how the file names of a lifeline start. The tag is the same on every host, and does not reveal the id. */
export function tagOf(lifeline: string): string {
  return `${tagPrefix}${digest(lifeline)}`;
}

/** Returns the path of the new file, or undefined if this process cannot have one. Deleting the file is always safe. */
export async function createLifelineFile(dataDir: string, logger: Logger): Promise<string | undefined> {
  const lifeline = process.platform === "linux" ? processLifeline(logger) : undefined;
  if (lifeline === undefined) return undefined;
  try {
    return await withShortPath(dataDir, async (directory) => {
      if (!trustedFileSystems.includes((await statfs(directory)).type)) {
        throw new Error("The file system is not ext4, XFS, tmpfs or OverlayFS.");
      }
      if (sockets >= maxSockets) throw new Error(`This process has already created ${maxSockets} of them.`);
      sockets += 1;
      const path = join(directory, `${tagPrefix}${randomUUID()}`);
      await once(lifelineServer(logger).listen({ path, exclusive: true }), "listening");
      await chmod(path, 0o600);
      const { inode, error } = await probe(path);
      if (error !== undefined) throw error;
      const name = `${tagOf(lifeline)}_${inode}`;
      await rename(path, join(directory, name));
      return join(dataDir, name);
    });
  } catch (error) {
    logger.info(
      { dataDir, err: error },
      "The data directory has no lifeline file. If this process restarts in a new container, its old sessions last until they expire.",
    );
    return undefined;
  }
}

export function deleteLifelineFile(path: string, logger: Logger): void {
  try {
    unlinkSync(path);
  } catch (err) {
    if (errorCode(err) !== "ENOENT") logger.debug({ err }, `Left ${path} in place.`);
  }
}

/** Deletes the files on which nothing listens. If a file proves that its process has ended, first awaits `ended`. */
export async function collectLifelineFiles(
  dataDir: string,
  ended: (tag: string) => Promise<void>,
  failed: (error: unknown) => void,
): Promise<void> {
  if (process.platform !== "linux") return;
  const collect = async (name: string): Promise<void> => {
    const [tag = "", boundInode] = name.split("_");
    const { inode, error } = await probe(join(dataDir, name));
    // If the backlog of a blocked process is full, the error is EAGAIN.
    if (errorCode(error) !== "ECONNREFUSED") return;
    if (inode === boundInode) await ended(tag);
    await unlink(join(dataDir, name));
  };
  for (const name of await readdir(dataDir)) {
    if (name.startsWith(tagPrefix)) await collect(name).catch(failed);
  }
}

/** Identifies the inode of a file among those of all kernels, and tries to connect to that same inode. */
function probe(file: string): Promise<{ readonly inode: string; readonly error: unknown }> {
  return withShortPath(file, async (path) => {
    const boot = await readFile("/proc/sys/kernel/random/boot_id", "utf8");
    const { type } = await statfs(path);
    const { dev, ino } = await stat(path, { bigint: true });
    const socket = connect(path);
    const error = await new Promise((resolve) => socket.on("error", resolve).on("connect", resolve));
    socket.destroy();
    return { inode: digest([boot, type, dev, ino].join()), error };
  });
}

/** Calls `use` with a path that fits in a socket address, and leads to the same inode even if `file` is replaced. */
async function withShortPath<T>(file: string, use: (path: string) => Promise<T>): Promise<T> {
  const handle = await open(file, pathOnlyFlag);
  return use(`/proc/self/fd/${handle.fd}`).finally(() => handle.close());
}

function digest(text: string): string {
  return createHash("sha256").update(text).digest("hex").slice(0, 32);
}
