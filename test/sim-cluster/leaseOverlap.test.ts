/** Which clocks excuse a lease that outlives its grant. */
import { encodeProposal } from "@quorate/protocol";
import { describe, expect, it } from "vitest";
import { followerOf, healthyCluster, leaderOf, reach } from "../harness/simulated/scenarios.ts";
import { runFor, type Simulation } from "../harness/simulated/simulator.ts";

const ttlMs = 1_400;
const excuse = "lease overlap with clocks out of bound";
const storeOf = (simulation: Simulation) => leaderOf(simulation).running!.store!.host.store;

/** Client 0 holds the lease, and client 1 waits for it. */
async function contendedLease(): Promise<Simulation> {
  const simulation = await healthyCluster({ seed: 1, nodes: 3, layer: "store", leaseClients: 2 });
  const request = { names: ["x"], timeoutMs: 60_000, holdMs: 60_000, ttlMs, priority: 0, lockDelayMs: 0 };
  for (const client of [0, 1]) {
    simulation.workload.perform({ kind: "acquire", client, ...request });
    await runFor(simulation, 100);
  }
  expect(storeOf(simulation).leases.get("x")).toMatchObject({ grants: [{ holder: "l1" }], queue: [{}] });
  return simulation;
}

/** Makes the leader expire the holder's session at once, as a bug would. */
async function expireEarly(simulation: Simulation): Promise<void> {
  const { leases, sessions } = storeOf(simulation);
  const { session } = leases.get("x")!.grants[0]!;
  const { raft } = leaderOf(simulation).running!;
  const due = [{ session, renewals: sessions.get(session)!.renewals }];
  const command = { kind: "expireSessions", leaderTerm: raft.status().term, sessions: due } as const;
  void raft.propose(encodeProposal({ origin: { kind: "anonymous" }, command }));
  await runFor(simulation, 50);
}

type Drift = (simulation: Simulation) => unknown;

function client(client: number, rate: number, forMs = 60_000): Drift {
  return ({ workload }) => workload.perform({ kind: "leaseDrift", client, rate, forMs });
}

function node(choose: typeof leaderOf, rate: number): Drift {
  return (simulation) => choose(simulation).setClockRate(rate);
}

describe("an early end of a grant", () => {
  it.each<[string, Drift]>([
    ["a follower's clock is fast", node(followerOf, 1.5)],
    ["a follower's clock has jumped", (simulation) => followerOf(simulation).process!.clock.bump(10)],
    ["the leader's clock is slow", node(leaderOf, 0.5)],
    ["the waiter's clock is slow", client(1, 0.5)],
    ["the holder's clock is fast", client(0, 2)],
    [
      "the holder's clock was slow more than a TTL ago",
      (simulation) => {
        client(0, 0.5, 10)(simulation);
        return runFor(simulation, ttlMs + 20);
      },
    ],
  ])("is a violation if %s", async (_when, drift) => {
    const simulation = await contendedLease();
    await drift(simulation);
    await expireEarly(simulation);
    expect(simulation.history.violations).toMatchObject([{ invariant: "lease exclusion" }]);
  });

  it.each<[string, Drift]>([
    ["the holder's clock is slow", client(0, 0.5)],
    ["the holder's clock was slow", client(0, 0.5, 1_000)],
    ["the leader's clock is fast", node(leaderOf, 1.5)],
    ["the leader's clock has jumped", (simulation) => leaderOf(simulation).process!.clock.bump(ttlMs / 2)],
  ])("happens by itself, and is excused, if %s", async (_when, drift) => {
    const simulation = await contendedLease();
    simulation.workload.perform({ kind: "leaseCut", client: 0, lost: "both", forMs: 60_000 });
    drift(simulation);
    await reach(simulation, () => storeOf(simulation).leases.get("x")?.grants[0]?.holder === "l2");
    await runFor(simulation, 100);
    expect(simulation.history.violations).toEqual([]);
    expect(simulation.history.probes.has(excuse)).toBe(true);
  });
});
