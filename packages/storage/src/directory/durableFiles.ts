/** Durable file operations, and the disk adapters of the `SlotFile` and `SnapshotFiles` ports. */
import { type FileHandle, link, mkdir, open, readFile, rename, unlink } from "node:fs/promises";
import { dirname } from "node:path";
import { retryTransient } from "../transientErrors.ts";

/** Opens a file and retries transient errors. A new file is private to its owner. */
export function openFile(path: string, flags: string | number): Promise<FileHandle> {
  return retryTransient(() => open(path, flags, 0o600));
}

/** Durably creates a directory and its missing parents, private to their owner. `path` is absolute. */
export async function createDirectory(path: string): Promise<void> {
  const first = await retryTransient(() => mkdir(path, { recursive: true, mode: 0o700 }));
  if (first === undefined) return;
  for (let created = path; created.startsWith(first); created = dirname(created)) {
    await syncDirectory(dirname(created));
  }
}

export async function syncDirectory(path: string): Promise<void> {
  const handle = await openFile(path, "r");
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}

/** Atomically replaces `path`. After a power failure, the file has either the old or the new content. */
export async function writeDurably(path: string, content: Uint8Array): Promise<void> {
  const temporary = await writeTemporary(path, content);
  await retryTransient(() => rename(temporary, path));
  await syncDirectory(dirname(path));
}

/** Atomically creates `path`. Does nothing if another process created it first. */
export async function createDurably(path: string, content: Uint8Array): Promise<void> {
  const temporary = await writeTemporary(path, content);
  try {
    await retryTransient(() => link(temporary, path));
  } catch (error) {
    // Some volumes have no hard links. There, only the directory lock excludes another process.
    if (["EPERM", "ENOTSUP", "ENOSYS"].includes(String(codeOf(error)))) {
      if ((await readIfPresent(path)) === undefined) await rename(temporary, path);
    } else if (codeOf(error) !== "EEXIST") throw error;
  } finally {
    await unlink(temporary).catch(ignoreMissing);
  }
  await syncDirectory(dirname(path));
}

/** Returns undefined if the file does not exist. */
export async function readIfPresent(path: string): Promise<Buffer | undefined> {
  return retryTransient(() => readFile(path)).catch(ignoreMissing);
}

/** A rejection handler that rethrows every error except `ENOENT`. */
export function ignoreMissing(error: unknown): undefined {
  if (codeOf(error) === "ENOENT") return undefined;
  throw error;
}

export function codeOf(error: unknown): unknown {
  return error instanceof Error && "code" in error ? error.code : undefined;
}

async function writeTemporary(path: string, content: Uint8Array): Promise<string> {
  const temporary = `${path}.${process.pid}.tmp`;
  const handle = await openFile(temporary, "w");
  try {
    await handle.writeFile(content);
    await handle.sync();
  } finally {
    await handle.close();
  }
  return temporary;
}
