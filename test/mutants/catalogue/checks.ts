/** Bugs that test the simulator's own checks. */
import type { InvariantName } from "@quorate/sim";
import { type Mutant, type Search, swarmRuns, unsearched } from "../mutant.ts";

const core = "packages/raft/src/core";
const liveness = "packages/sim-cluster/src/phases/liveness";
const common = {
  source: "each check of the simulator can fail",
  killedBy: "test/raft/cluster/partialPartitions.gate.test.ts",
};
const history = {
  ...common,
  killedBy: "test/sim-cluster/oracle.full.test.ts",
  search: swarmRuns("linearizability"),
};

function raftRuns(invariant: InvariantName): Search {
  return { kind: "seeds", layer: "raft", nodes: 5, durationMs: 2_000, as: [invariant] };
}

/** At least one bug for each check of liveness that every run has, and for the check of linearizability. */
export const checks: readonly Mutant[] = [
  {
    ...common,
    id: "follower-read-unanswered",
    name: "a follower's read is never answered",
    file: `${core}/reads.ts`,
    find: 'if (read.kind === "remote") respond(state, read.from, read.requestId, index);',
    replace: 'if (read.kind === "remote") continue;',
    search: raftRuns("service"),
  },
  {
    ...common,
    id: "commit-not-learned",
    name: "followers do not learn of later commits",
    file: `${core}/replication/commit.ts`,
    find: "if (index <= state.commitIndex) return;",
    replace: 'if (index <= state.commitIndex || (state.role !== "leader" && index > 8)) return;',
    search: raftRuns("convergence"),
  },
  {
    ...common,
    id: "states-diverge",
    name: "equal logs lead to different states",
    file: "packages/sim-cluster/src/cluster/nodeFactory.ts",
    find: "machine }, digest: machine.digest };",
    replace: "machine }, digest: () => host.name + machine.digest() };",
    search: raftRuns("replica equality"),
  },
  {
    ...common,
    id: "campaign-without-pre-vote",
    name: "there is no pre-vote",
    file: `${core}/election.ts`,
    find: "  becomePreCandidate(state);\n",
    replace: "  campaign(state, false);\n  if (state.recoveryTarget === undefined) return;\n",
    search: raftRuns("stable leader"),
  },
  {
    ...common,
    id: "missing-entries-unreported",
    name: "a follower does not report missing entries",
    file: `${core}/replication/follower.ts`,
    find: "  if (leader === undefined) return;\n  const hintIndex",
    replace: "  if (log.lastIndex >= 0) return;\n  const hintIndex",
    search: raftRuns("convergence"),
  },
  {
    ...common,
    id: "heartbeat-rejected",
    name: "every heartbeat is answered with a rejection",
    file: `${core}/replication/follower.ts`,
    find: "if (commitIndex > Math.max(verified, state.commitIndex)) reject",
    replace: "if (commitIndex > 0) reject",
    search: raftRuns("quiescence"),
  },
  {
    ...common,
    id: "heartbeat-flood",
    name: "heartbeats are sent each millisecond",
    file: `${core}/replication/leader.ts`,
    find: "leaderState.heartbeatDueMs = state.nowMs + state.options.heartbeatMs;",
    replace: "leaderState.heartbeatDueMs = state.nowMs + 1;",
    search: raftRuns("quiescence"),
  },
  {
    ...common,
    id: "uncommitted-bytes-leak",
    name: "committed bytes still count as uncommitted",
    file: `${core}/replication/commit.ts`,
    find: "leaderState.uncommittedBytes -= bytes;",
    replace: "leaderState.uncommittedBytes -= bytes - 1;",
    search: raftRuns("quiescence"),
  },
  {
    ...common,
    id: "restarted-node-never-campaigns",
    name: "a restarted node never campaigns",
    file: `${core}/roles.ts`,
    find: "commitIndex, options }: RaftState): boolean {\n  if (recoveryTarget !== undefined ||",
    replace: "commitIndex, options, bootCount }) {\n  if (bootCount > 1 || recoveryTarget !== undefined ||",
    search: raftRuns("stable leader"),
  },
  {
    ...common,
    id: "session-never-expires",
    name: "an idle session never expires",
    file: "packages/kv/src/server/tasks/sessionTracker.ts",
    find: 'if (expiryMs(tracker, session, ttlMs) <= nowMs) return "expired";',
    replace: 'if (expiryMs(tracker, session, ttlMs) < 0) return "expired";',
    search: swarmRuns("lease failover"),
  },
  {
    ...common,
    id: "keep-alive-not-recorded",
    name: "a keep-alive is acknowledged but not recorded",
    file: "packages/kv/src/server/tasks/sessionTracker.ts",
    find: "tracker.lastSeenMs.set(session, Math.max(arrivedMs, tracker.lastSeenMs.get(session) ?? 0));",
    replace: "tracker.lastSeenMs.set(session, tracker.lastSeenMs.get(session) ?? arrivedMs);",
    search: swarmRuns("lease failover"),
  },
  {
    ...history,
    id: "history-has-stale-read",
    name: "a read is recorded with the previous value",
    file: "packages/sim-cluster/src/workloads/kv/clients.ts",
    find: 'call.ok({ kind: "value", value: serial });',
    replace: 'call.ok({ kind: "value", value: serial === undefined ? undefined : serial - 1 });',
  },
  {
    ...history,
    id: "history-undecided",
    name: "the check of linearizability exceeds its step limit",
    file: "packages/sim-cluster/src/workloads/clientHistory.ts",
    find: "const maxSteps = 2_000_000;",
    replace: "const maxSteps = 3;",
  },
];

const falseAlarm = {
  source: "a false alarm of a random run",
  killedBy: "test/sim-cluster/liveness/checks.test.ts",
  search: unsearched("it is a fault of the simulator that few seeds reach"),
};
const excuses = {
  ...falseAlarm,
  file: `${liveness}/excuses.ts`,
  killedBy: "test/sim-cluster/liveness/excuses.test.ts",
};

/** Each of these reverts the fix of a false alarm. */
export const falseAlarms: readonly Mutant[] = [
  {
    ...falseAlarm,
    id: "handover-is-unstable",
    name: "a handover to a node with the code of a machine counts as an unstable leader",
    file: `${liveness}/checks.ts`,
    find: "if (deadline.leftMs === 0) return deadline.miss(activity);",
    replace: "return deadline.miss(activity);",
  },
  {
    ...falseAlarm,
    id: "expiry-bound-ignores-clock",
    name: "a lease must pass on within its TTL, whatever the rate of the leader's clock",
    file: `${liveness}/leases.ts`,
    find: "  dying.crash(random.happens(0.5));\n",
    replace:
      "  dying.crash(random.happens(0.5));\n" +
      "  if (!(await runFor(simulation, dying.ttlMs + timeoutsMs(simulation, 3), () => waiting.isHolder)))\n" +
      '    return deadline.miss({ invariant, message: "late" });\n',
  },
  {
    ...falseAlarm,
    id: "stopping-voter-is-settled",
    name: "the membership counts as settled while a voter waits for a spare before it stops",
    file: `${liveness}/pending.ts`,
    find: "host?.stopping !== undefined",
    replace: "false",
  },
  {
    ...falseAlarm,
    id: "snapshot-error-lasts",
    name: "an error of a snapshot file makes all later writes of the simulated disk fail",
    file: "packages/sim-cluster/src/environment/disk/stores.ts",
    find: "currentError(diskProfile, needsSpace) ?? failed;",
    replace: 'diskProfile.isFull && needsSpace ? "ENOSPC" : failure(false);',
    killedBy: "test/sim-cluster/processFaults.full.test.ts",
  },
  {
    ...excuses,
    id: "spare-never-leads",
    name: "a spare that is partly cut off does not count as a possible leader",
    find: "profile.autopilot ? cluster.hosts : []",
    replace: "[]",
  },
  {
    ...excuses,
    id: "old-scale-of-revisions",
    name: "the excuse for a clock that was ahead uses another scale than the first revision",
    find: "firstRevision(wallMs, 0)",
    replace: "wallMs * 1_000",
  },
];
