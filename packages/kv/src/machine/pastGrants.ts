import { type GrantEnd, maxPastGrants, maxPastGrantsPerName, type PastGrant } from "@quorate/client/protocol";
import type { Acquisition, LeaseState } from "./leaseState.ts";
import type { StoreState } from "./storeState.ts";

/** Returns whether the grant ended before its holder could finish its work. */
export function isUnclean(end: GrantEnd): boolean {
  return end === "expired" || end === "revoked" || end === "preempted" || end === "lost";
}

/**
 * Returns the lease's grant history with this grant appended. Each lease keeps its most recent grants, or
 * only this one if the store has reached `maxPastGrants`.
 */
export function appendGrantHistory(
  state: StoreState,
  { past }: LeaseState,
  { term, session, holder }: Acquisition,
  end: GrantEnd,
): readonly PastGrant[] {
  const kept = state.pastGrants < maxPastGrants ? maxPastGrantsPerName : 1;
  const next = [...past, { term, session, holder, toRevision: state.revision, end }].slice(-kept);
  state.pastGrants += next.length - past.length;
  return next;
}

export function forgetPast(state: StoreState, { past }: LeaseState): void {
  state.pastGrants -= past.length;
}
