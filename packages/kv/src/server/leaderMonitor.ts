/**
 * A node without a leader receives no changes. To a waiting client, this looks the same as an idle store. After a few
 * seconds without a leader, the node therefore ends all watches and all requests that wait for a lease to change.
 */
import { QuorateError } from "@quorate/base";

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
