/** Revisions that delete more keys than one part of a watch response holds. */
import type { Message } from "@quorate/etcd/internal";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { expect, it, vi } from "vitest";
import { callNode, servicesOf } from "./virtual.ts";

const range = { key: "k", range_end: "l" };

async function fill(world: VirtualWorld, count: number, put: Message<"PutRequest"> = {}): Promise<void> {
  for (let from = 0; from < count; from += 125) {
    const success = Array.from({ length: 125 }, (_, n) => ({ request_put: { ...put, key: `k${from + n}` } }));
    expect((await callNode(world, "n1", "Txn", { success })).error).toBeUndefined();
  }
}

it("deletes a large prefix in one revision, which etcd watches and native watches receive whole", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    await fill(world, 10_500);
    const watch = await callNode(world, "n1", "Watch", { create_request: { ...range, prev_kv: true } });
    const from = (watch.responses[0]?.header?.revision ?? 0) + 1;
    const native = world.connect("app").kv.watch({ prefix: "k" }, { from });
    expect((await callNode(world, "n1", "DeleteRange", { ...range, prev_kv: true })).error?.code).toBe(8);
    const { responses } = await callNode(world, "n1", "DeleteRange", range);
    expect(responses).toMatchObject([{ header: { revision: from }, deleted: 10_500 }]);
    let count = 0;
    for await (const { revision, last } of native) {
      count += Number(revision === from);
      if (last) break;
    }
    await world.until(() => watch.responses.length > 1);
    expect([count, watch.responses[1]?.events?.length]).toEqual([10_500, 10_500]);
  }));

it("attaches 10,000 keys of 3 KB to a lease, and deletes them in one revision", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    await callNode(world, "n1", "LeaseGrant", { ID: 1n, TTL: 3_600 });
    await fill(world, 10_000, { lease: 1n, value: new Uint8Array(3_000) });
    const watch = await callNode(world, "n1", "Watch", { create_request: range });
    await callNode(world, "n1", "LeaseRevoke", { ID: 1n });
    await world.until(() => watch.responses.length > 1);
    expect(watch.responses[1]?.events).toHaveLength(10_000);
    expect(servicesOf(world, "n1")?.backend.store).toMatchObject({ bytes: 0 });
  }));

it("delays a large revision while memory is short, and cancels a watch if the revision can never fit", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    await fill(world, 500, { value: new Uint8Array(5_000) });
    const { limits, unsent } = servicesOf(world, "n1")?.backend ?? expect.unreachable();
    Object.defineProperty(limits, "maxUnsentBytes", { value: 3_000_000 });
    const large = await callNode(world, "n1", "Watch", { create_request: { ...range, prev_kv: true } });
    const small = await callNode(world, "n1", "Watch", { create_request: range });
    const hasRoom = vi.spyOn(unsent, "hasRoom").mockImplementation((_, bytes) => bytes < 16_384);
    const revision = (await callNode(world, "n1", "DeleteRange", range)).responses[0]?.header?.revision ?? 0;
    await world.sleep(500);
    expect([large.responses.length, small.responses.length]).toEqual([1, 1]);
    hasRoom.mockRestore();
    await world.sleep(500);
    expect(small.responses[1]?.events).toHaveLength(500);
    expect(large.responses.slice(1)).toMatchObject([{ canceled: true, compact_revision: revision + 1 }]);
  }));
