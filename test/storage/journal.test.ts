/** The journal under power failures and damaged slots. `recovery.full.test.ts` adds lost batches and second crashes. */
import { silentLogger } from "@quorate/base";
import { asIndex, asTerm, type LogStore } from "@quorate/raft";
import {
  MemoryBatchStore,
  MemorySlotFile,
  MemorySnapshotFiles,
  openLog,
  slotBytes,
  withSlots,
} from "@quorate/storage/internal";
import { describe, expect, it, vi } from "vitest";
import { encodeAppend } from "../../packages/storage/src/log/journal.ts";
import { bootstrapRecordOf, entry, logOf, nodeA, persist, textOf } from "./builders.ts";
import {
  countingRandom,
  type DiskWrite,
  damageSlot,
  partialWrites,
  recordWrites,
  replay,
  type SlotImage,
  type Stores,
  slotsWrittenBy,
} from "./recordedDisk.ts";

/** The payload of the largest small append. */
const largest = 32_768 - 32;

function open(stores: Stores, logger = silentLogger): Promise<LogStore> {
  return openLog({
    ...stores,
    snapshots: new MemorySnapshotFiles(),
    nodeId: nodeA,
    random: countingRandom(),
    logger,
  });
}

/** Returns a member in term 1, and records what it writes and acknowledges. */
async function recordedLog() {
  const stores = { batches: new MemoryBatchStore(), slots: new MemorySlotFile() };
  const writes: DiskWrite[] = [];
  const warn = vi.fn();
  const store = await open(
    recordWrites(stores, (write) => writes.push(write)),
    { ...silentLogger, warn },
  );
  await store.initialize(bootstrapRecordOf(store.identity));
  await store.write(persist({ term: 1 }));
  const log: string[] = [];
  /** For each entry, the number of disk writes before it was acknowledged. */
  const acknowledgedAfter: number[] = [];
  const append = async (...sizes: number[]): Promise<void> => {
    for (const size of sizes) {
      const next = entry(log.length + 1, 1, "".padEnd(size, `${log.length} `));
      await store.write(persist({ term: 1, entries: [next] }));
      log.push(textOf(next));
      acknowledgedAfter.push(writes.length);
    }
  };
  return { ...stores, store, writes, warn, log, acknowledgedAfter, append };
}

/** Recovers from `writes`, and appends the writes of the recovery to `record`. */
async function recover(
  writes: readonly DiskWrite[],
  damage = (slots: SlotImage) => slots,
  record: DiskWrite[] = [],
) {
  const { batches, slots } = await replay(writes);
  const stores = { batches, slots: new MemorySlotFile(damage(slots)) };
  const store = await open(recordWrites(stores, (write) => record.push(write)));
  if (store.lifecycle.kind !== "initialized") throw new Error(`The node is ${store.lifecycle.kind}.`);
  const { lastIndex, recoveryTarget } = store.lifecycle.restored;
  return { log: await logOf(store, lastIndex), recoveryTarget };
}

const corrupt = (slots: readonly number[]) => (image: SlotImage) => slots.reduce(damageSlot, image);
const range = (first: number, count: number): number[] =>
  Array.from({ length: count }, (_, at) => first + at);

describe("The journal", () => {
  it("takes 128 appends in slots of their own, and is reused after a checkpoint", async () => {
    const { writes, append } = await recordedLog();
    const start = writes.length;
    await append(...Array(130).fill(10));
    const appends = range(1, 128).map((at) => [2 * at, 2 * at + 1]);
    expect(writes.slice(start).map(slotsWrittenBy)).toEqual([...appends, [], [0], [2, 3]]);
    // The merged appends, the append that did not fit, and the state record.
    expect(writes.at(-3)).toMatchObject({ operations: { length: 3 } });
  });

  it("holds 64 to 192 KiB of entries, and a different amount in each generation", async () => {
    const { writes, append } = await recordedLog();
    const start = writes.length;
    await append(...Array(200).fill(8_192 - 32));
    const checkpoints = writes.slice(start).flatMap(({ kind }, at) => (kind === "batch" ? [at] : []));
    const heldKiB = checkpoints.slice(1).map((at, before) => 8 * (at - checkpoints[before]! - 2));
    expect(heldKiB.filter((held) => held < 64 || held > 192)).toEqual([]);
    expect(new Set(heldKiB).size).toBeGreaterThan(3);
  });

  it("keeps every acknowledged entry at each crash point of an append, a checkpoint, a reuse and a stop", async () => {
    const { store, writes, log, acknowledgedAfter, append } = await recordedLog();
    const start = writes.length;
    await append(10, 5_000, 10);
    await store.checkpoint();
    await append(5_000, 10, ...Array(7).fill(largest), 10, 10);
    // The previous reuse was due to the byte limit. These appends use up the slots.
    await append(...Array(130).fill(10));
    await store.close();
    for (let cut = start; cut <= writes.length; cut += 1) {
      const acknowledged = acknowledgedAfter.filter((after) => after <= cut).length;
      for (const partial of partialWrites(writes[cut])) {
        const found = await recover([...writes.slice(0, cut), ...partial]);
        expect([acknowledged, acknowledged + 1]).toContain(found.log.length);
        expect(found).toEqual({ log: log.slice(0, found.log.length) });
      }
    }
  });

  it("keeps them at each crash point of the recovery from a torn append", async () => {
    const { writes, log, append } = await recordedLog();
    await append(10, 5_000, 10);
    for (const torn of partialWrites(writes.at(-1))) {
      const crashed = [...writes.slice(0, -1), ...torn];
      const recovery: DiskWrite[] = [];
      const first = await recover(crashed, undefined, recovery);
      expect(first.log.slice(0, 2)).toEqual(log.slice(0, 2));
      for (let cut = 0; cut <= recovery.length; cut += 1) {
        for (const partial of partialWrites(recovery[cut])) {
          expect(await recover([...crashed, ...recovery.slice(0, cut), ...partial])).toEqual(first);
        }
      }
    }
  });

  it("repairs any one slot that is corrupt, zeroed, stale or misdirected, also in the last append", async () => {
    const { store, slots, writes, log, append } = await recordedLog();
    await append(5_000, 10, 10, 9_000);
    await store.checkpoint();
    const stale = slots.contents()!;
    await append(10, 9_000, 10);
    for (const slot of range(2, 16)) {
      expect(await recover(writes, corrupt([slot]))).toEqual({ log });
      for (const content of [new Uint8Array(slotBytes), stale[slot]!, stale[0]!, slots.contents()![5]!]) {
        expect(await recover(writes, (image) => withSlots(image, slot, content))).toEqual({ log });
      }
    }
  });

  it("sets a recovery target if both copies of an earlier append are lost, even if the last one is torn", async () => {
    const { writes, log, append } = await recordedLog();
    await append(10, 10, 5_000);
    const recovering = { log: log.slice(0, 1), recoveryTarget: { lastIndex: 3, lastTerm: 1 } };
    expect(await recover(writes, corrupt([4, 5]))).toEqual(recovering);
    expect(await recover(writes, corrupt([4, 5, 6, 7, 8]))).toEqual(recovering);
    expect(await recover(writes.toSpliced(-2, 1))).toEqual(recovering);
  });

  it("refuses to start if more slots are corrupt than one append writes", async () => {
    const { writes, log, append } = await recordedLog();
    await append(10, largest);
    const recovery: DiskWrite[] = [];
    expect(await recover(writes, corrupt(range(4, 18)), recovery)).toEqual({ log: log.slice(0, 1) });
    expect(recovery.flatMap(slotsWrittenBy).slice(0, 18), "torn slots do not add up").toEqual(range(4, 18));
    const zeroed = (image: SlotImage) => withSlots(image, 2, new Uint8Array(19 * slotBytes));
    await expect(recover(writes, zeroed)).rejects.toThrow(/journal is corrupt or truncated/);
  });

  it("refuses to start if it shows that the database and the superblock both lost a write", async () => {
    const { writes, append } = await recordedLog();
    await append(10);
    await expect(recover(writes.toSpliced(-3, 2))).rejects.toThrow(/older than the journal/);
  });

  it("does not bring back a truncated entry", async () => {
    const { store, writes, log, append } = await recordedLog();
    await append(10, 10, 10);
    await store.write(persist({ term: 1, truncateFrom: 2 }));
    expect(await recover(writes)).toEqual({ log: log.slice(0, 1) });
  });

  it("ignores an append of an earlier generation that has the next sequence number", async () => {
    const { writes, log, append } = await recordedLog();
    await append(10, 10, 10);
    // Two appends are unreadable for one start, whose first write takes the number of the first.
    const recovery: DiskWrite[] = [];
    await recover(writes.slice(0, -2), undefined, recovery);
    expect(await recover([...writes, ...recovery])).toEqual({ log: log.slice(0, 1) });
  });

  it("does not mistake a value for an append", async () => {
    const { store, writes } = await recordedLog();
    const last = { index: asIndex(99), term: asTerm(1), chain: 0 };
    const forged = encodeAppend({ generation: 99, sequence: 99, last, entries: Uint8Array.of(1) });
    // The copies have 47 bytes each, so one of these offsets would put a copy at the start of a slot.
    for (const offset of range(1, 47)) {
      const data = Buffer.alloc(5_000).fill(forged.subarray(0, 47), offset);
      await store.write(persist({ term: 1, entries: [{ ...entry(offset, 1), data }] }));
    }
    expect((await recover(writes)).log).toHaveLength(47);
  });

  it("serves copies of its entries without a write, also during a checkpoint", async () => {
    const { store, writes, log, append } = await recordedLog();
    await append(largest + 1, ...Array(40).fill(1_500));
    const count = writes.length;
    for (const { data } of await store.read(asIndex(1), asIndex(41), Infinity)) data.fill(0);
    expect(writes).toHaveLength(count);
    const [read] = await Promise.all([logOf(store, 41), store.checkpoint()]);
    expect(read).toEqual(log);
    expect(await recover(writes)).toEqual({ log });
  });

  it("repairs a database that has lost the last checkpoint, unless the slots were reused", async () => {
    const { store, writes, log, append } = await recordedLog();
    await append(10, 10);
    await store.checkpoint();
    expect(await recover(writes.toSpliced(-2, 1))).toEqual({ log });
    await append(10);
    expect(await recover(writes.toSpliced(-3, 1))).toEqual({
      log: [],
      recoveryTarget: { lastIndex: 3, lastTerm: 1 },
    });
  });

  it("is not needed after a clean stop", async () => {
    const { store, writes, log, append } = await recordedLog();
    await append(10, 10);
    await store.close();
    expect(await recover(writes, corrupt(range(2, 4)))).toEqual({ log });
  });

  it("stops the store if its write fails, and writes nothing more", async () => {
    const { store, slots, writes, append } = await recordedLog();
    await append(10);
    vi.spyOn(slots, "write").mockRejectedValueOnce(new Error("EIO"));
    await expect(append(10)).rejects.toMatchObject({ code: "STORAGE_FAILED", outcome: "unknown" });
    const count = writes.length;
    await expect(append(10)).rejects.toThrow("EIO");
    await store.close();
    expect(writes).toHaveLength(count);
  });

  it.each(["checkpoint", "close"] as const)(
    "keeps its entries if the batch of %s() fails",
    async (method) => {
      const { store, batches, writes, warn, log, append } = await recordedLog();
      await append(10, 10);
      vi.spyOn(batches, "write").mockRejectedValueOnce(new Error("ENOSPC"));
      if (method === "checkpoint") await expect(store.checkpoint()).rejects.toThrow("ENOSPC");
      else await store.close();
      expect(warn).toHaveBeenCalledTimes(method === "close" ? 1 : 0);
      await expect(append(10)).rejects.toThrow("ENOSPC");
      expect(await recover(writes.slice(0, -1))).toEqual({ log });
    },
  );
});
