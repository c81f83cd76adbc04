/** The rules for jobs where a stop, a failure and other work coincide. */
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";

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

test("releases all leases before lead() rejects with CLOSED", async (world) => {
  const cluster = world.connect("a");
  await cluster.lease.acquire("lock");
  await world.connect("b").lease.acquire("job");
  const leading = cluster.election("job").lead(() => {});
  void cluster.close();
  await expect(leading).rejects.toMatchObject({ code: "CLOSED" });
  world.crash("a");
  expect(await world.connect("c").lease.tryAcquire("lock")).toBeDefined();
});

test("abandons a leader's work that ignores the signal of lead()", async (world) => {
  const election = world.connect("a").election("job");
  const stop = new AbortController();
  const leading = election.lead(() => new Promise(() => stop.abort()), { signal: stop.signal, onError });
  await expect(leading).rejects.toMatchObject({ code: "TIMED_OUT" });
  await world
    .connect("b")
    .election("job")
    .lead(() => {});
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
  for (const name of ["a", "b"])
    world.connect(name).schedule("job", "* * * * * *", job, { overlap: "allow", onError });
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
