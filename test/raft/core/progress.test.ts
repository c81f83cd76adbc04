/** Replication to one follower: probing, flow control and loss detection. */
import { describe, expect, it } from "vitest";
import {
  advance,
  bytes,
  campaign,
  createCluster,
  deliver,
  entriesOf,
  nameOf,
  nodeOf,
  propose,
  receive,
  settle,
  turn,
} from "./harness/cluster.ts";
import { appends, beat, leading, peer, reject, replicating } from "./harness/leader.ts";
import { matched } from "./harness/messages.ts";
import { commitOf, hold, textOf } from "./harness/views.ts";

describe("probing", () => {
  it("keeps one append in flight and sends the next as soon as the response arrives", () => {
    const cluster = leading({ disks: { a: { entries: entriesOf([1, 1, 1, 1]) } } });
    expect(appends(nodeOf(cluster, "a").effects), "the first probe is still in flight").toEqual([]);
    expect(peer(cluster)).toMatchObject({ mode: "probe", next: 5 });
    expect(appends(propose(cluster, "a", "x"))).toEqual([]);
    expect(appends(reject(cluster, 4, [2, 1], 2))).toEqual([[2, 0]]);
    expect(appends(propose(cluster, "a", "y"))).toEqual([]);
  });

  it("carries entries when they are in memory", () => {
    const cluster = leading();
    expect(appends(reject(cluster, 0, [0, 0])), "a rejection of index 0 is ignored").toEqual([]);
    expect(peer(cluster).inflight).toMatchObject([{ lastIndex: 1 }]);
  });

  it("is retried on a heartbeat response only after a full heartbeat interval", () => {
    const cluster = leading();
    cluster.nowMs += 49;
    expect(appends(beat(cluster))).toEqual([]);
    cluster.nowMs += 1;
    expect(appends(beat(cluster))).toEqual([[0, 1]]);
    expect(appends(beat(cluster))).toEqual([]);
  });

  it("ends with a match, and counts the probe's entries as sent", () => {
    const cluster = leading();
    propose(cluster, "a", "x");
    expect(appends(receive(cluster, "a", "b", matched(1, 0, peer(cluster).epoch)))).toEqual([[1, 1]]);
    expect(peer(cluster)).toMatchObject({ mode: "replicate", match: 0, next: 3 });
  });

  it("ends without new entries if the follower is up to date", () => {
    const cluster = leading();
    receive(cluster, "a", "b", matched(1, 1, peer(cluster).epoch));
    expect(peer(cluster)).toMatchObject({ mode: "replicate", match: 1 });
  });

  it("needs one probe per conflicting term", () => {
    // The leader's log is 1 1 1 5 5 5 5. Each row has the follower's hint and the next probe's prevIndex.
    const table: [hint: [number, number], next: number][] = [
      [[7, 4], 3], // Terms above 4 cannot match, so go back to the end of term 1.
      [[7, 5], 6], // Same term, so go back one entry.
      [[4, 5], 4],
      [[2, 1], 2],
      [[6, 3], 3],
      [[0, 0], 0],
    ];
    for (const [hint, prev] of table) {
      const cluster = leading({ disks: { a: { entries: entriesOf([1, 1, 1, 5, 5, 5, 5]) } } });
      expect(appends(reject(cluster, 7, hint, 6)), `hint ${hint}`).toEqual([[prev, 0]]);
    }
  });

  it("ignores a rejection of an earlier probe", () => {
    const cluster = leading({ disks: { a: { entries: entriesOf([1, 1, 1, 1, 1]) } } });
    reject(cluster, 5, [3, 1], 2);
    expect(peer(cluster).next).toBe(4);
    expect(appends(reject(cluster, 5, [3, 1], 2))).toEqual([]);
    expect(peer(cluster).next).toBe(4);
  });

  it("terminates even if the follower's hints are invalid", () => {
    const cluster = leading({ disks: { a: { entries: entriesOf([1, 1, 1, 1, 1]) } } });
    let probes = 0;
    while (peer(cluster).next > 1 && probes < 20) {
      reject(cluster, peer(cluster).next - 1, [99, 99], 2);
      probes += 1;
    }
    expect(probes).toBe(5);
  });
});

describe("replicating", () => {
  it("sends all proposals of a turn in one append, before they are acknowledged", () => {
    const cluster = replicating();
    const proposal = (id: number) => ({ kind: "proposed", id, entry: "command", data: bytes("x") }) as const;
    expect(appends(turn(cluster, "a", proposal(1), proposal(2), proposal(3)))).toEqual([[1, 3]]);
    expect(appends(propose(cluster, "a", "y"))).toEqual([[4, 1]]);
    expect(peer(cluster)).toMatchObject({ match: 1, next: 6 });
  });

  it("limits the number of appends in flight", () => {
    const cluster = replicating({ core: { maxInflightAppends: 2 } });
    expect(appends(propose(cluster, "a", "1"))).toEqual([[1, 1]]);
    expect(appends(propose(cluster, "a", "2"))).toEqual([[2, 1]]);
    expect(appends(propose(cluster, "a", "3"))).toEqual([]);
    expect(appends(propose(cluster, "a", "4"))).toEqual([]);
    expect(appends(receive(cluster, "a", "b", matched(1, 2, peer(cluster).epoch)))).toEqual([[3, 2]]);
    expect(appends(receive(cluster, "a", "b", matched(1, 5, peer(cluster).epoch)))).toEqual([[5, 0]]);
    expect(peer(cluster)).toMatchObject({ inflight: [], inflightBytes: 0 });
  });

  it("limits the bytes in flight, but lets one append exceed the limit", () => {
    const cluster = replicating({ core: { maxInflightBytes: 10 } });
    expect(appends(propose(cluster, "a", "123456"))).toEqual([[1, 1]]);
    expect(appends(propose(cluster, "a", "a large one, larger than the window"))).toEqual([[2, 1]]);
    expect(appends(propose(cluster, "a", "x"))).toEqual([]);
    expect(appends(receive(cluster, "a", "b", matched(1, 3, peer(cluster).epoch)))).toEqual([[3, 1]]);
    expect(peer(cluster).inflightBytes).toBe(1);
  });

  it("splits appends by size and sends an oversized entry on its own", () => {
    const cluster = replicating({ core: { maxAppendBytes: 10 } });
    const proposal = (text: string) =>
      ({ kind: "proposed", id: 1, entry: "command", data: bytes(text) }) as const;
    const effects = turn(cluster, "a", ...["12345", "12345", "1", "a much larger entry", "1"].map(proposal));
    expect(appends(effects)).toEqual([
      [1, 2],
      [3, 1],
      [4, 1],
      [5, 1],
    ]);
  });

  it("detects a lost append through heartbeat responses", () => {
    const cluster = replicating();
    propose(cluster, "a", "lost");
    propose(cluster, "a", "y");
    cluster.nowMs += 49;
    expect(appends(beat(cluster))).toEqual([]);
    cluster.nowMs += 1;
    expect(appends(beat(cluster)), "an empty append that only an up-to-date follower accepts").toEqual([
      [3, 0],
    ]);
    expect(appends(reject(cluster, 3, [1, 1]))).toEqual([[1, 2]]);
    expect(peer(cluster).mode).toBe("probe");
  });

  it("recovers if a full window is lost (etcd#14633)", () => {
    const cluster = createCluster({ nodes: ["a", "b", "c"], core: { maxInflightAppends: 2 } });
    campaign(cluster, "a");
    advance(cluster, 100);
    cluster.drop = ({ message }) => message.kind === "appendRequest";
    for (const text of ["1", "2", "3", "4"]) propose(cluster, "a", text);
    cluster.drop = undefined;
    advance(cluster, 200);
    for (const node of cluster.nodes.values()) {
      expect(node.applied.map(textOf).slice(1)).toEqual(["1", "2", "3", "4"]);
    }
  });

  it("recovers from lost acks", () => {
    const cluster = createCluster({ nodes: ["a", "b", "c"] });
    campaign(cluster, "a");
    advance(cluster, 100);
    cluster.drop = ({ message }) => message.kind === "appendResponse";
    propose(cluster, "a", "x");
    settle(cluster);
    expect(commitOf(cluster, "a")).toBe(1);
    cluster.drop = undefined;
    advance(cluster, 110);
    expect(commitOf(cluster, "a")).toBe(2);
  });

  it("recovers from reordered appends", () => {
    const cluster = createCluster({ nodes: ["a", "b"] });
    campaign(cluster, "a");
    advance(cluster, 100);
    for (const text of ["1", "2", "3"]) propose(cluster, "a", text);
    for (const envelope of hold(cluster, () => true).reverse()) deliver(cluster, envelope);
    settle(cluster);
    advance(cluster, 100);
    expect(nodeOf(cluster, "b").applied.map(textOf)).toEqual(["noop", "1", "2", "3"]);
  });

  it("announces a commit without waiting for the next heartbeat", () => {
    const cluster = createCluster({ nodes: ["a", "b", "c"] });
    campaign(cluster, "a");
    propose(cluster, "a", "x");
    settle(cluster);
    for (const name of ["a", "b", "c"]) expect(commitOf(cluster, name)).toBe(2);
  });

  it("limits a heartbeat's commit index to the follower's match index", () => {
    const cluster = replicating();
    cluster.nowMs += 50;
    const beats = turn(cluster, "a", { kind: "tick" }).send.filter(
      ({ message }) => message.kind === "heartbeat",
    );
    const reported = beats.map(({ to, message }) => [
      nameOf(to),
      (message as { commitIndex?: number }).commitIndex,
    ]);
    expect(commitOf(cluster, "a")).toBe(1);
    expect(reported).toEqual([
      ["b", 1],
      ["c", 0],
    ]);
  });

  it("ignores an ack below the match index or beyond the log", () => {
    const cluster = replicating();
    propose(cluster, "a", "x");
    const { epoch } = peer(cluster);
    receive(cluster, "a", "b", matched(1, 2, epoch));
    receive(cluster, "a", "b", matched(1, 1, epoch));
    receive(cluster, "a", "b", matched(1, 77, epoch));
    expect(peer(cluster)).toMatchObject({ match: 2, next: 3 });
  });
});
