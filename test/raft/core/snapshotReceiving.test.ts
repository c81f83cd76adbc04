import { asIndex, asTerm, configurationOf, isPending, type SnapshotHeader, termAt } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import {
  type Cluster,
  type ClusterOptions,
  configurationFor,
  createCluster,
  entriesOf,
  finishWrite,
  idOf,
  nodeOf,
  receive,
  timeOut,
  turn,
} from "./harness/cluster.ts";
import {
  append,
  entriesAfter,
  heartbeat,
  matched,
  preVote,
  preVoteRequest,
  voteRequest,
} from "./harness/messages.ts";
import { chunk } from "./harness/snapshots.ts";
import { commitOf, queued, sentOf, termsOf } from "./harness/views.ts";

const names = ["a", "b", "c"];

/** Makes `a` a follower with these entries and this commit index. */
function follower(terms: readonly number[], commit = 0, more: Partial<ClusterOptions> = {}): Cluster {
  const cluster = createCluster({ nodes: names, disks: { a: { entries: entriesOf(terms) } }, ...more });
  receive(cluster, "a", "b", append(9, [terms.length, terms.at(-1) ?? 0], [], { commit }));
  expect(commitOf(cluster, "a")).toBe(commit);
  cluster.queue = [];
  return cluster;
}

function headerAt(index: number, term: number, voters: readonly string[] = names): SnapshotHeader {
  return {
    lastIncluded: { index: asIndex(index), term: asTerm(term) },
    chain: 7,
    configuration: { index: asIndex(Math.min(index, 3)), configuration: configurationFor(voters) },
    bytes: 2_500,
    checksum: 5,
  };
}

function receiveAll(cluster: Cluster, header: SnapshotHeader, from = "b", term = 9): void {
  const effects = receive(cluster, "a", from, chunk(term, header));
  expect(effects.chunks).toHaveLength(1);
  turn(cluster, "a", { kind: "snapshotReceived", header });
}

/** Installs the snapshot in the store and the state machine of `a`. */
function install(cluster: Cluster, header: SnapshotHeader): void {
  const node = nodeOf(cluster, "a");
  const { index, term } = header.lastIncluded;
  const rest = node.disk.entries[index - 1]?.term === term ? node.disk.entries.slice(index) : [];
  const filled = entriesOf(Array.from({ length: index }, () => term));
  node.disk.entries = [...filled, ...rest];
  node.applied = [...filled];
  turn(cluster, "a", { kind: "snapshotInstalled", header });
}

const stateOf = (cluster: Cluster) => nodeOf(cluster, "a").state;
const responses = (cluster: Cluster) => queued(cluster, "appendResponse");

describe("a snapshot at or below the commit index", () => {
  it("is acknowledged but not stored (camunda#6092, etcd#1763, #1837)", () => {
    const cluster = follower([1, 1, 2, 2], 3);
    const effects = receive(cluster, "a", "b", chunk(9, headerAt(2, 1)));
    expect(effects.chunks).toEqual([]);
    expect(responses(cluster)).toEqual([matched(9, 4)]);
    expect(termsOf(nodeOf(cluster, "a"))).toEqual([1, 1, 2, 2]);
    expect(commitOf(cluster, "a")).toBe(3);
  });

  it("is acknowledged with the commit index in a new epoch", () => {
    const cluster = follower([1, 1, 2, 2], 3);
    receive(cluster, "a", "b", chunk(9, headerAt(2, 1), { epoch: 2 }));
    expect(responses(cluster)).toEqual([matched(9, 3, 2)]);
  });
});

describe("a snapshot that contradicts a committed entry", () => {
  const message = "a snapshot never contradicts a committed entry";

  it.each([
    ["another term at the commit index", 3, 3],
    ["another term below the commit index", 2, 2],
    ["an older term above the commit index", 8, 1],
  ])("stops the node if it has %s", (_, index, term) => {
    const cluster = follower([1, 1, 2, 2], 3);
    expect(() => receive(cluster, "a", "b", chunk(9, headerAt(index, term)))).toThrow(message);
    expect(responses(cluster)).toEqual([]);
  });

  it("stops the node if it has a newer term at a compacted index", () => {
    const cluster = follower([1], 1);
    receiveAll(cluster, headerAt(8, 3));
    install(cluster, headerAt(8, 3));
    receive(cluster, "a", "b", chunk(9, headerAt(5, 2)));
    expect(() => receive(cluster, "a", "b", chunk(9, headerAt(5, 4)))).toThrow(message);
  });

  it("stops the node if the entry is committed during the download", () => {
    const cluster = follower([1, 1, 2, 2], 1);
    const header = headerAt(4, 3);
    receive(cluster, "a", "b", chunk(9, header));
    receive(cluster, "a", "b", heartbeat(9, { commit: 4 }));
    expect(() => turn(cluster, "a", { kind: "snapshotReceived", header })).toThrow(message);
  });
});

describe("a snapshot within the log (Figure 13, 6)", () => {
  it("advances the commit index and keeps the later entries", () => {
    const cluster = follower([1, 1, 2, 2, 2], 1);
    const effects = receive(cluster, "a", "b", chunk(9, headerAt(4, 2)));
    expect(effects.chunks).toEqual([]);
    expect(commitOf(cluster, "a")).toBe(4);
    expect(termsOf(nodeOf(cluster, "a"))).toEqual([1, 1, 2, 2, 2]);
    expect(responses(cluster).at(-1)).toMatchObject({ result: { kind: "matched" } });
  });

  it("is not acknowledged beyond the durable index", () => {
    const cluster = follower([1, 1], 1);
    cluster.slowDisks.add("a");
    receive(cluster, "a", "b", append(9, [2, 1], entriesAfter(2, [2, 2])));
    cluster.queue = [];
    receive(cluster, "a", "b", chunk(9, headerAt(4, 2)));
    expect(responses(cluster)).toEqual([matched(9, 2)]);
    finishWrite(cluster, "a");
    expect(responses(cluster).at(-1)).toEqual(matched(9, 4));
  });

  it("replaces the whole log if the terms conflict (Figure 13, 7)", () => {
    const cluster = follower([1, 1, 1, 1, 1, 1], 1);
    receiveAll(cluster, headerAt(4, 2));
    install(cluster, headerAt(4, 2));
    const { log, disk, commitIndex } = stateOf(cluster);
    expect(log).toMatchObject({ lastIncluded: { index: 4, term: 2 }, lastIndex: 4, runs: [] });
    expect(disk).toMatchObject({ durableIndex: 4, submittedIndex: 4 });
    expect(commitIndex).toBe(4);
    expect(responses(cluster).at(-1)).toEqual(matched(9, 4));
  });
});

describe("while a snapshot is received", () => {
  it("the follower responds with its offset after storing each chunk", () => {
    const cluster = follower([1], 1);
    const question = chunk(9, headerAt(8, 3));
    const { chunks } = receive(cluster, "a", "b", question);
    expect(queued(cluster, "snapshotResponse")).toEqual([]);
    turn(cluster, "a", { kind: "chunkStored", chunk: chunks[0]!, offset: 700 });
    const reported = { kind: "snapshotResponse", term: 9, epoch: 1, index: 8, requestOffset: 0, offset: 700 };
    expect(queued(cluster, "snapshotResponse")).toEqual([reported]);
  });

  it("the follower does not respond to a deposed leader", () => {
    const cluster = follower([1], 1);
    const { chunks } = receive(cluster, "a", "b", chunk(9, headerAt(8, 3)));
    receive(cluster, "a", "c", heartbeat(10));
    cluster.queue = [];
    turn(cluster, "a", { kind: "chunkStored", chunk: chunks[0]!, offset: 700 });
    expect(cluster.queue).toEqual([]);
    expect(stateOf(cluster).snapshots.incoming).toBeUndefined();
    turn(cluster, "a", { kind: "snapshotReceived", header: headerAt(8, 3) });
    expect(stateOf(cluster).snapshots.incoming, "the received snapshot is ignored").toBeUndefined();
  });

  it("the end of a deposed leader's snapshot does not complete another one of the same entry", () => {
    const cluster = follower([1], 1);
    const old = headerAt(8, 3);
    const other = { ...headerAt(8, 3), checksum: 6 };
    receive(cluster, "a", "b", chunk(9, old));
    receive(cluster, "a", "c", chunk(10, other));
    turn(cluster, "a", { kind: "snapshotReceived", header: old });
    expect(stateOf(cluster).snapshots.incoming).toMatchObject({ header: other, phase: "receiving" });
    turn(cluster, "a", { kind: "snapshotReceived", header: other });
    expect(isPending(stateOf(cluster).snapshots.incoming)).toBe(true);
  });

  it("a candidate steps down for a chunk from the leader of its term (nebula#1769)", () => {
    const cluster = createCluster({ nodes: names });
    timeOut(cluster, "a");
    receive(cluster, "a", "b", preVote(1));
    expect(stateOf(cluster)).toMatchObject({ role: "candidate", currentTerm: 1 });
    const { chunks } = receive(cluster, "a", "c", chunk(1, headerAt(8, 1)));
    expect(stateOf(cluster)).toMatchObject({ role: "follower", leader: idOf("c") });
    expect(chunks).toHaveLength(1);
  });

  it("a chunk from an older term is rejected with the current term (Figure 13, 1)", () => {
    const cluster = follower([1], 1);
    const effects = receive(cluster, "a", "c", chunk(8, headerAt(8, 3)));
    expect(effects.chunks).toEqual([]);
    expect(sentOf(effects, "heartbeatResponse")).toMatchObject([{ term: 9 }]);
  });

  it("new and pending reads are rejected (RATIS-2511)", () => {
    const cluster = follower([1], 1);
    turn(cluster, "a", { kind: "readRequested", id: 1 });
    receive(cluster, "a", "b", chunk(9, headerAt(8, 3)));
    turn(cluster, "a", { kind: "readRequested", id: 2 });
    expect(nodeOf(cluster, "a").reads).toEqual([
      { kind: "refused", id: 1, reason: "receivingSnapshot" },
      { kind: "refused", id: 2, reason: "receivingSnapshot" },
    ]);
  });

  it("reads resume if the download stalls or an append matches", () => {
    const cluster = follower([1], 1);
    receive(cluster, "a", "b", chunk(9, headerAt(8, 3)));
    for (let at = 0; at < 70; at += 1) {
      cluster.nowMs += 45;
      receive(cluster, "a", "b", heartbeat(9));
    }
    turn(cluster, "a", { kind: "readRequested", id: 1 });
    expect(nodeOf(cluster, "a").reads).toEqual([]);
    receive(cluster, "a", "b", chunk(9, headerAt(8, 3)));
    receive(cluster, "a", "b", append(9, [1, 1], entriesAfter(1, [3])));
    expect(stateOf(cluster).snapshots.incoming).toBeUndefined();
  });

  it("the node may still campaign, because its log may be needed", () => {
    const cluster = follower([1], 1);
    receive(cluster, "a", "b", chunk(9, headerAt(8, 3)));
    timeOut(cluster, "a");
    expect(stateOf(cluster)).toMatchObject({ role: "preCandidate", snapshots: { incoming: undefined } });
  });
});

describe("while a snapshot is installed", () => {
  it("nothing is acknowledged (openraft#561)", () => {
    const cluster = follower([1], 1);
    receiveAll(cluster, headerAt(8, 3));
    expect(nodeOf(cluster, "a").effects.install?.lastIncluded.index).toBe(8);
    receive(cluster, "a", "b", chunk(9, headerAt(8, 3), { offset: 2_500 }));
    receive(cluster, "a", "b", append(9, [8, 3], entriesAfter(8, [9]), { commit: 9 }));
    expect(responses(cluster)).toEqual([]);
    expect(queued(cluster, "snapshotResponse")).toMatchObject([{ requestOffset: 2_500, offset: 2_500 }]);
    expect(stateOf(cluster)).toMatchObject({ commitIndex: 1, log: { lastIndex: 1 } });
    install(cluster, headerAt(8, 3));
    expect(responses(cluster)).toEqual([matched(9, 8)]);
  });

  it("no log write runs at the same time", () => {
    const cluster = follower([1], 1);
    cluster.slowDisks.add("a");
    receive(cluster, "a", "b", append(9, [1, 1], entriesAfter(1, [2])));
    receiveAll(cluster, headerAt(8, 3));
    expect(nodeOf(cluster, "a").effects.install).toBeUndefined();
    finishWrite(cluster, "a");
    expect(nodeOf(cluster, "a").effects.install).toBeDefined();
    const effects = receive(cluster, "a", "c", heartbeat(12));
    expect(effects.persist, "term 12 waits").toBeUndefined();
    install(cluster, headerAt(8, 3));
    expect(nodeOf(cluster, "a").writing).toMatchObject({ term: 12, entries: [], truncateFrom: undefined });
    expect(stateOf(cluster)).toMatchObject({ currentTerm: 12, log: { lastIncluded: { index: 8 } } });
  });

  it("the node does not campaign, even on timeoutNow", () => {
    const cluster = follower([1], 1);
    receiveAll(cluster, headerAt(8, 3));
    expect(isPending(stateOf(cluster).snapshots.incoming)).toBe(true);
    timeOut(cluster, "a");
    expect(stateOf(cluster).role).toBe("follower");
    receive(cluster, "a", "b", {
      kind: "timeoutNow",
      term: asTerm(9),
      lastIndex: asIndex(1),
      lastTerm: asTerm(1),
    });
    expect(stateOf(cluster).role).toBe("follower");
    install(cluster, headerAt(8, 3));
    timeOut(cluster, "a");
    expect(stateOf(cluster).role).toBe("preCandidate");
  });

  it("a snapshot that is no longer needed is skipped", () => {
    const cluster = follower([1], 1);
    receive(cluster, "a", "b", chunk(9, headerAt(3, 2)));
    receive(cluster, "a", "b", append(9, [1, 1], entriesAfter(1, [2, 2, 2]), { commit: 4 }));
    turn(cluster, "a", { kind: "snapshotReceived", header: headerAt(3, 2) });
    expect(nodeOf(cluster, "a").effects.install).toBeUndefined();
    expect(termsOf(nodeOf(cluster, "a"))).toEqual([1, 2, 2, 2]);
  });
});

describe("a log that begins at a snapshot", () => {
  function onSnapshot(): Cluster {
    const cluster = follower([1], 1);
    receiveAll(cluster, headerAt(5, 3));
    install(cluster, headerAt(5, 3));
    cluster.queue = [];
    return cluster;
  }

  it("uses the last included entry to compare logs in elections (NuRaft#668)", () => {
    const cluster = onSnapshot();
    cluster.nowMs += 1_000;
    const table: [lastTerm: number, lastIndex: number, granted: boolean][] = [
      [2, 90, false],
      [3, 4, false],
      [3, 5, true],
      [4, 1, true],
    ];
    for (const [lastTerm, lastIndex, granted] of table) {
      const effects = receive(cluster, "a", "c", preVoteRequest(10, lastTerm, lastIndex));
      expect(sentOf(effects, "preVoteResponse")).toMatchObject([{ granted }]);
    }
    expect(sentOf(receive(cluster, "a", "c", voteRequest(10, 2, 90)), "voteResponse")).toEqual([]);
    expect(queued(cluster, "voteResponse").every(({ granted }) => !granted)).toBe(true);
  });

  it("acknowledges an append of compacted entries (openraft#511, databend#7112)", () => {
    const cluster = onSnapshot();
    receive(cluster, "a", "b", append(9, [2, 7], entriesAfter(2, [7, 7])));
    expect(responses(cluster)).toEqual([matched(9, 5)]);
    expect(stateOf(cluster).log).toMatchObject({ lastIncluded: { index: 5, term: 3 }, lastIndex: 5 });
  });

  it("accepts an append directly after the snapshot (MicroRaft d300e13)", () => {
    const cluster = onSnapshot();
    receive(cluster, "a", "b", append(9, [5, 3], entriesAfter(5, [9])));
    expect(responses(cluster).at(-1)).toEqual(matched(9, 6));
    expect(termAt(stateOf(cluster).log, asIndex(5))).toBe(3);
    receive(cluster, "a", "b", append(9, [9, 9], []));
    const { result } = responses(cluster).at(-1)!;
    expect(result).toMatchObject({ kind: "rejected", hintIndex: 6 });
  });

  it("uses the snapshot's configuration (canonical/raft#250, Figure 13, 8)", () => {
    const cluster = follower([1], 1);
    receiveAll(cluster, headerAt(5, 3, ["a", "b", "d"]));
    install(cluster, headerAt(5, 3, ["a", "b", "d"]));
    expect(configurationOf(stateOf(cluster).log)).toEqual(configurationFor(["a", "b", "d"]));
    expect(nodeOf(cluster, "a").effects.membership?.effective.index).toBe(3);
  });

  it("ends recovery if the snapshot covers the lost entries", () => {
    const recoveryTarget = { lastIndex: asIndex(4), lastTerm: asTerm(2) };
    const cluster = createCluster({
      nodes: names,
      disks: { a: { entries: entriesOf([1]), recoveryTarget } },
    });
    receiveAll(cluster, headerAt(5, 3));
    install(cluster, headerAt(5, 3));
    expect(stateOf(cluster).recoveryTarget).toBeUndefined();
    expect(nodeOf(cluster, "a").disk.recoveryTarget).toBeUndefined();
  });
});
