/** A call that depends on a lease waits as long as the lease is valid. */
import type { Cluster, Lease } from "@quorate/client";
import { describe, expect, it } from "vitest";
import { LeaseWorld } from "../harness/leaseWorld.ts";
import * as sim from "../harness/simulator.ts";

const requestTimeoutMs = 500;
const sessionTtlMs = 2_000;
const leaseTtlMs = 12_000;
/** Longer than the request timeout and the client's shared session, but shorter than the lease. */
const outageMs = 4_000;

async function connected() {
  const world = await LeaseWorld.open(sim, 81);
  const client = world.connect(sessionTtlMs, requestTimeoutMs);
  await world.outcome(client.cluster.kv.put("k", 0));
  return { world, client, cluster: client.cluster };
}

async function disconnectedHolder() {
  const { world, client, cluster } = await connected();
  const lease = await world.outcome(cluster.lease.acquire("x", { ttlMs: leaseTtlMs }));
  world.blackHole(client);
  return { world, client, cluster, lease };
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
  ["txn", "unknown", ({ kv }, holds) => kv.txn().if({ holds }).then({ put: "k", value: 1 }).commit()],
  ["checkpoint", "unknown", (_, lease) => lease.checkpoint(1)],
  ["proclaim", "unknown", (_, lease) => lease.proclaim(1)],
  ["lastCheckpoint", "none", (_, lease) => lease.lastCheckpoint()],
  ["renew", "none", (_, lease) => lease.renew()],
])("%s without a timeout", (_name, outcome, call) => {
  it("succeeds after an outage that the lease survives", async () => {
    const { world, client, cluster, lease } = await disconnectedHolder();
    const result = resultOf(call(cluster, lease));
    await world.run(outageMs);
    world.heal(client);
    expect(await world.outcome(result)).toBe("ok");
  });

  it("rejects when the lease is lost", async () => {
    const { world, cluster, lease } = await disconnectedHolder();
    const result = await world.outcome(resultOf(call(cluster, lease)), leaseTtlMs);
    expect(result).toMatchObject({ code: "LEASE_LOST", reason: "unreachable", outcome });
  });
});

describe("a fenced write", () => {
  it("times out if it has a timeout or another holder's fence", async () => {
    const { world, cluster, lease } = await disconnectedHolder();
    for (const options of [{ fence: lease, timeoutMs: 100 }, { fence: { name: "y", term: lease.term } }]) {
      await expect(world.outcome(cluster.kv.put("k", 1, options))).rejects.toMatchObject({
        code: "TIMED_OUT",
      });
    }
  });

  it("stops waiting after its lease is released", async () => {
    const { world, cluster, lease } = await disconnectedHolder();
    const result = resultOf(cluster.kv.put("k", 1, { fence: lease }));
    void resultOf(lease.release());
    expect(await world.outcome(result, 2 * requestTimeoutMs)).toMatchObject({ reason: "released" });
  });

  it("attaches its key to the client's session, not to the lease's", async () => {
    const { world, cluster } = await connected();
    const fence = await world.outcome(cluster.lease.acquire("x", { ttlMs: leaseTtlMs }));
    await world.outcome(cluster.kv.put("a/1", 1, { fence, attached: true }));
    await world.outcome(
      cluster.kv.txn().if({ holds: fence }).then({ put: "a/2", value: 1, attached: true }).commit(),
    );
    await world.outcome(fence.release());
    expect(await world.outcome(cluster.kv.count({ prefix: "a/" }))).toMatchObject({ count: 2 });
  });
});

it.each([
  [outageMs, 1],
  [20_000, 2],
])("lead() survives an outage of %i ms", async (durationMs, expectedTerms) => {
  const { world, client, cluster } = await connected();
  let terms = 0;
  const result = resultOf(
    cluster.election("x").lead(async (fence) => {
      terms += 1;
      if (terms === 1) world.blackHole(client);
      await cluster.kv.put("k", 1, { fence });
    }),
  );
  await world.run(durationMs);
  world.heal(client);
  expect([await world.outcome(result), terms]).toEqual(["ok", expectedTerms]);
});

it("once() survives an outage that starts when it gets its lease", async () => {
  const { world, client, cluster } = await connected();
  const acquire = cluster.lease.acquire;
  cluster.lease.acquire = (...args) => acquire(...args).finally(() => world.blackHole(client));
  const result = resultOf(cluster.once("job", () => 1, { ttlMs: leaseTtlMs }));
  await world.run(outageMs);
  world.heal(client);
  expect(await world.outcome(result)).toBe("ok");
});
