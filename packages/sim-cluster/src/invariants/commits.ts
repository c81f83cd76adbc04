import { decodeUtf8, type EntryResult } from "@quorate/protocol";
import {
  asIndex,
  configurationOf,
  type Entry,
  type Event,
  type MemberId,
  type RaftState,
  termAt,
  votersOf,
} from "@quorate/raft";
import { hashBytes, hashText, hashValue } from "../environment/hash.ts";
import type { ChainLink, Committed, History, MemberHistory } from "./history.ts";
import { committedConfiguration, isQuorum } from "./membership.ts";

/** Checks the commit rule, commit agreement and index order after each step of a member. */
export function checkCommit(history: History, member: MemberHistory, state: RaftState, event: Event): void {
  checkOrder(history, member, state);
  if (event.kind === "received" && event.message.kind === "appendResponse") {
    checkMatch(history, member, state, event.from);
  }
  const before = member.seenCommit;
  checkKept(history, member, state);
  const after = state.commitIndex;
  if (after === before) return;
  if (after < before) {
    history.fail(
      "commit index only rises",
      `${member.member} lowered its commit index from ${before} to ${after}`,
    );
    return;
  }
  member.seenCommit = after;
  if (state.role === "leader") {
    checkCommitRule(history, member, state, after);
    probeCommit(history, state, before);
  } else checkFollowerBound(history, member, state, event);
  for (let index = before + 1; index <= after; index += 1) agree(history, member, state, index);
}

/** A member never truncates or replaces an entry at or below its commit index (CCF CommittedLogAppendOnly). */
function checkKept(history: History, member: MemberHistory, state: RaftState): void {
  const committed = history.committed[member.seenCommit - 1];
  // Skip a compacted entry, because snapshots are checked separately.
  if (committed === undefined || member.seenCommit < state.log.lastIncluded.index) return;
  const term = termAt(state.log, asIndex(member.seenCommit));
  if (term === committed.term) return;
  history.fail(
    "commit agreement",
    `${member.member} replaced committed entry ${member.seenCommit} of term ${committed.term} ` +
      `with ${term === undefined ? "nothing" : `an entry of term ${term}`}`,
  );
}

function checkOrder(history: History, member: MemberHistory, state: RaftState): void {
  const { appliedIndex, commitIndex, log, leaderState } = state;
  if (
    !(log.lastIncluded.index <= appliedIndex && appliedIndex <= commitIndex && commitIndex <= log.lastIndex)
  ) {
    history.fail(
      "index order",
      `${member.member}: compacted ${log.lastIncluded.index}, applied ${appliedIndex}, commit ${commitIndex}, ` +
        `last ${log.lastIndex}`,
    );
  }
  if (leaderState === undefined) return;
  for (const peer of leaderState.peers.values()) {
    if (peer.match < peer.next && peer.match <= log.lastIndex) continue;
    history.fail(
      "index order",
      `${member.member} has match ${peer.match}, next ${peer.next} for ${peer.id}, last ${log.lastIndex}`,
    );
  }
}

/**
 * A follower's match index never decreases within one term and replication epoch. A new epoch starts whenever the
 * leader resets its record of the follower's progress.
 */
function checkMatch(history: History, member: MemberHistory, state: RaftState, from: MemberId): void {
  const peer = state.leaderState?.peers.get(from);
  if (peer === undefined) return;
  const { epoch, match } = peer;
  const earlier = member.matches.get(from);
  if (earlier !== undefined && earlier.epoch === epoch && earlier.match > match) {
    history.fail(
      "index order",
      `${member.member} lowered the match index of ${from} from ${earlier.match} to ${match} in epoch ${epoch}`,
    );
  }
  if (earlier?.epoch !== epoch || earlier.match !== match) member.matches.set(from, { epoch, match });
}

function probeCommit(history: History, state: RaftState, before: number): void {
  const first = termAt(state.log, asIndex(before + 1));
  if (first !== undefined && first < state.currentTerm) history.probe("older entry committed indirectly");
  if (state.disk.durableIndex < state.commitIndex) {
    history.probe("committed while not yet durable on the leader");
  }
}

/**
 * A leader commits an entry only if the entry is from the current term and durable on a quorum. If the same step also
 * appends a configuration, a quorum of either the old or the new configuration is enough. The check runs right after
 * the step, because a later configuration could have a different quorum.
 */
function checkCommitRule(history: History, member: MemberHistory, state: RaftState, index: number): void {
  const leader = state.options.self;
  const term = termAt(state.log, asIndex(index));
  if (term !== state.currentTerm) {
    history.fail(
      "commit rule",
      `${leader} of term ${state.currentTerm} commits entry ${index} of term ${term} by counting replicas`,
    );
    return;
  }
  const holds = (id: MemberId): boolean => history.hasHeld(history.of(id), index, term);
  const effective = configurationOf(state.log);
  if (isQuorum(effective, holds)) return;
  const before = member.effective?.configuration;
  if (before !== undefined && before !== effective && isQuorum(before, holds)) return;
  const voters = votersOf(effective);
  const holding = voters.filter(({ id }) => holds(id));
  history.fail(
    "commit rule",
    `${leader} commits entry ${index} of term ${term}, durable on ${holding.length} of ${voters.length} voters only`,
  );
}

/**
 * A follower commits an entry only if the current message proves that the entry matches the leader's log (CCF#8172).
 */
function checkFollowerBound(history: History, member: MemberHistory, state: RaftState, event: Event): void {
  if (event.kind !== "received") return;
  const { message } = event;
  if (message.kind !== "appendRequest" && message.kind !== "heartbeat") return;
  if (message.kind === "heartbeat") history.probe("commit learnt from a heartbeat");
  const verified =
    message.kind === "appendRequest" ? message.prevIndex + message.entries.length : message.commitIndex;
  const bound = Math.min(message.commitIndex, verified);
  if (state.commitIndex <= bound) return;
  history.fail(
    "follower commit bound",
    `${member.member} commits up to entry ${state.commitIndex}, but the ${message.kind} that it received ` +
      `allows it to commit only up to entry ${bound}`,
  );
}

/** All members must commit the same entry at an index. For a snapshot, only its last entry is compared. */
function agree(history: History, member: MemberHistory, state: RaftState, index: number): void {
  if (index < state.log.lastIncluded.index && history.committed[index - 1] !== undefined) return;
  const term = termAt(state.log, asIndex(index));
  const known = history.committed[index - 1];
  if (known !== undefined && known.term === term) return; // index and term identify the entry
  const link: ChainLink | undefined = term === undefined ? undefined : history.link(index, term);
  if (link === undefined) {
    history.fail("commit agreement", `${member.member} commits entry ${index}, which it does not hold`);
  } else if (known === undefined) {
    const committed: Committed = { ...link, commitTerm: state.currentTerm };
    history.committed.push(committed);
    const upTo = history.committedIn.get(state.currentTerm) ?? 0;
    history.committedIn.set(state.currentTerm, Math.max(upTo, index));
    committedConfiguration(history, member, state, index);
  } else if (known.hash !== link.hash) {
    history.fail(
      "commit agreement",
      `${member.member} commits entry ${index} of term ${link.term}, but the committed entry has term ${known.term}`,
    );
  }
}

/** Returns true for the result of a machine's command on a node that could not run the machine. */
function isUnknown(given: unknown): boolean {
  const result = given as EntryResult | undefined;
  return (
    result?.kind === "machineResult" && result.failed && /its result is unknown/.test(decodeUtf8(result.data))
  );
}

export interface AppliedEntry {
  readonly term: number;
  readonly dataHash: number;
  /** Undefined until a member knows the result. */
  resultHash: number | undefined;
}

/** Checks state machine safety: every member applies the same entries once, in order, with the same results. */
export class Application {
  readonly #applied: AppliedEntry[] = [];
  readonly #history: History;
  /**
   * Called for each entry, in log order, the first time that any member applies the entry. `state` is that member's
   * resulting state.
   */
  onFirst: ((entry: Entry, result: unknown, state: unknown) => void) | undefined;

  constructor(history: History) {
    this.#history = history;
  }

  applies(member: MemberHistory, entry: Entry, result: unknown, state?: unknown): void {
    const history = this.#history;
    if (entry.index !== member.appliedIndex + 1) {
      history.fail(
        "state machine safety",
        `${member.member} applies entry ${entry.index} after entry ${member.appliedIndex}`,
      );
    }
    member.appliedIndex = entry.index;
    const committed = history.committed[entry.index - 1];
    if (committed === undefined || committed.term !== entry.term) {
      history.fail(
        "state machine safety",
        `${member.member} applies entry ${entry.index} of term ${entry.term}, but ` +
          (committed === undefined
            ? "nothing was committed at that index"
            : `an entry of term ${committed.term} was committed at that index`),
      );
    }
    const dataHash = hashBytes(hashText(7, entry.kind), entry.data);
    const resultHash = isUnknown(result) ? undefined : hashValue(11, result);
    const first = this.#applied[entry.index - 1];
    if (first === undefined) {
      this.#applied[entry.index - 1] = { term: entry.term, dataHash, resultHash };
      this.onFirst?.(entry, result, state);
      return;
    }
    first.resultHash ??= resultHash;
    if (first.dataHash !== dataHash || first.resultHash !== (resultHash ?? first.resultHash)) {
      history.fail(
        "state machine safety",
        `${member.member} applied entry ${entry.index} with a different ` +
          `${first.dataHash === dataHash ? "result" : "command"} than the first member that applied it`,
      );
    }
  }
}
