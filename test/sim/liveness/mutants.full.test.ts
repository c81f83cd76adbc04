/** Proves that each liveness check can fail, by running the liveness scenarios on mutated sources. */

import { describe, expect, it } from "vitest";
import type { InvariantName } from "../../../packages/sim/src/invariants/history.ts";
import type * as scenarios from "../../harness/simulated/livenessScenarios.ts";
import { loadSources } from "../../mutants/loadMutated.ts";
import { occurrences, type Patch } from "../../mutants/sources.ts";

interface Broken extends Patch {
  readonly name: string;
  readonly scenario: (mutated: typeof scenarios) => Promise<scenarios.ScenarioResult>;
  readonly as: InvariantName;
}

const core = "packages/raft/src/core";

const noQuorumCheck: Patch = {
  file: `${core}/step.ts`,
  find: "      becomeFollower(state, state.currentTerm, undefined);\n      return;",
  replace: "      leaderState.quorumCheckMs = nowMs + state.options.electionTimeoutMaxMs;",
};

const broken: readonly Broken[] = [
  {
    name: "a leader without a quorum keeps sending heartbeats",
    ...noQuorumCheck,
    scenario: ({ star }) => star("raft"),
    as: "L1 stable leader",
  },
  {
    name: "a follower's read is never answered",
    file: `${core}/reads.ts`,
    find: 'if (read.kind === "remote") respond(state, read.from, read.requestId, index);',
    replace: 'if (read.kind === "remote") continue;',
    scenario: ({ undisturbed }) => undisturbed("raft"),
    as: "L2 service",
  },
  {
    name: "followers do not learn of later commits",
    file: `${core}/replication/commit.ts`,
    find: "if (index <= state.commitIndex) return;",
    replace: 'if (index <= state.commitIndex || (state.role !== "leader" && index > 8)) return;',
    scenario: ({ undisturbed }) => undisturbed("raft"),
    as: "L3 convergence",
  },
  {
    name: "equal logs lead to different states",
    file: "packages/sim/src/cluster/nodeFactory.ts",
    find: "machine }, digest: machine.digest };",
    replace: "machine }, digest: () => host.name + machine.digest() };",
    scenario: ({ undisturbed }) => undisturbed("raft"),
    as: "L3 convergence",
  },
  {
    name: "there is no pre-vote",
    file: `${core}/election.ts`,
    find: "  becomePreCandidate(state);\n",
    replace: "  campaign(state, false);\n  if (state.recoveryTarget === undefined) return;\n",
    scenario: ({ deafFollower }) => deafFollower("raft"),
    as: "L4 no election storm",
  },
  {
    name: "a leader never checks its quorum",
    ...noQuorumCheck,
    scenario: ({ halfLeader }) => halfLeader("raft", "send"),
    as: "L7 isolated leader steps down",
  },
  {
    name: "a follower does not report missing entries",
    file: `${core}/replication/follower.ts`,
    find: "  if (leader === undefined) return;\n  const hintIndex",
    replace: "  if (log.lastIndex >= 0) return;\n  const hintIndex",
    scenario: ({ restarted }) => restarted("raft", "one"),
    as: "L11 idle catch-up",
  },
  {
    name: "every heartbeat is answered with a rejection",
    file: `${core}/replication/follower.ts`,
    find: "if (commitIndex > Math.max(verified, state.commitIndex)) reject",
    replace: "if (commitIndex > 0) reject",
    scenario: ({ undisturbed }) => undisturbed("raft"),
    as: "L13 no probing loop",
  },
  {
    name: "heartbeats are sent each millisecond",
    file: `${core}/replication/leader.ts`,
    find: "leaderState.heartbeatDueMs = state.nowMs + state.options.heartbeatMs;",
    replace: "leaderState.heartbeatDueMs = state.nowMs + 1;",
    scenario: ({ undisturbed }) => undisturbed("raft"),
    as: "L14 no busy loop",
  },
  {
    name: "committed bytes still count as uncommitted",
    file: `${core}/replication/commit.ts`,
    find: "leaderState.uncommittedBytes -= bytes;",
    replace: "leaderState.uncommittedBytes -= bytes - 1;",
    scenario: ({ undisturbed }) => undisturbed("raft"),
    as: "L15 nothing left pending",
  },
  {
    name: "a restarted node never campaigns",
    file: `${core}/roles.ts`,
    find: "commitIndex, options }: RaftState): boolean {\n  if (recoveryTarget !== undefined ||",
    replace: "commitIndex, options, bootCount }) {\n  if (bootCount > 1 || recoveryTarget !== undefined ||",
    scenario: ({ restarted }) => restarted("raft", "all"),
    as: "L16 full restart",
  },
  {
    name: "an idle session never expires",
    file: "packages/kv/src/server/tasks/sessionTracker.ts",
    find: 'if (expiryMs(tracker, session, ttlMs) <= nowMs) return "expired";',
    replace: 'if (expiryMs(tracker, session, ttlMs) < 0) return "expired";',
    scenario: ({ leasesPassedOn }) => leasesPassedOn(),
    as: "L17 lease failover",
  },
  {
    name: "a keep-alive is acknowledged but not recorded",
    file: "packages/kv/src/server/tasks/sessionTracker.ts",
    find: "tracker.lastSeenMs.set(session, Math.max(arrivedMs, tracker.lastSeenMs.get(session) ?? 0));",
    replace: "tracker.lastSeenMs.set(session, tracker.lastSeenMs.get(session) ?? arrivedMs);",
    scenario: ({ leasesPassedOn }) => leasesPassedOn(),
    as: "L17 lease failover",
  },
];

describe("each liveness check detects its bug", () => {
  it.each(broken)("$as: $name", { timeout: 60_000 }, async (patch) => {
    expect(occurrences(patch), `the text to replace is in ${patch.file} once`).toBe(1);
    const { load, close } = await loadSources(patch);
    try {
      const mutated = (await load("test/harness/simulated/livenessScenarios.ts")) as typeof scenarios;
      const { simulation } = await patch.scenario(mutated);
      expect(simulation.history.violations[0]).toMatchObject({ invariant: patch.as });
    } finally {
      await close();
    }
  });
});
