import type { Mutant, Search } from "../mutant.ts";

const core = "packages/raft/src/core";
const reads = "test/raft/core/reads.test.ts";

const raft = { kind: "seeds", layer: "raft", nodes: 5, durationMs: 6_000 } as const;
const as: Search["as"] = ["linearizable reads"];

export const linearizableReads: readonly Mutant[] = [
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
    find: "if (state.commitIndex < leaderState.noopIndex) return;",
    replace: "if (state.commitIndex < 0) return;",
    killedBy: "test/raft/cluster/knownBugs.test.ts",
    search: { ...raft, profile: "crashes", as },
  },
  {
    id: "read-before-apply",
    name: "a read is served before its index is applied",
    source: "the dissertation, §6.4",
    file: "packages/raft/src/node/waiters.ts",
    find: "if (index <= appliedIndex) waiter.resolve(point);",
    replace: "if (index >= 0 || index <= appliedIndex) waiter.resolve(point);",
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
    file: "packages/raft/src/node/coreDriver.ts",
    find: "    this.#nextRead = undefined;\n",
    replace: "",
    killedBy: "test/raft/node/driverTurns.test.ts",
    search: { kind: "seeds", layer: "store", nodes: 3, durationMs: 4_000, profile: "partitions", as },
  },
];
