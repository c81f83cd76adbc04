import { describe, expect, it } from "vitest";
import { rollBack } from "../../../packages/sim-cluster/src/cluster/damage.ts";
import { noticeWith } from "../../harness/notices.ts";
import { deadAfterMs, type Replicas, withReplicas } from "../../harness/simulated/autopilot.ts";

async function expectStable(fleet: Replicas, members: string): Promise<void> {
  await fleet.reaches(members);
  const { history } = fleet.stage;
  const { index } = history.configuration!;
  await fleet.world.sleep(2 * deadAfterMs);
  expect(history.configuration!.index).toBe(index);
}

/** Restarts the single node n1 with the `peers` option that lets it admit other nodes. */
async function grow(fleet: Replicas, names: string, members: string): Promise<void> {
  fleet.kill("n1");
  await fleet.deploy(names);
  await fleet.reaches(members);
}

describe("one configuration", () => {
  it("replaces a wiped node, which is unhealthy until it is a member", () =>
    withReplicas({ nodes: "123" }, async (fleet, world) => {
      const name = world.leader! === "n1" ? "n2" : "n1";
      fleet.wipe(name);
      await fleet.deploy(name);
      await world.sleep(100);
      const health = () => fleet.node(name).health();
      expect((await health()).problems).toEqual([noticeWith("NODE_NOT_READY", "is not ready")]);
      await fleet.reaches("123");
      await fleet.until(() => fleet.node(name).raft.status().notReadyReason === undefined);
      expect((await health()).problems).toEqual([]);
      await fleet.expectWrites(name);
    }));

  it("grows from one to three, and a wiped node that lists only itself joins again", () =>
    withReplicas({ nodes: "1", peers: "1" }, async (fleet, world) => {
      await grow(fleet, "123", "123");
      fleet.wipe("n1");
      await world.sleep(5_000);
      await fleet.deploy("n1", "n1");
      await fleet.reaches("123");
      await fleet.expectWrites("n1");
    }));

  it("stops a node whose directory is a copy from before it joined, instead of adding it for ever", () =>
    withReplicas({ nodes: "1", peers: "1" }, async (fleet, world) => {
      await grow(fleet, "123", "123");
      const host = fleet.host("n1");
      fleet.wipe("n1");
      await world.sleep(5_000);
      await fleet.deploy("n1", "n1");
      const copy = host.directory.copy();
      await fleet.reaches("123");
      rollBack(fleet.stage.cluster, host, copy);
      await fleet.deploy("n1", "n1");
      await fleet.until(() => !host.isUp);
      expect(host.stopReason).toMatch(/^DATA_LOST.*older copy from before the node joined/);
    }));

  it("finds the cluster for a wiped node that lists only itself and is no longer a member", () =>
    withReplicas({ nodes: "1", peers: "1" }, async (fleet, world) => {
      await grow(fleet, "1234", "123+4");
      fleet.wipe("n1");
      await fleet.reaches("234");
      await world.sleep(5_000);
      await fleet.deploy("n1", "n1");
      await fleet.reaches("123+4");
    }));

  it("does not bootstrap from replicas that have seen the cluster, even after a restart", () =>
    withReplicas({ nodes: "12345", members: "123+45" }, async (fleet, world) => {
      await fleet.deploy("67");
      await fleet.reaches("123+45");
      fleet.kill("67");
      await fleet.deploy("67", "67");
      await world.sleep(3_000);
      expect(fleet.node("n6").node.status().standing).toBe("joining");
    }));

  it("does not bootstrap from new replicas while a listed member is unreachable", () =>
    withReplicas({ nodes: "3", peers: "3" }, async (fleet, world) => {
      fleet.kill("n3");
      await fleet.deploy("n3");
      world.partition(["n1", "n2"], ["n3"]);
      await fleet.deploy("12");
      await world.sleep(5_000);
      world.heal();
      await fleet.reaches("123");
    }));

  it.each(["12", "123"])("stops the wiped voters %s and names recover", (names) =>
    withReplicas({ nodes: "1234", members: "123+4" }, async (fleet) => {
      fleet.wipe(names);
      await fleet.deploy(names);
      await fleet.untilDown(names);
      for (const host of fleet.hosts(names)) expect(host.stopReason).toMatch(/^DATA_LOST.*quorate rebuild/);
    }),
  );
});

describe("autopilot", () => {
  it.each([
    ["123", "kill"],
    ["123456789 10", "leave"],
  ] as const)("scales from three to ten and back (peers %s, %s)", (peers, stop) =>
    withReplicas({ nodes: "123" }, async (fleet) => {
      await fleet.deploy("456789 10", peers);
      await fleet.reaches("123+??");
      const client = fleet.hosts("456789").find((host) => host.isPlainClient)!.name;
      await fleet.expectWrites(client);
      expect((await fleet.node(client).health()).isHealthy).toBe(true);
      if (stop === "kill") fleet.kill("456789 10");
      else await fleet.stop("456789 10", { leave: true });
      await expectStable(fleet, "123");
    }),
  );

  it("bootstraps ten peers and keeps five voters", () =>
    withReplicas({ nodes: "123456789 10", members: "12345+?{2,4}", peers: "123456789 10" }, async () => {}));

  it("keeps a dead voter until a spare replaces it, and takes it back with an empty replica", () =>
    withReplicas({ nodes: "123" }, async (fleet) => {
      fleet.kill("n2");
      await expectStable(fleet, "12!3");
      await fleet.deploy("n4");
      await fleet.reaches("134");
      await fleet.deploy("n2");
      await expectStable(fleet, "123+4");
      expect(fleet.host("n2")).toMatchObject({ archives: 1, starts: 2 });
      await fleet.expectWrites("n2");
    }));

  it("restarts a cluster whose nodes all left at once", () =>
    withReplicas({ nodes: "1234", members: "123+4" }, async (fleet) => {
      await fleet.stop("1234", { leave: true });
      expect(fleet.members).toMatch(/^[1-4]!$/);
      await fleet.deploy("1234");
      await fleet.reaches("123+4");
      await fleet.expectWrites("n1");
    }));

  it("evicts no member after all nodes were paused", () =>
    withReplicas({ nodes: "1234", members: "123+4" }, async (fleet, world) => {
      for (const { name } of fleet.hosts("1234")) {
        world.inject({ kind: "pause", node: name, timersFirst: true });
      }
      await world.sleep(10 * deadAfterMs);
      world.heal();
      await expectStable(fleet, "123+4");
    }));

  it("keeps serving a replica that is evicted because it reaches every node but the leader", () =>
    withReplicas({ nodes: "1234", members: "123+4", deadAfterMs: 30_000 }, async (fleet, world) => {
      const leader = world.leader!;
      const name = leader === "n1" ? "n2" : "n1";
      const app = fleet.node(name);
      const lease = await app.lease.acquire("billing");
      const watch = app.kv.watch({ prefix: "key/" });
      await watch.started();
      fleet.unreachable.add(name);
      world.cut(name, leader);
      world.cut(leader, name);
      for (let serial = 2; serial < 25; serial += 1) {
        const startMs = world.nowMs;
        await fleet.write(name);
        expect((await watch.next()).value).toMatchObject({ key: `key/${serial}` });
        await fleet.expectWrites(name);
        // The watch moves once, when its node is no longer current.
        expect(world.nowMs - startMs).toBeLessThan(serial === 2 ? 6_500 : 100);
        await world.sleep(2_000);
      }
      expect((await app.health()).problems).toEqual([noticeWith("NODE_NOT_READY", `cannot reach ${name}`)]);
      world.heal();
      await fleet.reaches("123+4");
      expect(lease.signal.reason).toBeUndefined();
    }));

  it("takes back a replica whose log and peers name no current member", () =>
    withReplicas({ nodes: "123" }, async (fleet) => {
      await fleet.stop("1", { leave: true });
      await fleet.deploy("456");
      await fleet.reaches("23?+??");
      await fleet.stop("2", { leave: true });
      await fleet.stop("3", { leave: true });
      await fleet.reaches("456");
      await fleet.deploy("1");
      await fleet.reaches("1??+?");
      await fleet.expectWrites("n1");
    }));

  it.each([10, 100])(
    "refuses a removal although a dead voter's last response arrives %i ms later",
    (lateMs) =>
      withReplicas({ nodes: "123" }, async (fleet, world) => {
        await fleet.lead("n1");
        await fleet.write("n1");
        const cut = world.cut("n2", "n1");
        await world.sleep(100);
        world.crash("n2", { silent: true });
        void world.sleep(lateMs).then(() => world.heal(cut));
        await expect(fleet.node("n1").members.remove("n3")).rejects.toMatchObject({
          code: "MEMBERSHIP_CHANGE_REJECTED",
        });
        await fleet.write("n1");
      }),
  );

  it("follows a new target", () =>
    withReplicas({ nodes: "12345", members: "123+45" }, async (fleet) => {
      const { members } = fleet.node("n1");
      expect(await members.setTargetVoters(5)).toMatchObject({ targetVoters: 5 });
      await fleet.reaches("12345");
      fleet.kill("45");
      await expectStable(fleet, "1234!5!");
      await members.setTargetVoters(3);
      await fleet.reaches("123");
      for (const count of [0, 1.5, 8]) {
        await expect(members.setTargetVoters(count)).rejects.toMatchObject({
          code: "INVALID_ARGUMENT",
        });
      }
    }));

  it("does not undo an operator's promotion, demotion or removal", () =>
    withReplicas({ nodes: "1234", members: "123+4" }, async (fleet) => {
      const { members } = fleet.node("n1");
      await members.promote("n4");
      await expectStable(fleet, "1234");
      await members.demote("n2");
      fleet.stage.cluster.leavers.add(fleet.node("n3").raft.member);
      await members.remove("n3");
      await expectStable(fleet, "14+2");
      expect(fleet.host("n3").stopReason).toMatch(/^REMOVED/);
      await fleet.stop("n2", { leave: true });
      await fleet.deploy("23");
      await expectStable(fleet, "14+2");
      expect(fleet.host("n3").stopReason).toMatch(/^REMOVED/);
    }));
});

it.each(["12", "23", "31"])(
  "keeps a quorum if one of %s loses its disk just before the other leaves",
  ([lost = "", leaving = ""]) =>
    withReplicas({ nodes: "123" }, async (fleet) => {
      fleet.wipe(lost);
      await fleet.stop(leaving, { leave: true });
      await fleet.deploy("123");
      await fleet.reaches("123");
      await fleet.expectWrites(`n${lost}`);
    }),
);
