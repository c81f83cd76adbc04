/** Durable file operations, and the implementations of `SlotFile` and `SnapshotFiles` that use the disk. */

import fs, { constants } from "node:fs";
import {
  type FileHandle,
  link,
  mkdir,
  open,
  readdir,
  readFile,
  rename,
  stat,
  unlink,
} from "node:fs/promises";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { errorCode, isError, type Logger, QuorateError, silentLogger, syncFile } from "@quorate/base";
import type { Slot, SlotContents, SlotFile, SnapshotFile, SnapshotFiles, VolumeSpace } from "@quorate/raft";
import { assertFits, emptySlots, slotBytes, slotsOf } from "../log/slots.ts";
import { retryTransient } from "./transientErrors.ts";

/** Opens a file and retries after transient errors. A newly created file is accessible only to its owner. */
export function openFile(path: string, flags: string | number): Promise<FileHandle> {
  return retryTransient(() => open(path, flags, 0o600));
}

/** Adds the path to the message of a failed call on a descriptor, as Node.js does for a call on a path. */
export function naming<Result>(path: string, call: Promise<Result>): Promise<Result> {
  return call.catch((error: unknown) => {
    if (isError(error) && "syscall" in error && !("path" in error)) {
      Object.assign(error, { path, message: `${error.message} '${path}'` });
    }
    throw error;
  });
}

/** Opens a file for `use`, and closes it afterwards. */
export async function withFile<Result>(
  path: string,
  flags: string,
  use: (handle: FileHandle) => Promise<Result>,
): Promise<Result> {
  const handle = await openFile(path, flags);
  return naming(
    path,
    use(handle).finally(() => handle.close()),
  );
}

export async function closeOnError<Result>(
  resource: { close(): Promise<void> },
  step: Promise<Result>,
): Promise<Result> {
  try {
    return await step;
  } catch (error) {
    await resource.close();
    throw error;
  }
}

/** Durably creates a directory and its missing parents. Only the owner can access them. `path` must be absolute. */
export async function createDirectory(path: string): Promise<void> {
  const first = await retryTransient(() => mkdir(path, { recursive: true, mode: 0o700 }));
  if (first === undefined) return;
  for (let created = path; created.startsWith(first); created = dirname(created)) {
    await syncDirectory(dirname(created));
  }
}

/** Does nothing on Windows, which cannot sync a directory (nodejs/node#3879). */
export async function syncDirectory(path: string): Promise<void> {
  if (process.platform !== "win32") await withFile(path, "r", syncFile);
}

/** Atomically replaces `path`. After a power failure, the file has either the old or the new content. */
export async function writeDurably(path: string, content: Uint8Array): Promise<void> {
  const temporary = await writeTemporary(path, [content]);
  await retryTransient(() => rename(temporary, path));
  await syncDirectory(dirname(path));
}

export async function copyDurably(from: string, to: string): Promise<void> {
  await writeDurably(to, await readWhole(from));
}

/** Creates a hard link, unless `to` exists. Returns false on a volume that has no hard links. */
export async function linkIfSupported(from: string, to: string): Promise<boolean> {
  try {
    await retryTransient(() => link(from, to));
  } catch (error) {
    if (["EPERM", "ENOTSUP", "ENOSYS", "EISDIR"].includes(String(errorCode(error)))) return false;
    if (errorCode(error) !== "EEXIST") throw error;
  }
  return true;
}

/** Atomically creates `path`. Does nothing if another process created it first. */
async function createDurably(path: string, chunks: readonly Uint8Array[]): Promise<void> {
  const temporary = await writeTemporary(path, chunks);
  try {
    // Without hard links, only the directory lock prevents a race.
    if (!(await linkIfSupported(temporary, path)) && (await readIfPresent(path)) === undefined) {
      await rename(temporary, path);
    }
  } finally {
    await unlink(temporary).catch(ignoreMissing);
  }
  await syncDirectory(dirname(path));
}

/**
 * Creates a `.gitignore` that lists itself and `patterns`, unless there is one. It does not list `*`, because the
 * directory may be a project's own. A failure is only logged, because nothing depends on the file.
 */
export async function hideFromGit(
  directory: string,
  patterns: readonly string[],
  logger: Logger = silentLogger,
): Promise<void> {
  const lines = [
    "# Keeps the data of Quorate out of Git.",
    ...[".gitignore", ...patterns].map((each) => `/${each}`),
  ];
  try {
    if ((await filesIn(directory)).includes(".gitignore")) return;
    await createDurably(join(directory, ".gitignore"), [Buffer.from(`${lines.join("\n")}\n`)]);
  } catch (err) {
    logger.warn(
      { err },
      `Cannot create a .gitignore in ${directory}. Keep the directory out of version control.`,
    );
  }
}

/** Far above the files that a node writes, and below what Node.js can read with one call or convert to a string. */
const maxReadBytes = 500 * 1_048_576;

/** Throws if a file is too large to be read into memory. */
export function assertReadable(path: string, bytes: number): void {
  if (bytes <= maxReadBytes) return;
  throw new QuorateError(
    "STORAGE_FAILED",
    `${path} has ${bytes} bytes, but a node reads at most ${maxReadBytes} of such a file. Nothing was changed. Move ` +
      "the file out of the data directory, and keep it. Then `quorate doctor` shows whether the node can start without it.",
  );
}

async function readWhole(path: string): Promise<Buffer> {
  assertReadable(path, (await retryTransient(() => stat(path))).size);
  return naming(
    path,
    retryTransient(() => readFile(path)),
  );
}

/** Returns undefined if the file does not exist. */
export function readIfPresent(path: string): Promise<Buffer | undefined> {
  return readWhole(path).catch(ignoreMissing);
}

/** A rejection handler that rethrows every error except `ENOENT`. */
export function ignoreMissing(error: unknown): undefined {
  if (errorCode(error) === "ENOENT") return undefined;
  throw error;
}

async function writeTemporary(path: string, chunks: readonly Uint8Array[]): Promise<string> {
  const temporary = `${path}.${process.pid}.tmp`;
  await withFile(temporary, "w", async (handle) => {
    for (const chunk of chunks) await writeAll(handle, chunk);
    await syncFile(handle);
  });
  return temporary;
}

async function writeAll(handle: FileHandle, bytes: Uint8Array): Promise<void> {
  for (let from = 0; from < bytes.length; ) {
    const { bytesWritten } = await handle.write(bytes, from);
    from += bytesWritten;
  }
}

/** Lists a directory. Returns an empty array if it does not exist. */
export async function filesIn(path: string): Promise<readonly string[]> {
  return (await retryTransient(() => readdir(path)).catch(ignoreMissing)) ?? [];
}

/**
 * On Linux, `O_DSYNC` syncs within the write call, which saves a round trip to the thread pool. On macOS, the flag
 * gives a weaker guarantee, and other systems may not have it. All systems except Linux therefore use an explicit sync.
 */
const writesAreSynced = process.platform === "linux";
const openFlags: string | number = writesAreSynced ? constants.O_RDWR | constants.O_DSYNC : "r+";

/**
 * The superblock file: 1,032 KiB with the journal, allocated once and overwritten in place. Each slot has its own disk
 * block, so a torn write cannot affect another slot. If a sync fails, it is never retried, and the log store stops.
 */
export class DiskSlotFile implements SlotFile {
  readonly #path: string;
  #handle: FileHandle | undefined;

  constructor(path: string) {
    this.#path = path;
  }

  async read(): Promise<SlotContents | undefined> {
    const content = await readIfPresent(this.#path);
    return content && slotsOf(content);
  }

  async write(first: Slot, content: Uint8Array): Promise<void> {
    assertFits(first, content);
    this.#handle ??= await openSlotFile(this.#path);
    const bytesWritten = await naming(this.#path, writeAt(this.#handle, content, first * slotBytes));
    if (bytesWritten !== content.length) {
      throw new Error(`${this.#path}: ${bytesWritten} of ${content.length} bytes written`);
    }
    if (!writesAreSynced) await naming(this.#path, syncFile(this.#handle, "fdatasync"));
  }

  async close(): Promise<void> {
    const handle = this.#handle;
    this.#handle = undefined;
    await handle?.close();
  }
}

/** Runs for each commit, so it uses the callback API, which costs less CPU time than `handle.write()`. */
function writeAt({ fd }: FileHandle, bytes: Uint8Array, offset: number): Promise<number> {
  return new Promise((resolve, reject) => {
    fs.write(fd, bytes, 0, bytes.length, offset, (error, written) =>
      error ? reject(error) : resolve(written),
    );
  });
}

/**
 * Creates a file that begins with `slots`, with one write for each slot. Linux would cache a large write as one large
 * folio, which makes each later sync of a single slot more expensive.
 */
export function createSlotFile(path: string, slots: SlotContents): Promise<void> {
  return createDurably(path, [...slots, ...emptySlots().slice(slots.length)]);
}

async function openSlotFile(path: string): Promise<FileHandle> {
  try {
    return await openFile(path, openFlags);
  } catch (error) {
    if (errorCode(error) !== "ENOENT") throw error;
    await createSlotFile(path, []);
    return await openFile(path, openFlags);
  }
}

/**
 * Stores snapshot files in one folder. Creating the first file also creates the folder. A file stays open while it is
 * written, so one sync covers all appends to that file.
 */
export class DiskSnapshotFiles implements SnapshotFiles {
  readonly #folder: string;
  readonly #handles: Map<string, FileHandle> = new Map();
  #closed = false;

  constructor(folder: string) {
    this.#folder = folder;
  }

  async list(): Promise<readonly SnapshotFile[]> {
    const files = await Promise.all((await filesIn(this.#folder)).map((name) => this.find(name)));
    return files.filter((file) => file !== undefined);
  }

  /** Returns undefined if the file does not exist. */
  async find(name: string): Promise<SnapshotFile | undefined> {
    const stats = await retryTransient(() => stat(this.#path(name))).catch(ignoreMissing);
    return stats && { name, bytes: stats.size };
  }

  async create(name: string): Promise<void> {
    if (this.#closed) throw new QuorateError("CLOSED", `The snapshot files in ${this.#folder} are closed.`);
    await this.#release(name);
    await createDirectory(this.#folder);
    this.#handles.set(name, await openFile(this.#path(name), "w"));
  }

  async append(name: string, bytes: Uint8Array): Promise<void> {
    await writeAll(this.#handleOf(name), bytes);
  }

  async sync(name: string): Promise<void> {
    await syncFile(this.#handleOf(name), "fdatasync");
  }

  async rename(from: string, to: string): Promise<void> {
    await this.#release(from);
    await retryTransient(() => rename(this.#path(from), this.#path(to)));
  }

  async remove(name: string): Promise<void> {
    await this.#release(name);
    await retryTransient(() => unlink(this.#path(name))).catch(ignoreMissing);
  }

  async syncNames(): Promise<void> {
    await syncDirectory(this.#folder);
  }

  read(name: string, offset: number, maxBytes: number): Promise<Uint8Array> {
    return withFile(this.#path(name), "r", (handle) => readAt(handle, offset, maxBytes));
  }

  /** Measures the parent, because the folder may not exist yet. */
  space(): Promise<VolumeSpace> {
    return spaceOf(dirname(this.#folder));
  }

  async close(): Promise<void> {
    this.#closed = true;
    for (const name of [...this.#handles.keys()]) await this.#release(name);
  }

  #path(name: string): string {
    return join(this.#folder, name);
  }

  #handleOf(name: string): FileHandle {
    const handle = this.#handles.get(name);
    if (handle === undefined) throw new Error(`${this.#path(name)} is not open for writing.`);
    return handle;
  }

  async #release(name: string): Promise<void> {
    const handle = this.#handles.get(name);
    this.#handles.delete(name);
    await handle?.close();
  }
}

/** Some file systems have no limit on the number of files. */
export async function spaceOf(path: string): Promise<VolumeSpace & { readonly freeFiles: number }> {
  // Not every runtime has `statfs` in node:fs/promises, and a missing named import would fail to load.
  const stats: fs.StatsFs & { readonly frsize?: number } = await promisify(fs.statfs)(path);
  const { bavail, blocks, files, ffree } = stats;
  // Blocks are counted in units of `frsize` (statvfs(3)). On virtiofs, `bsize` is 256 times as large.
  const unit = stats.frsize || stats.bsize;
  return { freeBytes: bavail * unit, sizeBytes: blocks * unit, freeFiles: files === 0 ? Infinity : ffree };
}

export async function readAt(handle: FileHandle, offset: number, maxBytes: number): Promise<Buffer> {
  const bytes = Buffer.allocUnsafeSlow(maxBytes);
  let length = 0;
  while (length < maxBytes) {
    // Node.js aborts the process if one call asks for 2 GiB.
    const wanted = Math.min(maxBytes - length, maxReadBytes);
    const { bytesRead } = await handle.read(bytes, length, wanted, offset + length);
    if (bytesRead === 0) break;
    length += bytesRead;
  }
  return bytes.subarray(0, length);
}
