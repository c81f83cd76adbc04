/** `once()` writes "started" behind its acquire, and releases its lease behind its result. */
import type { Cluster, Lease } from "@quorate/client";
import { raftStatusOf } from "@quorate/node/internal";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { expect, it, onTestFinished, vi } from "vitest";
import { RequestHandler } from "../../packages/kv/src/server/handlers/dispatch.ts";

const record = "quorate/once/job";
const forEver = { retentionMs: Infinity };
/** The longest string that the "started" record reserves space for. */
const longest = "x".repeat(126);

async function withClients(script: (world: VirtualWorld, a: Cluster, b: Cluster) => Promise<void>) {
  await virtualCluster({ nodes: 1 }, async (world) => {
    const options = { sessionTtlMs: 12_000, requestTimeoutMs: 500 };
    const [a, b] = [world.connect("a", options), world.connect("b", options)];
    await Promise.all([a.kv.put("a", 0), b.kv.put("b", 0)]);
    await script(world, a, b);
  });
}

async function fillStore(cluster: Cluster): Promise<void> {
  await cluster.kv.put("filler", new Uint8Array(70_000));
  await cluster.setLimits({ quotaBytes: 65_536 });
}

it.for([
  { bytes: 128, commits: 2 },
  { bytes: 129, commits: 3 },
])("takes a read and $commits commits for a result of $bytes bytes, and later a read", ({ bytes, commits }) =>
  withClients(async (world, a) => {
    const spy = vi.spyOn(RequestHandler.prototype, "handle");
    onTestFinished(() => spy.mockRestore());
    const lastIndex = (): number => raftStatusOf(world.node("n1").node).lastIndex;
    const cost = async () => {
      const before = lastIndex();
      spy.mockClear();
      await a.once("job", () => "x".repeat(bytes - 2), forEver);
      await world.sleep(100);
      const reads = spy.mock.calls.filter(([{ kind }]) => kind === "get").length;
      return { commits: lastIndex() - before, reads };
    };
    expect([await cost(), await cost()]).toEqual([
      { commits, reads: 1 },
      { commits: 0, reads: 1 },
    ]);
    expect(await a.lease.get(record)).toBeUndefined();
  }),
);

it("stores a short result although the store has filled up", () =>
  withClients(async (_, a) => {
    await a.once("job", () => fillStore(a).then(() => longest), forEver);
    expect(await a.once("job", () => "", forEver)).toEqual({ result: longest, ran: false });
  }));

it("keeps the space for the result while work outlasts its retention", () =>
  withClients(async (world, a) => {
    const work = () => world.sleep(2_000).then(() => fillStore(a).then(() => longest));
    const once = () => a.once("job", work, { retentionMs: 1_000 });
    expect([await once(), await once()]).toEqual([true, false].map((ran) => ({ result: longest, ran })));
    await world.sleep(2_000);
    expect(await a.kv.get(record)).toBeUndefined();
  }));

it("returns the result of a holder that has replaced the record of a waiting call", () =>
  withClients(async (world, a, b) => {
    // This is what a client of 0.1.0 does between its grant and its release.
    const fence = await b.lease.acquire(record);
    const waiting = a.once("job", () => "again", forEver);
    await world.sleep(100);
    expect((await b.kv.get(record))?.value).toMatchObject({ state: "started" });
    await b.kv.put(record, { result: "first" }, { fence });
    await fence.release();
    expect(await waiting).toEqual({ result: "first", ran: false });
    await world.sleep(100);
    expect((await b.kv.get(record))?.value).toEqual({ result: "first" });
  }));

it("leaves no record if it gives up waiting", () =>
  withClients(async (world, a, b) => {
    await b.lease.acquire(record);
    const waiting = a.once("job", () => 1, { ...forEver, timeoutMs: 100 });
    await expect(waiting).rejects.toMatchObject({ code: "TIMED_OUT" });
    await world.sleep(100);
    expect(await b.kv.get(record)).toBeUndefined();
  }));

it("ends the lease before the next holder gets it, and waits through an outage for the response", () =>
  withClients(async (world, a, b) => {
    let held: Lease | undefined;
    const work = (lease: Lease): number => {
      held = lease;
      world.cut("n1", "a");
      return 1;
    };
    const running = a.once("job", work, forEver);
    await world.sleep(100);
    expect(await b.lease.tryAcquire(record)).toBeDefined();
    expect([held?.status, held?.signal.aborted]).toEqual(["released", true]);
    await world.sleep(3_000);
    world.heal();
    expect(await running).toEqual({ result: 1, ran: true });
  }));

it("stores no result if the lease was broken just before", () =>
  withClients(async (_, a, b) => {
    const running = a.once("job", () => b.lease.break(record, { force: true }), forEver);
    await expect(running).rejects.toMatchObject({
      code: expect.stringMatching(/^(STALE_TERM|LEASE_LOST)$/),
      outcome: "unknown",
    });
    expect(await b.once("job", () => 2, forEver)).toEqual({ result: 2, ran: true });
  }));

it("does not release the lease ahead of a result that waits for the write of another session", () =>
  withClients(async (_, a) => {
    const fence = await a.lease.acquire("other", { ttlMs: 20_000 });
    const work = () => void a.kv.put("k", 1, { fence });
    expect(await a.once("job", work, forEver)).toEqual({ result: undefined, ran: true });
    expect(await a.lease.get(record)).toBeUndefined();
  }));
