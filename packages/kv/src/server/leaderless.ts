/**
 * A node without a leader receives no changes, which a waiting client cannot distinguish from an idle store.
 * So the node ends watches and lease waits after a few seconds without a leader.
 */
import { QuorateError } from "@quorate/raft";

export const leaderLookMs = 1_000;

const maxLeaderlessLooks = 3;

export class Leaderless {
  readonly #hasLeader: () => boolean;
  #looks = 0;

  constructor(hasLeader: () => boolean) {
    this.#hasLeader = hasLeader;
  }

  /** Performs one check. Returns true if too many consecutive checks have found no leader. */
  isForLong(): boolean {
    this.#looks = this.#hasLeader() ? 0 : this.#looks + 1;
    return this.#looks >= maxLeaderlessLooks;
  }
}

export function leaderlessError(): QuorateError {
  const sentence = "This node has had no leader for several seconds and receives no changes. Try another node.";
  return new QuorateError("UNAVAILABLE", sentence, { retryable: true });
}
