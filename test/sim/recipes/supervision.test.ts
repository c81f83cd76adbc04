import { errorCode, whenAborted } from "@quorate/base";
import type { Cluster, LeadOptions, Lease, Shard, ShardRunOptions } from "@quorate/client";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";

const fast = { ttlMs: 3_000, renewDeadlineMs: 2_500, renewIntervalMs: 1_000 };
const never = () => new Promise<never>(() => {});
const untilHandover = ({ handoverSignal }: Lease | Shard) => whenAborted(handoverSignal);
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
  const done = election.lead(work, { onError: (error) => errors.push(errorCode(error)), ...options });
  return { cluster, election, errors, done: done.catch(errorCode) };
}

describe("a leader's work", () => {
  it(
    "that crashes its process is suspended, tried once after each cool-down, and resumed by an operator",
    inWorld(async (world) => {
      let starts = 0;
      const replicas = [..."abcde"].map((name) => {
        const work = () => (++starts <= 3 ? world.crash(name) : undefined) ?? never();
        return lead(world, name, work, { maxAttempts: 2 });
      });
      const admin = world.connect("admin");
      await world.sleep(55_000);
      expect(starts).toBe(2);
      const [first] = await stored(admin, "suspended");
      expect(first).toMatchObject({
        recipe: "election",
        name: "job",
        attempts: 2,
        reason: expect.stringMatching(/crashed/),
      });
      expect(replicas.filter(({ errors }) => errors.includes("SUSPENDED"))).toHaveLength(3);
      const survivor = replicas.find(({ errors }) => errors.length > 0)!.cluster;
      expect((await survivor.health()).problems).toEqual([expect.stringContaining("is suspended")]);
      expect(await admin.election("job").leader()).toBeUndefined();
      await expect(lead(world, "f", never, { rejoin: false }).done).resolves.toBe("SUSPENDED");

      await world.until(() => starts === 3);
      await world.sleep(20_000);
      expect(starts).toBe(3);
      const [second] = (await stored(admin, "suspended")) as { cooldownMs: number }[];
      expect(second?.cooldownMs).toBeGreaterThanOrEqual(120_000);
      await admin.kv.delete("quorate/suspended/job");
      await world.sleep(10_000);
      expect(starts).toBe(4);
      await world.sleep(310_000);
      expect(await stored(admin, "attempts")).toEqual([]);
    }),
  );

  it(
    "is not counted if it is handed over, shut down or disconnected, and runs again",
    inWorld(async (world) => {
      let starts = 0;
      const work = (lease: Lease) => ++starts && untilHandover(lease);
      const a = lead(world, "a", work, { maxAttempts: 2 });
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
      expect([await a.done, a.errors.includes("SUSPENDED")]).toEqual(["CLOSED", false]);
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
      expect(await stored(world.connect("admin"), "attempts")).toMatchObject([{ terms: { length: 1 } }]);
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
      expect(await stored(cluster, "attempts")).toMatchObject([{ terms: { length: 1 } }]);
    }),
  );

  it(
    "that exceeds timeoutMs moves to another candidate, even if it ignores its signals",
    inWorld(async (world) => {
      const a = lead(world, "a", never, { timeoutMs: 1_000 });
      await world.until(() => a.election.isLeading);
      const b = lead(world, "b", untilHandover, { timeoutMs: 1_000, maxAttempts: 2 });
      await world.until(() => b.errors.includes("SUSPENDED"));
      expect(b.errors).toEqual(["TIMED_OUT", "SUSPENDED"]);
      expect(await stored(b.cluster, "suspended")).toMatchObject([
        { reason: expect.stringMatching(/within 1000 ms/) },
      ]);
      expect(blocked(a.cluster)).toEqual([expect.stringContaining("still running")]);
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
    const onNewLeader = () => seen.add("leader");
    void cluster.election("job").lead(never, { onError: onError("election"), onNewLeader });
    void cluster.shards("set", { keys: ["k"] }).run(() => seen.add("shard"), { onError: onError("shards") });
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
    const [a, b, c] = [world.connect("a"), world.connect("b"), world.connect("c")];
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
    const done = shards.run(work, run).catch(errorCode);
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
      expect((await a.cluster.health()).warnings).toContainEqual(expect.stringContaining("no database"));
      isBroken = false;
      await world.sleep(600_000);
      expect(await a.owners()).toBe("aabbcc");
    }),
  );

  it(
    "suspend a shard that fails on every worker, and leave the other shards alone",
    inWorld(async (world) => {
      const failedOn: string[] = [];
      const workers = [..."abc"].map((name) =>
        start(world, name, ({ key }) => key === "1" && failedOn.push(name) && Promise.reject("poison")),
      );
      const { cluster } = workers[0]!;
      await world.sleep(10_000);
      expect(failedOn.length).toBeLessThan(10);
      await world.sleep(60_000);
      expect([failedOn.length, new Set(failedOn).size]).toEqual([10, 3]);
      expect(await stored(cluster, "suspended")).toMatchObject([{ shard: "1", reason: "poison" }]);
      expect(workers.flatMap((each) => blocked(each.cluster))).toEqual([
        expect.stringContaining('shard "1"'),
      ]);
      expect(await workers[0]!.owners()).toMatch(/^-\w{5}$/);
    }),
  );

  it(
    "report work that fails because another client is closed",
    inWorld(async (world) => {
      const other = world.connect("other");
      await other.close();
      const { cluster } = start(world, "a", () => other.kv.get("k"));
      await world.sleep(2_000);
      expect((await cluster.health()).warnings).toContainEqual(expect.stringContaining("was closed"));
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
      const { cluster, shards } = start(world, "a", never);
      void cluster.election("job").lead(never);
      await world.sleep(2_000);
      world.pause("n1");
      const startMs = world.nowMs;
      await shards.close();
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
  ["once", (cluster, work) => cluster.once("x", work)],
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
      expect([isRunning, (await admin.lease.get(held!.name)).state]).toEqual([state === "held", state]);
      await admin.lease.acquire(held!.name);
    });
  });
});

describe("a process that closes its client after an uncaught exception", () => {
  const job = () => never();
  it.each([
    [true, { attempts: 1, interruptions: 1, delivery: 2 }],
    [false, { attempts: 0, interruptions: 0, delivery: 1 }],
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
      const { attempt: delivery } = await admin.queue("q").receive();
      await world.sleep(20_000);
      const interruptions = (await admin.schedule("job").info())?.active[0]?.interruptions;
      const counted = await stored(admin, "attempts");
      expect({ attempts: counted.length, interruptions, delivery }).toEqual(expected);
      if (hasCrashed) expect(counted).toMatchObject([{ reason: "Error: A bug." }]);
    })(),
  );
});
