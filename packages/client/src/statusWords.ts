import type { ReportedStatus } from "./protocol/index.ts";

export function formatStatus(status: ReportedStatus): string {
  const { role, term, leader, lifecycle } = status;
  const warning = status.warnings.at(-1);
  const why = warning === undefined ? "" : ` (${warning})`;
  if (lifecycle === "uninitialized") return `the cluster is not bootstrapped yet${why}`;
  if (lifecycle === "metadataLost" || status.recovering)
    return `the node is recovering and cannot vote${why}`;
  if (lifecycle === "closed") return "shutting down";
  if (role === "leader") return `leader in term ${term}`;
  if (leader === "") return `no known leader in term ${term}`;
  return `follower of ${leader} in term ${term}`;
}
