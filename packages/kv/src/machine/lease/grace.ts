/**
 * A restored cluster grants no leases during a grace period. The new cluster does not see renewals in the old cluster,
 * and a holder considers its lease valid for one TTL after each renewal. NFSv4 uses a similar grace period after a
 * server loses its state (RFC 8881, §8.4.2.1). Requests for leases are queued until the period ends.
 *
 * The state machine has no clock. Leaders measure the period and record the remaining time. When no time remains, the
 * leader ends the period with a command.
 */
import type { Notice } from "@quorate/base/pure";
import { type CommandResult, defaultSessionTtlMs, warningOf } from "@quorate/protocol";
import type { ApplyContext, StoreState } from "../state/store.ts";

/**
 * Returns the longest finite session TTL. The result is at least the default TTL, to cover sessions that were opened
 * after the state was saved. Aliased sessions, which implement etcd leases, are ignored because they cannot hold
 * Quorate leases.
 */
export function requiredGraceMs(state: StoreState): number {
  let longestMs = Math.max(defaultSessionTtlMs, state.graceMs);
  for (const { ttlMs, alias } of state.sessions.values()) {
    if (alias === undefined && ttlMs < Infinity) longestMs = Math.max(longestMs, ttlMs);
  }
  return longestMs;
}

/** Starts the grace period of a restored store. If `forMs` is 0, there is no grace period. */
export function beginGrace(state: StoreState, forMs: number): void {
  state.graceMs = forMs;
}

/** Records the time left in the grace period. `term` is the Raft term of the leader that measured it. */
export function recordGrace(context: ApplyContext, term: number, remainingMs: number): void {
  if (term === context.term) context.state.graceMs = Math.min(context.state.graceMs, remainingMs);
}

/** Ends the grace period. The command applies only in the Raft term in which it was proposed. */
export function endGrace(context: ApplyContext, leaderTerm: number): void {
  if (leaderTerm === context.term) skipGracePeriod(context);
}

/**
 * Ends the grace period early. The administrator must first make sure that no holder from the old cluster is still
 * active.
 */
export function skipGracePeriod(context: ApplyContext): CommandResult {
  const { graceMs } = context.state;
  // Do not grant leases to the waiters here. The leader grants them later in batches, because thousands of grants in
  // one entry would stall every node.
  context.state.graceMs = 0;
  return { kind: "gracePeriod", forMs: graceMs };
}

/** Returns a status warning during the grace period. */
export function graceWarning({ graceMs }: StoreState): Notice | undefined {
  return graceMs === 0 ? undefined : warningOf({ code: "GRACE_PERIOD", graceMs });
}
