import { Scheduler } from "@quorate/base";
import { asIndex, asTerm, type Entry, type Index } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { Applier } from "../../../packages/raft/src/node/driver/applier.ts";

function entry(index: number): Entry {
  return { index: asIndex(index), term: asTerm(1), kind: "command", data: new Uint8Array() };
}

interface Rig {
  readonly applier: Applier<unknown>;
  readonly seen: number[];
  readonly failures: unknown[];
  readonly deferred: (() => void)[];
  readonly reads: number[];
}

function rig(options: {
  cachedFrom: number;
  batchSize: number;
  throwAt?: number;
  msPerEntry?: number;
  slowAt?: number;
  result?: Promise<void>;
}): Rig {
  const seen: number[] = [];
  const failures: unknown[] = [];
  const deferred: (() => void)[] = [];
  const reads: number[] = [];
  let nowMs = 0;
  const slice = (from: Index, to: Index): Entry[] =>
    Array.from({ length: Math.min(options.batchSize, to - from + 1) }, (_, offset) => entry(from + offset));
  const applier = new Applier(asIndex(0), {
    cached: (from, to) => (from < options.cachedFrom ? undefined : slice(from, to)),
    read: (from, to) => {
      reads.push(from);
      return Promise.resolve(slice(from, to));
    },
    *prepare({ index }) {
      for (let step = 0; index === options.slowAt && step < 3; step += 1) {
        nowMs += 10;
        yield;
      }
    },
    apply: (applied) => {
      if (applied.index === options.throwAt) throw new Error("the machine broke");
      seen.push(applied.index);
      nowMs += options.msPerEntry ?? 0;
      return options.result;
    },
    applied: () => {},
    queue: new Scheduler({ defer: (fn) => void deferred.push(fn), nowMs: () => nowMs }, (error) =>
      failures.push(error),
    ).queue("node"),
    failed: (error) => failures.push(error),
  });
  return { applier, seen, failures, deferred, reads };
}

async function run({ deferred }: Rig): Promise<void> {
  for (let round = 0; round < 100; round++) {
    for (let hop = 0; hop < 3; hop++) await Promise.resolve();
    deferred.shift()?.();
  }
}

describe("the applier", () => {
  it("does not go back if a snapshot is restored before the promise of an entry resolves", async () => {
    const late = rig({ cachedFrom: 0, batchSize: 3, result: Promise.resolve() });
    late.applier.advance(asIndex(3));
    late.applier.hold();
    late.applier.resumeAt(asIndex(10));
    late.applier.advance(asIndex(11));
    await run(late);
    expect(late.seen).toEqual([1, 11]);
  });

  it("applies each entry once and in order, first from disk, then from memory", async () => {
    const all = rig({ cachedFrom: 8, batchSize: 3 });
    all.applier.advance(asIndex(10));
    all.applier.advance(asIndex(20));
    await run(all);
    expect(all.seen).toEqual(Array.from({ length: 20 }, (_, offset) => offset + 1));
    expect(all.applier.appliedIndex).toBe(20);
  });

  it.each([
    [false, [1, 2, 3]],
    [true, [1, 3]],
  ])("prepares a slow entry over several turns (a snapshot replaces it: %s)", async (isReplaced, seen) => {
    const all = rig({ cachedFrom: 0, batchSize: 100, slowAt: 2 });
    all.applier.advance(asIndex(3));
    expect(all.seen).toEqual([1]);
    if (isReplaced) all.applier.resumeAt(asIndex(2));
    await run(all);
    expect(all.seen).toEqual(seen);
  });

  it("applies cached entries in the same turn", () => {
    const all = rig({ cachedFrom: 0, batchSize: 100 });
    all.applier.advance(asIndex(4));
    expect(all.seen).toEqual([1, 2, 3, 4]);
  });

  it("yields when its time budget is spent, without reading entries twice", async () => {
    const all = rig({ cachedFrom: 1_000, batchSize: 100, msPerEntry: 1 });
    all.applier.advance(asIndex(150));
    const perTurn: number[] = [];
    while (all.seen.length < 150) {
      const before = all.seen.length;
      all.deferred.shift()?.();
      for (let hop = 0; hop < 3; hop += 1) await Promise.resolve();
      perTurn.push(all.seen.length - before);
    }
    expect(Math.max(...perTurn)).toBe(5);
    expect(all.seen).toEqual(Array.from({ length: 150 }, (_, offset) => offset + 1));
    expect(all.reads).toEqual([1, 101]);
  });

  it("discards loaded entries that a snapshot replaces", async () => {
    const all = rig({ cachedFrom: 1_000, batchSize: 100, msPerEntry: 1 });
    all.applier.advance(asIndex(150));
    for (let hop = 0; hop < 3; hop += 1) await Promise.resolve();
    expect(all.seen).toHaveLength(5);
    all.applier.hold();
    all.deferred.shift()?.();
    expect(all.seen).toHaveLength(5);
    all.applier.resumeAt(asIndex(120));
    await run(all);
    expect(all.seen.slice(5)).toEqual(Array.from({ length: 30 }, (_, offset) => offset + 121));
  });

  it("stops and reports the error if the state machine throws", async () => {
    const all = rig({ cachedFrom: 0, batchSize: 100, throwAt: 3 });
    all.applier.advance(asIndex(4));
    all.applier.advance(asIndex(6));
    await run(all);
    expect(all.seen).toEqual([1, 2]);
    expect(all.failures).toHaveLength(1);
  });

  it("applies nothing after it is stopped, even if a read is in flight", async () => {
    const all = rig({ cachedFrom: 100, batchSize: 2 });
    all.applier.advance(asIndex(10));
    all.applier.stop();
    await run(all);
    expect(all.seen).toEqual([]);
  });
});
