import { healthyLink } from "../../../packages/sim-cluster/src/environment/network/paths.ts";
import { type Mutant, type Search, unsearched } from "../mutant.ts";

const core = "packages/raft/src/core";
const reads = "test/raft/core/reads.test.ts";

const raft = { kind: "seeds", layer: "raft", nodes: 5, durationMs: 6_000 } as const;
const as: Search["as"] = ["linearizable reads"];

const withSender = "return hasQuorum(configurationOf(log), (id) => id === sender || id === options.self);";
const followerRead = {
  source: "the safety argument in the README of @quorate/raft",
  file: `${core}/reads.ts`,
  killedBy: "test/raft/transcripts/transcripts.test.ts",
} as const;
/** Partitions that begin while the configuration is changing, with frequent reads. */
const changing = {
  ...raft,
  nodes: 3,
  profile: "membership",
  overrides: {
    link: healthyLink,
    faults: { member: 1, partition: 1 },
    meanOperationGapMs: 5,
    readShare: 0.8,
  },
  as,
} as const;
/**
 * The simulator rarely has an election beyond a partition while one step of a change is uncommitted, or while a read
 * request is delayed. None of its frames outlives a connection.
 */
const explored = { kind: "readExplorer", as: "a read index covers every earlier commit" } as const;

/** One mutant for each condition under which a leader may respond to a follower's request without a round. */
const followerReads: readonly Mutant[] = [
  {
    ...followerRead,
    id: "request-of-learner",
    name: "a learner's read request counts as a voter's",
    find: withSender,
    replace:
      "const configuration = configurationOf(log);\n" +
      "const isLearner = configuration.learners.some(({ id }) => id === sender);\n" +
      "const other = isLearner ? configuration.voters.find(({ id }) => id !== options.self)?.id : sender;\n" +
      "return hasQuorum(configuration, (id) => id === other || id === options.self);",
    search: changing,
  },
  {
    ...followerRead,
    id: "request-without-quorum",
    name: "a voter's read request needs no round, however many voters there are",
    find: withSender,
    replace: "return configurationOf(log).voters.some(({ id }) => id === sender);",
    search: { ...raft, profile: "partitions", as },
  },
  {
    ...followerRead,
    id: "request-new-voters-only",
    name: "a read request and the leader need be a majority only of the new voters",
    find: withSender,
    replace: withSender.replace("configurationOf(log)", "{ ...configurationOf(log), outgoing: [] }"),
    search: explored,
  },
  {
    ...followerRead,
    id: "request-to-removed-leader",
    name: "a leader that is no voter counts itself beside a read request",
    find: withSender,
    replace:
      "const configuration = configurationOf(log);\n" +
      "const isVoter = configuration.voters.some(({ id }) => id === options.self);\n" +
      "const own = isVoter ? options.self : configuration.voters.find(({ id }) => id !== sender)?.id;\n" +
      "return hasQuorum(configuration, (id) => id === sender || id === own);",
    search: explored,
  },
  {
    ...followerRead,
    id: "request-of-wiped-node",
    name: "the read request of a wiped node counts for the voter that it was",
    find: withSender,
    replace: withSender.replace("id === sender", 'id.split(".")[0] === sender.split(".")[0]'),
    killedBy: reads,
    search: unsearched(
      "the handshake refuses another incarnation of a voter before the core sees its request",
    ),
  },
  {
    ...followerRead,
    id: "request-before-commit",
    name: "a new leader responds to a read request before it has committed in its term",
    find: "mayConfirm(state, leaderState) && isQuorumWith(state, from)",
    replace: "isQuorumWith(state, from)",
    search: { ...raft, nodes: 3, profile: "crashes", as },
  },
  {
    ...followerRead,
    id: "request-to-former-leader",
    name: "a node that no longer leads responds to a read request of its term",
    find: "if (leaderState === undefined || request.term !== state.currentTerm)",
    replace:
      "if (leaderState === undefined && request.term === state.currentTerm)\n" +
      "  respond(state, from, request.requestId, state.commitIndex);\n" +
      "else if (leaderState === undefined || request.term !== state.currentTerm)",
    killedBy: reads,
    search: { ...raft, nodes: 3, profile: "crashes", as },
  },
  {
    ...followerRead,
    id: "request-as-echo",
    name: "a delayed read request confirms the leader's current round",
    find: "    respond(state, from, request.requestId, state.commitIndex);\n  } else",
    replace:
      "respond(state, from, request.requestId, state.commitIndex);\n" +
      "Object.assign(leaderState.peers.get(from) ?? {}, { token: leaderState.token });\n" +
      "confirmReads(state, leaderState); } else",
    search: explored,
  },
  {
    ...followerRead,
    id: "read-joins-request",
    name: "a follower's read joins a request that is already in flight",
    find: "  else forwarding.waiting.push(id);",
    replace: "  else ((forwarding.rounds.at(-1)?.ids ?? forwarding.waiting) as number[]).push(id);",
    search: { ...raft, nodes: 3, profile: "network", as },
  },
  {
    ...followerRead,
    id: "response-to-other-request",
    name: "a follower takes a duplicate read response for the response to a newer request",
    find: "round.counter === response.requestId.counter",
    replace: "round.counter >= response.requestId.counter",
    search: { ...raft, nodes: 3, profile: "network", as },
  },
  {
    ...followerRead,
    id: "response-to-earlier-run",
    name: "a follower accepts a read response for the run before its restart",
    find: " || response.requestId.bootCount !== state.bootCount",
    replace: "",
    search: explored,
  },
];

export const linearizableReads: readonly Mutant[] = [
  ...followerReads,
  {
    id: "read-without-quorum",
    name: "a read is served without quorum confirmation",
    source: "etcd#741, Consul 2014, d-engine#381",
    file: `${core}/reads.ts`,
    find: "if (!hasQuorum(configurationOf(state.log), hasEchoed)) return;",
    replace: "if (!hasQuorum(configurationOf(state.log), () => hasEchoed.length > 0)) return;",
    killedBy: "test/raft/cluster/knownBugs.test.ts",
    search: { ...raft, profile: "partitions", as },
  },
  {
    id: "stale-read-token",
    name: "a response to an older read token confirms a newer read",
    source: "etcd#20418",
    file: `${core}/reads.ts`,
    find: "(leaderState.peers.get(id)?.token ?? 0) >= round.token;",
    replace: "(leaderState.peers.get(id)?.token ?? 0) >= round.token - 1;",
    killedBy: reads,
    search: { ...raft, profile: "partitions", as },
  },
  {
    id: "shared-read-token",
    name: "all reads of a term share one token",
    source: "etcd-io/raft#397",
    file: `${core}/reads.ts`,
    find: "leaderState.token += 1;",
    replace: "leaderState.token = 1;",
    killedBy: reads,
    search: { ...raft, profile: "partitions", as },
  },
  {
    id: "read-before-commit",
    name: "a new leader serves reads before it has committed in its term",
    source: "etcd#7331, tikv#9239, redisraft#18",
    file: `${core}/reads.ts`,
    find: "if (!mayConfirm(state, leaderState)) return;",
    replace: "",
    killedBy: "test/raft/cluster/knownBugs.test.ts",
    search: { ...raft, profile: "crashes", as },
  },
  {
    id: "read-before-apply",
    name: "a read is served before its index is applied",
    source: "the dissertation, §6.4",
    file: "packages/raft/src/node/driver/waiters.ts",
    find: "if (index <= appliedIndex || (asLeader && !needsMachine))",
    replace: "if (index >= 0 || index <= appliedIndex || (asLeader && !needsMachine))",
    killedBy: "test/raft/node/waiters.test.ts",
    search: { ...raft, as },
  },
  {
    id: "local-read-only",
    name: "the server serves a linearizable read without a read index",
    source: "etcd#741",
    file: "packages/kv/src/server/handlers/reads.ts",
    find: "const point = this.#node.readIndex();",
    replace: "const point = Promise.resolve({ index: 0, term: 0, asLeader: true } as unknown as ReadPoint);",
    killedBy: "test/kv/server/server.test.ts",
    search: { kind: "seeds", layer: "store", nodes: 3, durationMs: 4_000, as },
  },
  {
    id: "reused-read-index",
    name: "a read reuses the read index of an earlier turn",
    source: "etcd#20418, in the runtime",
    file: "packages/raft/src/node/driver/coreDriver.ts",
    find: "    this.#nextRead = undefined;\n",
    replace: "",
    killedBy: "test/raft/node/driverTurns.test.ts",
    search: { kind: "seeds", layer: "store", nodes: 3, durationMs: 4_000, profile: "partitions", as },
  },
];
