import { describe, expect, it } from "vitest";
import { verdict } from "../../harness/simulated/scenarios.ts";
import * as sim from "../../harness/simulated/simulator.ts";

describe("cluster bootstrap", () => {
  it("completes if any connection breaks at any time", async () => {
    let broken = 0;
    for (let atMs = 2; atMs < 34; atMs += 0.5) {
      const simulation = sim.openSimulation({
        seed: 12,
        nodes: 3,
        layer: "raft",
        profile: { ...sim.healthyProfile, link: { ...sim.healthyLink, meanDelayMs: 3 } },
        // Corrupt exactly one frame, which closes its connection.
        onLine: (line) => {
          if (!line.includes("is damaged")) return;
          broken += 1;
          simulation.world.paths.link = { ...simulation.world.paths.link, corruption: 0 };
        },
      });
      const { cluster, world } = simulation;
      world.scheduler.schedule(atMs, undefined, () => {
        world.paths.link = { ...world.paths.link, corruption: 1 };
      });
      cluster.startAll();
      const hasLeader = await sim.runFor(simulation, 5_000, () => cluster.leader() !== undefined);
      expect([atMs, hasLeader]).toEqual([atMs, true]);
      expect(verdict(simulation)).toBe("nothing violated");
    }
    expect(broken).toBeGreaterThan(50);
  });
});
