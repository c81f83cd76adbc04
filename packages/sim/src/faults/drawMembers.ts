import { type Configuration, maxVoters, nodeIdOf } from "@quorate/raft";
import { memberPhases } from "../invariants/history.ts";
import type { DeterministicRandom } from "../world/chance.ts";
import type { Fault, MemberStep } from "./fault.ts";
import type { FaultyCluster, FaultyHost } from "./faultyCluster.ts";
import { mayLose } from "./memberFaults.ts";

interface Names {
  readonly voters: readonly string[];
  readonly learners: readonly string[];
  /** Spares and removed nodes. */
  readonly others: readonly string[];
}

const maxSteps = 3;

export function generateMemberFault(
  cluster: FaultyCluster,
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

function namesIn({ hosts }: FaultyCluster, { voters, outgoing, learners }: Configuration): Names {
  const voting = [...new Set([...voters, ...outgoing].map(({ id }) => nodeIdOf(id) as string))];
  const learning = learners.map(({ id }) => nodeIdOf(id) as string);
  const known = new Set([...voting, ...learning]);
  const others = hosts.map(({ name }) => name as string).filter((name) => !known.has(name));
  return { voters: voting, learners: learning, others };
}

/** Generates one membership step, which the cluster may reject. Prefers the leader, which is the hardest case. */
function generateStep(
  cluster: FaultyCluster,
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
 * write is then always a bug. A wiped node counts as lost. New members are safe, because they catch up before
 * they vote.
 */
function leavesQuorum(
  cluster: FaultyCluster,
  { voters }: Configuration,
  steps: readonly MemberStep[],
): boolean {
  const going = new Set(
    steps.filter(({ action }) => action === "remove" || action === "demote").map(({ node }) => node),
  );
  const wiped = new Set(steps.filter(({ action }) => action.startsWith("rejoin")).map(({ node }) => node));
  const left = voters.filter(({ id }) => !going.has(nodeIdOf(id)));
  const isIntact = (host: FaultyHost | undefined): boolean =>
    host !== undefined && host.damage === "none" && !wiped.has(host.name);
  const whole = left.filter(({ id }) => isIntact(cluster.hosts.find(({ member }) => member?.member === id)));
  return left.length > 0 && whole.length * 2 > left.length;
}
