/**
 * A worker that runs for as long as it holds the shared `workers` lease. It acquires the lease of each shard that is
 * assigned to it, and releases shards that are reassigned. The new owner of a shard waits in the queue of that shard's
 * lease, so one log entry both releases the lease and grants it to the new owner. The oldest worker keeps the
 * assignment balanced.
 */

import {
  AbortScope,
  backoffMs,
  callListener,
  QuorateError,
  sleep,
  TaskSet,
  whenAborted,
  within,
} from "@quorate/base";
import type { Lease } from "../../api/lease.ts";
import type { Shard, ShardRunOptions } from "../../api/shards.ts";
import { checkOptions } from "../../options.ts";
import type { RecipeMeter } from "../../supervision/meters.ts";
import { retryWhileHeld } from "../once.ts";
import type { RecipePorts } from "../recipe.ts";
import { runWithLease, type WorkOutcome } from "../runWithLease.ts";
import { type AssignmentStore, assignmentIn, type StoredAssignment } from "./assignment.ts";

interface WorkerOptions extends ShardRunOptions {
  readonly holder: string;
  readonly work: (shard: Shard) => unknown;
}

/** Error codes that are expected during an outage or a shutdown. All retryable errors are expected too. */
const expectedCodes: readonly string[] = [
  "ABORTED",
  "CLOSED",
  "CLUSTER_CHANGED",
  "COMPACTED",
  "OVERFLOW",
  "SESSION_ENDED",
  "TIMED_OUT",
];

export function isExpected(error: unknown): error is QuorateError {
  return error instanceof QuorateError && (error.retryable || expectedCodes.includes(error.code));
}

export class ShardWorker {
  readonly #ports: RecipePorts;
  readonly #store: AssignmentStore;
  readonly #member: Lease;
  readonly #options: WorkerOptions;
  readonly #meter: RecipeMeter;
  /** One controller for each assigned shard. Aborting a controller hands its shard over. */
  readonly #assigned: Map<string, AbortController> = new Map();
  readonly #tasks: TaskSet = new TaskSet();
  #assignment: StoredAssignment = assignmentIn(undefined);
  #isOldest = false;
  /** Aborts when the set of workers changes or the assignment changes. */
  #changed = new AbortController();

  constructor(ports: RecipePorts, store: AssignmentStore, member: Lease, options: WorkerOptions) {
    this.#ports = ports;
    this.#store = store;
    this.#member = member;
    this.#options = options;
    this.#meter = ports.meters.of("shards", store.name);
  }

  /** Runs until the worker is stopped or loses the `workers` lease. Resolves after it has handed over its shards. */
  async run(): Promise<void> {
    using scope = new AbortScope(this.#options.signal, this.#member.signal, this.#member.handoverSignal);
    const { signal } = scope;
    this.#meter.count("joined");
    this.#repeat(signal, () => this.#followAssignment(signal));
    this.#repeat(signal, () => this.#followWorkers(signal));
    this.#repeat(signal, () => this.#rebalance(signal));
    await whenAborted(signal);
    this.#changed.abort();
    this.#assign(new Set());
    await Promise.all([this.#member[Symbol.asyncDispose](), this.#tasks.settled()]);
  }

  /** Starts a task that repeats `step` with backoff until `signal` aborts. */
  #repeat(signal: AbortSignal, step: () => Promise<void>, key?: string): void {
    const { clock, random } = this.#ports;
    // Tasks that are not tied to one shard use a shorter backoff, so that the worker recovers quickly after an outage.
    const backoff = { firstMs: 200, capMs: key === undefined ? 1_000 : 10_000 };
    void this.#tasks.run(undefined, async () => {
      for (let tries = 0; !signal.aborted; tries += 1) {
        const startMs = clock.nowMs();
        await step().catch((error: unknown) => {
          if (!isExpected(error)) this.#report(error, key);
        });
        if (clock.nowMs() - startMs > backoff.capMs) tries = 0;
        await sleep(clock, backoffMs(random, backoff, tries), signal);
      }
    });
  }

  #report(error: unknown, key: string | undefined): void {
    const { onError } = this.#options;
    this.#meter.count("failed");
    if (onError !== undefined) callListener("onError", () => onError(error, key));
    else callListener(`shards(${JSON.stringify(this.#store.name)}).run`, () => Promise.reject(error));
  }

  async #followAssignment(signal: AbortSignal): Promise<void> {
    const { kv } = this.#ports;
    const keys = { prefix: this.#store.key };
    const apply = (assignment: StoredAssignment): void => {
      if (signal.aborted) return;
      this.#assignment = assignment;
      this.#assign(new Set(assignment.keys.filter((_, at) => assignment.owners[at] === this.#member.term)));
      this.#changed.abort();
    };
    const { entries, revision } = await kv.list(keys, { signal });
    apply(assignmentIn(entries[0]));
    for await (const event of kv.watch(keys, { from: revision + 1, signal })) {
      apply(assignmentIn(event.kind === "put" ? event.entry : undefined));
    }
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
      if (this.#isOldest)
        await this.#store.sweep(await this.#store.update(undefined, { signal }), { signal });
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
      this.#repeat(controller.signal, () => this.#own(key, controller.signal), key);
    }
  }

  async #own(key: string, unassigned: AbortSignal): Promise<void> {
    const lease = await this.#ports.lease
      .acquire(this.#store.shardPrefix + key, { holder: this.#options.holder, signal: unassigned })
      .finally(this.#meter.track("waiting"));
    this.#meter.count("acquired");
    using handover = new AbortScope(unassigned, lease.signal, lease.handoverSignal);
    const outcome = await this.#work(lease, this.#shardOf(key, lease, handover.signal)).finally(
      this.#meter.track("owned"),
    );
    this.#meter.count(lease.status);
    const error =
      outcome.kind === "done" ? undefined : outcome.kind === "lost" ? outcome.error.cause : outcome.error;
    if (error !== undefined && Object(error).code !== "CLOSED") this.#report(error, key);
    // Delete a removed shard's checkpoint again, because the work may have written a new checkpoint after the shard was
    // removed.
    if (!this.#assignment.keys.includes(key))
      await this.#store.deleteCheckpoints([key], this.#assignment, {});
  }

  /** Runs the work and releases the lease. Does not wait for work that exceeds the handover timeout. */
  async #work(lease: Lease, shard: Shard): Promise<WorkOutcome<void>> {
    const { work, handoverTimeoutMs = 30_000 } = this.#options;
    const { handoverSignal } = shard;
    const settled = new AbortController();
    const hold = async (): Promise<void> => {
      try {
        if (!handoverSignal.aborted) await work(shard);
        await whenAborted(handoverSignal);
      } catch (error) {
        if (!handoverSignal.aborted || (error !== handoverSignal.reason && !isInterruption(error)))
          throw error;
      } finally {
        settled.abort();
      }
    };
    const running = runWithLease(this.#ports, lease, hold, this.#options).finally(() => settled.abort());
    await within(running, handoverSignal);
    await sleep(this.#ports.clock, handoverTimeoutMs, settled.signal);
    if (settled.signal.aborted) return running;
    await lease[Symbol.asyncDispose]();
    const message = `The work for shard ${JSON.stringify(shard.key)} did not return within ${handoverTimeoutMs} ms after shard.handoverSignal aborted. The lease of the shard has ended.`;
    return { kind: "failed", error: new QuorateError("TIMED_OUT", message, { outcome: "unknown" }) };
  }

  #shardOf(key: string, lease: Lease, handoverSignal: AbortSignal): Shard {
    const { kv } = this.#ports;
    const { name, term, clusterId, signal } = lease;
    const checkpointKey = this.#store.checkpointPrefix + key;
    return {
      key,
      name,
      term,
      clusterId,
      signal,
      handoverSignal,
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

/** Returns whether the error only reports an aborted signal or the end of the lease. */
function isInterruption(error: unknown): boolean {
  const { name, code } = Object(error) as { name?: unknown; code?: unknown };
  return name === "AbortError" || code === "ABORTED" || code === "STALE_TERM" || code === "SESSION_ENDED";
}
