/** A lease that the application drops causes a warning, and stays held. */
import { setImmediate as turn } from "node:timers/promises";
import { deferred, propertiesOf } from "@quorate/base";
import { type Cluster, connect } from "@quorate/client";
import { join } from "@quorate/node";
import { virtualCluster } from "@quorate/sim";
import { expect, it, onTestFinished, vi } from "vitest";
import { collectGarbage } from "../../harness/liveHeap.ts";
import { resigning, staying } from "../../harness/simulated/leases.ts";

/** Returns a function that collects garbage, and then returns the warnings so far. */
function watchWarnings(): () => Promise<string[]> {
  const spy = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => spy.mockRestore());
  return async () => {
    // Node.js runs the callbacks of one registry in each turn.
    for (let round = 0; round < 5; round += 1) {
      await turn();
      collectGarbage();
    }
    return spy.mock.calls.map(([message, options]) => `${propertiesOf(options).code}: ${message}`);
  };
}

/** The result of `acquire` never enters the frame of the test. */
async function drop(acquire: () => Promise<unknown>): Promise<void> {
  await acquire().then((result) => void expect(result).toBeDefined());
}

it.each<[string, (cluster: Cluster) => Promise<unknown>]>([
  ["lease.acquire", (cluster) => cluster.lease.acquire("x")],
  ["a namespace", (cluster) => cluster.namespace("app/").lease.tryAcquire("x", { ttlMs: 6_000 })],
  ["a lock", (cluster) => cluster.lock("x").acquire()],
  ["a semaphore", (cluster) => cluster.semaphore("x", { capacity: 2 }).tryAcquire()],
  ["a downgrade", (cluster) => cluster.readWriteLock("x").write.run((lease) => lease.downgrade())],
  ["an election", (cluster) => cluster.election("x").campaign()],
  ["a double barrier", (cluster) => cluster.doubleBarrier("x", { parties: 1 }).enter()],
])("a dropped lease of %s is reported once, and stays held", async (_, acquire) => {
  const warnings = watchWarnings();
  await using cluster = await join({ id: "a", isolation: "inline" });
  await drop(() => acquire(cluster));
  const reported = await warnings();
  const [{ name = "", state = "", term = 0 } = {}] = await cluster.lease.list();
  expect(state).toBe("held");
  expect(reported).toEqual([
    expect.stringContaining(`QUORATE_LEASE_FORGOTTEN: The lease "${name}" (term ${term}) was garbage`),
  ]);
});

it("the clients of connect() and of an isolated node each report ten leases a minute", async () => {
  const warnings = watchWarnings();
  await using node = await join({ id: "a", memory: true, isolation: "worker", listen: "ws://127.0.0.1:0" });
  await using client = connect({ endpoints: [node.node.address] });
  for (const cluster of [node, client]) {
    for (let n = 0; n < 15; n += 1) await drop(() => cluster.lease.acquire("x", { capacity: 30 }));
  }
  expect(await warnings()).toHaveLength(20);
});

it("leases that are in use, have ended or will end by themselves are not reported", async () => {
  const warnings = watchWarnings();
  await using cluster = await join({ id: "a", isolation: "inline" });
  const acquire = (name: string, options = {}) => cluster.lock(name).acquire(options);
  const kept = await acquire("kept");
  const signal = await acquire("signal").then((lease) => lease.signal);
  const election = cluster.election("election");
  await drop(() => election.campaign());
  const participant = await cluster.doubleBarrier("barrier", { parties: 1 }).enter();
  await drop(() => acquire("manual", { renewIntervalMs: Infinity }));
  await drop(() => acquire("progress", { progressMs: 60_000 }));
  await acquire("released").then((lease) => lease.release());
  await acquire("broken").then(async (lease) => {
    await cluster.lease.break("broken", { force: true });
    await expect(lease.renew()).rejects.toMatchObject({ code: "LEASE_LOST" });
  });
  await drop(() => cluster.group("group").join());
  const finish = deferred<void>();
  const work = vi.fn(() => finish.promise);
  const running = [
    cluster.lock("run").run(() => work()),
    cluster.once("once", () => work(), { retentionMs: Infinity }),
    cluster.election("lead").lead(resigning(() => work())),
  ];
  void cluster.shards("shards", { keys: ["a"] }).run(staying(() => work()));
  await expect.poll(() => work.mock.calls).toHaveLength(4);
  expect(await warnings()).toEqual([]);
  finish.resolve();
  await Promise.all([...running, kept.release(), election.resign(), participant.leave()]);
  await cluster.close();
  expect([signal.aborted, await warnings()]).toEqual([true, []]);
});

it("the simulator does not watch for collections, which are not repeatable", async () => {
  const register = vi.spyOn(FinalizationRegistry.prototype, "register");
  onTestFinished(() => register.mockRestore());
  await virtualCluster({ nodes: 1, seed: 1 }, (world) => world.connect("client").lease.acquire("x"));
  expect(register.mock.calls.filter(([target]) => "term" in propertiesOf(target))).toEqual([]);
});
