/** A call that depends on a lease waits as long as the lease is valid. */
import type { Cluster, Lease } from "@quorate/client";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { resigning } from "../../harness/simulated/leases.ts";
import { within } from "../../harness/simulated/stage.ts";
import { expectWarnings } from "../../harness/warnings.ts";

const requestTimeoutMs = 500;
const sessionTtlMs = 2_000;
const leaseTtlMs = 12_000;
/** Longer than the request timeout and the client's shared session, but shorter than the lease. */
const outageMs = 4_000;

async function connected(
  script: (world: VirtualWorld, cluster: Cluster) => Promise<void>,
  ttlMs = sessionTtlMs,
) {
  await virtualCluster({ seed: 81, withinMs: 30_000 }, async (world) => {
    const cluster = world.connect("client", { sessionTtlMs: ttlMs, requestTimeoutMs });
    await cluster.kv.put("k", 0);
    await script(world, cluster);
  });
}

function disconnectedHolder(script: (world: VirtualWorld, cluster: Cluster, lease: Lease) => Promise<void>) {
  return connected(async (world, cluster) => {
    const lease = await cluster.lease.acquire("x", { ttlMs: leaseTtlMs });
    world.partition(["client"]);
    await script(world, cluster, lease);
  });
}

function resultOf(call: Promise<unknown>): Promise<unknown> {
  return call.then(
    () => "ok",
    (error: unknown) => error,
  );
}

describe.each<[string, string, (cluster: Cluster, lease: Lease) => Promise<unknown>]>([
  ["put", "unknown", ({ kv }, fence) => kv.put("k", 1, { fence })],
  ["delete", "unknown", ({ kv }, { name, term }) => kv.delete("k", { fence: { name, term } })],
  ["txn", "unknown", ({ kv }, holds) => kv.txn({ if: [{ holds }], then: [{ put: "k", value: 1 }] })],
  ["checkpoint", "unknown", (_, lease) => lease.checkpoint(1)],
  ["proclaim", "unknown", (_, lease) => lease.proclaim(1)],
  ["lastCheckpoint", "none", (_, lease) => lease.lastCheckpoint()],
  ["renew", "none", (_, lease) => lease.renew()],
])("%s without a timeout", (_name, outcome, call) => {
  it("succeeds after an outage that the lease survives", () =>
    disconnectedHolder(async (world, cluster, lease) => {
      const result = resultOf(call(cluster, lease));
      await world.sleep(outageMs);
      world.heal();
      expect(await result).toBe("ok");
    }));

  it("rejects when the lease is lost", () =>
    disconnectedHolder(async (world, cluster, lease) => {
      const result = await within(world, leaseTtlMs, resultOf(call(cluster, lease)));
      expect(result).toMatchObject({ code: "LEASE_LOST", reason: "unreachable", outcome });
    }));
});

describe("a fenced write", () => {
  it("times out if it has a timeout or another holder's fence", () =>
    disconnectedHolder(async (_, cluster, lease) => {
      for (const options of [{ fence: lease, timeoutMs: 100 }, { fence: { name: "y", term: lease.term } }]) {
        await expect(cluster.kv.put("k", 1, options)).rejects.toMatchObject({
          code: "TIMED_OUT",
        });
      }
    }));

  it("stops waiting after its lease is released", () =>
    disconnectedHolder(async (world, cluster, lease) => {
      const result = resultOf(cluster.kv.put("k", 1, { fence: lease }));
      void resultOf(lease.release());
      expect(await within(world, 2 * requestTimeoutMs, result)).toMatchObject({ reason: "released" });
    }));

  it("attaches its key to the client's session, not to the lease's", () =>
    connected(async (_, cluster) => {
      const fence = await cluster.lease.acquire("x", { ttlMs: leaseTtlMs });
      await cluster.kv.put("a/1", 1, { fence, attached: true });
      await cluster.kv.txn({ if: [{ holds: fence }], then: [{ put: "a/2", value: 1, attached: true }] });
      await fence.release();
      expect(await cluster.kv.count({ prefix: "a/" })).toBe(2);
    }));
});

it.each([
  [outageMs, 1],
  [20_000, 2],
])("lead() survives an outage of %i ms", (durationMs, expectedTerms) =>
  connected(async (world, cluster) => {
    if (durationMs === 20_000) expectWarnings(/The election "x" cannot work: Timed out/);
    let terms = 0;
    const result = resultOf(
      cluster.election("x", { ttlMs: leaseTtlMs }).lead(
        resigning(async (fence) => {
          terms += 1;
          if (terms === 1) world.partition(["client"]);
          await cluster.kv.put("k", 1, { fence });
        }),
      ),
    );
    await world.sleep(durationMs);
    world.heal();
    expect([await result, terms]).toEqual(["ok", expectedTerms]);
  }),
);

it("once() survives an outage that starts when it gets its lease", () =>
  connected(async (world, cluster) => {
    const acquire = cluster.lease.acquire;
    cluster.lease.acquire = (...args) => acquire(...args).finally(() => world.partition(["client"]));
    const result = resultOf(cluster.once("job", () => 1, { retentionMs: Infinity }));
    await world.sleep(outageMs);
    world.heal();
    expect(await result).toBe("ok");
  }, leaseTtlMs));
