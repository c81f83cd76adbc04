/** The interface of a nemesis, and the ways to choose its targets. */
import type { DeterministicRandom } from "@quorate/sim-cluster/random";
import { type Cluster, connect } from "quorate";
import { endpointOf } from "../databases/quorate.ts";
import type { Clients } from "../runner/clients.ts";
import type { RunContext, TestCluster, TestNode } from "../runner/testCluster.ts";

export interface Test extends RunContext {
  readonly cluster: TestCluster;
  readonly clients: Clients;
}

export interface FaultContext extends Test {
  readonly random: DeterministicRandom;
  /** How long the fault should last. */
  readonly durationMs: number;
}

export interface Fault {
  readonly targets: readonly string[];
  /** The observed evidence that the fault had an effect, or false if there is none. */
  readonly effect: string | false;
  /** See `FaultEvent.exceedsClockBound`. */
  readonly exceedsClockBound?: true;
}

export interface Nemesis {
  /** What the nemesis controls. Nemeses with different scopes can overlap, but `cluster` always runs alone. */
  readonly scope: "nodes" | "network" | "clients" | "cluster";
  /** True if the nemesis also works with databases other than Quorate. */
  readonly portable?: boolean;
  /** Returns the requirement that this machine or these workloads do not meet, if there is one. */
  readonly missing?: (workloads: readonly string[]) => string | undefined;
  /** Runs before the nodes start. A function shared by several nemeses runs once. */
  readonly prepare?: (test: Test) => Promise<void>;
  /** Injects one fault and removes it again. A rejection makes the run invalid. */
  inject(context: FaultContext): Promise<Fault>;
}

export type Target = "leader" | "minority" | "majority" | "all";

export function select({ cluster, random }: FaultContext, target: Target): readonly TestNode[] {
  if (target === "leader") return [cluster.leader];
  const all = cluster.members.length;
  const majority = Math.floor(all / 2) + 1;
  return random.shuffled(cluster.members).slice(0, { minority: all - majority, majority, all }[target]);
}

/** Returns a random member, with a bias towards the leader. */
export function selectOne({ cluster, random }: FaultContext): TestNode {
  return random.happens(0.4) ? cluster.leader : random.pick(cluster.members);
}

export function idsOf(nodes: readonly TestNode[]): string[] {
  return nodes.map((node) => node.id);
}

/** Opens a client for the requests of a nemesis, which are not part of the history. */
export function connectAdmin({ cluster }: Test): Cluster {
  return connect({ endpoints: cluster.addresses.map(endpointOf) });
}
