/** Tests the public key-value API against nodes in this process. */

import { QuorateError } from "@quorate/base";
import { type ChangeEvent, CompactedError, type Watch, type WatchEvent } from "@quorate/client";
import { join, type NodeCluster } from "@quorate/node";
import { memoryNetwork } from "@quorate/transport/links";
import { afterEach, describe, expect, it } from "vitest";
import { errorFrom } from "../client/fakeCluster.ts";
import { withPorts } from "../harness/internals.ts";
import { toMessage } from "../harness/notices.ts";
import { until } from "../transport/harness.ts";

const started: { close(): Promise<void> }[] = [];

afterEach(async () => {
  await Promise.all(started.splice(0).map((cluster) => cluster.close()));
});

async function singleNode(): Promise<NodeCluster> {
  const cluster = await join({ id: "a", smallRevisions: true });
  started.push(cluster);
  return cluster;
}

async function three(): Promise<NodeCluster[]> {
  const peers = { a: "ws://10.0.0.1:7101", b: "ws://10.0.0.2:7101", c: "ws://10.0.0.3:7101" };
  const network = memoryNetwork();
  const clusters = await Promise.all(
    Object.keys(peers).map((id) =>
      join({ id, peers, memory: true, ...withPorts({ network }), insecure: true, smallRevisions: true }),
    ),
  );
  started.push(...clusters);
  return clusters;
}

/** Formats an event as `put k=v@revision`. */
function formatEvent(event: WatchEvent): string {
  if (event.kind === "progress") return `progress@${event.revision}`;
  const what = event.kind === "put" ? `${event.key}=${String(event.entry.value)}` : event.key;
  const before = event.previous === undefined ? "" : ` was ${String(event.previous.value)}`;
  return `${event.kind} ${what}${before}@${event.revision}${event.last ? "" : "…"}`;
}

async function take(watch: Watch<WatchEvent>, count: number): Promise<string[]> {
  const events: string[] = [];
  while (events.length < count) {
    const { done, value } = await watch.next();
    if (done) break;
    events.push(formatEvent(value));
  }
  return events;
}

describe("a transaction", () => {
  it("nests, compares ranges and returns previous entries within a namespace", async () => {
    const cluster = await singleNode();
    const { kv } = cluster.namespace("app/");
    await cluster.kv.put("a", "outside");
    for (const key of ["a", "b"]) await kv.put(key, 1);
    const all = { prefix: "" };
    const { results } = await kv.txn({
      then: [
        { put: "a", value: 2, prevKv: true },
        {
          if: [{ key: all, value: 1 }],
          then: [
            { delete: "b", prevKv: true },
            { list: all, count: true },
          ],
        },
      ],
    });
    expect(results).toMatchObject([
      { previous: { key: "a", value: 1 } },
      {
        succeeded: true,
        results: [{ previous: [{ key: "b" }] }, { entries: [{ key: "a", value: 2 }], count: 1 }],
      },
    ]);
    const touching = kv.txn({ then: [{ put: "b", keepValue: true }] });
    expect(await errorFrom(touching)).toMatchObject({ code: "NOT_FOUND", outcome: "none" });
  });

  it("replaces and returns a value of the largest size", async () => {
    const { kv } = await singleNode();
    const key = "k".repeat(4_096);
    const value = new Uint8Array(1_572_864);
    await kv.put(key, value);
    const done = await kv.txn({ then: [{ put: key, value, prevKv: true }] });
    expect(done.results[0]?.previous?.bytes.length).toBe(value.length);
    const { value: event } = await kv.watch({ key }, { from: done.revision, prevKv: true }).next();
    expect(event?.previous?.bytes.length).toBe(value.length);
  });

  it("runs the branch that its comparisons select and returns typed results", async () => {
    const { kv } = await singleNode();
    await kv.put("a", "1");
    const absent = { key: "lock", version: 0 } as const;
    const taken = await kv.txn({
      if: [absent, { key: "a", value: "1" }],
      then: [{ put: "lock", value: "me" }, { get: "a" }, { delete: { prefix: "old/" } }],
      else: [{ get: "lock" }],
    });
    expect(taken).toMatchObject({ succeeded: true, revision: 2 });
    if (!taken.succeeded) throw new Error("unreachable");
    expect(taken.results[1].entry?.value).toBe("1");
    expect(taken.results[2].deleted).toBe(0);
    const refused = await kv.txn({
      if: [absent],
      then: [{ put: "lock", value: "you" }],
      else: [{ get: "lock" }],
    });
    if (refused.succeeded) throw new Error("it must not succeed twice");
    expect(refused.results[0].entry?.value).toBe("me");
    expect(refused.revision).toBe(2);
  });

  it("is rejected by the client if it is invalid or too large", async () => {
    const { kv } = await singleNode();
    const twice = kv.txn({ then: [{ put: "a", value: 1 }, { delete: { prefix: "a" } }] });
    expect(await errorFrom(twice)).toMatchObject({ code: "INVALID_ARGUMENT" });
    const many = kv.txn({ then: ["a", "b"].map((put) => ({ put, value: "x".repeat(1_000_000) })) });
    expect(await errorFrom(many)).toMatchObject({ code: "TOO_LARGE", outcome: "none" });
    const nothing = { key: "a" } as unknown as { key: string; version: number };
    expect(await errorFrom(kv.txn({ if: [nothing] }))).toMatchObject({ code: "INVALID_ARGUMENT" });
  });
});

describe("the store", () => {
  it("reads past revisions page by page, and rejects compacted and future ones", async () => {
    const client = await singleNode();
    const { kv } = client;
    for (let n = 1; n <= 5; n += 1) await kv.put(`k${n}`, n);
    const { revision } = await kv.txn({ then: [{ delete: { prefix: "k" } }] });
    await kv.put("k9", 9);
    const first = await kv.list({ prefix: "k" }, { revision: revision - 1, limit: 3 });
    const count = await kv.count({ prefix: "k" }, { revision: first.revision });
    expect([first.entries.map(({ key }) => key), count, first.revision]).toEqual([["k1", "k2", "k3"], 5, 5]);
    const second = await kv.list(
      { prefix: "k" },
      { revision: first.revision, cursor: first.cursor as string },
    );
    expect(second.entries.map(({ key }) => key)).toEqual(["k4", "k5"]);
    expect(await kv.count({ prefix: "k" }, { revision })).toBe(0);
    expect(await kv.get("k2", { revision: 1 })).toBeUndefined();
    expect(await errorFrom(kv.get("k2", { revision: 99 }))).toMatchObject({
      code: "FUTURE_REVISION",
      retryable: false,
    });
    expect(await client.setLimits({ historyRevisions: 2 })).toMatchObject({ historyRevisions: 2 });
    const error = await errorFrom(kv.get("k2", { revision: 4 }));
    expect(error).toBeInstanceOf(CompactedError);
    expect(error).toMatchObject({ code: "COMPACTED", oldestRevision: 5, outcome: "none", retryable: false });
    expect((await kv.get("k2", { revision: 5 }))?.value).toBe(2);
  });

  it("rejects growth above its quota and still accepts deletes", async () => {
    const cluster = await singleNode();
    const { kv } = cluster;
    await cluster.setLimits({ quotaBytes: 65_536 });
    await kv.put("a", new Uint8Array(60_000));
    const error = await errorFrom(kv.put("b", new Uint8Array(6_000)));
    expect(error).toMatchObject({ code: "QUOTA_EXCEEDED", outcome: "none", retryable: false });
    const [node] = (await cluster.status()).nodes;
    expect(node?.warnings.map(toMessage).join()).toContain("of its quota of 65536");
    expect(await kv.deleteRange({ key: "a" })).toBe(1);
    await kv.put("b", new Uint8Array(6_000));
    expect((await cluster.status()).nodes[0]?.warnings).toEqual([]);
  });
});

describe("a watch", () => {
  it("delivers each change once, in order, with revision boundaries and previous values", async () => {
    const { kv } = await singleNode();
    await kv.put("a/1", 1);
    const watch = kv.watch({ prefix: "a/" }, { prevKv: true });
    expect(await watch.started()).toEqual({ revision: 1 });
    await kv.put("b", "elsewhere");
    await kv.txn({ then: [{ put: "a/2", value: 2 }, { put: "b", value: 3 }, { delete: "a/1" }] });
    await kv.put("a/2", 22);
    expect(await take(watch, 3)).toEqual(["put a/2=2@3…", "delete a/1 was 1@3", "put a/2=22 was 2@4"]);
    await watch.return();
    expect(await watch.next()).toEqual({ done: true, value: undefined });
  });

  it("starts at a retained or future revision, and fails for a compacted one", async () => {
    const client = await singleNode();
    const { kv } = client;
    for (let n = 1; n <= 4; n += 1) await kv.put("k", n);
    const ahead = kv.watch({ key: "k" }, { from: 6 });
    expect(await take(kv.watch({ key: "k" }, { from: 2 }), 3)).toEqual([
      "put k=2@2",
      "put k=3@3",
      "put k=4@4",
    ]);
    await kv.put("k", 5);
    await kv.put("k", 6);
    expect(await take(ahead, 1)).toEqual(["put k=6@6"]);
    await client.setLimits({ historyRevisions: 1 });
    const late = kv.watch({ key: "k" }, { from: 2 });
    const error = await errorFrom(late.next());
    expect(error).toBeInstanceOf(CompactedError);
    expect(error).toMatchObject({ oldestRevision: 5 });
    expect(await late.next()).toEqual({ done: true, value: undefined });
    expect(await errorFrom(late.started())).toBe(error);
  });

  it("supports filters, progress events and abort signals", async () => {
    const { kv } = await singleNode();
    const abort = new AbortController();
    const deletes = kv.watch({ key: "k" }, { filter: "deletes", progress: true, signal: abort.signal });
    await deletes.started();
    await kv.put("k", 1);
    await kv.delete("k");
    await kv.put("other", 1);
    expect(await take(deletes, 2)).toEqual(["delete k@2", "progress@3"]);
    abort.abort(new Error("enough"));
    expect(await errorFrom(deletes.next())).toMatchObject({ code: "ABORTED" });
    expect(await errorFrom(kv.watch({ key: "k" }, { signal: abort.signal }).next())).toMatchObject({
      code: "ABORTED",
    });
    expect(() => kv.watch({ key: "k" }, { from: 0 })).toThrow(
      expect.objectContaining({ code: "INVALID_ARGUMENT", message: expect.stringMatching(/^from .* 0/) }),
    );
  });

  it("ends when the cluster object closes", async () => {
    const cluster = await singleNode();
    const next = cluster.kv.watch({ key: "k" }).next();
    await cluster.close();
    expect(await next).toEqual({ done: true, value: undefined });
    expect(() => cluster.kv.watch({ key: "k" })).toThrow(QuorateError);
  });

  it("has no duplicates or gaps when a node closes", async () => {
    const [a, b, c] = (await three()) as [NodeCluster, NodeCluster, NodeCluster];
    await a.kv.put("k/0", 0);
    const watches = [a, b, c].map((cluster) => cluster.kv.watch({ prefix: "k/" }, { from: 1 }));
    const values = watches.map(() => [] as unknown[]);
    for (const [at, watch] of watches.entries()) {
      void (async () => {
        for await (const event of watch as Watch<ChangeEvent>) {
          if (event.kind === "put") values[at]?.push(event.entry.value);
        }
      })().catch(() => {});
    }
    let written = 0;
    const write = async (cluster: NodeCluster, until: number): Promise<void> => {
      while (written < until) {
        written += 1;
        await cluster.kv.put(`k/${written % 3}`, written);
      }
    };
    await write(a, 50);
    await c.close();
    await write(b, 120);
    const expected = Array.from({ length: 121 }, (_, n) => n);
    await until(
      () => values[0]?.length === 121 && values[1]?.length === 121,
      "both watches to receive all events",
    );
    expect(values[0]).toEqual(expected);
    expect(values[1]).toEqual(expected);
    expect(values[2]).toEqual(expected.slice(0, values[2]?.length));
  });
});

it("a list filters, sorts and then limits", async () => {
  const { kv } = await singleNode();
  for (const key of ["d", "c", "b", "a"]) await kv.put(key, 1);
  const page = await kv.list({ prefix: "" }, { sortBy: "createRevision", minModRevision: 2, limit: 2 });
  expect(page).toMatchObject({
    entries: [{ key: "c" }, { key: "b" }],
    more: true,
  });
});

it("a watch can start at the compaction revision, and continues when the revision is raised", async () => {
  const client = await singleNode();
  const { kv } = client;
  for (const value of [1, 2]) await kv.put("k", value);
  await client.compact(2);
  await expect(kv.get("k", { revision: 1 })).rejects.toBeInstanceOf(CompactedError);
  await expect(client.compact(3)).rejects.toMatchObject({ code: "FUTURE_REVISION" });
  const watch = kv.watch({ key: "k" }, { from: 2 });
  await watch.started();
  for (const revision of [1e9, 5]) expect(await client.raiseRevision(revision)).toEqual({ revision: 1e9 });
  await kv.put("k", 3);
  expect(await take(watch, 2)).toEqual(["put k=2@2", "put k=3@1000000001"]);
});
