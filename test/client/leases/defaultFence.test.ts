/** A write without `fence` is fenced by the lease of the work that has started it. */
import { deferred, errorCode, whenAborted } from "@quorate/base";
import { type Cluster, defineMachine, type Lease } from "@quorate/client";
import { join } from "@quorate/node";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { pause } from "../../harness/real/waiting.ts";
import { resigning, staying } from "../../harness/simulated/leases.ts";

type Work = (held: Pick<Lease, "name" | "signal">) => Promise<unknown>;

const quiet = { onError() {} };
const counter = defineMachine({ name: "counter", initial: () => ({ n: 0 }), apply: (state) => ++state.n });

const recipes: Record<string, (cluster: Cluster, work: Work, options?: object) => Promise<unknown>> = {
  "lock.run()": (cluster, work) => cluster.lock("job").run(work),
  "semaphore.run()": (cluster, work) => cluster.semaphore("job", { capacity: 2 }).run(work),
  "once()": (cluster, work) =>
    cluster.once("job", async (held) => void (await work(held)), { retentionMs: 1 }),
  "lead()": (cluster, work, options) =>
    cluster.election("job").lead(staying(work), { ...quiet, rejoin: false, ...options }),
  "a shard": (cluster, work, options) =>
    cluster.shards("job", { keys: ["k"] }).run(staying(work), { ...quiet, ...options }),
  "a scheduled run": (cluster, work, options) =>
    cluster.schedule("job", "@yearly", ({ lease }) => work(lease), { ...quiet, ...options }).trigger(),
};

function test(title: string, script: (world: VirtualWorld, a: Cluster, admin: Cluster) => Promise<void>) {
  it(title, async () => {
    await virtualCluster({ nodes: 1, machines: [counter], withinMs: 100_000 }, (world) =>
      script(world, world.connect("a"), world.connect("admin")),
    );
  });
}

const outcome = (write: Promise<unknown>) => write.then(() => "written", errorCode);

/** Returns what `write` returns inside work whose lease the client knows to be lost. */
async function afterLoss<Result>(a: Cluster, write: (lease: Lease) => Result) {
  let result: Awaited<Result> | undefined;
  const work = async (lease: Lease) => {
    await a.lease.break(lease.name, { force: true });
    await whenAborted(lease.signal);
    result = await write(lease);
  };
  await expect(a.lock("job").run(work)).rejects.toMatchObject({ code: "LEASE_LOST" });
  return result;
}

describe.each(Object.entries(recipes))("%s", (_, start) => {
  test("cannot write after a loss that its client has not noticed", async (world, a, admin) => {
    const refused = deferred<unknown>();
    let attempts = 0;
    const work: Work = async ({ name }) => {
      if (++attempts > 1) return;
      await a.kv.put("invoice", "first");
      world.partition(["a"]);
      await admin.lease.break(name, { force: true });
      await admin.kv.put("invoice", "successor");
      const late = a.kv.put("invoice", "late");
      world.heal();
      refused.resolve(await late.catch((error: unknown) => error));
    };
    void outcome(start(a, work));
    expect(await refused.promise).toMatchObject({
      code: "STALE_TERM",
      message: expect.stringContaining("pass fence: false"),
    });
    expect(await admin.kv.get("invoice")).toMatchObject({ value: "successor", version: 2 });
  });
});

describe.each(["lead()", "a shard", "a scheduled run"])("%s", (name) => {
  test("cannot write after runTimeoutMs, while its lease is held or later", async (world, a, admin) => {
    const outcomes: unknown[] = [];
    const work: Work = async (held) => {
      await world.sleep(2_000);
      outcomes.push((await admin.lease.get(held.name))?.state, await outcome(a.kv.put("k", 1)));
      await world.sleep(40_000);
      outcomes.push(await outcome(a.kv.put("k", 1)));
    };
    const limits = { runTimeoutMs: 1_000, ...(name === "a shard" && { maxAttempts: 1 }) };
    void outcome(recipes[name]!(a, work, limits));
    await world.until(() => outcomes.length === 3);
    expect(outcomes).toEqual(["held", "STALE_TERM", "STALE_TERM"]);
  });
});

test("every kind of write is refused, unless it has fence: false", async (_, a, admin) => {
  const queue = a.queue("q");
  const schedule = a.schedule("s");
  const shards = a.shards("s");
  const barrier = a.barrier("b");
  const fail = () => Promise.reject(new Error("no"));
  const failed = await admin.schedule("s", "@yearly", fail, quiet).trigger({ wait: true });
  const writes: ((options: { fence?: false }) => Promise<unknown>)[] = [
    (options) => a.kv.put("k", 1, options),
    (options) => a.namespace("n/").kv.put("k", 1, options),
    (options) => a.namespace("n/").remove(options),
    (options) => a.kv.putSequential("k/", 1, options),
    (options) => a.kv.increment("k", options),
    (options) => a.kv.update("k", () => 5, options),
    (options) => a.kv.delete("k", options),
    (options) => a.kv.deleteRange({ prefix: "k" }, options),
    (options) => a.kv.txn({ then: [{ put: "k", value: 1 }] }, options),
    (options) => a.machine(counter).propose(1, options),
    (options) => queue.send(1, options),
    (options) => queue.cancel({ deduplicationId: "d" }, options),
    (options) => queue.pause(options),
    (options) => queue.resume(options),
    (options) => queue.redrive(options),
    (options) => queue.purge("ready", options),
    (options) => schedule.trigger(options),
    (options) => schedule.trigger({ ...options, scheduledMs: Date.UTC(2000, 0) }),
    (options) => schedule.retry(failed.id, options),
    (options) => schedule.pause(options),
    (options) => schedule.resume(options),
    (options) => schedule.rewind(options),
    (options) => schedule.cancel("id", options),
    (options) => schedule.remove(options),
    (options) => shards.setKeys(["k"], options),
    (options) => shards.addKeys(["l"], options),
    (options) => shards.removeKeys(["l"], options),
    (options) => shards.remove(options),
    (options) => barrier.set(options),
    (options) => barrier.remove(options),
  ];
  await afterLoss(a, async () => {
    for (const write of writes) {
      const outcomes = [await outcome(write({})), await outcome(write({ fence: false }))];
      expect.soft(outcomes, String(write)).toEqual(["STALE_TERM", "written"]);
    }
  });
  expect((await a.kv.get("k"))?.value).toBe(1);
});

test("what work has started stays fenced only if the lease was lost first", async (world, a) => {
  const later = () => ({ write: outcome(world.sleep(1_000).then(() => a.kv.put("k", 1))) });
  expect(await (await a.lock("job").run(later)).write).toBe("written");
  expect(await (await afterLoss(a, later))?.write).toBe("STALE_TERM");
  expect(await afterLoss(a, (lease) => lease.release().then(() => later().write))).toBe("STALE_TERM");
});

test("a release drops the fence only if the work itself asks for it", async (world, a) => {
  expect(await a.lock("job").run((lease) => lease.release().then(() => outcome(a.kv.put("k", 1))))).toBe(
    "written",
  );
  const election = a.election("job");
  const leading = election.lead(({ signal }) => whenAborted(signal).then(() => outcome(a.kv.put("k", 2))));
  await world.sleep(1_000);
  await election.resign();
  expect(await leading).toBe("STALE_TERM");
});

test("a run can write after it has removed its own schedule", async (_, a) => {
  const written = deferred<unknown>();
  const write = () => written.resolve(outcome(a.kv.put("k", 1)));
  await a.schedule("job", "@yearly", () => a.schedule("job").remove().then(write)).trigger();
  expect(await written.promise).toBe("written");
});

test("a run cannot write after other code has removed its schedule", async (world, a) => {
  const written = deferred<unknown>();
  const write = () => written.resolve(outcome(a.kv.put("k", 1)));
  await a.schedule("job", "@yearly", ({ signal }) => whenAborted(signal).then(write)).trigger();
  await world.sleep(1_000);
  await a.schedule("job").remove();
  expect(await written.promise).toBe("STALE_TERM");
});

test("a release waits for the writes that the work has not awaited", async (world, a) => {
  const slowUpdate = () => outcome(a.kv.update<number>("k", (n = 0) => world.sleep(500).then(() => n + 1)));
  const returned = await a.lock("job").run(() => ({ write: slowUpdate() }));
  const released = await a.lock("job").run((lease) => Promise.all([slowUpdate(), lease.release()]));
  expect([await returned.write, released[0]]).toEqual(["written", "written"]);
});

test("a lost lease refuses the writes of inner work, except with a new grant or in a later job", async (world, a) => {
  const write = () => outcome(a.kv.put("k", 1));
  const later = async (start: () => Promise<unknown>) =>
    (await afterLoss(a, () => ({ result: world.sleep(1_000).then(start) })))?.result;
  expect(await afterLoss(a, () => a.lock("inner").run(write))).toBe("STALE_TERM");
  expect(await later(() => a.lock("inner").run(write))).toBe("STALE_TERM");
  expect(await afterLoss(a, () => a.lock("job").run(write))).toBe("written");
  expect(await later(() => a.election("inner").lead(resigning(write)))).toBe("written");
});

it.for<[string, (a: Cluster, lease: Lease) => Promise<unknown>]>([
  ["put", (a) => a.kv.put("k", 1)],
  ["transaction", (a) => a.kv.increment("k")],
  ["checkpoint", (_, lease) => lease.checkpoint(1)],
])(
  "the fence stays if a refused %s ends the work before its client learns of the loss",
  async ([, write]) => {
    await using a = await join({ id: "a" });
    let sibling: Promise<unknown> | undefined;
    const running = a.lock("job").run(async (lease) => {
      sibling = pause(20).then(() => outcome(a.kv.put("k", 2)));
      await Promise.all([a.lease.break("job", { force: true }), write(a, lease)]);
    });
    // On a busy host, the news of the loss can overtake the refusal.
    expect(await outcome(running)).toMatch(/^(STALE_TERM|LEASE_LOST)$/);
    expect(await sibling).toBe("STALE_TERM");
  },
);

test("what a leader has started cannot write after its work has thrown", async (world, a) => {
  let write: Promise<unknown> | undefined;
  const work = (): never => {
    write = world.sleep(1_000).then(() => outcome(a.kv.put("k", 1)));
    throw new Error("no database");
  };
  await outcome(a.election("job").lead(work, { ...quiet, maxAttempts: 1 }));
  expect(await write).toBe("STALE_TERM");
});

test("a worker that lost work has left behind stops, and uses up no attempt", async (world, a, admin) => {
  const errors: unknown[] = [];
  const queue = a.queue("q", { maxAttempts: 1 });
  const onError = (error: unknown) => errors.push(errorCode(error));
  const worker = await afterLoss(a, () => queue.process(() => a.kv.put("k", 1), { onError }));
  for (const body of [1, 2]) await admin.queue("q").send(body);
  await worker?.closed;
  await world.sleep(2_000);
  const { ready, dead } = await queue.stats();
  expect([new Set(errors), ready, dead]).toEqual([new Set(["STALE_TERM"]), 2, 0]);
});

test("the listener of a cache belongs to the work that has added it", async (world, a, admin) => {
  const writes: Promise<unknown>[] = [];
  const listener = () => void writes.push(outcome(a.kv.put("k", 1)));
  const outside = await a.kv.cache("c/");
  const inside = await afterLoss(a, () => a.kv.cache("d/"));
  await afterLoss(a, () => outside.onChange(listener));
  inside?.onChange(listener);
  for (const key of ["c/1", "d/1"]) await admin.kv.put(key, 1).then(() => world.sleep(500));
  expect(await Promise.all(writes)).toEqual(["STALE_TERM", "written"]);
});

test("a lost lease does not affect another client, an explicit fence or the records of a recipe", async (_, a, admin) => {
  const other = await a.lock("other").acquire();
  const outcomes = await afterLoss(a, async () => [
    await outcome(admin.kv.put("k", 1)),
    await outcome(a.kv.put("k", 1, { fence: other })),
    await outcome(a.once("key", () => 1, { retentionMs: 1_000 })),
  ]);
  expect(outcomes).toEqual(["written", "written", "written"]);
});

test("a downgraded lock goes on fencing", async (_, a, admin) => {
  const outcomes = await a.readWriteLock("job").write.run(async (lease) => {
    const reader = await lease.downgrade();
    const first = await outcome(a.kv.put("k", 1));
    await admin.lease.break("job", { force: true });
    await whenAborted(reader.signal);
    return [first, await outcome(a.kv.put("k", 2))];
  });
  expect(outcomes).toEqual(["written", "STALE_TERM"]);
});

test("the listeners of a lease are fenced by it, and those of the client are not", async (world, a, admin) => {
  const writes: Record<string, Promise<unknown>> = {};
  const listener = (name: string) => () => {
    writes[name] ??= outcome(a.kv.put(name, 1));
  };
  a.onSessionLost(listener("session"));
  const work = async (lease: Lease) => {
    lease.signal.addEventListener("abort", listener("abort"));
    await admin.lease.break("job", { force: true });
    await world.sleep(1_000);
    // This write is the call that learns of the lost session.
    const closing = admin.sessions.close(a.metrics().sessions.open[0]!.id, { force: true });
    await closing.then(() => outcome(a.kv.put("k", 1, { fence: false })));
  };
  await outcome(a.lock("job").run(work));
  expect([await writes.abort, await writes.session]).toEqual(["STALE_TERM", "written"]);
});
