/** The operations of leases, recipes and machines in the group `wide`. */
import assert from "node:assert";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import type { Cluster } from "quorate";
import { below } from "../compare/data.ts";
import type { Job, OnClose, Operations } from "../compare/job.ts";
import records from "./records.ts";

/** Starts background work. NestJS does so with decorators. */
export interface Workers {
  process(name: string, concurrency: number, handler: (message: { body: unknown }) => void): unknown;
  schedule(names: readonly string[], cron: string, handler: () => string): unknown;
}

export function plainWorkers(cluster: Cluster, onClose: OnClose): Workers {
  return {
    process(name, concurrency, handler) {
      const worker = cluster.queue(name).process(handler, { concurrency });
      onClose(() => worker.close());
    },
    schedule(names, cron, handler) {
      const schedules = names.map((name) => cluster.schedule(name, cron, handler));
      onClose(() => Promise.all(schedules.map((schedule) => schedule.close())));
    },
  };
}

/** Peers share servers, so each has its own names. */
const nameOf = ({ op, callers, keys }: Job): string => `${op}-${process.pid}-${callers}-${keys}`;
const namesOf = (job: Job): string[] =>
  Array.from({ length: job.callers }, (_, at) => `${nameOf(job)}-${at}`);

/** Stops a long-running role as soon as its work has started `count` times. */
async function startAndStop(
  count: number,
  run: (work: (held: { signal: AbortSignal }) => Promise<void>, signal: AbortSignal) => Promise<unknown>,
): Promise<void> {
  const stop = new AbortController();
  let started = 0;
  await run(async ({ signal }) => {
    if (++started === count) stop.abort();
    if (!signal.aborted) await once(signal, "abort");
  }, stop.signal);
  assert.equal(started, count);
}

export function leaseOperations(job: Job, cluster: Cluster, onClose: OnClose): Operations {
  const names = namesOf(job);
  return {
    semaphore() {
      const semaphore = cluster.semaphore(nameOf(job), { capacity: job.callers });
      return async () => assert((await semaphore.run(({ term }) => term)) > 0);
    },
    lead: () => (caller) =>
      startAndStop(1, (work, signal) => cluster.election(String(names[caller])).lead(work, { signal })),
    once: () => async () => {
      assert((await cluster.once(randomUUID(), () => "done", { retentionMs: 1_000 })).ran);
    },
    async "keep-alive"() {
      const leases = await Promise.all(names.map((name) => cluster.lease.acquire(name, { ttlMs: 60_000 })));
      onClose(() => Promise.all(leases.map((lease) => lease.release())));
      return async (caller) => assert(await leases[caller]?.renew());
    },
    shards() {
      const shards = cluster.shards(nameOf(job), {
        keys: Array.from({ length: job.keys }, (_, at) => String(at)),
      });
      return () => startAndStop(job.keys, (work, signal) => shards.run(work, { signal }));
    },
  };
}

export function workerOperations(job: Job, cluster: Cluster, workers: Workers): Operations {
  return {
    async message() {
      const waiting = new Map<unknown, () => void>();
      await workers.process(nameOf(job), job.callers, ({ body }) => waiting.get(body)?.());
      const queue = cluster.queue(nameOf(job));
      return (caller) =>
        Promise.all([new Promise<void>((done) => waiting.set(caller, done)), queue.send(caller)]);
    },
    async trigger() {
      const names = namesOf(job);
      await workers.schedule(names, "0 0 1 1 *", () => "done");
      return async (caller) => {
        assert.equal((await cluster.schedule(String(names[caller])).trigger({ wait: true })).result, "done");
      };
    },
  };
}

export function machineOperations(job: Job, cluster: Cluster): Operations {
  const filled = async () => {
    const machine = cluster.machine(records);
    for (let from = 0; from < job.keys; from += 1_000) await machine.propose({ from, count: 1_000 });
    return machine;
  };
  return {
    async propose() {
      const machine = await filled();
      return async () => assert((await machine.propose({ from: below(job.keys), count: 1 })) >= job.keys);
    },
    async query() {
      const machine = await filled();
      return async () => {
        const id = below(job.keys);
        assert.equal((await machine.query("one", id))?.balance, id);
      };
    },
  };
}
