/** Ordinary operations that must neither create a second cluster nor leave the cluster without a quorum. */

import { isJoint } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { toMessage } from "../../harness/notices.ts";
import { type Replicas, withReplicas } from "../../harness/simulated/autopilot.ts";

const started: typeof withReplicas = (given, script) =>
  withReplicas(given, (fleet, world) => world.sleep(1_000).then(() => script(fleet, world)));

async function warningsOf(fleet: Replicas, name: string): Promise<string> {
  const { nodes } = await fleet.node(name).status();
  return nodes
    .find(({ id }) => id === name)!
    .warnings.map(toMessage)
    .join("\n");
}

describe("a second cluster", () => {
  it("is ruled out because a single node admits only the nodes in its peers", () =>
    started({ nodes: "1", peers: "1" }, async (fleet, world) => {
      await fleet.deploy("234");
      await world.sleep(5_000);
      expect(fleet.members).toBe("1");
      expect(await warningsOf(fleet, "n2")).toMatch(/does not list n2.*Restart n1 with peers/);
      fleet.kill("n1");
      await fleet.deploy("n1");
      await fleet.reaches("123+4");
    }));

  it("is not founded by a removed node that lists only itself", () =>
    started({ nodes: "123" }, async (fleet, world) => {
      fleet.stage.cluster.leavers.add(fleet.node("n1").raft.member);
      await fleet.node("n2").members.remove("n1");
      await fleet.untilDown("n1");
      await world.sleep(5_000);
      fleet.wipe("n1");
      await fleet.deploy("n1", "n1");
      await fleet.reaches("123");
    }));

  it("is not founded if the voters' hosts vanish and are replaced at once", () =>
    started({ nodes: "12345", members: "123+45" }, async (fleet, world) => {
      fleet.stage.world.paths.link = { ...fleet.stage.world.paths.link, silenceMs: 5_000 };
      for (const host of fleet.hosts("123")) world.crash(host.name, { silent: true });
      fleet.wipe("123");
      await fleet.deploy("123");
      await fleet.untilDown("123");
      for (const host of fleet.hosts("123")) expect(host.stopReason).toMatch(/^DATA_LOST/);
    }));

  it("is the subject of a warning while peers names less than a majority of the voters", () =>
    started({ nodes: "12345", members: "123+45", deadAfterMs: 60_000 }, async (fleet) => {
      await fleet.stop("n1");
      expect(await warningsOf(fleet, "n3")).toBe("");
      await fleet.stop("n2");
      expect(await warningsOf(fleet, "n3")).toMatch(/names only 1 of the 3 voters/);
    }));
});

describe("a graceful stop", () => {
  it.each([
    ["12345", ["n1", "n2"]],
    ["12345", ["23"]],
    ["12345", ["31"]],
    ["12345", ["14"]],
    ["12345", ["n5", "n3"]],
    ["1234567", ["n1", "n2", "n3", "n4"]],
    ["123456789 10", [..."1234567"]],
  ])("of some of %s, in the order %j, keeps a quorum and soon three running voters", (names, groups) =>
    started({ nodes: names, members: "123+??", deadAfterMs: 10_000 }, async (fleet, world) => {
      for (const group of groups) await fleet.stop(group);
      const left = fleet.stage.cluster.up().map(({ name }) => name);
      expect(left).toHaveLength(3);
      const startMs = world.nowMs;
      await fleet.expectWrites(left[0]!);
      expect(world.nowMs - startMs).toBeLessThan(1_000);
      await fleet.reaches("???");
    }),
  );

  it("is quick in a rolling restart, which needs no election timeout and no copy of the data", () =>
    started({ nodes: "123456", members: "123+??", deadAfterMs: 60_000 }, async (fleet, world) => {
      const members = fleet.members;
      for (const { name } of fleet.hosts("123456")) {
        expect(await fleet.stop(name)).toBeLessThan(300);
        await fleet.deploy(name);
        await fleet.until(() => fleet.host(name).running?.raft.status().notReadyReason === undefined);
        await world.sleep(100);
      }
      await fleet.reaches("123+??");
      expect([fleet.members, fleet.stage.cluster.hosts.filter(({ archives }) => archives > 0)]).toEqual([
        members,
        [],
      ]);
    }));

  it("keeps the vote if no spare can store entries", () =>
    started({ nodes: "1234", members: "123+4", deadAfterMs: 60_000 }, async (fleet, world) => {
      world.inject({ kind: "hangingDisk", node: "n4" });
      await fleet.stop("n1");
      expect(fleet.members).toBe("1!23+4");
    }));

  it("of the whole cluster ends, and the cluster starts again", () =>
    started({ nodes: "12345", members: "123+45", deadAfterMs: 60_000 }, async (fleet) => {
      expect(await fleet.stop("12345")).toBeLessThan(5_100);
      await fleet.deploy("12345");
      await fleet.reaches("123+45");
      await fleet.expectWrites("n1");
    }));
});

it.each(["follower", "leader"])("a spare replaces a %s whose disk hangs, until the disk recovers", (role) =>
  started({ nodes: "1234", members: "123+4" }, async (fleet, world) => {
    const leader = world.leader!;
    const [follower = "", other = ""] = ["n1", "n2", "n3"].filter((name) => name !== leader);
    const hung = role === "leader" ? leader : follower;
    world.inject({ kind: "hangingDisk", node: hung, forMs: 15_000 });
    await fleet.write(other);
    await fleet.reaches(`${"1234".replace(hung.slice(1), "")}+${hung.slice(1)}`);
    expect(isJoint(fleet.stage.history.configuration!.configuration)).toBe(false);
    fleet.kill(other);
    await fleet.expectWrites("n4");
    await fleet.deploy(other);
    await fleet.reaches("123+4");
  }),
);
