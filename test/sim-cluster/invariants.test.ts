/** Tests invariants with synthetic messages and states that the real core cannot be made to produce. */
import type { Event, Heartbeat, LogStore, MemberId, PeerMessage, Persist, RaftState } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { healthyCluster, leaderOf, operateFor, verdict } from "../harness/simulated/scenarios.ts";
import * as sim from "../harness/simulated/simulator.ts";

const one = "a.1" as MemberId;
const other = "b.2" as MemberId;

function heartbeat(commitIndex: number): Heartbeat {
  return { kind: "heartbeat", term: 0, epoch: 4, commitIndex, token: 0 } as unknown as Heartbeat;
}

function sending(prepare: (member: ReturnType<sim.History["of"]>) => void, message: PeerMessage): string {
  const simulation = sim.openSimulation({ seed: 1, nodes: 3, layer: "raft" });
  const { checks } = simulation.cluster;
  const member = checks.history.of(one);
  prepare(member);
  checks
    .transport(
      {
        start: () => {},
        greet: async () => false,
        challenge: async () => undefined,
        brokenLinks: () => [],
        setPeers: () => {},
        send: () => {},
        close: async () => {},
      },
      member,
    )
    .send(other, [message]);
  return verdict(simulation);
}

/** Returns a leader state whose follower has the match index `match`. */
function leaderState(match: number): RaftState {
  return { leaderState: { peers: new Map([[other, { epoch: 4, match }]]) } } as unknown as RaftState;
}

describe("a member", () => {
  it("must not send Raft messages before it is initialized", () => {
    const initialized = (member: ReturnType<sim.History["of"]>): void => {
      member.isInitialized = true;
    };
    expect(sending(initialized, heartbeat(0))).toBe("nothing violated");
    expect(sending(() => {}, heartbeat(0))).toMatch(/^identity: a.1 sends a heartbeat/);
  });

  it("must not send a heartbeat whose commit index exceeds the receiver's match index", () => {
    const knows = (member: ReturnType<sim.History["of"]>): void => {
      member.isInitialized = true;
      member.state = leaderState(3);
    };
    expect(sending(knows, heartbeat(3))).toBe("nothing violated");
    expect(sending(knows, heartbeat(4))).toMatch(
      /^follower commit bound: .* commit index 4, above match index 3/,
    );
  });
});

describe("a rejected append", () => {
  it("is counted only for the current leader and replication epoch", () => {
    const rejected = (epoch: number, leader: MemberId): number => {
      const simulation = sim.openSimulation({ seed: 1, nodes: 3, layer: "raft" });
      const { checks } = simulation.cluster;
      const member = checks.history.of(one);
      member.isInitialized = true;
      member.state = { leader, followerState: { epoch: 4 } } as unknown as RaftState;
      const message = {
        kind: "appendResponse",
        epoch,
        result: { kind: "rejected" },
      } as unknown as PeerMessage;
      checks
        .transport(
          {
            start: () => {},
            greet: async () => false,
            challenge: async () => undefined,
            brokenLinks: () => [],
            setPeers: () => {},
            send: () => {},
            close: async () => {},
          },
          member,
        )
        .send(other, [message]);
      return member.rejections;
    };
    expect([rejected(4, other), rejected(10, other), rejected(4, one)]).toEqual([1, 0, 0]);
  });
});

describe("a follower's match index", () => {
  it("must not decrease within an epoch", async () => {
    const simulation = await healthyCluster({ seed: 2, nodes: 3, layer: "raft" });
    await operateFor(simulation, 200);
    await sim.runFor(simulation, 500);
    const leader = leaderOf(simulation);
    const { member } = leader;
    const state = member?.state;
    const [peer] = state?.leaderState?.peers.values() ?? [];
    if (member === undefined || state === undefined || peer === undefined) {
      throw new Error("there is no leader");
    }
    const observer = simulation.cluster.checks.observer(leader.name, member);
    const response = { kind: "received", from: peer.id, message: { kind: "appendResponse", result: {} } };
    observer.stepped?.(state, response as unknown as Event, 0);
    expect(verdict(simulation)).toBe("nothing violated");
    peer.match = (peer.match - 1) as typeof peer.match;
    observer.stepped?.(state, response as unknown as Event, 0);
    expect(verdict(simulation)).toMatch(/^index order: .* lowered the match index of .* from/);
  });
});

describe("a copy of a committed entry", () => {
  it("may be truncated only in a term before the one that committed it", () => {
    const truncateInTerm = (term: number): string => {
      const simulation = sim.openSimulation({ seed: 1, nodes: 3, layer: "raft" });
      const { checks } = simulation.cluster;
      const member = checks.history.of(one);
      const entry = { index: 1, term: 1, hash: 7 };
      member.log = [entry];
      checks.history.committed.push({ ...entry, commitTerm: 3 });
      const log = { write: () => new Promise(() => {}) } as unknown as LogStore;
      void checks.log(log, member).write({ term, truncateFrom: 1, entries: [] } as unknown as Persist);
      return verdict(simulation);
    };
    expect(truncateInTerm(2)).toBe("nothing violated");
    expect(truncateInTerm(3)).toMatch(/^commit agreement/);
  });
});
