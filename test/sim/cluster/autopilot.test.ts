import * as sim from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { AutopilotWorld, deadAfterMs } from "../harness/autopilotWorld.ts";

async function started(names: string, members: string, peers = "abc"): Promise<AutopilotWorld> {
  const world = new AutopilotWorld();
  world.start(names, peers);
  await world.reaches(members);
  await world.result(world.write(names.charAt(0)));
  return world;
}

async function expectStable(world: AutopilotWorld, members: string): Promise<void> {
  await world.reaches(members);
  const { history } = world.simulation;
  const { index } = history.configuration!;
  await world.run(2 * deadAfterMs);
  expect(history.configuration!.index).toBe(index);
}

/** Restarts the single node `a` with the `peers` option that lets it admit other nodes. */
async function grown(names: string, members: string): Promise<AutopilotWorld> {
  const world = await started("a", "a", "a");
  world.kill("a");
  world.start(names);
  await world.reaches(members);
  return world;
}

describe("one configuration", () => {
  it("replaces a wiped node, which is unhealthy until it is a member", async () => {
    const world = await started("abc", "abc");
    const name = world.cluster.leader()!.name === "a" ? "b" : "a";
    world.wipe(name);
    world.start(name);
    await world.run(100);
    const health = () => world.result(world.node(name).health());
    expect((await health()).problems).toEqual([expect.stringContaining("is not ready")]);
    await world.reaches("abc");
    await world.until(() => world.node(name).raft.status().notReadyReason === undefined);
    expect((await health()).problems).toEqual([]);
    await world.expectWrites(name);
  });

  it("grows from one to three, and a wiped node that lists only itself joins again", async () => {
    const world = await grown("abc", "abc");
    world.wipe("a");
    await world.run(5_000);
    world.start("a", "a");
    await world.reaches("abc");
    await world.expectWrites("a");
  });

  it("stops a node whose directory is a copy from before it joined, instead of adding it for ever", async () => {
    const world = await grown("abc", "abc");
    const host = world.cluster.host("a");
    world.wipe("a");
    await world.run(5_000);
    world.start("a", "a");
    await world.run(1_000, () => host.running !== undefined);
    const copy = world.cluster.copy(host);
    await world.reaches("abc");
    world.cluster.rollBack(host, copy);
    world.start("a", "a");
    await world.until(() => !host.isUp);
    expect(host.stopReason).toMatch(/^DATA_LOST.*older copy from before the node joined/);
  });

  it("finds the cluster for a wiped node that lists only itself and is no longer a member", async () => {
    const world = await grown("abcd", "abc+d");
    world.wipe("a");
    await world.reaches("bcd");
    await world.run(5_000);
    world.start("a", "a");
    await world.reaches("abc+d");
  });

  it("does not bootstrap from replicas that have seen the cluster, even after a restart", async () => {
    const world = await started("abcde", "abc+de");
    world.start("fg");
    await world.reaches("abc+de");
    world.kill("fg");
    world.start("fg", "fg");
    await world.run(3_000);
    expect(world.node("f").node.status().membership).toBe("none");
  });

  it("does not bootstrap from new replicas while a listed member is unreachable", async () => {
    const world = await started("c", "c", "c");
    world.kill("c");
    world.start("c");
    sim.partition(world.simulation, ["a", "b"], ["c"]);
    world.start("ab");
    await world.run(5_000);
    sim.heal(world.simulation);
    await world.reaches("abc");
  });

  it.each(["ab", "abc"])("stops the wiped voters %s and names recover", async (names) => {
    const world = await started("abcd", "abc+d");
    world.wipe(names);
    world.start(names);
    await world.until(() => world.hosts(names).every(({ isUp }) => !isUp));
    for (const host of world.hosts(names)) expect(host.stopReason).toMatch(/^DATA_LOST.*quorate rebuild/);
  });
});

describe("autopilot", () => {
  it.each([
    ["abc", "kill"],
    ["abcdefghij", "leave"],
  ] as const)("scales from three to ten and back (peers %s, %s)", async (peers, stop) => {
    const world = await started("abc", "abc");
    world.start("defghij", peers);
    await world.reaches("abc+[d-j]{2}");
    const client = [..."defghij"].find((name) => !world.members.includes(name))!;
    await world.expectWrites(client);
    expect((await world.result(world.node(client).health())).isHealthy).toBe(true);
    await world[stop]("defghij");
    await expectStable(world, "abc");
  });

  it("bootstraps ten peers and keeps five voters", async () => {
    await started("abcdefghij", "abcde+[f-j]{2,4}", "abcdefghij");
  });

  it("keeps a dead voter until a spare replaces it, and takes it back with an empty replica", async () => {
    const world = await started("abc", "abc");
    world.kill("b");
    await expectStable(world, "aBc");
    world.start("d");
    await world.reaches("acd");
    world.start("b");
    await expectStable(world, "abc+d");
    expect(world.cluster.host("b")).toMatchObject({ archives: 1, starts: 2 });
    await world.expectWrites("b");
  });

  it("restarts a cluster whose nodes all left at once", async () => {
    const world = await started("abcd", "abc+d");
    await world.leave("abcd");
    expect(world.members).toMatch(/^[A-D]$/);
    world.start("abcd");
    await world.reaches("abc+d");
    await world.expectWrites("a");
  });

  it("evicts no member after all nodes were paused", async () => {
    const world = await started("abcd", "abc+d");
    for (const host of world.cluster.up()) world.cluster.pause(host);
    await world.run(10 * deadAfterMs);
    for (const host of world.cluster.up()) world.cluster.resume(host, true);
    await expectStable(world, "abc+d");
    expect(world.evicted.size).toBe(0);
  });

  it("follows a new target", async () => {
    const world = await started("abcde", "abc+de");
    const { members } = world.node("a");
    expect(await world.result(members.setTargetVoters(5))).toMatchObject({ targetVoters: 5 });
    await world.reaches("abcde");
    world.kill("de");
    await expectStable(world, "abcDE");
    await world.result(members.setTargetVoters(3));
    await world.reaches("abc");
    for (const count of [0, 1.5, 8])
      await expect(world.result(members.setTargetVoters(count))).rejects.toMatchObject({
        code: "INVALID_ARGUMENT",
      });
  });

  it("does not undo an operator's promotion, demotion or removal", async () => {
    const world = await started("abcd", "abc+d");
    const { members } = world.node("a");
    await world.result(members.promote("d"));
    await expectStable(world, "abcd");
    await world.result(members.demote("b"));
    world.dismissed.add(world.node("c").raft.member);
    await world.result(members.remove("c"));
    await expectStable(world, "ad+b");
    expect(world.cluster.host("c").stopReason).toMatch(/^REMOVED/);
    await world.leave("b");
    world.start("bc");
    await expectStable(world, "ad+b");
    expect(world.cluster.host("c").stopReason).toMatch(/^REMOVED/);
  });
});

it.each(["ab", "bc", "ca"])(
  "keeps a quorum if one of %s loses its disk just before the other leaves",
  async ([lost = "", leaving = ""]) => {
    const world = new AutopilotWorld();
    world.start("abc");
    await world.reaches("abc");
    await world.result(world.write("a"));
    world.wipe(lost);
    await world.leave(leaving);
    world.start("abc");
    await world.reaches("abc");
    await world.expectWrites(lost);
  },
);
