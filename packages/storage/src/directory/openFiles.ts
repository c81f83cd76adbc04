/** Keeps files open for reading, so that they stay readable even if a running node deletes them. */
import type { FileHandle } from "node:fs/promises";
import { join } from "node:path";
import { errorCode, holdingTimers, retry } from "@quorate/base";
import type { SnapshotFile } from "@quorate/raft";
import type { FileSource, ReadableFile } from "../leveldb/database.ts";
import { slotBytes as blockBytes } from "../log/slots.ts";
import { isSnapshotName, type SnapshotSource } from "../snapshots/format.ts";
import { assertReadable, filesIn, ignoreMissing, naming, openFile, readAt } from "./files.ts";

/** Any read error rejects, because the data may be intact. A start reads in this way. */
export class OpenFiles implements FileSource {
  readonly #handles: FileHandle[] = [];

  list(folder: string): Promise<readonly string[]> {
    return filesIn(folder);
  }

  async open(path: string): Promise<ReadableFile | undefined> {
    const handle = await openFile(path, "r").catch(ignoreMissing);
    if (handle === undefined) return undefined;
    this.#handles.push(handle);
    const { size } = await naming(path, handle.stat());
    const read = async (offset: number, maxBytes: number): Promise<Buffer> => {
      const length = Math.max(0, Math.min(maxBytes, size - offset));
      assertReadable(path, length);
      return this.readFrom(handle, path, offset, length);
    };
    return { bytes: size, read };
  }

  readonly readIfPresent = async (path: string): Promise<Buffer | undefined> => {
    const file = await this.open(path);
    return file?.read(0, file.bytes);
  };

  /** Returns the snapshots that are in `folder` now. */
  async openSnapshots(folder: string): Promise<SnapshotSource> {
    const opened = new Map<string, ReadableFile>();
    for (const name of (await filesIn(folder)).filter(isSnapshotName)) {
      const file = await this.open(join(folder, name));
      if (file !== undefined) opened.set(name, file);
    }
    const listed = Array.from(opened, ([name, { bytes }]): SnapshotFile => ({ name, bytes }));
    return {
      list: async () => listed,
      read: (name, offset, maxBytes) => opened.get(name)!.read(offset, maxBytes),
    };
  }

  async close(): Promise<void> {
    await Promise.all(this.#handles.splice(0).map((handle) => handle.close()));
  }

  protected readFrom(handle: FileHandle, path: string, offset: number, length: number): Promise<Buffer> {
    return naming(path, readAt(handle, offset, length));
  }
}

const rereads = { count: 2, backoff: { firstMs: 100, capMs: 200 } };

/**
 * Reads a block that stays unreadable as zeros, which no checksum accepts. A bad sector fails with `EIO`, and so does a
 * corrupt block on Btrfs. The offline tools read in this way, because they delete nothing.
 */
export class SalvagedFiles extends OpenFiles {
  /** The paths of the files that have such a block. */
  readonly unreadable: Set<string> = new Set();

  protected override async readFrom(
    handle: FileHandle,
    path: string,
    offset: number,
    length: number,
  ): Promise<Buffer> {
    const read = (from: number, to: number): Promise<Buffer> => super.readFrom(handle, path, from, to - from);
    const shouldRetry = (error: unknown, tries: number): boolean =>
      errorCode(error) === "EIO" && tries < rereads.count && !this.unreadable.has(path);
    const end = offset + length;
    const whole = await retry({ clock: holdingTimers }, { backoff: rereads.backoff, shouldRetry }, () =>
      read(offset, end),
    ).catch(ignoreUnreadable);
    if (whole !== undefined) return whole;
    const bytes = Buffer.alloc(length);
    for (let block = offset - (offset % blockBytes); block < end; block += blockBytes) {
      const from = Math.max(block, offset);
      const part = await read(from, Math.min(block + blockBytes, end)).catch(ignoreUnreadable);
      if (part === undefined) this.unreadable.add(path);
      else bytes.set(part, from - offset);
    }
    return bytes;
  }
}

function ignoreUnreadable(error: unknown): undefined {
  if (errorCode(error) === "EIO") return undefined;
  throw error;
}
