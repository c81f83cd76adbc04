import { type Logger, QuorateError, silentLogger } from "@quorate/base";
import { asIndex, type BatchStore, type LogStore, type RestoredState } from "@quorate/raft";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles, openLog } from "@quorate/storage/internal";
import { describe, expect, it } from "vitest";
import { entryKey, recordKey } from "../../packages/storage/src/log/records.ts";
import type { MemoryContents } from "../../packages/storage/src/memory.ts";
import { bootstrapRecordOf, entry, logOf, member, nodeA, nodeB, persist } from "./builders.ts";
import { countingRandom, damageSlot, type SlotImage } from "./recordedDisk.ts";

interface Disk {
  contents: MemoryContents;
  slots: SlotImage;
}

interface OpenDisk {
  readonly store: LogStore;
  readonly batches: MemoryBatchStore;
  /** Returns the current disk contents. */
  disk(): Disk;
}

const blank: Disk = { contents: [], slots: undefined };

async function openOn({ contents, slots }: Disk, nodeId = nodeA): Promise<OpenDisk> {
  const batches = new MemoryBatchStore(contents);
  const slotFile = new MemorySlotFile(slots);
  const snapshots = new MemorySnapshotFiles();
  const store = await openLog({ batches, slots: slotFile, snapshots, nodeId, random: countingRandom() });
  return { store, batches, disk: () => ({ contents: batches.contents(), slots: slotFile.contents() }) };
}

async function initializedOn(disk: Disk): Promise<OpenDisk> {
  const opened = await openOn(disk);
  await opened.store.initialize(bootstrapRecordOf(opened.store.identity));
  return opened;
}

function restoredOf({ lifecycle }: LogStore): RestoredState {
  if (lifecycle.kind !== "initialized") throw new Error(`${lifecycle.kind}, not initialized`);
  return lifecycle.restored;
}

async function rejection(promise: Promise<unknown>): Promise<QuorateError> {
  const error: unknown = await promise.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  expect(error).toBeInstanceOf(QuorateError);
  return error as QuorateError;
}

/** Allows `writes` writes, and fails all later ones. */
function failingAfter(batches: BatchStore, writes: number): BatchStore {
  let left = writes;
  return {
    get: (key) => batches.get(key),
    range: (from, to, limit) => batches.range(from, to, limit),
    close: () => batches.close(),
    write: async (operations) => {
      left -= 1;
      if (left < 0) throw new Error("EIO: i/o error, fdatasync");
      await batches.write(operations);
    },
  };
}

describe("A log store", () => {
  it("increments the boot count and continues the write sequence after a restart", async () => {
    const first = await openOn(blank);
    expect([first.store.bootCount, first.store.sequence]).toEqual([1, 1]);
    await first.store.promise(member("b"));
    expect(first.store.sequence).toBe(2);
    const second = await openOn(first.disk());
    expect([second.store.bootCount, second.store.sequence]).toEqual([2, 3]);
    expect(second.store.identity).toEqual(first.store.identity);
  });

  it("persists its promise to one bootstrap coordinator and rejects others", async () => {
    const first = await openOn(blank);
    await first.store.promise(member("b"));
    await first.store.promise(member("b"));
    expect((await rejection(first.store.promise(member("c")))).code).toBe("CONFLICT");
    const { store } = await openOn(first.disk());
    expect(store.lifecycle).toEqual({ kind: "uninitialized", promisedTo: member("b") });
    expect((await rejection(store.promise(member("c")))).message).toContain(member("b"));
  });

  it("makes no promise after it has ruled out a bootstrap, but can still join", async () => {
    const first = await openOn(blank);
    await first.store.ruleOutBootstrap();
    const { store } = await openOn(first.disk());
    expect(store.lifecycle).toEqual({ kind: "uninitialized", isJoinOnly: true });
    expect((await rejection(store.promise(member("b")))).code).toBe("CONFLICT");
    await store.initialize(bootstrapRecordOf(store.identity));
    await store.ruleOutBootstrap();
    expect(store.lifecycle.kind).toBe("initialized");
  });

  it("is initialized once and remembers its cluster", async () => {
    const { store, disk } = await initializedOn(blank);
    const bootstrap = bootstrapRecordOf(store.identity);
    expect(await store.initialize(bootstrap)).toBe(restoredOf(store));
    expect((await rejection(store.initialize(bootstrapRecordOf(store.identity, "d")))).code).toBe("CONFLICT");
    expect((await rejection(store.promise(member("b")))).code).toBe("CONFLICT");
    const again = await openOn(disk());
    expect(again.store.lifecycle).toMatchObject({ kind: "initialized", bootstrap });
  });

  it("restores the hard state, terms and configurations", async () => {
    const { store, disk } = await initializedOn(blank);
    const { configuration } = bootstrapRecordOf(store.identity);
    const { encodeConfiguration } = await import("@quorate/raft");
    const change = { ...entry(3, 2, "", "configuration"), data: encodeConfiguration(configuration) };
    await store.write(persist({ term: 1, entries: [entry(1, 1, "", "noop"), entry(2, 1)] }));
    await store.write(persist({ term: 2, vote: member("b"), entries: [change, entry(4, 2)] }));
    const again = restoredOf((await openOn(disk())).store);
    expect(again).toEqual({
      term: 2,
      vote: member("b"),
      recoveryTarget: undefined,
      lastIncluded: { index: 0, term: 0 },
      lastIndex: 4,
      termRuns: [
        { firstIndex: 1, term: 1 },
        { firstIndex: 3, term: 2 },
      ],
      configurations: [
        { index: 0, configuration },
        { index: 3, configuration },
      ],
      bootCount: 2,
    });
  });

  it("replaces a truncated suffix, whether or not its start is cached", async () => {
    const { store, disk } = await initializedOn(blank);
    const many = Array.from({ length: 20_000 }, (_, at) => entry(at + 1, 1, "x"));
    await store.write(persist({ term: 1, entries: many }));
    await store.write(persist({ term: 2, truncateFrom: 19_999, entries: [entry(19_999, 2)] }));
    expect(restoredOf((await openOn(disk())).store).lastIndex).toBe(19_999);
    await store.write(persist({ term: 3, truncateFrom: 3, entries: [entry(3, 3), entry(4, 3)] }));
    expect(await logOf(store, 4)).toEqual([
      "1@1 command x",
      "2@1 command x",
      "3@3 command 3@3",
      "4@3 command 4@3",
    ]);
    const again = await openOn(disk());
    expect(restoredOf(again.store).lastIndex).toBe(4);
    expect(await logOf(again.store, 4)).toEqual(await logOf(store, 4));
  });

  it("truncates the whole log without appending", async () => {
    const { store, disk } = await initializedOn(blank);
    await store.write(persist({ term: 1, entries: [entry(1, 1), entry(2, 1)] }));
    await store.write(persist({ term: 2, truncateFrom: 1 }));
    const again = restoredOf((await openOn(disk())).store);
    expect([again.term, again.lastIndex, again.termRuns]).toEqual([2, 0, []]);
  });

  it("reads at least one entry, and stops at maxBytes or the end of the log", async () => {
    const { store } = await initializedOn(blank);
    const entries = [1, 2, 3, 4].map((index) => entry(index, 1, "x".repeat(100)));
    await store.write(persist({ term: 1, entries }));
    const sizes = async (from: number, to: number, maxBytes: number): Promise<number> =>
      (await store.read(asIndex(from), asIndex(to), maxBytes)).length;
    expect(await sizes(1, 4, 250)).toBe(2);
    expect(await sizes(2, 4, 1)).toBe(1);
    expect(await sizes(1, 4, 400)).toBe(4);
    expect(await sizes(3, 9, 1000)).toBe(2);
    expect(await sizes(5, 9, 1000)).toBe(0);
  });

  it("does not mistake a concurrent truncation for corruption", async () => {
    const { store } = await initializedOn(blank);
    const entries = Array.from({ length: 500 }, (_, at) => entry(at + 1, 1));
    await store.write(persist({ term: 1, entries }));
    const reading = store.read(asIndex(1), asIndex(500), 1_000_000);
    const writing = store.write(persist({ term: 2, truncateFrom: 10, entries: [entry(10, 2)] }));
    await writing;
    expect((await reading).length).toBeGreaterThanOrEqual(10);
    await store.write(persist({ term: 2, entries: [entry(11, 2)] }));
  });

  it("tracks a peer's highest counters, and persists them when its boot count rises", async () => {
    const { store, disk } = await initializedOn(blank);
    await store.recordPeer(member("b"), { runId: "s2", bootCount: 2, sequence: 40 });
    const before = store.sequence;
    await store.recordPeer(member("b"), { runId: "s2", bootCount: 1, sequence: 41 });
    expect(store.sequence).toBe(before);
    expect(store.peerWatermarks.get(member("b"))).toEqual({ runId: "s2", bootCount: 2, sequence: 41 });
    expect((await openOn(disk())).store.peerWatermarks.get(member("b"))).toEqual({
      runId: "s2",
      bootCount: 2,
      sequence: 40,
    });
    await store.recordPeer(member("b"), { runId: "s3", bootCount: 3, sequence: 5 });
    expect((await openOn(disk())).store.peerWatermarks.get(member("b"))).toEqual({
      runId: "s3",
      bootCount: 3,
      sequence: 41,
    });
  });

  it("limits the number of peer watermarks", async () => {
    const { store } = await initializedOn(blank);
    for (let at = 0; at < 300; at += 1) {
      await store.recordPeer(member(`n${at}`), { runId: "s1", bootCount: 1, sequence: 1 });
    }
    expect(store.peerWatermarks.size).toBe(256);
    expect(store.peerWatermarks.has(member("n299"))).toBe(true);
  });

  it("keeps a report of a rollback until it is removed", async () => {
    const { store, disk } = await initializedOn(blank);
    const report = { reporters: [store.identity.nodeId], run: { runId: "s1", bootCount: 1, sequence: 2 } };
    await store.setRollbackReport(report);
    expect((await openOn(disk())).store.rollbackReport).toEqual(report);
    await store.setRollbackReport(undefined);
    expect((await openOn(disk())).store.rollbackReport).toBeUndefined();
  });

  it("rejects another node's data without changing it", async () => {
    const { disk } = await initializedOn(blank);
    const before = disk();
    const error = await rejection(openOn(before, nodeB));
    expect(error.code).toBe("WRONG_DIRECTORY");
    expect(error.message).toContain('node "a"');
    expect(error.message).toContain('node "b"');
    expect(disk()).toEqual(before);
  });

  it("rejects a database and a superblock from different logs", async () => {
    const one = await initializedOn(blank);
    const batches = new MemoryBatchStore();
    const slots = new MemorySlotFile();
    const snapshots = new MemorySnapshotFiles();
    const other = await openLog({ batches, slots, snapshots, nodeId: nodeA, random: countingRandom(77) });
    await other.initialize(bootstrapRecordOf(other.identity));
    const mixed = { contents: batches.contents(), slots: one.disk().slots };
    expect((await rejection(openOn(mixed))).code).toBe("DATA_LOST");
  });

  it("completes pending writes on close, rejects later calls, and can be closed twice", async () => {
    const { store } = await initializedOn(blank);
    const writing = store.write(persist({ term: 1, entries: [entry(1, 1)] }));
    await Promise.all([store.close(), store.close()]);
    await writing;
    expect((await rejection(store.write(persist({ term: 1 })))).code).toBe("CLOSED");
    expect((await rejection(store.read(asIndex(1), asIndex(1), 1))).code).toBe("CLOSED");
  });
});

describe("Crash recovery", () => {
  it("logs data loss as a warning, a torn slot as info, and nothing after a clean shutdown", async () => {
    const { store, disk } = await initializedOn(blank);
    await store.write(persist({ term: 1, entries: [entry(1, 1), entry(2, 1)] }));
    const { contents, slots } = disk();
    const logged: string[] = [];
    const logger: Logger = {
      ...silentLogger,
      info: (_, message) => logged.push(`info ${message}`),
      warn: (_, message) => logged.push(`warn ${message}`),
    };
    const openWith = (left: MemoryContents, superblock: SlotImage): Promise<LogStore> =>
      openLog({
        batches: new MemoryBatchStore(left),
        slots: new MemorySlotFile(superblock),
        snapshots: new MemorySnapshotFiles(),
        nodeId: nodeA,
        random: countingRandom(),
        logger,
        location: "DIR",
      });
    await openWith(contents, slots);
    expect(logged).toEqual([]);
    await openWith(contents, damageSlot(slots, store.sequence % 2 === 0 ? 0 : 1));
    expect(logged.splice(0)).toEqual([
      expect.stringMatching(/^info DIR: slot \d of the superblock was torn/),
    ]);
    const holed = contents.filter(([key]) => Buffer.compare(key, entryKey(asIndex(2))) !== 0);
    await openWith(holed, slots);
    expect(logged).toEqual([
      expect.stringMatching(/^warn DIR: entry 1 is missing; .* The node cannot vote .* up to entry 2/),
    ]);
  });

  it("deletes truncated entries that reappeared, without setting a recovery target", async () => {
    const { store, batches, disk } = await initializedOn(blank);
    await store.write(persist({ term: 1, entries: [entry(1, 1), entry(2, 1)] }));
    const old = (await batches.get(entryKey(asIndex(2))))!;
    await store.write(persist({ term: 2, truncateFrom: 2 }));
    await batches.write([{ kind: "put", key: entryKey(asIndex(2)), value: old }]);
    const again = await openOn(disk());
    expect(restoredOf(again.store)).toMatchObject({ lastIndex: 1, recoveryTarget: undefined });
    expect(await again.batches.get(entryKey(asIndex(2)))).toBeUndefined();
  });

  it("refuses to start with one corrupt slot and an empty database, because a vote may be lost", async () => {
    const { store, disk } = await initializedOn(blank);
    await store.write(persist({ term: 1, vote: member("b") }));
    const error = await rejection(openOn({ contents: [], slots: damageSlot(disk().slots, 0) }));
    expect(error.code).toBe("DATA_LOST");
    expect(error.message).toContain("the database has no state record. The last vote may have been lost");
  });
});

describe("After a failed write a log store", () => {
  it("rejects every call with the first error, and reopens as a voter", async () => {
    const before = await initializedOn(blank);
    await before.store.write(persist({ term: 1, entries: [entry(1, 1)] }));
    const { contents, slots } = before.disk();
    const batches = new MemoryBatchStore(contents);
    const slotFile = new MemorySlotFile(slots);
    const failing = failingAfter(batches, 1); // Let the write during recovery succeed.
    const store = await openLog({
      batches: failing,
      slots: slotFile,
      snapshots: new MemorySnapshotFiles(),
      nodeId: nodeA,
      random: countingRandom(),
    });
    const first = await rejection(store.write(persist({ term: 2, entries: [entry(2, 2)] })));
    expect([first.code, first.outcome]).toEqual(["STORAGE_FAILED", "unknown"]);
    expect(first.message).toContain("EIO");
    expect(await rejection(store.write(persist({ term: 3 })))).toBe(first);
    expect(await rejection(store.read(asIndex(1), asIndex(1), 1))).toBe(first);
    expect(await rejection(store.recordPeer(member("b"), { runId: "s1", bootCount: 1, sequence: 1 }))).toBe(
      first,
    );
    const again = await openOn({ contents: batches.contents(), slots: slotFile.contents() });
    expect(restoredOf(again.store)).toMatchObject({ recoveryTarget: undefined, lastIndex: 1, term: 1 });
  });
});

describe("A checksum failure at run time", () => {
  it("stops the store if an entry is corrupt", async () => {
    const { store, batches } = await initializedOn(blank);
    await store.write(persist({ term: 1, entries: [entry(1, 1), entry(2, 1), entry(3, 1)] }));
    const value = Uint8Array.from((await batches.get(entryKey(asIndex(3))))!);
    value[(2 * value.length) / 3 - 1]! ^= 1;
    await batches.write([{ kind: "put", key: entryKey(asIndex(3)), value }]);
    const error = await rejection(store.read(asIndex(1), asIndex(3), 1000));
    expect(error.code).toBe("STORAGE_FAILED");
    expect(error.message).toContain("entry 2 is corrupt");
    expect(await rejection(store.write(persist({ term: 2 })))).toBe(error);
  });

  it("stops the store if a read returns a valid but stale entry", async () => {
    const { store, batches } = await initializedOn(blank);
    await store.write(persist({ term: 1, entries: [entry(1, 1), entry(2, 1)] }));
    const old = (await batches.get(entryKey(asIndex(2))))!;
    await store.write(persist({ term: 2, truncateFrom: 2, entries: [entry(2, 2)] }));
    await batches.write([{ kind: "put", key: entryKey(asIndex(2)), value: old }]);
    const error = await rejection(store.read(asIndex(2), asIndex(2), 1000));
    expect(error.message).toContain("entry 2 is not the one that was written");
  });
});

describe("If any one database value is lost or corrupt, recovery", () => {
  it("keeps the term and vote, and either keeps the whole log or sets a recovery target", async () => {
    const { store, disk } = await initializedOn(blank);
    for (let index = 1; index <= 5; index += 1) {
      await store.write(persist({ term: index, vote: member("b"), entries: [entry(index, index)] }));
    }
    await store.recordPeer(member("b"), { runId: "s1", bootCount: 1, sequence: 1 });
    const { contents, slots } = disk();
    const whole = await logOf(store, 5);
    for (const [at, [key, value]] of contents.entries()) {
      for (const damage of ["gone", "garbled"] as const) {
        const garbled = Uint8Array.from(value);
        garbled[garbled.length >> 1]! ^= 4;
        const left = contents.filter((_, other) => other !== at);
        const damaged = damage === "gone" ? left : [...left, [key, garbled] as const];
        const opened = await openOn({ contents: damaged, slots });
        const { lifecycle } = opened.store;
        const restored =
          lifecycle.kind === "metadataLost"
            ? await opened.store.initialize(bootstrapRecordOf(opened.store.identity))
            : restoredOf(opened.store);
        expect([restored.term, restored.vote]).toEqual([5, member("b")]);
        if (restored.lastIndex === 5) expect(await logOf(opened.store, 5)).toEqual(whole);
        else expect(restored.recoveryTarget).toEqual({ lastIndex: 5, lastTerm: 5 });
        expect(await logOf(opened.store, restored.lastIndex)).toEqual(whole.slice(0, restored.lastIndex));
      }
    }
    expect(contents.some(([key]) => Buffer.compare(key, recordKey) === 0)).toBe(true);
  });
});
