import type { Cluster, ConnectOptions } from "@quorate/client";
import { resolveClientOptions } from "@quorate/client/internal";
import { raftStatusOf } from "@quorate/node/internal";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { connectClient } from "../../../packages/sim-cluster/src/cluster/client.ts";
import { toMessage } from "../../harness/notices.ts";
import { onStage, type Stage } from "../../harness/simulated/stage.ts";

const ends = async (cluster: Cluster, name = "job") =>
  (await cluster.lease.history(name)).map(({ end }) => end);
const followerOf = (world: VirtualWorld) => world.nodes.find((node) => node !== world.leader) as string;

/** Acquires "job" on a host that only `witnesses` share. */
async function holder({ world, cluster }: Stage, options: Partial<ConnectOptions>, witnesses: string[] = []) {
  const process = world.process("far");
  const endpoints = cluster.hosts.map(({ address }) => address);
  const client = connectClient(world, process, {
    ...resolveClientOptions({ endpoints, ...options }),
    witnesses,
  });
  const lease = await client.lease.acquire("job", { timeoutMs: 10_000 });
  const kill = () => [process.kill(), world.network.processEnded(process, false)];
  return { client, lease, process, kill, reset: () => world.network.resetPeersOf(process) };
}

describe("a witness", () => {
  const recipes: Record<string, (cluster: Cluster, work: () => Promise<void>) => unknown> = {
    lock: (cluster, work) => cluster.lock("job").run(work),
    leader: (cluster, work) => cluster.election("job").lead(work),
    "cron run": (cluster, work) => cluster.schedule("job", "*/10 * * * * *", work, { onError: () => {} }),
    message: (cluster, work) => cluster.queue("job").process(work),
  };

  it.each(Object.keys(recipes))("moves a %s without a backoff after the first crash", async (recipe) => {
    await virtualCluster({}, async (world) => {
      const workers: string[] = [];
      await world.node("n1").queue("job").send(1);
      for (const name of ["a", "b"]) {
        world.process(name, ({ cluster }) =>
          recipes[recipe]?.(cluster, () => new Promise(() => workers.push(name))),
        );
      }
      await world.until(() => workers.length > 0);
      world.crash(workers[0] as string);
      await world.sleep(100);
      expect(workers.sort()).toEqual(["a", "b"]);
    });
  });

  it("respects lock delays, infinite TTLs and other clients, also after a restart from a snapshot", async () => {
    await onStage({}, async (world) => {
      const dead = world.connect("dead");
      const other = world.connect("other");
      await dead.lease.acquire("a");
      await dead.lease.acquire("b", { lockDelayMs: 5_000 });
      await dead.lease.acquire("c", { ttlMs: Infinity });
      await world.connect("dead", { failureDetector: "ttl" }).lease.acquire("d");
      await other.lease.acquire("e");
      const { commitIndex } = world.node("n1").node.status();
      const isCovered = () =>
        world.nodes.every(
          (name) => Number(raftStatusOf(world.node(name).node).snapshot?.index) > commitIndex,
        );
      while (!isCovered()) await other.kv.put("filler", 1);
      for (const name of [...world.nodes, "dead"]) world.crash(name);
      for (const name of world.nodes) world.start(name);
      await world.sleep(2_000);
      expect((await other.lease.list()).map(({ state }) => state)).toEqual([
        "delayed",
        "held",
        "held",
        "held",
      ]);
      expect(await ends(other, "a")).toEqual(["crashed"]);
    });
  });

  it.each([[[]], [["n1"]]])("does not take closed connections for proof (on %j)", async (witnesses) => {
    await onStage({}, async (world, stage) => {
      const { reset, kill } = await holder(stage, {}, witnesses);
      await world.sleep(100);
      reset();
      await world.sleep(2_000);
      expect(await ends(world.node("n1"))).toEqual([null]);
      kill();
      await world.sleep(2_000);
      expect(await ends(world.node("n1"))).toEqual([witnesses.length > 0 ? "crashed" : null]);
    });
  });

  it("warns at its limit, and watches the next process when another one ends", async () => {
    await virtualCluster({ nodes: 1 }, async (world) => {
      const warnings = async () => (await world.node("n1").health()).warnings.map(toMessage).join();
      const acquire = (name: string) => world.connect(name).lease.acquire(name);
      await Promise.all(Array.from({ length: 256 }, (_, at) => acquire(`p${at}`)));
      expect(await warnings()).not.toContain("watches its limit");
      await acquire("job");
      await world.sleep(100);
      expect(await warnings()).toContain("watches its limit of 256 processes");
      world.crash("p0");
      await world.sleep(100);
      expect(await warnings()).not.toContain("watches its limit");
      world.crash("job");
      await world.sleep(100);
      expect(await ends(world.node("n1"))).toEqual(["crashed"]);
    });
  });

  it("returns only the messages of the dead worker, and counts a crash", async () => {
    await virtualCluster({}, async (world) => {
      const queue = world.connect("other").queue("jobs", { visibilityTimeoutMs: 3_600_000 });
      await Promise.all([queue.send("kept"), queue.send("poison")]);
      const kept = await queue.receive();
      // Otherwise the retries would wait for this busy worker, because it has not failed the message.
      await (await queue.receive()).nack();
      for (let crashes = 0; crashes < 6; crashes += 1) {
        const message = await world.connect("worker").queue("jobs", { visibilityTimeoutMs: 500 }).receive();
        expect(message).toMatchObject({ body: "poison", attempt: 2 });
        await world.sleep(50);
        world.crash("worker");
      }
      await world.sleep(100);
      expect(await queue.peek("dead")).toMatchObject([{ body: "poison", reason: "worker crashed" }]);
      await kept.ack();
    });
  });
});

describe('failureDetector: "connection"', () => {
  const options = { failureDetector: "connection" } as const;

  it.each(["alone", "with the leader", "behind a relay"])(
    "frees the lease of a holder that dies %s",
    async (how) => {
      await onStage({}, async (world, stage) => {
        const observer = world.node(followerOf(world));
        if (how === "behind a relay") stage.world.network.cut("far", String(world.leader));
        const { kill } = await holder(stage, options);
        await world.sleep(100);
        kill();
        if (how === "with the leader") world.crash(String(world.leader));
        await world.sleep(400);
        expect(await ends(observer)).toEqual([null]);
        await world.sleep(200);
        expect(await ends(observer)).toEqual(["disconnected"]);
      });
    },
  );

  it("fences a live holder whose connection was closed on one side", async () => {
    await onStage({}, async (world, stage) => {
      const { client, lease, reset } = await holder(stage, options);
      reset();
      await world.node("n1").lease.acquire("job");
      lease.check();
      await expect(client.kv.put("k", 1, { fence: lease })).rejects.toThrow();
      expect(await world.node("n1").kv.get("k")).toBeUndefined();
    });
  });

  it("keeps the lease of a frozen holder through the restart of every node", async () => {
    await onStage({}, async (world, stage) => {
      (await holder(stage, options)).process.pause();
      for (const name of world.nodes) {
        world.crash(name);
        await world.sleep(1_000);
        world.start(name);
        await world.sleep(1_000);
      }
      expect(await ends(world.node("n1"))).toEqual([null]);
    });
  });

  it("keeps the lease of a holder whose only relay dies", async () => {
    await onStage({}, async (world, stage) => {
      const relay = followerOf(world);
      for (const name of world.nodes) if (name !== relay) stage.world.network.cut("far", name);
      await holder(stage, { ...options, endpoints: [world.node(relay).node.address] });
      world.crash(relay);
      await world.sleep(2_000);
      expect(await ends(world.node(String(world.leader)))).toEqual([null]);
    });
  });

  it.each([0, 2_000, 4_500])("keeps the lease if %i ms of silence end in a reset", async (silenceMs) => {
    await onStage({}, async (world, stage) => {
      const { network, paths } = stage.world;
      paths.link = { ...paths.link, healMode: "reset" };
      await holder(stage, options);
      for (const name of world.nodes) network.cut("far", name);
      await world.sleep(silenceMs);
      for (const name of world.nodes) network.heal("far", name);
      await world.sleep(2_000);
      expect(await ends(world.node("n1"))).toEqual([null]);
    });
  });
});
