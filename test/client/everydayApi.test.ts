/** Typed values, `kv.pages`, `kv.update`, `kv.cache` and shared signals. */
import { getEventListeners } from "node:events";
import type { CacheChange, KeySet, Value } from "@quorate/client";
import { join } from "@quorate/node";
import { virtualCluster } from "@quorate/sim";
import { describe, expect, expectTypeOf, it, vi } from "vitest";
import { expectWarnings } from "../harness/warnings.ts";

interface Job {
  readonly state: string;
  readonly steps: readonly Job[];
}

describe("typed values", () => {
  it("accepts an interface and rejects a map", async () => {
    await using cluster = await join({ id: "a" });
    const job: Job = { state: "new", steps: [] };
    await cluster.kv.put("job", job);
    await cluster.kv.txn({ then: [{ put: "nested", value: { job } }] });
    expect((await cluster.kv.get<Job>("job"))?.value.state).toBe("new");
    expect((await cluster.once("job", () => job, { retentionMs: Infinity })).result.state).toBe("new");
    expectTypeOf(new Map()).not.toExtend<Value>();
  });
});

describe("a call that takes a set of keys", () => {
  it.each(["", "app/"])("rejects a bare string and changes nothing, in the namespace %j", async (prefix) => {
    await using cluster = await join({ id: "a" });
    const { kv } = prefix === "" ? cluster : cluster.namespace(prefix);
    await Promise.all([kv.put("jobs/", 0), kv.put("jobs/1", 1)]);
    const text = "jobs/" as never;
    const calls = [
      () => kv.list(text),
      () => kv.pages(text),
      () => kv.count(text),
      () => kv.watch(text),
      () => kv.deleteRange(text),
      () => kv.txn({ then: [{ list: text }] }),
    ];
    const error = { code: "INVALID_ARGUMENT", message: expect.stringContaining("{ prefix }, with { key }") };
    for (const call of calls) await expect((async () => call())()).rejects.toMatchObject(error);
    await expect(kv.deleteRange({ key: "a", prefix: "" } as never)).rejects.toMatchObject(error);
    await expect(kv.deleteRange({ key: "" })).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    expect(await kv.count({ prefix: "jobs/" })).toBe(2);
    expect(await kv.deleteRange({ key: "jobs/" })).toBe(1);
    expectTypeOf<string>().not.toExtend<KeySet>();
  });
});

describe("calls that share a signal", () => {
  it("add one listener, and all abort", async () => {
    await using cluster = await join({ id: "a" });
    await using _held = await cluster.lease.acquire("held");
    const controller = new AbortController();
    const { signal } = controller;
    const calls = Array.from({ length: 20 }, () => [
      cluster.kv.watch({ key: "k" }, { signal }).next(),
      cluster.lease.acquire("held", { signal }),
      cluster.election("held").lead(() => {}, { signal }),
    ]).flat();
    await Promise.all(calls.map((_, n) => cluster.kv.put("other", n, { signal })));
    expect(getEventListeners(signal, "abort")).toHaveLength(1);
    controller.abort();
    expect(await Promise.allSettled(calls)).toMatchObject(calls.map(() => ({ reason: { code: "ABORTED" } })));
  });
});

describe("kv.pages", () => {
  it("reads every page at the revision of the first", async () => {
    await using cluster = await join({ id: "a" });
    const { kv } = cluster;
    for (const key of "abcde") await kv.put(key, 1);
    const pages: string[] = [];
    for await (const { entries } of kv.pages({ prefix: "" }, { limit: 2 })) {
      pages.push(entries.map(({ key }) => key).join(""));
      await kv.deleteRange({ to: "f" });
    }
    expect(pages).toEqual(["ab", "cd", "e"]);
  });
});

describe("kv.update", () => {
  it("applies each of many concurrent updates once", async () => {
    await virtualCluster({}, async (world) => {
      const { kv } = world.connect("a");
      await Promise.all(Array.from({ length: 30 }, () => kv.update<number>("n", (n = 0) => n + 1)));
      expect(await kv.get("n")).toMatchObject({ value: 30, version: 30 });
    });
  });

  it("writes nothing if the updater returns undefined, throws or times out", async () => {
    await virtualCluster({}, async (world) => {
      const { kv } = world.connect("a");
      const { revision } = await kv.put("n", 1);
      expect(await kv.update("n", () => undefined)).toBeUndefined();
      expect(await kv.get("n")).toMatchObject({ value: 1, modRevision: revision });
      await expect(kv.update("n", () => Promise.reject(new Error("mine")))).rejects.toThrow("mine");
      const slow = kv.update("n", () => world.sleep(900).then(() => 2), { timeoutMs: 500 });
      await expect(slow).rejects.toMatchObject({ code: "TIMED_OUT", outcome: "none" });
      await world.sleep(1_000);
      expect(await kv.get("n")).toMatchObject({ value: 1, version: 1 });
    });
  });
});

describe("kv.cache", () => {
  const summary = (changes: readonly CacheChange<unknown>[]): string =>
    changes.map(({ key, entry }) => `${key}=${entry?.value}`).join(" ");

  it("reports a transaction as one change, and the differences after a compaction", async () => {
    expectWarnings(/The cache "c\/" cannot work: Timed out/);
    await virtualCluster({}, async (world) => {
      const client = world.connect("writer");
      const { kv } = client;
      await client.setLimits({ historyRevisions: 2 });
      await kv.put("c/same", 0);
      const cache = await world.connect("reader").kv.cache("c/");
      const seen: string[] = [];
      cache.onChange((changes) => seen.push(summary(changes)));
      const both = await kv.txn({
        then: [
          { put: "c/a", value: 1 },
          { put: "c/b", value: 1 },
        ],
      });
      await cache.waitFor(both.revision);
      world.partition(["reader"], ["writer", "n1", "n2", "n3"]);
      await world.sleep(20_000);
      await kv.delete("c/a");
      for (let n = 0; n < 10; n += 1) await kv.put("c/b", n);
      const { revision } = await kv.put("outside", 1);
      await expect(cache.waitFor(revision)).rejects.toMatchObject({ code: "TIMED_OUT" });
      world.heal();
      await cache.waitFor(revision, { timeoutMs: 30_000 });
      expect(seen).toEqual(["c/a=1 c/b=1", "c/a=undefined c/b=9"]);
      expect([cache.reloads, cache.list().map(({ key }) => key)]).toEqual([1, ["c/b", "c/same"]]);
    });
  });

  it.each([2, 1_000])(
    "waits for all puts and deletes so far, with a history of %i",
    async (historyRevisions) => {
      await virtualCluster({ nodes: 1 }, async (world) => {
        const client = world.connect("app");
        const { kv } = client;
        await client.setLimits({ historyRevisions });
        for (let n = 0; n < 20; n += 1) await kv.put(`c/${n}`, 0);
        // Delay the events, so that the cache is behind when `waitFor` asks the node.
        const { watch } = kv;
        vi.spyOn(kv, "watch").mockImplementation((...given) => {
          const watcher = watch(...given);
          const events = watcher[Symbol.asyncIterator]();
          const next = events.next.bind(events);
          events.next = () => next().finally(() => world.sleep(200));
          return Object.assign(watcher, { [Symbol.asyncIterator]: () => events });
        });
        await using cache = await kv.cache("c/");
        const lists = vi.spyOn(kv, "list");
        for (const write of [
          () => kv.put("c/1", 1),
          () => kv.delete("c/2"),
          () => kv.txn({ then: [{ delete: "c/3" }, { put: "c/new", value: 1 }] }),
          () =>
            kv
              .put("c/brief", 1)
              .then(() => kv.delete("c/4"))
              .then(() => kv.delete("c/brief")),
        ]) {
          const known = cache.revision;
          await write();
          for (let n = 0; n < 3; n += 1) await kv.put("outside", n);
          const { entries } = await kv.list({ prefix: "c/" });
          expect(cache.list()).not.toEqual(entries);
          await cache.waitFor();
          expect(cache.list()).toEqual(entries);
          expect(lists.mock.lastCall?.[1]?.minModRevision).toBeGreaterThan(known);
        }
      });
    },
  );

  it("fails above maxBytes instead of returning outdated data", async () => {
    expectWarnings(/The cache "" cannot work: .* exceeds 10 bytes/);
    await using cluster = await join({ id: "a" });
    const cache = await cluster.kv.cache("", { maxBytes: 10 });
    await cluster.kv.put("k", "0123456789");
    await expect(cache.closed).rejects.toMatchObject({ code: "TOO_LARGE" });
    expect(() => cache.getValue("k")).toThrow("exceeds 10 bytes");
    await expect(cluster.kv.cache("", { maxBytes: 10 })).rejects.toMatchObject({ code: "TOO_LARGE" });
  });

  it("ends with its client, and not with the signal of its first load", async () => {
    const cluster = await join({ id: "a" });
    const controller = new AbortController();
    const { signal } = controller;
    const closed = await cluster.kv.cache("", { signal });
    const loading = cluster.kv.cache("", { signal });
    controller.abort();
    await expect(loading).rejects.toMatchObject({ code: "ABORTED" });
    await closed.waitFor((await cluster.kv.put("k", 1)).revision);
    const waiting = Promise.allSettled([closed.waitFor(Number.MAX_SAFE_INTEGER)]);
    await cluster.close();
    expect(await waiting).toMatchObject([{ reason: { code: "CLOSED" } }]);
    await closed.closed;
    for (const read of [() => closed.list(), () => closed.size, () => new Map(closed)]) {
      expect(read).toThrow(expect.objectContaining({ code: "CLOSED" }));
    }
  });
});
