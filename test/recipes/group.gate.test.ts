import { type Lease, prometheusText, type Registration } from "@quorate/client";
import { listGroups } from "@quorate/client/internal";
import { virtualCluster } from "@quorate/sim";
import { beforeEach, describe, expect, it, vi } from "vitest";
import { resigning } from "../harness/simulated/leases.ts";
import { itUnderFaults, type RecipeClient } from "../harness/simulated/recipes.ts";
import { allowWarnings } from "../harness/warnings.ts";

// These tests take leases away, and fail health checks.
beforeEach(() => allowWarnings(/^QUORATE_RECIPE_FAILING/));

itUnderFaults(
  "a group lists exactly its live and healthy members",
  ({ world, random, observer, progress }) => {
    const group = observer.group<string>("api");
    const joined = new Map<RecipeClient, Registration<string>>();
    const valid = () =>
      [...joined].filter(([client, { lease }]) => client.isAlive && lease.remainingMs() > 0);
    let isHealthy = (_name: string): boolean => random.happens(0.8);
    let watched: unknown;
    void (async () => {
      for await (const members of group.watch()) watched = members;
    })();
    return {
      async client(client) {
        const { name, id, cluster, signal, sleep } = client;
        const healthCheck = { check: () => isHealthy(name), intervalMs: 200, failures: 2 };
        await using registration = await cluster
          .group<string>("api")
          .join({ id: name, data: id, healthCheck, signal });
        joined.set(client, registration);
        while (!signal.aborted) {
          await sleep(500);
          const before = valid().map(([, { lease }]) => lease);
          const terms = (await group.members({ timeoutMs: 30_000 })).map(({ term }) => term);
          for (const lease of before) if (lease.remainingMs() > 0) expect(terms).toContain(lease.term);
          if (terms.length > 0) progress();
        }
      },
      async settle() {
        isHealthy = (name) => name !== "c3";
        await world.sleep(6_000);
        const expected = valid()
          .map(([{ id: data }, { id, term }]) => ({ id, term, data }))
          .sort((a, b) => a.id.localeCompare(b.id));
        expect(expected.map(({ id }) => id)).toEqual(["c1", "c2"]);
        expect(await group.members()).toEqual(expected);
        expect(watched).toEqual(expected);
      },
      check: async () => expect((await observer.kv.list({ prefix: "" })).entries).toEqual([]),
    };
  },
);

describe("a group", () => {
  it("registers a member again after a lost session, with its latest data", () =>
    virtualCluster({ nodes: 1 }, async (world) => {
      const a = world.connect("a", { sessionTtlMs: 1_500 });
      const b = world.connect("b");
      const member = await a.group("api").join({ id: "x", data: 1 });
      const { term, signal } = member;
      await member.update(2);
      expect(await b.group("api").members()).toEqual([{ id: "x", term, data: 2 }]);
      world.partition(["a"]);
      await world.sleep(3_000);
      expect(signal.aborted).toBe(true);
      expect(await listGroups(b)).toEqual([]);
      await member.update(3);
      world.heal();
      await world.until(() => member.term > term);
      expect(await b.group("api").members()).toMatchObject([{ data: 3 }]);
      expect(await listGroups(b)).toEqual([{ name: "api", members: 1 }]);
      const text = prometheusText(a.metrics());
      expect(text).toContain(
        'quorate_client_recipe_events_total{recipe="group",name="api",event="registered"} 2',
      );
      expect(text).toContain('quorate_client_recipe_state{recipe="group",name="api",gauge="registered"} 1');
    }));

  it.each([
    ["the cluster is down", ["n1", "n2", "n3"]],
    ["all clients are cut off", []],
  ])("is never seen to shrink if %s for longer than the TTL", async (_, down) => {
    await virtualCluster({ nodes: 3 }, async (world) => {
      const names = ["a", "b", "c"];
      const members = await Promise.all(names.map((id) => world.connect(id).group("api").join({ id })));
      const terms = members.map(({ term }) => term);
      const group = world.connect("watcher").group("api");
      const sizes: number[] = [];
      void (async () => {
        for await (const { length } of group.watch()) sizes.push(length);
      })();
      await world.sleep(1_000);
      if (down.length === 0) world.partition(world.nodes, [...names, "watcher"]);
      for (const node of down) world.crash(node);
      await world.sleep(20_000);
      world.heal();
      for (const node of down) world.start(node);
      await world.until(() => members.every(({ term }) => !terms.includes(term)));
      await world.sleep(6_000);
      expect(new Set(sizes)).toEqual(new Set([3]));
      await members[0]?.leave();
      await world.sleep(500);
      expect(sizes.at(-1)).toBe(2);
    });
  });

  it("lists a member that waits for its lease again, but not after it has left", () =>
    virtualCluster({ nodes: 1 }, async (world) => {
      const a = world.connect("a");
      const b = world.connect("b");
      const member = await a.group("api").join({ id: "x", data: 1 });
      expect(await b.lease.get(member.lease.name)).toMatchObject({ holder: "a" });
      const taking = b.lease.acquire(member.lease.name);
      await world.sleep(500);
      await b.sessions.close(a.metrics().sessions.open[0]?.id ?? 0, { force: true });
      await taking;
      await world.sleep(1_000);
      expect(() => member.check()).toThrow();
      expect(await b.group("api").members()).toEqual([{ id: "x", term: member.term, data: 1 }]);
      await member.leave();
      expect(await b.group("api").members()).toEqual([]);
    }));

  it("leaves nothing behind after a failed join", () =>
    virtualCluster({ nodes: 1 }, async (world) => {
      const a = world.connect("a");
      const group = a.group("api");
      const first = await group.join({ id: "x" });
      for (const [options, code] of [
        [{ id: "x", timeoutMs: 500 }, "TIMED_OUT"],
        [{ id: "x#y" }, "INVALID_ARGUMENT"],
        [{ signal: AbortSignal.abort() }, "ABORTED"],
        [{ data: "x".repeat(70_000) }, "TOO_LARGE"],
        [{ healthCheck: { check: () => true, failures: 0 } }, "INVALID_ARGUMENT"],
      ] as const) {
        await expect(group.join(options)).rejects.toMatchObject({ code });
      }
      await first.leave();
      await world.sleep(500);
      expect(await group.members()).toEqual([]);
      const unhealthy = group.join({ healthCheck: { check: () => false } });
      await Promise.all([expect(unhealthy).rejects.toMatchObject({ code: "CLOSED" }), a.close()]);
    }));
});

describe("a lease with a health check", () => {
  it.each([
    ["returns false", () => false],
    ["throws", () => Promise.reject(new Error("down"))],
    ["hangs", () => new Promise(() => {})],
  ])("is lost if the check %s, and is acquired again only after it passes", async (_how, failing) => {
    await virtualCluster({ nodes: 1 }, async (world) => {
      const check = vi.fn<() => unknown>();
      const healthCheck = { check, intervalMs: 200 };
      const a = world.connect("a");
      const leases: Lease[] = [];
      const leading = a.election("x", { healthCheck }).lead(
        resigning(async (lease) => {
          if (leases.push(lease) === 1) await world.until(() => lease.signal.aborted);
        }),
      );
      await world.until(() => leases.length === 1);
      check.mockImplementationOnce(failing).mockImplementationOnce(failing);
      await world.sleep(2_000);
      expect(leases[0]?.status).toBe("held");
      check.mockImplementation(failing);
      await world.sleep(20_000);
      expect(leases.map(({ signal }) => signal.reason?.reason)).toEqual(["unhealthy"]);
      expect(await a.lease.tryAcquire("x", { healthCheck })).toBeUndefined();
      await expect(a.lease.acquire("x", { healthCheck, timeoutMs: 500 })).rejects.toThrow(
        /Timed out .* health check/,
      );
      expect(await a.lease.get("x")).toBeUndefined();
      expect(await a.lease.history("x")).toHaveLength(1);
      check.mockReset();
      await leading;
    });
  });

  it("is not returned to a waiter that became unhealthy", () =>
    virtualCluster({ nodes: 1 }, async (world) => {
      const { lease } = world.connect("a");
      const first = await lease.acquire("x");
      const waiting = lease.acquire("x", {
        healthCheck: { check: () => first.status === "held" },
        timeoutMs: 2_000,
      });
      await world.sleep(500);
      await first.release();
      await expect(waiting).rejects.toMatchObject({ code: "TIMED_OUT" });
      expect(await lease.get("x")).toBeUndefined();
    }));
});
