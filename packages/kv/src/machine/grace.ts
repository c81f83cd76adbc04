/**
 * The time in which a store that was made of another one grants nothing: whoever held a lease of the old one may
 * believe in it for a time to live after its last renewal, which no member of the new cluster has seen (NFSv4 has the
 * same for a server that lost its state: RFC 8881, §8.4.2.1). Bidders wait in queues meanwhile, and are granted when it
 * is over.
 *
 * The machine knows no time: leaders count the period, record what is left of it, and end it with a command.
 */
import { type CommandResult, defaultSessionTtlMs } from "@quorate/client/protocol";
import type { Change } from "./change.ts";
import type { StoreState } from "./storeState.ts";

/**
 * The longest finite time to live of its sessions. Those that were opened after it was saved are not in it: they are
 * taken to have had the default at least.
 */
export function graceNeeded(state: StoreState): number {
  let longestMs = Math.max(defaultSessionTtlMs, state.graceMs);
  for (const { ttlMs } of state.sessions.values()) {
    if (ttlMs < Number.POSITIVE_INFINITY) longestMs = Math.max(longestMs, ttlMs);
  }
  return longestMs;
}

/** Starts the grace period of a restored store. If `forMs` is 0, there is none. */
export function beginGrace(state: StoreState, forMs: number): void {
  state.graceMs = forMs;
}

/** Shortens the grace period to what the leader of `term` has not yet counted. */
export function markGrace(change: Change, term: number, remainingMs: number): void {
  if (term === change.term) change.state.graceMs = Math.min(change.state.graceMs, remainingMs);
}

/** Applies only in the term of the leader that proposed it. */
export function endGrace(change: Change, office: number): void {
  if (office === change.term) grantAtOnce(change);
}

/** An administrator knows that nobody believes in a lease of the old store any more. */
export function grantAtOnce(change: Change): CommandResult {
  const { graceMs } = change.state;
  // The leader grants the leases in batches, because thousands of grants in one entry would stall every node.
  change.state.graceMs = 0;
  return { kind: "gracePeriod", forMs: graceMs };
}

/** For people; undefined where leases are granted. */
export function graceNotice({ graceMs }: StoreState): string | undefined {
  if (graceMs === 0) return undefined;
  return (
    `No lease is granted for up to ${graceMs} ms more: the store was made of another cluster's, ` +
    "whose holders may believe in their leases until then. Whoever asks for one waits in its queue."
  );
}
