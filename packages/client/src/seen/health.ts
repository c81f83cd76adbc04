/** Builds the results of `cluster.status()` and `cluster.health()` from the responses of the nodes. */
import type { ClusterStatus, MemberList } from "../cluster.ts";
import type { ClusterMetrics, SessionMetrics } from "./clusterMetrics.ts";
import type { LeaseMetrics } from "./leaseCounts.ts";

export interface ClusterHealth {
  /** True if `problems` is empty. */
  readonly isHealthy: boolean;
  /** Current failures and hazards, such as work that is still running after its lease was lost. */
  readonly problems: readonly string[];
  /** Conditions that need attention, but do not make the client unhealthy. */
  readonly warnings: readonly string[];
  /** True if a linearizable read succeeded during the check. */
  readonly hasQuorum: boolean;
  /** The leader's node id, according to most of the nodes in the highest term. */
  readonly leader: string | null;
  readonly term: number;
  /** This client's open sessions. */
  readonly sessions: readonly SessionMetrics[];
  readonly leases: readonly LeaseMetrics[];
}

export interface HealthSources {
  readonly status: ClusterStatus;
  /** The result of the linearizable read, or the reason why it failed. */
  readonly members: MemberList | { readonly problem: string };
  readonly metrics: ClusterMetrics;
  readonly sessionWarnings: readonly string[];
}

export function healthOf({ status, members, metrics, sessionWarnings }: HealthSources): ClusterHealth {
  const hasQuorum = !("problem" in members);
  const problems = [
    ...("problem" in members ? [`Cannot reach a quorum: ${members.problem}`] : []),
    ...metrics.sessions.open.filter(({ remainingMs }) => remainingMs <= 0).map(sessionProblem),
    ...metrics.overdueWork.map(
      ({ name, term, overdueMs }) =>
        `Work under lease ${JSON.stringify(name)} (term ${term}) is still running ${Math.round(overdueMs)} ms after ` +
        "the lease was lost. Another holder may be doing the same work. Stop the work or this process.",
    ),
  ];
  const warnings = [
    ...sessionWarnings,
    ...nodeWarnings(status, members),
    ...metrics.leases.held
      .filter((lease) => lease.status === "jeopardy")
      .map(
        ({ name, remainingMs }) =>
          `The lease ${JSON.stringify(name)} is in jeopardy: ${Math.round(remainingMs)} ms remain.`,
      ),
  ];
  return {
    isHealthy: problems.length === 0,
    problems,
    warnings,
    hasQuorum,
    leader: status.leader,
    term: status.term,
    sessions: metrics.sessions.open,
    leases: metrics.leases.held,
  };
}

function sessionProblem({ id, ttlMs }: SessionMetrics): string {
  return `Session ${id} may have expired: no renewal was confirmed within its TTL of ${ttlMs} ms.`;
}

function nodeWarnings({ nodes }: ClusterStatus, members: HealthSources["members"]): readonly string[] {
  const voters = "problem" in members ? [] : members.members.filter(({ role }) => role === "voter");
  const unreachableCount = voters.filter(({ id }) =>
    nodes.some((node) => node.id === id && node.role === "unreachable"),
  ).length;
  const spare = Math.ceil(voters.length / 2) - 1 - unreachableCount;
  const quorumWarnings =
    unreachableCount > 0 && spare <= 0
      ? [
          `${unreachableCount} of ${voters.length} voters are unreachable. Losing one more will stop all writes.`,
        ]
      : [];
  return [
    ...quorumWarnings,
    ...nodes.flatMap(({ id, warnings }) => warnings.map((message) => `${id}: ${message}`)),
  ];
}
