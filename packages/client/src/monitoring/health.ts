/** Builds the results of `cluster.status()` and `cluster.health()` from the responses of the nodes. */

import { type Notice, notice, type ProblemCode } from "@quorate/base";
import type { ClusterHealth, ClusterMetrics, RecipeProblem, SessionMetrics } from "@quorate/client-base";
import type { ReportedMember, ReportedStatus } from "@quorate/protocol";
import type { ClusterStatus, MemberList, NodeReport } from "../api/cluster.ts";

export interface HealthSources {
  readonly status: ClusterStatus;
  /** The member list from a linearizable read, or the reason why that read failed. */
  readonly members: MemberList | { readonly problem: string };
  readonly metrics: ClusterMetrics;
  /** About the credentials of this client, its recent losses of sessions, and failures of work. */
  readonly ownWarnings: readonly Notice[];
  readonly blocked: (isWarning: boolean) => readonly RecipeProblem[];
  readonly watchStall: string | undefined;
  /** The address of the embedded node, if there is one. */
  readonly ownEndpoint: string | undefined;
}

export function healthOf({
  status,
  members,
  metrics,
  ownWarnings,
  blocked,
  watchStall,
  ownEndpoint,
}: HealthSources): ClusterHealth {
  const leader = status.nodes.find(
    ({ id, clusterId }) => id === status.leader && clusterId === status.clusterId,
  );
  const stall = leader?.warnings.find(({ code }) => code === "WRITES_STALLED");
  const outage = "problem" in members ? `Cannot reach a quorum: ${members.problem}` : stall?.message;
  const hasQuorum = outage === undefined;
  // The `peers` option may go on listing a node that autopilot has replaced.
  const nodes = status.nodes.filter(({ id }) => id !== null || ownEndpoint === undefined || !hasQuorum);
  const own = status.nodes.filter(({ endpoint }) => endpoint === ownEndpoint);
  const problems = [
    ...(hasQuorum ? [] : [notice("NO_QUORUM", outage)]),
    ...own
      .filter(({ notReadyReason }) => notReadyReason !== null)
      .map(({ id, notReadyReason }) =>
        notice("NODE_NOT_READY", `The embedded node ${id} is not ready. ${notReadyReason}`),
      ),
    ...own
      .flatMap(({ warnings }) => warnings.filter(({ code }) => code === "MACHINE_DIVERGED"))
      .map(({ message }) => notice("MACHINE_DIVERGED", message)),
    ...metrics.sessions.open.filter(({ remainingMs }) => remainingMs <= 0).map(sessionProblem),
    ...(watchStall === undefined ? [] : [notice("WATCH_STALLED", watchStall)]),
    ...blocked(false).map((each) => notice("RECIPE_BLOCKED", recipeProblem(each))),
  ];
  const warnings = [
    ...ownWarnings,
    ...metrics.overdueWork.map(({ name, term, overdueMs }) =>
      notice(
        "WORK_OVERDUE",
        `Work under lease ${JSON.stringify(name)} (term ${term}) is still running ${Math.round(overdueMs)} ms after ` +
          "the lease was lost. Another holder may be doing the same work. Stop the work or this process.",
      ),
    ),
    ...blocked(true).map((each) => notice("JOB_BLOCKED", recipeProblem(each))),
    ...nodes.flatMap(({ id, endpoint, warnings }) =>
      warnings.map(({ code, message }) => notice(code, `${id ?? endpoint}: ${message}`)),
    ),
    ...metrics.leases.held
      .filter((lease) => lease.status === "jeopardy")
      .map(({ name, remainingMs }) =>
        notice(
          "LEASE_IN_JEOPARDY",
          `The lease ${JSON.stringify(name)} is in jeopardy: ${Math.round(remainingMs)} ms remain.`,
        ),
      ),
  ];
  return {
    isHealthy: problems.length === 0,
    problems,
    warnings,
    hasQuorum,
    leader: status.leader,
    raftTerm: status.raftTerm,
    sessions: metrics.sessions.open,
    leases: metrics.leases.held,
  };
}

function recipeProblem({ recipe, name, message }: RecipeProblem): string {
  return `The ${recipe} ${JSON.stringify(name)} cannot work: ${message}`;
}

function sessionProblem({ id, ttlMs }: SessionMetrics): Notice<ProblemCode> {
  return notice(
    "SESSION_UNCONFIRMED",
    `Session ${id} may have expired: no renewal was confirmed within its TTL of ${ttlMs} ms.`,
  );
}

export interface StatusReply {
  readonly endpoint: string;
  /** Undefined if the node did not respond. `problem` then gives the reason. */
  readonly status: ReportedStatus | undefined;
  readonly problem: string;
}

export function clusterStatus(
  replies: readonly StatusReply[],
  members: readonly ReportedMember[],
  currentId: string | undefined,
): ClusterStatus {
  const all = replies.map((reply) => reply.status).filter((status) => status !== undefined);
  // Summarize only one cluster. Nodes of a replaced cluster may still run, but their Raft terms and revisions cannot be
  // compared with those of the new cluster.
  const withLeader = all.filter(({ leader }) => leader !== "");
  const main =
    withLeader.find(({ clusterId }) => clusterId === currentId) ??
    withLeader[0] ??
    all.find(({ clusterId }) => clusterId !== "");
  const statuses = all.filter(({ clusterId }) => clusterId === (main?.clusterId ?? ""));
  const newestTerm = Math.max(0, ...statuses.map((status) => status.term));
  return {
    clusterId: main?.clusterId ?? null,
    leader: leaderOf(statuses.filter((status) => status.term === newestTerm)),
    raftTerm: newestTerm,
    revision: Math.max(0, ...statuses.map((status) => status.revision)),
    version: main === undefined ? null : Math.max(...statuses.map((status) => status.version)),
    nodes: reports(replies, members)
      .map((node) => withOtherCluster(node, main?.clusterId))
      .sort((a, b) => ((a.id ?? a.endpoint) < (b.id ?? b.endpoint) ? -1 : 1)),
  };
}

/** Two clusters that never meet raise no alarm, but a client that knows endpoints of both sees them. */
function withOtherCluster(node: NodeReport, clusterId: string | undefined): NodeReport {
  if (node.clusterId === null || node.clusterId === clusterId) return node;
  const message = `This node belongs to cluster ${node.clusterId}, not to ${clusterId}. Both can grant the same lock.`;
  return { ...node, warnings: [...node.warnings, notice("OTHER_CLUSTER", message)] };
}

/** Returns the leader that most nodes report. */
function leaderOf(statuses: readonly ReportedStatus[]): string | null {
  const votes = new Map<string, number>();
  for (const { leader } of statuses) {
    if (leader !== "") votes.set(leader, (votes.get(leader) ?? 0) + 1);
  }
  const [first] = [...votes].sort(([, a], [, b]) => b - a);
  return first?.[0] ?? null;
}

/** Returns one report per node, even if a node is known by two endpoints. */
function reports(replies: readonly StatusReply[], members: readonly ReportedMember[]): NodeReport[] {
  const answered: NodeReport[] = [];
  for (const { endpoint, status } of replies) {
    if (status === undefined) continue;
    const report = reportOf(endpoint, status);
    // Nodes of different clusters may have the same id.
    if (!answered.some(({ id, clusterId }) => id === report.id && clusterId === report.clusterId)) {
      answered.push(report);
    }
  }
  const unreachable: NodeReport[] = [];
  for (const { endpoint, status, problem } of replies) {
    if (status !== undefined) continue;
    const id = members.find((member) => member.endpoint === endpoint)?.id ?? null;
    if (id === null || ![...answered, ...unreachable].some((report) => report.id === id)) {
      unreachable.push(unreachableReport(id, endpoint, problem));
    }
  }
  return [...answered, ...unreachable];
}

function reportOf(endpoint: string, status: ReportedStatus): NodeReport {
  return {
    id: status.id,
    pid: status.pid,
    clusterId: status.clusterId === "" ? null : status.clusterId,
    standing: status.standing,
    role: roleOf(status),
    raftTerm: status.term,
    commitIndex: status.commitIndex,
    appliedIndex: status.appliedIndex,
    release: status.release,
    supportedVersion: status.supportedVersion,
    endpoint,
    notReadyReason: status.notReadyReason === "" ? null : status.notReadyReason,
    warnings: status.warnings.map(({ code, message }) => notice(code, message)),
    // Concurrent calls share one response.
    machines: structuredClone(status.machines ?? []),
  };
}

function roleOf(status: ReportedStatus): NodeReport["role"] {
  if (status.standing === "closed") return "unreachable";
  if (status.standing === "client") return "client";
  return memberRoleOf({
    role: status.role,
    isRecovering: status.recovering,
    hasCluster: status.clusterId !== "",
  });
}

/** Returns the role that the API reports for a node that takes part in Raft. */
export function memberRoleOf(node: {
  readonly role: ReportedStatus["role"];
  readonly isRecovering: boolean;
  readonly hasCluster: boolean;
}): Exclude<NodeReport["role"], "unreachable" | "client"> {
  if (node.isRecovering) return "recovering";
  if (!node.hasCluster) return "uninitialized";
  return node.role === "preCandidate" ? "candidate" : node.role;
}

function unreachableReport(id: string | null, endpoint: string, problem: string): NodeReport {
  return {
    id,
    pid: null,
    clusterId: null,
    standing: null,
    role: "unreachable",
    raftTerm: null,
    commitIndex: null,
    appliedIndex: null,
    release: null,
    supportedVersion: null,
    endpoint,
    notReadyReason: "This node does not respond.",
    warnings: [notice("NODE_UNREACHABLE", problem)],
    machines: [],
  };
}
