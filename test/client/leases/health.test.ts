import { prometheusText } from "@quorate/client";
import { virtualCluster } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { toMessage } from "../../harness/notices.ts";
import { fast, ttlMs, withLeases } from "../../harness/simulated/leases.ts";
import { metWithin } from "../../harness/simulated/stage.ts";
import { expectWarnings } from "../../harness/warnings.ts";

describe("cluster.health()", () => {
  it("reports the leader, the quorum, and the remaining time of sessions and leases", () =>
    withLeases({ seed: 61 }, async ({ world, a }) => {
      await a.lease.acquire("x");
      await world.sleep(5 * ttlMs);
      const health = await a.health();
      expect(health).toMatchObject({ isHealthy: true, hasQuorum: true, problems: [], warnings: [] });
      expect(health.leader).toBe(world.leader);
      expect(health.sessions).toHaveLength(1);
      expect(health.sessions[0]?.remainingMs).toBeGreaterThan(ttlMs / 4);
      expect(health.leases).toMatchObject([{ name: "x", status: "held", sinceProgressMs: null }]);
      expect(health.leases[0]?.heldMs).toBeGreaterThan(4 * ttlMs);
    }));

  it("warns if one more failure would stop writes, and fails without a quorum", () =>
    withLeases({ seed: 62 }, async ({ world, a }) => {
      await a.kv.put("k", 1);
      const [first, second] = world.nodes.filter((node) => node !== world.leader);
      world.crash(first!);
      await world.sleep(1_000);
      const degraded = await a.health();
      expect(degraded).toMatchObject({ isHealthy: true, hasQuorum: true });
      expect(degraded.warnings.map(toMessage).join()).toMatch(/2 of its 3 voters are ready/);
      world.crash(second!);
      await world.sleep(2 * ttlMs);
      const gone = await a.health();
      expect(gone).toMatchObject({ isHealthy: false, hasQuorum: false });
      expect(gone.problems.map(toMessage).join("|")).toMatch(
        /Cannot reach a quorum: .*\|Session \d+ may have expired/,
      );
      expect(a.metrics().sessions.open[0]?.remainingMs).toBe(0);
    }));

  it("kubernetes#82960: warns while work continues after its lease was lost", () =>
    withLeases({ seed: 63 }, async ({ world, a }) => {
      expectWarnings(/"billing" has stopped: .* broken by an administrator/);
      let settle = (): void => {};
      const work = new Promise<void>((resolve) => {
        settle = resolve;
      });
      const leading = a.election("billing", fast).lead(() => work, { rejoin: false });
      const refused = expect(leading).rejects.toMatchObject({ code: "LEASE_LOST" });
      await world.sleep(1_000);
      expect((await a.health()).isHealthy).toBe(true);
      await a.lease.break("billing");
      await world.sleep(3 * ttlMs);
      const health = await a.health();
      expect(health).toMatchObject({ isHealthy: true, hasQuorum: true });
      expect(health.warnings[0]?.message).toMatch(
        /^Work under lease "billing" \(term \d+\) is still running \d+ ms after the lease/,
      );
      settle();
      await world.sleep(1_000);
      await refused;
      expect((await a.health()).isHealthy).toBe(true);
      expect(a.metrics()).toMatchObject({
        leases: { held: [], acquired: 1, ended: { revoked: 1 } },
        overdueWork: [],
      });
    }));

  it("warns about a lease that is lost repeatedly", () =>
    withLeases({ seed: 64, withinMs: 40_000 }, async ({ world, a, b, connect }) => {
      for (let n = 0; n < 5; n += 1) {
        await connect(`holder${n}`).lease.acquire("x");
        world.crash(`holder${n}`, { silent: true });
        await world.sleep(2 * ttlMs);
      }
      const health = await a.health();
      expect(health.isHealthy).toBe(true);
      expect(health.warnings.map(toMessage).join()).toMatch(
        /The lease "x" was lost 5 times within 5 minutes/,
      );
      expect((await a.lease.history("x")).map(({ end }) => end)).toEqual(
        Array.from({ length: 5 }, () => "expired"),
      );

      for (let n = 0; n < 5; n += 1) {
        const lease = await b.lease.acquire("y", { renewDeadlineMs: 300 });
        await metWithin(world, ttlMs, () => lease.status === "lost");
      }
      await world.sleep(100);
      const { warnings } = await a.health();
      expect(warnings.map(toMessage).join()).toMatch(/The lease "y" was lost 5 times within 5 minutes/);
    }));
});

describe("cluster.metrics()", () => {
  it("counts requests and retries by kind, and ended leases by reason", () =>
    withLeases({ seed: 65 }, async ({ world, a }) => {
      for (let n = 0; n < 10; n += 1) await a.kv.put("k", n);
      for (let n = 0; n < 7; n += 1) await a.kv.get("k");
      await (await a.lease.acquire("x")).release();
      const baseline = a.metrics();
      expect(baseline.requests.read).toMatchObject({ completed: 7, failed: 0, inFlight: 0, retries: 0 });
      // Opening the session, acquiring and releasing are writes too.
      expect(baseline.requests.write).toMatchObject({ completed: 13, failed: 0, inFlight: 0 });
      expect(baseline.requests.renewal.completed).toBe(0);
      expect(baseline.requests.write.latency.buckets.at(-1)).toEqual([10_000, 13]);
      expect(baseline).toMatchObject({
        leaderEndpoint: world.node(world.leader!).node.address,
        sessions: { opened: 1, expired: 0 },
        leases: { held: [], acquired: 1, ended: { released: 1 } },
      });
      world.crash(world.leader!, { silent: true });
      await a.kv.put("k", "after");
      const { requests } = a.metrics();
      expect(requests.write).toMatchObject({ completed: 14, failed: 0 });
      expect(requests.write.retries).toBeGreaterThan(0);
      expect(requests.write.latency.maxMs).toBeGreaterThan(baseline.requests.write.latency.maxMs);
      const text = prometheusText(a.metrics());
      expect(text).toMatch(/^quorate_client_request_duration_seconds_count\{kind="write"\} 14$/m);
      expect(text).toMatch(/^quorate_client_leases_ended_total\{reason="released"\} 1$/m);
    }));

  it("exports one series for several permits of a semaphore", () =>
    virtualCluster({ nodes: 1 }, async (world) => {
      const client = world.connect("client");
      const semaphore = client.semaphore("s", { capacity: 2 });
      await semaphore.acquire();
      const { term } = await semaphore.acquire();
      await world.sleep(60_000);
      expect(prometheusText(client.metrics()).match(/^quorate_client_lease_held_term.*/gm)).toEqual([
        `quorate_client_lease_held_term{name="s"} ${term}`,
      ]);
    }));

  it("counts failures by error code", () =>
    withLeases({ seed: 66 }, async ({ world, a }) => {
      await a.kv.put("k", 1);
      world.inject({ kind: "crashAll" });
      const late = a.kv.put("k", 2, { timeoutMs: 500 });
      await expect(late).rejects.toMatchObject({ code: "TIMED_OUT" });
      expect(a.metrics().failures).toMatchObject({ TIMED_OUT: 1 });
    }));
});
