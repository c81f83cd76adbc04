import type { Cluster } from "@quorate/client";
import type { AssembledNode } from "@quorate/node/internal";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";

interface Scene {
  readonly world: VirtualWorld;
  readonly admin: Cluster;
  readonly app: Cluster;
  readonly token: string;
  readonly follower: string;
}

const denied = { code: "PERMISSION_DENIED", outcome: "none", retryable: false };

function scenario(title: string, run: (scene: Scene) => Promise<void>): void {
  it(title, () =>
    virtualCluster({}, async (world) => {
      const admin = world.connect("admin");
      await admin.roles.add("app", { write: ["app/", "old/"] });
      const token = await admin.users.add("app", { roles: ["app"] });
      const follower = world.nodes.find((name) => name !== world.leader) as string;
      await run({ world, admin, token, follower, app: world.connect("app", { token }) });
    }),
  );
}

scenario(
  "revoking a prefix ends only the watches and sessions that use it",
  async ({ world, admin, app }) => {
    const lost = await app.lease.acquire("old/lease", { ttlMs: 3_000 });
    const kept = await app.lease.acquire("app/lease", { ttlMs: 3_000 });
    const ended = app.kv.watch({ prefix: "old/" });
    const resumed = app.kv.watch({ prefix: "app/" });
    await Promise.all([ended.started(), resumed.started()]);
    await admin.roles.revoke("app", "old/");
    await Promise.all([admin.kv.put("old/key", 1), admin.kv.put("app/key", 1)]);
    await expect(ended.next()).rejects.toMatchObject(denied);
    expect((await resumed.next()).value).toMatchObject({ key: "app/key" });
    await admin.lease.acquire("old/lease");
    expect(lost.signal.aborted).toBe(true);
    await world.sleep(6_000);
    expect(kept.signal.aborted).toBe(false);
  },
);

scenario("removing a user ends its watches and waits", async ({ world, admin, app }) => {
  await admin.lease.acquire("app/lease");
  const observe = async (events: AsyncIterable<unknown>) => {
    for await (const _ of events);
  };
  const calls = Promise.allSettled([
    observe(app.kv.watch({ key: "app/key" })),
    observe(app.lease.watch("app/lease")),
    app.lease.acquire("app/lease"),
  ]);
  await world.sleep(100);
  await admin.users.remove("app");
  expect(await calls).toMatchObject(Array(3).fill({ reason: { code: "UNAUTHENTICATED" } }));
});

scenario("a revoked token fails at once while a node is down", async ({ world, admin, app, follower }) => {
  await app.kv.put("app/key", 1);
  world.crash(follower);
  await admin.users.revokeToken("app", "all");
  await expect(app.kv.put("app/key", 2)).rejects.toMatchObject({ code: "UNAUTHENTICATED" });
});

scenario(
  "a partitioned follower reveals nothing that follows a revocation",
  async ({ world, admin, token, follower }) => {
    const app = world.connect("near", { token, endpoints: [world.node(follower).node.address] });
    const watch = app.kv.watch({ key: "app/key" });
    await watch.started();
    for (const name of world.nodes) if (name !== follower) world.cut(name, follower);
    await admin.users.revoke("app", "app");
    await admin.kv.put("app/key", "new");
    expect(await app.kv.get("app/key", { consistency: "local" })).toBeUndefined();
    const calls = Promise.allSettled([app.kv.get("app/key"), watch.next()]);
    world.heal();
    expect(await calls).toMatchObject([{ reason: denied }, { reason: denied }]);
  },
);

scenario("a user keeps its lease while all nodes restart", async ({ world, app }) => {
  const lease = await app.lease.acquire("app/lease");
  for (const name of world.nodes) world.crash(name);
  for (const name of world.nodes) world.start(name);
  await app.kv.put("app/key", 1, { fence: lease });
});

scenario(
  "an in-process client on a follower has the permissions of its caller",
  async ({ world, token, follower }) => {
    const app = (world.node(follower) as AssembledNode).local.clientFor({ kind: "token", token });
    await app.kv.put("app/key", 1);
    await expect(app.kv.put("other", 1)).rejects.toMatchObject(denied);
    await expect(app.kv.get("other")).rejects.toMatchObject(denied);
  },
);

scenario(
  "a follower relays writes with the permissions of the user",
  async ({ world, admin, token, follower }) => {
    const app = world.connect("far", { token, endpoints: [world.node(follower).node.address] });
    for (const name of world.nodes) if (name !== follower) world.cut("far", name);
    await app.kv.put("app/key", 1);
    await expect(app.kv.put("other", 1)).rejects.toMatchObject(denied);
    await admin.users.revoke("app", "app");
    await expect(app.kv.put("app/key", 2)).rejects.toMatchObject(denied);
  },
);

scenario("invalid changes are rejected and change nothing", async ({ admin: { users, roles } }) => {
  for (const call of [
    () => users.add("app"),
    () => users.add("a b"),
    () => users.add("new", { roles: ["missing"] }),
    () => users.revoke("app", "admin"),
    () => users.revokeToken("app", 999),
    () => users.remove("missing"),
    () => roles.add("admin"),
    () => roles.grant("monitor", { read: [""] }),
    () => roles.grant("app", { read: "abc" as never }),
    () => roles.grant("app", { read: ["/".repeat(257)] }),
    () => roles.add("tenant", { write: ["tenant1/", "tenant1"] }),
    () => roles.grant("app", { read: ["tenant1"] }),
    () => roles.revoke("app", "app"),
  ]) {
    await expect(call(), String(call)).rejects.toMatchObject({ code: "INVALID_ARGUMENT", outcome: "none" });
  }
  expect(await users.list()).toEqual([{ name: "app", roles: ["app"], tokens: [expect.any(Number)] }]);
  expect(await roles.list()).toEqual([{ name: "app", read: [], write: ["app/", "old/"] }]);
});
