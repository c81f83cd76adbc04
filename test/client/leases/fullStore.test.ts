import type { AssembledNode } from "@quorate/node/internal";
import { virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";
import { resigning } from "../../harness/simulated/leases.ts";

it("keeps schedules, groups, elections and locks working in a full store", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const node = world.node("n1") as AssembledNode;
    const admin = node.local.clientFor({ kind: "peer" });
    await admin.kv.put("filler", new Uint8Array(100_000));
    await admin.raw.execute({ kind: "setLimits", limits: { quotaBytes: 65_536 } });
    await admin.close();
    const cluster = world.connect("a");
    await expect(cluster.kv.put("k", 1)).rejects.toMatchObject({ code: "QUOTA_EXCEEDED" });
    let runs = 0;
    const schedule = cluster.schedule("job", "* * * * * *", () => ++runs);
    await cluster.group("api").join({ id: "a" });
    expect(await cluster.election("leader").lead(resigning(() => "led"))).toBe("led");
    expect(await cluster.lock("lock").run(() => "locked")).toBe("locked");
    await world.sleep(5_000);
    expect(runs).toBeGreaterThan(2);
    expect((await schedule.history()).length).toBeGreaterThan(2);
    await cluster.close();
  }));

it("lets a schedule discard its oldest history when the headroom is used up", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const cluster = (world.node("n1") as AssembledNode).local.clientFor({ kind: "peer" });
    let runs = 0;
    const schedule = cluster.schedule("job", "* * * * * *", () => ++runs, { historyLimit: 100 });
    await world.until(() => runs === 10);
    await cluster.kv.put("filler", new Uint8Array(100_000));
    await cluster.raw.execute({ kind: "setLimits", limits: { quotaBytes: 65_536 } });
    for (const n of [1, 2]) await cluster.kv.put(`quorate/run/other#${n}`, new Uint8Array(1_048_000));
    await world.sleep(40_000);
    expect(runs).toBeGreaterThan(30);
    expect((await schedule.history()).length).toBeLessThan(20);
    await cluster.close();
  }));
