/** `usage()` and `remove()` of a namespace. */
import { deferred, whenAborted } from "@quorate/base";
import type { Cluster, Namespace } from "@quorate/client";
import type { AssembledNode } from "@quorate/node/internal";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";
import { useAndLeave } from "../harness/simulated/tenant.ts";

function scenario(title: string, main: (cluster: Cluster, world: VirtualWorld) => Promise<void>): void {
  it(title, () => virtualCluster({ nodes: 1 }, (world) => main(world.connect("app"), world)));
}

const storeOf = (world: VirtualWorld) => (world.node("n1") as unknown as AssembledNode).host.store;
const keysOf = async ({ kv }: Cluster) => (await kv.list({ prefix: "" })).entries.map(({ key }) => key);

scenario(
  "measures and removes all that a tenant has stored, and nothing of others",
  async (cluster, world) => {
    for (const neighbour of [cluster.namespace("t/a0/"), cluster]) await useAndLeave(neighbour);
    const before = [await keysOf(cluster), storeOf(world).bytes] as const;
    const tenant = cluster.namespace("t/").namespace("a/");
    await useAndLeave(tenant);
    expect(await tenant.usage()).toBe(storeOf(world).bytes - before[1]);
    await tenant.remove();
    expect([await keysOf(cluster), storeOf(world).bytes]).toEqual(before);
    expect(await tenant.once("provision", () => "new", { retentionMs: 1 })).toEqual({
      result: "new",
      ran: true,
    });
  },
);

scenario("does not take the parts of a recipe for a namespace that ends in #", async (cluster) => {
  await useAndLeave(cluster);
  const before = await keysOf(cluster);
  for (const name of ["mail#", "billing#", "rooms#", "closed#"]) {
    await cluster.namespace(name).once("key", (lease) => lease.checkpoint(1), { retentionMs: Infinity });
    await cluster
      .namespace(name)
      .lock("key")
      .run((lease) => lease.checkpoint(1));
    await cluster.namespace(name).remove();
  }
  expect(await keysOf(cluster)).toEqual(before);
});

scenario("refuses a prefix that reaches the records of recipes", async (cluster) => {
  for (const prefix of ["quorate/", "quorate/once/"]) {
    expect(() => cluster.namespace(prefix)).toThrow("would contain the records of all recipes");
  }
  await useAndLeave(cluster);
  const before = await keysOf(cluster);
  for (const allowed of [cluster.namespace("t/").namespace("quorate/"), cluster.namespace("quorate:")]) {
    await allowed.remove();
  }
  expect(await keysOf(cluster)).toEqual(before);
});

const works: Record<string, (tenant: Namespace, signal: AbortSignal) => unknown> = {
  'the lease "t/x"': (tenant, signal) => tenant.lock("x").run(() => whenAborted(signal)),
  'once("t/x")': (tenant, signal) => tenant.once("x", () => whenAborted(signal), { retentionMs: Infinity }),
  'the schedule "t/x"': (tenant, signal) => tenant.schedule("x", "@yearly", () => {}, { signal }),
  'the shards "t/x"': (tenant, signal) => tenant.shards("x").run(() => {}, { signal }),
  'the group "t/x"': async (tenant, signal) => {
    await using _ = await tenant.group("x").join();
    await whenAborted(signal);
  },
  'the queue "t/idle"': (tenant, signal) => tenant.queue("idle").process(() => {}, { signal }),
  'the queue "t/busy"': (tenant, signal) =>
    tenant.queue("busy").process(() => whenAborted(signal), { signal }) && tenant.queue("busy").send(1),
};

for (const [name, start] of Object.entries(works)) {
  scenario(`refuses while ${name} is running`, async (cluster, world) => {
    const tenant = cluster.namespace("t/");
    const stop = new AbortController();
    await tenant.kv.put("key", 1);
    const running = start(world.connect("worker").namespace("t/"), stop.signal);
    await world.sleep(1_000);
    const refusal = { code: "IN_USE", outcome: "none", message: expect.stringContaining(name) };
    await expect(tenant.remove()).rejects.toMatchObject(refusal);
    expect(await tenant.kv.count({ prefix: "" })).toBe(1);
    stop.abort();
    await Promise.allSettled([running, world.sleep(1_000)]);
    await tenant.remove();
    expect(await keysOf(cluster)).toEqual([]);
  });
}

scenario("can be removed as soon as its worker has closed", async (cluster) => {
  const tenant = cluster.namespace("t/");
  const handled = deferred();
  const worker = tenant.queue("q").process(() => handled.resolve(), { concurrency: 2 });
  await tenant.queue("q").send(1, { deduplicationId: "1" });
  await handled.promise;
  await worker.close();
  await tenant.remove();
  expect(await tenant.usage()).toBe(0);
});

scenario("completes a removal that was interrupted at any point", async (cluster, world) => {
  const tenant = cluster.namespace("t/");
  const outcomes = new Set<string>();
  for (let afterMs = 1; !outcomes.has("done"); afterMs += 4) {
    await using user = world.connect(`user${afterMs}`);
    await useAndLeave(user.namespace("t/"));
    await user.close();
    const stop = new AbortController();
    const removing = tenant.remove({ signal: stop.signal });
    void world.sleep(afterMs).then(() => stop.abort());
    outcomes.add(
      await removing.then(
        () => "done",
        (error) => error.outcome,
      ),
    );
    await tenant.remove();
    expect(storeOf(world).bytes).toBe(0);
  }
  expect([...outcomes]).toEqual(["none", "unknown", "done"]);
});

scenario("needs only a role for its prefix", async (cluster, world) => {
  await cluster.roles.add("tenant", { write: ["t/"] });
  const token = await cluster.users.add("tenant", { roles: ["tenant"] });
  const limited = world.connect("tenant", { token });
  await useAndLeave(limited.namespace("t/"));
  await expect(limited.namespace("u/").usage()).rejects.toMatchObject({ code: "PERMISSION_DENIED" });
  await limited.namespace("t/").remove();
  expect(await limited.namespace("t/").usage()).toBe(0);
});

it("finds an idle worker that has not reached the new leader yet", () =>
  virtualCluster({ nodes: 3 }, async (world) => {
    const admin = world.connect("admin");
    world
      .connect("worker")
      .namespace("t/")
      .queue("q")
      .process(() => {});
    await admin.kv.put("t/key", 1);
    await world.sleep(1_000);
    world.pause("worker");
    await admin.transferLeadership();
    void world.sleep(500).then(() => world.resume("worker"));
    await expect(admin.namespace("t/").remove()).rejects.toMatchObject({ code: "IN_USE", outcome: "none" });
  }));
