import { QuorateError } from "@quorate/base";
import { isJoint } from "@quorate/raft";
import * as sim from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { servicesOf, VirtualCall } from "../../etcd/virtual.ts";
import { AutopilotWorld } from "../harness/autopilotWorld.ts";

function reasonOf(world: AutopilotWorld, name: string): string | undefined {
  const { running } = world.cluster.host(name);
  return running === undefined ? "down" : running.raft.status().notReadyReason;
}

/** Stops at the first event after which all nodes are ready. */
async function untilReady(world: AutopilotWorld, names: string): Promise<void> {
  expect(await world.run(30_000, () => [...names].every((name) => reasonOf(world, name) === undefined))).toBe(
    true,
  );
}

async function started(names = "abc"): Promise<{ world: AutopilotWorld; leader: string; follower: string }> {
  const world = new AutopilotWorld(1, { deadAfterMs: 60_000 });
  world.start(names);
  await untilReady(world, names);
  await world.result(world.write("a"));
  const leader = world.cluster.leader()!.name;
  return { world, leader, follower: leader === "a" ? "b" : "a" };
}

async function writeSome(world: AutopilotWorld, name: string): Promise<number> {
  for (let n = 0; n < 4; n += 1) await world.result(world.write(name));
  return world.node(name).raft.status().commitIndex;
}

describe("a node is ready", () => {
  it.for(["restart", "partition"])(
    "after a %s only once it has stored and applied what it missed",
    async (fault) => {
      const { world, leader, follower } = await started();
      if (fault === "restart") world.kill(follower);
      else sim.partition(world.simulation, [follower], [..."abc".replace(follower, "")]);
      await world.run(1_000);
      const committed = await writeSome(world, leader);
      expect(reasonOf(world, follower)).toBeDefined();
      if (fault === "restart") world.start(follower);
      else sim.heal(world.simulation);
      await untilReady(world, follower);
      const { appliedIndex, durableIndex } = world.node(follower).raft.status();
      expect(Math.min(appliedIndex, durableIndex)).toBeGreaterThanOrEqual(committed);
    },
  );

  it("after a wipe only once the cluster can lose another voter", async () => {
    const { world, leader, follower } = await started();
    world.wipe(follower);
    world.start(follower);
    await untilReady(world, follower);
    const { membership, configuration, configurationIndex, commitIndex } = world.node(follower).raft.status();
    expect([membership, isJoint(configuration!), commitIndex >= configurationIndex]).toEqual([
      "voter",
      false,
      true,
    ]);
    world.kill(leader);
    await world.expectWrites(follower);
  });

  it("no longer while it hands over its vote", async () => {
    const { world, follower } = await started("abcd");
    const closed = world.node(follower).close();
    expect(reasonOf(world, follower)).toBe("This node is stopping.");
    await world.result(closed);
  });

  it("as a spare or a plain client", async () => {
    const { world } = await started("abcdef");
    const memberships = [..."def"].map((name) => world.node(name).raft.status().membership);
    expect(memberships.sort()).toEqual(["client", "learner", "learner"]);
  });

  it("only while its disk responds, and warns otherwise", async () => {
    const { world, leader, follower } = await started();
    const { diskProfile } = world.cluster.host(follower);
    diskProfile.hangsUntilMs = world.simulation.world.scheduler.nowMs + 5_000;
    await writeSome(world, leader);
    await world.run(2_500);
    const stalled = [expect.stringContaining("The disk of this node does not respond")];
    expect(await world.result(world.node(follower).health())).toMatchObject({
      problems: stalled,
      warnings: stalled,
    });
    await untilReady(world, follower);
    expect(world.node(follower).raft.status().warnings).toEqual([]);
  });
});

describe("a local read", () => {
  it("is refused after a restart until the node has caught up, and then needs no leader", async () => {
    const { world, leader, follower } = await started();
    const read = () =>
      world.result(world.node(follower).kv.get("key/1", { consistency: "local", timeoutMs: 1_000 }));
    world.kill("abc");
    world.start(follower);
    await world.run(500);
    await expect(read()).rejects.toThrow(QuorateError);
    world.start(leader);
    await untilReady(world, follower);
    world.kill(leader);
    await world.run(1_000);
    expect(reasonOf(world, follower)).toBe("This node has no leader.");
    expect(await read()).toMatchObject({ value: 1 });
  });

  it("and a new watch on the etcd port wait for a restarted node, and see no old state", async () => {
    const { world, leader, follower } = await started();
    // The node needs a snapshot, because the port never serves an empty store.
    while (world.node(follower).raft.status().snapshot === undefined) await writeSome(world, leader);
    await writeSome(world, leader);
    const { revision } = world.node(leader).host.store;
    world.kill("abc");
    world.start(follower);
    await world.run(1_000);
    expect(world.node(follower).host.store.revision).toBeLessThan(revision);
    const services = servicesOf(world, follower);
    const range = { key: "key/", range_end: "key0" };
    const status = new VirtualCall(services, "Status").request({});
    const read = new VirtualCall(services, "Range").request({ ...range, serializable: true });
    const watch = new VirtualCall(services, "Watch").request({ create_request: range });
    await world.run(500);
    expect(status.responses[0]?.errors).toContain("This node has no leader.");
    expect([read.responses, watch.responses]).toEqual([[], []]);
    world.start(leader);
    await world.until(() => read.isEnded);
    await world.run(500);
    expect(read.responses[0]?.header?.revision).toBe(revision);
    expect(watch.responses).toMatchObject([{ created: true }]);
  });

  it("through a plain client is answered by a member", async () => {
    const { world } = await started("abcdef");
    await world.run(500);
    for (const name of "def")
      expect(await world.result(world.node(name).kv.get("key/1", { consistency: "local" }))).toBeDefined();
  });
});
