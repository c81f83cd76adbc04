/** The rules for jobs where a stop, a failure and other work coincide. */
import { execFile } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { errorCode, whenAborted } from "@quorate/base";
import type { Cluster, Schedule } from "@quorate/client";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { join } from "quorate";
import { expect, it } from "vitest";
import { resigning } from "../harness/simulated/leases.ts";
import { metWithin, within } from "../harness/simulated/stage.ts";

const test = (title: string, script: (world: VirtualWorld) => Promise<void>) =>
  it(title, () => virtualCluster({ nodes: 1, seed: 1, withinMs: 200_000 }, script));
const fail = () => Promise.reject(new Error("down"));
const onError = () => {};

test("records a run that finishes after a stall during close()", async (world) => {
  const cluster = world.connect("a");
  cluster.schedule("idle", "@yearly", () => {});
  await cluster.schedule("job", "@yearly", () => world.sleep(5_000)).trigger();
  await world.sleep(700);
  world.inject({ kind: "pause", node: "n1", timersFirst: false, forMs: 2_700 });
  await cluster.close();
  expect(await world.connect("b").schedule("job").history()).toMatchObject([{ status: "completed" }]);
});

test("releases all leases before lead() resolves", async (world) => {
  const cluster = world.connect("a");
  await cluster.lease.acquire("lock");
  await world.connect("b").lease.acquire("job");
  const leading = cluster.election("job").lead(() => {});
  void cluster.close();
  expect(await leading).toBeUndefined();
  world.crash("a");
  expect(await world.connect("c").lease.tryAcquire("lock")).toBeDefined();
});

test("resolves every long-running call after close(), and rejects later ones", async (world) => {
  const cluster = world.connect("a");
  const consume = async (items: AsyncIterable<unknown>) => {
    for await (const _ of items);
  };
  const starts = [
    () => cluster.election("returns").lead(({ signal }) => whenAborted(signal)),
    () => cluster.election("throws").lead(({ signal }) => whenAborted(signal).then(fail), { onError }),
    () => cluster.election("hangs").lead(() => new Promise(() => {}), { onError }),
    () => cluster.shards("set", { keys: ["a"] }).run(({ signal }) => whenAborted(signal)),
    async () => consume(cluster.kv.watch({ prefix: "" })),
    () => consume(cluster.lease.watch("returns")),
    () => consume(cluster.election("returns").watch()),
    () => consume(cluster.group("group").watch()),
  ];
  const running = Promise.all(starts.map((start) => start()));
  await world.sleep(1_000);
  await cluster.close();
  expect(await within(world, 1, running)).toEqual(starts.map(() => undefined));
  for (const start of starts) await expect(start()).rejects.toMatchObject({ code: "CLOSED" });
});

test("rejects the wait for a triggered run with CLOSED", async (world) => {
  world.connect("a").schedule("job", "@yearly", () => world.sleep(60_000));
  await world.sleep(1_000);
  const cluster = world.connect("b");
  const waiting = cluster.schedule("job").trigger({ wait: true });
  await world.sleep(1_000);
  void cluster.close();
  await expect(waiting).rejects.toMatchObject({ code: "CLOSED" });
});

test("resumes work that throws during a drain, and reports its error", async (world) => {
  const errors: unknown[] = [];
  const start = (name: string, work: () => unknown) => {
    const cluster = world.connect(name);
    const options = { onError: (error: unknown) => errors.push(String(error)) };
    const queue = cluster.queue("mail", { maxAttempts: 1 });
    queue.process(work, options);
    return { cluster, queue, schedule: cluster.schedule("job", "@yearly", work, options) };
  };
  const first = start("a", () => world.sleep(2_000).then(fail));
  await Promise.all([first.queue.send(1), first.schedule.trigger(), world.sleep(1_000)]);
  await first.cluster.close();
  let resumed = 0;
  const { schedule } = start("b", () => void resumed++);
  await world.sleep(500);
  expect([resumed, errors]).toEqual([2, ["Error: down", "Error: down"]]);
  expect(await schedule.history()).toMatchObject([{ status: "completed", failures: 0, crashes: 0 }]);
});

test("resumes work whose command is killed just before the signal handler runs", async (world) => {
  const cluster = world.connect("a");
  const queue = cluster.queue("mail", { maxAttempts: 1 });
  const work = () => {
    world.clock.after(10, () => void cluster.close());
    return fail();
  };
  await queue.send(1);
  await queue.process(work, { onError }).closed;
  expect(await world.connect("b").queue("mail").stats()).toMatchObject({ ready: 1, dead: 0 });
});

test("rejects lead() if close() follows an uncaught exception", async (world) => {
  let code: unknown;
  world.process("a", async ({ cluster }) => {
    process.on("uncaughtException", () => void cluster.close());
    setTimeout(() => JSON.parse("not JSON"), 1_000);
    code = await cluster
      .election("job")
      .lead(({ signal }) => whenAborted(signal))
      .catch(errorCode);
  });
  await world.sleep(3_000);
  expect(code).toBe("CLOSED");
});

it.each(["run", "message"])("completes a long %s beside a leader that keeps crashing", async (kind) => {
  await virtualCluster({ nodes: 1, heartbeatMs: 500, seed: 1, withinMs: 600_000 }, async (world) => {
    let starts = 0;
    let isDone = false;
    const work = async () => {
      starts += 1;
      isDone = await sleep(60_000, true);
    };
    world.process("a", async ({ cluster }) => {
      cluster.queue("mail").process(work, { onError });
      cluster.schedule("job", "@yearly", work, { onError });
      await sleep(2_000);
      await cluster.election("deadly").lead(() => process.exit(1), { onError });
    });
    await world.sleep(1_000);
    const producer = world.connect("b");
    await (kind === "run" ? producer.schedule("job").trigger() : producer.queue("mail").send(1));
    for (; !isDone; await world.sleep(500)) if (world.stateOf("a") === "down") world.start("a");
    expect(starts).toBe(6);
  });
});

for (const [when, work, fromMs, toMs] of [
  ["at once if its work has stopped", (signal: AbortSignal) => whenAborted(signal), 0, 2_000],
  ["only after the expiry if its work still runs", () => new Promise(() => {}), 10_000, 20_000],
] as const) {
  test(`replaces a leader that lost its lease in an outage ${when}`, async (world) => {
    let terms = 0;
    const election = world.connect("a").election("job");
    void election.lead(
      resigning(({ signal }) => ++terms === 1 && work(signal)),
      { onError },
    );
    await world.until(() => terms === 1);
    world.crash("n1");
    await world.sleep(25_000);
    world.start("n1");
    await world.sleep(fromMs);
    expect(terms).toBe(1);
    await metWithin(world, toMs - fromMs, () => terms === 2);
  });
}

test("keeps the lock delay of a lost lease that its holder releases", async (world) => {
  const options = { ttlMs: 60_000, renewDeadlineMs: 2_000, lockDelayMs: 5_000 };
  const lease = await world.connect("a").lease.acquire("lock", options);
  world.pause("n1", 3_000);
  await whenAborted(lease.signal);
  await lease.release();
  const startMs = world.nowMs;
  await within(world, 10_000, world.connect("b").lease.acquire("lock"));
  expect(world.nowMs - startMs).toBeGreaterThan(5_000);
});

test("abandons a leader's work that ignores the signal of lead()", async (world) => {
  const election = world.connect("a").election("job");
  const stop = new AbortController();
  const leading = election.lead(() => new Promise(() => stop.abort()), { signal: stop.signal, onError });
  await expect(leading).rejects.toMatchObject({ code: "TIMED_OUT" });
  await world
    .connect("b")
    .election("job")
    .lead(resigning(() => {}));
});

test("gives a shard that has reached maxAttempts to a worker that joins later", async (world) => {
  const run = (name: string, work: () => unknown) =>
    world
      .connect(name)
      .shards("set", { keys: ["a"] })
      .run(work, { maxAttempts: 1, onError })
      .catch(onError);
  let hasRun = false;
  for (const name of ["a", "b"]) void run(name, fail);
  await world.sleep(5_000);
  void run("c", () => (hasRun = true));
  await world.sleep(30_000);
  expect(hasRun).toBe(true);
});

test("keeps starting runs while some fail beside a long one", async (world) => {
  let runs = 0;
  const job = () => (++runs === 1 ? world.sleep(30_000) : runs < 5 && fail());
  for (const name of ["a", "b"]) {
    world.connect(name).schedule("job", "* * * * * *", job, { overlap: "allow", onError });
  }
  await world.sleep(20_000);
  expect(runs).toBeGreaterThan(17);
});

test("lets queue.close() lengthen the drain", async (world) => {
  const queue = world.connect("a").queue("mail");
  await queue.send(1);
  queue.process(() => world.sleep(15_000));
  await world.sleep(1_000);
  await queue.close({ timeoutMs: 20_000 });
  expect(await queue.stats()).toMatchObject({ ready: 0, delayed: 0, inFlight: 0 });
});

test("backs off after a plain nack(), and stores awkward errors", async (world) => {
  const queue = world.connect("a").queue("mail", { maxAttempts: 2 });
  await queue.send(1);
  await (await queue.receive()).nack();
  expect(await queue.tryReceive()).toBeUndefined();
  const error = Object.assign(new Error("outer", { cause: { id: 1n } }), {
    errors: { to: new Error("inner") },
  });
  queue.process(() => Promise.reject(error), { onError });
  await world.sleep(2_000);
  expect((await queue.peek("dead"))[0]?.reason).toMatch(/outer.*id: 1n.*inner/);
});

type Closable = Pick<Cluster, "close">;

/** Each starts `work`, and passes it the recipe if that can be closed. */
const closers: Record<
  string,
  (cluster: Cluster, work: (own?: Closable) => Promise<void>) => Promise<unknown>
> = {
  "once()": (cluster, work) => cluster.once("job", () => work(), { retentionMs: Infinity }),
  "run()": (cluster, work) => cluster.lock("job").run(() => work()),
  "lead()": (cluster, work) => cluster.election("job").lead(() => work()),
  "a shard"(cluster, work) {
    const shards = cluster.shards("job", { keys: ["a", "b"] });
    return shards.run(({ key, signal }) => (key === "a" ? work(shards) : whenAborted(signal)));
  },
  async "a scheduled run"(cluster, work) {
    const schedule: Schedule = cluster.schedule("job", "@yearly", () => work(schedule));
    await schedule.trigger();
    await schedule.closed;
  },
};

for (const [kind, start] of Object.entries(closers)) {
  for (const target of kind.startsWith("a ") ? ["client", "recipe"] : ["client"]) {
    test(`close() of the ${target} inside ${kind} does not wait for itself`, async (world) => {
      const cluster = world.connect("a");
      const startMs = world.nowMs;
      await start(cluster, async (own) => {
        await world.sleep(100);
        await (target === "client" ? cluster : own)?.close();
        await cluster.kv.put("done", true);
      });
      await cluster.close();
      expect(world.nowMs - startMs).toBeLessThan(1_000);
      const other = world.connect("b");
      expect([(await other.kv.get("done"))?.value, await other.lease.list()]).toEqual([true, []]);
      if (kind === "once()") {
        expect(await other.once("job", fail, { retentionMs: 1 })).toMatchObject({ ran: false });
      }
      if (kind === "a scheduled run") {
        expect(await other.schedule("job").history()).toMatchObject([{ status: "completed" }]);
      }
    });
  }
}

test("close() inside other work, or after the work has ended, still waits", async (world) => {
  const cluster = world.connect("a");
  const ended: string[] = [];
  const start = (name: string, ms: number) =>
    cluster.schedule(name, "@yearly", () => world.sleep(ms).then(() => ended.push(name)));
  const first = start("first", 1_000);
  await Promise.all([first.trigger(), start("second", 3_000).trigger()]);
  await world.sleep(100);
  const { closing } = await cluster.lock("job").run(async () => {
    await first.close();
    expect(ended).toEqual(["first"]);
    return { closing: world.sleep(100).then(() => cluster.close()) };
  });
  await closing;
  expect(ended).toEqual(["first", "second"]);
});

it("close() of an embedded node inside once() lets the result be stored", async () => {
  const cluster = await join({ id: "a", isolation: "inline" });
  const work = () => cluster.close().then(() => "done");
  expect(await cluster.once("job", work, { retentionMs: Infinity })).toEqual({ result: "done", ran: true });
  await cluster.close();
});

it.each([
  ["inside", "await cluster.lock('job').run(exit)", true],
  ["outside", "await cluster.lock('job').run(() => cluster.close()); await exit()", false],
])("an exit after close() %s the work is reported only if it is early", async (_, end, isReported) => {
  const script = `const cluster = await (await import("quorate")).join({ id: "a", isolation: "inline" });
    const exit = () => cluster.close().then(() => process.exit(0));
    ${end};`;
  const { stderr } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", script]);
  expect(stderr.includes("[QUORATE_EXIT_DURING_CLOSE] Warning: The process exited")).toBe(isReported);
});
