import { once } from "node:events";
import type { Cluster, Shard, ShardRunOptions, ShardsOptions } from "@quorate/client";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { staying } from "../harness/simulated/leases.ts";
import { isCausedByFault, itUnderFaults } from "../harness/simulated/recipes.ts";

const keysOf = (count: number) => Array.from({ length: count }, (_, at) => `k${at}`);
const handover = ({ signal }: Shard) => signal.aborted || once(signal, "abort");
const storedKeys = async ({ kv }: Cluster) =>
  (await kv.list({ prefix: "" })).entries.map(({ key }) => key.split("#")[1]);

/** Records each grant, and fails the run if the previous owner's lease is still valid. */
class Owners {
  grants = 0;
  readonly problems: string[] = [];
  readonly #latest = new Map<string, { readonly worker: string; readonly shard: Shard }>();
  readonly #world: VirtualWorld;

  constructor(world: VirtualWorld) {
    this.#world = world;
    world.always("the shards are safe", () => {
      if (this.problems.length > 0) throw new Error(this.problems[0]);
      return true;
    });
  }

  add(worker: string, shard: Shard): void {
    if (this.#latest.get(shard.key)?.shard.remainingMs()) this.problems.push(`${shard.key} has two owners`);
    this.#latest.set(shard.key, { worker, shard });
    this.grants += 1;
  }

  /** Waits until the workers own these numbers of shards, in descending order. */
  async reach(...expected: number[]): Promise<void> {
    for (let polls = 0; polls < 150 && this.#counts().join() !== expected.join(); polls += 1) {
      await this.#world.sleep(100);
    }
    expect(this.#counts()).toEqual(expected);
  }

  #counts(): number[] {
    const held = [...this.#latest.values()].filter(({ shard }) => shard.remainingMs() > 0);
    return countsOf(held.map(({ worker }) => worker));
  }

  start(
    holder: string,
    options: ShardsOptions = {},
    work?: (shard: Shard) => unknown,
    run?: ShardRunOptions,
  ) {
    const cluster = this.#world.connect(holder);
    const shards = cluster.shards("set", { ...options, holder });
    const done = shards.run(
      staying((shard) => {
        this.add(holder, shard);
        return work?.(shard);
      }),
      { onError: (error) => this.problems.push(String(error)), ...run },
    );
    return { cluster, shards, done };
  }
}

/** Returns how often each worker occurs, in descending order. */
function countsOf(workers: readonly unknown[]): number[] {
  return [...new Set(workers)]
    .map((worker) => workers.filter((each) => each === worker).length)
    .sort((a, b) => b - a);
}

describe("shards", () => {
  itUnderFaults(
    "have one owner, keep their checkpoints and become balanced",
    ({ world, random, observer, progress }) => {
      const owners = new Owners(world);
      const saved = new Map<string, number>();
      return {
        client: ({ id, cluster, signal, sleep }) =>
          cluster.shards("set", { keys: keysOf(4) }).run(
            async (shard) => {
              owners.add(id, shard);
              const least = saved.get(shard.key) ?? 0;
              let count = Number((await shard.lastCheckpoint()) ?? 0);
              if (count < least) owners.problems.push(`${shard.key} lost a checkpoint`);
              while (!shard.signal.aborted) {
                await sleep(random.below(1_200));
                await shard.checkpoint(++count);
                saved.set(shard.key, Math.max(count, saved.get(shard.key) ?? 0));
                progress();
              }
            },
            {
              signal,
              onError: (error) => isCausedByFault(error) || owners.problems.push(String(error)),
            },
          ),
        async settle() {
          await observer.shards("set").setKeys(keysOf(7));
          await world.sleep(8_000);
          const stored = await observer.kv.get("quorate/shards/set#assignment");
          const assignment = stored?.value as Record<"owners" | "substitutes", number[]>;
          expect(countsOf(assignment.owners)).toEqual([3, 2, 2]);
          // A shard that has crashed twice stays with a substitute for ten minutes.
          await owners.reach(
            ...countsOf(assignment.owners.map((owner, at) => assignment.substitutes[at] || owner)),
          );
        },
      };
    },
  );

  it("spread 1,000 keys over 10 workers, and move only those of a worker that joins or leaves", () =>
    virtualCluster({}, async (world) => {
      const owners = new Owners(world);
      const keys = keysOf(1_000);
      const workers = Array.from({ length: 10 }, (_, at) => owners.start(`w${at}`, { keys }));
      await owners.reach(...Array(10).fill(100));
      owners.grants = 0;
      owners.start("w10", { keys });
      await owners.reach(...Array(10).fill(91), 90);
      await world.sleep(2_000);
      expect(owners.grants).toBe(90);
      await workers[0]!.shards[Symbol.asyncDispose]();
      await owners.reach(...Array(10).fill(100));
      expect(owners.grants).toBe(90 + 91);
    }));

  it("move to a new worker while the store is full", () =>
    virtualCluster({ nodes: 1 }, async (world) => {
      const owners = new Owners(world);
      const { cluster, shards } = owners.start("a", { keys: keysOf(10) });
      await owners.reach(10);
      await cluster.kv.put("filler", new Uint8Array(1_048_576));
      await cluster.setLimits({ quotaBytes: 1_048_576 });
      await shards[Symbol.asyncDispose]();
      owners.start("b");
      await owners.reach(10);
    }));

  it("hand over the last checkpoint, respect limits, and delete the checkpoints of removed keys", () =>
    virtualCluster({}, async (world) => {
      const owners = new Owners(world);
      const resumed: unknown[] = [];
      const work = async (shard: Shard) => {
        resumed.push(await shard.lastCheckpoint());
        await handover(shard);
        await world.sleep(500);
        await shard.checkpoint("last");
      };
      const { cluster, shards } = owners.start("a", { keys: keysOf(4), concurrency: 4 }, work);
      await owners.reach(4);
      owners.start("b", { concurrency: 1 }, work);
      await owners.reach(3, 1);
      await shards.setKeys(keysOf(6));
      await owners.reach(4, 1);
      expect(resumed[4]).toBe("last");
      expect((await shards.status())?.shards.map(({ holder }) => holder)).toEqual([..."aaaba", null]);
      expect(cluster.metrics().recipes).toMatchObject([
        { events: { acquired: 5, released: 1 }, gauges: { owned: 4 } },
      ]);
      await shards.setKeys(["k3"]);
      await world.sleep(1_000);
      // The first key counts the running attempt.
      expect(await storedKeys(cluster)).toEqual(["shard/k3", "assignment", "checkpoint/k3"]);
      await shards.remove();
      await world.sleep(1_000);
      expect([await storedKeys(cluster), await shards.status()]).toEqual([[], undefined]);
    }));

  it("lose none of many concurrent additions and removals", () =>
    virtualCluster({}, async (world) => {
      const owners = new Owners(world);
      const work = (shard: Shard) => shard.checkpoint(1).then(async () => handover(shard));
      const { cluster, shards } = owners.start("a", { keys: keysOf(20) }, work);
      await owners.reach(20);
      await world.sleep(500);
      const added = keysOf(40).map((key) => `room-${key}`);
      const clients = [0, 1, 2, 3].map((at) => world.connect(`caller${at}`));
      const next = (at: number) => clients[at % clients.length]!.shards(shards.name);
      await Promise.all([
        ...added.map((key, at) => next(at).addKeys([key, "lobby"])),
        ...keysOf(20).map((key, at) => next(at).removeKeys([key, "unknown"])),
      ]);
      expect((await shards.status())?.shards.map(({ key }) => key)).toEqual(["lobby", ...added].sort());
      await owners.reach(41);
      expect((await storedKeys(cluster)).filter((key) => key?.startsWith("checkpoint/k"))).toEqual([]);
    }));

  it("keep added keys if a replica starts with its own", () =>
    virtualCluster({ nodes: 1 }, async (world) => {
      const owners = new Owners(world);
      const first = owners.start("a", { keys: ["lobby"] });
      await owners.reach(1);
      await first.shards.addKeys(["room"]);
      await first.shards.close();
      const { shards } = owners.start("b", { keys: ["lobby"] });
      await owners.reach(2);
      await expect(shards.setKeys(["lobby"])).rejects.toThrow('would delete the shard "room"');
      await shards.setKeys(["hall", "lobby", "room"]);
      await expect(shards.setKeys(["lobby"])).rejects.toMatchObject({ code: "INVALID_STATE" });
      await expect(shards.addKeys(keysOf(9_998))).rejects.toMatchObject({ code: "TOO_LARGE" });
      await owners.reach(3);
    }));

  it("get their initial keys once, even if an addition has created the set", () =>
    virtualCluster({ nodes: 1 }, async (world) => {
      const owners = new Owners(world);
      const { shards } = owners.start("a");
      await shards.addKeys(["room"]);
      owners.start("b", { keys: ["lobby"] });
      await owners.reach(1, 1);
      await shards.removeKeys(["lobby"]);
      owners.start("c", { keys: ["lobby"] });
      await world.sleep(1_000);
      expect((await shards.status())?.shards).toMatchObject([{ key: "room" }]);
    }));

  it("stay deleted if a worker joins again", () =>
    virtualCluster({ nodes: 1 }, async (world) => {
      const owners = new Owners(world);
      const { cluster, shards } = owners.start("a", { keys: ["k"] });
      await owners.reach(1);
      await shards.remove();
      await cluster.lease.break(
        (await cluster.lease.list()).find(({ name }) => name.endsWith("#workers"))!.name,
      );
      await world.sleep(30_000);
      expect(cluster.metrics().recipes).toMatchObject([{ events: { joined: 2 } }]);
      expect(await shards.status()).toBeUndefined();
    }));

  it("retry failed work, take a shard from work that ignores its handover, and stop with the client", () =>
    virtualCluster({}, async (world) => {
      const owners = new Owners(world);
      const errors: string[] = [];
      const work = () => (owners.grants === 1 ? Promise.reject(new Error("boom")) : new Promise(() => {}));
      const onError = (error: unknown, key?: string) => errors.push(`${key} ${error}`);
      const a = owners.start("a", { keys: ["k"] }, work, { handoverTimeoutMs: 500, onError });
      await world.until(() => owners.grants === 2);
      const b = owners.start("b");
      await a.shards[Symbol.asyncDispose]();
      await world.until(() => owners.grants === 3);
      expect(errors).toEqual([
        "k Error: boom",
        expect.stringContaining("is still running"),
        expect.stringContaining("did not stop in time"),
      ]);
      await Promise.all([b.done, b.cluster.close()]);
    }));

  it("reject a checkpoint from an owner that does not know of its loss", () =>
    virtualCluster({}, async (world) => {
      const shard = await new Promise<Shard>((resolve) =>
        new Owners(world).start("a", { keys: ["k"] }, resolve),
      );
      const admin = world.connect("admin");
      world.partition(["a"], [...world.nodes]);
      await admin.lease.break(shard.name, { force: true });
      const writing = shard.checkpoint(1);
      world.heal();
      await expect(writing).rejects.toMatchObject({ code: "STALE_TERM" });
    }));

  it("reject invalid input and change nothing", () =>
    virtualCluster({}, async (world) => {
      const owners = new Owners(world);
      const { cluster, shards } = owners.start("a", { keys: ["k"] });
      await owners.reach(1);
      const before = await shards.status();
      expect(() => cluster.shards("set", { concurrency: 0 })).toThrow(/^concurrency .* is 0/);
      for (const keys of [["a", "a"], [""], ["a#"], keysOf(10_001), "abc" as never]) {
        await expect(shards.setKeys(keys)).rejects.toThrow(/shard (key|set)/);
      }
      await expect(owners.start("b", { keys: ["other"] }, undefined, { onError() {} }).done).rejects.toThrow(
        /different keys/,
      );
      expect(await shards.status()).toEqual(before);
    }));
});
