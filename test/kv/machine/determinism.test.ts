/**
 * Replays one log on nodes that differ in append size, cache size, disk speed, concurrent reads, snapshots,
 * compaction and restarts. All must produce the same results and the same final state.
 */

import { type Clock, Scheduler, systemRandom } from "@quorate/base";
import { toValues } from "@quorate/base/pure";
import { createMachineHost } from "@quorate/kv";
import { type AppliedEntry, applyEntry, createStore, hashState, listPairs } from "@quorate/kv/machine";
import { type CommandResult, encodeBatch, resultField } from "@quorate/protocol";
import { asIndex, asTerm, type Entry, type LogStore, memberId, type NodeId, votersOnly } from "@quorate/raft";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles, openLog } from "@quorate/storage/internal";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { CoreDriver } from "../../../packages/raft/src/node/driver/coreDriver.ts";
import { MembershipWaiters, Waiters } from "../../../packages/raft/src/node/driver/waiters.ts";
import { coreOptions, resolveRaftOptions } from "../../../packages/raft/src/node/options.ts";
import { restoreMachine } from "../../../packages/raft/src/node/snapshot/coordinator.ts";
import { hasFixedSeeds } from "../../harness/settings.ts";
import { longHistories } from "./harness/histories.ts";
import { longLeaseHistories } from "./harness/leaseHistories.ts";

const leader = memberId("b" as NodeId, "0".repeat(16));

interface Setting {
  readonly entriesPerAppend: number;
  /** With 0, applied entries are evicted and must be read back from the log store. */
  readonly maxCachedBytes: number;
  readonly heartbeatMs: number;
  /** How many turns a write takes. */
  readonly turnsPerWrite: number;
  /** The number of entries by which the commit index lags. */
  readonly commitLag: number;
  readonly readsMeanwhile: boolean;
  readonly snapshotEntries: number;
  readonly compactionTailEntries: number;
  /** The node restarts when these percentages of the entries have been sent. */
  readonly restartsAt: readonly number[];
  /** Varies how far a snapshot has progressed at the restart. */
  readonly turnsBeforeRestart: number;
}

const settings: fc.Arbitrary<Setting> = fc.record({
  entriesPerAppend: fc.constantFrom(1, 2, 7, 100),
  maxCachedBytes: fc.constantFrom(0, 1_000, 1_000_000),
  heartbeatMs: fc.constantFrom(10, 50),
  turnsPerWrite: fc.integer({ min: 0, max: 3 }),
  commitLag: fc.integer({ min: 0, max: 5 }),
  readsMeanwhile: fc.boolean(),
  snapshotEntries: fc.constantFrom(1, 4, 20),
  compactionTailEntries: fc.constantFrom(0, 1, 10),
  restartsAt: fc.uniqueArray(fc.integer({ min: 10, max: 99 }), { maxLength: 3 }),
  turnsBeforeRestart: fc.constantFrom(0, 20, 40),
});

interface Given {
  readonly entries: readonly AppliedEntry[];
}

interface Ended {
  readonly hash: string;
  /** Results by log index. A replayed entry must give the same result. */
  readonly results: ReadonlyMap<number, string>;
}

/** A follower whose storage survives restarts. */
class Follower {
  readonly #setting: Setting;
  readonly #log: readonly Entry[];
  readonly #results = new Map<number, string>();
  #batches = new MemoryBatchStore();
  #slots = new MemorySlotFile();
  #snapshots = new MemorySnapshotFiles();
  /** Restarts that began at a snapshot. */
  restored = 0;
  #host = createMachineHost();
  #driver: CoreDriver<CommandResult> | undefined;
  #deferred: (() => void)[] = [];
  #turn = 0;
  #failure: unknown;
  readonly #clock: Clock = {
    nowMs: () => this.#turn,
    bootMs: () => this.#turn,
    wallMs: () => this.#turn,
    after: () => () => {},
    defer: (fn) => void this.#deferred.push(fn),
  };

  constructor(setting: Setting, log: readonly Entry[]) {
    this.#setting = setting;
    this.#log = log;
  }

  async run(): Promise<Ended> {
    const { entriesPerAppend, commitLag, restartsAt } = this.#setting;
    const last = this.#log.length;
    const restarts = new Set(restartsAt);
    let driver = await this.#start();
    for (let sent = 0; sent < last; ) {
      const due = [...restarts].find((percent) => percent * last <= sent * 100);
      if (due !== undefined) {
        restarts.delete(due);
        await this.#pass(this.#setting.turnsBeforeRestart);
        driver = await this.#start();
        sent = driver.state.log.lastIndex;
      }
      const end = Math.min(last, sent + entriesPerAppend);
      this.#append(driver, sent, end, Math.max(0, end - commitLag));
      sent = end;
      await this.#pass();
    }
    this.#append(driver, last, last, last);
    for (let turn = 0; driver.appliedIndex < last; turn += 1) {
      if (turn > 1_000) throw new Error(`Applied ${driver.appliedIndex} of ${last} entries.`);
      await this.#pass();
    }
    driver.stop();
    return { hash: hashState(this.#host.store), results: this.#results };
  }

  /** Starts as after a crash, from only the current contents of the storage. */
  async #start(): Promise<CoreDriver<CommandResult>> {
    this.#driver?.stop();
    this.#deferred = [];
    this.#batches = new MemoryBatchStore(this.#batches.contents());
    this.#slots = new MemorySlotFile(this.#slots.contents());
    this.#snapshots = new MemorySnapshotFiles(this.#snapshots.contents());
    this.#host = createMachineHost();
    const batches = this.#batches;
    const slots = this.#slots;
    const snapshots = this.#snapshots;
    const store = await openLog({ batches, slots, snapshots, nodeId: "a" as NodeId, random: systemRandom() });
    const self = memberId(store.identity.nodeId, store.identity.incarnation);
    const voters = [self, leader].map((id) => ({ id, address: "ws://127.0.0.1:1" }));
    const restored =
      store.lifecycle.kind === "initialized"
        ? store.lifecycle.restored
        : await store.initialize({ clusterId: "c".repeat(32), configuration: votersOnly(voters) });
    if (restored.snapshot !== undefined) {
      this.restored += 1;
      await restoreMachine(this.#host.machine, store.snapshots, restored.snapshot, {
        ...this.#clock,
        defer: setImmediate,
      });
    }
    const { maxCachedBytes, turnsPerWrite, heartbeatMs, snapshotEntries, compactionTailEntries } =
      this.#setting;
    const resolved = resolveRaftOptions({
      heartbeatMs,
      snapshotEntries,
      snapshotGrowthPercent: 0,
      compactionTailEntries,
    });
    const host = this.#host;
    this.#driver = new CoreDriver<CommandResult>(
      { ...coreOptions(resolved, self, 1), maxCachedBytes },
      restored,
      {
        clock: this.#clock,
        log: slowed(store, async () => {
          for (let turn = 0; turn < turnsPerWrite; turn += 1) await nextTurn();
        }),
        machine: { ...host.machine, apply: (entry) => this.#apply(entry) },
        scheduler: new Scheduler(this.#clock, (error) => {
          throw error;
        }),
        waiters: new Waiters(),
        memberships: new MembershipWaiters(),
        observer: {},
        options: resolved,
        snapshotEvent: (event) => {
          if (event.kind === "snapshotFailed") {
            this.#failure ??= new Error("A snapshot failed.", { cause: event.err });
          }
        },
        send: () => {},
        roleChanged: () => {},
        membershipChanged: () => {},
        failed: (error) => {
          this.#failure ??= error;
        },
      },
    );
    return this.#driver;
  }

  #apply(entry: Entry): CommandResult {
    const result = this.#host.machine.apply(entry);
    const text = JSON.stringify(toValues(resultField, result));
    expect(this.#results.get(entry.index) ?? text, `entry ${entry.index}, replayed`).toBe(text);
    this.#results.set(entry.index, text);
    return result;
  }

  #append(driver: CoreDriver<CommandResult>, previous: number, end: number, commit: number): void {
    driver.push({
      kind: "received",
      from: leader,
      message: {
        kind: "appendRequest",
        term: this.#log.at(-1)?.term ?? asTerm(1),
        epoch: 1,
        prevIndex: asIndex(previous),
        prevTerm: this.#log[previous - 1]?.term ?? asTerm(0),
        commitIndex: asIndex(commit),
        entries: this.#log.slice(previous, end),
      },
    });
  }

  async #pass(turns = 1): Promise<void> {
    for (const last = this.#turn + turns; this.#turn < last; ) {
      this.#turn += 1;
      for (const fn of this.#deferred.splice(0)) fn();
      await nextTurn();
    }
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#setting.readsMeanwhile) {
      listPairs(this.#host.store, { from: "", to: "" }, { limit: 2, reverse: true, keysOnly: true });
    }
  }
}

function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

function slowed(store: LogStore, wait: () => Promise<void>): LogStore {
  const slow: Pick<LogStore, "read" | "write" | "compact" | "snapshots"> = {
    snapshots: store.snapshots,
    compact: (upTo) => store.compact(upTo),
    read: (from, to, maxBytes) => store.read(from, to, maxBytes),
    write: async (persist) => {
      await wait();
      await store.write(persist);
    },
  };
  return slow as LogStore;
}

/** Converts to Raft entries and replaces some with no-ops. */
function asEntries({ entries }: Given): Entry[] {
  const firsts = entries.filter(({ index }, at) => index !== entries[at - 1]?.index);
  return firsts.map(({ index, term, data: first }) => {
    const proposals = entries.filter((entry) => entry.index === index).map((entry) => entry.data);
    const data = proposals.length > 1 ? encodeBatch(proposals) : first;
    const place = { index: asIndex(index), term: asTerm(term) };
    if (index % 11 === 10) return { ...place, kind: "noop", data: new Uint8Array() };
    return { ...place, kind: "command", data };
  });
}

function reference(log: readonly Entry[]): Ended {
  const state = createStore();
  const results = new Map(
    log.map((entry) => [entry.index, JSON.stringify(toValues(resultField, applyEntry(state, entry)))]),
  );
  return { hash: hashState(state), results };
}

describe("one log of commands", () => {
  it.each([
    ["that change keys", longHistories as fc.Arbitrary<Given>],
    ["that change leases", longLeaseHistories as fc.Arbitrary<Given>],
  ])("%s gives the same results and state for any node options and restarts", async (_, given) => {
    let restored = 0;
    await fc.assert(
      fc.asyncProperty(given, fc.array(settings, { minLength: 1, maxLength: 3 }), async (history, nodes) => {
        const log = asEntries(history);
        const expected = reference(log);
        for (const setting of nodes) {
          const follower = new Follower(setting, log);
          expect(await follower.run()).toEqual(expected);
          restored += follower.restored;
        }
      }),
      { numRuns: 60 },
    );
    if (!hasFixedSeeds) return;
    expect(restored, "restarts that began at a snapshot").toBeGreaterThan(0);
  });
});
