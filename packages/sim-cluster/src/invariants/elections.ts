import { asIndex, type RaftState, termAt } from "@quorate/raft";
import type { History, MemberHistory } from "./history.ts";
import { checkElected } from "./membership.ts";

/** Checks the election and leader invariants after each step of a member. */
export function checkRole(history: History, member: MemberHistory, state: RaftState): void {
  if (state.currentTerm < member.seenTerm) {
    history.fail(
      "terms only rise",
      `${member.member} lowered its term from ${member.seenTerm} to ${state.currentTerm}`,
    );
  }
  member.seenTerm = state.currentTerm;
  if (state.role === "preCandidate" && state.election.isEarly) history.probe("fast failover");
  if (state.role !== "leader") {
    member.leadsTerm = -1;
    return;
  }
  if (member.leadsTerm !== state.currentTerm) becameLeader(history, member, state);
  else checkAppendOnly(history, member, state);
  member.leaderLastIndex = state.log.lastIndex;
  member.leaderLastTerm = termAt(state.log, state.log.lastIndex);
}

/** Election safety: each term has at most one leader over the whole run. */
export function checkLeader(history: History, member: MemberHistory, term: number): void {
  const known = history.leaders.get(term);
  if (known === undefined) history.leaders.set(term, member.member);
  else if (known !== member.member) {
    history.fail("election safety", `${member.member} and ${known} are both leaders of term ${term}`);
  }
}

function becameLeader(history: History, member: MemberHistory, state: RaftState): void {
  const term = state.currentTerm;
  if (member.leadsTerm === -1) history.probe("leader elected");
  member.leadsTerm = term;
  member.matches.clear();
  checkLeader(history, member, term);
  checkOwnVote(history, member, term);
  checkCompleteness(history, member, state);
  checkElected(history, member, state);
}

/** A candidate may request votes before its own vote is durable, but must not lead until that vote is durable. */
function checkOwnVote(history: History, member: MemberHistory, term: number): void {
  history.require(
    member.term === term && member.vote === member.member,
    "persisted before sent",
    () => `${member.member} leads term ${term}, but its disk holds term ${member.term}, vote ${member.vote}`,
  );
}

/**
 * Leader completeness: a leader has every entry that was committed in an earlier term. What matters is the term in
 * which the entry was committed, not the term in which it was created. A stale leader may lack an old entry that was
 * committed in a newer term. CCF's published specification once stated this property incorrectly (CCF#7968).
 */
function checkCompleteness(history: History, member: MemberHistory, state: RaftState): void {
  let upTo = 0;
  for (const [commitTerm, index] of history.committedIn) {
    if (commitTerm < state.currentTerm) upTo = Math.max(upTo, index);
  }
  const committed = history.committed[upTo - 1];
  // Compacted entries are committed and covered by the snapshot.
  if (committed === undefined || upTo < state.log.lastIncluded.index) return;
  const term = termAt(state.log, asIndex(upTo));
  if (term === committed.term) return;
  const held = term === undefined ? "no entry" : `an entry of term ${term}`;
  history.fail(
    "leader completeness",
    `${member.member} leads term ${state.currentTerm} with ${held} at ${upTo}, but an entry of term ${committed.term} ` +
      `was committed there in term ${committed.commitTerm}`,
  );
}

/** A leader never overwrites or deletes an entry of its own log. */
function checkAppendOnly(history: History, member: MemberHistory, state: RaftState): void {
  const { leaderLastIndex } = member;
  if (leaderLastIndex < state.log.lastIncluded.index) return; // already compacted
  const isKept =
    state.log.lastIndex >= leaderLastIndex &&
    termAt(state.log, asIndex(leaderLastIndex)) === member.leaderLastTerm;
  if (isKept) return;
  history.fail(
    "leader appends only",
    `${member.member}, leader of term ${member.leadsTerm}, changed its log at or before ${leaderLastIndex}`,
  );
}

/** A member votes at most once per term, across crashes and role changes. */
export function checkVote(
  history: History,
  member: MemberHistory,
  term: number,
  vote: string | undefined,
): void {
  const earlier = member.votes.get(term);
  if (vote === earlier) return;
  if (earlier === undefined) member.votes.set(term, vote as MemberHistory["member"]);
  else if (vote === undefined) {
    history.fail(
      "one vote per term",
      `${member.member} forgot in term ${term} that it had voted for ${earlier}`,
    );
  } else {
    history.fail(
      "one vote per term",
      `${member.member} voted for both ${earlier} and ${vote} in term ${term}`,
    );
  }
}
