/** Helpers for testing leader `a` while the test acts as follower `b`. */
import type { Effects, Progress } from "@quorate/raft";
import { expect } from "vitest";
import { type Cluster, type ClusterOptions, createCluster, idOf, nodeOf, receive, turn } from "./cluster.ts";
import { heartbeatResponse, matched, preVote, rejected, vote } from "./messages.ts";
import { sentOf } from "./views.ts";

/** Returns a cluster in which `a` has just won the next term. */
export function leading(more: Partial<ClusterOptions> = {}): Cluster {
  const cluster = createCluster({ nodes: ["a", "b", "c"], ...more });
  const term = nodeOf(cluster, "a").state.currentTerm + 1;
  for (let guard = 0; nodeOf(cluster, "a").state.role === "follower" && guard < 20; guard += 1) {
    cluster.nowMs += 50;
    turn(cluster, "a", { kind: "tick" });
  }
  receive(cluster, "a", "c", preVote(term));
  receive(cluster, "a", "c", vote(term));
  expect(nodeOf(cluster, "a").state.role).toBe("leader");
  return cluster;
}

export function peer(cluster: Cluster, name = "b"): Progress {
  return nodeOf(cluster, "a").state.leaderState!.peers.get(idOf(name))!;
}

/** Returns [prevIndex, entry count] for each append to `b`. */
export function appends(effects: Effects): [number, number][] {
  const toB = effects.send.filter(({ to }) => to === idOf("b"));
  return sentOf({ ...effects, send: toB }, "appendRequest").map(({ prevIndex, entries }) => [
    prevIndex,
    entries.length,
  ]);
}

export function replicating(more: Partial<ClusterOptions> = {}): Cluster {
  const cluster = leading(more);
  receive(cluster, "a", "b", matched(1, 1, peer(cluster).epoch));
  expect(peer(cluster)).toMatchObject({ mode: "replicate", match: 1, next: 2, inflight: [] });
  return cluster;
}

/** Delivers a heartbeat response from `b` in the current epoch. */
export function beat(cluster: Cluster, term = 1): Effects {
  return receive(cluster, "a", "b", heartbeatResponse(term, { epoch: peer(cluster).epoch }));
}

export function reject(cluster: Cluster, index: number, hint: readonly [number, number], term = 1): Effects {
  return receive(cluster, "a", "b", rejected(term, index, hint, peer(cluster).epoch));
}
