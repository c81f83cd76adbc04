import { type Role, tickNeedsInput } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import {
  advance,
  advanceUntil,
  type Cluster,
  campaign,
  crash,
  createCluster,
  idOf,
  nameOf,
  nodeOf,
  receive,
  restart,
  timeOut,
  turn,
} from "./harness/cluster.ts";
import { append, heartbeat, heartbeatResponse } from "./harness/messages.ts";
import { leaderOf, queued, sentOf } from "./harness/views.ts";

const five = ["a", "b", "c", "d", "e"];

function led(nodes: readonly string[], by: string): Cluster {
  const cluster = createCluster({ nodes });
  campaign(cluster, by);
  advance(cluster, 100);
  expect(leaderOf(cluster)?.id).toBe(idOf(by));
  return cluster;
}

function role(cluster: Cluster, name: string): Role {
  return nodeOf(cluster, name).state.role;
}

describe("failover", () => {
  it("a dead leader is almost always replaced within two election timeouts", () => {
    const gaps: number[] = [];
    for (let seed = 1; seed <= 60; seed += 1) {
      const cluster = createCluster({ nodes: five, core: { seed } });
      advance(cluster, 1500);
      const start = cluster.nowMs;
      crash(cluster, nameOf(leaderOf(cluster)!.id));
      advanceUntil(cluster, () => leaderOf(cluster) !== undefined);
      gaps.push(cluster.nowMs - start);
    }
    gaps.sort((x, y) => x - y);
    expect(gaps[30]).toBeLessThan(300);
    expect(gaps[57]).toBeLessThan(600);
    expect(gaps[59]).toBeLessThan(1500);
  });

  it("restarting all nodes elects a leader in a higher term", () => {
    const cluster = led(five, "a");
    for (const name of five) crash(cluster, name);
    for (const name of five) restart(cluster, name);
    advance(cluster, 2000);
    expect(leaderOf(cluster)!.state.currentTerm).toBeGreaterThan(1);
  });

  it("without faults there is one leader and no second election", () => {
    const cluster = createCluster({ nodes: five });
    advance(cluster, 2000);
    const { currentTerm } = leaderOf(cluster)!.state;
    advance(cluster, 30_000);
    expect(leaderOf(cluster)!.state.currentTerm).toBe(currentTerm);
  });
});

describe("a process pause", () => {
  it("restarts a follower's election timer", () => {
    const cluster = createCluster({ nodes: ["a", "b", "c"] });
    receive(cluster, "a", "b", heartbeat(1));
    cluster.nowMs += 5000;
    expect(sentOf(turn(cluster, "a", { kind: "tick" }), "preVoteRequest")).toEqual([]);
    expect(nodeOf(cluster, "a").state.election.deadlineMs - cluster.nowMs).toBeGreaterThanOrEqual(150);
    timeOut(cluster, "a");
    expect(role(cluster, "a"), "the next timeout starts an election").toBe("preCandidate");
  });

  it("gives a leader one election timeout to reach its quorum", () => {
    const cluster = led(["a", "b", "c"], "a");
    cluster.drop = () => true;
    cluster.nowMs += 5000;
    turn(cluster, "a", { kind: "tick" });
    expect(role(cluster, "a")).toBe("leader");
    const start = cluster.nowMs;
    advanceUntil(cluster, () => role(cluster, "a") !== "leader");
    expect(cluster.nowMs - start).toBeLessThanOrEqual(305);
  });

  it("is not assumed if the tick arrives on time", () => {
    for (let round = 0; round < 50; round += 1) {
      const cluster = createCluster({ nodes: ["a", "b", "c"] });
      receive(cluster, "a", "b", heartbeat(1));
      cluster.nowMs = nodeOf(cluster, "a").effects.nextDeadlineMs;
      turn(cluster, "a", { kind: "tick" });
      expect(role(cluster, "a")).toBe("preCandidate");
    }
  });

  /** Returns the role of a follower whose leader is silent, after ticks that are late by the given times. */
  function roleAfter(...delaysMs: number[]): Role {
    const cluster = createCluster({ nodes: ["a", "b", "c"] });
    receive(cluster, "a", "b", heartbeat(1));
    for (const lateMs of delaysMs) {
      cluster.nowMs = nodeOf(cluster, "a").effects.nextDeadlineMs + lateMs;
      turn(cluster, "a", { kind: "tick" });
    }
    return role(cluster, "a");
  }

  it("is assumed if a follower's tick is late by more than a fifth of a heartbeat interval", () => {
    expect(roleAfter(10)).toBe("preCandidate");
    for (const lateMs of [11, 150, 151]) expect(roleAfter(lateMs)).toBe("follower");
  });

  it("is assumed repeatedly only if the ticks are late by more than the minimum election timeout", () => {
    expect(roleAfter(11, 11, 11)).toBe("preCandidate");
    expect(roleAfter(150, 150)).toBe("preCandidate");
    expect(roleAfter(151, 151)).toBe("follower");
  });

  it("a clock that stops or goes backwards is harmless", () => {
    const cluster = led(["a", "b", "c"], "a");
    cluster.nowMs -= 500;
    turn(cluster, "a", { kind: "tick" });
    receive(cluster, "b", "a", heartbeat(1));
    expect(nodeOf(cluster, "a").state.nowMs).toBe(cluster.nowMs + 500);
    expect(role(cluster, "a")).toBe("leader");
  });
});

describe("ticks", () => {
  it("wait for pending input if they could give up on the leader, the quorum or the disk", () => {
    const cluster = createCluster({ nodes: ["a", "b", "c"], core: { diskStallMs: 100 } });
    campaign(cluster, "a");
    advance(cluster, 100);
    const needsInput = (name: string, afterMs: number): boolean =>
      tickNeedsInput(nodeOf(cluster, name).state, cluster.nowMs + afterMs);
    expect([needsInput("a", 200), needsInput("a", 300), needsInput("b", 0)]).toEqual([false, true, true]);
    cluster.slowDisks.add("a");
    turn(cluster, "a", { kind: "proposed", id: 1, entry: "command", data: new Uint8Array(1) });
    expect([needsInput("a", 99), needsInput("a", 100)]).toEqual([false, true]);
  });

  it("are harmless at any time and always leave a future deadline", () => {
    const cluster = led(["a", "b", "c"], "a");
    for (const name of ["a", "b"]) {
      for (let round = 0; round < 50; round += 1) {
        cluster.nowMs += round % 7;
        const effects = turn(cluster, name, { kind: "tick" });
        expect(effects.nextDeadlineMs).toBeGreaterThan(cluster.nowMs);
        if (name === "b") receive(cluster, "b", "a", append(1, [0, 0], []));
        else for (const from of ["b", "c"]) receive(cluster, "a", from, heartbeatResponse(1));
      }
    }
    expect(role(cluster, "a")).toBe("leader");
    expect(role(cluster, "b")).toBe("follower");
  });

  it("an idle cluster sends 2(n - 1) messages per heartbeat and writes nothing", () => {
    const cluster = led(["a", "b", "c"], "a");
    let count = 0;
    cluster.drop = () => {
      count += 1;
      return false;
    };
    const sequences = [...cluster.nodes.values()].map(({ state }) => state.disk.sequence);
    advance(cluster, 5000);
    expect(count).toBeLessThanOrEqual(4 * 100);
    expect([...cluster.nodes.values()].map(({ state }) => state.disk.sequence)).toEqual(sequences);
    expect(queued(cluster, "appendRequest")).toEqual([]);
  });
});
