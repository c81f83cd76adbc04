import type { ReportedStatus } from "./protocol/index.ts";

export function leads(status: ReportedStatus): boolean {
  return status.role === "leader" && mayLead(status);
}

function mayLead({ standing, mute }: ReportedStatus): boolean {
  return standing === "born" && !mute;
}

/**
 * Returns the node that is furthest along in an election, if any. If it wins, it appends the writes that it
 * has buffered together with the first entry of its term.
 */
export function nearest<Answer extends { readonly status: ReportedStatus }>(
  answers: readonly Answer[],
): Answer | undefined {
  const able = answers.filter(({ status }) => mayLead(status));
  return (
    able.find(({ status }) => status.role === "candidate") ??
    able.find(({ status }) => status.role === "preCandidate")
  );
}
