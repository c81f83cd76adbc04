/**
 * Coverage probes for the Raft core. They show which rare states a simulation reached, and never fail a run.
 *
 * Probes run before the checks of a step, while the history still has the member's previous state. Because probes run
 * on every step, they must be cheap: a few comparisons in the common case.
 */
import {
  asIndex,
  configurationOf,
  type Event,
  isPending,
  isVoter,
  lastTerm,
  type Message,
  newestConfiguration,
  type RaftState,
  reachedByQuorum,
  type SnapshotProgress,
  termAt,
} from "@quorate/raft";
import type { History, MemberHistory } from "./history.ts";

export function probeStep(history: History, member: MemberHistory, state: RaftState, event: Event): void {
  if (state.role !== member.seenRole) {
    probeRole(history, member, state, event);
    member.seenRole = state.role;
  }
  if (event.kind === "snapshotInstalled") history.probe("snapshot installed");
  if (event.kind !== "received") return;
  const { message } = event;
  if (message.kind === "snapshotChunk") probeChunk(history, state, message);
  else if (message.kind === "voteRequest") probeVoteRequest(history, state, event.from, message);
  else if (message.kind === "appendResponse" && state.leaderState !== undefined) {
    if (message.result.kind === "rejected") history.probe("append rejection received");
    else if (state.commitIndex < state.leaderState.noopIndex) probeFigure8(history, state);
  }
}

export function probeUpload(history: History, member: MemberHistory, kind: SnapshotProgress["kind"]): void {
  if (kind === "started") member.uploads += 1;
  history.probe(uploadProbes[kind]);
}

const uploadProbes: Readonly<Record<SnapshotProgress["kind"], string>> = {
  started: "snapshot upload begun",
  sent: "snapshot sent",
  superseded: "snapshot no longer needed",
  aborted: "snapshot upload aborted",
};

function probeChunk(
  history: History,
  state: RaftState,
  { header, term }: Extract<Message, { kind: "snapshotChunk" }>,
): void {
  const { lastIncluded } = header;
  if (term < state.currentTerm) history.probe("snapshot of an older leader refused");
  else if (state.snapshots.incoming === undefined && state.log.lastIndex >= lastIncluded.index) {
    history.probe("snapshot ignored: the log has it");
    if (state.log.lastIndex > lastIncluded.index) history.probe("log suffix kept after a snapshot");
  } else if (isPending(state.snapshots.incoming)) history.probe("chunk received during a snapshot install");
}

/** `seenRole` and `seenTerm` still hold the values from before the step. */
function probeRole(history: History, member: MemberHistory, state: RaftState, event: Event): void {
  const isSameTerm = state.currentTerm === member.seenTerm;
  const from = event.kind === "received" ? event.message.kind : event.kind;
  switch (member.seenRole) {
    case "leader":
      if (isSameTerm && isRemoved(state)) history.probe("leader removed itself");
      else if (isSameTerm && from === "tick") history.probe("leader deposed by check-quorum");
      if (!isSameTerm) history.probe("leader deposed by a higher term");
      if (!isSameTerm && (from === "appendResponse" || from === "heartbeatResponse")) {
        history.probe("stale leader saw a higher term in a response");
      }
      if (!history.committedIn.has(member.seenTerm)) history.probe("leader deposed before it committed");
      return;
    case "candidate":
      if (from === "tick") probeNoWinner(history, member);
      if (isSameTerm && from === "voteResponse" && state.role === "follower") history.probe("election lost");
      if (isSameTerm && (from === "appendRequest" || from === "heartbeat")) {
        history.probe("candidate found a leader");
      }
      return;
    case "preCandidate":
      if (isSameTerm && from === "preVoteResponse" && state.role === "follower") {
        history.probe("pre-vote lost");
      }
      return;
    default:
      return;
  }
}

function isRemoved({ log, commitIndex, options }: RaftState): boolean {
  const { index, configuration } = newestConfiguration(log);
  return index <= commitIndex && !isVoter(configuration, options.self);
}

/** Called when a candidate times out. The vote was split if the term had several candidates and no leader. */
function probeNoWinner(history: History, member: MemberHistory): void {
  history.probe("candidate timed out");
  const term = member.seenTerm;
  if (history.leaders.has(term)) return;
  let candidates = 0;
  for (const one of history.members.values()) if (one.votes.get(term) === one.member) candidates += 1;
  if (candidates > 1) history.probe("split vote");
}

function probeVoteRequest(
  history: History,
  state: RaftState,
  from: string,
  request: Extract<Message, { kind: "voteRequest" }>,
): void {
  if (request.term > state.currentTerm) history.probe("vote refused: a leader is active");
  else if (request.term === state.currentTerm && state.vote !== from) {
    const ownTerm = lastTerm(state.log);
    const isBehind =
      request.lastTerm < ownTerm || (request.lastTerm === ownTerm && request.lastIndex < state.log.lastIndex);
    if (isBehind) history.probe("vote refused: log not up to date");
    else if (state.vote !== undefined) history.probe("vote refused: already voted");
  }
}

/**
 * Detects an entry from an older term that is stored on a quorum but must not be committed yet (Raft paper, Figure 8).
 */
function probeFigure8(history: History, state: RaftState): void {
  const { leaderState, disk, log, commitIndex, options } = state;
  if (leaderState === undefined) return;
  const onQuorum = reachedByQuorum(configurationOf(log), (id) =>
    id === options.self ? disk.durableIndex : (leaderState.peers.get(id)?.match ?? 0),
  );
  if (onQuorum <= commitIndex) return;
  const term = termAt(log, asIndex(onQuorum));
  if (term !== undefined && term < state.currentTerm) history.probe("Figure 8: an older entry on a quorum");
}
