/**
 * Records all writes, so that a test can reconstruct the disk after a crash or corruption: any prefix of the
 * writes, a torn slot, lost batches or lost unsynced files.
 */
import type { Random } from "@quorate/base";
import type { BatchOperation, BatchStore, Slot, SlotContents, SlotFile, SnapshotFiles } from "@quorate/raft";
import { MemoryBatchStore, MemorySlotFile, slotBytes, withSlots } from "@quorate/storage/internal";
import { decodeChecked } from "../../packages/storage/src/bytes.ts";
import type { SnapshotContents } from "../../packages/storage/src/memory.ts";

/** The contents of a slot file, or undefined if there is none. */
export type SlotImage = SlotContents | undefined;

export type DiskWrite =
  | { readonly kind: "batch"; readonly operations: readonly BatchOperation[] }
  | { readonly kind: "slot"; readonly slot: Slot; readonly content: Uint8Array };

export interface Stores {
  readonly batches: BatchStore;
  readonly slots: SlotFile;
}

export function recordWrites({ batches, slots }: Stores, record: (write: DiskWrite) => void): Stores {
  let isWriting = false;
  const track = async (write: Promise<void>): Promise<void> => {
    if (isWriting) throw new Error("Two writes overlap, so they could reach the disk in either order.");
    isWriting = true;
    await write.finally(() => {
      isWriting = false;
    });
  };
  return {
    batches: {
      get: (key) => batches.get(key),
      range: (from, to, limit) => batches.range(from, to, limit),
      close: () => batches.close(),
      write: async (given) => {
        const operations = [...given];
        record({ kind: "batch", operations });
        await track(batches.write(operations));
      },
    },
    slots: {
      read: () => slots.read(),
      close: () => slots.close(),
      write: async (slot, content) => {
        record({ kind: "slot", slot, content });
        await track(slots.write(slot, content));
      },
    },
  };
}

/** Returns the disk contents after `writes`. Skips the nth batch if `isLost(n)` is true. */
export async function replay(
  writes: readonly DiskWrite[],
  isLost: (batch: number) => boolean = () => false,
): Promise<{ batches: MemoryBatchStore; slots: SlotImage }> {
  const batches = new MemoryBatchStore();
  const slots = new MemorySlotFile();
  let batch = 0;
  for (const write of writes) {
    if (write.kind === "slot") await slots.write(write.slot, write.content);
    else if (!isLost(batch++)) await batches.write(write.operations);
  }
  return { batches, slots: slots.contents() };
}

/** Returns a partly written slot, which fails verification although the header of an append is intact. */
function tear(content: Uint8Array): Uint8Array {
  const torn = new Uint8Array(slotBytes).fill(0xee);
  torn.set(content.subarray(0, decodeChecked(content)?.length === 0 ? 4 : 50));
  return torn;
}

export function slotsWrittenBy(write: DiskWrite | undefined): Slot[] {
  if (write?.kind !== "slot") return [];
  return Array.from({ length: write.content.length / slotBytes }, (_, at) => write.slot + at);
}

/**
 * Returns what can reach the disk if the power fails before `write` is durable. Each slot is old, torn or new. A write
 * of more than four slots has too many combinations, so it is only torn at each slot in turn.
 */
export function partialWrites(write?: DiskWrite): readonly (readonly DiskWrite[])[] {
  if (write?.kind !== "slot") return [[]];
  const whole = slotsWrittenBy(write).map((slot, at) => {
    return { ...write, slot, content: write.content.subarray(at * slotBytes, (at + 1) * slotBytes) };
  });
  const torn = whole.map((one) => ({ ...one, content: tear(one.content) }));
  if (whole.length > 4) return [[], ...torn.map((last, at) => [...whole.slice(0, at), last])];
  let partials: DiskWrite[][] = [[]];
  for (const [at, one] of whole.entries()) {
    partials = partials.flatMap((before) => [before, [...before, torn[at]!], [...before, one]]);
  }
  // The last combination is the complete write.
  return partials.slice(0, -1);
}

export function damageSlot(contents: SlotImage, slot: Slot): SlotImage {
  return contents && withSlots(contents, slot, tear(contents[slot]!));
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
    if (change.kind === "create") {
      names.set(change.name, { bytes: new Uint8Array(0), synced: new Uint8Array(0) });
    } else if (change.kind === "remove") {
      names.delete(change.name);
    } else if (content === undefined) {
      throw new Error(`no file ${change.name}`);
    } else if (change.kind === "append") {
      content.bytes = Buffer.concat([content.bytes, change.bytes]);
    } else if (change.kind === "sync") {
      content.synced = content.bytes;
    } else if (change.kind === "rename") {
      names.delete(change.name);
      names.set(change.to, content);
    }
  }
  if (keeps === "synced") names = synced;
  return new Map(
    [...names].map(([name, { bytes, synced: kept }]) => [name, keeps === "synced" ? kept : bytes]),
  );
}
