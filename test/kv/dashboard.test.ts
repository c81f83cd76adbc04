import { join } from "@quorate/node";
import { expect, it, onTestFinished, vi } from "vitest";
import type { KeyRow, Load, Page } from "../../packages/node/src/dashboard/browser/model.ts";
import { sampleOf } from "../../packages/node/src/dashboard/browser/traffic.ts";

async function start(options: { ui?: boolean; secret?: string } = { ui: true }) {
  const cluster = await join({ id: "a", listen: "ws://127.0.0.1:0", isolation: "inline", ...options });
  onTestFinished(() => cluster.close());
  await cluster.kv.put("a", "hidden");
  const base = cluster.node.address.replace("ws", "http");
  const get = async <Result = Page<KeyRow>>(path: string) =>
    (await (await fetch(`${base}/ui/api/${path}`)).json()) as Result;
  return { cluster, base, get };
}

it("an embedded node has no dashboard by default", async () => {
  const { base } = await start({});
  for (const path of ["/ui", "/ui/api/keys"]) expect((await fetch(base + path)).status).toBe(404);
});

it("an action requires POST, the custom header and the origin of a member", async () => {
  const secret = "a-secret-that-is-long-enough";
  const { cluster, base } = await start({ ui: true, secret });
  await cluster.lease.acquire("x");
  const send = (method: string, headers: object) =>
    fetch(`${base}/ui/api/break?name=x`, {
      method,
      headers: { ...headers, authorization: `Bearer ${secret}` },
    });
  const marked = { "x-requested-with": "quorate" };
  expect((await send("GET", marked)).status).toBe(405);
  expect((await send("POST", {})).status).toBe(403);
  for (const origin of ["null", "http://other.example", "http://127.0.0.1:1"]) {
    expect((await send("POST", { ...marked, origin })).status).toBe(403);
    expect((await send("OPTIONS", { origin })).headers.has("access-control-allow-origin")).toBe(false);
  }
  expect(await cluster.lease.get("x")).toMatchObject({ state: "held" });
  expect(await (await send("POST", { ...marked, origin: base })).json()).toBe(true);
});

it("only the dashboard's routes accept the origin of a member", async () => {
  const { base } = await start();
  const headers = { origin: base.replace("127.0.0.1", "localhost") };
  expect((await fetch(`${base}/ui/api/keys`, { headers })).headers.get("access-control-allow-origin")).toBe(
    headers.origin,
  );
  expect((await fetch(`${base}/metrics`, { headers })).status).toBe(403);
});

it("pages and values are bounded, and a cursor cannot leave the prefix", async () => {
  const { cluster, get } = await start();
  const keys = Array.from({ length: 150 }, (_, at) => `é/${100 + at}`);
  await Promise.all([...keys, "ü"].map((key) => cluster.kv.put(key, "v".repeat(1_000))));
  const first = await get(`keys?prefix=é/&open=é/101&cursor=${btoa("a")}`);
  const second = await get(`keys?prefix=é/&cursor=${first.next}`);
  expect([...first.rows, ...second.rows].map(({ name }) => name)).toEqual(keys);
  expect([first.rows.length, second.next]).toEqual([100, undefined]);
  expect(first.rows.slice(0, 2).map(({ value }) => value.length)).toEqual([161, 1_000]);
});

it("skips invalid recipes, and recipes that the prefix covers only in part", async () => {
  const { cluster, get } = await start();
  for (const key of ["queue/a", "shards/a#assignment", "schedule/a"])
    await cluster.kv.put(`quorate/${key}`, "{");
  await cluster.queue("q").send(1);
  expect((await get("queues")).rows).toMatchObject([{ name: "q", counts: { ready: 1 } }]);
  for (const path of ["shards", "schedules", "queues?prefix=q%23ready"])
    expect((await get(path)).rows).toEqual([]);
});

it("shows a large shard set without parsing its assignment", async () => {
  const { cluster, get } = await start();
  const keys = Array.from({ length: 5_000 }, (_, at) => `"é\\${10_000 + at}`);
  await cluster.shards("s").setKeys(keys);
  using parse = vi.spyOn(JSON, "parse");
  const shards = keys.slice(0, 64).map((key) => ({ key }));
  expect((await get("shards")).rows).toEqual([{ name: "s", total: 5_000, workers: 0, shards }]);
  expect(Math.max(...parse.mock.calls.map(([text]) => text.length))).toBeLessThan(10_000);
});

it("raises an alarm for an overdue schedule", async () => {
  const { cluster, get } = await start();
  const schedule = cluster.schedule("s", "0 0 1 1 *", () => {});
  await expect.poll(() => schedule.info(), { timeout: 20_000 }).toBeDefined();
  await schedule.close();
  expect((await get<Load>("load")).alarms).toEqual([]);
  const key = "quorate/schedule/s";
  await cluster.kv.put(key, { ...Object((await cluster.kv.get(key))?.value), nextMs: 1 });
  expect((await get<Load>("load")).alarms).toEqual(['The schedule "s" is overdue.']);
});

it("the charts sum the nodes, and ignore one that has restarted", () => {
  const rest = { node: "a", keys: 0, sessions: 0, usedBytes: 0, quotaBytes: 0, alarms: [] };
  const load = (atMs: number, fast: number, all: number): Load => ({
    ...rest,
    atMs,
    counts: [all, 0, 0, 0],
    buckets: [
      [10, fast],
      [20, all],
    ],
  });
  const zero = load(0, 0, 0);
  expect(
    sampleOf([
      [zero, load(2_000, 100, 100)],
      [zero, load(1_000, 0, 50)],
      [load(1, 9, 9), load(2, 1, 1)],
    ]),
  ).toEqual({ rates: [100, 0, 0, 0], latencies: [10, 19.8] });
});
