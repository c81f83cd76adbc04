/** A call that returns several things returns all that it was asked for, or fails. */
import type { KeyValue, KeyValueStore, ListOptions } from "@quorate/client";
import { type ClientCluster, listQueues } from "@quorate/client/internal";
import { join, type NodeCluster } from "@quorate/node";
import { virtualCluster } from "@quorate/sim";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { advance, errorFrom, FakeCluster } from "./fakeCluster.ts";

const keyOf = (at: number): string => `k/${String(at).padStart(6, "0")}`;
const keysOf = (entries: readonly KeyValue[]): string[] => entries.map(({ key }) => key);
const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at);
const all = { prefix: "k/" };

async function fill(kv: KeyValueStore, count: number, valueAt: (at: number) => string): Promise<void> {
  for (let from = 0; from < count; from += 100) {
    const then = upTo(Math.min(100, count - from)).map((at) => ({
      put: keyOf(from + at),
      value: valueAt(from + at),
    }));
    await kv.txn({ then });
  }
}

describe("on a node", () => {
  let cluster: NodeCluster;
  beforeEach(async () => {
    cluster = await join({ id: "a", requestTimeoutMs: 60_000 });
  });
  afterEach(() => cluster.close());

  it.each([
    [10_500, 1],
    [300, 6_000],
  ])("list() returns %d keys of %d bytes, and fills a limit", async (count, bytes) => {
    const { kv } = cluster.namespace("app/");
    await fill(kv, count, () => "x".repeat(bytes));
    const keys = upTo(count).map(keyOf);
    const whole = await kv.list(all);
    expect([keysOf(whole.entries), whole.more, whole.cursor]).toEqual([keys, false, undefined]);
    expect(keysOf((await kv.list(all, { order: "descending" })).entries)).toEqual(keys.toReversed());
    expect(await kv.list(all, { limit: count })).toMatchObject({ more: false, entries: { length: count } });
    const first = await kv.list(all, { limit: count - 1 });
    expect([keysOf(first.entries), first.more]).toEqual([keys.slice(0, -1), true]);
    expect(keysOf((await kv.list(all, { cursor: first.cursor })).entries)).toEqual(keys.slice(-1));
  });

  it("a sorted list that exceeds a response has the order that the node gives a short one", async () => {
    const { kv } = cluster;
    const large = cluster.namespace("large/").kv;
    const small = cluster.namespace("small/").kv;
    await fill(small, 400, (at) => String((at * 7) % 10));
    await fill(large, 400, (at) => String((at * 7) % 10).padEnd(6_000));
    for (const store of [small, large]) await store.txn({ then: [{ put: keyOf(7), keepValue: true }] });
    for (const sortBy of ["value", "version", "modRevision", "createRevision"] as const) {
      for (const order of ["ascending", "descending"] as const) {
        for (const more of [{}, { limit: 300 }, { limit: 400 }, { keysOnly: true }]) {
          const options: ListOptions = { sortBy, order, ...more };
          const [expected, found] = await Promise.all([small.list(all, options), large.list(all, options)]);
          expect([keysOf(found.entries), found.more]).toEqual([keysOf(expected.entries), expected.more]);
        }
      }
    }
    expect(await kv.count({ prefix: "" })).toBe(800);
  });

  it("sorts numbers by size, and refuses to continue a sorted list", async () => {
    const { kv } = cluster;
    for (const [at, value] of [9, 100, -5, 2.5, 10].entries()) await kv.put(keyOf(at), value);
    const top = { sortBy: "value", order: "descending", limit: 3 } as const;
    const { entries, cursor } = await kv.list(all, top);
    expect(entries.map(({ value }) => value)).toEqual([100, 10, 9]);
    expect(keysOf((await kv.list(all, { sortBy: "value", keysOnly: true })).entries)).toEqual(
      [2, 3, 0, 4, 1].map(keyOf),
    );
    await expect(kv.list(all, { ...top, cursor })).rejects.toThrow("cannot be continued");
  });

  it("list() reads at one revision while other calls write", async () => {
    const { kv } = cluster;
    await fill(kv, 400, () => "0".padEnd(8_000));
    let isDone = false;
    const writing = (async () => {
      for (let round = 1; !isDone; round += 1) {
        await kv.txn({ then: [0, 399].map((at) => ({ put: keyOf(at), value: String(round) })) });
      }
    })();
    const seen = new Set<unknown>();
    while (seen.size < 10) {
      const { entries } = await kv.list(all);
      expect(entries.at(-1)?.value).toBe(entries[0]?.value);
      seen.add(entries[0]?.value);
    }
    isDone = true;
    await writing;
  });

  it("list() and peek() refuse more than 64 MiB, which pages() and a limit can read", async () => {
    const { kv } = cluster;
    await cluster.setLimits({ quotaBytes: 2 ** 28 });
    const queue = cluster.queue("q");
    for (const at of upTo(45)) await kv.put(keyOf(at), Buffer.alloc(1_500_000, at));
    for (const _ of upTo(260)) await queue.send(Buffer.alloc(260_000));
    const tooLarge = (text: string) => ({ code: "TOO_LARGE", message: expect.stringContaining(text) });
    await expect(kv.list(all)).rejects.toMatchObject(
      tooLarge("67108864 bytes, which is the limit. Read it with kv.pages()"),
    );
    await expect(kv.list(all, { sortBy: "version" })).rejects.toMatchObject(tooLarge("kv.pages()"));
    await expect(queue.peek("ready")).rejects.toMatchObject(tooLarge("smaller limit"));
    const newest = await kv.list(all, { sortBy: "modRevision", order: "descending", limit: 3 });
    expect(keysOf(newest.entries)).toEqual([44, 43, 42].map(keyOf));
    let count = 0;
    for await (const { entries } of kv.pages(all)) count += entries.length;
    expect(count).toBe(45);
    expect((await queue.peek("ready", { limit: 20 })).length).toBe(20);
  });

  it("a list in a transaction is complete, or nothing is written", async () => {
    const { kv } = cluster;
    await fill(kv, 1_400, () => "x".repeat(1_000));
    const listed = async (options = {}) =>
      (await kv.txn({ then: [{ list: all, ...options }, { increment: "runs" }] })).results[0];
    expect(await listed()).toMatchObject({ entries: { length: 1_400 }, more: false });
    expect(await listed({ limit: 1_399 })).toMatchObject({ entries: { length: 1_399 }, more: true });
    await fill(kv, 2_500, () => "x".repeat(1_000));
    for (const options of [{}, { limit: 2_400 }]) {
      await expect(listed(options)).rejects.toMatchObject({
        code: "TOO_LARGE",
        message: expect.stringContaining("kv.pages()"),
      });
    }
    expect((await kv.get("runs"))?.value).toBe(2);
  });
});

it("messages, queues, sessions and runs are listed beyond one page", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const client = world.connect("app") as ClientCluster;
    await Promise.all(upTo(1_500).map((at) => client.queue("q").send(at)));
    expect((await client.queue("q").peek("ready")).map(({ body }) => body)).toEqual(upTo(1_500));
    await Promise.all(upTo(1_100).map((at) => client.queue(keyOf(at)).send(at)));
    expect(await listQueues(client.raw, "k/", Infinity)).toEqual(upTo(1_100).map(keyOf));
    await Promise.all(upTo(1_100).map((at) => client.lease.acquire(keyOf(at), { ttlMs: 60_000 + at })));
    expect((await client.sessions.list()).length).toBeGreaterThanOrEqual(1_100);
    const schedule = client.schedule("s", "@yearly", () => {}, { historyLimit: 200 });
    for (const _ of upTo(120)) await schedule.trigger({ wait: true });
    expect(await schedule.history()).toHaveLength(120);
  }));

describe("a list of several pages", () => {
  const pair = {
    value: Uint8Array.of(),
    format: "text",
    createRevision: 1,
    modRevision: 1,
    version: 1,
  } as const;
  const pageOf = (key: string, revision: number, more: boolean) =>
    ({ kind: "listed", pairs: [{ ...pair, key }], revision, more }) as const;

  it("starts again if its revision is compacted, and gives up after three attempts", async () => {
    const nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    let revision = 0;
    let oldestRevision = 3;
    nodes.node("a").handler = ({ body }, respond) => {
      if (body.kind !== "list") return respond();
      if (body.revision === undefined) return pageOf("k/1", ++revision, true);
      return body.revision < oldestRevision
        ? { kind: "compacted", oldestRevision }
        : pageOf("k/2", revision, false);
    };
    const page = await cluster.kv.list(all);
    expect([keysOf(page.entries), page.revision]).toEqual([["k/1", "k/2"], 3]);
    oldestRevision = 7;
    expect(await errorFrom(cluster.kv.list(all))).toMatchObject({ code: "COMPACTED" });
  });

  it("has the caller's timeout for all pages, and the default one for each", async () => {
    const nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    let pages = 0;
    nodes.node("a").handler = async ({ body }, respond) => {
      if (body.kind !== "list") return respond();
      await new Promise<void>((resolve) => nodes.clock.after(400, resolve));
      return pageOf(keyOf(++pages), 1, pages % 20 > 0);
    };
    expect((await advance(nodes.clock, 10_000, cluster.kv.list(all))).entries).toHaveLength(20);
    const timedOut = errorFrom(cluster.kv.list(all, { timeoutMs: 1_000 }));
    expect(await advance(nodes.clock, 1_100, timedOut)).toMatchObject({ code: "TIMED_OUT" });
  });
});
