import { describe, expect, it } from "vitest";
import {
  converge,
  followerOf,
  healthyCluster,
  idleCluster,
  leaderOf,
  operateFor,
  outcomeOf,
  reach,
  verdict,
} from "../harness/simulated/scenarios.ts";
import * as sim from "../harness/simulated/simulator.ts";

/** Creates a world with one process, and records the true time at which its timers fire. */
function singleProcess() {
  const world = new sim.World(1, { keptLines: 10 });
  const process = world.process("p");
  const fired: Record<string, number> = {};
  const after = (name: string, delayMs: number): void => {
    process.clock.after(delayMs, () => {
      fired[name] = world.scheduler.nowMs;
    });
  };
  return { world, process, fired, after };
}

describe("the clock of a process", () => {
  it.each([0.5, 0.9995, 1.0005, 1.05, 1.5])(
    "runs at rate %d, and never fires a timer early",
    async (rate) => {
      const { world, process, fired } = singleProcess();
      process.clock.setRate(rate);
      const startMs = process.clock.nowMs();
      const early: number[] = [];
      for (let delayMs = 0; delayMs < 500; delayMs += 3.5) {
        const dueMs = process.clock.nowMs() + delayMs;
        process.clock.after(delayMs, () => {
          fired[delayMs] = world.scheduler.nowMs;
          const shownMs = process.clock.nowMs();
          if (shownMs < dueMs || shownMs > dueMs + 0.25 * rate + 0.125) early.push(delayMs);
        });
      }
      await world.run(2_000);
      expect(early).toEqual([]);
      expect(Object.keys(fired)).toHaveLength(143);
      expect(process.clock.nowMs() - startMs).toBeCloseTo(2_000 * rate, 0);
      expect(process.clock.nowMs() * 8).toBe(Math.floor(process.clock.nowMs() * 8));
    },
  );

  it("reschedules timers after a rate change or a bump", async () => {
    const { world, process, fired, after } = singleProcess();
    after("short", 100);
    after("long", 1_000);
    await world.run(50);
    process.clock.setRate(0.5);
    await world.run(250);
    expect(fired).toEqual({ short: 150 });
    process.clock.bump(500);
    // The clock advanced 50 + 100 + 500 ms. The remaining 350 ms take 700 ms at half speed.
    await world.run(2_000);
    expect(fired.long).toBe(950);
    expect(process.clock.bootMs()).toBe(process.clock.nowMs());
  });

  it("immediately fires timers that a bump makes due", async () => {
    const { world, process, fired, after } = singleProcess();
    after("timer", 300);
    await world.run(100);
    process.clock.bump(60_000);
    await world.run(200);
    expect(fired).toEqual({ timer: 100 });
  });

  it("stops during a suspend, while boot time continues", async () => {
    const { world, process, fired, after } = singleProcess();
    const startMs = process.clock.nowMs();
    after("soon", 150);
    after("later", 400);
    await world.run(100);
    process.suspend();
    await world.run(600);
    expect(fired).toEqual({});
    process.resume(false);
    expect(process.clock.nowMs() - startMs).toBe(100);
    expect(process.clock.bootMs() - startMs).toBe(600);
    await world.run(2_000);
    expect(fired).toEqual({ soon: 650, later: 900 });
  });

  it.each([1, 0.5, 1.009])(
    "stays monotonic if it is read and set to rate %d during a suspend",
    async (rate) => {
      const { world, process, fired, after } = singleProcess();
      const { clock } = process;
      const startMs = clock.nowMs();
      const startBootMs = clock.bootMs();
      after("timer", 1_000);
      await world.run(100);
      process.suspend();
      await world.run(300);
      expect(clock.nowMs() - startMs).toBe(100);
      expect(clock.bootMs() - startBootMs).toBe(300);
      clock.setRate(rate);
      await world.run(500);
      expect(clock.nowMs() - startMs).toBe(100);
      const sleptMs = clock.bootMs() - clock.nowMs();
      process.resume(false);
      expect(clock.nowMs() - startMs).toBe(100);
      expect(clock.bootMs() - clock.nowMs()).toBe(sleptMs);
      await world.run(10_000);
      expect(fired.timer).toBeCloseTo(500 + 900 / rate, 0);
    },
  );
});

describe("a starved process", () => {
  it("handles events slowly and in order, fires timers late, and catches up afterwards", async () => {
    const { world, process } = singleProcess();
    const seen: [number, number][] = [];
    process.starve(10);
    for (let event = 0; event < 30; event += 1) {
      world.scheduler.schedule(event, process, () => seen.push([event, world.scheduler.nowMs]));
    }
    let timerMs = 0;
    process.clock.after(30, () => {
      timerMs = world.scheduler.nowMs;
    });
    await world.run(205);
    expect(seen.map(([event]) => event)).toEqual(Array.from({ length: 21 }, (_, at) => at));
    expect(seen.every(([event, atMs]) => atMs === 10 * event)).toBe(true);
    process.starve(0);
    await world.run(206);
    expect(seen.map(([event]) => event)).toEqual(Array.from({ length: 30 }, (_, at) => at));
    expect(timerMs).toBe(205);
  });

  it("can be paused and killed", async () => {
    const { world, process } = singleProcess();
    let seen = 0;
    process.starve(10);
    for (let event = 0; event < 30; event += 1) {
      world.scheduler.schedule(event, process, () => {
        seen += 1;
      });
    }
    await world.run(45);
    process.pause();
    await world.run(300);
    expect(seen).toBe(5);
    process.resume(true);
    await world.run(345);
    expect(seen).toBeGreaterThanOrEqual(9);
    process.kill();
    const before = seen;
    await world.run(2_000);
    expect(seen).toBe(before);
  });
});

describe("a node", () => {
  it.each([
    { kind: "starvation", node: "n1", eventMs: 8, forMs: 2_000 },
    { kind: "suspend", node: "n1", forMs: 2_000 },
    { kind: "clockBump", node: "n1", forMs: 60_000 },
    { kind: "clockRate", node: "n1", rate: 1.5, forMs: 2_000 },
    { kind: "clockRate", node: "n1", rate: 0.5, forMs: 2_000 },
    {
      kind: "changedTimeouts",
      node: "n1",
      heartbeatMs: 20,
      electionTimeoutMs: { min: 100, max: 160 },
      forMs: 100,
    },
    { kind: "slowReads", node: "n1", meanLatencyMs: 50, forMs: 2_000 },
    { kind: "fullDisk", node: "n1", forMs: 1_000 },
    { kind: "rotSnapshot", node: "n1", at: 77, forMs: 500 },
  ] as const satisfies readonly sim.Fault[])("recovers from $kind without data loss", async (fault) => {
    const simulation = await healthyCluster({ seed: 8, nodes: 3, layer: "store" });
    await operateFor(simulation, 200, 10);
    const before = simulation.workload.stats.acknowledged;
    simulation.nemesis.inject({ ...fault, node: leaderOf(simulation).name });
    await operateFor(simulation, 2_500, 20);
    expect(simulation.workload.stats.acknowledged).toBeGreaterThan(before);
    await converge(simulation);
  });

  it("stops on a full disk, and cannot start until space is available", async () => {
    const simulation = await healthyCluster({ seed: 9, nodes: 3, layer: "raft" });
    await operateFor(simulation, 200);
    const leader = leaderOf(simulation);
    simulation.nemesis.inject({ kind: "fullDisk", node: leader.name, forMs: 2_000 });
    await operateFor(simulation, 100);
    await sim.runFor(simulation, 900, () => !leader.isUp);
    expect(leader.isUp).toBe(false);
    expect(leader.stopReason).toMatch(/STORAGE_FAILED.*ENOSPC/);
    const { starts } = leader;
    await sim.runFor(simulation, 600);
    expect(leader.starts).toBe(starts + 1);
    expect(leader.isUp).toBe(false);
    expect(leader.stopReason).toMatch(/ENOSPC/);
    await sim.runFor(simulation, 1_000);
    expect(leader.isUp).toBe(true);
    await converge(simulation);
  });

  it("may stop after a full disk has space again, which is not an unexpected stop", async () => {
    const simulation = await healthyCluster({ seed: 9, nodes: 3, layer: "raft" });
    const leader = leaderOf(simulation);
    simulation.nemesis.inject({ kind: "starvation", node: leader.name, eventMs: 20, forMs: 2_000 });
    leader.diskProfile.isFull = true;
    await operateFor(simulation, 150, 10);
    await sim.runFor(simulation, 1_500, () => leader.diskProfile.hasFailed);
    expect(leader.isUp && leader.diskProfile.hasFailed).toBe(true);
    leader.diskProfile.isFull = false;
    await sim.runFor(simulation, 2_000, () => !leader.isUp);
    expect(leader.stopReason).toMatch(/STORAGE_FAILED.*ENOSPC/);
    expect(verdict(simulation)).toBe("nothing violated");
  });

  it("keeps running after a disk error that hits only a snapshot", async () => {
    const options = { snapshotEntries: 1, snapshotGrowthPercent: 0 };
    const simulation = await healthyCluster({
      seed: 1,
      nodes: 1,
      layer: "raft",
      noSnapshotShare: 1,
      options,
    });
    const { history, nemesis, workload } = simulation;
    const host = leaderOf(simulation);
    await sim.runFor(simulation, 1_000);
    history.onSnapshot = () => {
      history.onSnapshot = undefined;
      nemesis.inject({ kind: "diskError", node: host.name, forMs: Infinity });
    };
    void workload.write(host, 1_000);
    await reach(simulation, () => host.diskProfile.hasSnapshotFailed);
    await converge(simulation);
    expect(host.starts).toBe(1);
  });

  it("may fail to start if its disk cannot delete a partial snapshot", async () => {
    const simulation = await healthyCluster({ seed: 9, nodes: 3, layer: "raft" });
    const host = followerOf(simulation);
    simulation.cluster.crash(host, false);
    host.directory.snapshots.create("writing.partial");
    simulation.cluster.start(host);
    simulation.nemesis.inject({ kind: "diskError", node: host.name, forMs: 500 });
    await sim.runFor(simulation, 400);
    expect(host.stopReason).toMatch(/STORAGE_FAILED.*EIO.*snapshot/);
    await converge(simulation);
    expect(verdict(simulation)).toBe("nothing violated");
  });

  it("rejects another node's directory, and restarts with its own", async () => {
    const simulation = await healthyCluster({ seed: 10, nodes: 3, layer: "raft" });
    await operateFor(simulation, 200);
    simulation.nemesis.inject({ kind: "foreignDisk", node: "n2", from: "n3", forMs: 500 });
    await sim.runFor(simulation, 300);
    const host = simulation.cluster.host("n2");
    expect(host.stopReason).toMatch(/^WRONG_DIRECTORY/);
    await sim.runFor(simulation, 500);
    expect(host.isUp).toBe(true);
    await sim.checkConvergence(simulation);
    expect(simulation.history.probes.get("another node's directory refused")).toBe(1);
    expect(verdict(simulation)).toBe("nothing violated");
  });

  it("loses its own directory if it is wiped while it has another node's", async () => {
    const simulation = await healthyCluster({ seed: 10, nodes: 3, layer: "raft" });
    await operateFor(simulation, 200);
    simulation.nemesis.inject({ kind: "foreignDisk", node: "n2", from: "n3", forMs: 1_000 });
    simulation.nemesis.inject({ kind: "wipe", node: "n2", forMs: 200 });
    await sim.runFor(simulation, 600);
    const host = simulation.cluster.host("n2");
    expect(host).toMatchObject({ isForeign: false, damage: "wiped" });
    await converge(simulation);
  });

  it("with an older copy of its directory is refused by peers that saw a later start", async () => {
    const simulation = await healthyCluster({ seed: 11, nodes: 3, layer: "raft" });
    await operateFor(simulation, 200);
    const host = followerOf(simulation);
    simulation.nemesis.inject({ kind: "olderDisk", node: host.name, forMs: 3_000 });
    await sim.runFor(simulation, 6_000, () => host.damage === "rolledBack" && host.stopReason !== undefined);
    expect(host.stopReason).toMatch(/older copy/);
    await converge(simulation);
  });
});

describe("a crash at each of the first 48 port calls", () => {
  const calls = Array.from({ length: 48 }, (_, at) => at + 1);

  it.each(["n1", "n2"])("of node %s during bootstrap still results in one cluster", async (node) => {
    for (const count of calls) {
      const simulation = idleCluster({ seed: count, nodes: 3, layer: "raft" });
      simulation.nemesis.inject({ kind: "crashAtCall", node, calls: count, silent: false, forMs: 50 });
      simulation.cluster.startAll();
      await sim.runFor(simulation, 10_000, () => simulation.cluster.leader() !== undefined);
      expect([count, simulation.cluster.host(node).starts]).toEqual([count, 2]);
      await converge(simulation);
    }
  });

  it("during startup does not prevent the next start", async () => {
    const simulation = await healthyCluster({ seed: 31, nodes: 3, layer: "raft" });
    await operateFor(simulation, 100);
    const host = simulation.cluster.host("n2");
    for (const count of calls) {
      const { starts } = host;
      simulation.cluster.crash(host, false);
      simulation.nemesis.inject({
        kind: "crashAtCall",
        node: "n2",
        calls: count,
        silent: count % 2 === 0,
        forMs: 20,
      });
      simulation.cluster.start(host);
      await sim.runFor(
        simulation,
        2_000,
        () => host.starts === starts + 2 && host.member?.state !== undefined,
      );
      expect([count, host.starts]).toEqual([count, starts + 2]);
    }
    await converge(simulation);
  });

  it("during a leader's write loses no acknowledged data", async () => {
    const simulation = await healthyCluster({ seed: 32, nodes: 3, layer: "raft" });
    const { cluster, nemesis, workload } = simulation;
    for (const count of calls) {
      await sim.runFor(simulation, 3_000, () => cluster.leader() !== undefined && cluster.up().length === 3);
      const leader = leaderOf(simulation);
      const { starts } = leader;
      nemesis.inject({ kind: "crashAtCall", node: leader.name, calls: count, silent: false, forMs: 20 });
      await outcomeOf(simulation, workload.write(leader, 500), 2_000);
      await sim.runFor(simulation, 3_000, () => leader.starts > starts);
      expect([count, leader.starts]).toEqual([count, starts + 1]);
    }
    await converge(simulation);
  });
});
