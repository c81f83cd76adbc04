/**
 * A node without a leader receives no changes, which a waiting client cannot distinguish from an idle store.
 * So the node ends watches and lease waits after a few seconds without a leader.
 */
import { QuorateError } from "@quorate/raft";

export const leaderCheckMs = 1_000;

const maxLeaderlessChecks = 3;

export class LeaderMonitor {
  readonly #hasLeader: () => boolean;
  #checks = 0;

  constructor(hasLeader: () => boolean) {
    this.#hasLeader = hasLeader;
  }

  /** Performs one check. Returns true if too many consecutive checks have found no leader. */
  hasTimedOut(): boolean {
    this.#checks = this.#hasLeader() ? 0 : this.#checks + 1;
    return this.#checks >= maxLeaderlessChecks;
  }
}

export function leaderlessError(): QuorateError {
  const message =
    "This node has had no leader for several seconds and receives no changes. Try another node.";
  return new QuorateError("UNAVAILABLE", message, { retryable: true });
}
