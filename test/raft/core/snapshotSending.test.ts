import type { Effects, Message } from "@quorate/raft";
import { asIndex, asTerm, entryOverheadBytes } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import {
  advance,
  answerLoad,
  type Cluster,
  type ClusterOptions,
  campaign,
  createCluster,
  heal,
  idOf,
  nodeOf,
  partition,
  propose,
  receive,
  settle,
  turn,
} from "./harness/cluster.ts";
import { heartbeatResponse, matched } from "./harness/messages.ts";
import { chunksIn, contentBytes, type Runtime, run, takeSnapshot, withRuntime } from "./harness/snapshots.ts";
import { commitOf, queued, sentOf } from "./harness/views.ts";

const three = ["a", "b", "c"];

/** Leader `a` has compacted its whole log while `c` was partitioned. The partition is now healed. */
function behind(more: Partial<ClusterOptions> = {}): { cluster: Cluster; runtime: Runtime } {
  const cluster = createCluster({ nodes: three, ...more });
  const runtime = withRuntime(cluster);
  partition(cluster, ["a", "b"]);
  campaign(cluster, "a");
  for (const text of ["x", "y", "z"]) {
    propose(cluster, "a", text);
    settle(cluster);
  }
  advance(cluster, 400); // Long enough for c to count as unreachable.
  takeSnapshot(cluster, "a");
  heal(cluster);
  expect(nodeOf(cluster, "a").state.log.lastIncluded.index).toBe(4);
  return { cluster, runtime };
}

function progress(cluster: Cluster, name = "c") {
  const peer = nodeOf(cluster, "a").state.leaderState?.peers.get(idOf(name));
  if (peer === undefined) throw new Error(`a does not lead ${name}`);
  return peer;
}

/** Starts an upload to `c`, whose responses the test supplies. */
function asked(): Cluster {
  const { cluster } = behind();
  hear(cluster);
  expect(progress(cluster).mode).toBe("snapshot");
  return cluster;
}

function hear(cluster: Cluster): Effects {
  const { currentTerm } = nodeOf(cluster, "a").state;
  const { epoch } = progress(cluster);
  return receive(cluster, "a", "c", heartbeatResponse(currentTerm, { epoch }));
}

function answer(cluster: Cluster, requestOffset: number, offset: number): Effects {
  const { currentTerm: term } = nodeOf(cluster, "a").state;
  const { epoch } = progress(cluster);
  const message: Message = {
    kind: "snapshotResponse",
    term,
    epoch,
    index: asIndex(4),
    requestOffset,
    offset,
  };
  return receive(cluster, "a", "c", message);
}

function load(cluster: Cluster, effects: Effects): Effects {
  const [chunkLoad] = effects.chunkLoads;
  if (chunkLoad === undefined) throw new Error("no chunk was requested");
  return turn(cluster, "a", { kind: "chunkLoaded", load: chunkLoad, data: new Uint8Array(chunkLoad.bytes) });
}

describe("a follower whose next entry was compacted", () => {
  it("receives the snapshot without a new write, and continues after it (openraft#1828)", () => {
    const { cluster, runtime } = behind();
    run(cluster, runtime, 400);
    expect(commitOf(cluster, "c")).toBe(4);
    expect(nodeOf(cluster, "c").state.log).toMatchObject({
      lastIncluded: { index: 4, term: 1 },
      lastIndex: 4,
    });
    expect(progress(cluster)).toMatchObject({ mode: "replicate", match: 4, next: 5, upload: undefined });
    propose(cluster, "a", "next");
    run(cluster, runtime, 60);
    expect(nodeOf(cluster, "c").applied.map(({ index }) => index)).toEqual([1, 2, 3, 4, 5]);
  });

  it("is never sent an append whose previous entry is compacted (etcd-io/raft#31, #36)", () => {
    const { cluster, runtime } = behind();
    const seen: (readonly [number, number])[] = [];
    let count = 0;
    cluster.drop = ({ message }) => {
      if (message.kind === "appendRequest") {
        const { lastIncluded } = nodeOf(cluster, "a").state.log;
        expect(message.prevIndex).toBeGreaterThanOrEqual(lastIncluded.index);
        seen.push([message.prevIndex, message.prevTerm]);
      }
      count += 1;
      return count % 3 === 0;
    };
    for (let round = 0; round < 8; round += 1) {
      propose(cluster, "a", `${round}`);
      run(cluster, runtime, 100);
      takeSnapshot(cluster, "a");
    }
    cluster.drop = undefined;
    run(cluster, runtime, 2_000);
    expect(seen.every(([index, term]) => index === 0 || term > 0)).toBe(true);
    expect(commitOf(cluster, "c")).toBe(nodeOf(cluster, "a").state.log.lastIndex);
  });

  it("is sent no entries that were read before they were compacted", () => {
    const cluster = createCluster({ nodes: three, core: { maxCachedBytes: 0 } });
    cluster.slowLoads = true;
    partition(cluster, ["a", "b"]);
    campaign(cluster, "a");
    for (const text of ["x", "y", "z"]) {
      propose(cluster, "a", text);
      settle(cluster);
    }
    receive(cluster, "a", "c", matched(1, 1, progress(cluster).epoch));
    const [read] = nodeOf(cluster, "a").loads;
    expect(read).toMatchObject({ from: 2, peer: idOf("c") });
    takeSnapshot(cluster, "a", { compactableTo: 2 });
    if (read === undefined) throw new Error("nothing was read");
    const effects = answerLoad(cluster, "a", read);
    expect(sentOf(effects, "appendRequest")).toEqual([]);
    expect(progress(cluster).mode).toBe("snapshot");
  });

  it("is sent no snapshot while it is unreachable", () => {
    const { cluster, runtime } = behind();
    partition(cluster, ["a", "b"]);
    run(cluster, runtime, 2_000);
    expect(progress(cluster)).toMatchObject({ upload: undefined });
  });

  it("keeps receiving heartbeats and does not campaign", () => {
    const { cluster, runtime } = behind({ core: { maxSnapshotBytesPerSecond: 1_000 } });
    run(cluster, runtime, 1_500);
    expect(progress(cluster).mode).toBe("snapshot");
    expect(nodeOf(cluster, "c").state).toMatchObject({ role: "follower", currentTerm: 1, leader: idOf("a") });
  });
});

describe("a snapshot upload", () => {
  it("queries the offset and then keeps one chunk in flight", () => {
    const { cluster } = behind();
    expect(chunksIn(hear(cluster).send)).toEqual([[0, 0]]);
    const first = answer(cluster, 0, 0);
    expect(first.chunkLoads).toMatchObject([{ offset: 0, bytes: 1_024 }]);
    expect(chunksIn(load(cluster, first).send)).toEqual([[0, 1_024]]);
    expect(chunksIn(propose(cluster, "a", "more").send), "no chunk before the response").toEqual([]);
    cluster.nowMs += 1;
    const second = answer(cluster, 0, 1_024);
    expect(second.chunkLoads).toMatchObject([{ offset: 1_024, bytes: 1_024 }]);
    load(cluster, second);
    cluster.nowMs += 1;
    const last = answer(cluster, 1_024, 2_048);
    expect(last.chunkLoads).toMatchObject([{ offset: 2_048, bytes: contentBytes - 2_048 }]);
  });

  it("resumes at the follower's offset", () => {
    const cluster = asked();
    expect(answer(cluster, 0, 2_048).chunkLoads).toMatchObject([{ offset: 2_048 }]);
  });

  it("ignores a response for an earlier chunk, another epoch or an invalid offset", () => {
    const cluster = asked();
    load(cluster, answer(cluster, 0, 1_024));
    cluster.nowMs += 10;
    expect(answer(cluster, 0, 0).chunkLoads, "a duplicate of an earlier response").toEqual([]);
    expect(answer(cluster, 1_024, contentBytes + 1).chunkLoads).toEqual([]);
    const late: Message = {
      kind: "snapshotResponse",
      term: asTerm(1),
      epoch: progress(cluster).epoch + 1,
      index: asIndex(4),
      requestOffset: 1_024,
      offset: 2_048,
    };
    expect(receive(cluster, "a", "c", late).chunkLoads).toEqual([]);
    expect(answer(cluster, 1_024, 2_048).chunkLoads).toHaveLength(1);
  });

  it("respects the rate limit", () => {
    const { cluster, runtime } = behind({
      core: { maxSnapshotBytesPerSecond: 5_000, snapshotChunkBytes: 100 },
    });
    run(cluster, runtime, 300);
    const sent = runtime.loads.length * 100;
    expect(sent).toBeGreaterThan(1_000);
    expect(sent).toBeLessThanOrEqual(5_000 * 0.3 + 100);
  });

  it("retries with back-off and eventually gives up", () => {
    const cluster = asked();
    const askedMs: number[] = [];
    const beganMs = cluster.nowMs;
    for (let at = 0; at < 30_000 && progress(cluster).upload !== undefined; at += 50) {
      cluster.nowMs += 50;
      const effects = hear(cluster);
      receive(cluster, "a", "b", heartbeatResponse(1, { epoch: progress(cluster, "b").epoch }));
      if (chunksIn(effects.send).length > 0) askedMs.push(cluster.nowMs - beganMs);
    }
    expect(askedMs.slice(0, 4)).toEqual([300, 900, 2_100, 4_500]);
    expect(askedMs.length).toBeLessThan(12);
  });

  it("resumes as soon as an unreachable follower responds again", () => {
    const { cluster, runtime } = behind({ core: { maxSnapshotBytesPerSecond: 10_000 } });
    run(cluster, runtime, 100);
    partition(cluster, ["a", "b"]);
    run(cluster, runtime, 5_000);
    expect(progress(cluster).upload?.dueMs).toBeGreaterThan(cluster.nowMs + 4_000);
    heal(cluster);
    run(cluster, runtime, 400);
    expect(commitOf(cluster, "c")).toBe(4);
  });

  it("recovers from a lost response", () => {
    const { cluster, runtime } = behind();
    let lost = 0;
    cluster.drop = ({ message }) => message.kind === "snapshotResponse" && lost++ === 2;
    run(cluster, runtime, 2_000);
    expect(lost).toBeGreaterThan(3);
    expect(commitOf(cluster, "c")).toBe(4);
  });

  it("is aborted by a new term, and its late events are ignored (scylla#29092)", () => {
    const cluster = asked();
    const effects = answer(cluster, 0, 0);
    const { epoch } = progress(cluster);
    const reported = receive(cluster, "a", "b", heartbeatResponse(5));
    expect(reported.snapshots).toMatchObject([{ kind: "aborted", peer: idOf("c") }]);
    expect(load(cluster, effects).send).toEqual([]);
    const late: Message = {
      kind: "snapshotResponse",
      term: asTerm(1),
      epoch,
      index: asIndex(4),
      requestOffset: 0,
      offset: 1_024,
    };
    expect(receive(cluster, "a", "c", late).send).toEqual([]);
    expect(nodeOf(cluster, "a").state).toMatchObject({ role: "follower", currentTerm: 5 });
  });

  it("blocks neither leadership transfers nor the removal of its peer (tikv#16435, #17213)", () => {
    const { cluster, runtime } = behind();
    cluster.drop = ({ message }) => message.kind === "snapshotChunk";
    run(cluster, runtime, 100);
    expect(progress(cluster).mode).toBe("snapshot");
    const effects = turn(cluster, "a", {
      kind: "membershipRequested",
      id: 9,
      changes: [{ kind: "remove", id: idOf("c") }],
      ifIndex: undefined,
    });
    expect(effects.memberships).toMatchObject([{ kind: "appended" }]);
    const ended: string[] = [];
    const { observe } = cluster;
    cluster.observe = (node) => {
      observe?.(node);
      for (const { kind } of node.effects.snapshots) ended.push(kind);
    };
    run(cluster, runtime, 4_000);
    expect(nodeOf(cluster, "a").state.leaderState?.peers.has(idOf("c"))).toBe(false);
    expect(ended).toContain("aborted");
    turn(cluster, "a", { kind: "transferRequested", id: 3, target: idOf("b") });
    run(cluster, runtime, 300);
    expect(nodeOf(cluster, "b").state.role).toBe("leader");
  });

  it("ends if the follower can continue from the log", () => {
    const cluster = asked();
    const effects = receive(cluster, "a", "c", matched(1, 4, progress(cluster).epoch));
    expect(effects.snapshots).toMatchObject([{ kind: "superseded" }]);
    expect(progress(cluster)).toMatchObject({ mode: "probe", match: 4, next: 5 });
    expect(sentOf(effects, "appendRequest")).toMatchObject([{ prevIndex: 4, prevTerm: 1 }]);
  });

  it("does not mistake late responses to queries for corruption", () => {
    const { cluster, runtime } = behind({ core: { snapshotChunkBytes: contentBytes } });
    let queries = 0;
    cluster.drop = ({ message }) => message.kind === "snapshotChunk" && ++queries > 0;
    run(cluster, runtime, 2_500);
    expect(queries).toBe(4);
    for (let late = 0; late < 4; late += 1) {
      cluster.nowMs += 10;
      load(cluster, answer(cluster, 0, 0));
    }
    expect(progress(cluster).upload?.restarts).toBe(0);
  });

  it("appends one no-op after an unreadable snapshot, but not during a leadership transfer", () => {
    const cluster = asked();
    const { log } = nodeOf(cluster, "a").state;
    const [chunkLoad] = answer(cluster, 0, 0).chunkLoads;
    turn(cluster, "a", { kind: "transferRequested", id: 3, target: idOf("c") });
    turn(cluster, "a", { kind: "chunkLoaded", load: chunkLoad!, data: undefined });
    expect(log.lastIndex).toBe(4);
    advance(cluster, 1_000);
    expect([log.lastIndex, commitOf(cluster, "a")]).toEqual([5, 5]);
  });

  it.each([1_024, contentBytes])("replaces a corrupt snapshot (chunks of %i bytes)", (snapshotChunkBytes) => {
    const { cluster, runtime } = behind({ core: { snapshotChunkBytes } });
    runtime.damaged = 99;
    let wanted = 0;
    const { observe } = cluster;
    cluster.observe = (node) => {
      observe?.(node);
      if (node.effects.snapshotWanted) wanted += 1;
    };
    run(cluster, runtime, 2_000);
    expect(wanted).toBe(1);
    expect(runtime.loads.length, "no loop").toBeLessThanOrEqual(12);
    runtime.damaged = 0;
    takeSnapshot(cluster, "a");
    run(cluster, runtime, 500);
    expect(commitOf(cluster, "c")).toBe(5);
  });

  it("catches up a learner, which keeps its progress when promoted", () => {
    const { cluster, runtime } = behind();
    run(cluster, runtime, 500);
    const change = (kind: "demote" | "promote") =>
      turn(cluster, "a", {
        kind: "membershipRequested",
        id: 9,
        changes: [{ kind, id: idOf("c") }],
        ifIndex: undefined,
      });
    expect(change("demote").memberships).toMatchObject([{ kind: "appended" }]);
    run(cluster, runtime, 300);
    partition(cluster, ["a", "b"]);
    for (const text of ["p", "q"]) propose(cluster, "a", text);
    run(cluster, runtime, 100);
    takeSnapshot(cluster, "a");
    heal(cluster);
    run(cluster, runtime, 600);
    const { match, epoch } = progress(cluster);
    expect(match).toBe(nodeOf(cluster, "a").state.log.lastIndex);
    expect(change("promote").memberships).toMatchObject([{ kind: "appended" }]);
    expect(progress(cluster)).toMatchObject({ epoch });
    expect(progress(cluster).match).toBeGreaterThanOrEqual(match);
  });
});

describe("compaction", () => {
  it("keeps a tail by count and bytes, and respects the store's limit", () => {
    const table: [tail: number, tailBytes: number, compactableTo: number, expected: number][] = [
      [0, 0, 11, 11],
      [3, 1_000, 11, 8],
      [3, 2 * (10 + entryOverheadBytes), 11, 9],
      [3, 2 * (10 + entryOverheadBytes) - 1, 11, 10],
      [3, 1_000, 5, 5],
      [50, 11 * (10 + entryOverheadBytes), 11, 0],
    ];
    for (const [compactionTailEntries, compactionTailBytes, compactableTo, expected] of table) {
      const cluster = createCluster({ nodes: ["a"], core: { compactionTailEntries, compactionTailBytes } });
      turn(cluster, "a", { kind: "tick" });
      for (let at = 0; at < 10; at += 1) propose(cluster, "a", "0123456789");
      expect(commitOf(cluster, "a")).toBe(11);
      takeSnapshot(cluster, "a", { compactableTo });
      expect(nodeOf(cluster, "a").state.log.lastIncluded.index).toBe(expected);
    }
  });

  it("keeps the same tail if its entries have left the cache", () => {
    const bytes = 3 * (10 + entryOverheadBytes);
    const core = { compactionTailEntries: 50, compactionTailBytes: bytes, maxCachedBytes: 0 };
    const cluster = createCluster({ nodes: ["a"], core });
    turn(cluster, "a", { kind: "tick" });
    for (let at = 0; at < 10; at += 1) propose(cluster, "a", "0123456789");
    takeSnapshot(cluster, "a");
    expect(nodeOf(cluster, "a").state.log.lastIncluded.index).toBe(8);
  });

  it("waits a limited time for a follower that is receiving a snapshot (hashicorp/raft#697)", () => {
    const { cluster, runtime } = behind();
    cluster.drop = ({ message }) => message.kind === "snapshotChunk";
    run(cluster, runtime, 100);
    expect(progress(cluster).upload?.header.lastIncluded.index).toBe(4);
    const boundaries: number[] = [];
    for (let round = 0; round < 6; round += 1) {
      propose(cluster, "a", `${round}`);
      run(cluster, runtime, 20);
      takeSnapshot(cluster, "a");
      boundaries.push(nodeOf(cluster, "a").state.log.lastIncluded.index);
    }
    expect(boundaries).toEqual([4, 4, 4, 4, 9, 10]);
  });

  it("lets a follower catch up with one snapshot during continuous writes", () => {
    const { cluster, runtime } = behind({ core: { maxSnapshotBytesPerSecond: 20_000 } });
    let begun = 0;
    const { observe } = cluster;
    cluster.observe = (node) => {
      observe?.(node);
      begun += node.effects.snapshots.filter(({ kind }) => kind === "started").length;
    };
    for (let round = 0; round < 40; round += 1) {
      propose(cluster, "a", `${round}`);
      run(cluster, runtime, 20);
      if (round % 10 === 9) takeSnapshot(cluster, "a");
    }
    run(cluster, runtime, 500);
    expect(commitOf(cluster, "c")).toBe(nodeOf(cluster, "a").state.log.lastIndex);
    expect(begun).toBe(1);
  });

  it("keeps the effective configuration and the terms of the remaining entries", () => {
    const { cluster } = behind();
    propose(cluster, "a", "p");
    settle(cluster);
    const { log } = nodeOf(cluster, "a").state;
    expect(log.configurations).toHaveLength(1);
    expect(log.runs).toEqual([{ firstIndex: 5, term: 1 }]);
    expect(queued(cluster, "appendRequest", "b")).toEqual([]);
  });
});
