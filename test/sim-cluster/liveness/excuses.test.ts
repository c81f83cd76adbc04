/** Each excuse has a script that reaches it, and that has a violation if the excuse is taken away. */

import { isVoter } from "@quorate/raft";
import { describe, expect, it, vi } from "vitest";
import { wipeDirectory } from "../../../packages/sim-cluster/src/cluster/damage.ts";
import {
  changeMembers,
  isChangeRequested,
  joinCluster,
} from "../../../packages/sim-cluster/src/cluster/requests.ts";
import { type ExcuseName, excuses } from "../../../packages/sim-cluster/src/phases/liveness/excuses.ts";
import {
  autopilot,
  autopilotCluster,
  followerOf,
  healthyCluster,
  idleCluster,
  isolate,
  leaderOf,
  makeLeader,
  operateFor,
  reach,
  verdict,
} from "../../harness/simulated/scenarios.ts";
import type { SimulatedHost, Simulation } from "../../harness/simulated/simulator.ts";
import * as sim from "../../harness/simulated/simulator.ts";

type Script = () => Promise<Simulation>;

const raftNodes = { seed: 1, nodes: 3, layer: "raft" } as const;
const plan = { votes: true, replaces: undefined };
const listed = ["n1", "n2", "n3"];
const loss = { kind: "loseVoters", nodes: listed, unreachableMs: 0, isolatedMs: 0, forMs: 1_000 } as const;

/** Heals `hosts` and the nodes that an excuse adds. */
function heal(simulation: Simulation, hosts: readonly SimulatedHost[]) {
  const healthy = sim.completeSet(simulation, hosts);
  sim.healSet(simulation, healthy);
  return healthy;
}

async function checked(simulation: Simulation, hosts = simulation.cluster.hosts): Promise<Simulation> {
  await sim.checkHealthySet(simulation, heal(simulation, hosts));
  return simulation;
}

function followersOf(simulation: Simulation): SimulatedHost[] {
  return simulation.cluster.hosts.filter((host) => host !== leaderOf(simulation));
}

function votes({ history }: Simulation, { member }: SimulatedHost): boolean {
  return member !== undefined && isVoter(history.configuration!.configuration, member.member);
}

function separate({ nemesis }: Simulation, one: SimulatedHost, other: SimulatedHost): void {
  nemesis.inject({ kind: "partition", groups: [[one.name], [other.name]], forMs: Infinity });
}

async function stalledBootstrap(): Promise<Simulation> {
  const simulation = idleCluster(raftNodes);
  isolate(simulation, "n3");
  simulation.cluster.startAll();
  await reach(simulation, () => simulation.cluster.host("n2").promisedTo !== undefined);
  return simulation;
}

async function wipedMajority(joins?: typeof plan): Promise<Simulation> {
  const simulation = await healthyCluster(raftNodes);
  for (const host of followersOf(simulation)) wipeDirectory(simulation.cluster, host, joins);
  return checked(simulation);
}

const scripts: Record<ExcuseName, readonly [title: string, violation: RegExp, script: Script][]> = {
  "unfinished bootstrap": [
    [
      "a listed node is cut off",
      /no common leader/,
      async () => {
        const simulation = await stalledBootstrap();
        return checked(simulation, simulation.cluster.hosts.slice(0, 2));
      },
    ],
  ],

  "partly connected leader": [
    [
      "the leader cannot reach one follower",
      /^(stable leader|service)/,
      async () => {
        const simulation = await healthyCluster(raftNodes);
        separate(simulation, leaderOf(simulation), followerOf(simulation));
        return checked(simulation, followersOf(simulation));
      },
    ],
    [
      "autopilot promotes a spare that cannot reach one voter",
      /^(stable leader|membership settles|service)/,
      async () => {
        const simulation = await autopilotCluster(4);
        const { cluster } = simulation;
        const leader = leaderOf(simulation);
        const spare = cluster.host("n4");
        const [dead, unreached] = followersOf(simulation);
        cluster.crash(dead!, false);
        separate(simulation, spare, unreached!);
        const healthy = heal(simulation, [leader, unreached!]);
        await reach(simulation, () => votes(simulation, spare) && !votes(simulation, dead!));
        await makeLeader(simulation, spare);
        // Once the unreachable voter is evicted, the set is no quorum. That excuse must not hide the violation.
        using _ = vi.spyOn(excuses, "no quorum").mockReturnValue(false);
        await sim.checkHealthySet(simulation, healthy);
        return simulation;
      },
    ],
  ],

  "starved leader": [
    [
      "the leader is overloaded too",
      /^service/,
      async () => {
        // With these timeouts, the leader's heartbeats are never too late.
        const options = { heartbeatMs: 100, electionTimeoutMinMs: 900, electionTimeoutMaxMs: 1_000 };
        const simulation = await healthyCluster({ seed: 1, nodes: 5, layer: "store", options });
        const { cluster, nemesis } = simulation;
        const host = followerOf(simulation);
        // Every second start of a node is overloaded.
        cluster.crash(host, false);
        cluster.start(host);
        await sim.checkSettled(simulation, sim.allNodes(simulation));
        await makeLeader(simulation, host);
        nemesis.inject({ kind: "starvation", node: host.name, eventMs: 20, forMs: Infinity });
        return checked(simulation, followersOf(simulation));
      },
    ],
  ],

  "damaged node": [
    [
      "the peers refuse an older copy of a directory",
      /no common leader/,
      async () => {
        const simulation = await healthyCluster(raftNodes);
        const follower = followerOf(simulation);
        simulation.nemesis.inject({ kind: "olderDisk", node: follower.name, forMs: 2_000 });
        await reach(simulation, () => follower.damage === "rolledBack");
        return checked(simulation);
      },
    ],
  ],

  "pinned role": [
    [
      "an operator demotes one of three voters",
      /a voter is missing/,
      async () => {
        const simulation = await autopilotCluster(3);
        const follower = followerOf(simulation);
        changeMembers(simulation.cluster, leaderOf(simulation), [
          { kind: "demote", id: follower.member!.member },
        ]);
        await reach(simulation, () => !votes(simulation, follower));
        await sim.checkAutopilot(simulation, sim.allNodes(simulation), simulation.world.random("choices"));
        return simulation;
      },
    ],
  ],

  "unknown removal": [
    [
      "all members that a stopped node knew are gone",
      /n3 was removed but is still running/,
      async () => {
        const simulation = await healthyCluster({ ...raftNodes, layer: "store", spares: 1 });
        const { cluster } = simulation;
        await makeLeader(simulation, cluster.host("n1"));
        const successor = cluster.host("n4");
        cluster.crash(cluster.host("n3"), false);
        joinCluster(cluster, successor, plan);
        await reach(simulation, () => votes(simulation, successor));
        await sim.runFor(simulation, 500);
        await makeLeader(simulation, successor);
        for (const host of listed.toReversed().map((name) => cluster.host(name))) {
          changeMembers(cluster, successor, [{ kind: "remove", id: host.member!.member }]);
          await reach(simulation, () => !isChangeRequested(cluster) && !host.isUp);
          // The convergence phase does not start a spare.
          host.isSpare = host.name !== "n3";
        }
        await sim.runFor(simulation, 30_000);
        await sim.checkConvergence(simulation);
        return simulation;
      },
    ],
  ],

  "no quorum": [
    ["a majority is wiped", /^(stable leader|service)/, () => wipedMajority()],
    ["a majority is wiped and asks to join", /^(stable leader|service)/, () => wipedMajority(plan)],
  ],

  "damaged bootstrap": [
    [
      "the coordinator is wiped",
      /no common leader/,
      async () => {
        const simulation = await stalledBootstrap();
        wipeDirectory(simulation.cluster, simulation.cluster.host("n1"));
        return checked(simulation);
      },
    ],
  ],

  "unknown loss": [
    [
      "every node is wiped, and none may bootstrap",
      /^lost quorum reported/,
      async () => {
        const simulation = await autopilotCluster(3);
        for (const host of simulation.cluster.hosts) host.mayBootstrap = false;
        simulation.nemesis.inject(loss);
        await sim.checkLoss(simulation);
        return simulation;
      },
    ],
  ],

  "clock ahead": [
    [
      "the clocks jump before the first bootstrap",
      /^tokens never restart/,
      async () => {
        const simulation = idleCluster({ ...raftNodes, layer: "store", autopilot, smallRevisions: false });
        simulation.cluster.startAll();
        for (const node of listed) simulation.nemesis.inject({ kind: "clockBump", node, forMs: 60_000 });
        await operateFor(simulation, 4_000, 200);
        simulation.nemesis.inject(loss);
        await sim.checkLoss(simulation);
        return simulation;
      },
    ],
  ],
};

describe.each(Object.keys(scripts) as ExcuseName[])("the excuse %s", (name) => {
  it.each(scripts[name])("applies if %s", async (_title, _violation, script) => {
    const simulation = await script();
    expect(verdict(simulation)).toBe("nothing violated");
    expect([...simulation.history.probes.keys()]).toContain(`excuse: ${name}`);
  });

  it.each(scripts[name])("is needed if %s", async (_title, violation, script) => {
    using _ = vi.spyOn(excuses, name).mockReturnValue(false);
    expect(verdict(await script())).toMatch(violation);
  });
});
