/**
 * Generates random faults from a profile. Faults often target a leader or occur during a disk write, because those
 * cases expose the most bugs.
 */

import { unreachable } from "@quorate/base";
import { type Configuration, maxVoters, nodeIdOf } from "@quorate/raft";
import type { SimulatedCluster } from "../cluster/cluster.ts";
import type { SimulatedHost } from "../cluster/host.ts";
import { quorumSize } from "../cluster/membership.ts";
import { type DeterministicRandom, pickWeighted } from "../environment/random.ts";
import { memberPhases, type SnapshotPhase, snapshotPhases } from "../invariants/history.ts";
import {
  clientCutDirections,
  type DeploymentFault,
  type Fault,
  type FaultKind,
  type MemberStep,
  type NetworkFault,
  type Path,
  type ProcessFault,
  partitionShapes,
} from "./fault.ts";
import { mayLose } from "./inject.ts";
import { cutsOf } from "./partitions.ts";
import { type Profile, timeScale } from "./profile.ts";

export function generateFault(
  cluster: SimulatedCluster,
  profile: Profile,
  random: DeterministicRandom,
  kind: FaultKind | undefined = pickWeighted(random, profile.faults),
): Fault | undefined {
  if (kind === undefined) return undefined;
  const node = chooseNode(cluster, random);
  const durationMs = Math.ceil(random.exponential(400));
  const aimed = kind === "crash" && generateMachineCrash(cluster.host(node), random, durationMs);
  if (aimed) return aimed;
  switch (kind) {
    case "clockRate":
      return { kind, node, rate: random.pick([0.5, 0.95, 1.05, 1.5]), forMs: 5 * durationMs };
    case "clockBump":
      return { kind, node, forMs: random.pick([10, 100, 1_000, 60_000]) };
    case "slowDisk":
      return { kind, node, meanLatencyMs: random.between(5, 150), forMs: 3 * durationMs };
    case "slowReads":
      return { kind, node, meanLatencyMs: random.between(1, 100), forMs: 3 * durationMs };
    case "foreignDisk":
      return { kind, node, from: random.pick(cluster.hosts).name, forMs: 100 + durationMs };
    case "olderDisk":
      // Skip this fault if there are spares. A node that joins later cannot detect the rollback, because it never saw
      // the higher boot count that the rolled-back node had before.
      return profile.spares > 0 ? undefined : generateRollback(cluster, random, 200 + durationMs);
    case "rotSnapshot":
      return { kind, node, at: random.below(10_000), forMs: durationMs };
    case "suspend":
    case "fullDisk":
    case "diskError":
      return { kind, node, forMs: durationMs };
    case "hangingDisk": {
      const outlastsMs = profile.autopilot && random.happens(0.4) ? profile.autopilot.deadAfterMs : 0;
      return { kind, node, forMs: outlastsMs + durationMs };
    }
    case "scaleDown":
    case "replaceHost":
    case "loseVoters":
      return profile.autopilot ? generateDeploymentFault(kind, cluster, node, random) : undefined;
    case "transfer": {
      const names = cluster.hosts.map((host) => host.name);
      const target = random.pick([...names, ...names, "", "nobody"]);
      return { kind, target, times: random.pick([1, 1, 2, 5, 20]), forMs: durationMs };
    }
    case "member":
      return generateMemberFault(cluster, random, durationMs);
    case "rot":
    case "wipe":
      return generateDamage(cluster, kind, random, durationMs);
    case "crash":
    case "crashAll":
    case "crashAtCall":
    case "crashAtSnapshot":
    case "pause":
    case "starvation":
    case "changedTimeouts":
      return generateProcessFault(kind, node, random, durationMs, timeScale(profile));
    default:
      return generateNetworkFault(kind, cluster, node, random);
  }
}

/** Aims most crashes at the writes of a custom state machine, or keeps its node down until it needs a snapshot. */
function generateMachineCrash(
  { name: node, machineStorage: { hasSnapshots, usesDisk, usesDirectory } }: SimulatedHost,
  random: DeterministicRandom,
  forMs: number,
): Fault | undefined {
  if ((usesDisk || usesDirectory) && random.happens(0.35)) {
    return { kind: "crash", node, inMachine: "apply", forMs };
  }
  if (!hasSnapshots || random.happens(0.25)) return undefined;
  return {
    kind: "crash",
    node,
    ...(usesDisk && { inMachine: "restore" }),
    forMs: random.between(500, 1_200),
  };
}

/**
 * The approximate number of calls in each phase. The crash point is chosen between 1 and this number, so that a crash
 * can happen at any step of the phase.
 */
const maxCalls: Readonly<Record<SnapshotPhase, number>> = { taking: 20, receiving: 60, installing: 30 };

function generateProcessFault(
  kind: ProcessFault["kind"],
  node: string,
  random: DeterministicRandom,
  forMs: number,
  scale: number,
): ProcessFault {
  const silent = random.happens(0.3);
  switch (kind) {
    case "crash": {
      const whenWriting = random.happens(0.5);
      return { kind, node, silent, whenWriting, forMs: random.happens(0.1) ? 3_000 + forMs : forMs };
    }
    case "crashAll":
      return { kind, silent, forMs };
    case "pause":
      return { kind, node, timersFirst: random.happens(0.5), forMs: 10 + Math.ceil(random.exponential(600)) };
    case "crashAtCall":
      // Prefer a small number of calls. A startup, a write or an election takes only a few dozen calls.
      return { kind, node, calls: Math.ceil(random.exponential(60)), silent, forMs };
    case "crashAtSnapshot": {
      const phase = random.pick(snapshotPhases);
      return { kind, phase, calls: random.between(1, maxCalls[phase]), silent, forMs };
    }
    case "starvation":
      return { kind, node, eventMs: random.between(1, 80) / 8, forMs: 50 + 2 * forMs };
    case "changedTimeouts": {
      const heartbeatMs = Math.round(scale * random.between(20, 50));
      // The election timeout must be at least twice the heartbeat interval of the other nodes.
      const min = Math.round(scale * random.between(100, 200));
      const max = min + Math.round(scale * random.between(50, 100));
      return { kind, node, heartbeatMs, electionTimeoutMs: { min, max }, forMs };
    }
    default:
      return unreachable(kind);
  }
}

/**
 * Destroys data on at most one node. Another node then still has each acknowledged write, so losing such a write is
 * always a bug. `rot` needs a quorum size of at least two, and `wipe` needs at least three. The undamaged nodes must
 * form a quorum in every configuration that may be in force.
 */
function generateDamage(
  cluster: SimulatedCluster,
  kind: "rot" | "wipe",
  random: DeterministicRandom,
  forMs: number,
): Fault | undefined {
  const { hosts } = cluster;
  const damaged = hosts.find((host) => host.damage !== "none");
  const victim = damaged ?? random.pick(hosts);
  const quorum = quorumSize(cluster);
  if (quorum < 2 || victim.damage === "wiped" || victim.damage === "rolledBack") return undefined;
  if (kind === "wipe" && quorum < 3) return undefined;
  if (victim.isSpare || !mayLose(cluster, victim)) return undefined;
  if (kind === "wipe") return { kind, node: victim.name, forMs };
  const from = random.below(1_000);
  return { kind, node: victim.name, from, to: random.between(from, 1_000), forMs };
}

/** Generates a fault that reverts the disk of a random node to an older copy, provided that no node is damaged yet. */
function generateRollback(
  { hosts }: SimulatedCluster,
  random: DeterministicRandom,
  forMs: number,
): Fault | undefined {
  const victim = random.pick(hosts);
  if (hosts.length < 3 || hosts.some(({ damage }) => damage !== "none")) return undefined;
  return { kind: "olderDisk", node: victim.name, forMs };
}

function chooseNode(cluster: SimulatedCluster, random: DeterministicRandom): string {
  const leader = cluster.leader();
  const other = random.pick(cluster.hosts);
  return leader !== undefined && random.happens(0.4) ? leader.name : other.name;
}

interface Names {
  readonly voters: readonly string[];
  readonly learners: readonly string[];
  /** Spares and removed nodes. */
  readonly others: readonly string[];
}

const maxSteps = 3;

function generateMemberFault(
  cluster: SimulatedCluster,
  random: DeterministicRandom,
  forMs: number,
): Fault | undefined {
  const { configuration } = cluster.checks.history.configuration ?? {};
  if (configuration === undefined) return undefined;
  const names = namesIn(cluster, configuration);
  const count = random.pick([1, 1, 1, 2, maxSteps]);
  const crashAt = random.happens(0.4) ? random.pick(memberPhases) : "never";
  const steps: MemberStep[] = [];
  for (let attempt = 0; attempt < count; attempt += 1) {
    const step = generateStep(cluster, names, random);
    if (step === undefined || steps.some(({ node }) => node === step.node)) continue;
    if (leavesQuorum(cluster, configuration, [...steps, step])) steps.push(step);
  }
  return steps.length === 0 ? undefined : { kind: "member", steps, crashAt, forMs };
}

function namesIn({ hosts }: SimulatedCluster, { voters, outgoing, learners }: Configuration): Names {
  const voting = [...new Set([...voters, ...outgoing].map(({ id }) => nodeIdOf(id) as string))];
  const learning = learners.map(({ id }) => nodeIdOf(id) as string);
  const known = new Set([...voting, ...learning]);
  const others = hosts.map(({ name }) => name as string).filter((name) => !known.has(name));
  return { voters: voting, learners: learning, others };
}

/**
 * Generates one membership step, which the cluster may reject. The step often targets the leader, because that is the
 * hardest case.
 */
function generateStep(
  cluster: SimulatedCluster,
  { voters, learners, others }: Names,
  random: DeterministicRandom,
): MemberStep | undefined {
  const leader = cluster.leader()?.name as string | undefined;
  const voter = leader !== undefined && random.happens(0.3) ? leader : random.pick(voters);
  const choice = random.below(12);
  const other = others.length === 0 ? undefined : random.pick(others);
  const learner = learners.length === 0 ? undefined : random.pick(learners);
  if (choice < 3 && other !== undefined && voters.length + learners.length < maxVoters) {
    return { action: random.happens(0.7) ? "add" : "addLearner", node: other };
  }
  if (choice < 5 && other !== undefined) return { action: "replace", node: other, of: voter };
  if (choice < 7) return { action: "remove", node: random.happens(0.8) ? voter : (learner ?? voter) };
  if (choice === 7) return { action: "demote", node: voter };
  if (choice < 10 && learner !== undefined) return { action: "promote", node: learner };
  const action = choice % 2 === 0 ? "rejoin" : "rejoinAfterRefusal";
  return mayLose(cluster, cluster.host(voter)) ? { action, node: voter } : undefined;
}

/**
 * Returns true if a majority of the remaining voters have intact data after the steps. Losing an acknowledged
 * write is then always a bug. If one of the steps wipes a node, that node does not count as intact. New members need no
 * check, because they catch up with the log before they vote.
 */
function leavesQuorum(
  cluster: SimulatedCluster,
  { voters }: Configuration,
  steps: readonly MemberStep[],
): boolean {
  const going = new Set(
    steps.filter(({ action }) => action === "remove" || action === "demote").map(({ node }) => node),
  );
  const wiped = new Set(steps.filter(({ action }) => action.startsWith("rejoin")).map(({ node }) => node));
  const left = voters.filter(({ id }) => !going.has(nodeIdOf(id)));
  const isIntact = (host: SimulatedHost | undefined): boolean =>
    host !== undefined && host.damage === "none" && !wiped.has(host.name);
  const whole = left.filter(({ id }) => isIntact(cluster.hosts.find(({ member }) => member?.member === id)));
  return left.length > 0 && whole.length * 2 > left.length;
}

/** Longer than the bootstrap delay. */
const isolatedMs = 2_500;

function generateDeploymentFault(
  kind: DeploymentFault["kind"],
  cluster: SimulatedCluster,
  node: string,
  random: DeterministicRandom,
): DeploymentFault | undefined {
  const { configuration } = cluster.checks.history.configuration ?? {};
  if (configuration === undefined) return undefined;
  const names = cluster.hosts.filter(({ isSpare }) => !isSpare).map(({ name }) => name);
  const forMs = Math.ceil(random.exponential(700));
  if (kind === "scaleDown") {
    const nodes = random.shuffled(names).slice(0, random.pick([1, 1, 2, 2, 3, names.length]));
    return { kind, nodes, gapMs: random.pick([0, 20, 500]), leaves: random.happens(0.3), forMs };
  }
  const replacement = {
    silent: random.happens(0.4),
    unreachableMs: random.pick([0, 0, 500, 3_000]),
    isolatedMs: random.pick([0, 0, isolatedMs]),
    forMs,
  };
  if (kind === "replaceHost") {
    // Prefer the first node, because it coordinates a bootstrap. If it lists only itself, it needs no other node.
    const isAlone = Object.keys(cluster.host("n1").autopilot?.peers ?? {}).length === 1;
    const fault = {
      kind,
      node: random.happens(0.3) ? "n1" : node,
      removes: random.happens(0.4),
      ...replacement,
    };
    return isAlone && random.happens(0.7) ? { ...fault, node: "n1", isolatedMs } : fault;
  }
  const voters = random.shuffled(namesIn(cluster, configuration).voters);
  const listed = Object.keys(cluster.hosts.at(-1)?.autopilot?.peers ?? {});
  const nodes = random.pick([voters.slice(0, (voters.length >> 1) + 1), voters, listed, names]);
  return { kind, nodes, ...replacement };
}

/** Twice the longest election timeout of the nodes. */
const longestGapMs = 600;
const maxGaps = 64;

function generateNetworkFault(
  kind: NetworkFault["kind"],
  cluster: SimulatedCluster,
  node: string,
  random: DeterministicRandom,
): NetworkFault {
  const names = cluster.hosts.map((host) => host.name);
  const forMs = 50 + Math.ceil(random.exponential(900));
  switch (kind) {
    case "partition": {
      const shape = random.pick(partitionShapes);
      return { kind, shape, cuts: cutsOf(shape, names, node, random), forMs };
    }
    case "lossyPath":
      return { kind, from: node, to: random.pick(names), loss: 0.05 + random.fraction() * 0.95, forMs };
    case "slowLink":
      return { kind, node, bytesPerSecond: random.pick([32_000, 125_000, 625_000]), forMs: 2 * forMs };
    case "clog":
      return { kind, from: node, to: random.pick(names), forMs };
    case "swizzleClog": {
      const paths = pathsOf(names);
      const stops = random.shuffled(paths).slice(0, random.between(1, Math.max(1, paths.length)));
      return { kind, stops, releases: random.shuffled(stops), forMs: 2 * forMs };
    }
    case "flapping":
      return generateFlapping(names, node, random);
    case "clientCut":
      return { kind, node, lost: random.pick(clientCutDirections), forMs };
    default:
      return unreachable(kind);
  }
}

function generateFlapping(names: readonly string[], node: string, random: DeterministicRandom): NetworkFault {
  const to = random.pick(names);
  const paths: Path[] = [[node, to]];
  if (random.happens(0.5)) paths.push([to, node]);
  const forMs = 1_000 * random.between(1, 30);
  const gapsMs: number[] = [];
  for (let totalMs = 0; totalMs < forMs && gapsMs.length < maxGaps; totalMs += gapsMs.at(-1) as number) {
    gapsMs.push(random.between(10, longestGapMs));
  }
  return { kind: "flapping", paths, gapsMs, forMs };
}

function pathsOf(names: readonly string[]): readonly Path[] {
  return names.flatMap((from) => names.filter((to) => to !== from).map((to): Path => [from, to]));
}
