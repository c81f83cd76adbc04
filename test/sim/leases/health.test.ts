import { prometheusText } from "@quorate/client";
import { describe, expect, it } from "vitest";
import { LeaseWorld, ttlMs } from "../harness/leaseWorld.ts";
import * as sim from "../harness/simulator.ts";

const fast = { ttlMs, renewDeadlineMs: 1_500, renewIntervalMs: 400 };

describe("cluster.health()", () => {
  it("reports the leader, the quorum, and the remaining time of sessions and leases", async () => {
    const world = await LeaseWorld.open(sim, 61);
    const client = world.connect();
    await world.outcome(world.acquire(client, "x"));
    await world.run(5 * ttlMs);
    const health = await world.outcome(client.cluster.health());
    expect(health).toMatchObject({ isHealthy: true, hasQuorum: true, problems: [], warnings: [] });
    expect(health.leader).toBe(world.leader.name);
    expect(health.sessions).toHaveLength(1);
    expect(health.sessions[0]?.remainingMs).toBeGreaterThan(ttlMs / 4);
    expect(health.leases).toMatchObject([{ name: "x", status: "held", sinceProgressMs: null }]);
    expect(health.leases[0]?.heldMs).toBeGreaterThan(4 * ttlMs);
  });

  it("warns if one more failure would stop writes, and fails without a quorum", async () => {
    const world = await LeaseWorld.open(sim, 62);
    const client = world.connect();
    const { cluster } = world.simulation;
    await world.outcome(client.cluster.kv.put("k", 1));
    const [first, second] = cluster.hosts.filter((host) => host !== world.leader);
    if (first !== undefined) cluster.crash(first, false);
    await world.run(1_000);
    const degraded = await world.outcome(client.cluster.health());
    expect(degraded).toMatchObject({ isHealthy: true, hasQuorum: true });
    expect(degraded.warnings.join()).toMatch(/1 of 3 voters are unreachable/);
    if (second !== undefined) cluster.crash(second, false);
    await world.run(2 * ttlMs);
    const gone = await world.outcome(client.cluster.health());
    expect(gone).toMatchObject({ isHealthy: false, hasQuorum: false });
    expect(gone.problems.join("|")).toMatch(/Cannot reach a quorum: .*\|Session \d+ may have expired/);
    expect(client.cluster.metrics().sessions.open[0]?.remainingMs).toBe(0);
  });

  it("kubernetes#82960: fails while work continues after its lease was lost", async () => {
    const world = await LeaseWorld.open(sim, 63);
    const client = world.connect();
    let settle = (): void => {};
    const work = new Promise<void>((resolve) => {
      settle = resolve;
    });
    const leading = client.cluster.election("billing", fast).lead(() => work, { rejoin: false });
    const refused = expect(leading).rejects.toMatchObject({ code: "LEASE_LOST" });
    await world.run(1_000);
    expect((await world.outcome(client.cluster.health())).isHealthy).toBe(true);
    await world.outcome(client.cluster.lease.break("billing"));
    await world.run(3 * ttlMs);
    const health = await world.outcome(client.cluster.health());
    expect(health).toMatchObject({ isHealthy: false, hasQuorum: true });
    expect(health.problems[0]).toMatch(
      /^Work under lease "billing" \(term \d+\) is still running \d+ ms after the lease/,
    );
    settle();
    await world.run(1_000);
    await refused;
    expect((await world.outcome(client.cluster.health())).isHealthy).toBe(true);
    expect(client.cluster.metrics()).toMatchObject({
      leases: { held: [], acquired: 1, ended: { revoked: 1 } },
      overdueWork: [],
    });
  });

  it("warns about a lease that is lost repeatedly", async () => {
    const world = await LeaseWorld.open(sim, 64);
    const watcher = world.connect();
    for (let n = 0; n < 5; n += 1) {
      const client = world.connect();
      await world.outcome(world.acquire(client, "x"));
      world.kill(client);
      await world.run(2 * ttlMs);
    }
    const health = await world.outcome(watcher.cluster.health());
    expect(health.isHealthy).toBe(true);
    expect(health.warnings.join()).toMatch(/The lease "x" was lost 5 times within 5 minutes/);
    expect((await world.outcome(watcher.cluster.lease.history("x"))).map(({ end }) => end)).toEqual(
      Array.from({ length: 5 }, () => "expired"),
    );

    const busy = world.connect();
    for (let n = 0; n < 5; n += 1) {
      const lease = await world.outcome(world.acquire(busy, "y", { renewDeadlineMs: 300 }));
      await world.run(ttlMs, () => lease.status === "lost");
    }
    await world.run(100);
    const { warnings } = await world.outcome(watcher.cluster.health());
    expect(warnings.join()).toMatch(/The lease "y" was lost 5 times within 5 minutes/);
  });
});

describe("cluster.metrics()", () => {
  it("counts requests and retries by kind, and ended leases by reason", async () => {
    const world = await LeaseWorld.open(sim, 65);
    const client = world.connect();
    for (let n = 0; n < 10; n += 1) await world.outcome(client.cluster.kv.put("k", n));
    for (let n = 0; n < 7; n += 1) await world.outcome(client.cluster.kv.get("k"));
    await world.outcome((await world.outcome(world.acquire(client, "x"))).release());
    const baseline = client.cluster.metrics();
    expect(baseline.requests.read).toMatchObject({ completed: 7, failed: 0, inFlight: 0, retries: 0 });
    // Opening the session, acquiring and releasing are writes too.
    expect(baseline.requests.write).toMatchObject({ completed: 13, failed: 0, inFlight: 0 });
    expect(baseline.requests.renewal.completed).toBe(0);
    expect(baseline.requests.write.latency.buckets.at(-1)).toEqual([10_000, 13]);
    expect(baseline).toMatchObject({
      leaderEndpoint: world.leader.address,
      sessions: { opened: 1, expired: 0 },
      leases: { held: [], acquired: 1, ended: { released: 1 } },
    });
    world.simulation.cluster.crash(world.leader, false);
    await world.outcome(client.cluster.kv.put("k", "after"));
    const { requests } = client.cluster.metrics();
    expect(requests.write).toMatchObject({ completed: 14, failed: 0 });
    expect(requests.write.retries).toBeGreaterThan(0);
    expect(requests.write.latency.maxMs).toBeGreaterThan(baseline.requests.write.latency.maxMs);
    const text = prometheusText(client.cluster.metrics());
    expect(text).toMatch(/^quorate_client_request_duration_seconds_count\{kind="write"\} 14$/m);
    expect(text).toMatch(/^quorate_client_leases_ended_total\{reason="released"\} 1$/m);
  });

  it("exports one series for several permits of a semaphore", () =>
    sim.virtualCluster({ nodes: 1 }, async (world) => {
      const client = world.connect("client");
      const semaphore = client.semaphore("s", { capacity: 2 });
      await semaphore.acquire();
      const { term } = await semaphore.acquire();
      expect(prometheusText(client.metrics()).match(/^quorate_client_lease_held_term.*/gm)).toEqual([
        `quorate_client_lease_held_term{name="s"} ${term}`,
      ]);
    }));

  it("counts failures by error code", async () => {
    const world = await LeaseWorld.open(sim, 66);
    const client = world.connect();
    await world.outcome(client.cluster.kv.put("k", 1));
    const { cluster } = world.simulation;
    for (const host of cluster.hosts) cluster.crash(host, false);
    const late = client.cluster.kv.put("k", 2, { timeoutMs: 500 });
    await expect(world.outcome(late)).rejects.toMatchObject({ code: "TIMED_OUT" });
    expect(client.cluster.metrics().failures).toMatchObject({ TIMED_OUT: 1 });
  });
});
