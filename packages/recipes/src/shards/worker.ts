/**
 * A worker that runs for as long as it holds the shared `workers` lease. It acquires the lease of each shard that is
 * assigned to it, and releases shards that are reassigned. The new owner of a shard waits in the queue of that shard's
 * lease, so one log entry both releases the lease and grants it to the new owner. The oldest worker keeps the
 * assignment balanced.
 */

import { AbortScope, QuorateError, sleep, TaskSet, whenAborted } from "@quorate/base";
import type { Lease } from "@quorate/client-base";
import type { HealthMonitor } from "@quorate/client-base/internal";
import type { Attempts } from "@quorate/protocol";
import type { Shard, ShardRunOptions } from "../api/shards.ts";
import { runLeasedAttempt } from "../leasedAttempt.ts";
import { retryWhileHeld } from "../once.ts";
import { checkOptions } from "../options.ts";
import type { RecipePorts } from "../recipe.ts";
import { AttemptLog } from "../supervision/attemptLog.ts";
import type { RecipeMeter } from "../supervision/meters.ts";
import type { SupervisedTask } from "../supervision/task.ts";
import {
  type AssignmentStore,
  assignmentIn,
  type Move,
  runnersOf,
  type StoredAssignment,
} from "./assignment.ts";

export interface WorkerOptions extends ShardRunOptions {
  readonly task: SupervisedTask<string>;
  readonly health: HealthMonitor | undefined;
  readonly holder: string;
  readonly ttlMs: number;
  readonly work: (shard: Shard) => unknown;
}

/** What has stopped a worker for good. */
export interface Failure {
  readonly error: unknown;
}

const failuresBeforeMove = 2;
/** If a shard has not moved after this time, no other worker has room for it. */
const moveWaitMs = 2_000;
/** How often a worker offers a shard that it has given up, because another worker may have joined. */
const offerIntervalMs = 10_000;
/** A substitute returns a shard after this time, because its owner may have recovered. */
const substituteForMs = 600_000;

export class ShardWorker {
  readonly #ports: RecipePorts;
  readonly #store: AssignmentStore;
  readonly #member: Lease;
  readonly #options: WorkerOptions;
  readonly #meter: RecipeMeter;
  /** One controller for each assigned shard. Aborting a controller hands its shard over. */
  readonly #assigned: Map<string, AbortController> = new Map();
  /** The logs of the shards that have failed here, which may come back. */
  readonly #failing: Map<string, AttemptLog> = new Map();
  readonly #tasks: TaskSet = new TaskSet();
  /** The shards that this worker wants to give away. */
  readonly #moves: Map<string, Move> = new Map();
  readonly #scope: AbortScope;
  #failure: Failure | undefined;
  #assignment: StoredAssignment = assignmentIn(undefined);
  #isOldest = false;
  /** Aborts when the set of workers changes or the assignment changes. */
  #changed = new AbortController();

  constructor(ports: RecipePorts, store: AssignmentStore, member: Lease, options: WorkerOptions) {
    this.#ports = ports;
    this.#store = store;
    this.#member = member;
    this.#options = options;
    this.#meter = options.task.meter;
    this.#scope = new AbortScope(options.task.stopping, member.signal, member.handoverSignal);
  }

  /** Runs until the worker is stopped, becomes unhealthy or loses the `workers` lease. Then hands over its shards. */
  async run(): Promise<Failure | undefined> {
    const { signal } = this.#scope;
    this.#meter.count("joined");
    this.#repeat(signal, () => this.#followAssignment(signal));
    this.#repeat(signal, () => this.#followWorkers(signal));
    this.#repeat(signal, () => this.#rebalance(signal));
    if (await (this.#options.health?.until("unhealthy", signal) ?? whenAborted(signal))) {
      const error = new QuorateError(
        "UNHEALTHY",
        "The worker failed its health check, and gives up its shards.",
      );
      this.#meter.count("unhealthy");
      this.#options.task.reportFailure(error);
    }
    this.#scope.abort();
    this.#changed.abort();
    this.#assign(new Set());
    await Promise.all([this.#member[Symbol.asyncDispose](), this.#tasks.settled()]);
    return this.#failure;
  }

  #fail(error: unknown): void {
    this.#failure ??= { error };
    this.#options.task.interrupt();
  }

  /** Repeats `step` in the background until `signal` aborts. A permanent error stops the worker. */
  #repeat(signal: AbortSignal, step: () => Promise<void>, key?: string): void {
    this.#tasks
      .run(undefined, () => this.#options.task.repeat(step, signal, key))
      .catch((error: unknown) => this.#fail(error));
  }

  async #followAssignment(signal: AbortSignal): Promise<void> {
    const { kv } = this.#ports;
    const keys = { prefix: this.#store.key };
    const apply = (assignment: StoredAssignment): void => {
      if (signal.aborted) return;
      this.#assignment = assignment;
      const known = new Set(assignment.keys);
      for (const key of this.#failing.keys()) if (!known.has(key)) this.#failing.delete(key);
      const runners = runnersOf(assignment);
      this.#assign(new Set(assignment.keys.filter((_, at) => runners[at] === this.#member.term)));
      this.#changed.abort();
    };
    const { entries, revision } = await kv.list(keys, { signal });
    apply(assignmentIn(entries[0]));
    const watch = kv.watch(keys, { from: revision + 1, signal });
    this.#options.task.follow(watch);
    for await (const event of watch) apply(assignmentIn(event.kind === "put" ? event.entry : undefined));
  }

  async #followWorkers(signal: AbortSignal): Promise<void> {
    for await (const { term } of this.#ports.lease.watch(this.#store.workersLease, { signal })) {
      this.#isOldest = term === this.#member.term;
      this.#changed.abort();
    }
  }

  async #rebalance(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      this.#changed = new AbortController();
      if (this.#isOldest || this.#moves.size > 0) {
        const moves = new Map(this.#moves);
        const assignment = await this.#store.update(undefined, { signal }, moves);
        for (const key of moves.keys()) this.#moves.delete(key);
        if (this.#isOldest) await this.#store.sweep(assignment, { signal });
      }
      await whenAborted(this.#changed.signal);
    }
  }

  #assign(keys: ReadonlySet<string>): void {
    for (const [key, controller] of this.#assigned) {
      if (keys.has(key)) continue;
      this.#assigned.delete(key);
      controller.abort();
    }
    for (const key of keys) {
      if (this.#assigned.has(key)) continue;
      const controller = new AbortController();
      this.#assigned.set(key, controller);
      this.#serve(key, controller.signal);
    }
  }

  #serve(key: string, unassigned: AbortSignal): void {
    const { clock } = this.#ports;
    const { task } = this.#options;
    const afterCrash = (attempts: Attempts, signal: AbortSignal) =>
      this.#moveAfterCrash(key, attempts, signal);
    const log =
      this.#failing.get(key) ??
      new AttemptLog(this.#ports, task, { ...this.#options, shard: key, afterCrash });
    const step = async (): Promise<void> => {
      while (log.isExhausted && (await sleep(clock, offerIntervalMs, unassigned))) this.#move(key, "next");
      await log.untilDue(unassigned);
      const { failures } = log;
      await this.#own(key, log, unassigned);
      if (log.failures > 0) this.#failing.set(key, log);
      else this.#failing.delete(key);
      if (log.isExhausted) {
        const message = `Shard ${JSON.stringify(key)} has reached maxAttempts, so this worker no longer runs it.`;
        task.reportStop(new QuorateError("INVALID_STATE", message), key);
      }
      if (log.failures > failures && (log.failures >= failuresBeforeMove || log.isExhausted)) {
        this.#move(key, "next");
      }
      // Delete a removed shard's checkpoint again, because the work may have written a new checkpoint after the shard
      // was removed.
      if (!this.#assignment.keys.includes(key)) {
        await this.#store.deleteCheckpoints([key], this.#assignment, {});
      }
    };
    this.#repeat(unassigned, step, key);
    void sleep(clock, substituteForMs, unassigned).then((hasWaited) => {
      const { keys, substitutes } = this.#assignment;
      if (hasWaited && substitutes[keys.indexOf(key)] === this.#member.term) this.#move(key, "owner");
    });
  }

  #move(key: string, to: Move["to"]): void {
    this.#moves.set(key, { worker: this.#member.term, to });
    this.#changed.abort();
  }

  async #own(key: string, log: AttemptLog, stop: AbortSignal): Promise<void> {
    const { holder, ttlMs, work, handoverTimeoutMs = 30_000 } = this.#options;
    const lease = await this.#ports.lease
      .acquire(this.#store.shardPrefix + key, { holder, ttlMs, signal: stop })
      .finally(this.#meter.track("waiting"));
    this.#meter.count("acquired");
    const options = { ...this.#options, log, stop, handoverTimeoutMs };
    const untrack = this.#meter.track("owned");
    try {
      const end = await runLeasedAttempt(this.#ports, lease, options, (held) =>
        work(this.#shardOf(key, held)),
      );
      if (end.kind === "failed" && end.hasReturnedEarly) this.#fail(end.error);
    } finally {
      untrack();
      this.#meter.count(lease.status);
    }
  }

  /**
   * A worker that joined after a shard's crash may be the restart of the process that the shard crashed. A crashed
   * worker cannot move a shard, so this one does, after the second crash in a row.
   */
  async #moveAfterCrash(key: string, { crashes, crashedTerm }: Attempts, moved: AbortSignal): Promise<void> {
    const { keys, owners } = this.#assignment;
    const { term } = this.#member;
    if (crashes < failuresBeforeMove || crashedTerm > term || owners[keys.indexOf(key)] !== term) return;
    this.#move(key, "next");
    await sleep(this.#ports.clock, moveWaitMs, moved);
  }

  #shardOf(key: string, lease: Lease): Shard {
    const { kv } = this.#ports;
    const { name, term, clusterId, signal } = lease;
    const checkpointKey = this.#store.checkpointPrefix + key;
    return {
      key,
      name,
      term,
      clusterId,
      signal,
      check: () => lease.check(),
      remainingMs: () => lease.remainingMs(),
      sequencer: () => lease.sequencer(),
      async checkpoint(data, options) {
        lease.check();
        await kv.put(checkpointKey, data, { ...checkOptions("lease.checkpoint", options), fence: lease });
      },
      async lastCheckpoint(options = {}) {
        const request = checkOptions("lease.lastCheckpoint", options);
        const read = async (): Promise<unknown> => (await kv.get(checkpointKey, request))?.value;
        return request.timeoutMs === undefined ? retryWhileHeld(lease, read) : read();
      },
    };
  }
}
