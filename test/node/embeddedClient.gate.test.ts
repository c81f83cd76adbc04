/** Jobs on replicas that embed the nodes, so that a replica that stops or crashes takes a voter with it. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Cluster, StopOptions } from "@quorate/client";
import type { VirtualWorld } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { metWithin, onStage } from "../harness/simulated/stage.ts";

const quiet = { onError() {} };
type Job = (cluster: Cluster, work: () => Promise<unknown>) => unknown;

const jobs = {
  leader: (cluster, work) => cluster.election("job").lead(work, quiet),
  shard: (cluster, work) => cluster.shards("job").run(work, quiet),
  run: (cluster, work) => cluster.schedule("job", "@yearly", work, quiet),
  message: (cluster, work) => cluster.queue("job").process(work, quiet),
} satisfies Record<string, Job>;

/** Runs `script` once an attempt has started. `starts` lists the replica of each attempt. All share one host. */
function withJob(
  kind: keyof typeof jobs,
  workMs: number,
  script: (world: VirtualWorld, starts: readonly string[]) => Promise<void>,
  nodes: number = 3,
): Promise<void> {
  return onStage({ nodes, withinMs: 600_000 }, async (world, stage) => {
    const starts: string[] = [];
    for (const name of world.nodes)
      world.process(name, async ({ cluster }) => {
        stage.world.network.lifelines.open(stage.cluster.host(name).process!, world.nodes);
        await jobs[kind](cluster, () => sleep(workMs, starts.push(name)));
      });
    await world.sleep(1_000);
    const producer = world.connect("producer");
    if (kind === "shard") await producer.shards("job").setKeys(["a"]);
    if (kind === "run") await producer.schedule("job").trigger();
    if (kind === "message") await producer.queue("job").send(1);
    await world.until(() => starts.length === 1);
    await script(world, starts);
  });
}

describe.each(["leader", "shard", "run", "message"] as const)("a %s that dies with its voter", (kind) => {
  it("waits until the voter is back", () =>
    withJob(kind, 60_000, async (world, starts) => {
      world.crash(starts[0]!);
      await world.sleep(5_000);
      expect(starts).toHaveLength(1);
      world.start(starts[0]!);
      await metWithin(world, 2_000, () => starts.length === 2);
    }));

  it("waits at most 10 s from its start", () =>
    withJob(kind, 60_000, async (world, starts) => {
      await world.sleep(4_000);
      world.crash(starts[0]!);
      await metWithin(world, 7_000, () => starts.length === 2);
    }));

  if (kind === "leader")
    it("says how long it waits", () =>
      withJob(kind, 60_000, async (world, starts) => {
        world.crash(starts[0]!);
        await world.sleep(5_000);
        const survivors = world.nodes.filter((name) => name !== starts[0]);
        const health = await Promise.all(survivors.map((name) => world.node(name).health()));
        expect(JSON.stringify(health)).toMatch(/resumes when that node is back, or within (9|10) s/);
      }));

  it("moves at once if it had worked for 10 s", () =>
    withJob(kind, 60_000, async (world, starts) => {
      await world.sleep(10_000);
      world.crash(starts[0]!);
      await metWithin(world, 1_000, () => starts.length === 2);
    }));

  it("waits longer than 30 s from its third crash on", () =>
    withJob(kind, 60_000, async (world, starts) => {
      await crashAndRestart(world, starts, 2);
      world.crash(starts[2]!);
      await world.sleep(65_000);
      expect(starts).toHaveLength(3);
      world.start(starts[2]!);
      await metWithin(world, 62_000, () => starts.length === 4);
    }));
});

/** Crashes `count` attempts, each after `workMs`. Resolves when the next one has started. */
async function crashAndRestart(world: VirtualWorld, starts: readonly string[], count: number, workMs = 0) {
  for (let at = 0; at < count; at += 1) {
    await world.sleep(workMs);
    world.crash(starts[at]!);
    await world.sleep(1_000);
    world.start(starts[at]!);
    await world.until(() => starts.length > at + 1);
  }
}

it("counts the crashes of a leader that works for over a minute each time", () =>
  withJob("leader", 600_000, async (world, starts) => {
    await crashAndRestart(world, starts, 2, 62_000);
    await world.sleep(62_000);
    world.crash(starts[2]!);
    await world.sleep(5_000);
    expect(starts).toHaveLength(3);
  }));

it("carries the crashes of a schedule over to its next runs, until one completes", () =>
  withJob("run", 5_000, async (world, starts) => {
    const schedule = world.connect("operator").schedule("job");
    await crashAndRestart(world, starts, 2);
    world.crash(starts[2]!);
    await world.sleep(2_000);
    await schedule.cancel((await schedule.info())!.active[0]!.id);
    await schedule.trigger();
    await world.sleep(35_000);
    expect(starts).toHaveLength(3);
    world.start(starts[2]!);
    expect(await schedule.trigger({ wait: true, timeoutMs: 90_000 })).toMatchObject({ crashes: 0 });
    expect(await schedule.history()).toMatchObject([
      { status: "completed" },
      { status: "completed", attempts: 1, crashes: 3 },
      { status: "cancelled" },
    ]);
  }));

it("delivers other messages while one waits for a voter", () =>
  withJob("message", 60_000, async (world, starts) => {
    world.crash(starts[0]!);
    await world.sleep(1_000);
    const queue = world.connect("producer").queue("job");
    await Promise.all([queue.send(2), queue.send(3)]);
    await metWithin(world, 200, () => starts.length === 3);
    expect((await queue.peek("inFlight")).map(({ body }) => body)).toEqual([2, 3]);
  }));

describe("a closing voter", () => {
  /** Returns how long the slowest `close()` took. */
  async function close(
    world: VirtualWorld,
    names: readonly string[],
    options?: StopOptions,
  ): Promise<number> {
    const startMs = world.nowMs;
    await Promise.all(names.map((name) => world.node(name).close(options)));
    return world.nowMs - startMs;
  }
  const idle = (world: VirtualWorld, starts: readonly string[]) =>
    world.nodes.filter((name) => name !== starts[0]);

  async function expectAckAfterRestart(world: VirtualWorld): Promise<void> {
    await world.until(() => world.nodes.every((name) => world.stateOf(name) === "down"));
    for (const name of world.nodes) world.start(name);
    const stats = await world.connect("producer").queue("job").stats();
    expect(stats).toMatchObject({ ready: 0, delayed: 0, inFlight: 0, dead: 0 });
  }

  it.each([0, 800])("stays for a member that begins to drain %i ms later", (skewMs) =>
    withJob("message", 3_000, async (world, starts) => {
      await Promise.all([
        close(world, idle(world, starts)),
        world.sleep(skewMs).then(() => close(world, starts)),
      ]);
      await expectAckAfterRestart(world);
    }),
  );

  it.each([3, 5])(
    "stays for the last of %i members, which PM2 stops only after another has exited",
    (nodes) =>
      withJob(
        "message",
        4_000,
        async (world, starts) => {
          await Promise.race(idle(world, starts).map((name) => close(world, [name])));
          await world.sleep(1_000);
          await close(world, starts);
          await expectAckAfterRestart(world);
        },
        nodes,
      ),
  );

  it("has stopped before lead() resolves", () =>
    onStage({}, async (world) => {
      const events: string[] = [];
      world.process("n1", async ({ cluster }) => {
        const stop = () => void cluster.close().then(() => events.push("closed"));
        await cluster.election("job").lead(stop);
        events.push("resolved");
      });
      await world.until(() => world.stateOf("n1") === "down");
      expect(events).toEqual(["closed", "resolved"]);
    }));

  it("stays no longer than its own limit", () =>
    withJob("message", 60_000, async (world, starts) => {
      void close(world, starts, { timeoutMs: Infinity });
      const tookMs = await close(world, idle(world, starts), { timeoutMs: 1_000 });
      expect(tookMs).toBeGreaterThanOrEqual(3_000);
      expect(tookMs).toBeLessThan(4_500);
    }));

  it("does not stay if the others have a quorum, or do not drain", () =>
    withJob("message", 60_000, async (world, starts) => {
      const [first, second] = idle(world, starts);
      expect(await close(world, [first!])).toBeLessThan(500);
      expect(await close(world, [second!])).toBeLessThan(1_500);
    }));
});
