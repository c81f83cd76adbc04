import { describe, expect, it } from "vitest";
import {
  converge,
  followerOf,
  healthyCluster,
  leaderOf,
  operateFor,
} from "../harness/simulated/scenarios.ts";
import * as sim from "../harness/simulated/simulator.ts";
import { type Traffic, traffic } from "../harness/simulated/traffic.ts";

/** Sends numbered frames every `gapMs`, and records their arrival. */
async function sendEvery(
  gapMs: number,
  count: number,
  arrange: (link: Traffic) => void,
  role: "peer" | "client" = "peer",
): Promise<Traffic> {
  const link = await traffic(role);
  arrange(link);
  for (let frame = 1; frame <= count; frame += 1) {
    link.send(frame);
    await link.world.run(link.world.scheduler.nowMs + gapMs);
  }
  await link.world.run(link.world.scheduler.nowMs + 2_000);
  return link;
}

const numbers = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1);

describe.each(["peer", "client"] as const)("a clogged path (%s)", (role) => {
  it("holds all frames, and delivers them in order when it is unclogged", async () => {
    let releasedMs = 0;
    const { arrivals } = await sendEvery(
      5,
      100,
      ({ world }) => {
        world.network.clog("x", "y");
        world.scheduler.schedule(300, undefined, () => {
          releasedMs = world.scheduler.nowMs;
          world.network.unclog("x", "y");
        });
      },
      role,
    );
    expect(arrivals.map(({ frame }) => frame)).toEqual(numbers(100));
    expect(arrivals.every(({ atMs }) => atMs >= releasedMs)).toBe(true);
    expect(arrivals.filter(({ atMs }) => atMs === releasedMs).length).toBeGreaterThan(50);
  });

  it("delays new connections", async () => {
    const link = await traffic(role);
    link.world.network.clog("x", "y");
    const dialled: string[] = [];
    void link.dial().then(
      () => dialled.push("connected"),
      (error: Error) => dialled.push(error.message),
    );
    await link.world.run(link.world.scheduler.nowMs + 400);
    expect(dialled).toEqual([]);
    link.world.network.unclog("x", "y");
    await link.world.run(link.world.scheduler.nowMs + 400);
    expect(dialled).toEqual(["connected"]);
  });
});

describe("a stream whose path is cut and heals", () => {
  it.each(["keep", "drop", "reset"] as const)("never skips a frame, with heal mode %s", async (healMode) => {
    const { arrivals, ended } = await sendEvery(
      3,
      200,
      ({ world }) => {
        world.paths.link = { ...world.paths.link, meanDelayMs: 20, healMode };
        for (const atMs of [100, 200, 300]) {
          world.scheduler.schedule(atMs, undefined, () => world.network.cut("x", "y"));
          world.scheduler.schedule(atMs + 40, undefined, () => world.network.heal("x", "y"));
        }
      },
      "client",
    );
    expect(arrivals.map(({ frame }) => frame)).toEqual(numbers(arrivals.length));
    if (healMode === "keep") expect(arrivals).toHaveLength(200);
    else expect(ended).toMatch(/reset/);
  });
});

describe("a swapped frame", () => {
  it("arrives directly after the next frame", async () => {
    const { arrivals } = await sendEvery(5, 250, ({ world }) => {
      world.paths.link = { ...world.paths.link, swapping: 0.3 };
    });
    const frames = arrivals.map(({ frame }) => frame);
    expect([...frames].sort((one, other) => one - other)).toEqual(numbers(250));
    const swaps = frames.filter((frame, at) => frame === (frames[at + 1] ?? 0) + 1).length;
    expect(swaps).toBeGreaterThan(25);
    expect(frames.every((frame, at) => Math.abs(frame - at - 1) <= 1)).toBe(true);
  });

  it("still arrives if no other frame follows", async () => {
    const link = await sendEvery(0, 1, ({ world }) => {
      world.paths.link = { ...world.paths.link, swapping: 1 };
    });
    expect(link.arrivals.map(({ frame }) => frame)).toEqual([1]);
  });
});

describe.each(["peer", "client"] as const)("a corrupt frame (%s)", (role) => {
  it("is not delivered, and closes the connection on both sides", async () => {
    for (let seed = 1; seed <= 200; seed += 1) {
      const link = await traffic(role, seed);
      link.world.paths.link = { ...link.world.paths.link, corruption: 1 };
      link.send(7);
      await link.world.run(link.world.scheduler.nowMs + 100);
      expect(link.arrivals).toEqual([]);
      expect(link.ended).toMatch(/received a corrupt frame/);
      expect(link.nearEnded).toMatch(/received a corrupt frame/);
    }
  });
});

/** Returns the times at which the path is cut or healed, sampled every 0.125 ms. */
async function changesOf(simulation: sim.Simulation, from: string, to: string, forMs: number) {
  const { paths, scheduler } = simulation.world;
  const startMs = scheduler.nowMs;
  const changes: number[] = [];
  let before = false;
  for (let step = 0; step <= forMs * 8; step += 1) {
    if (paths.isCut(from, to) !== before) changes.push(scheduler.nowMs - startMs);
    before = paths.isCut(from, to);
    await sim.runFor(simulation, 0.125);
  }
  return changes;
}

describe("a flapping link", () => {
  it("is cut and healed at the given times, and ends healed", async () => {
    const simulation = await healthyCluster({ seed: 3, nodes: 3, layer: "raft" });
    const gapsMs = [30, 20, 15, 40, 500];
    simulation.nemesis.inject({ kind: "flapping", paths: [["n1", "n2"]], gapsMs, forMs: 200 });
    expect(simulation.world.paths.isCut("n2", "n1")).toBe(false);
    expect(await changesOf(simulation, "n1", "n2", 300)).toEqual([0, 30, 50, 65, 105, 200]);
    await converge(simulation);
  });

  it("stops flapping when the nemesis ends", async () => {
    const simulation = await healthyCluster({ seed: 3, nodes: 3, layer: "raft" });
    const gapsMs = Array.from({ length: 60 }, () => 50);
    simulation.nemesis.inject({ kind: "flapping", paths: [["n1", "n2"]], gapsMs, forMs: 3_000 });
    await sim.runFor(simulation, 75);
    simulation.nemesis.end();
    expect(await changesOf(simulation, "n1", "n2", 500)).toEqual([]);
  });
});

describe("a swizzle clog", () => {
  it("clogs paths one by one, and unclogs them in a different order", async () => {
    const simulation = await healthyCluster({ seed: 4, nodes: 3, layer: "raft" });
    const { nemesis, world } = simulation;
    const one = ["n1", "n2"] as const;
    const two = ["n2", "n3"] as const;
    const three = ["n3", "n1"] as const;
    nemesis.inject({
      kind: "swizzleClog",
      stops: [one, two, three],
      releases: [two, three, one],
      forMs: 600,
    });
    const seen: string[] = [];
    for (let passedMs = 0; passedMs < 700; passedMs += 50) {
      await sim.runFor(simulation, 50);
      const clogged = [one, two, three].filter(([from, to]) => world.paths.isClogged(from, to));
      const words = clogged.map((path) => path.join("").replaceAll("n", "")).join(" ");
      if (words !== seen.at(-1)) seen.push(words);
    }
    expect(seen).toEqual(["12", "12 23", "12 23 31", "12 31", "12", ""]);
    await converge(simulation);
  });
});

describe("a cut between clients and a node", () => {
  it.each([
    ["requests", true, false],
    ["replies", false, true],
    ["both", true, true],
  ] as const)(
    "that drops %s does not affect peer links, and clients fail over",
    async (lost, there, back) => {
      const simulation = await healthyCluster({ seed: 5, nodes: 3, layer: "store" });
      const { cluster, nemesis, workload, world } = simulation;
      await operateFor(simulation, 300);
      const leader = leaderOf(simulation);
      const follower = followerOf(simulation);
      nemesis.inject({ kind: "clientCut", node: follower.name, lost, forMs: 4_000 });
      expect(world.paths.isCut("clients", follower.name)).toBe(there);
      expect(world.paths.isCut(follower.name, "clients")).toBe(back);
      expect(world.paths.cutCount).toBe(Number(there) + Number(back));
      const before = { ...workload.stats };
      await operateFor(simulation, 3_500);
      expect(cluster.leader()).toBe(leader);
      expect(workload.stats.acknowledged - before.acknowledged).toBeGreaterThan(100);
      expect(workload.stats.reads - before.reads).toBeGreaterThan(100);
      await sim.runFor(simulation, 600);
      expect(world.paths.cutCount).toBe(0);
      await converge(simulation);
    },
  );

  it("does not depose the leader, and followers relay the writes", async () => {
    const simulation = await healthyCluster({ seed: 5, nodes: 3, layer: "store" });
    const { cluster, nemesis, workload } = simulation;
    await operateFor(simulation, 300);
    const leader = leaderOf(simulation);
    nemesis.inject({ kind: "clientCut", node: leader.name, lost: "both", forMs: 3_000 });
    await operateFor(simulation, 100);
    const before = workload.stats.acknowledged;
    await operateFor(simulation, 2_800, 25);
    expect(workload.stats.acknowledged).toBeGreaterThan(before);
    expect(cluster.leader()).toBe(leader);
    await operateFor(simulation, 6_000, 25);
    await converge(simulation);
  });
});
