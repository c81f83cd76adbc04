import type { Cluster, Lease } from "@quorate/client";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";

/** Returns the revision of each call that succeeded, in call order. */
async function stream(
  world: VirtualWorld,
  cluster: Cluster,
  gapMs: number,
  fence?: Lease,
): Promise<number[]> {
  const options = { timeoutMs: 60_000 };
  const writes = [
    () => cluster.kv.put("key", 1, { ...options, ...(fence && { fence }) }),
    () => cluster.namespace("other/").kv.putSequential("item/", 1, options),
    () => cluster.kv.txn({ then: [{ put: "key", value: 2 }, { get: "key" }] }, options),
    () => cluster.kv.put("key", 3, options),
  ];
  const calls: Promise<number[]>[] = [];
  for (let at = 0; at < 60; at += 1) {
    calls.push(
      writes[at % writes.length]!().then(
        ({ revision }) => [revision],
        () => [],
      ),
    );
    if (at % 3 === 0) await world.sleep(gapMs);
  }
  return (await Promise.all(calls)).flat();
}

const sorted = (numbers: number[]): number[] => numbers.toSorted((a, b) => a - b);

it.for([1, 2, 3, 4, 5, 6])(
  "keeps the order of fenced and other writes across a failover (seed %i)",
  async (seed) =>
    void (await virtualCluster({ seed }, async (world) => {
      const cluster = world.connect("app");
      const fence = await cluster.lease.acquire("job", { ttlMs: 60_000 });
      const { leader } = await cluster.status();
      const writing = stream(world, cluster, 10, fence);
      await world.sleep(10 * seed);
      world.crash(leader as string, { silent: seed % 2 === 0 });
      const revisions = await writing;
      expect(revisions).toHaveLength(60);
      expect(revisions).toEqual(sorted(revisions));
    })),
);

it("keeps the order while a session opens, expires and is replaced", () =>
  virtualCluster({ seed: 1 }, async (world) => {
    const cluster = world.connect("app", { sessionTtlMs: 1_500 });
    const writing = stream(world, cluster, 300);
    await world.sleep(1_000);
    world.partition(["app"]);
    await world.sleep(3_000);
    world.heal();
    const revisions = await writing;
    expect(cluster.metrics().sessions.expired).toBe(1);
    expect(revisions.length).toBeGreaterThan(40);
    expect(revisions).toEqual(sorted(revisions));
  }));

it.for([false, true])(
  "never runs an abandoned write after a later one (fenced: %s)",
  async (isFenced) =>
    void (await virtualCluster({ seed: 1 }, async (world) => {
      const cluster = world.connect("app");
      const operator = world.connect("operator");
      const fence = await cluster.lease.acquire("job", { ttlMs: 60_000 });
      await cluster.kv.put("key", "first");
      const first = (await cluster.status()).leader as string;
      world.inject({ kind: "clog", from: "app", to: first });
      const abandoned = cluster.kv.put("key", "abandoned", { timeoutMs: 50, ...(isFenced && { fence }) });
      await expect(abandoned).rejects.toMatchObject({ outcome: "unknown" });
      await operator.transferLeadership();
      await cluster.kv.put("key", "later");
      await operator.transferLeadership({ target: first });
      world.heal();
      await world.sleep(1_000);
      expect((await cluster.kv.get("key"))?.value).toBe("later");
    })),
);
