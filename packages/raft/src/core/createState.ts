import { invariant } from "@quorate/base/pure";
import type { CoreOptions, RestoredState } from "./contract.ts";
import { configurationOf, createLog, lastTerm } from "./log.ts";
import { membershipView } from "./membership.ts";
import { createPendingProposals } from "./pendingProposals.ts";
import { createDisk } from "./persistence.ts";
import { isJoint, isVoter } from "./quorum.ts";
import { createRandom, nextBetween } from "./random.ts";
import { createSnapshots } from "./snapshot/compaction.ts";
import { createFollowerState, finishRecoveryIfCaughtUp, type HardState, type RaftState } from "./state.ts";
import { asIndex } from "./types.ts";

/** Creates the state of a follower from its persistent state. */
export function createState(options: CoreOptions, restored: RestoredState, nowMs: number): RaftState {
  const log = createLog(restored);
  // Entries in the snapshot are committed, and the restored state machine already includes them.
  const covered = restored.snapshot?.lastIncluded.index ?? log.lastIncluded.index;
  const settled = asIndex(Math.max(covered, restored.commitIndex ?? 0));
  checkRestoredLog(log, restored, settled);
  const durable: HardState = {
    term: restored.term,
    vote: restored.vote,
    recoveryTarget: restored.recoveryTarget,
  };
  const random = createRandom(options.seed, options.self);
  const { electionTimeoutMinMs, electionTimeoutMaxMs } = options;
  const state: RaftState = {
    options,
    bootCount: restored.bootCount,
    random,
    nowMs,
    reportedDeadlineMs: nowMs,
    currentTerm: restored.term,
    vote: restored.vote,
    recoveryTarget: restored.recoveryTarget,
    role: "follower",
    leader: undefined,
    commitIndex: settled,
    appliedIndex: settled,
    log,
    disk: createDisk(durable, log.lastIndex),
    snapshots: createSnapshots(restored.snapshot, log.lastIncluded.index),
    election: {
      deadlineMs: nowMs + nextBetween(random, electionTimeoutMinMs, electionTimeoutMaxMs),
      isEarly: false,
      leaderExpectedUntilMs: 0,
      pending: createPendingProposals(),
      votes: new Map(),
      leaderContactMs: nowMs,
    },
    backoff: { untilMs: nowMs, lengthMs: 0 },
    followerState: createFollowerState(),
    forwarding: { counter: 0, waiting: [], rounds: [] },
    leaderState: undefined,
    outbox: {
      sendNow: [],
      sendAfterPersist: [],
      loads: [],
      chunkLoads: [],
      chunks: [],
      snapshots: [],
      snapshotWanted: false,
      proposals: [],
      reads: [],
      memberships: [],
      transfers: [],
      reportedRole: { role: "follower", term: restored.term, leader: undefined },
      reportedMembership: membershipView(log, settled, undefined),
    },
  };
  finishRecoveryIfCaughtUp(state);
  // A sole voter can campaign immediately.
  if (isOnlyVoter(state)) state.election.deadlineMs = nowMs;
  return state;
}

function checkRestoredLog(log: RaftState["log"], restored: RestoredState, settled: number): void {
  invariant(log.lastIndex >= log.lastIncluded.index, "the log does not end before its last compacted entry", {
    lastIndex: log.lastIndex,
    lastIncluded: log.lastIncluded,
  });
  invariant(
    settled >= log.lastIncluded.index && settled <= log.lastIndex,
    "the snapshot index is within the log",
    {
      settled,
      lastIndex: log.lastIndex,
      lastIncluded: log.lastIncluded,
    },
  );
  invariant(lastTerm(log) <= restored.term, "no entry has a term above the current term", {
    term: restored.term,
    lastTerm: lastTerm(log),
  });
}

function isOnlyVoter(state: RaftState): boolean {
  const configuration = configurationOf(state.log);
  const isAlone = configuration.voters.length === 1 && !isJoint(configuration);
  return isAlone && isVoter(configuration, state.options.self);
}
