/** The rules that hold across the whole API. Each test applies one rule to all calls that it concerns. */
import { setTimeout as sleep } from "node:timers/promises";
import { type Cluster, connect, defineMachine, type Lease, type Namespace } from "@quorate/client";
import { join } from "@quorate/node";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { describe, expect, it, vi } from "vitest";

const retention = { retentionMs: Infinity };
const invalid = (text: string) => ({ code: "INVALID_ARGUMENT", message: expect.stringContaining(text) });
const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => "done",
    (error) => error.code as string,
  );

async function onOneNode(main: (cluster: Cluster, world: VirtualWorld) => Promise<void>): Promise<void> {
  await virtualCluster({ nodes: 1, withinMs: 600_000 }, (world) => main(world.connect("app"), world));
}

describe("close()", () => {
  type Run = (cluster: Cluster, work: (lease: Lease) => Promise<number>) => Promise<unknown>;
  const calls: [string, Run][] = [
    ["once", (cluster, work) => cluster.once("x", work, retention)],
    ["a lock", (cluster, work) => cluster.lock("x").run(work)],
    ["a read lock", (cluster, work) => cluster.readWriteLock("x").read.run(work)],
    ["a semaphore", (cluster, work) => cluster.semaphore("x", { capacity: 2 }).run(work)],
  ];

  it.each(calls)("lets the work of %s finish, and starts no other", (_, run) =>
    onOneNode(async (cluster, world) => {
      const work = vi.fn(async (lease: Lease) => {
        await sleep(8_000);
        await cluster.once("nested", () => cluster.kv.increment("n", { fence: lease }), retention);
        return 1;
      });
      const running = codeOf(run(cluster, work));
      await world.until(() => work.mock.calls.length === 1);
      const rival = await world.connect("rival").lock("y").acquire();
      const waiting = codeOf(cluster.lock("y").run(work));
      await world.sleep(100);
      const startMs = world.nowMs;
      const closing = cluster.close({ timeoutMs: 30_000 });
      const late = codeOf(run(cluster.namespace("other/") as Namespace as Cluster, work));
      await rival.release();
      await closing;
      expect(world.nowMs - startMs).toBeLessThan(9_000);
      expect([await running, await late, work.mock.calls.length]).toEqual(["done", "CLOSED", 1]);
      expect(await waiting).toBe("CLOSED");
      expect((await world.connect("next").kv.get("n"))?.value).toBe(1);
    }),
  );

  it.each(calls)("aborts the signal of %s after its timeout", (_, run) =>
    onOneNode(async (cluster, world) => {
      let abortedMs = 0;
      const running = codeOf(
        run(cluster, async ({ signal }) => {
          await Promise.allSettled([sleep(60_000, undefined, { signal })]);
          abortedMs = world.nowMs;
          return 1;
        }),
      );
      await world.sleep(1_000);
      const startMs = world.nowMs;
      await cluster.close();
      expect([Math.round(abortedMs - startMs), await running]).toEqual([
        5_000,
        expect.not.stringMatching("done"),
      ]);
    }),
  );

  it("lets a draining handler call once()", () =>
    onOneNode(async (cluster, world) => {
      const queue = cluster.queue("q");
      await queue.send(1);
      queue.process(() => sleep(2_000).then(() => cluster.once("x", () => sleep(1_000, 7), retention)));
      await world.sleep(1_000);
      await cluster.close();
      expect(await world.connect("next").once("x", () => 8, retention)).toEqual({ result: 7, ran: false });
    }));

  it("does not cut off a call that starts just before its limit", () =>
    onOneNode(async (cluster, world) => {
      await cluster.queue("q").send(1);
      cluster.queue("q").process(() => sleep(5_900));
      await world.sleep(1_000);
      const closing = cluster.close();
      const calls: Promise<string>[] = [];
      for (let call = 0; call < 20; call += 1) {
        const charge = ({ signal }: Lease) => sleep(1_500, 1, { signal });
        calls.push(
          cluster.once(`x${call}`, charge, retention).then(
            () => "done",
            (error) => error.outcome,
          ),
        );
        await world.sleep(400);
      }
      await closing;
      expect(new Set(await Promise.all(calls))).toEqual(new Set(["done", "none"]));
    }));

  it("keeps the quorum for the once() of another embedded replica", () =>
    virtualCluster({ nodes: 3 }, async (world) => {
      const first = world.node("n1");
      const second = world.node("n2");
      const last = world.node("n3");
      await last.kv.put("ready", 1, { timeoutMs: 30_000 });
      const running = codeOf(last.once("x", () => sleep(4_000, 1), retention));
      await world.sleep(500);
      const closing = [first.close(), second.close()];
      await world.sleep(300);
      await Promise.all([...closing, last.close()]);
      expect(await running).toBe("done");
    }));
});

describe("a result", () => {
  it("is the answer to the question", () =>
    onOneNode(async ({ kv, lease, lock }) => {
      expect([await kv.increment("a"), await kv.increment("b", { by: 5 })]).toEqual([1, 5]);
      expect([await kv.delete("a"), await kv.delete("a"), await kv.count({ prefix: "" })]).toEqual([
        true,
        false,
        1,
      ]);
      expect(await kv.deleteRange({ prefix: "b" })).toBe(1);
      for (const name of "abc") await lock(name).run(() => {});
      await using _held = await lock("d").acquire();
      expect([await lease.get("a"), await lease.get("never")]).toEqual([undefined, undefined]);
      expect(await lease.list({ limit: 1 })).toMatchObject([{ name: "d", state: "held" }]);
    }));

  it("throws if it is read by the name of another library", () =>
    onOneNode(async (cluster) => {
      const watches = [cluster.kv.watch({ key: "a/k" }), cluster.namespace("a/").kv.watch({ key: "k" })];
      await Promise.all(watches.map((watch) => watch.started()));
      await cluster.kv.put("a/k", 1);
      for (const watch of watches) {
        const { value: event } = await watch.next();
        expect(() => event.type).toThrow("Read `kind`");
        expect(structuredClone(event)).toMatchObject({ kind: "put" });
      }
      const queue = cluster.queue("q");
      await Promise.all([queue.send(1), queue.send(2)]);
      const messages = [
        await queue.receive(),
        await new Promise<object>((resolve) => queue.process(resolve)),
      ];
      for (const message of messages) expect(() => Reflect.get(message, "data")).toThrow("Read `body`");
      const stats = await queue.stats();
      expect(() => Reflect.get(stats, "waiting")).toThrow("Read `ready`");
    }));

  it("of cache.waitFor() does not depend on the history", () =>
    onOneNode(async (cluster, world) => {
      const cache = await cluster.kv.cache("c/");
      const { list } = cluster.kv;
      await cluster.kv.put("other", 1);
      using _ = vi.spyOn(cluster.kv, "list").mockImplementationOnce(async (...given) => {
        const page = await list(...given);
        const admin = world.connect("admin");
        await admin.compact((await admin.kv.put("other", 2)).revision);
        return page;
      });
      await cache.waitFor(undefined as never, { timeoutMs: 30_000 });
    }));

  it("of cache.waitFor() has all earlier writes, without waiting for writes to other keys", () =>
    virtualCluster({ nodes: 3, seed: 1 }, async (world) => {
      const { kv } = world.connect("writer");
      const cache = await world.connect("reader").kv.cache("c/");
      for (let round = 0; round < 60; round += 1) {
        const key = `c/${round % 4}`;
        // The node of the watch hears of the write after the writer does.
        const followers = world.nodes.filter((name) => name !== world.leader);
        const cut = world.cut(world.leader!, followers[round % 2]!);
        await (round % 3 === 2 ? kv.delete(key) : kv.put(key, round));
        await kv.put("other", round);
        world.heal(cut);
        const startMs = world.nowMs;
        await cache.waitFor();
        expect(cache.getValue(key)).toBe(round % 3 === 2 ? undefined : round);
        expect(world.nowMs - startMs).toBeLessThan(400);
      }
    }));
});

describe("an attempt", () => {
  it.each([
    [{ maxAttempts: 2 }, {}, 2],
    [{ maxAttempts: 2 }, { maxAttempts: 3 }, 3],
    [{ maxAttempts: 50 }, {}, 50],
    [{}, {}, 45],
  ])("with %j at the sender and %j at the receiver is limited to %d", (sender, receiver, attempts) =>
    onOneNode(async (cluster) => {
      await cluster.queue("q", sender).send(1);
      const queue = cluster.queue("q", receiver);
      while ((await queue.stats()).dead === 0) await (await queue.receive()).nack({ delayMs: 0 });
      expect(await queue.peek("dead")).toMatchObject([{ attempts }]);
    }),
  );

  it.each(["queue", "schedule"])("of a %s keeps its number after a crash", (kind) =>
    onOneNode(async (admin, world) => {
      const seen: number[] = [];
      const work = async ({ attempt }: { attempt: number }): Promise<void> => {
        if (seen.push(attempt) === 2) await sleep(60_000);
        throw new Error("The carrier is down.");
      };
      const limits = { maxAttempts: 3, onError() {} };
      world.process("worker", async ({ cluster }) => {
        if (kind === "queue") cluster.queue("x", { maxAttempts: 3 }).process(work, { onError() {} });
        else await cluster.schedule("x", "@yearly", work, limits).info();
      });
      await world.sleep(1_000);
      await (kind === "queue" ? admin.queue("x").send(1) : admin.schedule("x").trigger());
      await world.until(() => seen.length === 2);
      world.crash("worker");
      world.start("worker");
      await world.sleep(60_000);
      expect(seen).toEqual([1, 2, 2, 3]);
      const ended = await (kind === "queue" ? admin.queue("x").peek("dead") : admin.schedule("x").history());
      expect(ended).toMatchObject([{ attempts: 3, crashes: 1 }]);
    }),
  );
});

it("a signal does not end the membership that it has waited for", () =>
  onOneNode(async (cluster, world) => {
    const signal = AbortSignal.timeout(1_000);
    await cluster.group("api").join({ id: "a", signal });
    const rival = codeOf(cluster.group("api").join({ id: "a", signal }));
    await world.sleep(20_000);
    expect([await rival, await cluster.group("api").members()]).toMatchObject(["ABORTED", [{ id: "a" }]]);
    expect(await cluster.lease.list()).toMatchObject([{ waiting: 0 }]);
  }));

it("requestHandover asks each holder of equal priority, also a later one", () =>
  onOneNode(async (_, world) => {
    const order: string[] = [];
    const upload = (name: string) =>
      world
        .connect(name)
        .lock("x")
        .run(
          async ({ handoverSignal: signal }) => {
            order.push(name);
            await Promise.allSettled([sleep(60_000, undefined, { signal })]);
            await sleep(500);
          },
          { requestHandover: true },
        );
    for (const name of ["a", "b", "c"]) {
      void codeOf(upload(name));
      await world.sleep(100);
    }
    await world.sleep(3_000);
    expect(order).toEqual(["a", "b", "c"]);
    expect(await world.connect("d").lease.get("x")).toMatchObject({ holder: "c", handoverRequested: false });
  }));

it.each<[string, (cluster: Cluster) => unknown]>([
  ["does not wait", ({ lock }) => lock("x").tryAcquire({ requestHandover: true })],
  ["does not wait", ({ lock }) => lock("x").tryAcquire({ preempt: true, priority: 1 })],
  ["requires the priority", ({ lock }) => lock("x").acquire({ preempt: true })],
  ["combined with force", ({ lease }) => lease.break("x", { force: true, delayMs: 1 })],
  ["ifTerm", ({ lease }) => lease.break("x", { ifTerm: undefined as never })],
  ["no retry", ({ election }) => election("x").lead(() => {}, { rejoin: false, maxAttempts: 2 })],
  ["requires maxAttempts", ({ schedule }) => schedule("x", "@daily", () => {}, { retryDelayMs: 5 })],
  ["no time zone", ({ schedule }) => schedule("x", "@every 24h", () => {}, { timeZone: "Asia/Tokyo" })],
  ["takes no arguments", ({ lock }) => lock("x").run((lease) => Reflect.apply(lease.progress, lease, [50]))],
  ["getTime()", ({ queue }) => queue("x").send(1, { atMs: new Date() as never })],
  ["not a wildcard", ({ kv }) => kv.list({ prefix: "a/*" })],
  ["not a wildcard", ({ kv }) => kv.deleteRange({ prefix: "a/*" })],
  ["not a wildcard", ({ kv }) => kv.watch({ prefix: "a/*" })],
  ["not a wildcard", ({ kv }) => kv.cache("a/*")],
  ["not a wildcard", ({ namespace }) => namespace("a/").kv.count({ prefix: "*" })],
  ["not a wildcard", ({ namespace }) => namespace("a/*")],
  ["not a wildcard", ({ lease }) => lease.list({ prefix: "a/*" })],
  ["not a wildcard", ({ lease }) => lease.watch({ prefix: "a/*" })[Symbol.asyncIterator]().next()],
  ["not a wildcard", ({ listSchedules }) => listSchedules({ prefix: "a/*" })],
  ["not a wildcard", ({ roles }) => roles.add("x", { read: ["a/*"] })],
  ["The `if` of", ({ kv }) => kv.txn({ if: Array(129).fill({ key: "a", version: 0 }) })],
  ["The `then` of", ({ kv }) => kv.txn({ then: Array(129).fill({ get: "a" }) })],
  ["The `else` of", ({ kv }) => kv.txn({ if: [], else: Array(129).fill({ get: "a" }) })],
  ["spans", ({ kv }) => kv.deleteRange({ prefix: "" })],
  ["spans", ({ kv }) => kv.deleteRange({ prefix: "q" })],
  ["spans", ({ kv }) => kv.deleteRange({ from: "quorate/run/" })],
  ["spans", ({ kv }) => kv.txn({ then: [{ then: [{ delete: { from: "a", to: "quorate/b" } }] }] })],
  ["cluster.namespace(prefix)", ({ kv }) => kv.list({ prefix: "a/", from: "a/1" })],
  ["`to` key", ({ kv }) => kv.deleteRange({ from: "x", to: undefined as never })],
])("refuses a call with the message %j: %s", (message, call) =>
  onOneNode(async (cluster) => {
    await expect((async () => call(cluster))()).rejects.toMatchObject(invalid(message));
  }),
);

it("a prefix of bytes can end in an asterisk", () =>
  onOneNode(async ({ kv }) => {
    await kv.put("a*b", 1);
    expect(await kv.count({ prefix: Buffer.from("a*") })).toBe(1);
  }));

describe("a fence", () => {
  const counter = defineMachine({
    name: "counter",
    initial: () => ({ n: 0 }),
    apply: (state) => ++state.n,
    queries: { n: ({ n }) => n },
  });
  const writes: Record<string, (cluster: Cluster, fenced: { fence: Lease }) => Promise<unknown>> = {
    txn: ({ kv }, fenced) => kv.txn({ if: [{ key: "k", version: 9 }], else: [{ increment: "k" }] }, fenced),
    deleteRange: ({ kv }, fenced) => kv.deleteRange({ prefix: "k" }, fenced),
    send: ({ queue }, fenced) => queue("q").send(2, { ...fenced, deduplicationId: "d", replace: true }),
    cancel: ({ queue }, fenced) => queue("q").cancel({ deduplicationId: "d" }, fenced),
    pause: ({ queue }, fenced) => queue("q").pause(fenced),
    resume: ({ queue }, fenced) => queue("q").resume(fenced),
    redrive: ({ queue }, fenced) => queue("q").redrive(fenced),
    purge: ({ queue }, fenced) => queue("q").purge("ready", fenced),
    "schedule.trigger": ({ schedule }, fenced) => schedule("s").trigger(fenced),
    "schedule.pause": ({ schedule }, fenced) => schedule("s").pause(fenced),
    "schedule.resume": ({ schedule }, fenced) => schedule("s").resume(fenced),
    "schedule.rewind": ({ schedule }, fenced) => schedule("s").rewind(fenced),
    "schedule.cancel": async ({ schedule }, fenced) =>
      schedule("s").cancel((await schedule("s").info())!.active[0]!.id, fenced),
    "schedule.remove": ({ schedule }, fenced) => schedule("s").remove(fenced),
    setKeys: ({ shards }, fenced) => shards("s").setKeys(["a"], fenced),
    "shards.remove": ({ shards }, fenced) => shards("s").remove(fenced),
    "barrier.set": ({ barrier }, fenced) => barrier("b").set(fenced),
    "barrier.remove": ({ barrier }, fenced) => barrier("b").remove(fenced),
    propose: ({ machine }, fenced) => machine(counter).propose(1, fenced),
  };

  it.each(Object.entries(writes))("stops %s once it is stale", async (_, write) => {
    await virtualCluster({ nodes: 1, machines: [counter] }, async (world) => {
      const cluster = world.connect("app");
      await cluster.kv.put("k", 1);
      await cluster.queue("q").send(1, { deduplicationId: "d" });
      await cluster.schedule("s", "@yearly", ({ signal }) => sleep(60_000, undefined, { signal })).trigger();
      await cluster.queue("q").resume();
      const stale = await cluster.lock("x").acquire();
      await stale.release();
      const fence = await cluster.lock("x").acquire();
      await world.sleep(1_000);
      const state = async () => [
        (await cluster.kv.list({ prefix: "" })).revision,
        await cluster.machine(counter).query("n"),
        await cluster.schedule("s").info(),
      ];
      const before = await state();
      await expect(write(cluster, { fence: stale })).rejects.toMatchObject({
        code: "STALE_TERM",
        outcome: "none",
      });
      await world.sleep(1_000);
      expect([await state(), (await cluster.queue("q").stats()).isPaused]).toEqual([before, false]);
      await write(cluster, { fence });
    });
  });

  it("leaves the results of a transaction as they are", () =>
    onOneNode(async ({ namespace, lock }) => {
      const { kv } = namespace("a/");
      const fence = await lock("x").acquire();
      const create = () =>
        kv.txn(
          { if: [{ key: "k", version: 0 }], then: [{ increment: "k" }], else: [{ get: "k" }] },
          { fence },
        );
      expect(await create()).toEqual({ succeeded: true, revision: fence.term + 1, results: [{ value: 1 }] });
      expect(await create()).toMatchObject({ succeeded: false, results: [{ entry: { key: "k" } }] });
    }));
});

it("a break with ifTerm ends only that grant", () =>
  onOneNode(async ({ lease, semaphore }) => {
    const permits = semaphore("x", { capacity: 2 });
    const first = await permits.acquire();
    const second = await permits.acquire();
    const end = () => lease.break("x", { ifTerm: first.term, force: true });
    expect([await end(), await end()]).toEqual([true, false]);
    expect(await lease.get("x")).toMatchObject({ term: second.term, state: "held", holders: 1 });
  }));

it.each([
  ["a key", 1],
  ["a key and a listener", 0],
  ["only a group", 0],
])("a lost session with %s causes %d warnings", (setup, count) =>
  onOneNode(async (cluster, world) => {
    using warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
    await cluster.group("api").join({ onError() {} });
    if (setup.includes("key")) await cluster.kv.put("devices/1", 1, { attached: true });
    if (setup.includes("listener")) cluster.onSessionLost(() => {});
    world.pause("app", 30_000);
    await world.sleep(40_000);
    const warning = [expect.stringContaining('"devices/1"'), { code: "QUORATE_KEYS_LOST" }];
    expect(warn.mock.calls).toEqual(Array(count).fill(warning));
  }),
);

it.each(["inline", "worker"] as const)(
  "connect() and join() with %s isolation return only public members",
  async (isolation) => {
    await using embedded = await join({ id: "a", memory: true, listen: "ws://127.0.0.1:0", isolation });
    await using client = connect({ endpoints: [embedded.node.address] });
    await embedded.node.waitUntilReady();
    const { usage, remove, ...shared } = client.namespace("a/");
    const scoped = Object.keys(shared);
    const others =
      "close compact health machine members metrics onSessionLost raiseRevision roles sessions setLimits skipGracePeriod snapshot status transferLeadership upgrade users";
    const members = [...scoped, ...others.split(" ")].sort();
    expect(Object.keys(client).sort()).toEqual(members);
    expect(Object.keys(embedded).sort()).toEqual([...members, "node"].sort());
    expect(Object.keys(client.namespace("a/").kv)).not.toContain("compact");
    expect(embedded.node.status()).toMatchObject({
      role: "leader",
      leader: "a",
      voters: ["a"],
      learners: [],
    });
  },
);

describe("an interval", () => {
  it("keeps its rhythm through restarts, from the first call", () =>
    onOneNode(async (_, world) => {
      await world.sleep(7_300);
      const sinceMs = Date.now();
      const runs: number[] = [];
      world.process("worker", ({ cluster }) => {
        cluster.schedule(
          "sync",
          "@every 45s",
          ({ scheduledMs }) => void runs.push(Math.ceil((scheduledMs - sinceMs) / 1_000)),
        );
      });
      for (let restart = 0; restart < 7; restart += 1) {
        await world.sleep(28_000);
        world.crash("worker");
        world.start("worker");
      }
      expect(runs).toEqual([45, 90, 135, 180]);
    }));

  it("counts from a change of the expression", () =>
    onOneNode(async (cluster, world) => {
      const first = cluster.schedule("sync", "@every 1h30m", () => {});
      await world.sleep(100_000);
      await first.close();
      const sinceMs = Date.now();
      const second = cluster.schedule("sync", "@every 1.5m", () => {});
      await world.sleep(5_000);
      expect(Math.ceil(((await second.info())!.nextMs! - sinceMs) / 1_000)).toBe(90);
    }));

  it.each([
    "@every",
    "@every 45",
    "@every 0s",
    "@every 500ms",
    "@every 1.5s",
    "@every 3M",
    "@every -5s",
    "@every 1..2h",
  ])("%j is refused", (cron) =>
    onOneNode(async ({ schedule }) => {
      expect(() => schedule("x", cron, () => {})).toThrow("@every 45s");
    }),
  );
});

it("a namespace lists its schedules by the names that it accepts", () =>
  onOneNode(async (cluster, world) => {
    const tenant = cluster.namespace("tenant/");
    for (const name of ["b", "a"]) tenant.schedule(name, "@daily", () => {});
    cluster.schedule("other", "@daily", () => {});
    expect(await tenant.listSchedules()).toMatchObject([{ name: "a", cron: "@daily" }, { name: "b" }]);
    expect(await world.connect("admin").listSchedules({ prefix: "tenant/", limit: 1 })).toMatchObject([
      { name: "tenant/a" },
    ]);
  }));
