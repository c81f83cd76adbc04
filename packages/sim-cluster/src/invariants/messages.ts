/**
 * Checks that a message is sent only after the state on which it depends is durable.
 *
 * A leader may send entries before it has synced them to its own disk. Only pre-vote messages and vote requests may
 * carry a term that is not durable yet.
 */
import { asIndex, cachedEntries, type MemberId, type Message, type PeerMessage, termAt } from "@quorate/raft";
import { checkLeader, checkVote } from "./elections.ts";
import { type ChainLink, type History, linkAt, type MemberHistory } from "./history.ts";

export function checkSending(
  history: History,
  member: MemberHistory,
  to: MemberId,
  message: PeerMessage,
): void {
  member.sent += 1;
  switch (message.kind) {
    case "bootstrapPrepare":
    case "bootstrapPromise":
    case "bootstrapReject":
    case "bootstrapCommit":
    case "bootstrapAck":
    case "diskReport":
      return;
    case "preVoteRequest":
      history.probe("pre-vote");
      checkTerm(history, member, message.term - 1, message);
      return;
    case "preVoteResponse":
      if (!message.granted) checkTerm(history, member, message.term, message);
      return;
    case "voteRequest":
      checkInitialized(history, member, message);
      checkCandidacy(history, member, message);
      return;
    default:
      checkTerm(history, member, message.term, message);
      checkInitialized(history, member, message);
      member.maxTermSent = Math.max(member.maxTermSent, message.term);
  }
  switch (message.kind) {
    case "voteResponse":
      if (message.granted) checkGrant(history, member, message.term, to);
      return;
    case "appendRequest":
      checkLeader(history, member, message.term);
      checkEntries(history, member, message);
      return;
    case "snapshotChunk":
      checkLeader(history, member, message.term);
      probeResumed(history, member, to, message);
      return;
    case "heartbeat":
      checkLeader(history, member, message.term);
      checkHeartbeat(history, member, to, message);
      return;
    case "appendResponse":
      if (message.result.kind === "matched") {
        checkAck(history, member, message.term, message.result.matchIndex);
      } else if (isCurrentEpoch(member, to, message.epoch)) member.rejections += 1;
      return;
    default:
      return;
  }
}

/** An upload was resumed if its first content chunk starts at a nonzero offset. */
function probeResumed(
  history: History,
  member: MemberHistory,
  to: MemberId,
  { term, epoch, header, offset, data }: Extract<Message, { kind: "snapshotChunk" }>,
): void {
  if (data.length === 0) return;
  const upload = `${term} ${epoch} ${header.lastIncluded.index}`;
  if (member.chunks.get(to) === upload) return;
  member.chunks.set(to, upload);
  if (offset > 0) history.probe("snapshot upload resumed");
}

function checkInitialized(history: History, member: MemberHistory, message: Message): void {
  if (member.isInitialized) return;
  history.fail(
    "identity",
    `${member.member} sends a ${message.kind} of term ${message.term} before it is a member`,
  );
}

/** A heartbeat has no log consistency check, so its commit index must not exceed the follower's match index. */
function checkHeartbeat(
  history: History,
  member: MemberHistory,
  to: MemberId,
  message: Extract<Message, { kind: "heartbeat" }>,
): void {
  const peer = member.state?.leaderState?.peers.get(to);
  if (peer === undefined || peer.epoch !== message.epoch || message.commitIndex <= peer.match) return;
  history.fail(
    "follower commit bound",
    `${member.member} sends a heartbeat to ${to} with commit index ${message.commitIndex}, ` +
      `above match index ${peer.match}`,
  );
}

function checkTerm(history: History, member: MemberHistory, term: number, message: Message): void {
  if (member.term >= term) return;
  history.fail(
    "persisted before sent",
    `${member.member} sends a ${message.kind} of term ${term}, but its disk is in term ${member.term}`,
  );
}

/**
 * A candidate's own vote need not be durable yet. The last entry named in its vote request must be durable. The
 * candidate must not have voted for another node in this term.
 */
function checkCandidacy(
  history: History,
  member: MemberHistory,
  { term, lastIndex, lastTerm }: Extract<Message, { kind: "voteRequest" }>,
): void {
  const earlier = member.votes.get(term);
  history.require(
    member.term <= term && (earlier === undefined || earlier === member.member),
    "one vote per term",
    () =>
      `${member.member} requests votes in term ${term}, but its disk holds term ${member.term}, vote ${earlier}`,
  );
  const claimed = linkAt(member.log, lastIndex);
  history.require(
    claimed !== undefined && claimed.term === lastTerm,
    "persisted before sent",
    () =>
      `${member.member} requests votes in term ${term} with last entry ${lastIndex} of term ${lastTerm}, ` +
      `but its disk has ${member.log.length} entries and term ${claimed?.term} at that index`,
  );
  history.require(
    member.recoveryTarget === undefined || member.state?.recoveryTarget === undefined,
    "recovering members do not vote",
    () => `${member.member} requests votes in term ${term} while it is recovering`,
  );
}

function checkGrant(history: History, member: MemberHistory, term: number, candidate: MemberId): void {
  checkVote(history, member, term, candidate);
  const isDurable = member.term > term || (member.term === term && member.vote === candidate);
  history.require(
    isDurable,
    "persisted before sent",
    () =>
      `${member.member} grants its vote in term ${term}, but its disk holds term ${member.term}, vote ${member.vote}`,
  );
  history.require(
    member.recoveryTarget === undefined || member.state?.recoveryTarget === undefined,
    "recovering members do not vote",
    () => `${member.member} grants its vote in term ${term} while it is recovering`,
  );
}

/** Returns false for a response to a request from an earlier term or epoch. */
function isCurrentEpoch({ state }: MemberHistory, to: MemberId, epoch: number): boolean {
  return state?.leader === to && state.followerState.epoch === epoch;
}

/** Acknowledged entries must be durable and must match the leader's log. */
function checkAck(history: History, member: MemberHistory, term: number, match: number): void {
  const own = linkAt(member.log, match);
  if (own === undefined) {
    history.fail(
      "persisted before sent",
      `${member.member} acknowledges ${match} entries in term ${term}, but its disk has only ${member.log.length}`,
    );
    return;
  }
  const leader = history.leaders.get(term);
  const leaderState = leader === undefined ? undefined : history.of(leader).state;
  if (leaderState === undefined || leaderState.currentTerm !== term || leaderState.role !== "leader") return;
  if (match < leaderState.log.lastIncluded.index) return;
  const theirs = termAt(leaderState.log, asIndex(match));
  if (theirs === own.term) return;
  history.fail(
    "log matching",
    `${member.member} acknowledges entry ${match} in term ${term}, but the entry has term ${own.term} in its log ` +
      `and term ${theirs} in the leader's log`,
  );
}

/**
 * Records entries that the leader has not yet sent or written. The `prevIndex` of the leader's first append to a new
 * member can refer to such an entry.
 */
function recordUnsent(
  history: History,
  member: MemberHistory,
  index: number,
  term: number,
): ChainLink | undefined {
  const { state } = member;
  if (state?.role !== "leader" || termAt(state.log, asIndex(index)) !== term) return undefined;
  let from = index;
  const linkBefore = (): ChainLink | undefined => {
    const before = termAt(state.log, asIndex(from - 1));
    return before === undefined ? undefined : history.link(from - 1, before);
  };
  while (from > 0 && linkBefore() === undefined) from -= 1;
  let link = linkBefore();
  const entries = cachedEntries(state, asIndex(from), asIndex(index), Infinity) ?? [];
  for (const entry of entries) {
    if (link !== undefined) link = history.recordEntry(link, entry, member.member, "leads");
  }
  return link?.index === index ? link : undefined;
}

function checkEntries(
  history: History,
  member: MemberHistory,
  message: Extract<Message, { kind: "appendRequest" }>,
): void {
  const { prevIndex, prevTerm, entries } = message;
  if (entries.length === 0) return;
  const before = history.link(prevIndex, prevTerm) ?? recordUnsent(history, member, prevIndex, prevTerm);
  if (before === undefined) {
    history.fail(
      "log matching",
      `${member.member} sends entries after entry ${prevIndex} of term ${prevTerm}, which never existed`,
    );
    return;
  }
  let link: ChainLink = before;
  for (const entry of entries) link = history.recordEntry(link, entry, member.member, "sends entries");
}
