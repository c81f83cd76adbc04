/** Advances the commit index, which never decreases while the node runs and never passes the end of the log. */
import { invariant } from "@quorate/base/pure";
import { cachedBytes, configurationOf, termAt } from "../log.ts";
import { reachedByQuorum } from "../quorum.ts";
import type { LeaderState, RaftState } from "../state.ts";
import { asIndex, type Index, type MemberId } from "../types.ts";

/**
 * Commits the highest index that is durable on a quorum, if the entry at that index has the current term. Entries of
 * older terms are only committed indirectly (§5.4.2, Figure 8). Like a follower's copy, the leader's own copy of an
 * entry counts only once it is durable.
 */
export function advanceCommitIndex(state: RaftState, leaderState: LeaderState): void {
  const matchOf = (id: MemberId): number =>
    id === state.options.self ? state.disk.durableIndex : (leaderState.peers.get(id)?.match ?? 0);
  const index = asIndex(reachedByQuorum(configurationOf(state.log), matchOf));
  if (index <= state.commitIndex || termAt(state.log, index) !== state.currentTerm) return;
  releaseUncommitted(state, leaderState, index);
  commitUpTo(state, index);
}

function releaseUncommitted(state: RaftState, leaderState: LeaderState, index: Index): void {
  const from = asIndex(Math.max(state.commitIndex, leaderState.noopIndex) + 1);
  const bytes = cachedBytes(state.log, from, index);
  invariant(bytes !== undefined, "uncommitted entries stay in memory", { from, index });
  leaderState.uncommittedBytes -= bytes;
}

export function commitUpTo(state: RaftState, index: Index): void {
  if (index <= state.commitIndex) return;
  invariant(index <= state.log.lastIndex, "the commit index is within the log", {
    index,
    lastIndex: state.log.lastIndex,
  });
  state.commitIndex = index;
}
