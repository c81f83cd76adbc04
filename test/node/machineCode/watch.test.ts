/** `machine.watch` under faults, in virtual time. */
import { type Cluster, defineMachine } from "@quorate/client";
import { type VirtualClusterOptions, type VirtualWorld, virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";

let queries = 0;
const totals = defineMachine({
  name: "totals",
  initial: () => new Map<string, number>(),
  apply(counts, name: string) {
    return counts.set(name, (counts.get(name) ?? 0) + 1).get(name) as number;
  },
  queries: {
    of(counts, name: string) {
      queries += 1;
      if (counts.has("poison")) throw new Error("deliberate");
      return counts.get(name) ?? 0;
    },
  },
});

async function run(main: (world: VirtualWorld) => Promise<void>, options: VirtualClusterOptions = {}) {
  await virtualCluster({ machines: [totals], heartbeatMs: 200, withinMs: 300_000, ...options }, main);
}

/** Collects the results of a watch. `ended` resolves with the error, if there is one. */
function observe(cluster: Cluster, signal?: AbortSignal): { seen: number[]; ended: Promise<unknown> } {
  const seen: number[] = [];
  const read = async (): Promise<void> => {
    for await (const count of cluster.machine(totals).watch("of", "a", { signal })) seen.push(count);
  };
  return { seen, ended: read().catch((error: unknown) => error) };
}

it("yields the current result and each different one at once, and runs no query while idle", () =>
  run(async (world) => {
    const machine = world.connect("writer").machine(totals);
    await machine.propose("a");
    const stop = new AbortController();
    const watchers = [world.connect("reader"), world.node("n1")].map((each) => observe(each, stop.signal));
    await world.sleep(1_000);
    for (const name of ["b", "a", "b", "a"]) {
      await machine.propose(name);
      await world.sleep(300);
    }
    for (const { seen } of watchers) expect(seen).toEqual([1, 2, 3]);
    const before = queries;
    await world.sleep(40_000);
    expect(queries).toBe(before);
    stop.abort();
    expect(await Promise.all(watchers.map(({ ended }) => ended))).toEqual([undefined, undefined]);
    await machine.propose("a");
    await world.sleep(1_000);
    expect(queries).toBe(before);
  }));

it("gives a slow consumer only the latest result, even from a node that lags", () =>
  run(async (world) => {
    const follower = world.nodes.find((name) => name !== world.leader) as string;
    const watch = world.node(follower).machine(totals).watch("of", "a");
    const machine = world.connect("writer").machine(totals);
    await watch.next();
    await machine.propose("a");
    expect((await watch.next()).value).toBe(1);
    await machine.propose("a");
    await world.sleep(500);
    const before = queries;
    world.cut(world.leader as string, follower);
    for (let count = 0; count < 8; count += 1) await machine.propose("a");
    expect(queries).toBe(before);
    const next = watch.next();
    await world.sleep(100);
    world.heal();
    expect((await next).value).toBe(10);
  }));

it("leaves a node that is cut off from the other nodes", () =>
  run(async (world) => {
    const follower = world.nodes.find((name) => name !== world.leader) as string;
    const { seen } = observe(world.connect("reader", { endpoints: [world.node(follower).node.address] }));
    await world.sleep(1_000);
    for (const name of world.nodes) if (name !== follower) world.cut(name, follower);
    await world.connect("writer").machine(totals).propose("a");
    await world.sleep(10_000);
    expect(seen).toEqual([0, 1]);
  }));

it.each([1])("never goes backwards and ends up current under faults (seed %i)", (seed) =>
  run(
    async (world) => {
      const watchers = ["x", "y"].map((name) => observe(world.connect(name)));
      const machine = world.connect("writer", { requestTimeoutMs: 60_000 }).machine(totals);
      await world.until(() => watchers.every(({ seen }) => seen.length > 0));
      let count = 0;
      for (const name of [...world.nodes, ...world.nodes.toReversed()]) {
        const faults = [
          () => world.crash(name),
          () => world.partition([name, "x"]),
          () => world.pause(name, 3_000),
        ];
        faults[(count / 3 + seed) % 3]?.();
        for (let step = 0; step < 3; step += 1) count = await machine.propose("a");
        await world.sleep(2_000);
        world.heal();
        if (world.stateOf(name) === "down") world.start(name);
        await world.sleep(2_000);
      }
      for (const name of world.nodes) world.crash(name);
      await world.sleep(35_000);
      for (const name of world.nodes) world.start(name);
      count = await machine.propose("a");
      await world.until(() => watchers.every(({ seen }) => seen.at(-1) === count));
      for (const { seen } of watchers) expect(seen).toEqual([...new Set(seen)].sort((a, b) => a - b));
    },
    { seed },
  ),
);

it("fails explicitly, and reveals nothing after a revocation", () =>
  run(async (world) => {
    const admin = world.connect("admin");
    await admin.roles.add("app", { read: [""] });
    const app = world.connect("app", { token: await admin.users.add("app", { roles: ["app"] }) });
    const closing = world.connect("closing");
    const watchers = [app, closing, admin].map((each) => observe(each));
    await world.sleep(1_000);
    await closing.close();
    await admin.roles.revoke("app", "");
    await admin.machine(totals).propose("a");
    await world.sleep(1_000);
    await admin.machine(totals).propose("poison");
    expect(await Promise.all(watchers.map(({ ended }) => ended))).toMatchObject([
      { code: "PERMISSION_DENIED" },
      undefined,
      { code: "STATE_MACHINE_FAILED" },
    ]);
    expect(watchers.map(({ seen }) => seen)).toEqual([[0], [0], [0, 1]]);
    expect(() => admin.machine(totals).watch("missing" as "of", "a")).toThrow("has no query");
    const absent = admin.machine({ ...totals, name: "absent" }).watch("of", "a");
    await expect(absent.next()).rejects.toThrow('lacks version 1 of the machine "absent"');
  }));
