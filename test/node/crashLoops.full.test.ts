/** Work that keeps ending its process, on three replicas that embed the nodes and restart as under Kubernetes. */
import { setTimeout as sleep } from "node:timers/promises";
import { errorCode } from "@quorate/base";
import type { Cluster } from "@quorate/client";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";

const quiet = { onError() {} };
const minuteMs = 60_000;
type Job = (cluster: Cluster, work: (crashAfterMs?: number) => Promise<void>) => unknown;

const jobs: Record<string, Job> = {
  "a schedule": (cluster, work) => cluster.schedule("job", "* * * * *", () => work(), quiet),
  "a schedule whose runs overlap": (cluster, work) =>
    cluster.schedule("job", "* * * * *", () => work(), { ...quiet, overlap: "allow" }),
  "a schedule with a backlog of overlapping runs": (cluster, work) =>
    cluster.schedule("job", "* * * * * *", () => work(300), { ...quiet, overlap: "allow", ttlMs: 2_000 }),
  "a schedule that cancels its runs": (cluster, work) =>
    cluster.schedule("job", "* * * * *", () => work(), { ...quiet, overlap: "cancel" }),
  "a leader": (cluster, work) => cluster.election("job").lead(() => work(), quiet),
  "a leader that works for 50 s": (cluster, work) => cluster.election("job").lead(() => work(50_000), quiet),
};

const kinds: Record<string, Job> = {
  leader: (cluster, work) => cluster.election("job").lead(() => work(), quiet),
  shard: (cluster, work) => cluster.shards("job", { keys: ["a"] }).run(() => work(), quiet),
  run: (cluster, work) => cluster.schedule("job", "* * * * *", () => work(), quiet),
  message: (cluster, work) => cluster.queue("job").process(() => work(), quiet),
};

/** Restarts a replica at once, and then after 10 s, 20 s and up to 300 s. Ten minutes of uptime reset the delay. */
async function keepRunning(world: VirtualWorld, name: string, delaysMs: number[]): Promise<never> {
  for (let delayMs = 0; ; delayMs = Math.min(5 * minuteMs, 2 * delayMs || 10_000)) {
    const startedMs = world.nowMs;
    await world.until(() => world.stateOf(name) === "down");
    if (world.nowMs - startedMs > 10 * minuteMs) delayMs = 0;
    delaysMs.push(delayMs);
    await world.sleep(3_000 + delayMs);
    world.start(name);
  }
}

const options = { nodes: 3, seed: 1, heartbeatMs: 500, withinMs: 60 * minuteMs, timeline: false } as const;

it.each(Object.entries(jobs))(
  "keeps the quorum while %s crashes, and resumes after a fix",
  async (title, job) => {
    // The short TTL needs short election timeouts.
    const heartbeatMs = title.includes("backlog") ? 75 : options.heartbeatMs;
    await virtualCluster({ ...options, heartbeatMs }, async (world) => {
      let isFixed = false;
      let hasCompleted = false;
      const work = async (crashAfterMs = 2_000): Promise<void> => {
        await sleep(crashAfterMs);
        if (!isFixed) process.exit(137);
        hasCompleted = true;
      };
      for (const name of world.nodes) world.process(name, ({ cluster }) => void job(cluster, work));
      const delaysMs: number[] = [];
      const restarts = world.nodes.map((name) => keepRunning(world, name, delaysMs));
      const isDown = (name: string): boolean => world.stateOf(name) === "down";
      world.always("at most one voter is down", () => world.nodes.filter(isDown).length <= 1);
      await Promise.race([world.sleep(30 * minuteMs), ...restarts]);
      expect(Math.max(...delaysMs)).toBeGreaterThan(minuteMs);
      isFixed = true;
      const fixedMs = world.nowMs;
      await world.until(() => hasCompleted);
      expect(world.nowMs - fixedMs).toBeLessThan(11 * minuteMs);
    });
  },
);

// The rule does not keep the quorum here: each job counts its own crashes, but all of them delay the restarts.
it("resumes after a fix if each of three schedules has kept crashing", async () => {
  await virtualCluster(options, async (world) => {
    let isFixed = false;
    const completed = new Set<number>();
    const work = async (step: number): Promise<void> => {
      await sleep(2_000);
      if (!isFixed) process.exit(137);
      completed.add(step);
    };
    for (const name of world.nodes) {
      world.process(name, ({ cluster }) => {
        for (const step of [1, 2, 3]) {
          cluster.schedule(`job${step}`, `*/${step} * * * *`, () => work(step), quiet);
        }
      });
    }
    const restarts = world.nodes.map((name) => keepRunning(world, name, []));
    await Promise.race([world.sleep(40 * minuteMs), ...restarts]);
    isFixed = true;
    const fixedMs = world.nowMs;
    await world.until(() => completed.size === 3);
    expect(world.nowMs - fixedMs).toBeLessThan(11 * minuteMs);
  });
});

it.each(Object.entries(kinds))(
  "keeps the quorum while a %s crashes at once, and resumes after a fix",
  async (kind, job) => {
    await virtualCluster(options, async (world) => {
      let isFixed = false;
      let hasCompleted = false;
      const work = async (): Promise<void> => {
        if (!isFixed) process.exit(137);
        hasCompleted = true;
      };
      for (const name of world.nodes) world.process(name, ({ cluster }) => void job(cluster, work));
      const delaysMs: number[] = [];
      for (const name of world.nodes) void keepRunning(world, name, delaysMs);
      const queue = world.connect("operator").queue("job");
      if (kind === "message") await queue.send("poison");
      let withoutQuorumS = 0;
      for (let second = 0; second < 1_800; second += 1) {
        await world.sleep(1_000);
        withoutQuorumS += Number(runningIn(world) < 2);
      }
      expect(delaysMs.length).toBeGreaterThanOrEqual(6);
      expect(withoutQuorumS).toBe(0);
      isFixed = true;
      if (kind === "message") expect(await queue.redrive()).toBe(1);
      const fixedMs = world.nowMs;
      await world.until(() => hasCompleted);
      expect(world.nowMs - fixedMs).toBeLessThan(6 * minuteMs);
    });
  },
);

function runningIn(world: VirtualWorld): number {
  return world.nodes.filter((name) => world.stateOf(name) !== "down").length;
}

it.each([0, 5_000, 15_000, 25_000])(
  "keeps an innocent leader at work if a leak ends each process after 75 s, %i ms apart",
  async (skewMs) => {
    await virtualCluster(options, async (world) => {
      let leader: string | undefined;
      for (const [at, name] of world.nodes.entries()) {
        let extraMs = at * skewMs;
        world.process(name, ({ cluster }) => {
          setTimeout(() => process.exit(137), 75_000 + extraMs);
          extraMs = 0;
          return cluster.election("job").lead(async ({ signal }) => {
            while (!signal.aborted) {
              leader = name;
              await sleep(200);
            }
          }, quiet);
        });
        void keepRunning(world, name, []);
      }
      const operator = world.connect("operator");
      let workedS = 0;
      let waitedS = 0;
      let quorumS = 0;
      while (world.nowMs < 30 * minuteMs) {
        leader = undefined;
        await world.sleep(1_000);
        if (runningIn(world) < 2) continue;
        quorumS += 1;
        if (leader !== undefined) workedS += 1;
        else {
          const wait = await operator.kv.get("quorate/wait/job", { timeoutMs: 100 }).catch(errorCode);
          waitedS += Number(typeof wait === "object");
        }
      }
      expect(workedS).toBeGreaterThan(quorumS / 2);
      // With more skew, the work moves to processes that have less than a minute left, and looks like their killer.
      expect(waitedS).toBeLessThanOrEqual(skewMs <= 5_000 ? 0 : quorumS / 4);
    });
  },
);
