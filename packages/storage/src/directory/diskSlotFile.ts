import { constants } from "node:fs";
import type { FileHandle } from "node:fs/promises";
import type { SlotFile } from "@quorate/raft";
import { slotBytes } from "../log/slot.ts";
import { codeOf, createDurably, openFile, readIfPresent } from "./durableFiles.ts";

export const slotFileBytes: number = 2 * slotBytes;

/**
 * On Linux, `O_DSYNC` syncs within the write call, which saves a round trip to the thread pool. On other
 * systems the flag is missing or weaker than a sync (macOS).
 */
const writesAreSynced = process.platform === "linux";
const openFlags: string | number = writesAreSynced ? constants.O_RDWR | constants.O_DSYNC : "r+";

/**
 * The superblock file: 8,192 bytes, allocated once and overwritten in place. Each slot has its own disk
 * block, so a torn write cannot affect the other slot. A failed sync is never retried; the log store stops.
 */
export class DiskSlotFile implements SlotFile {
  private readonly path: string;
  private handle: FileHandle | undefined;

  constructor(path: string) {
    this.path = path;
  }

  async read(): Promise<readonly [Uint8Array, Uint8Array] | undefined> {
    const content = await readIfPresent(this.path);
    return content && slotsOf(content);
  }

  async write(slot: 0 | 1, content: Uint8Array): Promise<void> {
    if (content.length > slotBytes)
      throw new RangeError(`Cannot write ${content.length} bytes to a slot of ${slotBytes} bytes.`);
    this.handle ??= await openSlotFile(this.path);
    const block = Buffer.alloc(slotBytes);
    block.set(content);
    const { bytesWritten } = await this.handle.write(block, 0, slotBytes, slot * slotBytes);
    if (bytesWritten !== slotBytes)
      throw new Error(`${this.path}: ${bytesWritten} of ${slotBytes} bytes written`);
    if (!writesAreSynced) await this.handle.datasync();
  }

  async close(): Promise<void> {
    const { handle } = this;
    this.handle = undefined;
    await handle?.close();
  }
}

/** Splits a file into its slots. A truncated file is padded with zeros, which do not decode as a record. */
export function slotsOf(content: Uint8Array): readonly [Uint8Array, Uint8Array] {
  const whole = Buffer.alloc(slotFileBytes);
  whole.set(content.subarray(0, slotFileBytes));
  return [whole.subarray(0, slotBytes), whole.subarray(slotBytes)];
}

export function slotFileContent(zero: Uint8Array, one: Uint8Array): Uint8Array {
  const content = Buffer.alloc(slotFileBytes);
  content.set(zero, 0);
  content.set(one, slotBytes);
  return content;
}

async function openSlotFile(path: string): Promise<FileHandle> {
  try {
    return await openFile(path, openFlags);
  } catch (error) {
    if (codeOf(error) !== "ENOENT") throw error;
    await createDurably(path, Buffer.alloc(slotFileBytes));
    return await openFile(path, openFlags);
  }
}
