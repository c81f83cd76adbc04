/** Random partitions, crashes, departures and wiped disks, with the same options on every replica and no operator. */
import { hasQuorum } from "@quorate/raft";
import * as sim from "@quorate/sim";
import { afterAll, expect, it } from "vitest";
import { AutopilotWorld, deadAfterMs } from "../harness/autopilotWorld.ts";

const [first = 1, last = first] = (process.env.QUORATE_AUTOPILOT_SEEDS ?? "1..10").split("..").map(Number);
const totals = { seeds: 0, wipes: 0, evictions: 0, rejoins: 0, lostQuorums: 0, writes: 0 };

/** Returns true if the other nodes have a quorum of data directories in every configuration that may take effect. */
function canLose({ cluster, simulation: { history } }: AutopilotWorld, name: string): boolean {
  const committed = history.configuration!;
  const kept = cluster.hosts.flatMap((host) => (host.name === name ? [] : (host.member ?? [])));
  const later = kept.flatMap((member) => history.configurationsAfter(member, committed.index));
  // A promotion can begin just after the wipe, on the strength of an earlier response.
  return [committed.configuration, ...later].every(
    (one) => one.voters.length > 2 && hasQuorum(one, (id) => kept.some(({ member }) => member === id)),
  );
}

async function injectFault(
  world: AutopilotWorld,
  random: sim.DeterministicRandom,
  names: string,
): Promise<void> {
  const { simulation, cluster } = world;
  const name = (random.happens(0.3) && cluster.leader()?.name) || random.pick([...names]);
  const fault = random.pick(["partition", "partition", "oneWay", "wipe", "wipe", "crash", "leave"]);
  if (fault === "partition") {
    const others = random.shuffled([...names].filter((other) => other !== name));
    sim.partition(simulation, [name, ...others.splice(0, random.below(2))], others);
  } else if (fault === "oneWay") {
    for (const other of names) if (other !== name) simulation.world.network.cut(name, other);
  } else if (fault === "wipe" && canLose(world, name)) {
    world.wipe(name);
    totals.wipes += 1;
  } else if (fault === "leave" && cluster.host(name).running !== undefined) await world.leave(name);
  else cluster.crash(cluster.host(name), random.happens(0.3));
}

async function wipeMajority(
  world: AutopilotWorld,
  random: sim.DeterministicRandom,
  peers: string,
): Promise<void> {
  const { voters } = world.simulation.history.configuration!.configuration;
  const names = random
    .shuffled(voters)
    .slice(0, (voters.length >> 1) + 1)
    .map(({ id }) => id[0])
    .join("");
  world.wipe(names);
  world.start(names, peers);
  await world.until(() => world.hosts(names).every(({ isUp }) => !isUp));
  for (const host of world.hosts(names)) expect(host.stopReason).toMatch(/^DATA_LOST.*quorate recover/);
  totals.lostQuorums += 1;
}

for (let seed = first; seed <= last; seed += 1) {
  it(`seed ${seed} keeps one cluster and its reachable members`, async () => {
    const world = new AutopilotWorld(seed, { maxSpares: 1, bootstrapDelayMs: 0 });
    const random = world.simulation.world.random("autopilot");
    const [names, peers, goal] = random.pick([
      ["abc", "abc", "abc"],
      ["abcd", "abc", "abc+d"],
      ["abcd", "abcd", "abc+d"],
      ["abcde", "abc", "abc+[de]{1,2}"],
      ["abcde", "abcde", "abcde"],
    ] as const);
    for (const name of random.shuffled([...names])) {
      world.start(name, peers);
      await world.run(random.below(100));
    }
    await world.until(() => world.cluster.leader() !== undefined);
    await world.result(world.write("a"));
    for (let step = 0; step < 5; step += 1) {
      if (random.happens(0.4)) sim.heal(world.simulation);
      await injectFault(world, random, names);
      if (random.happens(0.6)) world.start(names, peers);
      const writer = random.pick(world.hosts(names));
      if (writer.running !== undefined) void world.write(writer.name);
      await world.run(random.below(random.happens(0.5) ? 500 : 3 * deadAfterMs));
    }
    sim.heal(world.simulation);
    world.start(names, peers);
    await world.reaches(goal);
    await world.expectWrites(random.pick([...names]));
    expect(world.cluster.up()).toHaveLength(names.length);
    if (seed % 10 === 0) await wipeMajority(world, random, peers);
    totals.seeds += 1;
    totals.evictions += world.evicted.size;
    totals.writes += world.acknowledged.length;
    for (const { archives } of world.cluster.hosts) totals.rejoins += archives;
  });
}

afterAll(() => {
  if (totals.seeds > 10)
    process.stdout.write(`${JSON.stringify({ ...totals, cpuSeconds: process.cpuUsage().user / 1e6 })}\n`);
  if (totals.seeds >= 10) expect(Object.values(totals)).not.toContain(0);
});
