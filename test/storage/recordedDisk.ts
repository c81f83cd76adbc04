/**
 * Records all writes, so that a test can reconstruct the disk after a crash or corruption: any prefix of the
 * writes, a torn slot, lost batches or lost unsynced files.
 */
import type { Random } from "@quorate/base";
import type { BatchOperation, BatchStore, SlotFile, SnapshotFiles } from "@quorate/raft";
import { MemoryBatchStore, MemorySlotFile } from "@quorate/storage/internal";
import { slotBytes } from "../../packages/storage/src/log/superblock.ts";
import type { SlotContents, SnapshotContents } from "../../packages/storage/src/memory.ts";

export type DiskWrite =
  | { readonly kind: "batch"; readonly operations: readonly BatchOperation[] }
  | { readonly kind: "slot"; readonly slot: 0 | 1; readonly content: Uint8Array };

export interface Stores {
  readonly batches: BatchStore;
  readonly slots: SlotFile;
}

export function recordWrites({ batches, slots }: Stores, record: (write: DiskWrite) => void): Stores {
  return {
    batches: {
      get: (key) => batches.get(key),
      range: (from, to, limit) => batches.range(from, to, limit),
      close: () => batches.close(),
      write: async (given) => {
        const operations = [...given];
        record({ kind: "batch", operations });
        await batches.write(operations);
      },
    },
    slots: {
      read: () => slots.read(),
      close: () => slots.close(),
      write: async (slot, content) => {
        record({ kind: "slot", slot, content: Uint8Array.from(content) });
        await slots.write(slot, content);
      },
    },
  };
}

/** Returns the disk contents after `writes`. Skips the nth batch if `isLost(n)` is true. */
export async function replay(
  writes: readonly DiskWrite[],
  isLost: (batch: number) => boolean = () => false,
): Promise<{ batches: MemoryBatchStore; slots: SlotContents }> {
  const batches = new MemoryBatchStore();
  const slots = new MemorySlotFile();
  let batch = 0;
  for (const write of writes) {
    if (write.kind === "slot") await slots.write(write.slot, write.content);
    else if (!isLost(batch++)) await batches.write(write.operations);
  }
  return { batches, slots: slots.contents() };
}

/** Returns a partly written slot, which fails verification. */
export function tear(content: Uint8Array): Uint8Array {
  const torn = new Uint8Array(slotBytes).fill(0xee);
  torn.set(content.subarray(0, 40));
  return torn;
}

export function damageSlot(contents: SlotContents, slot: 0 | 1): SlotContents {
  if (contents === undefined) return undefined;
  const [zero, one] = contents;
  return slot === 0 ? [tear(zero), one] : [zero, tear(one)];
}

/** Returns the same sequence in every run. */
export function countingRandom(start = 1): Random {
  let next = start;
  return { uint32: () => Math.imul(next++, 0x9e3779b1) >>> 0 };
}

export type FileChange =
  | { readonly kind: "create" | "sync" | "remove"; readonly name: string }
  | { readonly kind: "append"; readonly name: string; readonly bytes: Uint8Array }
  | { readonly kind: "rename"; readonly name: string; readonly to: string }
  | { readonly kind: "syncNames" };

export function recordFiles(files: SnapshotFiles, record: (change: FileChange) => void): SnapshotFiles {
  return {
    list: () => files.list(),
    read: (name, offset, maxBytes) => files.read(name, offset, maxBytes),
    close: () => files.close(),
    create: async (name) => {
      record({ kind: "create", name });
      await files.create(name);
    },
    append: async (name, bytes) => {
      record({ kind: "append", name, bytes: Uint8Array.from(bytes) });
      await files.append(name, bytes);
    },
    sync: async (name) => {
      record({ kind: "sync", name });
      await files.sync(name);
    },
    rename: async (from, to) => {
      record({ kind: "rename", name: from, to });
      await files.rename(from, to);
    },
    remove: async (name) => {
      record({ kind: "remove", name });
      await files.remove(name);
    },
    syncNames: async () => {
      record({ kind: "syncNames" });
      await files.syncNames();
    },
  };
}

interface Content {
  bytes: Uint8Array;
  synced: Uint8Array;
}

/** Returns the files after a crash. `keeps` determines whether unsynced changes survive. */
export function filesAfter(
  before: SnapshotContents,
  changes: readonly FileChange[],
  keeps: "unsynced" | "synced",
): SnapshotContents {
  let names = new Map([...before].map(([name, bytes]) => [name, { bytes, synced: bytes } as Content]));
  let synced = new Map(names);
  for (const change of changes) {
    if (change.kind === "syncNames") {
      synced = new Map(names);
      continue;
    }
    const content = names.get(change.name);
    if (change.kind === "create")
      names.set(change.name, { bytes: new Uint8Array(0), synced: new Uint8Array(0) });
    else if (change.kind === "remove") names.delete(change.name);
    else if (content === undefined) throw new Error(`no file ${change.name}`);
    else if (change.kind === "append") content.bytes = Buffer.concat([content.bytes, change.bytes]);
    else if (change.kind === "sync") content.synced = content.bytes;
    else if (change.kind === "rename") {
      names.delete(change.name);
      names.set(change.to, content);
    }
  }
  if (keeps === "synced") names = synced;
  return new Map(
    [...names].map(([name, { bytes, synced: kept }]) => [name, keeps === "synced" ? kept : bytes]),
  );
}
