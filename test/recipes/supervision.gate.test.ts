import { errorCode, whenAborted } from "@quorate/base";
import type { Cluster, LeadOptions, Lease, Shard, ShardRunOptions } from "@quorate/client";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { noticeWith, toMessage } from "../harness/notices.ts";
import { resigning, staying } from "../harness/simulated/leases.ts";

const fast = { ttlMs: 3_000 };
const never = () => new Promise<never>(() => {});
const untilHandover = ({ signal }: Lease | Shard) => whenAborted(signal);
const inWorld = (main: (world: VirtualWorld) => Promise<void>) => async () =>
  void (await virtualCluster({ nodes: 1, withinMs: 1_500_000 }, main));
const blocked = (cluster: Cluster) => cluster.metrics().blockedRecipes.map(({ message }) => message);
const stored = async ({ kv }: Cluster, kind: string) =>
  (await kv.list({ prefix: `quorate/${kind}/` })).entries.map(({ value }) => value);

beforeEach(() => {
  const spy = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => spy.mockRestore());
});

function lead(world: VirtualWorld, name: string, work: (lease: Lease) => unknown, options?: LeadOptions) {
  const cluster = world.connect(name);
  const election = cluster.election("job", fast);
  const errors: unknown[] = [];
  const done = election.lead(resigning(work), {
    onError: (error) => errors.push(errorCode(error)),
    ...options,
  });
  return { cluster, election, errors, done: done.catch(errorCode) };
}

describe("a leader's work", () => {
  it(
    "that crashes its process waits for at most 10 s, and uses up no attempts",
    inWorld(async (world) => {
      const starts: number[] = [];
      const errors: string[] = [];
      world.process("a", ({ cluster }) =>
        cluster
          .election("job", fast)
          .lead(() => (starts.push(world.nowMs) <= 10 ? process.exit(1) : never()), {
            maxAttempts: 1,
            onError: (error) => errors.push(String(error)),
          }),
      );
      while (starts.length <= 10) {
        await world.sleep(500);
        if (world.stateOf("a") === "down") world.start("a");
      }
      const gaps = starts.slice(1).map((ms, at) => ms - starts[at]!);
      expect(gaps[0]).toBeLessThan(4_000);
      expect(Math.max(...gaps)).toBeGreaterThan(5_000);
      expect(Math.max(...gaps)).toBeLessThan(14_000);
      expect(errors.at(-1)).toMatch(/waits until \S+ after \d+ crashes in a row/);
      const admin = world.connect("admin");
      expect(await stored(admin, "attempts")).toMatchObject([{ crashes: 10, failures: 0 }]);
      await world.sleep(61_000);
      expect(await stored(admin, "attempts")).toEqual([]);
    }),
  );

  it(
    "that throws is retried by each replica in turn, fails no probe, and resumes when the fault ends",
    inWorld(async (world) => {
      let isDown = true;
      const work = () => (isDown ? Promise.reject(new Error("no database")) : "done");
      const replicas = [..."ab"].map((name) => lead(world, name, work));
      await world.sleep(300_000);
      for (const { cluster, errors } of replicas) {
        expect(errors.length).toBeGreaterThan(10);
        expect(errors.length).toBeLessThan(26);
        expect(await cluster.health()).toMatchObject({ isHealthy: true });
      }
      isDown = false;
      expect(await Promise.race([replicas[0]!.done, world.sleep(31_000)])).toBe("done");
      expect(await stored(replicas[0]!.cluster, "attempts")).not.toContainEqual(
        expect.objectContaining({ reason: expect.stringContaining("no database") }),
      );
    }),
  );

  it.each([
    [1_000, "DEADLOCK", 2],
    [61_000, "done", 3],
  ])("that throws after %i ms ends with %s, if it has two attempts", (afterMs, result, errorCount) =>
    inWorld(async (world) => {
      let starts = 0;
      const work = () =>
        world.sleep(afterMs).then(() => (++starts > 3 ? "done" : Promise.reject({ code: "DEADLOCK" })));
      const { done, errors } = lead(world, "a", work, { maxAttempts: 2 });
      expect([await done, errors.length]).toEqual([result, errorCount]);
    })(),
  );

  it(
    "is not counted if it is handed over, shut down or disconnected, and runs again",
    inWorld(async (world) => {
      let starts = 0;
      const work = (lease: Lease) => ++starts && untilHandover(lease);
      const a = lead(world, "a", work, { maxAttempts: 1 });
      const admin = world.connect("admin");
      for (let round = 0; round < 3; round += 1) {
        await world.until(() => starts === 2 * round + 1);
        await admin.lease.requestHandover("job");
        await world.until(() => starts === 2 * round + 2);
        world.partition(["a"], [...world.nodes]);
        await world.sleep(4_000);
        world.heal();
      }
      await world.until(() => starts === 7);
      await a.cluster.close();
      expect(await a.done).toBeUndefined();
      expect(await stored(admin, "attempts")).toEqual([]);
    }),
  );

  it.each(["a", "ab"])("is not counted in outages of the cluster, with the replicas %s", (names) =>
    inWorld(async (world) => {
      const replicas = [...names].map((name) => world.connect(name).election("job"));
      for (const election of replicas) void election.lead((lease) => whenAborted(lease.signal));
      for (let round = 0; round < 8; round += 1) {
        await world.sleep(20_000);
        world.pause("n1");
        await world.sleep(20_000);
        world.resume("n1");
      }
      await world.sleep(20_000);
      expect(await stored(world.connect("admin"), "attempts")).toMatchObject([{ crashes: 0, failures: 0 }]);
    })(),
  );

  it(
    "is not counted if its credentials were refused",
    inWorld(async (world) => {
      const { roles, users } = world.connect("admin");
      await roles.add("app", { write: [""] });
      const cluster = world.connect("a", { token: await users.add("a", { roles: ["app"] }) });
      let starts = 0;
      const work = async (lease: Lease) => ++starts && untilHandover(lease);
      void cluster.election("job", fast).lead(work).catch(errorCode);
      await world.until(() => starts === 1);
      await users.revoke("a", "app");
      await world.connect("operator").lease.requestHandover("job");
      await world.sleep(10_000);
      await users.grant("a", "app");
      await world.until(() => starts === 2);
      expect(await stored(cluster, "attempts")).toMatchObject([{ crashes: 0, failures: 0 }]);
    }),
  );

  it(
    "that exceeds runTimeoutMs moves to another candidate, even if it ignores its signals",
    inWorld(async (world) => {
      const a = lead(world, "a", never, { runTimeoutMs: 1_000 });
      await world.until(() => a.election.isLeading);
      const b = lead(world, "b", untilHandover, { runTimeoutMs: 1_000, maxAttempts: 2 });
      expect(await b.done).toBe("TIMED_OUT");
      expect([a.errors.length > 2, (await a.cluster.health()).isHealthy]).toEqual([true, true]);
      expect(await stored(b.cluster, "attempts")).toMatchObject([
        { reason: expect.stringMatching(/within 1000 ms/) },
      ]);
      expect(blocked(a.cluster)).toEqual([expect.stringContaining("still running")]);
    }),
  );

  it(
    "has not succeeded if it returns because of a handover",
    inWorld(async (world) => {
      const { cluster, done } = lead(world, "a", untilHandover, { rejoin: false });
      await world.sleep(500);
      await cluster.lease.requestHandover("job");
      expect(await done).toBe("ABORTED");
    }),
  );

  it(
    "ends lead() if it resigns",
    inWorld(async (world) => {
      expect(await lead(world, "a", (lease) => lease.release().then(() => "done")).done).toBe("done");
    }),
  );

  it(
    "waits for its health check, and says so",
    inWorld(async (world) => {
      let isHealthy = false;
      const a = lead(world, "a", () => "done", { healthCheck: { check: () => isHealthy } });
      await world.until(() => a.errors.length > 0);
      isHealthy = true;
      expect([await a.done, a.errors, blocked(a.cluster)]).toEqual(["done", ["UNHEALTHY"], []]);
    }),
  );
});

it(
  "elections, schedules, shards and caches report refused credentials, and continue once they are accepted",
  inWorld(async (world) => {
    const node = world.node("n1");
    await node.roles.add("app", { write: [""] });
    let token = await node.users.add("app", { roles: ["app"] });
    const cluster = world.connect("app", { token: () => token });
    const seen = new Set<string>();
    const onError = (recipe: string) => (error: unknown) => seen.add(`${recipe} ${errorCode(error)}`);
    const cache = await cluster.kv.cache("key", { onError: onError("cache") });
    await node.users.remove("app");
    const lead = () => seen.add("leader");
    void cluster.election("job").lead(staying(lead), { onError: onError("election") });
    void cluster.shards("set", { keys: ["k"] }).run(
      staying(() => seen.add("shard")),
      { onError: onError("shards") },
    );
    cluster.schedule("job", "* * * * * *", () => void seen.add("run"), { onError: onError("schedule") });
    await world.sleep(20_000);
    expect([...seen].sort()).toEqual(
      ["cache", "election", "schedule", "shards"].map((each) => `${each} UNAUTHENTICATED`),
    );
    expect(blocked(cluster)).toHaveLength(4);
    token = await node.users.add("app", { roles: ["app"] });
    await cache.waitFor((await node.kv.put("key", 1)).revision, { timeoutMs: 20_000 });
    await world.until(
      () => ["leader", "shard", "run"].every((each) => seen.has(each)) && blocked(cluster).length === 0,
    );
  }),
);

it(
  "a cache is a problem while it is stale, and from its failure until it is closed",
  inWorld(async (world) => {
    const cluster = world.connect("app");
    const cache = await cluster.kv.cache("key", { maxBytes: 10 });
    world.partition(["app"], [...world.nodes]);
    await world.until(() => blocked(cluster).length === 1);
    world.heal();
    await world.until(() => blocked(cluster).length === 0);
    await cluster.kv.put("key", "more than ten bytes");
    await expect(cache.closed).rejects.toMatchObject({ code: "TOO_LARGE" });
    expect(blocked(cluster)).toEqual([expect.stringContaining("exceeds 10 bytes")]);
    await cache.close();
    expect(blocked(cluster)).toEqual([]);
  }),
);

it(
  "recipes that close one after another wait only once for a cluster without a quorum",
  inWorld(async (world) => {
    const cluster = world.connect("a");
    const schedules = [..."123"].map((name) => cluster.schedule(name, "0 0 1 1 *", () => {}));
    const shards = cluster.shards("set", { keys: ["k"] });
    void shards.run(untilHandover);
    const member = await cluster.group("g").join();
    await world.sleep(2_000);
    world.pause("n1");
    const startMs = world.nowMs;
    for (const each of [...schedules, shards, member, cluster]) await each[Symbol.asyncDispose]();
    expect(world.nowMs - startMs).toBeLessThan(9_000);
  }),
);

it(
  "a group reports a member whose id is taken, and a watch that cannot start",
  inWorld(async (world) => {
    const a = world.connect("a");
    const b = world.connect("b");
    const c = world.connect("c");
    const first = await a.group("g").join({ id: "x" });
    const joining = b.group("g").join({ id: "x" });
    await world.sleep(35_000);
    expect(blocked(b)).toEqual([expect.stringContaining('"a" uses the same id')]);
    await first.leave();
    await joining;
    expect(blocked(b)).toEqual([]);

    world.partition(["c"], [...world.nodes]);
    const watching = c.group("g").watch()[Symbol.asyncIterator]().next();
    await world.sleep(15_000);
    expect(blocked(c)).toHaveLength(1);
    world.heal();
    await watching;
    expect(blocked(c)).toEqual([]);
  }),
);

describe("shards", () => {
  const keys = [..."123456"];
  function start(world: VirtualWorld, name: string, work: (shard: Shard) => unknown, run?: ShardRunOptions) {
    const cluster = world.connect(name);
    const shards = cluster.shards("set", { keys });
    const done = shards.run(staying(work), run).catch(errorCode);
    const owners = async () => (await shards.status())?.shards.map(({ holder }) => holder ?? "-").sort();
    return { cluster, shards, done, owners: async () => (await owners())?.join("") };
  }

  it(
    "spread from a broken worker over the others, and return after it has recovered",
    inWorld(async (world) => {
      let isBroken = true;
      const a = start(world, "a", () => isBroken && Promise.reject(new Error("no database")));
      for (const name of "bc") start(world, name, untilHandover);
      await world.sleep(20_000);
      expect(await a.owners()).toBe("bbbccc");
      expect((await a.cluster.health()).warnings).toContainEqual(noticeWith("ATTEMPT_FAILED", "no database"));
      isBroken = false;
      await world.sleep(600_000);
      expect(await a.owners()).toBe("aabbcc");
    }),
  );

  it.each([
    [Infinity, 15, 40],
    [2, 6, 6],
  ])(
    "retry a shard that fails on every worker, and leave the others alone (maxAttempts: %s)",
    (maxAttempts, min, max) =>
      inWorld(async (world) => {
        const failedOn: string[] = [];
        const workers = [..."abc"].map((name) =>
          start(world, name, ({ key }) => key === "1" && failedOn.push(name) && Promise.reject("poison"), {
            maxAttempts,
          }),
        );
        await world.sleep(120_000);
        expect(failedOn.length).toBeGreaterThanOrEqual(min);
        expect(failedOn.length).toBeLessThanOrEqual(max);
        expect(new Set(failedOn).size).toBe(3);
        expect(await stored(workers[0]!.cluster, "attempts")).toMatchObject([
          { failures: failedOn.length, reason: "poison" },
        ]);
        expect(workers.flatMap((each) => blocked(each.cluster))).toEqual([]);
        expect(await workers[0]!.owners()).toMatch(/^-\w{5}$/);
      })(),
  );

  it(
    "report work that fails because another client is closed",
    inWorld(async (world) => {
      const other = world.connect("other");
      await other.close();
      const { cluster } = start(world, "a", () => other.kv.get("k"));
      await world.sleep(2_000);
      expect((await cluster.health()).warnings.map(toMessage)).toContainEqual(
        expect.stringContaining("was closed"),
      );
    }),
  );

  it(
    "leave an unhealthy worker, and return when it is healthy",
    inWorld(async (world) => {
      let isHealthy = true;
      const a = start(world, "a", untilHandover, {
        healthCheck: { check: () => isHealthy, intervalMs: 500 },
      });
      start(world, "b", untilHandover);
      for (const expected of ["aaabbb", "bbbbbb", "aaabbb"]) {
        await world.sleep(8_000);
        expect([await a.owners(), blocked(a.cluster).length]).toEqual([expected, isHealthy ? 0 : 1]);
        isHealthy = !isHealthy;
      }
    }),
  );

  it(
    "and their client close within ten seconds without a quorum, even if the work hangs",
    inWorld(async (world) => {
      const { cluster } = start(world, "a", never);
      void cluster.election("job").lead(never);
      await world.sleep(2_000);
      world.pause("n1");
      const startMs = world.nowMs;
      await cluster.close();
      expect(world.nowMs - startMs).toBeLessThan(9_000);
    }),
  );
});

describe.each<
  [string, (cluster: Cluster, work: (lease: Lease | Shard) => Promise<null>) => Promise<unknown>]
>([
  ["a leader", (cluster, work) => cluster.election("x").lead(work)],
  ["a shard", (cluster, work) => cluster.shards("x", { keys: ["k"] }).run(work)],
  ["lock.run", (cluster, work) => cluster.lock("x").run(work)],
  ["a schedule", (cluster, work) => cluster.schedule("x", "* * * * * *", ({ lease }) => work(lease)).closed],
  ["once", (cluster, work) => cluster.once("x", work, { retentionMs: Infinity })],
])("closing the client of %s", (_, run) => {
  it.each([
    ["releases the lease after the work has stopped", 300, "free"],
    ["lets the lease expire if the work continues", 100_000, "held"],
  ])("%s", async (_title, stopMs, state) => {
    await virtualCluster({ nodes: 1 }, async (world) => {
      const admin = world.connect("admin");
      const cluster = world.connect("a");
      let held: Lease | Shard | undefined;
      let isRunning = false;
      const work = async (lease: Lease | Shard) => {
        [held, isRunning] = [lease, true];
        await whenAborted(lease.signal);
        await world.sleep(stopMs);
        isRunning = false;
        return null;
      };
      void run(cluster, work).catch(errorCode);
      await world.until(() => isRunning);
      await cluster.close();
      expect([isRunning, (await admin.lease.get(held!.name))?.state ?? "free"]).toEqual([
        state === "held",
        state,
      ]);
      await admin.lease.acquire(held!.name);
    });
  });
});

describe.each(["connect", "node"] as const)("closing a client from world.%s()", (kind) => {
  it.each([
    ["records the work that finishes in time", 4_000, undefined, 0],
    ["takes a return after the abort for no success", 5_500, undefined, 1],
    ["waits longer with timeoutMs", 20_000, { timeoutMs: 30_000 }, 0],
  ])("%s", async (_, workMs, options, left) => {
    await virtualCluster({}, async (world) => {
      const admin = world.connect("admin");
      const cluster = world[kind](kind === "node" ? "n1" : "a");
      const events: string[] = [];
      const work = () => events.push("start") && world.sleep(workMs).then(() => events.push("end"));
      const leading = cluster
        .election("job")
        .lead((lease) => untilHandover(lease).then(() => events.push("resign")));
      void leading.then(() => events.push("closed"));
      await cluster.schedule("job", "@yearly", work).trigger();
      for (const body of [1, 2]) await admin.queue("q").send(body);
      cluster.queue("q").process(work);
      await world.sleep(200);
      void cluster.close(options);
      void cluster.close();
      await world.sleep(workMs + 3_000);
      expect(events).toEqual(["start", "start", "resign", "end", "end", "closed"]);
      expect((await admin.schedule("job").info())?.active).toHaveLength(left);
      expect(await admin.queue("q").stats()).toMatchObject({ ready: 1 + left, inFlight: 0 });
    });
  });
});

it("reports to every job that the embedded node has stopped", async () =>
  void (await virtualCluster({}, async (world) => {
    const cluster = world.node("n3");
    const heard = new Set<string>();
    const options = (job: string) => ({
      onError: (error: unknown) => /node stopped/.test(`${error}`) && heard.add(job),
    });
    cluster.schedule("job", "@yearly", never, options("schedule"));
    cluster.queue("q").process(never, options("queue"));
    void cluster.election("job").lead(untilHandover, options("lead")).catch(errorCode);
    void cluster
      .shards("set", { keys: ["k"] })
      .run(untilHandover, options("shards"))
      .catch(errorCode);
    await world.connect("admin").members.remove("n3");
    await world.until(() => heard.size === 4);
  })));

describe("a process that closes its client after an uncaught exception", () => {
  const job = () => never();
  it.each([
    [true, { attempts: 1, crashes: 1, ofMessage: 1 }],
    [false, { attempts: 0, crashes: 0, ofMessage: 0 }],
  ])("counts the interrupted attempts only then (crashed: %s)", (hasCrashed, expected) =>
    inWorld(async (world) => {
      const { cluster } = lead(world, "a", untilHandover);
      const admin = world.connect("admin");
      await cluster.schedule("job", "@yearly", job, { onError() {} }).trigger();
      await admin.queue("q").send(1);
      cluster.queue("q").process(({ signal }) => whenAborted(signal));
      await world.sleep(1_000);
      world.process("a", () => {
        process.on("uncaughtException", () => {});
        if (hasCrashed) throw new Error("A bug.");
      });
      await world.sleep(1);
      await cluster.close();
      admin.schedule("job", "@yearly", job, { onError() {} });
      const { id } = await admin.queue("q").receive();
      const ofMessage = (await admin.queue("q").get(id))?.crashes;
      await world.sleep(20_000);
      const crashes = (await admin.schedule("job").info())?.active[0]?.crashes;
      const counted = await stored(admin, "attempts");
      expect({ attempts: counted.length, crashes, ofMessage }).toEqual(expected);
      if (hasCrashed) expect(counted).toMatchObject([{ reason: "Error: A bug." }]);
    })(),
  );
});

it("a health check can refer to the worker that it guards", async () => {
  await virtualCluster({ nodes: 1 }, async (world) => {
    const seen: unknown[] = [];
    const healthCheck = { check: (): void => void seen.push(worker) };
    const queue = world.connect("a").queue("jobs");
    const worker = queue.process(() => {}, { healthCheck });
    await world.sleep(1);
    expect(seen[0]).toBe(worker);
  });
});
