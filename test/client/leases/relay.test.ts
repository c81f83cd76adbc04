/** Clients that can reach only one node. */

import type { Cluster, Lease } from "@quorate/client";
import { LeaseLostError } from "@quorate/client";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { connectClient } from "../../../packages/sim-cluster/src/cluster/client.ts";
import { itWithSeeds } from "../../harness/seeds.ts";
import { onStage, within } from "../../harness/simulated/stage.ts";

/** Connects a client whose packets to all other nodes are dropped. */
function behind(world: VirtualWorld, node: string, name: string, knowsAll = false): Cluster {
  const known = knowsAll ? {} : { endpoints: [world.node(node).node.address] };
  const client = world.connect(name, { ...known, requestTimeoutMs: 30_000, sessionTtlMs: 30_000 });
  world.partition(
    [name],
    world.nodes.filter((other) => other !== node),
  );
  return client;
}

const followerOf = (world: VirtualWorld): string =>
  world.nodes.find((node) => node !== world.leader) as string;

describe("a client that reaches only a follower", () => {
  it.each([false, true])("writes, holds a lease and administers (all nodes listed: %s)", async (knowsAll) => {
    await virtualCluster({}, async (world) => {
      const follower = followerOf(world);
      const client = behind(world, follower, "client", knowsAll);
      await client.kv.put("k", 1, { timeoutMs: 5_000 });
      const lease = await client.lease.acquire("l", { ttlMs: 4_000 });
      const target = world.nodes.find((node) => node !== follower && node !== world.leader) as string;
      expect(await client.transferLeadership({ target })).toMatchObject({ leader: target });
      await world.sleep(6_000);
      await client.kv.put("k", 2, { fence: lease });
      expect((await client.members.list()).members).toHaveLength(3);
    });
  });

  it("loses its lease before the next holder gets it if the follower is cut off", async () => {
    await virtualCluster({}, async (world) => {
      const follower = followerOf(world);
      const lease = await behind(world, follower, "client").lease.acquire("l", { ttlMs: 2_000 });
      const next = world.connect("other").lease.acquire("l");
      world.partition([follower, "client"]);
      await next;
      expect(() => lease.check()).toThrow(LeaseLostError);
    });
  });

  itWithSeeds("writes exactly once and never shares a lease while nodes fail", { count: 2 }, async (seed) => {
    await virtualCluster({ seed }, async (world) => {
      const leases = new Map<string, Lease>();
      world.always(
        "one holder",
        () => [...leases.values()].filter((each) => each.remainingMs() > 0).length < 2,
      );
      let isOver = false;
      const work = async (node: string): Promise<void> => {
        const client = behind(world, node, `behind-${node}`);
        let writes = 0;
        while (!isOver) {
          const lease = await client.lease.acquire("l", { ttlMs: 2_000 }).catch((error: unknown) => {
            // The client's only node can be unreachable for longer than the TTL.
            expect(error).toMatchObject({ code: "SESSION_ENDED" });
          });
          if (lease === undefined) continue;
          leases.set(node, lease);
          for (let n = 0; n < 5; n += 1, writes += 1) await client.kv.put(node, writes);
          await lease.release();
        }
        expect((await client.kv.get(node))?.version).toBe(writes);
      };
      const faults = async (): Promise<void> => {
        for (let round = seed; round < seed + 3; round += 1) {
          await world.sleep(500);
          const victim = world.nodes[round % 3] as string;
          world.crash(victim, { silent: round % 2 === 0 });
          await world.sleep(700);
          world.start(victim);
        }
        isOver = true;
      };
      await Promise.all([faults(), ...world.nodes.map(work)]);
    });
  });
});

describe("a client that reaches every node, but only at a mapped address", () => {
  itWithSeeds("leaves a paused leader right after the election", { count: 6 }, (seed) =>
    onStage({ seed }, async (world, stage) => {
      const mapped = new Map(
        stage.cluster.hosts.map(({ address }, at) => [`ws://gateway:${at + 1}`, address]),
      );
      const { kv } = connectClient(stage.world, stage.world.process("client"), {
        endpoints: [...mapped.keys()],
        requestTimeoutMs: 5_000,
        sessionTtlMs: 30_000,
        session: true,
        wrap: ({ dial, listen }) => ({
          listen,
          dial: (address, ...rest) => dial(mapped.get(address) ?? "ws://unreachable:1", ...rest),
        }),
      });
      await kv.put("k", 1);
      await world.sleep(2_000);
      world.pause(world.leader!);
      await within(world, 700, kv.put("k", 2));
    }),
  );
});
