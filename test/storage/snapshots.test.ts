import { asIndex, type SnapshotFiles } from "@quorate/raft";
import { MemoryBatchStore } from "@quorate/storage/internal";
import { describe, expect, it } from "vitest";
import { entryKey } from "../../packages/storage/src/log/records.ts";
import { bootstrapRecordOf, entry, persist } from "./builders.ts";
import {
  at,
  blank,
  configurationAt,
  contentOf,
  type Disk,
  entriesOf,
  logOf,
  openOn,
  rejection,
  restoredOf,
  snapshotOf,
  stored,
} from "./snapshotDisk.ts";

describe("A local snapshot", () => {
  it("can be read in chunks, before and after a restart", async () => {
    const { store, disk } = await logOf(5);
    const header = await snapshotOf(store, at(3), "hello snapshot");
    expect(header).toMatchObject({ lastIncluded: at(3), bytes: 14 });
    expect(store.snapshots.kept).toEqual([header]);
    expect(await contentOf(store, header)).toBe("hello snapshot");
    const again = await openOn(disk());
    expect(again.store.snapshots.kept).toEqual([header]);
    expect(restoredOf(again.store).snapshot).toEqual(header);
    expect(restoredOf(again.store).lastIncluded).toEqual(at(0, 0));
    expect(await contentOf(again.store, header)).toBe("hello snapshot");
  });

  it("has the same chain value on every member", async () => {
    const one = await logOf(5);
    const other = await logOf(4);
    const header = await snapshotOf(one.store, at(3), "x");
    expect(await snapshotOf(other.store, at(3), "x")).toEqual(header);
    expect((await snapshotOf(one.store, at(4), "x")).chain).not.toBe(header.chain);
  });

  it("is deleted when two newer ones exist and its last reader releases it", async () => {
    const { store, files } = await logOf(9);
    const first = await snapshotOf(store, at(2), "first");
    const second = await snapshotOf(store, at(4), "second");
    expect(store.snapshots.compactableTo).toBe(2);
    const release = store.snapshots.retain(first);
    const third = await snapshotOf(store, at(6), "third");
    expect(store.snapshots.kept).toEqual([third, second]);
    expect(await contentOf(store, first)).toBe("first");
    expect(files.contents().size).toBe(3);
    release();
    release();
    await store.close();
    expect(files.contents().size).toBe(2);
  });

  it("rejects reads after its deletion, without affecting the log", async () => {
    const { store } = await logOf(9);
    const first = await snapshotOf(store, at(2), "first");
    for (const index of [4, 6]) await snapshotOf(store, at(index), "later");
    expect((await rejection(store.snapshots.read(first, 0, 10))).code).toBe("UNAVAILABLE");
    await store.write(persist({ term: 1, entries: [entry(10, 1)] }));
  });

  it("is ignored until it is finished, and deleted at the next start otherwise", async () => {
    const { store, disk } = await logOf(5);
    const writer = await store.snapshots.write(at(3), configurationAt(store));
    await writer.write(Buffer.from("half"));
    expect(store.snapshots.kept).toEqual([]);
    expect(disk().snapshots.size).toBe(1);
    const again = await openOn(disk());
    expect(again.disk().snapshots.size).toBe(0);
    await writer.abort();
    await writer.abort();
    expect(disk().snapshots.size).toBe(0);
    await snapshotOf(store, at(3), "whole");
  });

  it("fails on a full disk without affecting the log, and succeeds when space is available", async () => {
    let isFull = false;
    const full = (files: SnapshotFiles): SnapshotFiles => {
      const append = files.append.bind(files);
      files.append = async (name, bytes) => {
        if (isFull) throw new Error("ENOSPC: no space left on device");
        await append(name, bytes);
      };
      return files;
    };
    const { store } = await logOf(5, 6, full);
    const writer = await store.snapshots.write(at(3), configurationAt(store));
    isFull = true;
    const error = await rejection(writer.write(Buffer.from("more")));
    expect([error.code, error.message]).toEqual(["STORAGE_FAILED", expect.stringContaining("ENOSPC")]);
    await writer.abort();
    expect((await rejection(store.snapshots.write(at(3), configurationAt(store)))).code).toBe(
      "STORAGE_FAILED",
    );
    await store.write(persist({ term: 1, entries: [entry(6, 1)] }));
    isFull = false;
    await snapshotOf(store, at(3), "room");
  });
});

describe("Snapshot selection at startup", () => {
  async function twoSnapshots(): Promise<Disk> {
    const { store, disk } = await logOf(9);
    await snapshotOf(store, at(3), "older");
    await snapshotOf(store, at(6), "newer");
    await store.compact(asIndex(3));
    return disk();
  }

  function damaged(disk: Disk, ...which: number[]): Disk {
    const snapshots = new Map(
      [...disk.snapshots].sort().map(([name, bytes], place) => {
        const copy = Uint8Array.from(bytes);
        if (which.includes(place)) copy[17] = copy[17]! ^ 1;
        return [name, copy];
      }),
    );
    return { ...disk, snapshots };
  }

  it("uses the newest snapshot", async () => {
    const { store } = await openOn(await twoSnapshots());
    const { lastIncluded, snapshot, lastIndex } = restoredOf(store);
    expect([lastIncluded, snapshot?.lastIncluded, lastIndex]).toEqual([at(3), at(6), 9]);
    expect(store.snapshots.kept.map((kept) => kept.lastIncluded.index)).toEqual([6, 3]);
    expect(await entriesOf(store, 4, 9)).toHaveLength(6);
  });

  it("falls back to the older snapshot if the newest is corrupt", async () => {
    const { store, disk } = await openOn(damaged(await twoSnapshots(), 1));
    const { snapshot, recoveryTarget } = restoredOf(store);
    expect([snapshot?.lastIncluded, recoveryTarget]).toEqual([at(3), undefined]);
    expect(await contentOf(store, snapshot!)).toBe("older");
    expect(disk().snapshots.size).toBe(1);
    expect(await entriesOf(store, 4, 9)).toHaveLength(6);
  });

  it("discards the log and sets a recovery target if both snapshots are corrupt", async () => {
    const { store } = await openOn(damaged(await twoSnapshots(), 0, 1));
    const { lastIncluded, snapshot, lastIndex, recoveryTarget } = restoredOf(store);
    expect([lastIncluded, snapshot, lastIndex]).toEqual([at(0, 0), undefined, 0]);
    expect(recoveryTarget).toEqual({ lastIndex: 9, lastTerm: 1 });
  });

  it("keeps a log that was never compacted, even if its snapshot is corrupt", async () => {
    const { store, disk } = await logOf(9);
    await snapshotOf(store, at(3), "older");
    const again = await openOn(damaged(disk(), 0));
    const { lastIncluded, snapshot, lastIndex, recoveryTarget } = restoredOf(again.store);
    expect([lastIncluded, snapshot, lastIndex, recoveryTarget]).toEqual([at(0, 0), undefined, 9, undefined]);
  });

  it.each([
    { missing: [5], kept: [7, 8, 9], target: undefined },
    { missing: [5, 8], kept: [7], target: { lastIndex: 9, lastTerm: 1 } },
  ])(
    "restarts the log at an intact snapshot without the entries $missing",
    async ({ missing, kept, target }) => {
      const disk = await twoSnapshots();
      const batches = new MemoryBatchStore(disk.contents);
      await batches.write(missing.map((index) => ({ kind: "delete", key: entryKey(asIndex(index)) })));
      const { store, batches: left } = await openOn({ ...disk, contents: batches.contents() });
      const { lastIncluded, snapshot, lastIndex, recoveryTarget } = restoredOf(store);
      expect([lastIncluded, snapshot?.lastIncluded, lastIndex]).toEqual([at(6), at(6), kept.at(-1)]);
      expect(recoveryTarget).toEqual(target);
      expect(await stored(left)).toEqual(kept);
    },
  );

  it("ignores a snapshot from another cluster", async () => {
    const other = await openOn(blank);
    await other.store.initialize(bootstrapRecordOf(other.store.identity, "d"));
    await other.store.write(persist({ term: 1, entries: [entry(1, 1), entry(2, 1)] }));
    await snapshotOf(other.store, at(2), "foreign");
    const own = await logOf(4);
    const { store } = await openOn({ ...own.disk(), snapshots: other.disk().snapshots });
    expect(store.snapshots.kept).toEqual([]);
    expect(restoredOf(store).lastIndex).toBe(4);
  });
});

describe("Compaction", () => {
  it("deletes entries up to the older snapshot and no further", async () => {
    const { store, batches, disk } = await logOf(9, 6);
    await snapshotOf(store, at(3), "older");
    await expect(store.compact(asIndex(3))).rejects.toThrow("compaction stops at the older of two snapshots");
    await snapshotOf(store, at(7, 2), "newer");
    await store.compact(asIndex(3));
    await store.compact(asIndex(2));
    expect(await stored(batches)).toEqual([4, 5, 6, 7, 8, 9]);
    expect(await entriesOf(store, 2, 9)).toEqual([]);
    expect(await entriesOf(store, 4, 5)).toEqual(["4@1 command 4@1", "5@1 command 5@1"]);
    await expect(store.compact(asIndex(4))).rejects.toThrow("compaction stops at the older of two snapshots");
    await store.write(persist({ term: 2, truncateFrom: 9, entries: [entry(9, 2, "other"), entry(10, 2)] }));
    const again = await openOn(disk());
    expect(restoredOf(again.store)).toMatchObject({
      lastIncluded: at(3),
      lastIndex: 10,
      termRuns: [
        { firstIndex: 4, term: 1 },
        { firstIndex: 6, term: 2 },
      ],
      recoveryTarget: undefined,
    });
  });

  it("lets other writes run between its batches", async () => {
    const { store, batches } = await logOf(3);
    const entries = Array.from({ length: 2_000 }, (_, n) => entry(n + 4, 1));
    await store.write(persist({ term: 1, entries }));
    await snapshotOf(store, at(1_900), "older");
    await snapshotOf(store, at(1_950), "newer");
    const order: string[] = [];
    const compaction = store.compact(asIndex(1_900)).then(() => order.push("compacted"));
    const write = store
      .write(persist({ term: 1, entries: [entry(2_004, 1)] }))
      .then(() => order.push("written"));
    await Promise.all([compaction, write]);
    expect(order).toEqual(["written", "compacted"]);
    expect(await stored(batches)).toEqual([]);
  });

  it("does not change the record format", async () => {
    const { store, batches } = await logOf(5);
    const record = async (): Promise<string> =>
      Buffer.from((await batches.get(Buffer.from("m/record")))!).toString();
    await snapshotOf(store, at(2), "older");
    await snapshotOf(store, at(3), "newer");
    expect(await record()).toContain('{"format":21,');
    await store.compact(asIndex(2));
    expect(await record()).toContain('{"format":21,');
  });
});
