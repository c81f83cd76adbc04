import type { Clock } from "@quorate/base";
import {
  asIndex,
  asTerm,
  type LastIncluded,
  type LogStore,
  type RaftOptions,
  type RaftState,
  type SnapshotHeader,
} from "@quorate/raft";
import { beforeEach, describe, expect, it } from "vitest";
import { resolveRaftOptions } from "../../../packages/raft/src/node/options.ts";
import { SnapshotBuilder } from "../../../packages/raft/src/node/snapshot/builder.ts";
import { createCluster, entriesOf, nodeOf } from "../core/harness/cluster.ts";

const pieces = [new Uint8Array(3), new Uint8Array(4), new Uint8Array(5)];

/** A snapshot builder whose core, clock and store the test controls. */
class Fixture {
  readonly state: RaftState;
  readonly written: number[] = [];
  readonly taken: SnapshotHeader[] = [];
  readonly failures: unknown[] = [];
  readonly timers: { delayMs: number; run: () => void }[] = [];
  deferred: (() => void)[] = [];
  begun: LastIncluded[] = [];
  aborted = 0;
  pulled = 0;
  nowMs = 0;
  msPerPiece = 0;
  failsNext = false;
  readonly builder: SnapshotBuilder;

  constructor(options: RaftOptions, self = "a", nodes: readonly string[] = [self]) {
    const fixture = this;
    const disks = { [self]: { entries: entriesOf([1, 1, 1, 1]) } };
    this.state = nodeOf(createCluster({ nodes, disks }), self).state;
    const clock: Clock = {
      nowMs: () => this.nowMs,
      bootMs: () => 0,
      wallMs: () => 0,
      after: (delayMs, run) => {
        this.timers.push({ delayMs, run });
        return () => {};
      },
      defer: (run) => void this.deferred.push(run),
    };
    const log = {
      snapshots: {
        async write(lastIncluded: LastIncluded, configuration: SnapshotHeader["configuration"]) {
          fixture.begun.push(lastIncluded);
          return {
            lastIncluded,
            async write(piece: Uint8Array) {
              if (fixture.failsNext) throw new Error("no room");
              fixture.written.push(piece.length);
            },
            async finish(): Promise<SnapshotHeader> {
              return { lastIncluded, chain: 1, configuration, bytes: 12, checksum: 1 };
            },
            async abort() {
              fixture.aborted += 1;
            },
          };
        },
      },
    };
    this.builder = new SnapshotBuilder({
      clock,
      log: log as unknown as LogStore,
      machine: {
        view: () => ({
          *chunks() {
            for (const piece of pieces) {
              fixture.pulled += 1;
              fixture.nowMs += fixture.msPerPiece;
              yield piece;
            }
          },
        }),
        restore: () => {
          throw new Error("nothing is restored here");
        },
      },
      options: resolveRaftOptions({ snapshotEntries: 3, snapshotBytes: 100, ...options }),
      state: this.state,
      taken: (header) => this.taken.push(header),
      failed: (error) => this.failures.push(error),
    });
  }

  apply(index: number, bytes: number): void {
    this.builder.applied(bytes);
    this.builder.progressed(asIndex(index));
  }

  /** Runs one turn and its microtasks. */
  async turn(): Promise<void> {
    const due = this.deferred;
    this.deferred = [];
    for (const run of due) run();
    for (let hop = 0; hop < 20; hop += 1) await Promise.resolve();
  }
}

let fixture: Fixture;
beforeEach(() => {
  fixture = new Fixture({});
});

async function untilQuiet(): Promise<void> {
  for (let count = 0; count < 20; count += 1) await fixture.turn();
}

describe("SnapshotBuilder", () => {
  it("takes a snapshot after snapshotEntries or snapshotBytes", async () => {
    fixture.apply(1, 10);
    fixture.apply(2, 10);
    await untilQuiet();
    expect(fixture.begun).toEqual([]);
    fixture.apply(3, 10);
    await untilQuiet();
    expect(fixture.taken.map(({ lastIncluded }) => lastIncluded)).toEqual([{ index: 3, term: 1 }]);
    fixture.apply(4, 200);
    await untilQuiet();
    expect(fixture.taken.at(-1)?.lastIncluded.index).toBe(4);
  });

  const lastSnapshot: SnapshotHeader = {
    lastIncluded: { index: asIndex(0), term: asTerm(0) },
    chain: 1,
    configuration: { index: asIndex(0), configuration: { voters: [], outgoing: [], learners: [] } },
    bytes: 1_000,
    checksum: 1,
  };

  it("waits until the log has grown by snapshotGrowthPercent", async () => {
    fixture = new Fixture({ snapshotGrowthPercent: 50 });
    fixture.state.snapshots.newest = lastSnapshot;
    fixture.apply(3, 499);
    await untilQuiet();
    expect(fixture.begun).toEqual([]);
    fixture.apply(4, 1);
    await untilQuiet();
    expect(fixture.begun).toMatchObject([{ index: 4 }]);
  });

  it("staggers the growth threshold across members", async () => {
    const members = ["a", "b", "c"];
    const grownBytes: number[] = [];
    for (const self of members) {
      fixture = new Fixture({ snapshotGrowthPercent: 60 }, self, members);
      fixture.state.snapshots.newest = lastSnapshot;
      let bytes = 0;
      for (; bytes < 2_000 && fixture.begun.length === 0; bytes += 100) {
        fixture.apply(4, 100);
        await untilQuiet();
      }
      grownBytes.push(bytes);
    }
    expect(grownBytes).toEqual([600, 800, 1_000]);
  });

  it("yields between chunks", async () => {
    fixture.apply(3, 10);
    const perTurn: number[] = [];
    while (fixture.taken.length === 0) {
      const before = fixture.pulled;
      await fixture.turn();
      perTurn.push(fixture.pulled - before);
    }
    expect(fixture.written).toEqual([3, 4, 5]);
    expect(Math.max(...perTurn)).toBe(1);
  });

  it("uses at most half of the node's time", async () => {
    fixture.msPerPiece = 3;
    fixture.apply(3, 10);
    for (let piece = 1; piece <= pieces.length; piece += 1) {
      await untilQuiet();
      expect(fixture.pulled).toBe(piece);
      expect(fixture.taken).toEqual([]);
      const rest = fixture.timers.at(-1);
      expect(fixture.timers).toHaveLength(piece);
      expect(rest?.delayMs).toBe(3);
      rest?.run();
    }
    await untilQuiet();
    expect(fixture.taken).toMatchObject([{ lastIncluded: { index: 3 } }]);
  });

  it("limits its pause after the process was suspended", async () => {
    fixture.msPerPiece = 10_000;
    fixture.apply(3, 10);
    await untilQuiet();
    expect(fixture.timers.map(({ delayMs }) => delayMs)).toEqual([10]);
  });

  it("takes one snapshot at a time", async () => {
    fixture.apply(3, 10);
    await fixture.turn();
    fixture.apply(4, 500);
    await fixture.turn();
    expect(fixture.begun).toHaveLength(1);
    await untilQuiet();
    fixture.builder.progressed(asIndex(4));
    await untilQuiet();
    expect(fixture.begun.map(({ index }) => index)).toEqual([3, 4]);
  });

  it("waits until the applied entries are durable", async () => {
    fixture.state.disk.durableIndex = asIndex(2);
    fixture.apply(3, 10);
    await untilQuiet();
    expect(fixture.begun).toEqual([]);
    fixture.state.disk.durableIndex = asIndex(3);
    fixture.builder.progressed(asIndex(4));
    await untilQuiet();
    expect(fixture.taken).toMatchObject([{ lastIncluded: { index: 3 } }]);
  });

  it("cleans up after a failure and retries later", async () => {
    fixture.failsNext = true;
    fixture.apply(3, 10);
    await untilQuiet();
    expect(fixture.failures).toMatchObject([{ message: "no room" }]);
    expect(fixture).toMatchObject({ aborted: 1, taken: [] });
    fixture.failsNext = false;
    fixture.builder.progressed(asIndex(4));
    await untilQuiet();
    expect(fixture.begun, "not at once").toHaveLength(1);
    expect(fixture.timers.map(({ delayMs }) => delayMs)).toEqual([5_000]);
    fixture.timers[0]?.run();
    fixture.builder.progressed(asIndex(4));
    await untilQuiet();
    expect(fixture.taken).toMatchObject([{ lastIncluded: { index: 4 } }]);
  });

  it("can be cancelled to install the leader's snapshot", async () => {
    fixture.apply(3, 10);
    await fixture.turn();
    let isOver = false;
    void fixture.builder.cancel().then(() => {
      isOver = true;
    });
    await untilQuiet();
    expect(isOver).toBe(true);
    expect(fixture).toMatchObject({ aborted: 1, taken: [], failures: [] });
  });

  it("takes a snapshot immediately if followers found the newest one corrupt", async () => {
    fixture.builder.want();
    fixture.apply(1, 1);
    await untilQuiet();
    expect(fixture.taken).toMatchObject([{ lastIncluded: { index: 1 } }]);
  });
});
