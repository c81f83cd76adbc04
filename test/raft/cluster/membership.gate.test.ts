/** Seeds of the `membership` profile, and regression tests for bugs that such seeds found. */

import { type MemberId, nodeIdOf } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { wipeDirectory } from "../../../packages/sim-cluster/src/cluster/damage.ts";
import {
  changeMembers,
  joinCluster,
  requestTransfer,
} from "../../../packages/sim-cluster/src/cluster/requests.ts";
import { itWithSeeds } from "../../harness/seeds.ts";
import { followerOf, healthyCluster, isolate, leaderOf } from "../../harness/simulated/scenarios.ts";
import { simulateSafely } from "../../harness/simulated/seedRuns.ts";
import { healthyLink, namedProfiles, runFor, simulate } from "../../harness/simulated/simulator.ts";

const { profile } = namedProfiles.membership;
const durationMs = 4_000;

describe.each(["raft", "store"] as const)("membership changes, layer %s", (layer) => {
  itWithSeeds("one to seven initial nodes have no violation", { count: 14, inGate: 2 }, async (seed) => {
    const result = await simulateSafely({ seed, nodes: 1 + (seed % 7), layer, profile, durationMs });
    if (seed % 5 !== 0) return;
    const replayed = await simulate({ schedule: result.schedule });
    expect(replayed.traceHash).toBe(result.traceHash);
  });
});

describe("a member that was partitioned while another node joined", () => {
  it("follows the new node as leader, although its own log does not list that node", async () => {
    // Resetting the connections discards the messages sent during the partition.
    const link = { ...healthyLink, healMode: "reset" } as const;
    const simulation = await healthyCluster({ seed: 5, nodes: 3, layer: "raft", link, spares: 1 });
    const { cluster, history } = simulation;
    const leader = leaderOf(simulation);
    const away = followerOf(simulation);
    const newcomer = cluster.host("n4");
    isolate(simulation, away.name);
    joinCluster(cluster, newcomer, { votes: true, replaces: undefined });
    const isVoter = (): boolean => history.configuration?.configuration.voters.length === 4;
    expect(await runFor(simulation, 20_000, isVoter)).toBe(true);
    requestTransfer(cluster, leader, "n4");
    expect(await runFor(simulation, 5_000, () => cluster.leader() === newcomer)).toBe(true);
    simulation.nemesis.heal();
    const hasAll = (): boolean =>
      away.member?.state?.commitIndex === newcomer.member?.state?.log.lastIndex &&
      newcomer === cluster.leader();
    expect(await runFor(simulation, 10_000, hasAll)).toBe(true);
  });
});

describe("a node that is wiped again before it was promoted", () => {
  it.each(["raft", "store"] as const)("still replaces its old incarnation, layer %s", async (layer) => {
    const simulation = await healthyCluster({ seed: 6, nodes: 3, layer });
    const { cluster, history } = simulation;
    const leader = leaderOf(simulation);
    const wiped = followerOf(simulation);
    const plan = { votes: true, replaces: undefined };
    wipeDirectory(cluster, wiped, plan);
    cluster.start(wiped);
    const waits = (): boolean =>
      leader.member?.state?.log.configurations.at(-1)?.configuration.learners.length === 1;
    expect(await runFor(simulation, 10_000, waits)).toBe(true);
    isolate(simulation, wiped.name);
    await runFor(simulation, 500);
    expect(waits()).toBe(true);
    wipeDirectory(cluster, wiped, plan);
    simulation.nemesis.heal();
    cluster.start(wiped);
    const isBack = (): boolean =>
      history.configuration?.configuration.voters.some(({ id }) => id === wiped.member?.member) === true;
    expect(await runFor(simulation, 20_000, isBack)).toBe(true);
  });
});

describe("a joining node that is removed before it learns that it was added", () => {
  it.each(["raft", "store"] as const)("retries and joins, layer %s", async (layer) => {
    const simulation = await healthyCluster({ seed: 7, nodes: 3, layer, spares: 1 });
    const { cluster, history } = simulation;
    const newcomer = cluster.host("n4");
    const named = (): MemberId | undefined => {
      const { voters, learners } = history.configuration?.configuration ?? { voters: [], learners: [] };
      return [...voters, ...learners].find(({ id }) => nodeIdOf(id) === "n4")?.id;
    };
    joinCluster(cluster, newcomer, { votes: true, replaces: undefined });
    // Partition the node as soon as it becomes a member.
    const isAdded = await runFor(simulation, 10_000, () => {
      if (named() === undefined) return false;
      isolate(simulation, "n4");
      return true;
    });
    expect(isAdded && newcomer.isJoining).toBe(true);
    changeMembers(cluster, cluster.leader()!, [{ kind: "remove", id: named()! }]);
    expect(await runFor(simulation, 10_000, () => named() === undefined)).toBe(true);
    // A shorter partition only delays the frames. The node would then learn of both changes, and stop as removed.
    await runFor(simulation, 2 * simulation.world.paths.link.silenceMs);
    simulation.nemesis.heal();
    expect(await runFor(simulation, 30_000, () => named() !== undefined && !newcomer.isJoining)).toBe(true);
    expect(history.violations).toEqual([]);
  });
});

describe("a wiped and removed node that was restarted with its old options", () => {
  it("can join again", async () => {
    const simulation = await healthyCluster({ seed: 8, nodes: 3, layer: "raft" });
    const { cluster, history } = simulation;
    const leader = leaderOf(simulation);
    const wiped = followerOf(simulation);
    wipeDirectory(cluster, wiped);
    const voters = (): readonly MemberId[] =>
      (history.configuration?.configuration.voters ?? []).map(({ id }) => id);
    const before = voters().find((id) => nodeIdOf(id) === wiped.name)!;
    changeMembers(cluster, leader, [{ kind: "remove", id: before }]);
    expect(await runFor(simulation, 5_000, () => voters().length === 2)).toBe(true);
    cluster.start(wiped);
    await runFor(simulation, 2_000);
    joinCluster(cluster, wiped, { votes: true, replaces: undefined });
    expect(await runFor(simulation, 10_000, () => voters().length === 3)).toBe(true);
  });
});
