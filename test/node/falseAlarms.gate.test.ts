/** A healthy cluster raises no alarm, and an alarm names its cause. */
import type { AssembledNode } from "@quorate/node/internal";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { describe, expect, it, vi } from "vitest";
import { CoreDriver } from "../../packages/raft/src/node/driver/coreDriver.ts";
import { noticeWith } from "../harness/notices.ts";

const partsOf = (world: VirtualWorld, name: string) => world.node(name) as AssembledNode;
const followerOf = (world: VirtualWorld): string =>
  world.nodes.find((name) => name !== world.leader) as string;
const warningsOf = (world: VirtualWorld, name: string) => world.node(name).node.status().warnings;
const allReady = (world: VirtualWorld) =>
  world.until(() => world.nodes.every((name) => world.node(name).node.isReady));

/** Makes the node apply each put of the key "large" in steps, for `ms`. */
function slowDown(world: VirtualWorld, name: string, ms: number): void {
  world.inject({ kind: "starvation", node: name, eventMs: 5 });
  vi.spyOn(partsOf(world, name).host.machine, "prepare").mockImplementation(function* ({ data }) {
    if (!Buffer.from(data).includes("large")) return;
    for (const endMs = world.nowMs + ms; world.nowMs < endMs; ) yield;
  });
}

describe("a large entry", () => {
  it("leaves every node ready, and every client healthy", () =>
    virtualCluster({}, async (world) => {
      await allReady(world);
      for (const name of world.nodes) slowDown(world, name, 8_000);
      const { kv } = world.connect("writer", { requestTimeoutMs: 60_000, sessionTtlMs: 60_000 });
      const observer = world.connect("observer");
      const startMs = world.nowMs;
      let isDone = false;
      void kv
        .put("large", 1)
        .then(() => kv.put("large", 2))
        .then(() => (isDone = true));
      world.always("all nodes are ready", () => world.nodes.every((name) => world.node(name).node.isReady));
      for (; !isDone; await world.sleep(500)) {
        expect(await observer.health()).toMatchObject({ problems: [], warnings: [] });
      }
      expect(world.nowMs - startMs).toBeGreaterThan(16_000);
    }));

  it("does not excuse a node that is too slow for a series of them", () =>
    virtualCluster({}, async (world) => {
      await allReady(world);
      const slow = followerOf(world);
      slowDown(world, slow, 3_000);
      const { kv } = world.node(world.leader as string);
      setInterval(() => kv.put("large", 1), 500);
      await world.sleep(25_000);
      expect(warningsOf(world, slow)).toContainEqual(
        noticeWith("NOT_CURRENT", "Check its link, disk and CPU"),
      );
    }));
});

it("a node that restarts too far from its leader names the round trip", () =>
  virtualCluster({}, async (world) => {
    await allReady(world);
    const far = followerOf(world);
    const { push } = CoreDriver.prototype;
    let isFar = true;
    using _ = vi.spyOn(CoreDriver.prototype, "push").mockImplementation(function (this: never, event) {
      const isLate = isFar && event.kind === "received" && event.message.kind === "readIndexResponse";
      if (isLate) world.clock.after(400, () => push.call(this, event));
      else push.call(this, event);
    });
    world.crash(far);
    world.start(far);
    await world.sleep(8_000);
    expect(world.node(far).node.status().notReadyReason).toContain("round trip");
    expect(warningsOf(world, far)).toEqual([noticeWith("NOT_CURRENT", "electionTimeoutMs.max (300 ms)")]);
    isFar = false;
    await allReady(world);
    expect(warningsOf(world, far)).toEqual([]);
  }));

it("a node that restarts raises no alarm while its leader confirms no read", () =>
  virtualCluster({}, async (world) => {
    await allReady(world);
    const follower = followerOf(world);
    const { raft } = partsOf(world, world.leader as string);
    raft.holdReadsWhile(raft.status().term, () => true);
    world.crash(follower);
    world.start(follower);
    await world.sleep(8_000);
    expect(world.node(follower).node.status()).toMatchObject({
      notReadyReason: "This node is catching up with the leader.",
      warnings: [],
    });
  }));

it("a node that was paused during a write does not blame its disk", () =>
  virtualCluster({}, async (world) => {
    await allReady(world);
    const paused = followerOf(world);
    world.inject({ kind: "slowDisk", node: paused, meanLatencyMs: 300 });
    await world.node(world.leader as string).kv.put("key", 1);
    world.pause(paused, 12_000);
    world.always("no warning names the disk", () =>
      warningsOf(world, paused).every(({ code }) => code !== "DISK_STALLED"),
    );
    await world.sleep(14_000);
  }));

describe("the history", () => {
  /** Overwrites other keys than "setting". Returns a function that stops. */
  function overwrite(world: VirtualWorld, bytesPerSecond: number): () => void {
    const { kv } = world.connect("writer");
    const value = new Uint8Array(bytesPerSecond / 20);
    const timer = setInterval(() => kv.put("state", value), 50);
    return () => clearInterval(timer);
  }

  it.for(["hangingDisk", "partition", "pause"] as const)(
    "lets a quiet watch leave a node with a %s while other keys are overwritten at 2 MB/s",
    async (kind) => {
      await virtualCluster({}, async (world) => {
        await allReady(world);
        const sick = followerOf(world);
        const others = world.nodes.filter((name) => name !== sick);
        const client = world.connect("app");
        const cuts = others.map((name) => world.cut("app", name));
        const watch = client.kv.watch({ key: "setting" });
        await watch.started();
        for (const cut of cuts) world.heal(cut);
        const stop = overwrite(world, 2_000_000);
        await world.sleep(2_000);
        expect(partsOf(world, sick).server.watches).toBe(1);
        if (kind === "partition") world.partition([sick], others);
        else world.inject({ kind, node: sick, forMs: 60_000 });
        await world.sleep(9_000);
        stop();
        await world.connect("operator").kv.put("setting", 2);
        expect((await watch.next()).value).toMatchObject({ entry: { value: 2 } });
      });
    },
  );

  it("is a warning of the nodes that serve watches, while it is too short for such a move", () =>
    virtualCluster({}, async (world) => {
      const cluster = world.node("n1");
      await allReady(world);
      await cluster.setLimits({ historyBytes: 80_000 });
      await cluster.kv.watch({ key: "setting" }).started();
      const stopSlow = overwrite(world, 8_000);
      await world.sleep(25_000);
      await cluster.compact((await cluster.kv.put("state", 0)).revision);
      await world.sleep(1_000);
      expect(warningsOf(world, "n1")).toEqual([]);
      stopSlow();
      const stop = overwrite(world, 40_000);
      await world.sleep(12_000);
      expect([warningsOf(world, "n1"), warningsOf(world, "n2")]).toEqual([
        [noticeWith("HISTORY_SHORT", "Raise historyBytes above 80000")],
        [],
      ]);
      stop();
      await world.sleep(8_000);
      expect(warningsOf(world, "n1")).toEqual([]);
    }));
});
