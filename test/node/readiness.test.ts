import { QuorateError } from "@quorate/base";
import { notReadyText } from "@quorate/protocol";
import { isJoint, type LocalStatus } from "@quorate/raft";
import type { VirtualWorld } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { servicesOf, VirtualCall } from "../etcd/virtual.ts";
import { noticeWith } from "../harness/notices.ts";
import { type Replicas, withReplicas } from "../harness/simulated/autopilot.ts";

function reasonOf(fleet: Replicas, name: string): LocalStatus["notReadyReason"] | "down" {
  const { running } = fleet.host(name);
  return running === undefined ? "down" : running.raft.status().notReadyReason;
}

/** Stops at the first event after which all nodes are ready. */
function untilReady(fleet: Replicas, nodes: string): Promise<void> {
  return fleet.until(() => fleet.hosts(nodes).every(({ name }) => reasonOf(fleet, name) === undefined));
}

function started(
  nodes: string,
  script: (given: {
    fleet: Replicas;
    world: VirtualWorld;
    leader: string;
    follower: string;
  }) => Promise<void>,
): Promise<void> {
  return withReplicas({ nodes, members: "123.*", deadAfterMs: 60_000 }, async (fleet, world) => {
    await untilReady(fleet, nodes);
    await script({ fleet, world, leader: world.leader!, follower: world.leader === "n1" ? "n2" : "n1" });
  });
}

async function writeSome(fleet: Replicas, name: string): Promise<number> {
  for (let n = 0; n < 4; n += 1) await fleet.write(name);
  return fleet.node(name).raft.status().commitIndex;
}

describe("a node is ready", () => {
  it.for(["restart", "partition"])("after a %s only once it has stored and applied what it missed", (fault) =>
    started("123", async ({ fleet, world, leader, follower }) => {
      if (fault === "restart") fleet.kill(follower);
      else world.partition([follower]);
      await world.sleep(1_000);
      const committed = await writeSome(fleet, leader);
      expect(reasonOf(fleet, follower)).toBeDefined();
      if (fault === "restart") await fleet.deploy(follower);
      else world.heal();
      await untilReady(fleet, follower);
      const { appliedIndex, durableIndex } = fleet.node(follower).raft.status();
      expect(Math.min(appliedIndex, durableIndex)).toBeGreaterThanOrEqual(committed);
    }),
  );

  it("after a wipe only once the cluster can lose another voter", () =>
    started("123", async ({ fleet, leader, follower }) => {
      fleet.wipe(follower);
      await fleet.deploy(follower);
      await untilReady(fleet, follower);
      const { standing, configuration, configurationIndex, commitIndex } = fleet.node(follower).raft.status();
      expect([standing, isJoint(configuration!), commitIndex >= configurationIndex]).toEqual([
        "voter",
        false,
        true,
      ]);
      fleet.kill(leader);
      await fleet.expectWrites(follower);
    }));

  it("no longer while it hands over its vote", () =>
    started("1234", async ({ fleet, follower }) => {
      const closed = fleet.node(follower).close();
      await fleet.until(() => reasonOf(fleet, follower) !== undefined);
      expect(reasonOf(fleet, follower)).toBe("stopping");
      expect(fleet.members).toBe("123+4");
      await closed;
    }));

  it("as a spare or a plain client", () =>
    started("123", async ({ fleet }) => {
      await fleet.deploy("456");
      await untilReady(fleet, "456");
      const standings = ["n4", "n5", "n6"].map((name) => fleet.node(name).raft.status().standing);
      expect(standings.sort()).toEqual(["client", "learner", "learner"]);
    }));

  it("only while its disk responds, and warns otherwise", () =>
    started("123", async ({ fleet, world, leader, follower }) => {
      world.inject({ kind: "hangingDisk", node: follower, forMs: 5_000 });
      await writeSome(fleet, leader);
      await world.sleep(2_500);
      const stalled = notReadyText("diskStalled");
      expect(await fleet.node(follower).health()).toMatchObject({
        problems: [noticeWith("NODE_NOT_READY", stalled)],
        warnings: expect.arrayContaining([noticeWith("DISK_STALLED", stalled)]),
      });
      await untilReady(fleet, follower);
      expect(fleet.node(follower).raft.status().warnings).toEqual([]);
    }));
});

describe("a local read", () => {
  it("is refused after a restart until the node has caught up, and then needs no leader", () =>
    started("123", async ({ fleet, world, leader, follower }) => {
      const read = () => fleet.node(follower).kv.get("key/1", { consistency: "local", timeoutMs: 1_000 });
      fleet.kill("123");
      await fleet.deploy(follower);
      await world.sleep(500);
      await expect(read()).rejects.toThrow(QuorateError);
      await fleet.deploy(leader);
      await untilReady(fleet, follower);
      fleet.kill(leader);
      await world.sleep(1_000);
      expect(reasonOf(fleet, follower)).toBe("noLeader");
      expect(await read()).toMatchObject({ value: 1 });
    }));

  it("and a new watch on the etcd port wait for a restarted node, and see no old state", () =>
    started("123", async ({ fleet, world, leader, follower }) => {
      // The node needs a snapshot, because the port never serves an empty store.
      while (fleet.node(follower).raft.status().snapshot === undefined) await writeSome(fleet, leader);
      await writeSome(fleet, leader);
      const { revision } = fleet.node(leader).host.store;
      fleet.kill("123");
      await fleet.deploy(follower);
      await world.sleep(1_000);
      expect(fleet.node(follower).host.store.revision).toBeLessThan(revision);
      const services = servicesOf(world, follower);
      const range = { key: "key/", range_end: "key0" };
      const status = new VirtualCall(services, "Status").request({});
      const read = new VirtualCall(services, "Range").request({ ...range, serializable: true });
      const watch = new VirtualCall(services, "Watch").request({ create_request: range });
      await world.sleep(500);
      expect(status.responses[0]?.errors).toContain(notReadyText("noLeader"));
      expect([read.responses, watch.responses]).toEqual([[], []]);
      await fleet.deploy(leader);
      await fleet.until(() => read.isEnded);
      await world.sleep(500);
      expect(read.responses[0]?.header?.revision).toBe(revision);
      expect(watch.responses).toMatchObject([{ created: true }]);
    }));

  it("through a plain client is answered by a member", () =>
    started("123456", async ({ fleet, world }) => {
      await world.sleep(500);
      for (const name of ["n4", "n5", "n6"]) {
        expect(await fleet.node(name).kv.get("key/1", { consistency: "local" })).toBeDefined();
      }
    }));
});
