import { notice, propertiesOf } from "@quorate/base";
import { type Cluster, connect } from "@quorate/client";
import { join } from "@quorate/node";
import type { AssembledNode } from "@quorate/node/internal";
import { virtualCluster } from "@quorate/sim";
import { expect, it, onTestFinished, vi } from "vitest";
import type {
  JobAlarms,
  KeyRow,
  Load,
  MessageRow,
  Page,
  RunRow,
  Status,
} from "../../packages/node/src/dashboard/browser/model.ts";
import { sampleOf } from "../../packages/node/src/dashboard/browser/traffic.ts";
import { warningLines } from "../../packages/node/src/dashboard/dashboard.ts";

async function start(options: { ui?: boolean; secret?: string } = { ui: true }) {
  const cluster = await join({
    id: "a",
    memory: true,
    listen: "ws://127.0.0.1:0",
    isolation: "inline",
    ...options,
  });
  onTestFinished(() => cluster.close());
  await cluster.kv.put("a", "hidden");
  const base = cluster.node.address.replace("ws", "http");
  const call = (path: string, token = options.secret, method = "GET") =>
    fetch(`${base}/ui/api/${path}`, {
      method,
      headers: { "x-requested-with": "quorate", ...(token && { authorization: `Bearer ${token}` }) },
    });
  const get = async <Result = Page<KeyRow>>(path: string, token?: string) =>
    (await (await call(path, token)).json()) as Result;
  const post = (path: string) => call(path, undefined, "POST");
  const alarms = (token?: string) =>
    expect.poll(async () => {
      const found = await get<JobAlarms>("alarms", token);
      return found.alarms.map(({ message, error }) => (error ? `${message} ${error}` : message));
    }, polling);
  return { cluster, base, get, post, alarms };
}

const polling = { timeout: 20_000 };
const yearly = "0 0 1 1 *";

function fail(): never {
  throw new Error("no database");
}

/** Returns the stored state of a schedule that has never run and has just lost its runner. */
async function idleState(cluster: Cluster): Promise<object> {
  const schedule = cluster.schedule("idle", yearly, () => {});
  await expect.poll(() => schedule.info(), polling).toBeDefined();
  await schedule.close();
  return propertiesOf((await cluster.kv.get("quorate/schedule/idle"))?.value);
}

it("an embedded node has no dashboard by default", async () => {
  const { base } = await start({});
  for (const path of ["/ui", "/ui/api/keys"]) expect((await fetch(base + path)).status).toBe(404);
});

it("an action requires POST, the custom header and the origin of a member", async () => {
  const secret = "a-secret-that-is-long-enough";
  const { cluster, base } = await start({ ui: true, secret });
  const { term } = await cluster.lease.acquire("x");
  const send = (method: string, headers: object) =>
    fetch(`${base}/ui/api/break?name=x&terms=${term}`, {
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
  expect(await (await send("POST", { ...marked, origin: base })).json()).toBe(1);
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
  const open = (await get("keys?prefix=é/")).rows[1]?.id;
  const first = await get(`keys?prefix=é/&open=${open}&cursor=${btoa("0")}`);
  const second = await get(`keys?prefix=é/&cursor=${first.next}`);
  expect([...first.rows, ...second.rows].map(({ name }) => name)).toEqual(keys);
  expect([first.rows.length, second.next]).toEqual([100, undefined]);
  expect(first.rows.slice(0, 2).map(({ value }) => value.length)).toEqual([161, 1_000]);
});

it("skips invalid recipes, and recipes that the prefix covers only in part", async () => {
  const { cluster, get } = await start();
  for (const key of ["queue/a", "shards/a#assignment", "schedule/a", "run/a#1", "group/a"]) {
    await cluster.kv.put(`quorate/${key}`, "{");
  }
  await cluster.queue("q").send(1);
  expect((await get("queues")).rows).toMatchObject([{ name: "q", ready: 1 }]);
  for (const path of ["shards", "schedules", "runs", "groups", "queues?prefix=q%23ready"]) {
    expect((await get(path)).rows).toEqual([]);
  }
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

it("groups keys into folders, and hides the internal keys by default", async () => {
  const { cluster, get } = await start();
  for (const key of ["b/c/1", "b/c/2", "b/d", "quorate/x/y", "z"]) await cluster.kv.put(key, 1);
  const names = async (query: string) => (await get(`keys?${query}`)).rows.map(({ name }) => name);
  expect(await names("")).toEqual(["a", "b/", "z"]);
  expect(await names("internal")).toEqual(["a", "b/", "quorate/", "z"]);
  expect(await names("prefix=quorate/")).toEqual(["quorate/x/"]);
  expect((await get("keys?prefix=b/")).rows).toMatchObject([{ name: "b/c/", keys: 2 }, { name: "b/d" }]);
});

it("raises an alarm for an overdue schedule and for one without a runner, unless it is new or paused", async () => {
  const { cluster, post, alarms } = await start();
  const state = await idleState(cluster);
  await cluster.kv.put("quorate/schedule/late", { ...state, nextMs: 1 });
  await cluster.kv.put("quorate/schedule/left", { ...state, cursorMs: 1 });
  await cluster.kv.put("quorate/schedule/new", state);
  const left = 'The schedule "left" has no runner.';
  await alarms().toEqual(['The schedule "late" is overdue and has no runner.', left]);
  expect((await post("schedule?name=late&action=pause")).status).toBe(200);
  await alarms().toEqual([left]);
});

it("a failing schedule raises an alarm until a run completes, and its history is paged", async () => {
  const { cluster, base, get, alarms } = await start();
  let job: () => void = fail;
  const schedule = cluster.schedule("s", yearly, () => job(), {
    holder: "h",
    historyLimit: 30,
    onError() {},
  });
  const ids: string[] = [];
  for (let run = 0; run < 27; run += 1) ids.unshift((await schedule.trigger({ wait: true })).id);
  await alarms().toEqual([
    expect.stringMatching(/^The schedule "s" failed in its last 27 runs.*no database/),
  ]);
  expect(await (await fetch(`${base}/metrics`)).text()).toContain(
    'quorate_job_alarm{kind="schedule",name="s",problem="failing"} 1',
  );
  const first = await get<Page<RunRow>>("runs?prefix=s%23");
  const second = await get<Page<RunRow>>(`runs?prefix=s%23&cursor=${first.next}`);
  expect([...first.rows, ...second.rows].map(({ id }) => id)).toEqual(ids);
  expect(second.rows[1]).toMatchObject({ status: "failed", attempts: 1, holder: "h" });
  job = () => {};
  await schedule.trigger({ wait: true });
  await alarms().toEqual([]);
});

it("a failed run can be retried by its writers, and its alarm ends then", async () => {
  const { cluster, base, get, alarms } = await start({ ui: true, secret: "a-secret-that-is-long-enough" });
  let job: () => void = fail;
  const schedule = cluster.schedule("s", yearly, () => job(), { onError() {} });
  const { id } = await schedule.trigger({ wait: true });
  await alarms().toEqual([expect.stringContaining(`(quorate schedule retry s '${id}'). Error: no database`)]);
  job = () => {};
  for (const [access, status] of [
    ["read", 403],
    ["write", 200],
  ] as const) {
    await cluster.roles.add(access, { [access]: [""] });
    const token = await cluster.users.add(access, { roles: [access] });
    const { rows } = await get<Page<RunRow>>("runs?prefix=s%23", token);
    expect(rows).toMatchObject([{ id, mayRetry: access === "write" }]);
    const headers = { "x-requested-with": "quorate", authorization: `Bearer ${token}` };
    const url = `${base}/ui/api/schedule?name=s&action=retry&run=${id}`;
    expect((await fetch(url, { method: "POST", headers })).status).toBe(status);
  }
  await alarms().toEqual([]);
});

it("an alarm names no command for an id that no runner has written", async () => {
  const { cluster, alarms } = await start();
  const schedule = cluster.schedule("s", yearly, fail, { onError() {} });
  const record = await schedule.trigger({ wait: true });
  await schedule.close();
  const state = propertiesOf((await cluster.kv.get("quorate/schedule/s"))?.value);
  await cluster.kv.put("quorate/schedule/s", { ...state, lastRun: { ...record, id: "s@private" } } as never);
  await alarms().toEqual(['The schedule "s" failed in its last run. Error: no database']);
});

it("shows an alarm only to its readers and to monitors, and its error only to its readers", async () => {
  const { cluster, get, alarms } = await start({ ui: true, secret: "a-secret-that-is-long-enough" });
  for (const name of ["app/q", "other/q"]) {
    await cluster.queue(name).send(1);
    await (await cluster.queue(name).receive()).fail("secret");
  }
  await cluster.roles.add("reader", { read: ["app/"] });
  const reader = String(await cluster.users.add("reader", { roles: ["reader"] }));
  const monitor = String(await cluster.users.add("monitor", { roles: ["monitor"] }));
  await alarms(monitor).toEqual(
    ["app/q", "other/q"].map(
      (name) => `The queue "${name}" has a dead letter (quorate queue peek ${name} dead).`,
    ),
  );
  await alarms(reader).toEqual([
    'The queue "app/q" has a dead letter (quorate queue peek app/q dead). secret',
  ]);
  expect(await get("alarms", reader)).toMatchObject({ total: 1 });
  expect((await get("queues?prefix=app/", reader)).rows).toMatchObject([{ dead: 1, isWritable: false }]);
});

it("pages dead letters, bounds their bodies and redrives them", async () => {
  const { cluster, base, get, post, alarms } = await start();
  const queue = cluster.queue("q");
  await Promise.all(Array.from({ length: 30 }, () => queue.send("b".repeat(5_000))));
  for (let at = 0; at < 30; at += 1) await (await queue.receive()).fail(`é${at}`);
  await alarms().toEqual(['The queue "q" has 30 dead letters (quorate queue peek q dead). é0']);
  expect(await (await fetch(`${base}/metrics`)).text()).toContain('queue_messages{name="q",state="dead"} 30');
  const first = await get<Page<MessageRow>>("messages?state=dead&prefix=q%23");
  const second = await get<Page<MessageRow>>(`messages?state=dead&prefix=q%23&cursor=${first.next}`);
  expect([first.rows.length, first.rows[0]?.body.length, second.next]).toEqual([25, 1_025, undefined]);
  expect(first.rows[0]?.format).toBe("text");
  expect(second.rows.map(({ reason }) => reason)).toEqual(["é25", "é26", "é27", "é28", "é29"]);
  expect((await get("messages?state=dead&prefix=qq")).rows).toEqual([]);
  for (const query of [
    "name=q&action=purge",
    "name=q%23&action=pause",
    "action=pause",
    "name=q&action=delete",
  ]) {
    expect((await post(`queue?${query}`)).status).toBe(400);
  }
  const [one, two] = second.rows.map(({ id }) => `&id=${id}`);
  for (const [action, result] of [
    [`redrive${one}`, 1],
    [`delete${two}`, true],
    ["redrive", 28],
  ]) {
    expect(await (await post(`queue?name=q&action=${action}`)).json()).toBe(result);
  }
  await alarms().toEqual([]);
});

it("deletes a message only while it is dead", async () => {
  const { cluster, post } = await start();
  const queue = cluster.queue("q");
  for (const body of [1, 2]) {
    await queue.send(body);
    await (await queue.receive()).fail("no");
  }
  const id = (await queue.peek("dead"))[0]!.id;
  await queue.redrive({ id });
  expect(await (await post(`queue?name=q&action=delete&id=${id}`)).json()).toBe(false);
  expect((await post(`queue?name=q&action=delete&id=${"0".repeat(16)}`)).status).toBe(400);
  expect(await queue.stats()).toMatchObject({ ready: 1, dead: 1 });
});

it("cuts a value between two characters", async () => {
  const { cluster, get } = await start();
  await cluster.kv.put("long", "鍵".repeat(100));
  expect((await get("keys?prefix=long")).rows[0]?.value).toBe(`${"鍵".repeat(53)}…`);
});

it("tells a user only of the hidden rows that the user may read, and of the warnings that its client gets", async () => {
  const { cluster, get } = await start({ ui: true, secret: "a-secret-that-is-long-enough" });
  await cluster.roles.add("app", { read: ["app/", "config/"] });
  const token = String(await cluster.users.add("app", { roles: ["app"] }));
  const elsewhere = async (as?: string) => (await get("queues?filtered&prefix=config/", as)).elsewhere;
  await cluster.queue("other/q").send(1);
  expect([await elsewhere(token), await elsewhere()]).toEqual([[], [""]]);
  await cluster.queue("app/q").send(1);
  expect(await elsewhere(token)).toEqual(["app/"]);

  await cluster.setLimits({ quotaBytes: 65_536 });
  await cluster.kv.put("large", "v".repeat(60_000));
  await using client = connect({ endpoints: [cluster.node.address], token });
  const { nodes } = await client.status();
  expect(nodes[0]?.warnings.map(({ code }) => code)).toEqual(["WRITES_REFUSED"]);
  expect((await get<Status>("status", token)).alarms).toEqual(warningLines(nodes));
  expect((await get<Status>("status")).alarms.join()).toContain("% of its quota");
});

it("shows equal warnings of several nodes in one line", () => {
  const broken = notice("LINK_BROKEN", "No link to d.");
  expect(
    warningLines([
      { id: "a", warnings: [notice("QUOTA_LOW", "91%"), broken] },
      { id: "b", warnings: [notice("QUOTA_LOW", "92%"), notice("LINK_BROKEN", "No link to e.")] },
      { id: "c", warnings: [notice("QUOTA_LOW", "91%"), broken] },
    ]),
  ).toEqual(["Nodes a, b, c: 91%", "Nodes a, c: No link to d.", "Node b: No link to e."]);
});

it("shows a held-back message with its ordering key", async () => {
  const { cluster, base, get } = await start();
  await cluster.queue("q").send(1, { orderingKey: "é", delayMs: 60_000 });
  const { id } = await cluster.queue("q").send(2, { orderingKey: "é" });
  expect((await get("queues")).rows).toMatchObject([{ ready: 0, heldBack: 1, delayed: 1 }]);
  expect((await get("messages?state=heldBack&prefix=q%23")).rows).toMatchObject([{ id, orderingKey: "é" }]);
  expect(await (await fetch(`${base}/metrics`)).text()).toContain(
    'queue_messages{name="q",state="heldBack"} 1',
  );
});

it("raises an alarm for a failing shard, and keeps the replica healthy", async () => {
  const { cluster, alarms } = await start();
  void Promise.allSettled([cluster.shards("s", { keys: ["eu"] }).run(fail, { onError() {} })]);
  await alarms().toEqual(['The work of shard "eu" of "s" is failing. Error: no database']);
  expect(await cluster.health()).toMatchObject({ isHealthy: true });
});

it("ends the alarm of a crashing leader once it has worked for a minute", () =>
  virtualCluster({ nodes: 1, heartbeatMs: 500, withinMs: 600_000 }, async (world) => {
    const cluster = (world.node("n1") as AssembledNode).local.clientFor({ kind: "peer" });
    const alarms = async () => propertiesOf(await cluster.raw.request({ kind: "listAlarms" })).alarms;
    let starts = 0;
    for (let round = 1; round <= 3; round += 1) {
      if (round > 1) world.crash("app");
      const work = () => new Promise(() => starts++);
      void world
        .connect("app")
        .election("job")
        .lead(work, { onError() {} });
      await world.until(() => starts === round);
    }
    expect(await alarms()).toHaveLength(1);
    await world.sleep(61_000);
    expect(await alarms()).toEqual([]);
  }));

it("lists a drained queue that has a worker", async () => {
  const { cluster, base, get } = await start();
  await cluster.queue("q").send(1);
  cluster.queue("q").process(() => {});
  await expect
    .poll(() => get("queues"), polling)
    .toMatchObject({ rows: [{ ready: 0, inFlight: 0, workers: 1 }] });
  expect(await (await fetch(`${base}/metrics`)).text()).toContain('queue_workers{name="q"} 1');
});

it("raises an alarm for an old backlog, and sooner if it has no workers", () =>
  virtualCluster({ nodes: 1, heartbeatMs: 500, withinMs: 3_600_000 }, async (world) => {
    const cluster = (world.node("n1") as AssembledNode).local.clientFor({ kind: "peer" });
    const after = async (ms: number) => {
      await world.sleep(ms);
      return propertiesOf(await cluster.raw.request({ kind: "listAlarms" })).alarms;
    };
    for (const body of [1, 2]) await cluster.queue("q").send(body);
    expect(await after(50_000)).toEqual([]);
    expect(await after(20_000)).toEqual(['The queue "q" has a backlog of 1 min and no workers.']);
    cluster.queue("q").process(() => new Promise(() => {}));
    expect(await after(800_000)).toEqual([]);
    expect(await after(40_000)).toEqual(['The queue "q" has a backlog of 15 min.']);
    await cluster.queue("q").pause();
    expect(await after(1)).toEqual([]);
  }));

it("raises no alarm for the time in which a message was held back or its queue was paused", () =>
  virtualCluster({ nodes: 1, heartbeatMs: 500, withinMs: 3_600_000 }, async (world) => {
    const cluster = (world.node("n1") as AssembledNode).local.clientFor({ kind: "peer" });
    const after = async (ms: number) => {
      await world.sleep(ms);
      return propertiesOf(await cluster.raw.request({ kind: "listAlarms" })).alarms;
    };
    const keyed = cluster.queue("keyed");
    const paused = cluster.queue("paused");
    const { id } = await keyed.send(1, { orderingKey: "key", delayMs: 3_600_000 });
    await Promise.all([keyed.send(2, { orderingKey: "key" }), paused.send(1), paused.pause()]);
    expect(await after(70_000)).toEqual([]);
    await Promise.all([keyed.cancel(id), paused.resume()]);
    expect(await after(50_000)).toEqual([]);
    await paused.resume();
    expect(await after(20_000)).toHaveLength(2);
  }));

it("shows only text and numbers if the fields of a recipe have other types", async () => {
  const { cluster, get, alarms } = await start();
  const odd = { toString: 1 };
  const counts = { scheduledMs: 1, startedMs: 1, attempts: 1, failures: 1, crashes: 0 };
  const run = { id: "r", status: odd, holder: odd, error: odd, finishedMs: odd, ...counts };
  const state = { ...(await idleState(cluster)), active: [{ ...run, crashesIfHit: 1 }] };
  await cluster.kv.put("quorate/schedule/idle", state);
  await cluster.kv.put("quorate/run/idle#1", { ...run, status: "failed", attempts: odd });
  await cluster.kv.put("quorate/attempts/x", { failures: 1, reason: odd });
  await cluster.kv.put("quorate/group/g#m#1", Uint8Array.of(255));
  for (const path of ["schedules", "runs", "groups"]) {
    const { rows } = await get(path);
    expect([rows.length, JSON.stringify(rows).includes("toString")], path).toEqual([1, false]);
  }
  await alarms().toEqual([]);
});

it("counts the alarms of 10,000 schedules, and parses only a part of them per request", async () => {
  const { cluster, get } = await start();
  const value = { ...(await idleState(cluster)), nextMs: 1 };
  for (let from = 0; from < 10_000; from += 100) {
    const puts = Array.from({ length: 100 }, (_, at) => ({ put: `quorate/schedule/s${from + at}`, value }));
    await cluster.kv.txn({ then: puts });
  }
  using parse = vi.spyOn(JSON, "parse");
  let found: JobAlarms;
  do {
    parse.mockClear();
    found = await get<JobAlarms>("alarms");
    expect(parse.mock.calls.length).toBeLessThan(5_200);
  } while (!found.isComplete);
  expect([found.total, found.alarms.length]).toEqual([10_000, 50]);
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
