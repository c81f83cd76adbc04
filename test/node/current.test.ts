/** When a node is current, and what it does while it is not. */
import type { AssembledNode } from "@quorate/node/internal";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { describe, expect, it, vi } from "vitest";
import { Connection } from "../../packages/client/src/rpc/connection.ts";
import { ChainedLog } from "../../packages/storage/src/log/logStore.ts";
import { noticeWith } from "../harness/notices.ts";
import { resigning } from "../harness/simulated/leases.ts";

const raftOf = (world: VirtualWorld, name: string) => (world.node(name) as AssembledNode).raft;
const followerOf = (world: VirtualWorld): string =>
  world.nodes.find((name) => name !== world.leader) as string;

/** Returns a follower that applies no further entry, but is still current. */
async function stuckFollower(world: VirtualWorld): Promise<string> {
  const sick = followerOf(world);
  await world.until(() => raftOf(world, sick).isCurrent);
  world.inject({ kind: "hangingDisk", node: sick });
  for (let count = 1; count <= 300; count += 1) await world.node(world.leader as string).kv.put("key", count);
  expect(raftOf(world, sick).isCurrent).toBe(true);
  return sick;
}

async function durationOf(world: VirtualWorld, call: Promise<unknown>): Promise<number> {
  const startMs = world.nowMs;
  await call;
  return world.nowMs - startMs;
}

describe("a follower that cannot advance", () => {
  it("refuses a read after 2 s, and at once when it is no longer current", () =>
    virtualCluster({}, async (world) => {
      const sick = await stuckFollower(world);
      const raft = raftOf(world, sick);
      const refused = () =>
        expect(raft.readIndex()).rejects.toMatchObject({ code: "UNAVAILABLE", retryable: true });
      const [waitedMs, entry] = await Promise.all([
        durationOf(world, refused()),
        world.node(sick).kv.get("key"),
      ]);
      expect([Math.round(waitedMs / 500) * 500, entry?.value]).toEqual([2_000, 300]);
      await world.sleep(5_000);
      expect([raft.isCurrent, await durationOf(world, refused())]).toEqual([false, 0]);
    }));

  it("loses its watches and local reads to another node, and is current again when it has recovered", () =>
    virtualCluster({}, async (world) => {
      const { kv } = world.node(followerOf(world));
      const raft = raftOf(world, followerOf(world));
      await world.until(() => raft.isCurrent);
      const watch = kv.watch({ key: "key" });
      await watch.started();
      await stuckFollower(world);
      for (let count = 1; count <= 300; count += 1) {
        expect((await watch.next()).value).toMatchObject({ entry: { value: count } });
      }
      expect((await kv.get("key", { consistency: "local" }))?.value).toBe(300);
      world.heal();
      await world.sleep(1_000);
      expect(raft.status()).toMatchObject({ notReadyReason: undefined, warnings: [] });
    }));

  it("starts the job that its replica is elected for", () =>
    virtualCluster({}, async (world) => {
      const election = world.node(await stuckFollower(world)).election("job");
      expect(await durationOf(world, election.lead(resigning(() => {})))).toBeLessThan(5_000);
    }));
});

it("a node serves local reads if no node is current", () =>
  virtualCluster({}, async (world) => {
    const { kv } = world.node("n1");
    await kv.put("key", 1);
    await world.sleep(100);
    world.partition(["n1"], ["n2"], ["n3"]);
    await world.sleep(10_000);
    expect(raftOf(world, "n1").isCurrent).toBe(false);
    expect((await kv.get("key", { consistency: "local" }))?.value).toBe(1);
  }));

it("a watch waits for a current node without asking again and again", () =>
  virtualCluster({}, async (world) => {
    const client = world.connect("app");
    const watch = client.kv.watch({ key: "key" });
    await watch.started();
    world.partition(["n1"], ["n2"], ["n3"]);
    await world.sleep(10_000);
    using open = vi.spyOn(Connection.prototype, "openStream");
    await world.sleep(10_000);
    expect(open).not.toHaveBeenCalled();
    world.heal();
    await client.kv.put("key", 1);
    expect(await durationOf(world, watch.next())).toBeLessThan(1_500);
  }));

it("the warnings name a leader whose link is saturated, and the leader names such a follower", () =>
  virtualCluster({}, async (world) => {
    const leader = world.leader as string;
    const { kv } = world.node(leader);
    const warningsOf = async (name: string) =>
      (await world.node(leader).status()).nodes.find(({ id }) => id === name)?.warnings;
    setInterval(() => kv.put("key", "x".repeat(10_000)).catch(() => {}), 250);
    const fault = world.inject({ kind: "slowLink", node: followerOf(world), bytesPerSecond: 20_000 });
    await world.sleep(20_000);
    expect(await warningsOf(leader)).toEqual([noticeWith("QUORUM_AT_RISK", followerOf(world))]);
    world.heal(fault);
    world.inject({ kind: "slowLink", node: leader, bytesPerSecond: 20_000 });
    await world.sleep(30_000);
    for (const name of world.nodes) {
      expect(await warningsOf(name)).toContainEqual(noticeWith("NOT_CURRENT", `stop ${leader} so that`));
    }
    expect(String(await warningsOf(leader))).toMatch(/Only 1 of its 3 voters are ready\.(?! Restart)/);
    expect(world.nodes.filter((name) => world.node(name).node.isReady)).toEqual([]);
  }));

it("health() has a problem while a majority cannot store writes, although reads succeed", () =>
  virtualCluster({}, async (world) => {
    const client = world.connect("app");
    const leader = world.leader as string;
    await client.kv.put("key", 1);
    for (const node of world.nodes) if (node !== leader) world.inject({ kind: "hangingDisk", node });
    await expect(client.kv.put("key", 2)).rejects.toMatchObject({ code: "TIMED_OUT" });
    await world.sleep(3_000);
    expect((await client.kv.get("key"))?.value).toBe(1);
    expect(await client.health()).toMatchObject({
      hasQuorum: false,
      problems: [noticeWith("NO_QUORUM", `The leader ${leader} has not committed a write`)],
      warnings: expect.arrayContaining([noticeWith("QUORUM_AT_RISK", "Only 1 of its 3 voters")]),
    });
    world.heal();
    await world.sleep(2_000);
    expect(await client.health()).toMatchObject({ isHealthy: true, warnings: [] });
  }));

it("a node stays ready while its write waits behind other work that the disk finishes", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const { kv, node } = world.node("n1");
    await kv.put("key", 1);
    const { write } = ChainedLog.prototype;
    using delayed = vi.spyOn(ChainedLog.prototype, "write");
    delayed.mockImplementationOnce(async function (this: ChainedLog, persist) {
      await world.sleep(1_500);
      await this.setRestoring(false);
      await world.sleep(1_500);
      return write.call(this, persist);
    });
    const stored = durationOf(world, kv.put("key", 2));
    await world.sleep(2_900);
    expect(node.isReady).toBe(true);
    expect(await stored).toBeGreaterThan(2_900);
  }));

describe("every node stays current", () => {
  /** Returns the list to which each node that falls behind is added. */
  async function lapses(world: VirtualWorld): Promise<string[]> {
    const names: string[] = [];
    await world.until(() => world.nodes.every((name) => raftOf(world, name).isCurrent));
    for (const name of world.nodes) {
      raftOf(world, name).observe((event) => event.kind === "currentChanged" && names.push(name));
    }
    return names;
  }

  it.for([50, 1_000])("through a failover, with a heartbeat of %i ms", async (heartbeatMs) => {
    await virtualCluster({ heartbeatMs }, async (world) => {
      const names = await lapses(world);
      await world.sleep(40 * heartbeatMs);
      world.crash(world.leader as string, { silent: true });
      await world.sleep(40_000);
      expect(names).toEqual([]);
    });
  });

  it("through a long pause of a follower", () =>
    virtualCluster({}, async (world) => {
      const names = await lapses(world);
      world.pause(followerOf(world), 10_000);
      await world.sleep(20_000);
      expect(names).toEqual([]);
    }));

  it("with syncs of 500 ms under load", () =>
    virtualCluster({}, async (world) => {
      const names = await lapses(world);
      for (const node of world.nodes) world.inject({ kind: "slowDisk", node, meanLatencyMs: 500 });
      const { kv } = world.connect("app", { requestTimeoutMs: 20_000 });
      setInterval(() => kv.put("key", 0), 20);
      await world.sleep(20_000);
      expect(names).toEqual([]);
    }));
});
