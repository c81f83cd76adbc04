import type { Namespace } from "@quorate/client";
import { join } from "@quorate/node";
import { virtualCluster } from "@quorate/sim";
import { describe, expect, it } from "vitest";

/** Uses every method that takes or returns a key. Returns the results as JSON. */
async function transcript({ kv }: Namespace, sleep: (ms: number) => Promise<void>): Promise<string> {
  const all = { prefix: "" };
  const watch = kv.watch(all, { prevKv: true });
  await watch.started();
  const expiring = { put: "t", value: 1, ttlMs: 1_000 };
  const results: unknown[] = [
    await kv.put("a", 1),
    await kv.increment("a"),
    await kv.put(Uint8Array.of(255), 2),
    await kv.update<string>("a", (_, entry) => entry?.key),
    await kv.putSequential("s/", 1),
    await kv.txn({ if: [{ key: "a", value: "a" }], then: [{ get: "a" }, { list: all }, expiring] }),
    await kv.txn({
      if: [{ key: "a", version: 0 }],
      else: [{ increment: "n" }, { putSequential: "s/", value: 2 }, { delete: "a" }],
    }),
    String(await kv.remainingMs("n")),
    await sleep(5_000),
    await kv.get("t"),
    await kv.list({ from: "", to: "s" }, { order: "descending" }),
    await kv.count(all),
    await kv.count({ from: "s" }),
    await kv.txn({ if: [{ key: { from: "t" }, version: 1 }], then: [{ list: { to: "s" } }] }),
    (await kv.cache("")).list(),
    await kv.put("", 1).catch(String),
    await kv.deleteRange({ from: "", to: "" }).catch(String),
    await kv.deleteRange({} as never).catch(String),
    await kv.txn([] as never).catch(String),
    await watch.next(),
    await watch.next(),
  ];
  for await (const page of kv.pages(all, { limit: 2 })) results.push(page.entries);
  results.push(await kv.delete("n"), await kv.deleteRange({ to: "b" }), await kv.deleteRange({ from: "r" }));
  return JSON.stringify(results);
}

describe("a namespace", () => {
  it("behaves like a separate store and changes no other key", async () => {
    const plain = await virtualCluster({ nodes: 1 }, async (world) => {
      const cluster = world.connect("c");
      await cluster.kv.put("a", 0);
      await cluster.kv.delete("a");
      return transcript(cluster, (ms) => world.sleep(ms));
    });
    await virtualCluster({ nodes: 1 }, async (world) => {
      const cluster = world.connect("c");
      await cluster.kv.put("a", 0);
      await cluster.kv.put("é/x0", 0);
      expect(await transcript(cluster.namespace("é/").namespace("x/"), (ms) => world.sleep(ms))).toBe(
        plain.value,
      );
      expect((await cluster.kv.list({ prefix: "" })).entries).toMatchObject([
        { key: "a", version: 1 },
        { key: "é/x0", version: 1 },
      ]);
    });
  });

  it("separates leases and recipes, and its leases fence writes anywhere", async () => {
    await using cluster = await join({ id: "a" });
    const one = cluster.namespace("one/");
    const two = cluster.namespace("two/");
    const lease = await one.lock("job").acquire();
    expect(lease.name).toBe("one/job");
    expect((await two.lease.tryAcquire(["job", "other"]))?.names).toEqual(["two/job", "two/other"]);
    expect(await one.lease.list()).toMatchObject([{ name: "job", term: lease.term }]);
    for (const { kv } of [one, two, cluster]) {
      await kv.put("k", 1, { fence: lease });
      expect((await kv.txn({ if: [{ holds: lease }] })).succeeded).toBe(true);
    }
    await one.once("k", () => 1, { retentionMs: Infinity });
    expect(await two.once("k", () => 2, { retentionMs: Infinity })).toEqual({ result: 2, ran: true });
    expect(() => cluster.namespace("")).toThrow("The namespace prefix is empty");
  });

  it("refuses a full name where it would add the prefix, and a relative name as a fence", async () => {
    await using cluster = await join({ id: "a" });
    const game = cluster.namespace("a/").namespace("a/");
    const lease = await game.lock("room").acquire();
    const info = { name: (await game.lease.get("room"))!.name, term: lease.term };
    const { result: onceName } = await game.once("k", ({ name }) => name, { retentionMs: 1 });
    const { lease: leases } = game;
    const calls: ((name: string) => unknown)[] = [
      ...[leases.acquire, leases.tryAcquire, leases.get, leases.candidates, leases.history, leases.watch],
      ...[leases.break, leases.requestHandover, game.lock, game.election, game.queue, game.schedule],
      ...[game.shards, game.group, game.barrier, game.readWriteLock],
      (name) => leases.acquire(["other", name]),
      (prefix) => leases.list({ prefix }),
      (prefix) => leases.watch({ prefix }),
      (prefix) => game.listSchedules({ prefix }),
    ];
    for (const call of calls) {
      await expect(async () => call(lease.name)).rejects.toThrow(
        'the namespace "a/a/", as the name of a lease',
      );
      await expect(async () => call(onceName)).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    }
    const remedy = '{ name: "a/a/room", term }';
    await expect(game.kv.txn({ then: [{ if: [{ holds: info }] }] })).rejects.toThrow(remedy);
    await expect(game.kv.put("k", 1, { fence: info })).rejects.toThrow(remedy);

    const outer = await cluster.lock("outer").acquire();
    const fences = [{ ...info, name: lease.name }, outer, await leases.verify(outer.sequencer())];
    for (const fence of fences) {
      expect((await game.kv.txn({ if: [{ holds: fence }] }, { fence })).succeeded).toBe(true);
    }
  });
});
