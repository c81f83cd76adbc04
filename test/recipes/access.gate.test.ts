import type { Cluster } from "@quorate/client";
import type { ClientCluster } from "@quorate/client/internal";
import type { AssembledNode } from "@quorate/node/internal";
import { virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";
import { resigning } from "../harness/simulated/leases.ts";
import { allowWarnings } from "../harness/warnings.ts";

const recipes: Record<string, (cluster: Cluster, name: string) => Promise<unknown>> = {
  lock: (cluster, name) => cluster.lock(name).run((lease) => lease.checkpoint(1)),
  once: (cluster, name) =>
    cluster.once(name, (lease) => lease.checkpoint(1).then(() => 1), { retentionMs: 1_000 }),
  semaphore: (cluster, name) =>
    cluster.semaphore(name, { capacity: 2 }).run((fence) => cluster.kv.put(name, 1, { fence })),
  async readWriteLock(cluster, name) {
    const lock = cluster.readWriteLock(name);
    await (await lock.write.acquire()).downgrade();
    await lock.read.run(() => 1);
  },
  async shards(cluster, name) {
    const shards = cluster.shards(name, { keys: ["a"] });
    const stop = new AbortController();
    const options = { signal: stop.signal, onError: () => stop.abort() };
    await shards.run((shard) => shard.checkpoint(1).then(() => stop.abort()), options);
    await shards.setKeys(["b"]);
    await shards.addKeys(["c"]);
    await shards.removeKeys(["b"]);
    await shards.status();
  },
  async election(cluster, name) {
    const election = cluster.election(name);
    await election.campaign();
    await Promise.all([election.leader(), election.candidates(), election.proclaim("data")]);
    await election.resign();
    await election.lead(resigning(() => 1));
  },
  async cache(cluster, name) {
    await using cache = await cluster.kv.cache(name);
    await cluster.kv.update(name, () => 1);
    await cache.waitFor((await cluster.kv.put(name, 2)).revision);
  },
  increment: (cluster, name) => cluster.kv.increment(name),
  async queue(cluster, name) {
    const queue = cluster.queue(name, { maxAttempts: 2 });
    await queue.send(1, { deduplicationId: "a" });
    await (await queue.receive()).nack({ delayMs: 100 });
    await (await queue.receive()).nack();
    await queue.send(2);
    await (await queue.receive()).ack();
  },
  async barrier(cluster, name) {
    const barrier = cluster.barrier(name);
    await barrier.set();
    await Promise.all([barrier.wait(), barrier.remove()]);
  },
  doubleBarrier: (cluster, name) =>
    Promise.all([1, 2].map(async () => (await cluster.doubleBarrier(name, { parties: 2 }).enter()).leave())),
  async group(cluster, name) {
    const registration = await cluster.group(name).join({ id: "a" });
    for await (const _ of cluster.group(name).watch()) break;
    await registration.leave();
  },
  async schedule(cluster, name) {
    const schedule = cluster.schedule(name, "* * * * * *", (run) => run.checkpoint(1), { onError() {} });
    await schedule.trigger({ wait: true }).finally(() => schedule.close());
    await schedule.retry((await schedule.history())[0]!.id, { force: true });
    await schedule.pause();
    await schedule.cancel("manual-1");
    await schedule.history();
    await schedule.remove();
  },
};

it.each(Object.entries(recipes))(
  "%s needs only the prefix of its name, and fails without it",
  async (_, use) => {
    await virtualCluster({ nodes: 1 }, async (world) => {
      const node = world.node("n1") as AssembledNode;
      // `roles.add` refuses a prefix without a separator, but a stored role can have one.
      await (world.connect("admin") as ClientCluster).raw.execute({
        kind: "addRole",
        name: "app",
        permissions: [{ prefix: "app/name", access: "write" }],
      });
      const cluster = world.connect("app", { token: await node.users.add("app", { roles: ["app"] }) });
      await use(cluster, "app/name");
      await world.sleep(5_000);
      // Background work and cleanup do not report their errors to the caller.
      expect(node.server.access.audit.denials).toBe(0);
      allowWarnings(/^QUORATE_RECIPE_FAILING.*does not have write permission/);
      await expect(use(cluster, "app/other")).rejects.toMatchObject({ code: "PERMISSION_DENIED" });
    });
  },
);

it("a client that lost its role closes at once, and its keys and leases stay until they expire", async () => {
  await virtualCluster({ nodes: 1 }, async (world) => {
    const node = world.node("n1") as AssembledNode;
    await node.roles.add("app", { write: ["app/"] });
    const cluster = world.connect("app", { token: await node.users.add("app", { roles: ["app"] }) });
    await cluster.kv.put("app/key", 1, { attached: true });
    await cluster.lease.acquire("app/shared");
    const dedicated = await cluster.lease.acquire("app/dedicated", { ttlMs: 7_000 });
    await node.users.revoke("app", "app");
    await expect(dedicated.release()).rejects.toMatchObject({ code: "PERMISSION_DENIED" });
    await cluster.close();
    const { pairs, sessions } = node.host.store;
    expect([pairs.has("app/key"), sessions.size]).toEqual([true, 3]);
    expect(node.server.access.audit.denials, "a denied close is not repeated").toBeLessThan(5);
    await world.sleep(60_000);
    expect([pairs.has("app/key"), sessions.size]).toEqual([false, 1]);
  });
});

it("the backup role takes a backup, which contains no token", async () => {
  await virtualCluster({ nodes: 1 }, async (world) => {
    const { users } = world.node("n1");
    const admin = await users.add("administrator", { roles: ["admin"] });
    const token = await users.add("job", { roles: ["backup"] });
    const chunks: Uint8Array[] = [];
    for await (const chunk of (await world.connect("job", { token }).snapshot()).content()) {
      chunks.push(chunk);
    }
    const backup = Buffer.concat(chunks);
    expect(backup.includes("administrator")).toBe(true);
    for (const secret of [admin.slice(-64), token.slice(-64)]) {
      expect([backup.includes(secret), backup.includes(secret, 0, "hex")]).toEqual([false, false]);
    }
  });
});
