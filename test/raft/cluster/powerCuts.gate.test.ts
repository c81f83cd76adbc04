import { describe, expect } from "vitest";
import { itWithSeeds } from "../../harness/seeds.ts";
import { hasFixedSeeds } from "../../harness/settings.ts";
import { converge, healthyCluster, operateFor, verdict } from "../../harness/simulated/scenarios.ts";
import * as sim from "../../harness/simulated/simulator.ts";

describe.each([
  [1, "raft"],
  [3, "raft"],
  [3, "store"],
  [5, "store"],
] as const)("40 power failures of %i nodes (%s)", (nodes, layer) => {
  itWithSeeds("lose no voter and no acknowledged write", { count: 1, sizes: [40] }, async (seed, cuts) => {
    const simulation = await healthyCluster({ seed, nodes, layer, meanDiskLatencyMs: 3 });
    const { cluster, nemesis, history, workload, world } = simulation;
    const random = world.random("power cuts");
    for (let cut = 0; cut < cuts; cut += 1) {
      await operateFor(simulation, random.between(20, 400), 2);
      nemesis.inject({ kind: "crashAll", silent: cut % 2 === 0, forMs: random.between(1, 50) });
      const isBack = await sim.runFor(simulation, 10_000, () =>
        cluster.hosts.every(
          (host) => host.member?.state !== undefined && host.member.state.leader !== undefined,
        ),
      );
      expect(verdict(simulation)).toBe("nothing violated");
      expect(isBack).toBe(true);
      for (const host of cluster.hosts) expect(host.member?.state?.recoveryTarget).toBeUndefined();
    }
    await converge(simulation);
    if (!hasFixedSeeds) return;
    expect(workload.stats.acknowledged).toBeGreaterThan(100);
    expect(history.probes.get("crash with a write in flight")).toBeGreaterThan(5);
  });
});
