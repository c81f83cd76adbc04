import { systemRandom } from "@quorate/base";
import type { Slot } from "@quorate/raft";
import { encodeConfiguration } from "@quorate/raft";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles, openLog } from "@quorate/storage/internal";
import { describe, expect, it } from "vitest";
import { bootstrapRecordOf, entry, nodeA, persist } from "./builders.ts";

/** Lets a blocked write continue. */
type Release = () => void;

class HeldBatches extends MemoryBatchStore {
  isHeld = false;
  held: Release[] = [];

  override async write(operations: Parameters<MemoryBatchStore["write"]>[0]): Promise<void> {
    if (this.isHeld) await new Promise<void>((resolve) => this.held.push(resolve));
    await super.write(operations);
  }
}

class HeldSlots extends MemorySlotFile {
  isHeld = false;
  held: Release[] = [];

  override async write(slot: Slot, content: Uint8Array): Promise<void> {
    if (this.isHeld) await new Promise<void>((resolve) => this.held.push(resolve));
    await super.write(slot, content);
  }
}

async function settle(): Promise<void> {
  for (let hop = 0; hop < 50; hop += 1) await Promise.resolve();
}

describe("A write", () => {
  it("updates the superblock only after the batch is durable, and resolves after both", async () => {
    const batches = new HeldBatches();
    const slots = new HeldSlots();
    const snapshots = new MemorySnapshotFiles();
    const log = await openLog({ batches, slots, snapshots, nodeId: nodeA, random: systemRandom() });
    await log.initialize(bootstrapRecordOf(log.identity));
    batches.isHeld = true;
    slots.isHeld = true;
    const before = log.sequence;
    let isDone = false;
    const write = log.write(persist({ term: 1, entries: [entry(1, 1)] })).then(() => {
      isDone = true;
    });
    await settle();
    expect(batches.held).toHaveLength(1);
    expect(slots.held, "the superblock must wait for the batch").toHaveLength(0);
    batches.held[0]?.();
    await settle();
    expect(slots.held).toHaveLength(1);
    expect([isDone, log.sequence], "the write must wait for the superblock").toEqual([false, before]);
    slots.held[0]?.();
    await write;
    expect(log.sequence).toBe(before + 1);
    await log.close();
  });

  it("waits for the journal alone if it is a small append, and reuses the journal only after a checkpoint", async () => {
    const batches = new HeldBatches();
    const slots = new HeldSlots();
    const snapshots = new MemorySnapshotFiles();
    const log = await openLog({ batches, slots, snapshots, nodeId: nodeA, random: systemRandom() });
    await log.initialize(bootstrapRecordOf(log.identity));
    await log.write(persist({ term: 1 }));
    batches.isHeld = true;
    slots.isHeld = true;
    const largest = "x".repeat(32_768 - 32);
    const start = log.sequence;
    const first = log.write(persist({ term: 1, entries: [entry(1, 1, largest)] }));
    const rest = [log.checkpoint(), log.write(persist({ term: 1, entries: [entry(2, 1)] }))];
    for (const [step, store, completed] of [
      ["the first append", slots, 0],
      ["the checkpoint's batch", batches, 1],
      ["the checkpoint's superblock", slots, 1],
      ["the second append", slots, 2],
    ] as const) {
      await settle();
      expect([...batches.held, ...slots.held], step).toEqual([store.held[0]]);
      expect(log.sequence - start, step).toBe(completed);
      store.held.pop()?.();
    }
    await Promise.all([first, ...rest]);
    const data = encodeConfiguration(bootstrapRecordOf(log.identity).configuration);
    for (const serial of [entry(3, 1, `${largest}x`), { ...entry(4, 1, "", "configuration"), data }]) {
      const write = log.write(persist({ term: 1, entries: [serial] }));
      await settle();
      expect(slots.held, "a large write or a configuration waits for its batch").toHaveLength(0);
      batches.held.pop()?.();
      await settle();
      slots.held.pop()?.();
      await write;
    }
    await log.close();
  });

  it("deletes truncated entries, so the next recovery reports nothing", async () => {
    const batches = new MemoryBatchStore();
    const slots = new MemorySlotFile();
    const snapshots = new MemorySnapshotFiles();
    const log = await openLog({ batches, slots, snapshots, nodeId: nodeA, random: systemRandom() });
    await log.initialize(bootstrapRecordOf(log.identity));
    await log.write(persist({ term: 1, entries: [entry(1, 1), entry(2, 1), entry(3, 1)] }));
    await log.write(persist({ term: 2, truncateFrom: 2 }));
    const logged: string[] = [];
    const print = (_: object, message: string): void => void logged.push(message);
    const reopened = await openLog({
      batches: new MemoryBatchStore(batches.contents()),
      slots: new MemorySlotFile(slots.contents()),
      snapshots: new MemorySnapshotFiles(),
      nodeId: nodeA,
      random: systemRandom(),
      logger: { debug: print, info: print, warn: print, error: print },
    });
    expect(logged).toEqual([]);
    await reopened.close();
    await log.close();
  });
});
