/**
 * The actions of the published specification. Each returns the next state, or undefined if it is not enabled.
 *
 * If the specification allows a choice, the action follows `goal`, the state that the core reached.
 */
import type { AppendRequest, MemberId, Message } from "@quorate/raft";
import { type AbstractNode, entryText, termOfText } from "./abstractState.ts";

export interface Context {
  readonly self: MemberId;
  readonly voters: readonly MemberId[];
  /** Undefined for a step that no message caused. */
  readonly from: MemberId | undefined;
  readonly message: Message | undefined;
  /** The last known log of the leader of the message's term. */
  readonly leaderLog: readonly string[];
}

export type Action = (node: AbstractNode, goal: AbstractNode, context: Context) => AbstractNode | undefined;

function isQuorum(count: number, { voters }: Context): boolean {
  return count * 2 > voters.length;
}

const timeout: Action = (node, _, { self }) =>
  node.role === "leader"
    ? undefined
    : {
        ...node,
        role: "candidate",
        term: (node.term + 1) as AbstractNode["term"],
        votedFor: self,
        votes: [],
        matches: {},
      };

/** A candidate's own vote counts once it is durable, without a message. */
const countOwnVote: Action = (node, _, { self, message }) =>
  node.role === "candidate" && message === undefined && !node.votes.includes(self)
    ? { ...node, votes: [...node.votes, self] }
    : undefined;

const becomeLeader: Action = (node, _, context) => {
  if (node.role !== "candidate" || !isQuorum(node.votes.length, context)) return undefined;
  const matches: Record<MemberId, number> = {};
  for (const id of context.voters) if (id !== context.self) matches[id] = 0;
  return { ...node, role: "leader", votes: [], matches };
};

/** The no-op of a new term is treated as a client request. */
const clientRequest: Action = (node, goal) => {
  const entry = goal.log[node.log.length];
  if (node.role !== "leader" || entry === undefined || termOfText(entry) !== node.term) return undefined;
  return { ...node, log: [...node.log, entry] };
};

/** Commits the quorum's highest index if that entry has the current term. The leader's copy counts once durable. */
const advanceCommitIndex: Action = (node, goal, context) => {
  if (node.role !== "leader") return undefined;
  const held = (index: number): number =>
    [goal.durable, ...Object.values(node.matches)].filter((match) => match >= index).length;
  let index = node.log.length;
  while (index > node.commitIndex && !isQuorum(held(index), context)) index -= 1;
  if (index <= node.commitIndex || termOfText(node.log[index - 1]) !== node.term) return undefined;
  return { ...node, commitIndex: index };
};

/** The proposed term of a pre-vote is not adopted. */
const updateTerm: Action = (node, _, { message }) => {
  if (message === undefined || message.term <= node.term || message.kind === "preVoteRequest") {
    return undefined;
  }
  if (message.kind === "preVoteResponse" && message.granted) return undefined;
  return { ...node, term: message.term, role: "follower", votedFor: undefined, votes: [], matches: {} };
};

const handleRequestVoteRequest: Action = (node, _, { message, from }) => {
  if (message?.kind !== "voteRequest" || message.term !== node.term) return undefined;
  const ownTerm = termOfText(node.log.at(-1));
  const isUpToDate =
    message.lastTerm > ownTerm || (message.lastTerm === ownTerm && message.lastIndex >= node.log.length);
  const isFree = node.votedFor === undefined || node.votedFor === from;
  return isUpToDate && isFree ? { ...node, votedFor: from } : undefined;
};

const handleRequestVoteResponse: Action = (node, _, { message, from }) => {
  if (message?.kind !== "voteResponse" || message.term !== node.term || from === undefined) return undefined;
  if (node.role !== "candidate" || !message.granted || node.votes.includes(from)) return undefined;
  return { ...node, votes: [...node.votes, from] };
};

/** A candidate steps down for the leader of its term. A heartbeat counts as an empty append. */
const returnToFollower: Action = (node, _, { message }) => {
  const isAppend = message?.kind === "appendRequest" || message?.kind === "heartbeat";
  if (!isAppend || message.term !== node.term || node.role !== "candidate") return undefined;
  return { ...node, role: "follower", votes: [] };
};

function isLogOk(node: AbstractNode, { prevIndex, prevTerm }: AppendRequest): boolean {
  if (prevIndex === 0 || prevIndex < node.commitIndex) return true;
  return prevIndex <= node.log.length && termOfText(node.log[prevIndex - 1]) === prevTerm;
}

/** Truncates at the first conflict and appends the missing entries. */
const handleAppendEntriesRequest: Action = (node, _, { message }) => {
  if (message?.kind !== "appendRequest" || message.term !== node.term || node.role !== "follower") {
    return undefined;
  }
  if (!isLogOk(node, message)) return undefined;
  const { prevIndex, entries } = message;
  const conflict = entries.findIndex(
    (entry, at) => termOfText(node.log[prevIndex + at]) !== (entry.term as number),
  );
  if (conflict < 0 || prevIndex + conflict < node.commitIndex) return undefined;
  const kept = node.log.slice(0, prevIndex + conflict);
  return { ...node, log: [...kept, ...entries.slice(conflict).map(entryText)] };
};

/** Commits up to the message's commit index, but only entries that match the leader's log. */
const learnCommitIndex: Action = (node, goal, { message, leaderLog }) => {
  const { commitIndex } = goal;
  if (node.role !== "follower" || message?.term !== node.term || commitIndex <= node.commitIndex) {
    return undefined;
  }
  if (message.kind === "appendRequest") {
    const verified = message.prevIndex + message.entries.length;
    if (!isLogOk(node, message) || commitIndex > Math.min(message.commitIndex, verified)) return undefined;
  } else if (message.kind === "heartbeat") {
    if (commitIndex > message.commitIndex) return undefined;
  } else return undefined;
  for (let at = 0; at < commitIndex; at += 1) if (node.log[at] !== leaderLog[at]) return undefined;
  return { ...node, commitIndex };
};

/** A rejection may start a new epoch, which resets the match index. */
const handleAppendEntriesResponse: Action = (node, goal, { message, from }) => {
  if (message?.kind !== "appendResponse" || message.term !== node.term || node.role !== "leader") {
    return undefined;
  }
  const before = from === undefined ? undefined : node.matches[from];
  const after = from === undefined ? undefined : goal.matches[from];
  if (from === undefined || before === undefined || after === undefined || before === after) return undefined;
  const { result } = message;
  const isLegal =
    result.kind === "matched" ? after > before && after === (result.matchIndex as number) : after === 0;
  return isLegal ? { ...node, matches: { ...node.matches, [from]: after } } : undefined;
};

/**
 * Not in the published specification: a leader without a quorum or a losing candidate steps down. This only
 * restricts its behaviour, so it is safe.
 */
const giveUp: Action = (node) =>
  node.role === "follower" ? undefined : { ...node, role: "follower", votes: [], matches: {} };

export const actions: Readonly<Record<string, Action>> = {
  Timeout: timeout,
  CountOwnVote: countOwnVote,
  BecomeLeader: becomeLeader,
  ClientRequest: clientRequest,
  AdvanceCommitIndex: advanceCommitIndex,
  UpdateTerm: updateTerm,
  HandleRequestVoteRequest: handleRequestVoteRequest,
  HandleRequestVoteResponse: handleRequestVoteResponse,
  ReturnToFollower: returnToFollower,
  HandleAppendEntriesRequest: handleAppendEntriesRequest,
  LearnCommitIndex: learnCommitIndex,
  HandleAppendEntriesResponse: handleAppendEntriesResponse,
  GiveUp: giveUp,
};
