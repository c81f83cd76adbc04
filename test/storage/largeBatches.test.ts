import { join } from "node:path";
import type { BatchOperation, BatchStore, Entry } from "@quorate/raft";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles, openLog } from "@quorate/storage/internal";
import { Level } from "level";
import { describe, expect, it } from "vitest";
import {
  LevelBatchStore,
  openLevelBatchStore,
} from "../../packages/storage/src/directory/levelBatchStore.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { bootstrapRecordOf, entry, logOf, nodeA, persist } from "./builders.ts";
import { countingRandom } from "./recordedDisk.ts";

/** 256 KiB in values of 1 KiB, and the one that starts the next turn. */
const operationsPerTurn = 257;

/** Calls `body` with a function that returns the number of the current event-loop turn. */
async function countingTurns(body: (turn: () => number) => Promise<void>): Promise<void> {
  let turns = 0;
  let isOver = false;
  const next = (): void => {
    turns += 1;
    if (!isOver) setImmediate(next);
  };
  setImmediate(next);
  await body(() => turns);
  isOver = true;
}

describe("LevelBatchStore", () => {
  it("yields to the event loop while it builds a large batch", async () => {
    const store = await openLevelBatchStore(join(temporaryDirectory(), "log"));
    const checkOptionsIn = new Map<number, number>();
    await countingTurns(async (turn) => {
      function* operations(): Generator<BatchOperation, void> {
        for (let at = 0; at < 5_000; at += 1) {
          checkOptionsIn.set(turn(), (checkOptionsIn.get(turn()) ?? 0) + 1);
          yield { kind: "put", key: Buffer.from(`key ${at}`), value: Buffer.alloc(1_024) };
        }
      }
      await store.write(operations());
    });
    expect(Math.max(...checkOptionsIn.values())).toBeLessThanOrEqual(operationsPerTurn);
    expect([...checkOptionsIn.values()].reduce((sum, taken) => sum + taken, 0)).toBe(5_000);
    await store.close();
  });
});

/** Only garbage collection frees the native memory of an iterator, and V8 does not account for it. */
describe("LevelBatchStore memory management", () => {
  interface Database {
    iterator(options: unknown): { nextv(size: number): Promise<unknown[]> };
  }

  it("completes a write that is in flight during close, and rejects later writes", async () => {
    const path = join(temporaryDirectory(), "log");
    const store = await openLevelBatchStore(path);
    const put = (value: Buffer): readonly BatchOperation[] => [
      { kind: "put", key: Buffer.from("key"), value },
    ];
    await store.write(put(Buffer.alloc(1)));
    await Promise.all([store.write(put(Buffer.alloc(1_000_000))), store.close()]);
    await expect(store.write(put(Buffer.alloc(2)))).rejects.toThrow();
    const again = await openLevelBatchStore(path);
    expect(await again.get(Buffer.from("key"))).toHaveLength(1_000_000);
    await again.close();
  });

  it("retains at most one pair after a range read", async () => {
    const level = new Level<Uint8Array, Uint8Array>(join(temporaryDirectory(), "log"), {
      keyEncoding: "view",
      valueEncoding: "view",
    });
    await level.open();
    const store = new LevelBatchStore(level);
    const database = level as Database;
    const begin = database.iterator.bind(database);
    let held = 0;
    database.iterator = (options) => {
      const iterator = begin(options);
      const next = iterator.nextv.bind(iterator);
      iterator.nextv = async (size) => {
        const pairs = await next(size);
        held = pairs.length;
        return pairs;
      };
      return iterator;
    };
    const keys = Array.from({ length: 100 }, (_, at) => Buffer.from(`key ${at + 100}`));
    await store.write(keys.map((key) => ({ kind: "put", key, value: Buffer.alloc(50_000) })));
    for (const limit of [1, 30, 99, 100]) {
      const read = await store.range(Buffer.from("key"), Buffer.from("l"), limit);
      expect(read.map(([key]) => Buffer.from(key))).toEqual(keys.slice(0, limit));
      expect(held).toBeLessThanOrEqual(1);
    }
    await store.close();
  });
});

describe("The log store", () => {
  it("encodes each record only when the batch consumes it", async () => {
    const inner = new MemoryBatchStore();
    let encoded = 0;
    const aheads: number[] = [];
    const batches: BatchStore = {
      get: (key) => inner.get(key),
      range: (from, to, limit) => inner.range(from, to, limit),
      close: () => inner.close(),
      async write(operations) {
        const taken: BatchOperation[] = [];
        for (const operation of operations) {
          taken.push(operation);
          aheads.push(encoded - 4 * taken.length);
        }
        await inner.write(taken);
      },
    };
    const snapshots = new MemorySnapshotFiles();
    const random = countingRandom();
    const log = await openLog({
      batches,
      slots: new MemorySlotFile(undefined),
      snapshots,
      nodeId: nodeA,
      random,
    });
    await log.initialize(bootstrapRecordOf(log.identity));
    const entries = Array.from({ length: 100 }, (_, at): Entry => {
      const data = new Uint8Array(8_000); // Four entries fill a record.
      return Object.defineProperty({ ...entry(at + 1, 1) }, "data", {
        get: () => {
          encoded = Math.max(encoded, at + 1);
          return data;
        },
      });
    });
    aheads.length = 0;
    await log.write(persist({ term: 1, entries }));
    expect(encoded).toBe(100);
    expect(Math.max(...aheads)).toBe(1);
    expect(aheads).toHaveLength(26); // Includes the state record.
    expect(await logOf(log, 100)).toHaveLength(100);
    await log.close();
  });
});
