import { type FileHandle, rename, stat, unlink } from "node:fs/promises";
import { join } from "node:path";
import { QuorateError, type SnapshotFile, type SnapshotFiles } from "@quorate/raft";
import { retryTransient } from "../transientErrors.ts";
import { createDirectory, ignoreMissing, openFile, syncDirectory } from "./durableFiles.ts";
import { filesIn } from "./layout.ts";

/**
 * Snapshot files in one folder, which is created with the first file. A file stays open while it is written,
 * so a sync covers all of its appends.
 */
export class DiskSnapshotFiles implements SnapshotFiles {
  private readonly folder: string;
  private readonly handles: Map<string, FileHandle> = new Map();
  private closed = false;

  constructor(folder: string) {
    this.folder = folder;
  }

  async list(): Promise<readonly SnapshotFile[]> {
    const files = await Promise.all((await filesIn(this.folder)).map((name) => this.find(name)));
    return files.filter((file) => file !== undefined);
  }

  /** Returns undefined if the file does not exist. */
  async find(name: string): Promise<SnapshotFile | undefined> {
    const stats = await retryTransient(() => stat(this.path(name))).catch(ignoreMissing);
    return stats && { name, bytes: stats.size };
  }

  async create(name: string): Promise<void> {
    if (this.closed) throw new QuorateError("CLOSED", `The snapshot files in ${this.folder} are closed.`);
    await this.release(name);
    await createDirectory(this.folder);
    this.handles.set(name, await openFile(this.path(name), "w"));
  }

  async append(name: string, bytes: Uint8Array): Promise<void> {
    const handle = this.handleOf(name);
    for (let from = 0; from < bytes.length; ) {
      const { bytesWritten } = await handle.write(bytes, from);
      from += bytesWritten;
    }
  }

  async sync(name: string): Promise<void> {
    await this.handleOf(name).datasync();
  }

  async rename(from: string, to: string): Promise<void> {
    await this.release(from);
    await retryTransient(() => rename(this.path(from), this.path(to)));
  }

  async remove(name: string): Promise<void> {
    await this.release(name);
    await retryTransient(() => unlink(this.path(name))).catch(ignoreMissing);
  }

  async syncNames(): Promise<void> {
    await syncDirectory(this.folder);
  }

  async read(name: string, offset: number, maxBytes: number): Promise<Uint8Array> {
    const handle = await openFile(this.path(name), "r");
    try {
      const bytes = Buffer.allocUnsafeSlow(maxBytes);
      let length = 0;
      while (length < maxBytes) {
        const { bytesRead } = await handle.read(bytes, length, maxBytes - length, offset + length);
        if (bytesRead === 0) break;
        length += bytesRead;
      }
      return bytes.subarray(0, length);
    } finally {
      await handle.close();
    }
  }

  async close(): Promise<void> {
    this.closed = true;
    for (const name of [...this.handles.keys()]) await this.release(name);
  }

  private path(name: string): string {
    return join(this.folder, name);
  }

  private handleOf(name: string): FileHandle {
    const handle = this.handles.get(name);
    if (handle === undefined) throw new Error(`${this.path(name)} is not open for writing.`);
    return handle;
  }

  private async release(name: string): Promise<void> {
    const handle = this.handles.get(name);
    this.handles.delete(name);
    await handle?.close();
  }
}
