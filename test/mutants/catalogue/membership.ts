/** Bugs in membership changes and leadership transfer. */
import { type Mutant, type Search, unsearched } from "../mutant.ts";

const core = "packages/raft/src/core";
const limits = "test/raft/core/membershipLimits.test.ts";
const transfer = "test/raft/core/transfer.test.ts";
const changes = "test/raft/core/membership.test.ts";
const removalRules = "packages/raft/src/node/joinAndLeave/removal.ts";
const removal = "test/raft/node/joinAndLeave/removal.test.ts";
const needsRareRejoin = unsearched(
  "it needs an immediate rejoin or two clusters at one address, which random runs do not produce",
);

const run = { kind: "seeds", layer: "raft", nodes: 3, durationMs: 6_000, profile: "membership" } as const;
/** A miscounted quorum commits too early or elects with too few votes. */
const counted: Search["as"] = ["commit rule", "membership"];

export const membership: readonly Mutant[] = [
  {
    id: "joint-new-majority-only",
    name: "a joint configuration requires only a majority of the new voters",
    source: "CCF#3948",
    file: `${core}/quorum.ts`,
    find: "return hasMajority(voters, has) && (outgoing.length === 0 || hasMajority(outgoing, has));",
    replace: "return hasMajority(outgoing.length < 0 ? outgoing : voters, has);",
    killedBy: "test/raft/core/memberChange.test.ts",
    search: { ...run, as: counted },
  },
  {
    id: "change-before-commit",
    name: "a leader changes the membership before it has committed in its term",
    source: "the single-server membership bug (raft-dev, 2015)",
    file: `${core}/membership.ts`,
    find: 'if (commitIndex < leaderState.noopIndex) return "notReady";',
    replace: 'if (commitIndex < 0) return "notReady";',
    killedBy: limits,
    search: { ...run, as: ["membership"] },
  },
  {
    id: "concurrent-changes",
    name: "a membership change starts while another is in progress",
    source: "the dissertation, §4.1",
    file: `${core}/membership.ts`,
    find: 'if (commitIndex < index || isJoint(configuration)) return "changing";',
    replace: 'if (commitIndex < 0) return "changing";',
    killedBy: limits,
    search: { ...run, as: ["membership"] },
  },
  {
    id: "learner-in-quorum",
    name: "a learner counts in the quorum",
    source: "the dissertation, §4.2.1",
    file: `${core}/quorum.ts`,
    find:
      "  { voters, outgoing }: Configuration,\n  reached: (id: MemberId) => number,\n): number {\n" +
      "  const value = reachedByMajority(voters, reached);\n",
    replace:
      "  { voters, outgoing, learners }: Configuration,\n  reached: (id: MemberId) => number,\n): number {\n" +
      "  const values = [...voters, ...learners].map(({ id }) => reached(id)).sort((one, other) => other - one);\n" +
      "  const value = values[majorityOf(voters) - 1] ?? 0;\n",
    killedBy: limits,
    search: { ...run, as: counted },
  },
  {
    id: "leaving-leader-counts",
    name: "a removed leader counts itself in the quorum",
    source: "the dissertation, §4.2.2",
    file: `${core}/replication/commit.ts`,
    find: "const index = asIndex(reachedByQuorum(configurationOf(state.log), matchOf));",
    replace:
      "const { voters, outgoing, learners } = configurationOf(state.log);\n" +
      '  const self = { id: state.options.self, address: "" };\n' +
      "  const counted = voters.some(({ id }) => id === self.id) ? voters : [self, ...voters];\n" +
      "  const index = asIndex(reachedByQuorum({ voters: counted, outgoing, learners }, matchOf));",
    killedBy: changes,
    search: { ...run, as: counted },
  },
  {
    id: "joint-never-left",
    name: "a joint configuration is never left",
    source: "etcd#12136",
    file: `${core}/membership.ts`,
    find: "if (isJoint(configuration)) appendConfiguration(state, leaderState, leaveJoint(configuration));",
    replace: "if (isJoint(configuration)) leaveJoint(configuration);",
    killedBy: changes,
    search: { ...run, as: ["membership settles", "liveness"] },
  },
  {
    id: "early-transfer",
    name: "a transfer target campaigns before all entries are committed",
    source: "hashicorp/raft#581, etcd#12704",
    file: `${core}/transfer.ts`,
    find: "if (peer.match !== log.lastIndex || state.commitIndex !== log.lastIndex) return;",
    replace: "if (peer.match !== log.lastIndex) return;",
    killedBy: transfer,
    search: unsearched("it only causes unknown outcomes, which clients retry safely"),
  },
  {
    id: "live-voters-removed",
    name: "removing a live voter may leave no reachable quorum",
    source: "etcd's strict reconfiguration check; the simulator, seed 535 of the profile churn",
    file: `${core}/membership.ts`,
    find: "if (!keepsVoters && !hasQuorum(next, (id) => isResponsive(state, leaderState, id)))",
    replace:
      "if (!keepsVoters && !hasQuorum(next, (id) => isResponsive(state, leaderState, id) || id !== undefined))",
    killedBy: "test/raft/core/membershipLimits.test.ts",
    search: unsearched("it needs a sequence of faults that only one seed in hundreds produces"),
  },
  {
    id: "removal-from-own-log",
    name: "a node concludes from its own log alone that it was removed",
    source: "found in this project: a rejoined node stopped while it replayed its log",
    file: removalRules,
    find: 'list.self === "member"',
    replace: '(list.self === "member" && facts.removedAt === undefined)',
    killedBy: removal,
    search: needsRareRejoin,
  },
  {
    id: "removal-uncommitted",
    name: "a node acts on an uncommitted removal",
    source: "the dissertation, §4.1: a configuration is in force before it is committed",
    file: removalRules,
    find: "commitIndex >= list.index",
    replace: "commitIndex >= 0",
    killedBy: removal,
    search: needsRareRejoin,
  },
  {
    id: "removal-other-cluster",
    name: "a node trusts the commit index of another cluster's node with a member's name",
    source: "found in this project: a new cluster at the addresses of an old one",
    file: removalRules,
    find: "clusterId === list.clusterId",
    replace: "clusterId !== undefined",
    killedBy: removal,
    search: needsRareRejoin,
  },
];
