/**
 * Membership changes by joint consensus (Dissertation §4). One change runs at a time and takes effect when it is
 * appended. Before it starts a change, a leader must commit an entry of its own term. Otherwise, changes from different
 * terms could create quorums that do not overlap (Ongaro, raft-dev mailing list, 2015).
 *
 * The leader automatically moves from a joint configuration to the final one, and promotes learners. The pending steps
 * are stored in the configuration, so a new leader can finish them.
 */

import {
  type ConfigurationChange,
  changeMembers,
  encodeConfiguration,
  leaveJoint,
  nextConfiguration,
  promote,
} from "./configuration.ts";
import type { MembershipRefusal, MembershipView } from "./contract.ts";
import { configurationOf, type LogState, newestConfiguration, possibleConfigurations } from "./log.ts";
import { createProgress, type Progress } from "./progress.ts";
import { hasQuorum, isJoint, isVoter, membersOf } from "./quorum.ts";
import { confirmReads } from "./reads.ts";
import { advanceCommitIndex } from "./replication/commit.ts";
import { appendOwn, becomeFollower } from "./roles.ts";
import { abandonUpload } from "./snapshot/sender.ts";
import type { LeaderState, Leaving, RaftState } from "./state.ts";
import type { Configuration, Index, Learner, Member, MemberId } from "./types.ts";

/** If `ifIndex` is set, the change is rejected unless the effective configuration has that index. */
export function requestMembership(
  state: RaftState,
  id: number,
  changes: readonly ConfigurationChange[],
  ifIndex: Index | undefined,
): void {
  const next = admitChange(state, changes, ifIndex);
  const { leaderState, outbox, currentTerm: term } = state;
  if (typeof next === "string") outbox.memberships.push({ kind: "refused", id, reason: next });
  else if (leaderState !== undefined) {
    const index = appendConfiguration(state, leaderState, next);
    outbox.memberships.push({ kind: "appended", id, index, term });
  }
}

function admitChange(
  state: RaftState,
  changes: readonly ConfigurationChange[],
  ifIndex: Index | undefined,
): Configuration | MembershipRefusal {
  const { leaderState, log, commitIndex } = state;
  if (leaderState === undefined) return "notLeader";
  const { index, configuration } = newestConfiguration(log);
  if (ifIndex !== undefined && ifIndex !== index) return "superseded";
  if (commitIndex < leaderState.noopIndex) return "notReady";
  if (commitIndex < index || isJoint(configuration)) return "changing";
  const next = changeMembers(configuration, changes);
  if (typeof next === "string") return next;
  const keepsVoters = configuration.voters.every(({ id }) => isVoter(next, id));
  if (!keepsVoters && !hasQuorum(next, (id) => isResponsive(state, leaderState, id))) {
    return "quorumUnreachable";
  }
  return nextConfiguration(configuration, next);
}

/**
 * Returns true for the leader itself and for peers that responded recently. `lastContactMs` is not used here, because
 * the leader resets it after a process pause, even if the peer has not responded. Counting a failed peer as responsive
 * could allow the removal of voters that the quorum needs. The cluster could then commit nothing, not even another
 * membership change.
 */
function isResponsive({ nowMs, options }: RaftState, { peers }: LeaderState, id: MemberId): boolean {
  if (id === options.self) return true;
  const peer = peers.get(id);
  return peer !== undefined && nowMs - peer.lastResponseMs < options.electionTimeoutMaxMs;
}

/** Appends a configuration. It immediately determines the replication targets and the quorum. */
function appendConfiguration(
  state: RaftState,
  leaderState: LeaderState,
  configuration: Configuration,
): Index {
  const data = encodeConfiguration(configuration);
  const before = membersOf(configurationOf(state.log));
  const index = appendOwn(state.log, state.currentTerm, "configuration", data);
  leaderState.uncommittedBytes += data.length;
  adjustPeers(state, leaderState, before, index);
  // The new quorum may have confirmed the pending reads already, and a sole voter gets no further response.
  confirmReads(state, leaderState);
  return index;
}

/** Starts replicating to each added member. Keeps replicating to removed members until they learn of their removal. */
function adjustPeers(
  state: RaftState,
  leaderState: LeaderState,
  before: readonly Member[],
  index: Index,
): void {
  const members = new Set<MemberId>();
  for (const { id } of membersOf(configurationOf(state.log))) {
    members.add(id);
    if (id === state.options.self || (leaderState.peers.has(id) && !leaderState.leaving.has(id))) continue;
    leaderState.leaving.delete(id);
    const left = leaderState.peers.get(id);
    if (left !== undefined) abandonUpload(state, left);
    leaderState.epoch += 1;
    leaderState.peers.set(id, createProgress(id, leaderState.epoch, index, state.nowMs));
  }
  for (const id of leaderState.peers.keys()) {
    const member = before.find((one) => one.id === id);
    if (members.has(id) || leaderState.leaving.has(id) || member === undefined) continue;
    leaderState.leaving.set(id, { member, index, untilMs: undefined });
  }
}

/**
 * Takes the next step of a membership change once the previous step is committed. Called on the leader at the end of
 * each turn.
 */
export function continueMembership(state: RaftState, leaderState: LeaderState): void {
  const { index, configuration } = newestConfiguration(state.log);
  if (leaderState.leaving.size > 0) dropRemovedPeers(state, leaderState);
  if (state.commitIndex < index || state.commitIndex < leaderState.noopIndex) return;
  if (isJoint(configuration)) appendConfiguration(state, leaderState, leaveJoint(configuration));
  else if (!isVoter(configuration, state.options.self)) {
    // The leader steps down once its own removal is committed (Dissertation §4.2.2).
    becomeFollower(state, state.currentTerm, undefined);
    return;
  } else {
    const learner = nextToPromote(state, leaderState, configuration);
    if (learner === undefined) return;
    appendConfiguration(
      state,
      leaderState,
      nextConfiguration(configuration, promote(configuration, learner)),
    );
  }
  advanceCommitIndex(state, leaderState); // The new quorum may be smaller and already reached.
}

function nextToPromote(
  state: RaftState,
  leaderState: LeaderState,
  { learners }: Configuration,
): Learner | undefined {
  for (const learner of learners) {
    if (learner.promotes && hasCaughtUp(state, leaderState, learner)) return learner;
  }
  return undefined;
}

/**
 * A learner catches up in rounds (Dissertation §4.2.1). A round ends when the learner has all entries that
 * existed when the round started. If a round takes at most one election timeout, the learner is close enough to the
 * leader that promoting it will not affect availability.
 */
function hasCaughtUp(state: RaftState, leaderState: LeaderState, learner: Learner): boolean {
  const peer = leaderState.peers.get(learner.id);
  if (peer === undefined || peer.match < peer.roundEnd || peer.match === 0) return false;
  const isQuick = state.nowMs - peer.roundStartMs <= state.options.electionTimeoutMinMs;
  peer.roundEnd = state.log.lastIndex;
  peer.roundStartMs = state.nowMs;
  return isQuick;
}

/**
 * Stops replicating to a removed member once the member knows of its removal. A member that is unaware of its removal
 * keeps starting elections. Replication also stops after a timeout, because the member may be permanently down.
 */
function dropRemovedPeers(state: RaftState, leaderState: LeaderState): void {
  for (const [id, leave] of leaderState.leaving) {
    if (state.commitIndex < leave.index) continue;
    const peer = leaderState.peers.get(id);
    leave.untilMs ??= state.nowMs + removalTimeouts * state.options.electionTimeoutMaxMs;
    if (!knowsCommitted(peer, leave.index) && state.nowMs < leave.untilMs) continue;
    if (peer !== undefined) abandonUpload(state, peer);
    leaderState.leaving.delete(id);
    leaderState.peers.delete(id);
  }
}

/** How long to keep replicating to a removed member, in election timeouts. */
const removalTimeouts = 10;

function knowsCommitted(peer: Progress | undefined, index: Index): boolean {
  return peer === undefined || (peer.match >= index && peer.sentCommit >= index);
}

// Reports the effective configuration and the nodes to stay connected to.
//
// A removed member stays in `peers` while the log entry that removes it could still be overwritten. On the leader, the
// member also stays until it has been notified of its removal.

export function membershipView(
  log: LogState,
  commitIndex: Index,
  leaving: ReadonlyMap<MemberId, Leaving> | undefined,
): MembershipView {
  const peers = new Map<MemberId, Member>();
  const link = (member: Member): void => {
    if (!peers.has(member.id)) peers.set(member.id, member);
  };
  const open = possibleConfigurations(log, commitIndex);
  for (let at = open.length - 1; at >= 0; at -= 1) membersOf(open[at]!.configuration).forEach(link);
  for (const { member } of leaving?.values() ?? []) link(member);
  return { effective: newestConfiguration(log), peers: [...peers.values()] };
}

export function isSameView(one: MembershipView, other: MembershipView): boolean {
  if (one.effective !== other.effective || one.peers.length !== other.peers.length) return false;
  return one.peers.every((member, at) => member.id === other.peers[at]?.id);
}
