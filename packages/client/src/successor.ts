import type { ReportedStatus } from "./protocol/index.ts";

export function leads(status: ReportedStatus): boolean {
  return status.role === "leader" && mayLead(status);
}

function mayLead({ lifecycle, recovering }: ReportedStatus): boolean {
  return lifecycle === "initialized" && !recovering;
}

/**
 * Returns the node that is furthest along in an election, if any. If it wins, it appends the writes that it
 * has buffered together with the first entry of its term.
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
