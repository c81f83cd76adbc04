/** Tests the driver with a slow disk. */
import { Scheduler } from "@quorate/base";
import {
  asIndex,
  asTerm,
  type Entry,
  type Event,
  type Index,
  type LogStore,
  type MachinePort,
  type MemberId,
  memberId,
  type NodeId,
  votersOnly,
} from "@quorate/raft";
import { describe, expect, it, vi } from "vitest";
import { CoreDriver } from "../../../packages/raft/src/node/driver/coreDriver.ts";
import { MembershipWaiters, Waiters } from "../../../packages/raft/src/node/driver/waiters.ts";
import { coreOptions, resolveRaftOptions } from "../../../packages/raft/src/node/options.ts";
import { emptyRestored } from "./restored.ts";

const self = memberId("a" as NodeId, "0".repeat(16));
const leader = memberId("b" as NodeId, "0".repeat(16));

class Rig {
  readonly driver: CoreDriver<undefined>;
  readonly reads: [Index, Index][] = [];
  readonly waiters = new Waiters<undefined>();
  readonly failures: unknown[] = [];
  /** Completes the write in flight. */
  finish: () => void = () => {};
  readonly checkpoint = vi.fn(async () => {});
  #timers: { atMs: number; fn: () => void }[] = [];
  #nowMs = 0;
  readonly #deferred: (() => void)[] = [];

  constructor(
    voters: readonly MemberId[],
    lastIndex: number,
    machine: MachinePort<undefined> = { apply: () => undefined },
  ) {
    const configuration = votersOnly(voters.map((id) => ({ id, address: "ws://localhost:1" })));
    const restored = emptyRestored(configuration, {
      term: asTerm(1),
      lastIndex: asIndex(lastIndex),
      termRuns: lastIndex === 0 ? [] : [{ firstIndex: asIndex(1), term: asTerm(1) }],
    });
    const log: Pick<LogStore, "write" | "read" | "checkpoint"> = {
      checkpoint: () => this.checkpoint(),
      write: () =>
        new Promise((resolve) => {
          this.finish = resolve;
        }),
      read: (from, to) => {
        this.reads.push([from, to]);
        return Promise.resolve([entry(from)]);
      },
    };
    const clock = {
      nowMs: () => this.#nowMs,
      bootMs: () => this.#nowMs,
      wallMs: () => this.#nowMs,
      after: (delayMs: number, fn: () => void) => {
        this.#timers.push({ atMs: this.#nowMs + delayMs, fn });
        return () => {
          this.#timers = this.#timers.filter((timer) => timer.fn !== fn);
        };
      },
      defer: (fn: () => void) => void this.#deferred.push(fn),
    };
    this.driver = new CoreDriver(coreOptions(resolveRaftOptions({}), self, 1), restored, {
      clock,
      log: log as LogStore,
      machine,
      scheduler: new Scheduler(clock, (error) => {
        throw error;
      }),
      waiters: this.waiters,
      memberships: new MembershipWaiters(),
      observer: {},
      options: resolveRaftOptions(),
      snapshotEvent: () => {},
      send: () => {},
      roleChanged: () => {},
      membershipChanged: () => {},
      failed: (error) => this.failures.push(error),
    });
  }

  /** Advances the clock, and runs the timers that were set before and are due. */
  wait(delayMs: number): void {
    this.#nowMs += delayMs;
    const due = this.#timers.filter(({ atMs }) => atMs <= this.#nowMs);
    this.#timers = this.#timers.filter((timer) => !due.includes(timer));
    for (const { fn } of due) fn();
  }

  /** Runs all work that does not wait for the disk. */
  async settle(...events: readonly Event[]): Promise<void> {
    for (const event of events) this.driver.push(event);
    for (let round = 0; round < 20; round += 1) {
      for (let hop = 0; hop < 5; hop += 1) await Promise.resolve();
      this.#nowMs += 1;
      for (const fn of this.#deferred.splice(0)) fn();
    }
    expect(this.failures).toEqual([]);
  }
}

function entry(index: number): Entry {
  return { index: asIndex(index), term: asTerm(1), kind: "command", data: new Uint8Array() };
}

/** The leader sends one entry, which is already committed. */
function committed(index: number): Event {
  const term = asTerm(1);
  const previous = { prevIndex: asIndex(index - 1), prevTerm: term };
  const content = { commitIndex: asIndex(index), entries: [entry(index)] };
  return {
    kind: "received",
    from: leader,
    message: { kind: "appendRequest", term, epoch: 1, ...previous, ...content },
  };
}

describe("the driver", () => {
  it("makes one checkpoint within a second of a write, and stops if a checkpoint fails", async () => {
    const rig = new Rig([self, leader], 1);
    const write = async (index: number): Promise<void> => {
      await rig.settle(committed(index));
      rig.finish();
      await rig.settle();
    };
    await write(2);
    rig.wait(450);
    await write(3);
    rig.wait(450);
    expect(rig.checkpoint).toHaveBeenCalledOnce();
    rig.wait(5_000);
    expect(rig.checkpoint).toHaveBeenCalledOnce();
    rig.checkpoint.mockRejectedValue("ENOSPC");
    await write(4);
    rig.wait(950);
    await expect.poll(() => rig.failures).toEqual(["ENOSPC"]);
  });

  it("reports a write to the core only after the log store completes it", async () => {
    const rig = new Rig([self], 0);
    await rig.settle({ kind: "tick" });
    expect(rig.driver.state.role, "its own vote is not durable").toBe("candidate");
    rig.finish();
    await rig.settle();
    expect(rig.driver.state.role).toBe("leader");
    expect(rig.driver.state.commitIndex, "its no-op is not durable").toBe(0);
    rig.finish();
    await rig.settle();
    expect(rig.driver.state.commitIndex).toBe(1);
  });

  it("reads only durable entries from disk, even if more are committed", async () => {
    const rig = new Rig([self, leader], 2);
    await rig.settle(committed(3));
    expect(rig.driver.state.commitIndex).toBe(3);
    expect(rig.driver.state.disk.durableIndex).toBe(2);
    expect(rig.reads[0]).toEqual([1, 2]);
    expect(rig.driver.appliedIndex, "cached entries need no disk read").toBe(3);
  });

  it("gives a machine on disk only entries that are durable", async () => {
    const rig = new Rig([self, leader], 2, { storedIndex: asIndex(1), apply: () => undefined });
    await rig.settle(committed(3));
    expect(rig.driver.appliedIndex).toBe(2);
    rig.finish();
    await rig.settle();
    expect(rig.driver.appliedIndex).toBe(3);
  });

  it("does not repeat the entries that a machine has stored and its log has lost", async () => {
    const applied: number[] = [];
    const rig = new Rig([self, leader], 1, {
      storedIndex: asIndex(3),
      apply: ({ index }) => void applied.push(index),
    });
    for (const index of [2, 3, 4]) {
      await rig.settle(committed(index));
      rig.finish();
      await rig.settle();
    }
    expect(applied).toEqual([4]);
  });

  it("counts the requests that wait for a hanging machine towards its limit", async () => {
    const rig = new Rig([self, leader], 1, { apply: () => new Promise(() => {}) });
    await rig.settle(committed(2));
    void rig.waiters.proposal(undefined, () => {});
    expect(rig.driver.backlog).toBe(1);
  });
});
