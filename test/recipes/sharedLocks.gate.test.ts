import type { Cluster, Lease, Lock } from "@quorate/client";
import { raftStatusOf } from "@quorate/node/internal";
import { virtualCluster } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { itUnderFaults } from "../harness/simulated/recipes.ts";

/** Includes the leases of paused and crashed clients until their deadlines. */
function valid(leases: Set<Lease>): Lease[] {
  for (const lease of leases) if (lease.remainingMs() === 0) leases.delete(lease);
  return [...leases];
}

describe("a semaphore", () => {
  itUnderFaults(
    "never exceeds its capacity",
    ({ world, random, observer, progress }) => {
      const permits = new Set<Lease>();
      const terms = new Set<number>();
      world.always("at most two permits are valid", () => valid(permits).length <= 2);
      return {
        async client({ cluster, signal, sleep }) {
          await using permit = await cluster.semaphore("s", { capacity: 2 }).acquire({ signal });
          expect(terms.has(permit.term)).toBe(false);
          terms.add(permit.term);
          if (valid(permits.add(permit)).length === 2) progress();
          if (random.happens(0.1)) await cluster.lease.break("s");
          await sleep(random.pick([100, 400, 2_000]));
        },
        async check() {
          await world.sleep(3_000);
          expect(await observer.lease.get("s")).toBeUndefined();
        },
      };
    },
    { clients: 4 },
  );

  it.each([2, 100])("serves %i waiters in order with at most three log entries per grant", async (count) => {
    await virtualCluster({}, async (world) => {
      const admin = world.connect("admin");
      const clients = Array.from({ length: count }, (_, at) => world.connect(`c${at}`));
      await Promise.all(clients.map(({ kv }) => kv.put("opens the session", 1)));
      const permits: Lease[] = [];
      for (let at = 0; at < 3; at += 1) permits.push(await admin.semaphore("s", { capacity: 3 }).acquire());
      const lastIndex = () => raftStatusOf(world.node(world.leader!).node).lastIndex;
      const before = lastIndex() + permits.length;
      const runs: Promise<number>[] = [];
      for (const client of clients) {
        runs.push(client.semaphore("s", { capacity: 3 }).run(({ term }) => term));
        await world.sleep(30);
      }
      for (const permit of permits) await permit.release();
      const terms = await Promise.all(runs);
      expect(terms).toEqual(terms.toSorted((a, b) => a - b));
      expect((lastIndex() - before) / count).toBeLessThanOrEqual(3);
    });
  });

  it("rejects invalid options, verifies each permit and has metrics", () =>
    virtualCluster({}, async (world) => {
      const cluster = world.connect("a");
      for (const capacity of [0, 1.5, 1_025]) {
        expect(() => cluster.semaphore("s", { capacity })).toThrow(/from 1 to 1024/);
      }
      const semaphore = cluster.semaphore("s", { capacity: 2 });
      const first = await semaphore.acquire();
      const second = await semaphore.acquire();
      const invalid = { code: "INVALID_ARGUMENT", outcome: "none" };
      await expect(semaphore.acquire({ preempt: true })).rejects.toMatchObject(invalid);
      await expect(first.downgrade()).rejects.toMatchObject(invalid);
      expect(await semaphore.tryAcquire()).toBeUndefined();
      expect(await cluster.lease.verify(second.sequencer())).toMatchObject({ mode: "shared" });
      await first.release();
      for (const stale of [first.sequencer(), `s:exclusive:${second.term}`]) {
        await expect(cluster.lease.verify(stale)).rejects.toMatchObject({ code: "STALE_TERM" });
      }
      expect(cluster.metrics().recipes).toMatchObject([
        { events: { acquired: 2, unavailable: 1, released: 1 }, gauges: { held: 1, waiting: 0 } },
      ]);
    }));
});

describe("a read-write lock", () => {
  itUnderFaults(
    "gives a writer exclusive access",
    ({ world, random, progress }) => {
      const held = new Set<Lease>();
      let lastWriter = 0;
      world.always("a writer is the only holder", () =>
        valid(held).every(({ mode }) => mode === "shared" || held.size === 1),
      );
      return {
        async client({ name, cluster, signal, sleep }) {
          const { read, write } = cluster.readWriteLock("rw");
          await using lease = await (name < "c3" ? read : write).acquire({ signal });
          held.add(lease);
          if (lease.mode === "exclusive") lastWriter = lease.term;
          await sleep(random.below(600));
          if (lease.mode === "shared" || random.happens(0.5)) return;
          await using reader = await lease.downgrade();
          held.add(reader);
          expect(lastWriter).toBe(lease.term);
          progress();
          await sleep(200);
        },
      };
    },
    { clients: 4 },
  );

  it("downgrades ahead of a waiting writer, admits readers past a dead one, and ends the write fence", () =>
    virtualCluster({}, async (world) => {
      const cluster = world.connect("a");
      const { read, write } = cluster.readWriteLock("rw");
      const writer = await write.acquire({ ttlMs: 1_500, progressMs: 500 });
      void world.connect("dead").readWriteLock("rw").read.acquire();
      await world.sleep(200);
      world.crash("dead", { silent: true });
      const reading = read.acquire({ timeoutMs: 600 });
      const writing = write.acquire();
      await world.sleep(100);
      const downgrading = writer.downgrade();
      expect(() => writer.check()).toThrow();
      const [own, other] = await Promise.all([downgrading, reading]);
      await writer.release();
      await expect(cluster.kv.put("k", 1, { fence: writer })).rejects.toMatchObject({ code: "STALE_TERM" });
      for (let step = 0; step < 10; step += 1) await world.sleep(300).then(() => own.progress());
      own.check();
      expect(await cluster.lease.get("rw")).toMatchObject({ holders: 2, waiting: 1 });
      await Promise.all([own.release(), other.release(), writing]);
    }));
});

describe("a nested run", () => {
  it.each<[string, (cluster: Cluster, name: string) => Lock]>([
    ["lock", (cluster, name) => cluster.lock(name)],
    ["read lock", (cluster, name) => cluster.readWriteLock(name).read],
    ["semaphore", (cluster, name) => cluster.semaphore(name, { capacity: 1 })],
  ])("of a held %s fails immediately, while other callers wait", async (_, lockOf) => {
    await virtualCluster({}, async (world) => {
      const cluster = world.connect("a");
      let later: Promise<number> | undefined;
      const outer = lockOf(cluster, "x").run(() =>
        lockOf(cluster, "y").run(async () => {
          await world.sleep(500);
          await expect(lockOf(cluster, "x").run(() => {})).rejects.toThrow(/already holds \w+ "x"/);
          await expect(cluster.lock("x").acquire()).rejects.toMatchObject({ code: "INVALID_STATE" });
          await expect(cluster.lock("y").run(() => {})).rejects.toThrow(/not reentrant/);
          later = world.sleep(500).then(() => lockOf(cluster, "x").run(() => 2));
        }),
      );
      await world.sleep(300);
      await Promise.all([outer, lockOf(cluster, "x").run(() => world.sleep(1_000))]);
      expect(await later).toBe(2);
    });
  });

  it("of once() with the same key fails immediately, while other callers wait for the result", () =>
    virtualCluster({}, async (world) => {
      const cluster = world.connect("a");
      const outer = cluster.once(
        "x",
        async () => {
          await world.sleep(500);
          const nested = cluster.once("x", () => 0, { retentionMs: Infinity, timeoutMs: 1_000 });
          await expect(nested).rejects.toMatchObject({ code: "INVALID_STATE", outcome: "none" });
          return (await cluster.once("y", () => 1, { retentionMs: Infinity })).result;
        },
        { retentionMs: Infinity },
      );
      await world.sleep(300);
      expect(await Promise.all([outer, cluster.once("x", () => 2, { retentionMs: Infinity })])).toEqual([
        { result: 1, ran: true },
        { result: 1, ran: false },
      ]);
    }));
});
