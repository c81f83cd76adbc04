/** Work that keeps ending its process, on three replicas that embed the nodes and restart as under Kubernetes. */
import { setTimeout as sleep } from "node:timers/promises";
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
  "each of three schedules": (cluster, work) =>
    [1, 2, 3].map((step) => cluster.schedule(`job${step}`, `*/${step} * * * *`, () => work(), quiet)),
  "a leader": (cluster, work) => cluster.election("job").lead(() => work(), quiet),
  "a leader that works for 70 s": (cluster, work) => cluster.election("job").lead(() => work(70_000), quiet),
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
      let [isFixed, hasCompleted] = [false, false];
      const work = async (crashAfterMs = 2_000): Promise<void> => {
        await sleep(crashAfterMs);
        if (!isFixed) process.exit(137);
        hasCompleted = true;
      };
      for (const name of world.nodes) world.process(name, ({ cluster }) => void job(cluster, work));
      const delaysMs: number[] = [];
      const restarts = world.nodes.map((name) => keepRunning(world, name, delaysMs));
      const isDown = (name: string): boolean => world.stateOf(name) === "down";
      // The first crashes of a job may coincide with those of another job.
      if (title.includes("three")) await world.sleep(10 * minuteMs);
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
