/** Ordinary operations that must neither create a second cluster nor leave the cluster without a quorum. */
import { isJoint } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { AutopilotWorld, deadAfterMs } from "../harness/autopilotWorld.ts";

async function started(names: string, members: string, peers = "abc", deadMs = deadAfterMs) {
  const world = new AutopilotWorld(1, { deadAfterMs: deadMs });
  world.start(names, peers);
  await world.reaches(members);
  await world.result(world.write(names.charAt(0)));
  await world.run(1_000);
  return world;
}

const nowMs = (world: AutopilotWorld): number => world.simulation.world.scheduler.nowMs;

/** Closes the nodes at the same time. Returns how long that took. */
async function stop(world: AutopilotWorld, names: string): Promise<number> {
  const startMs = nowMs(world);
  for (const name of names) {
    world.dismissed.add(world.node(name).raft.member);
    void world.node(name).close();
  }
  expect(await world.run(30_000, () => world.hosts(names).every(({ isUp }) => !isUp))).toBe(true);
  return nowMs(world) - startMs;
}

async function warningsOf(world: AutopilotWorld, name: string): Promise<string> {
  const { nodes } = await world.result(world.node(name).status());
  return nodes.find(({ id }) => id === name)!.warnings.join("\n");
}

describe("a second cluster", () => {
  it("is ruled out because a single node admits only the nodes in its peers", async () => {
    const world = await started("a", "a", "a");
    world.start("bcd");
    await world.run(5_000);
    expect(world.members).toBe("a");
    expect(await warningsOf(world, "b")).toMatch(/does not list b.*Restart a with peers/);
    world.kill("a");
    world.start("a");
    await world.reaches("abc+d");
  });

  it("is not founded by a removed node that lists only itself", async () => {
    const world = await started("abc", "abc");
    world.dismissed.add(world.node("a").raft.member);
    await world.result(world.node("b").members.remove("a"));
    await world.until(() => !world.cluster.host("a").isUp);
    await world.run(5_000);
    world.wipe("a");
    world.start("a", "a");
    await world.reaches("abc");
  });

  it("is not founded if the voters' hosts vanish and are replaced at once", async () => {
    const world = await started("abcde", "abc+de");
    world.simulation.world.paths.link = { ...world.simulation.world.paths.link, silenceMs: 5_000 };
    for (const host of world.hosts("abc")) world.cluster.crash(host, true);
    world.wipe("abc");
    world.start("abc");
    await world.until(() => world.hosts("abc").every(({ isUp }) => !isUp));
    for (const host of world.hosts("abc")) expect(host.stopReason).toMatch(/^DATA_LOST/);
  });

  it("is the subject of a warning while peers names less than a majority of the voters", async () => {
    const world = await started("abcde", "abc+de", "abc", 60_000);
    await stop(world, "a");
    expect(await warningsOf(world, "c")).toBe("");
    await stop(world, "b");
    expect(await warningsOf(world, "c")).toMatch(/names only 1 of the 3 voters/);
  });
});

describe("a graceful stop", () => {
  it.each([
    ["abcde", ["a", "b"]],
    ["abcde", ["bc"]],
    ["abcde", ["ca"]],
    ["abcde", ["ad"]],
    ["abcde", ["e", "c"]],
    ["abcdefg", ["a", "b", "c", "d"]],
    ["abcdefghij", [..."abcdefg"]],
  ])(
    "of some of %s, in the order %j, keeps a quorum and soon three running voters",
    async (names, groups) => {
      const world = await started(names, "abc+[d-j]{2}", "abc", 10_000);
      for (const group of groups) await stop(world, group);
      const left = [...names].filter((name) => !groups.join("").includes(name));
      const startMs = nowMs(world);
      await world.expectWrites(left[0]!);
      expect(nowMs(world) - startMs).toBeLessThan(1_000);
      await world.reaches(left.join(""));
    },
  );

  it("is quick in a rolling restart, which needs no election timeout and no copy of the data", async () => {
    const world = await started("abcdef", "abc+[d-f]{2}", "abc", 60_000);
    const members = world.members;
    for (const name of "abcdef") {
      expect(await stop(world, name)).toBeLessThan(300);
      world.start(name);
      await world.until(() => world.cluster.host(name).running?.raft.status().notReadyReason === undefined);
      await world.run(100);
    }
    await world.reaches("abc+[d-f]{2}");
    expect([world.members, world.cluster.hosts.filter(({ archives }) => archives > 0)]).toEqual([
      members,
      [],
    ]);
  });

  it("keeps the vote if no spare can store entries", async () => {
    const world = await started("abcd", "abc+d", "abc", 60_000);
    world.cluster.host("d").diskProfile.hangsUntilMs = Number.POSITIVE_INFINITY;
    await stop(world, "a");
    expect(world.members).toBe("Abc+d");
  });

  it("of the whole cluster ends, and the cluster starts again", async () => {
    const world = await started("abcde", "abc+de", "abc", 60_000);
    expect(await stop(world, "abcde")).toBeLessThan(5_100);
    world.start("abcde");
    await world.reaches("abc+de");
    await world.expectWrites("a");
  });
});

it.each(["follower", "leader"])(
  "a spare replaces a %s whose disk hangs, until the disk recovers",
  async (role) => {
    const world = await started("abcd", "abc+d");
    const leader = world.cluster.leader()!.name;
    const [follower = "", other = ""] = [..."abc"].filter((name) => name !== leader);
    const hung = role === "leader" ? leader : follower;
    world.cluster.host(hung).diskProfile.hangsUntilMs = nowMs(world) + 15_000;
    await world.result(world.write(other));
    await world.reaches(`${"abcd".replace(hung, "")}+${hung}`);
    expect(isJoint(world.simulation.history.configuration!.configuration)).toBe(false);
    world.kill(other);
    await world.expectWrites("d");
    world.start(other);
    await world.reaches("abc+d");
  },
);
