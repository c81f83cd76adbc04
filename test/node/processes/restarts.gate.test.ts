import { describe, expect, it } from "vitest";
import { tally } from "../../harness/real/history.ts";
import { killUnderLoad } from "../../harness/real/killing.ts";
import { Load } from "../../harness/real/load.ts";
import { RealCluster } from "../../harness/real/realCluster.ts";
import { expectDurable } from "../../harness/real/verification.ts";

describe("kills under load", () => {
  it("lose no acknowledged write and no voter (8 kills, 2 of them of all nodes)", async () => {
    await using cluster = await RealCluster.start({ size: 3 });
    const clients = [await cluster.client()];
    const load = new Load({ clients, prefix: "kill/", perSecond: 60 });
    await load.progress(50);
    await killUnderLoad(cluster, load, { kills: 8, ofAll: 2, seed: 1 });
    const records = await load.stop();
    console.log(`8 kills: ${JSON.stringify(tally(records))}`);
    await expectDurable(cluster, records, "kill/");
  });
});

describe("a graceful shutdown", () => {
  it("exits with code 0 and keeps all data", async () => {
    await using cluster = await RealCluster.start({ size: 3 });
    const load = new Load({ clients: [await cluster.client()], prefix: "stop/", perSecond: 200 });
    await load.progress(100);
    const records = await load.stop();
    const exits = await Promise.all(cluster.nodes.map((node) => node.stop()));
    expect(exits).toEqual(cluster.nodes.map(() => ({ code: 0, signal: null })));
    for (const node of cluster.nodes) node.start();
    await cluster.healthy();
    await expectDurable(cluster, records, "stop/");
  });
});
