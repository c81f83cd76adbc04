/** A member that lost acknowledged entries cannot vote until they are durable again. */
import { asIndex, asTerm, type RecoveryTarget } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import {
  advance,
  type Cluster,
  campaign,
  createCluster,
  entriesOf,
  finishWrite,
  nodeOf,
  receive,
  timeOut,
} from "./harness/cluster.ts";
import {
  append,
  entriesAfter,
  matched,
  preVote,
  preVoteRequest,
  vote,
  voteRequest,
} from "./harness/messages.ts";
import { queued } from "./harness/views.ts";

const recoveryTarget: RecoveryTarget = { lastIndex: asIndex(3), lastTerm: asTerm(2) };

function recoveringCluster(terms: readonly number[] = []): Cluster {
  return createCluster({
    nodes: ["a", "b", "c"],
    disks: { a: { recoveryTarget, entries: entriesOf(terms), term: asTerm(2) } },
  });
}

describe("a recovering member", () => {
  it("rejects votes and pre-votes", () => {
    const cluster = recoveringCluster();
    receive(cluster, "a", "b", preVoteRequest(3));
    receive(cluster, "a", "b", voteRequest(3));
    expect(cluster.queue.map(({ message }) => message)).toEqual([preVote(2, false), vote(3, false)]);
    expect(nodeOf(cluster, "a").disk).toMatchObject({ term: 3, vote: undefined, recoveryTarget });
  });

  it("never campaigns, not even as the sole voter", () => {
    const cluster = recoveringCluster();
    for (let round = 0; round < 10; round += 1) timeOut(cluster, "a");
    expect(nodeOf(cluster, "a").state.role).toBe("follower");
    expect(cluster.queue).toEqual([]);
    const alone = createCluster({ nodes: ["a"], disks: { a: { recoveryTarget } } });
    advance(alone, 2000);
    expect(nodeOf(alone, "a").state.role).toBe("follower");
  });

  it("forgets an unresponsive leader", () => {
    const cluster = recoveringCluster();
    receive(cluster, "a", "b", append(2, [0, 0], []));
    timeOut(cluster, "a");
    expect(nodeOf(cluster, "a").state.leader).toBeUndefined();
  });

  it("accepts entries and acknowledges only those that it has", () => {
    const cluster = recoveringCluster();
    receive(cluster, "a", "b", append(2, [0, 0], entriesAfter(0, [1, 1])));
    expect(queued(cluster, "appendResponse")).toEqual([matched(2, 0), matched(2, 2)]);
  });

  it("cannot help elect a leader if two of three members are recovering", () => {
    const cluster = createCluster({
      nodes: ["a", "b", "c"],
      disks: { a: { recoveryTarget }, b: { recoveryTarget } },
    });
    advance(cluster, 3000);
    for (const { state } of cluster.nodes.values()) expect(state.role).not.toBe("leader");
  });
});

describe("recovery", () => {
  it("ends when the target index is durable, and the next write persists that", () => {
    const cluster = recoveringCluster();
    cluster.slowDisks.add("a");
    const node = nodeOf(cluster, "a");
    receive(cluster, "a", "b", append(2, [0, 0], entriesAfter(0, [1, 1, 2])));
    expect(node.state.recoveryTarget).toEqual(recoveryTarget);
    receive(cluster, "a", "c", preVoteRequest(3, 9, 9));
    expect(queued(cluster, "preVoteResponse")).toEqual([preVote(2, false)]);
    const effects = finishWrite(cluster, "a");
    expect(effects.persist).toMatchObject({
      recoveryTarget: undefined,
      entries: [],
      truncateFrom: undefined,
    });
    finishWrite(cluster, "a");
    expect(node.disk.recoveryTarget).toBeUndefined();
    timeOut(cluster, "a");
    expect(node.state.role).toBe("preCandidate");
  });

  it("does not end while the target index is only in memory", () => {
    const cluster = recoveringCluster();
    cluster.slowDisks.add("a");
    receive(cluster, "a", "b", append(2, [0, 0], entriesAfter(0, [1, 1])));
    receive(cluster, "a", "b", append(2, [2, 1], entriesAfter(2, [2])));
    finishWrite(cluster, "a");
    expect(nodeOf(cluster, "a").state.recoveryTarget).toEqual(recoveryTarget);
    finishWrite(cluster, "a");
    expect(nodeOf(cluster, "a").state.recoveryTarget).toBeUndefined();
  });

  it("ends when the last term exceeds the target's term", () => {
    const cluster = recoveringCluster();
    receive(cluster, "a", "b", append(3, [0, 0], entriesAfter(0, [1])));
    expect(nodeOf(cluster, "a").disk.recoveryTarget).toEqual(recoveryTarget);
    receive(cluster, "a", "b", append(3, [1, 1], entriesAfter(1, [3])));
    expect(nodeOf(cluster, "a").disk.recoveryTarget).toBeUndefined();
  });

  it("ends at startup if the log is long enough", () => {
    const cluster = recoveringCluster([1, 1, 2]);
    expect(nodeOf(cluster, "a").state.recoveryTarget).toBeUndefined();
    expect(nodeOf(cluster, "a").disk.recoveryTarget).toBeUndefined();
  });

  it("lets a member catch up and vote again", () => {
    const full = entriesOf([1, 1, 2]);
    const cluster = createCluster({
      nodes: ["a", "b", "c"],
      disks: { a: { recoveryTarget }, b: { entries: full }, c: { entries: full } },
    });
    campaign(cluster, "b");
    advance(cluster, 200);
    expect(nodeOf(cluster, "a").disk).toMatchObject({ recoveryTarget: undefined, term: 3 });
    expect(nodeOf(cluster, "a").disk.entries).toHaveLength(4);
    cluster.nowMs += 151;
    receive(cluster, "a", "c", voteRequest(4));
    expect(queued(cluster, "voteResponse", "c")).toEqual([vote(4)]);
  });
});
