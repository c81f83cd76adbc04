import {
  assertNoViolation,
  checkConvergence,
  cutsBetween,
  heal,
  healthyProfile,
  openSimulation,
  partition,
  runFor,
  runUntil,
  runUntilLeader,
  type Simulation,
  simulate,
} from "@quorate/sim";
import { describe, expect, it } from "vitest";

function opened(nodes: number): Simulation {
  const simulation = openSimulation({ seed: 11, nodes, layer: "raft", profile: healthyProfile });
  simulation.cluster.startAll();
  return simulation;
}

describe("a scripted scenario", () => {
  it("partitions five nodes, writes on the majority side, and heals", async () => {
    const simulation = opened(5);
    const { cluster, workload } = simulation;
    const leader = await runUntilLeader(simulation);
    const others = cluster.hosts.map((host) => host.name).filter((name) => name !== leader.name);
    partition(simulation, [leader.name, ...others.slice(0, 1)], others.slice(1));
    const next = await runUntilLeader(simulation, { among: others.slice(1) });
    expect(next).not.toBe(leader);
    expect(await runUntil(simulation, workload.write(next, 1_000))).toBe(true);
    expect(await runUntil(simulation, workload.write(leader, 1_000))).toBe(false);
    heal(simulation);
    expect(simulation.world.paths.cutCount).toBe(0);
    await checkConvergence(simulation);
    assertNoViolation(simulation);
  });

  it("reports the candidates and the last trace lines if no leader is elected", async () => {
    const simulation = opened(3);
    await runUntilLeader(simulation);
    partition(simulation, ["a"], ["b"], ["c"]);
    await runFor(simulation, 2_000);
    const waiting = runUntilLeader(simulation, { withinMs: 500 });
    await expect(waiting).rejects.toMatchObject({
      code: "TIMED_OUT",
      message: expect.stringMatching(
        /^No node in \[a, b, c\] became the leader of a majority within 500 ms[\s\S]*⇒/,
      ),
    });
  });

  it("rejects an unknown node in a partition", () => {
    expect(() => partition(opened(3), ["a"], ["b", "e"])).toThrow(/Unknown node e/);
  });

  it("rejects invalid steps with a clear message", async () => {
    expect(() => partition(opened(3), ["a", "b"], ["b", "c"])).toThrow(
      /must not overlap, but node b is listed twice/,
    );
    const idle = openSimulation({ seed: 11, nodes: 3, layer: "raft", profile: healthyProfile });
    await expect(runUntilLeader(idle)).rejects.toThrow(/Call simulation\.cluster\.startAll\(\) first/);
    const nothing = undefined as unknown as Promise<void>;
    await expect(runUntil(idle, nothing)).rejects.toThrow(
      /^runUntil expects a promise, but received undefined/,
    );
  });

  it.each<[object, RegExp]>([
    [{ nodes: 8 }, /^nodes must be an integer from 1 to 7, but is 8\.$/],
    [{ nodes: 0 }, /^nodes must be/],
    [{ seed: -1 }, /^seed must be/],
    [{ layer: "disk" }, /^layer must be one of store, raft, but is "disk"\.$/],
    [{ durationMs: Number.NaN }, /^durationMs must be/],
    [{ durationMS: 10 }, /^Unknown option durationMS for this call: the closest match is durationMs\.$/],
  ])("rejects the options %o", async (wrong, pattern) => {
    await expect(simulate({ seed: 1, nodes: 1, durationMs: 10, ...wrong })).rejects.toMatchObject({
      code: "INVALID_OPTIONS",
      message: expect.stringMatching(pattern),
    });
  });

  it("waits for a promise up to a timeout, and propagates its rejection", async () => {
    const simulation = opened(1);
    await expect(runUntil(simulation, Promise.reject(new Error("no")))).rejects.toThrow("no");
    const never = runUntil(simulation, new Promise(() => {}), 100);
    await expect(never).rejects.toMatchObject({ code: "TIMED_OUT" });
    expect(simulation.world.scheduler.nowMs).toBe(100);
  });

  it("reports the violation in a simulation or a result", async () => {
    const simulation = opened(1);
    simulation.history.fail("durability", "write 7 is gone");
    expect(() => assertNoViolation(simulation)).toThrow(
      /^Seed 11 violates "durability" at 0 ms: write 7 is gone[\s\S]*!!/,
    );
    await expect(runUntilLeader(simulation)).rejects.toMatchObject({ code: "INVARIANT_VIOLATED" });
    const result = await simulate({ seed: 2, nodes: 1, layer: "raft", durationMs: 200 });
    assertNoViolation(result);
    expect(() => assertNoViolation({ ...result, violations: simulation.history.violations })).toThrow(
      /Seed 2/,
    );
  });

  it("cuts every path between groups, both ways", () => {
    expect(
      cutsBetween(["a"], ["b"], ["c"])
        .map(([from, to]) => `${from}${to}`)
        .toSorted(),
    ).toEqual(["ab", "ac", "ba", "bc", "ca", "cb"]);
  });
});
