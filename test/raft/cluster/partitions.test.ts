import { describe, expect, it } from "vitest";
import {
  converge,
  followerOf,
  healthyCluster,
  isolate,
  leaderOf,
  operateFor,
  outcomeOf,
} from "../../harness/simulated/scenarios.ts";
import * as sim from "../../harness/simulated/simulator.ts";

describe.each(["raft", "store"] as const)("a minority with the old leader in it (%s)", (layer) => {
  it.each([3, 5])("acknowledges no write and serves no linearizable read, with %i nodes", async (nodes) => {
    const simulation = await healthyCluster({ seed: 5, nodes, layer });
    const { history, workload } = simulation;
    await operateFor(simulation, 300);
    await sim.runFor(simulation, 6_000);
    const minority = [leaderOf(simulation), followerOf(simulation)].slice(0, (nodes - 1) / 2);
    isolate(simulation, ...minority.map(({ name }) => name));
    const before = { ...workload.stats };
    for (const host of minority) {
      const attempts = [workload.write(host, 1_500), workload.read(host, 1_500), workload.write(host, 1_500)];
      for (const attempt of attempts) expect(await outcomeOf(simulation, attempt)).toBe(false);
    }
    expect(workload.stats.acknowledged).toBe(before.acknowledged);
    expect(workload.stats.reads).toBe(before.reads);
    expect(workload.stats.failed + workload.stats.unknown).toBe(
      before.failed + before.unknown + 2 * minority.length,
    );
    await converge(simulation);
    expect(history.probes.get("conflict truncated")).toBeGreaterThan(0);
  });
});

describe.each(["raft", "store"] as const)("a leader that was paused (%s)", (layer) => {
  it("serves no stale read and acknowledges no write after it was replaced", async () => {
    const simulation = await healthyCluster({ seed: 11, nodes: 3, layer });
    const { cluster, workload } = simulation;
    const old = leaderOf(simulation);
    await operateFor(simulation, 200);
    await sim.runFor(simulation, 500);
    await outcomeOf(simulation, workload.read(old, 1_000));
    await sim.runFor(simulation, 100);
    isolate(simulation, old.name);
    cluster.pause(old);
    await sim.runFor(simulation, 3_000, () => cluster.leader() !== old);
    await sim.runFor(simulation, 1_000);
    await outcomeOf(simulation, workload.write(leaderOf(simulation), 1_000));
    cluster.resume(old, false);
    for (const attempt of [workload.read(old, 400), workload.write(old, 400)]) {
      expect(await outcomeOf(simulation, attempt)).toBe(false);
    }
    await converge(simulation);
    expect(simulation.history.probes.get("leader paused")).toBe(1);
  });
});
