/** The names and terms that recipes give to the application, which stores them outside the cluster. */
import type { Lease, Namespace, Shard } from "@quorate/client";
import { join } from "@quorate/node";
import { restoreSnapshot, saveDirectory } from "@quorate/node/restore";
import type { NodeId } from "@quorate/raft";
import { inspectSnapshotFile } from "@quorate/storage";
import { expect, it } from "vitest";
import { staying } from "../harness/simulated/leases.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";

type Id = Pick<Lease, "name" | "term">;

const idOf = ({ name, term }: Id): Id => ({ name, term });

/** Uses each recipe once. All get the same names, except those that share their leases by design. */
async function idsIn(scope: Namespace, name: string): Promise<Id[]> {
  const shards = scope.shards(name, { keys: ["k"] });
  const shard = await new Promise<Id>((resolve) => void shards.run(staying<Shard>(resolve)));
  await shards.close();
  await using member = await scope.group(name).join({ id: "k" });
  await using participant = await scope.doubleBarrier(name, { parties: 1 }).enter();
  await using lock = await scope.lock(name).acquire();
  await using leader = await scope.election(`${name}-leader`).campaign();
  const { result } = await scope.once(name, idOf, { retentionMs: Infinity });
  return [shard, member.lease, participant.lease, lock, leader, result].map(idOf);
}

async function idsOfCluster(dataDir: string): Promise<Id[]> {
  await using cluster = await join({ id: "a", dataDir });
  await cluster.node.waitUntilReady();
  const scopes = [cluster, cluster.namespace("a/"), cluster.namespace("b/")];
  const ids = await Promise.all(scopes.flatMap((scope) => ["x", "y"].map((name) => idsIn(scope, name))));
  return ids.flat();
}

it("names differ between recipes, names and namespaces, and a restore keeps them but repeats no term", async () => {
  const directory = temporaryDirectory();
  const original = `${directory}/0`;
  const backup = `${directory}/backup`;
  const restored = `${directory}/1`;
  const first = await join({ id: "a", dataDir: original });
  await first.kv.put("k", 1, { timeoutMs: 30_000 });
  await first.close();
  await saveDirectory(original, backup);

  const before = await idsOfCluster(original);
  expect(new Set(before.map(({ name }) => name)).size).toBe(36);

  const member = { nodeId: "a" as NodeId, address: "ws://in-process:1", skipGracePeriod: true };
  await restoreSnapshot(backup, await inspectSnapshotFile(backup), { dataDir: restored, ...member });
  const after = await idsOfCluster(restored);
  expect(after.map(({ name }) => name)).toEqual(before.map(({ name }) => name));
  expect(Math.min(...after.map(({ term }) => term))).toBeGreaterThan(
    Math.max(...before.map(({ term }) => term)),
  );
});

it("participants that enter together have different terms, in every round", async () => {
  await using cluster = await join({ id: "a" });
  const barrier = cluster.doubleBarrier("step", { parties: 3 });
  const terms = await Promise.all(
    Array.from({ length: 9 }, async () => {
      const participant = await barrier.enter();
      await participant.leave();
      return participant.term;
    }),
  );
  expect(new Set(terms).size).toBe(9);
});
