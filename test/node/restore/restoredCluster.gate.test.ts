/**
 * A holder from the old cluster considers its lease valid until its own deadline. A cluster that is restored
 * from a backup must not grant that lease any earlier.
 */

import { restoreContent, viewOf, writeContent } from "@quorate/kv/machine";
import { bootstrapFromStore, type NewCluster } from "@quorate/node/restore";
import { openLog } from "@quorate/storage/internal";
import { describe, expect, it } from "vitest";
import { wipeDirectory } from "../../../packages/sim-cluster/src/cluster/damage.ts";
import { openDirectory } from "../../../packages/sim-cluster/src/environment/disk/stores.ts";
import { itWithSeeds } from "../../harness/seeds.ts";
import { type Leases, withLeases } from "../../harness/simulated/leases.ts";
import { simulateSafely } from "../../harness/simulated/seedRuns.ts";
import { within } from "../../harness/simulated/stage.ts";

const holderTtlMs = 20_000;

/** Partitions the holder of `x`, and replaces the cluster with n1 alone, restored from the current state. */
function restored(
  seed: number,
  skipGracePeriod: boolean,
  script: (leases: Leases & { made: NewCluster; startedMs: number }) => Promise<void>,
): Promise<void> {
  return withLeases({ seed, mayOverlap: skipGracePeriod, withinMs: 2 * holderTtlMs }, async (leases) => {
    const { world, stage, connect } = leases;
    await connect("holder", holderTtlMs).lease.acquire("x");
    const { host, raft } = stage.cluster.leader()!.running!.store!;
    const restoration = restoreContent();
    for (const piece of writeContent(viewOf(host.store))) restoration.add(piece);
    const { appliedIndex: index, term, clusterId = "", configuration } = raft.status();
    const backup = {
      store: restoration.finish(),
      lastIncluded: { index, term },
      clusterId,
      configuration: configuration!,
    };
    world.partition(["holder"]);
    for (const each of stage.cluster.hosts) wipeDirectory(stage.cluster, each);

    const { name, address, directory, diskProfile } = stage.cluster.host("n1");
    const random = stage.world.random("restore");
    const stores = openDirectory(
      { ...stage.world, random },
      stage.world.process("restore"),
      directory,
      diskProfile,
    );
    const log = await openLog({ ...stores, nodeId: name, random });
    const made = await bootstrapFromStore(log, random, backup, { address, skipGracePeriod });
    await log.close();
    world.start(name);
    await script({ ...leases, made, startedMs: world.nowMs });
  });
}

describe("a restored cluster", () => {
  itWithSeeds(
    "serves surviving clients through a wipe, two restores and a recovery",
    { count: 6, inGate: 1 },
    async (seed) => {
      const { probes } = await simulateSafely({ seed, nodes: 3, durationMs: 100, profile: "restores" });
      expect(probes.get("fault restoreBackup")).toBe(2);
    },
  );

  it("grants a lease only after the old holder's deadline", async () => {
    for (const seed of [1, 2, 3]) {
      await restored(seed, false, async ({ world, a, grants, holders, made, startedMs }) => {
        expect(made.graceMs).toBe(holderTtlMs);
        const [held] = grants;
        const attempt = a.lease.tryAcquire("x");
        await expect(attempt).rejects.toMatchObject({
          code: "GRACE_PERIOD",
          retryable: true,
          outcome: "none",
          message: expect.stringMatching(/Cannot grant .* ends within \d+ ms/),
        });
        const next = a.lease.acquire("x");
        await world.sleep(holderTtlMs / 2);
        expect(holders("x")).toEqual(["holder"]);
        expect(await a.lease.get("x")).toMatchObject({
          state: "delayed",
          waiting: 1,
        });
        const lease = await within(world, holderTtlMs, next);
        expect(world.nowMs - startedMs).toBeGreaterThanOrEqual(holderTtlMs);
        expect(world.nowMs - startedMs).toBeLessThan(holderTtlMs + 2_000);
        expect(lease.term).toBeGreaterThan(held?.lease.term ?? Infinity);
        await world.sleep(2_000);
        expect(lease.remainingMs()).toBeGreaterThan(0);
      });
    }
  });

  it("grants immediately with skipGracePeriod, so holders overlap and only fencing protects writes", () =>
    restored(1, true, async ({ world, a, grants, holders, made, startedMs }) => {
      expect(made.graceMs).toBe(0);
      const lease = await a.lease.acquire("x");
      expect(world.nowMs - startedMs).toBeLessThan(2_000);
      await world.sleep(1_000);
      expect(holders("x")).toEqual(["holder", "a"]);
      const old = grants.find((grant) => grant.lease !== lease)?.lease.term ?? 0;
      const late = a.kv.put("total", 1, { fence: { name: "x", term: old } });
      await expect(late).rejects.toMatchObject({ code: "STALE_TERM", outcome: "none" });
    }));

  it("resumes the grace period after a restart, and keeps its waiters", () =>
    restored(1, false, async ({ world, stage, a, startedMs }) => {
      const next = a.lease.acquire("x");
      await world.sleep(holderTtlMs / 2);
      world.inject({ kind: "crash", node: "n1", forMs: 300 });
      const restartedMs = world.nowMs + 300;
      await within(world, 2 * holderTtlMs, next);
      expect(world.nowMs - startedMs).toBeGreaterThanOrEqual(holderTtlMs);
      expect(world.nowMs - restartedMs).toBeLessThan(0.8 * holderTtlMs);
      expect(stage.cluster.host("n1").running?.store?.host.store.graceMs).toBe(0);
    }));
});
