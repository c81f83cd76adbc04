import { once } from "node:events";
import type { Cluster } from "@quorate/client";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { noticeWith } from "../harness/notices.ts";

const followerOf = (world: VirtualWorld): string =>
  world.nodes.find((name) => name !== world.leader) as string;

describe("a watch whose changes arrive late from a current node", () => {
  /** Each change crosses the client's link five times, but a link between nodes only once. */
  async function lateCaches(world: VirtualWorld, slow: string) {
    const client = world.connect("app");
    const cuts = world.nodes
      .filter((name) => name !== followerOf(world))
      .map((name) => world.cut("app", name));
    const errors: unknown[] = [];
    const onError = (error: unknown) => errors.push(error);
    const caches = await Promise.all(
      ["k", "ke", "key", "key/", "key/t"].map((prefix) => client.kv.cache<[number]>(prefix, { onError })),
    );
    for (const cut of cuts) world.heal(cut);
    world.inject({ kind: "slowLink", node: slow, bytesPerSecond: 20_000 });
    const { kv } = world.node(world.leader as string);
    const writer = setInterval(() => kv.put("key/time", [world.nowMs, "x".repeat(2_000)]), 250);
    await world.sleep(40_000);
    const ageMs = () =>
      world.nowMs - Math.min(...caches.map((cache) => cache.getValue("key/time")?.[0] ?? 0));
    return { client, errors, writer, ageMs };
  }

  it("moves to another node", () =>
    virtualCluster({}, async (world) => {
      const { errors, ageMs } = await lateCaches(world, followerOf(world));
      expect(ageMs()).toBeLessThan(1_000);
      expect([errors, world.node(followerOf(world)).node.isReady]).toEqual([[], true]);
    }));

  it("is reported while the client's own link is too slow", () =>
    virtualCluster({ withinMs: 300_000 }, async (world) => {
      const { client, errors, writer } = await lateCaches(world, "app");
      expect((await client.health()).problems).toContainEqual(noticeWith("WATCH_STALLED", "too slow"));
      expect(errors).not.toEqual([]);
      clearInterval(writer);
      await world.sleep(90_000);
      expect((await client.health()).problems).toEqual([]);
    }));

  /** Writes 400 kB/s to a watch that takes `consumeMs` for each change, and samples the problems. */
  async function problemsOfBusyWatch(
    world: VirtualWorld,
    client: Cluster,
    consumeMs: number,
  ): Promise<string[][]> {
    const watch = client.kv.watch({ key: "key" });
    await watch.started();
    void (async () => {
      for await (const _event of watch) if (consumeMs > 0) await world.sleep(consumeMs);
    })();
    const { kv } = world.node(world.leader as string);
    setInterval(() => kv.put("key", "x".repeat(40_000)), 100);
    const samples: string[][] = [];
    for (let count = 0; count < 9; count += 1) {
      await world.sleep(3_000);
      samples.push((await client.health({ timeoutMs: 3_000 })).problems.map(({ code }) => code));
    }
    return samples;
  }

  // Flow control keeps the link's queue short, so calls succeed while the changes wait in the node's history.
  it("is reported if the link has room for calls, but not for all changes", () =>
    virtualCluster({}, async (world) => {
      const client = world.connect("app");
      world.inject({ kind: "slowLink", node: "app", bytesPerSecond: 250_000 });
      expect((await problemsOfBusyWatch(world, client, 0)).slice(-2)).toEqual(
        Array(2).fill(["WATCH_STALLED"]),
      );
    }));

  it("is a problem only of the recipe that owns it", () =>
    virtualCluster({}, async (world) => {
      const client = world.connect("app");
      const blocked: string[] = [];
      const onErrorOf = (name: string) => ({ onError: () => blocked.push(name) });
      await client.namespace("team/").kv.cache("busy", onErrorOf("busy"));
      await client.kv.cache("quiet", onErrorOf("quiet"));
      void client.election("billing").lead(({ signal }) => once(signal, "abort"), onErrorOf("billing"));
      world.inject({ kind: "slowLink", node: "app", bytesPerSecond: 250_000 });
      const { kv } = world.node(world.leader as string).namespace("team/");
      setInterval(() => kv.put("busy", "x".repeat(40_000)), 100);
      await world.until(() => blocked.length > 0);
      await world.sleep(5_000);
      expect(blocked).toEqual(["busy"]);
    }));

  it("is not reported if its consumer works in batches", () =>
    virtualCluster({}, async (world) => {
      const client = world.connect("app");
      const watch = client.kv.watch({ prefix: "orders/" });
      await watch.started();
      const { kv } = world.node(world.leader as string);
      await Promise.all(Array.from({ length: 300 }, (_, at) => kv.put(`orders/${at}`, "x".repeat(20_000))));
      for (let count = 1; count <= 300; count += 1) {
        await watch.next();
        if (count % 25 !== 0) continue;
        await world.sleep(2_000);
        expect((await client.health()).problems).toEqual([]);
      }
    }));

  it("is not reported if its own consumer holds the changes back", () =>
    virtualCluster({}, async (world) => {
      expect((await problemsOfBusyWatch(world, world.connect("app"), 160)).flat()).toEqual([]);
    }));
});
