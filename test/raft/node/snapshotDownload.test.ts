import { QuorateError } from "@quorate/base";
import {
  asIndex,
  asTerm,
  type Event,
  memberId,
  type NodeId,
  type SnapshotHeader,
  type SnapshotReceiver,
  type SnapshotStore,
} from "@quorate/raft";
import { beforeEach, describe, expect, it, vi } from "vitest";
import { SnapshotDownload } from "../../../packages/raft/src/node/snapshot/chunks.ts";

const from = memberId("b" as NodeId, "0123456789abcdef");

function headerAt(index: number): SnapshotHeader {
  return {
    lastIncluded: { index: asIndex(index), term: asTerm(1) },
    chain: 1,
    configuration: { index: asIndex(0), configuration: { voters: [], outgoing: [], learners: [] } },
    bytes: 10,
    checksum: index,
  };
}

let stored: Map<number, number>;
let events: Event[];
let failures: unknown[];
let isDamaged: boolean;
let hasRoom: boolean;
let download: SnapshotDownload;

function receiver(header: SnapshotHeader): SnapshotReceiver {
  const key = header.lastIncluded.index;
  return {
    header,
    get offset() {
      return stored.get(key) ?? 0;
    },
    async write(offset, chunk) {
      if (!hasRoom) throw new QuorateError("STORAGE_FAILED", "no room");
      stored.set(key, offset + chunk.length);
    },
    async finish() {
      if (!isDamaged) return;
      stored.delete(key);
      throw new QuorateError("SNAPSHOT_CORRUPT", "checksum mismatch");
    },
    async abort() {},
  };
}

beforeEach(() => {
  stored = new Map();
  events = [];
  failures = [];
  isDamaged = false;
  hasRoom = true;
  const snapshots = {
    receive: async (header: SnapshotHeader) => receiver(header),
  } as unknown as SnapshotStore;
  download = new SnapshotDownload({
    snapshots,
    push: (event) => events.push(event),
    failed: (error) => failures.push(error),
  });
});

/** Delivers a chunk and returns the resulting events: stored offsets and completed snapshots. */
async function take(index: number, offset: number, bytes: number): Promise<(number | string)[]> {
  events = [];
  const message = {
    kind: "snapshotChunk" as const,
    term: asTerm(1),
    epoch: 1,
    header: headerAt(index),
    offset,
    data: new Uint8Array(bytes),
  };
  download.take({ from, message });
  for (let hop = 0; hop < 20; hop += 1) await Promise.resolve();
  return events.map((event) => {
    if (event.kind === "chunkStored") return event.offset;
    return event.kind === "snapshotReceived" ? `whole ${event.header.lastIncluded.index}` : event.kind;
  });
}

describe("SnapshotDownload", () => {
  it("stores only contiguous chunks and reports the next offset", async () => {
    expect(await take(5, 0, 0), "offset query").toEqual([0]);
    expect(await take(5, 0, 4)).toEqual([4]);
    expect(await take(5, 0, 4), "duplicate").toEqual([4]);
    expect(await take(5, 8, 2), "too early").toEqual([4]);
    expect(await take(5, 4, 6)).toEqual([10, "whole 5"]);
  });

  it("reports a complete snapshot again on a repeated chunk", async () => {
    await take(5, 0, 10);
    expect(await take(5, 0, 0)).toEqual([10, "whole 5"]);
  });

  it("resumes a partial download after a restart", async () => {
    stored.set(5, 7);
    expect(await take(5, 0, 0)).toEqual([7]);
    expect(await take(5, 7, 3)).toEqual([10, "whole 5"]);
  });

  it("starts again for a different snapshot", async () => {
    await take(5, 0, 4);
    expect(await take(6, 0, 4)).toEqual([4]);
    expect(stored.get(6)).toBe(4);
  });

  it("discards a corrupt snapshot and reports offset 0", async () => {
    isDamaged = true;
    expect(await take(5, 0, 10)).toEqual([0]);
    expect(failures).toMatchObject([{ code: "SNAPSHOT_CORRUPT" }]);
    isDamaged = false;
    expect(await take(5, 0, 10)).toEqual([10, "whole 5"]);
  });

  it("does not respond while the disk is full, and accepts a retry", async () => {
    hasRoom = false;
    expect(await take(5, 0, 4)).toEqual([]);
    expect(failures).toMatchObject([{ code: "STORAGE_FAILED" }]);
    hasRoom = true;
    expect(await take(5, 0, 4)).toEqual([4]);
  });

  it("writes chunks in order, so an older snapshot never overwrites a newer one", async () => {
    const onDisk: (() => void)[] = [];
    const receive = async (header: SnapshotHeader): Promise<SnapshotReceiver> => {
      await new Promise<void>((resolve) => onDisk.push(resolve));
      return receiver(header);
    };
    const slow = new SnapshotDownload({
      snapshots: { receive } as unknown as SnapshotStore,
      push: (event) => events.push(event),
      failed: (error) => failures.push(error),
    });
    const chunk = {
      kind: "snapshotChunk",
      term: asTerm(1),
      epoch: 1,
      offset: 0,
      data: new Uint8Array(4),
    } as const;
    for (const index of [5, 9]) slow.take({ from, message: { ...chunk, header: headerAt(index) } });
    // The disk completes its newest request first.
    await vi.waitFor(() => {
      onDisk.pop()?.();
      expect(events).toHaveLength(2);
    });
    expect([...stored]).toEqual([
      [5, 4],
      [9, 4],
    ]);
  });

  it("bounds its queue of chunks", async () => {
    const message = {
      kind: "snapshotChunk",
      term: asTerm(1),
      epoch: 1,
      header: headerAt(5),
      offset: 0,
    } as const;
    for (let count = 0; count < 50; count += 1) {
      download.take({ from, message: { ...message, data: new Uint8Array(1) } });
    }
    for (let hop = 0; hop < 400; hop += 1) await Promise.resolve();
    expect(events.length).toBeLessThan(10);
  });
});
