/**
 * A holder from the old cluster considers its lease valid until its own deadline. A cluster that is restored
 * from a backup must not grant that lease any earlier.
 */

import { silentLogger } from "@quorate/base";
import { restoreContent, type StoreState, viewOf, writeContent } from "@quorate/kv/machine";
import { type AssembledNode, assembleNode } from "@quorate/node/internal";
import { bootstrapFromStore, type NewCluster } from "@quorate/node/restore";
import { asIndex, type LastIncluded, type NodeId } from "@quorate/raft";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles, openLog } from "@quorate/storage/internal";
import { describe, expect, it } from "vitest";
import type { World } from "../../../packages/sim/src/world.ts";
import { type LeaseClient, LeaseWorld } from "../harness/leaseWorld.ts";
import { verdict } from "../harness/scenarios.ts";
import * as sim from "../harness/simulator.ts";

type SimulatedProcess = ReturnType<World["process"]>;

const holderTtlMs = 20_000;
const nodeId = "a" as NodeId;

interface Stores {
  readonly batches: MemoryBatchStore;
  readonly slots: MemorySlotFile;
  readonly snapshots: MemorySnapshotFiles;
}

interface Restored {
  readonly world: LeaseWorld;
  readonly holder: LeaseClient;
  readonly waiter: LeaseClient;
  readonly made: NewCluster;
  readonly node: NewNode;
}

/** Partitions the holder of `x`, and replaces the cluster with one restored from its current state. */
async function restored(seed: number, skipGracePeriod: boolean): Promise<Restored> {
  const world = await LeaseWorld.open(sim, seed);
  const [holder, waiter] = [world.connect(holderTtlMs), world.connect()];
  await world.outcome(world.acquire(holder, "x"));
  const from = saved(world);
  world.blackHole(holder);
  const { cluster } = world.simulation;
  for (const host of cluster.hosts) cluster.crash(host, false);
  const { made, stores } = await world.outcome(firstMember(world, from, skipGracePeriod));
  const node = new NewNode(world, stores);
  await node.start();
  return { world, holder, waiter, made, node };
}

function saved(world: LeaseWorld): { store: StoreState; lastIncluded: LastIncluded; clusterId: string } {
  const running = world.leader.running?.store;
  if (running === undefined) throw new Error("the leader is not running");
  const restoration = restoreContent();
  for (const piece of writeContent(viewOf(running.host.store))) restoration.add(piece);
  const { appliedIndex, term, clusterId = "" } = running.raft.status();
  return { store: restoration.finish(), lastIncluded: { index: asIndex(appliedIndex), term }, clusterId };
}

async function firstMember(
  { simulation }: LeaseWorld,
  from: ReturnType<typeof saved>,
  skipGracePeriod: boolean,
): Promise<{ made: NewCluster; stores: Stores }> {
  const random = simulation.world.random("the new cluster");
  const stores = {
    batches: new MemoryBatchStore(),
    slots: new MemorySlotFile(),
    snapshots: new MemorySnapshotFiles(),
  };
  const log = await openLog({ ...stores, nodeId, random });
  const { address } = simulation.cluster.host(nodeId);
  const made = await bootstrapFromStore(log, random, from, { address, skipGracePeriod });
  await log.close();
  return { made, stores };
}

/** The only member of the new cluster, at the address of the old cluster's first node. */
class NewNode {
  readonly #world: LeaseWorld;
  #stores: Stores;
  #process: SimulatedProcess | undefined;
  #running: AssembledNode | undefined;
  /** The true time of the last start. */
  startedMs = 0;

  constructor(world: LeaseWorld, stores: Stores) {
    this.#world = world;
    this.#stores = stores;
  }

  get graceMs(): number | undefined {
    return this.#running?.host.store.graceMs;
  }

  async start(): Promise<void> {
    const { world, cluster } = this.#world.simulation;
    this.startedMs = this.#world.nowMs;
    const { batches, slots, snapshots } = this.#stores;
    this.#stores = {
      batches: new MemoryBatchStore(batches.contents()),
      slots: new MemorySlotFile(slots.contents()),
      snapshots: new MemorySnapshotFiles(snapshots.contents()),
    };
    const process = world.process("the new cluster");
    this.#process = process;
    const random = world.random(`the new cluster from ${this.startedMs}`);
    const { address } = cluster.host(nodeId);
    const ports = {
      log: await openLog({ ...this.#stores, nodeId, random }),
      network: world.network.portOf(process, nodeId),
      clock: process.clock,
      random,
      logger: silentLogger,
    };
    const assembled = assembleNode(ports, {
      id: nodeId,
      listen: address,
      peers: { [nodeId]: address },
      raft: { heartbeatMs: 50, electionTimeoutMinMs: 150, electionTimeoutMaxMs: 300 },
      client: { requestTimeoutMs: 2_000, sessionTtlMs: 5_000, session: false },
      pid: 1,
    });
    this.#running = await this.#world.outcome(assembled);
  }

  kill(): void {
    const process = this.#process;
    if (process === undefined) return;
    process.kill();
    this.#world.simulation.world.network.processEnded(process, false);
  }
}

describe("a restored cluster", () => {
  it.each([1, 6])(
    "serves surviving clients through a wipe, two restores and a recovery (seed %i)",
    async (seed) => {
      const result = await sim.simulate({
        seed,
        nodes: 3,
        durationMs: 100,
        profile: sim.namedProfiles.restores.profile,
      });
      expect(result.violations).toEqual([]);
      expect(result.probes.get("fault restoreBackup")).toBe(2);
    },
  );

  it("grants a lease only after the old holder's deadline", async () => {
    for (const seed of [1, 2, 3]) {
      const { world, holder, waiter, made, node } = await restored(seed, false);
      expect(made.graceMs).toBe(holderTtlMs);
      const [held] = world.grants;
      const attempt = waiter.cluster.lease.tryAcquire("x");
      await expect(world.outcome(attempt)).rejects.toMatchObject({
        code: "GRACE_PERIOD",
        retryable: true,
        outcome: "none",
        message: expect.stringMatching(/Cannot grant .* ends within \d+ ms/),
      });
      const next = world.acquire(waiter, "x");
      await world.run(holderTtlMs / 2);
      expect(world.holders("x").map(({ client }) => client)).toEqual([holder]);
      expect(await world.outcome(waiter.cluster.lease.get("x"))).toMatchObject({
        state: "delayed",
        waiting: 1,
      });
      const lease = await world.outcome(next, holderTtlMs);
      expect(world.nowMs - node.startedMs).toBeGreaterThanOrEqual(holderTtlMs);
      expect(world.nowMs - node.startedMs).toBeLessThan(holderTtlMs + 2_000);
      expect(lease.term).toBeGreaterThan(held?.lease.term ?? Number.POSITIVE_INFINITY);
      await world.run(2_000);
      expect(world.overlaps).toEqual([]);
      expect(lease.remainingMs()).toBeGreaterThan(0);
      expect(verdict(world.simulation)).toBe("nothing violated");
    }
  });

  it("grants immediately with skipGracePeriod, so holders overlap and only fencing protects writes", async () => {
    const { world, waiter, made, node } = await restored(1, true);
    expect(made.graceMs).toBe(0);
    const lease = await world.outcome(world.acquire(waiter, "x"));
    expect(world.nowMs - node.startedMs).toBeLessThan(2_000);
    await world.run(1_000);
    expect(world.overlaps.length).toBeGreaterThan(0);
    const old = world.grants.find((grant) => grant.lease !== lease)?.lease.term ?? 0;
    const late = waiter.cluster.kv.put("total", 1, { fence: { name: "x", term: old } });
    await expect(world.outcome(late)).rejects.toMatchObject({ code: "STALE_TERM", outcome: "none" });
  });

  it("resumes the grace period after a restart, and keeps its waiters", async () => {
    const { world, waiter, node } = await restored(1, false);
    const next = world.acquire(waiter, "x");
    await world.run(holderTtlMs / 2);
    const firstStartMs = node.startedMs;
    node.kill();
    await world.run(300);
    await node.start();
    await world.outcome(next, 2 * holderTtlMs);
    expect(world.nowMs - firstStartMs).toBeGreaterThanOrEqual(holderTtlMs);
    expect(world.nowMs - node.startedMs).toBeLessThan(0.8 * holderTtlMs);
    expect(node.graceMs).toBe(0);
    expect(world.overlaps).toEqual([]);
  });
});
