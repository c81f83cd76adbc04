/** Jobs on replicas that embed the nodes, so that a replica that stops or crashes takes a voter with it. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Cluster, StopOptions } from "@quorate/client";
import { type ClientCluster, listAlarms } from "@quorate/client/internal";
import type { VirtualWorld } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { deployJobs, type JobKind, jobKinds, quiet } from "../harness/simulated/jobs.ts";
import { metWithin, onStage } from "../harness/simulated/stage.ts";

/** Runs `script` once an attempt has started. `starts` lists the replica of each attempt. */
function withJob(
  kind: JobKind,
  workMs: number,
  script: (world: VirtualWorld, starts: readonly string[]) => Promise<void>,
  nodes: number = 3,
): Promise<void> {
  return onStage({ nodes, withinMs: 600_000 }, async (world, stage) => {
    const starts: string[] = [];
    await deployJobs(world, stage, {
      replicas: world.nodes,
      kinds: [kind],
      work: (replica, _kind, signal) => sleep(workMs, starts.push(replica), { signal }),
    });
    await script(world, starts);
  });
}

describe.each(jobKinds)("a %s that dies with its voter", (kind) => {
  it("waits until the voter is back", () =>
    withJob(kind, 60_000, async (world, starts) => {
      world.crash(starts[0]!);
      await world.sleep(5_000);
      expect(starts).toHaveLength(1);
      world.start(starts[0]!);
      await metWithin(world, 2_000, () => starts.length === 2);
    }));

  it.each([
    [1, 10_000],
    [2, 20_000],
    [3, 40_000],
  ])("waits for it after %i crashes in a row for %i ms, and says so", (crashes, backoffMs) =>
    withJob(kind, 60_000, async (world, starts) => {
      const operator = world.connect("operator");
      await crashAndRestart(world, starts, crashes - 1, 1_000);
      await world.sleep(20_000);
      const victim = starts.at(-1)!;
      world.crash(victim);
      const endMs = world.nowMs + backoffMs;
      await world.sleep(backoffMs - 1_000);
      expect(starts).toHaveLength(crashes);
      const [alarm] = await waitAlarms(operator);
      expect(alarm).toContain(`"${kind}" waits after`);
      expect(alarm).toMatch(/, because a voter is down.* back, or at 20\S+Z\.$/);
      if (kind === "message") expect(alarm).toMatch(/^A message of the queue/);
      else {
        const survivors = world.nodes.filter((name) => name !== victim);
        const health = await Promise.all(survivors.map((name) => world.node(name).health()));
        expect(JSON.stringify(health)).toContain(alarm!.slice(alarm!.indexOf("waits after")));
      }
      await metWithin(world, endMs + 2_000 - world.nowMs, () => starts.length > crashes);
      await world.sleep(1_000);
      expect(await waitAlarms(operator)).toEqual([]);
    }),
  );

  it("moves at once if it had worked for a minute, whatever came before", () =>
    withJob(kind, 600_000, async (world, starts) => {
      await crashAndRestart(world, starts, 3);
      await world.sleep(61_000);
      world.crash(starts[3]!);
      await metWithin(world, 1_000, () => starts.length === 5);
    }));

  it("starts again at 10 s after it has worked for a minute", () =>
    withJob(kind, 600_000, async (world, starts) => {
      await crashAndRestart(world, starts, 2);
      await crashAndRestart(world, starts, 1, 61_000);
      await world.sleep(2_000);
      world.crash(starts.at(-1)!);
      const { length } = starts;
      await metWithin(world, 11_000, () => starts.length > length);
    }));

  it("does not wait for a voter that has shut down", () =>
    withJob(kind, 600_000, async (world, starts) => {
      await crashAndRestart(world, starts, 1);
      await world.sleep(10_000);
      const { length } = starts;
      await world.node(starts.at(-1)!).close({ timeoutMs: 0 });
      await metWithin(world, 2_000, () => starts.length > length);
    }));

  it("starts again at 10 s after a shutdown", () =>
    withJob(kind, 600_000, async (world, starts) => {
      await crashAndRestart(world, starts, 1);
      await world.sleep(10_000);
      const stopped = starts.at(-1)!;
      await world.node(stopped).close({ timeoutMs: 0 });
      await world.until(() => world.stateOf(stopped) === "down");
      world.start(stopped);
      await world.sleep(10_000);
      const { length } = starts;
      world.crash(starts.at(-1)!);
      await metWithin(world, 11_000, () => starts.length > length);
    }));
});

async function waitAlarms(cluster: Cluster): Promise<string[]> {
  const alarms = await listAlarms((cluster as ClientCluster).raw);
  return alarms.filter((alarm) => alarm.includes(" waits "));
}

/** Crashes `count` attempts, each after `workMs`. Resolves when the next one has started. */
async function crashAndRestart(world: VirtualWorld, starts: readonly string[], count: number, workMs = 0) {
  for (let at = 0; at < count; at += 1) {
    await world.sleep(workMs);
    const { length } = starts;
    const victim = starts.at(-1)!;
    world.crash(victim);
    await world.sleep(1_000);
    world.start(victim);
    await world.until(() => starts.length > length);
  }
}

it.each(["run", "message"] as const)(
  "fails a %s at its sixth crash, however long each attempt took",
  (kind) =>
    withJob(kind, 600_000, async (world, starts) => {
      await crashAndRestart(world, starts, 5, 61_000);
      await world.sleep(61_000);
      world.crash(starts[5]!);
      await world.sleep(2_000);
      const operator = world.connect("operator");
      if (kind === "run") {
        expect(await operator.schedule("run").history()).toMatchObject([{ status: "failed", crashes: 6 }]);
      } else {
        expect(await operator.queue("message").stats()).toMatchObject({ dead: 1 });
      }
    }),
);

it("carries the back-off of a schedule over to its next runs, until one completes", () =>
  withJob("run", 5_000, async (world, starts) => {
    const schedule = world.connect("operator").schedule("run");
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
      { status: "completed", attempts: 1, crashes: 0 },
      { status: "cancelled" },
    ]);
  }));

it("does not begin a wait again for the next holder", () =>
  withJob("leader", 60_000, async (world, starts) => {
    world.crash(starts[0]!);
    await world.sleep(6_000);
    await world.connect("operator").lease.break("leader", { force: true });
    await metWithin(world, 5_000, () => starts.length === 2);
  }));

it("does not begin a wait again for each run that cancels a waiting one", () =>
  onStage({}, async (world) => {
    const starts: string[] = [];
    const options = { ...quiet, overlap: "cancel" } as const;
    for (const name of world.nodes) {
      world.process(
        name,
        ({ cluster }) =>
          void cluster.schedule("job", "*/3 * * * * *", () => sleep(1_000, starts.push(name)), options),
      );
    }
    await world.until(() => starts.length === 1);
    world.crash(starts[0]!);
    await metWithin(world, 27_000, () => starts.length === 2);
  }));

it("delivers other messages while one waits for a voter", () =>
  withJob("message", 60_000, async (world, starts) => {
    world.crash(starts[0]!);
    await world.sleep(1_000);
    const queue = world.connect("producer").queue("message");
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
    const stats = await world.connect("producer").queue("message").stats();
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
