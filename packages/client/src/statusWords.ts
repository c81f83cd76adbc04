import type { ReportedStatus } from "./protocol/index.ts";

export function saidIn(status: ReportedStatus): string {
  const { role, term, leader, standing } = status;
  const complaint = status.complaints.at(-1);
  const why = complaint === undefined ? "" : ` (${complaint})`;
  if (standing === "unborn") return `the cluster is not bootstrapped yet${why}`;
  if (standing === "lost" || status.mute) return `the node is recovering and cannot vote${why}`;
  if (standing === "closed") return "shutting down";
  if (role === "leader") return `leader in term ${term}`;
  if (leader === "") return `no known leader in term ${term}`;
  return `follower of ${leader} in term ${term}`;
}
