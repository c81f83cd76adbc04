/** Interprets the status that a node reports, for the choice of a leader and for error messages. */
import type { WarningCode } from "@quorate/base";
import type { ReportedStatus } from "@quorate/protocol";

export function leads(status: ReportedStatus): boolean {
  return status.role === "leader" && mayLead(status);
}

function mayLead({ standing, clusterId, recovering }: ReportedStatus): boolean {
  return clusterId !== "" && standing !== "closed" && !recovering;
}

/**
 * Returns the node that is furthest along in an election, if any. If that node wins, it appends its buffered
 * writes in the same batch as the first entry of its term.
 */
export function likelySuccessor<SuccessBody extends { readonly status: ReportedStatus }>(
  responses: readonly SuccessBody[],
): SuccessBody | undefined {
  const able = responses.filter(({ status }) => mayLead(status));
  return (
    able.find(({ status }) => status.role === "candidate") ??
    able.find(({ status }) => status.role === "preCandidate")
  );
}

/** The warnings that can explain why a node does not serve. Another would read as a false cause. */
const outageCodes: readonly WarningCode[] = [
  "JOINING",
  "BOOTSTRAP_REJECTED",
  "NOT_MEMBER",
  "REMOVED",
  "RECOVERING",
  "ROLLED_BACK",
  "QUORUM_LOST",
  "OTHER_CLUSTER",
  "REFUSED_BY_PEER",
  "PEER_OUTDATED",
  "LINK_BROKEN",
  "ELECTION_TIMEOUT_SHORT",
  "ELECTIONS_REPEATING",
  "DISK_STALLED",
];

/** Summarizes a node's status for error messages. */
export function formatStatus(status: ReportedStatus, omitsWarnings = false): string {
  const { role, term, leader, standing } = status;
  const warning = status.warnings.findLast(({ code }) => outageCodes.includes(code))?.message;
  const why = warning === undefined || omitsWarnings ? "" : ` (${warning})`;
  if (standing === "closed") return "shutting down";
  if (standing === "client") return "not a member";
  if (status.recovering) return `the node is recovering and cannot vote${why}`;
  if (status.clusterId === "") return `the cluster is not bootstrapped yet${why}`;
  if (role === "leader") return `leader in term ${term}`;
  if (leader === "") return `no known leader in term ${term}${why}`;
  return `follower of ${leader} in term ${term}`;
}
