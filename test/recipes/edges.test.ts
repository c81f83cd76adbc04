/** What all recipes have in common: argument checks, closing, and keeping the process alive. */

import { type Network, QuorateError, silentLogger, systemClock, systemRandom } from "@quorate/base";
import type { Cluster, Namespace } from "@quorate/client";
import { createCluster } from "@quorate/client/internal";
import { join } from "@quorate/node";
import { expect, it } from "vitest";
import { retrying } from "../../packages/recipes/src/recipe.ts";

const missing = undefined as never;
const work = (): number => 1;
const holder = "x".repeat(257);

it.each<(space: Namespace) => unknown>([
  (space) => space.once("", work, { retentionMs: Infinity }),
  (space) => space.once("a", missing, { retentionMs: Infinity }),
  (space) => space.lock("a").run(missing),
  (space) => space.election("a").lead(missing),
  (space) => space.schedule("a", "@daily", work, { ttlMs: -1 }),
  (space) => space.schedule("a", "@daily", work, { holder }),
  (space) => space.shards("a", { keys: ["k"], holder }).run(work),
  (space) => space.queue("a").receive({ signal: new AbortController() as never }),
])("rejects invalid input and changes nothing: %s", async (call) => {
  await using cluster = await join({ id: "a" });
  await expect(async () => call(cluster.namespace("n/"))).rejects.toMatchObject({
    code: expect.stringMatching(/^INVALID_/),
  });
  expect(await cluster.kv.list({ prefix: "" })).toMatchObject({ entries: [], revision: 0 });
});

it("ends a delivery when its client is closed", async () => {
  await using cluster = await join({ id: "a" });
  await cluster.queue("q").send(1);
  const message = await cluster.queue("q").receive();
  await cluster.close();
  expect(message.signal.reason).toMatchObject({ code: "LEASE_LOST", reason: "closed" });
});

it("rejects a lease name that is not a string", async () => {
  await using cluster = await join({ id: "a" });
  expect(() => cluster.lock(5 as never)).toThrow(expect.objectContaining({ code: "INVALID_ARGUMENT" }));
});

it("refuses a nested run after a downgrade, until the shared lease is released", async () => {
  await using cluster = await join({ id: "a" });
  const { write } = cluster.readWriteLock("rw");
  await write.run(async (lease) => {
    const shared = await lease.downgrade();
    await expect(write.run(work, { timeoutMs: 5_000 })).rejects.toMatchObject({ code: "INVALID_STATE" });
    await shared.release();
    expect(await write.run(work)).toBe(1);
  });
});

it("keeps the inherited fields of an operation in a namespace", async () => {
  await using cluster = await join({ id: "a" });
  const op = Object.assign(Object.create({ attached: true }), { put: "k", value: 1 });
  await cluster.namespace("n/").kv.txn({ then: [op] });
  expect((await cluster.kv.get("n/k"))?.session).toEqual(expect.any(Number));
});

it("does not report a held lease as free in a StaleTermError", async () => {
  await using cluster = await join({ id: "a" });
  const fence = await cluster.lease.acquire("job");
  await fence.release();
  await cluster.lease.acquire("job");
  await expect(cluster.kv.increment("k", { fence })).rejects.toMatchObject({
    code: "STALE_TERM",
    highest: undefined,
  });
});

it("keeps the process alive between the attempts of a recipe", async () => {
  let holds = 0;
  let wasIdle = false;
  let released = 0;
  const hold = () => {
    holds += 1;
    return () => {
      holds -= 1;
      setImmediate(() => {
        wasIdle ||= holds === 0;
        released += 1;
      });
    };
  };
  const refused = new QuorateError("UNAVAILABLE", "Refused.", { retryable: true });
  const network: Network = { dial: () => Promise.reject(refused), listen: () => Promise.reject(refused) };
  const cluster: Cluster = createCluster(
    { network, clock: systemClock(), random: systemRandom(), logger: silentLogger, hold },
    { endpoints: ["ws://a:1"], requestTimeoutMs: 5, sessionTtlMs: 5_000, session: true },
  );
  const ports = { clock: systemClock(), random: systemRandom(), hold };
  const waiting = Promise.allSettled([retrying(ports, undefined, () => cluster.kv.get("k"))]);
  await expect.poll(() => released, { timeout: 30_000 }).toBeGreaterThan(1);
  expect(wasIdle).toBe(false);
  await cluster.close();
  await waiting;
  expect(holds).toBe(0);
});

it("starts no handler whose delivery has ended while another handler blocked the event loop", async () => {
  await using cluster = await join({ id: "a" });
  const queue = cluster.queue<number>("q", { visibilityTimeoutMs: 300 });
  await Promise.all([queue.send(1), queue.send(2)]);
  const remainingMs: number[] = [];
  await using _worker = queue.process(
    (message) => {
      remainingMs.push(message.remainingMs());
      if (remainingMs.length === 1) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
    },
    { concurrency: 2, onError() {} },
  );
  await expect.poll(() => remainingMs.length, { timeout: 60_000 }).toBeGreaterThan(1);
  expect(remainingMs[1]).toBeGreaterThan(0);
});
