/**
 * Generates random faults from a profile. Faults prefer leaders and writes in flight, which expose the most
 * bugs.
 */
import { type SnapshotPhase, snapshotPhases } from "../invariants/history.ts";
import type { DeterministicRandom } from "../world/chance.ts";
import { generateMemberFault } from "./drawMembers.ts";
import { generateNetworkFault } from "./drawNetwork.ts";
import type { Fault, FaultKind, ProcessFault } from "./fault.ts";
import type { FaultyCluster } from "./faultyCluster.ts";
import { mayLose } from "./memberFaults.ts";
import { quorumSize } from "./memberships.ts";
import type { Profile } from "./profile.ts";

export function generateFault(
  cluster: FaultyCluster,
  profile: Profile,
  random: DeterministicRandom,
): Fault | undefined {
  const kind = chooseKind(profile, random);
  if (kind === undefined) return undefined;
  const node = chooseNode(cluster, random);
  const durationMs = Math.ceil(random.exponential(400));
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
      // A node that joins later has not seen the earlier boot, so it cannot detect the rollback.
      return profile.spares > 0 ? undefined : generateRollback(cluster, random, 200 + durationMs);
    case "rotSnapshot":
      return { kind, node, at: random.below(10_000), forMs: durationMs };
    case "suspend":
    case "fullDisk":
    case "hangingDisk":
    case "diskError":
      return { kind, node, forMs: durationMs };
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
      return generateProcessFault(kind, node, random, durationMs);
    default:
      return generateNetworkFault(kind, cluster, node, random);
  }
}

/** About the number of calls in each phase, so that a crash can happen at any step. */
const maxCalls: Readonly<Record<SnapshotPhase, number>> = { taking: 20, receiving: 60, installing: 30 };

function generateProcessFault(
  kind: ProcessFault["kind"],
  node: string,
  random: DeterministicRandom,
  forMs: number,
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
      // Usually soon: a start, a write or an election takes a few dozen calls.
      return { kind, node, calls: Math.ceil(random.exponential(60)), silent, forMs };
    case "crashAtSnapshot": {
      const phase = random.pick(snapshotPhases);
      return { kind, phase, calls: random.between(1, maxCalls[phase]), silent, forMs };
    }
    case "starvation":
      return { kind, node, eventMs: random.between(1, 80) / 8, forMs: 50 + 2 * forMs };
    case "changedTimeouts": {
      const heartbeatMs = random.between(20, 50);
      // At least twice the heartbeat interval of the other nodes.
      const electionTimeoutMinMs = random.between(100, 200);
      const electionTimeoutMaxMs = electionTimeoutMinMs + random.between(50, 100);
      return { kind, node, heartbeatMs, electionTimeoutMinMs, electionTimeoutMaxMs, forMs };
    }
  }
}

/**
 * Destroys data on at most one node, so that losing an acknowledged write is always a bug. `rot` needs a
 * quorum size of two, and `wipe` a quorum size of three. The other nodes must form a quorum in every
 * configuration that may be in force.
 */
function generateDamage(
  cluster: FaultyCluster,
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

/** Rolls back a random node, provided that no node is damaged yet. */
function generateRollback(
  { hosts }: FaultyCluster,
  random: DeterministicRandom,
  forMs: number,
): Fault | undefined {
  const victim = random.pick(hosts);
  if (hosts.length < 3 || hosts.some(({ damage }) => damage !== "none")) return undefined;
  return { kind: "olderDisk", node: victim.name, forMs };
}

function chooseKind(profile: Profile, random: DeterministicRandom): FaultKind | undefined {
  const entries = Object.entries(profile.faults) as [FaultKind, number][];
  let total = 0;
  for (const [, weight] of entries) total += weight;
  let at = random.fraction() * total;
  for (const [kind, weight] of entries) {
    at -= weight;
    if (at < 0) return kind;
  }
  return undefined;
}

function chooseNode(cluster: FaultyCluster, random: DeterministicRandom): string {
  const leader = cluster.leader();
  const other = random.pick(cluster.hosts);
  return leader !== undefined && random.happens(0.4) ? leader.name : other.name;
}
