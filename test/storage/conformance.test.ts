import { join } from "node:path";
import type { BatchStore, SlotFile, SnapshotFiles } from "@quorate/raft";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles } from "@quorate/storage/internal";
import { describe, it } from "vitest";
import { DiskSlotFile, DiskSnapshotFiles } from "../../packages/storage/src/directory/files.ts";
import { openLevelBatchStore } from "../../packages/storage/src/directory/levelBatchStore.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { batchStoreSuite, slotFileSuite, snapshotFilesSuite } from "./conformance.ts";

describe("LevelBatchStore", () => {
  const suite = batchStoreSuite(async () => {
    const path = join(temporaryDirectory(), "log");
    const store = await openLevelBatchStore(path);
    const reopen = async (): Promise<BatchStore> => {
      await store.close();
      return openLevelBatchStore(path);
    };
    return { store, reopen };
  });
  for (const { name, run } of suite) it(name, run);
});

describe("MemoryBatchStore", () => {
  const suite = batchStoreSuite(async () => {
    const store = new MemoryBatchStore();
    return { store, reopen: async () => new MemoryBatchStore(store.contents()) };
  });
  for (const { name, run } of suite) it(name, run);
});

describe("DiskSlotFile", () => {
  const suite = slotFileSuite(async () => {
    const path = join(temporaryDirectory(), "superblock");
    const file = new DiskSlotFile(path);
    const reopen = async (): Promise<SlotFile> => {
      await file.close();
      return new DiskSlotFile(path);
    };
    return { file, reopen };
  });
  for (const { name, run } of suite) it(name, run);
});

describe("MemorySlotFile", () => {
  const suite = slotFileSuite(async () => {
    const file = new MemorySlotFile();
    return { file, reopen: async () => new MemorySlotFile(file.contents()) };
  });
  for (const { name, run } of suite) it(name, run);
});

describe("DiskSnapshotFiles", () => {
  const suite = snapshotFilesSuite(async () => {
    const path = join(temporaryDirectory(), "snapshots");
    const files = new DiskSnapshotFiles(path);
    const reopen = async (): Promise<SnapshotFiles> => {
      await files.close();
      return new DiskSnapshotFiles(path);
    };
    return { files, reopen };
  });
  for (const { name, run } of suite) it(name, run);
});

describe("MemorySnapshotFiles", () => {
  const suite = snapshotFilesSuite(async () => {
    const files = new MemorySnapshotFiles();
    return { files, reopen: async () => new MemorySnapshotFiles(files.contents()) };
  });
  for (const { name, run } of suite) it(name, run);
});
