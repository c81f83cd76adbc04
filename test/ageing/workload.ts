/** An application that uses every recipe with its default options, and cleans up as the guides say. */
import { deferred } from "@quorate/base";
import type { Cluster, Lease } from "@quorate/client";
import { expect } from "vitest";
import { resigning } from "../harness/simulated/leases.ts";
import { useAndLeave } from "../harness/simulated/tenant.ts";

export const dayMs = 86_400_000;

const failure = "The work has failed.";
const ignored = { onError() {} };
/** Shorter than a round, so that no dead letter is about to expire when the store is measured. */
const expiring = { deadLetterRetentionMs: 7 * dayMs };
const unhealthy = { healthCheck: { check: () => false }, ...ignored };

function fail(): never {
  throw new Error(failure);
}

function failed(work: Promise<unknown>): Promise<void> {
  return expect(work).rejects.toThrow(failure);
}

function stopped({ signal }: Pick<Lease, "signal">): Promise<unknown> {
  return new Promise((resolve) => signal.addEventListener("abort", resolve));
}

async function first<T>(items: AsyncIterable<T>, isWanted: (item: T) => unknown = () => true): Promise<void> {
  for await (const item of items) if (isWanted(item)) return;
}

/** Each use gets two competing clients, and a name that was never used before. */
export const uses: Record<string, (a: Cluster, b: Cluster, name: string) => Promise<unknown>> = {
  async lock(a, b, name) {
    await Promise.all([a.lock(name).run(() => {}), failed(b.lock(name).run(fail))]);
    await using _ = await a.lock(name).acquire();
    expect(await b.lock(name).tryAcquire()).toBeUndefined();
    await expect(b.lock(name).acquire({ timeoutMs: 100 })).rejects.toThrow();
  },
  /** These names fill the list of idle leases before year five. */
  async orders(a, _b, name) {
    await Promise.all(Array.from({ length: 65 }, (_, order) => a.lock(`${name}/${order}`).run(() => {})));
  },
  async broken(a, b, name) {
    await using lease = await a.lease.acquire(name, { ttlMs: 12_000, renewIntervalMs: 500 });
    await Promise.all([stopped(lease), b.lease.break(name), first(b.lease.watch({ prefix: name }))]);
  },
  async abandoned(a, _b, name) {
    await a.lease.acquire(name, { ttlMs: 12_000, renewIntervalMs: Infinity });
  },
  async readWriteLock(a, b, name) {
    const write = a
      .readWriteLock(name)
      .write.run((lease) => lease.downgrade().then((read) => read.release()));
    await Promise.all([write, failed(b.readWriteLock(name).read.run(fail))]);
  },
  async semaphore(a, b, name) {
    await Promise.all([a, a, b].map((each) => each.semaphore(name, { capacity: 2 }).run(() => {})));
  },
  async campaign(a, b, name) {
    await using _ = await a.election(name).campaign();
    await first(b.election(name).watch());
  },
  async lead(a, b, name) {
    let attempts = 0;
    await Promise.all(
      [a, b].map((each) =>
        each.election(name).lead(
          resigning(() => attempts++ > 0 || fail()),
          ignored,
        ),
      ),
    );
  },
  async leadGivesUp(a, _b, name) {
    await failed(a.election(name).lead(fail, { maxAttempts: 1, ...ignored }));
  },
  async checkpoint(a, _b, name) {
    await a.lock(name).run((lease) => lease.checkpoint("half"));
    await a.lock(name).run((lease) => lease.deleteCheckpoint());
  },
  async once(a, b, name) {
    const options = { retentionMs: 30 * dayMs };
    await Promise.all([a, b].map((each) => each.once(name, (lease) => lease.checkpoint("half"), options)));
    await failed(a.once(`${name}/failed`, (lease) => lease.checkpoint("half").then(fail), options));
  },
  async schedule(a, b, name) {
    let runs = 0;
    await using schedule = a.schedule(
      name,
      "0 0 1 1 *",
      (run) => run.checkpoint(1).then(() => runs++ || fail()),
      ignored,
    );
    await schedule.info();
    for (const status of ["failed", "completed"]) {
      expect(await b.schedule(name).trigger({ wait: true })).toMatchObject({ status });
    }
    await b.schedule(name).pause();
    await b.schedule(name).remove();
  },
  async queue(a, b, name) {
    await using queue = a.queue(name, expiring);
    const retried = deferred();
    queue.process((message) => {
      if (message.body === "dead") return message.fail("It stays as a dead letter.");
      if (message.body === "retried") return message.attempt === 1 ? fail() : retried.resolve();
    }, ignored);
    for (const body of ["dead", "done", "retried"]) {
      await b.queue(name).send(body, { deduplicationId: body, orderingKey: body });
    }
    await retried.promise;
    await b.queue(name).send("cancelled", { deduplicationId: name, delayMs: dayMs });
    await b.queue(name).cancel({ deduplicationId: name });
  },
  async receive(a, b, name) {
    await using queue = a.queue(name);
    await Promise.all([queue.receive().then((message) => message.ack()), b.queue(name).send("now")]);
  },
  async mail(a, _b, name) {
    await a.queue("mail").send("later", { deduplicationId: name, orderingKey: name, delayMs: 20 * dayMs });
    await a.queue("mail", expiring).send("dead");
  },
  async shards(a, b, name) {
    const started = deferred();
    const sets = [a, b].map((each) => each.shards(name, { keys: ["x", "y"] }));
    let attempts = 0;
    const workers = sets.map((set) =>
      set.run(async (shard) => {
        const stop = stopped(shard);
        await shard.checkpoint("half");
        if (++attempts === 1) fail();
        if (attempts === 3) started.resolve();
        await stop;
      }, ignored),
    );
    await started.promise;
    await Promise.all([...sets.map((set) => set.close()), ...workers]);
    await a.shards(name).remove();
  },
  async group(a, b, name) {
    await using member = await a.group(name).join({ data: 1 });
    await Promise.all([first(b.group(name).watch(), ([one]) => one?.data === 2), member.update(2)]);
    await using _ = await b.group("replicas").join();
  },
  async barrier(a, b, name) {
    await a.barrier(name).set();
    await Promise.all([b.barrier(name).wait(), a.barrier(name).remove()]);
  },
  async doubleBarrier(a, b, name) {
    await Promise.all(
      [a, b].map(async (each) => (await each.doubleBarrier(name, { parties: 2 }).enter()).leave()),
    );
  },
  async keys(a, b, name) {
    await using cache = await b.kv.cache(`${name}/`);
    const { revision } = await a.kv.put(`${name}/attached`, 1, { attached: true });
    await Promise.all([cache.waitFor(revision), first(b.kv.watch({ prefix: name }, { from: revision }))]);
    await a.kv.delete(`${name}/attached`);
    await a
      .namespace("expiring/")
      .namespace(`${name}/`)
      .kv.put("key", 1, { ttlMs: 30 * dayMs });
    await a.kv.increment(`expiring/${name}`, { ttlMs: dayMs });
  },
  async tenant(a, b, name) {
    const prefix = `tenants/${name}/`;
    await useAndLeave(a.namespace(prefix));
    await b.namespace(prefix).remove();
    expect(await b.namespace(prefix).usage()).toBe(0);
  },
  async unhealthy(a, _b, name) {
    const worker = a.queue(name).process(() => {}, unhealthy);
    await expect(a.group(name).join({ ...unhealthy, timeoutMs: 100 })).rejects.toThrow();
    await worker.close();
  },
};

/** Starts the work that runs for as long as the process does. `count` gets each call of that work. */
export async function startService(cluster: Cluster, count: (work: string) => void): Promise<void> {
  cluster.onSessionLost(() => count("lost session"));
  cluster.schedule("daily", "0 3 * * *", () => count("daily"), ignored);
  cluster.schedule("monthly", "0 3 1 * *", () => count("monthly"), ignored);
  cluster.schedule(
    "failing",
    "0 3 * * 1",
    () => {
      count("failing");
      fail();
    },
    ignored,
  );
  cluster.schedule("unhealthy", "0 3 * * *", () => {}, unhealthy);
  cluster.queue("mail").process((message) => {
    count(`${message.body} message`);
    return message.body === "dead" && message.fail("It stays as a dead letter.");
  }, ignored);
  void cluster.election("leader").lead(async (lease) => {
    count("leader");
    await stopped(lease);
    lease.check();
  }, ignored);
  void cluster.shards("shards", { keys: ["x", "y"] }).run(stopped, ignored);
  void first(cluster.kv.watch({ prefix: "expiring/" }), () => count("event"));
  void first(cluster.group("replicas").watch(ignored), () => false);
  void first(cluster.election("leader").watch(), () => false);
  (await cluster.kv.cache("expiring/", ignored)).onChange(() => count("change"));
  await cluster.group("replicas").join(ignored);
}

/** The work of a short-lived process, which then closes its client or dies. */
export async function visit(cluster: Cluster, name: string): Promise<void> {
  await cluster.kv.put(name, 1, { attached: true });
  await cluster.group("replicas").join();
  const started = deferred();
  void cluster.election(name).lead((lease) => {
    started.resolve();
    return stopped(lease);
  });
  await started.promise;
}
