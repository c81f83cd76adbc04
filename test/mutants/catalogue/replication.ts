import { droppingPartitions, type Mutant, type Search, unsearched } from "../mutant.ts";

const core = "packages/raft/src/core";
const durability = "test/raft/core/durability.test.ts";
const follower = "test/raft/core/follower.test.ts";

const threeNodes = { kind: "seeds", layer: "raft", nodes: 3, durationMs: 2_000 } as const;
const fiveNodes = { kind: "seeds", layer: "raft", nodes: 5, durationMs: 4_000 } as const;

/** Truncation below the commit index is detected immediately, possibly by a core assertion that stops the node. */
const cut: Search["as"] = ["commit agreement", "index order", "no unexpected stop"];
const freeProcessor = unsearched("extra requests break no invariant, because simulated work takes no time");

export const replication: readonly Mutant[] = [
  {
    id: "commit-old-term",
    name: "an entry from an older term is committed by counting replicas",
    source: "the paper, Figure 8; logcabin#44",
    file: `${core}/replication/commit.ts`,
    find: "if (index <= state.commitIndex || termAt(state.log, index) !== state.currentTerm) return;",
    replace: "if (index <= state.commitIndex || termAt(state.log, index) === undefined) return;",
    killedBy: "test/raft/core/paperReplication.test.ts",
    search: { ...fiveNodes, as: ["commit rule"] },
  },
  {
    id: "unsorted-quorum",
    name: "the quorum index is computed from unsorted values",
    source: "openraft#1802",
    file: `${core}/quorum.ts`,
    find: "  while (at > 0 && values[at - 1]! < value) {",
    replace: "  if (at > 0 && values[at - 1]! < value) {",
    killedBy: "test/raft/core/quorum.test.ts",
    search: { ...fiveNodes, as: ["commit rule", "no unexpected stop", "liveness"] },
  },
  {
    id: "leader-counts-unsynced",
    name: "a leader counts its own entries before they are durable",
    source: "etcd#14370",
    file: `${core}/replication/commit.ts`,
    find: "id === state.options.self ? state.disk.durableIndex",
    replace: "id === state.options.self ? state.log.lastIndex",
    killedBy: durability,
    search: { ...threeNodes, as: ["commit rule"] },
  },
  {
    id: "ack-before-sync",
    name: "an append is acknowledged before its sync",
    source: "NATS#7567, yugabyte#32875",
    file: `${core}/replication/follower.ts`,
    find: "const matchIndex = asIndex(Math.min(followerState.verified, disk.durableIndex));",
    replace: "const matchIndex = followerState.verified;",
    killedBy: "test/raft/cluster/knownBugs.test.ts",
    search: { ...threeNodes, as: ["persisted before sent"] },
  },
  {
    id: "ack-last-index",
    name: "a follower acknowledges its last index instead of its verified index",
    source: "CCF#6016",
    file: `${core}/replication/follower.ts`,
    find: "const matchIndex = asIndex(Math.min(followerState.verified, disk.durableIndex));",
    replace: "const matchIndex = disk.durableIndex;",
    killedBy: durability,
    search: unsearched("a probe starts at the conflict and truncates it, unless appends are very small"),
  },
  {
    id: "append-always-truncates",
    name: "every append truncates later entries, even committed ones",
    source: "openraft#511",
    file: `${core}/replication/follower.ts`,
    find: `  while (at < entries.length && hasEntry(state, entries[at]!)) at += 1;
  const first = entries[at];
  if (first === undefined) return;
  if (first.index <= log.lastIndex) {
    invariant(first.index > commitIndex, `,
    replace: `  const first = entries[at];
  if (first === undefined) return;
  if (first.index <= log.lastIndex) {
    invariant(commitIndex >= 0 || hasEntry(state, first), `,
    killedBy: follower,
    search: { ...fiveNodes, as: cut },
  },
  {
    id: "no-previous-entry-check",
    name: "an append is accepted without checking the previous entry's term",
    source: "the paper, §5.3",
    file: `${core}/replication/follower.ts`,
    find: "if (prevIndex >= state.commitIndex && termAt(state.log, prevIndex) !== prevTerm) {",
    replace: "if (prevIndex >= state.commitIndex && termAt(state.log, prevIndex) === undefined) {",
    killedBy: "test/raft/core/paperReplication.test.ts",
    search: {
      ...fiveNodes,
      profile: "partitions",
      overrides: { ...droppingPartitions, meanFaultGapMs: 150 },
      as: ["log matching", "follower commit bound", "persisted before sent", "commit agreement"],
    },
  },
  {
    id: "commit-unverified",
    name: "a follower commits unverified entries",
    source: "CCF#8172",
    file: `${core}/replication/follower.ts`,
    find: "commitUpTo(state, asIndex(Math.min(request.commitIndex, end)));",
    replace: "commitUpTo(state, asIndex(Math.min(request.commitIndex, state.log.lastIndex)));",
    killedBy: follower,
    search: { ...threeNodes, as: ["follower commit bound"] },
  },
  {
    id: "heartbeat-commit-too-high",
    name: "a heartbeat's commit index exceeds the follower's match index",
    source: "the dissertation, §3.5; openraft#1500",
    file: `${core}/replication/leader.ts`,
    find: "const commitIndex = asIndex(Math.min(peer.match, state.commitIndex));",
    replace: "const commitIndex = state.commitIndex;",
    killedBy: "test/raft/core/progress.test.ts",
    search: { ...fiveNodes, as: ["follower commit bound"] },
  },
  {
    id: "overwritten-entries-durable",
    name: "a completed write marks entries as durable that were replaced in the meantime",
    source: "etcd-io/raft, the ABA race of asynchronous writes",
    file: `${core}/persistence.ts`,
    find: "disk.outstanding.upTo > kept) disk.outstanding.upTo = kept;",
    replace: "disk.outstanding.upTo < 0) disk.outstanding.upTo = kept;",
    killedBy: durability,
    search: {
      ...fiveNodes,
      profile: "partitions",
      overrides: {
        faults: { partition: 2, slowDisk: 2, transfer: 1 },
        meanFaultGapMs: 150,
        meanOperationGapMs: 25,
        readShare: 0,
      },
      as: ["persisted before sent", "commit rule", "log matching"],
    },
  },
  {
    id: "stale-append-response",
    name: "an append response from an older epoch is accepted",
    source: "raft-rs#571, etcd-io/raft#349",
    file: `${core}/replication/leader.ts`,
    find: "  if (response.epoch !== peer.epoch) return;\n  const { result } = response;",
    replace: "  const { result } = response;",
    killedBy: "test/raft/core/replication.test.ts",
    search: unsearched("it needs a member that loses its log within a term"),
  },
  {
    id: "no-retransmission",
    name: "a lost probe is never retransmitted",
    source: "etcd-io/raft#52: stuck in the probe",
    file: `${core}/replication/leader.ts`,
    find: '  if (peer.mode === "probe" && peer.inflightBytes <= maxResentBytes) clearInflight(peer);\n',
    replace: '  if (peer.mode === "probe") return;\n',
    killedBy: "test/raft/core/progress.test.ts",
    search: {
      ...threeNodes,
      profile: "network",
      overrides: { faults: { transfer: 1, lossyPath: 1 }, meanFaultGapMs: 200, meanOperationGapMs: 60 },
      as: ["service", "convergence", "liveness"],
    },
  },
  {
    id: "follower-ignores-bytes",
    name: "a follower campaigns while a large append arrives",
    source: "slow is not dead",
    file: "packages/raft/src/core/step.ts",
    killedBy: "test/raft/cluster/slowLinks.test.ts",
    find: "onReceiving(state, event.from);",
    replace: "",
    search: { kind: "seeds", layer: "store", nodes: 3, durationMs: 2_000, as: ["slow links"] },
  },
  {
    id: "client-ignores-bytes",
    name: "a client closes a connection on which a large frame is in transit",
    source: "slow is not dead",
    file: "packages/client/src/rpc/connection.ts",
    killedBy: "test/raft/cluster/slowLinks.test.ts",
    find: "progress: () => this.silence.restart(),",
    replace: "",
    search: { kind: "seeds", layer: "store", nodes: 3, durationMs: 2_000, as: ["slow links"] },
  },
  {
    id: "client-polls-slow-leader",
    name: "a client polls a node whose response is 100 ms late",
    source: "an earlier version of this project",
    file: "packages/client/src/rpc/connection.ts",
    killedBy: "test/client/slowLeader.full.test.ts",
    find: "this.#due += due;",
    replace: `this.#due += due;
      const poll = (): void => {
        if (isOver || due === 0) return;
        this.#post({ id: 0, timeoutMs: 1_000, body: { kind: "status" } });
        this.#clock.after(100, poll);
      };
      this.#clock.after(100, poll);`,
    search: freeProcessor,
  },
  {
    id: "slow-node-stays-silent",
    name: "a node sends nothing while a request takes long, so that its clients reconnect",
    source: "slow is not dead",
    file: "packages/kv/src/server/connections/clientConnection.ts",
    killedBy: "test/client/slowLeader.full.test.ts",
    find: "const maxSilenceMs = 300;",
    replace: "const maxSilenceMs = Infinity;",
    search: freeProcessor,
  },
];
