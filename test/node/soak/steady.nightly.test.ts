import { describe, expect, it } from "vitest";
import { tally } from "../../harness/real/history.ts";
import { Load } from "../../harness/real/load.ts";
import { RealCluster } from "../../harness/real/realCluster.ts";
import { expectDurable } from "../../harness/real/verification.ts";
import { pause } from "../../harness/real/waiting.ts";

const all = ["a", "b", "c"];

/** Each write adds a key, and a fast machine would reach the default quota within the minute. */
const maxWrites = 600_000;

describe("a cluster without a fault", () => {
  it("keeps its leader through up to a minute of full load", async () => {
    await using cluster = await RealCluster.start({ size: 3 });
    const clients = await Promise.all([cluster.client(), cluster.client()]);
    const before = await cluster.agree(all);
    const load = new Load({ clients, prefix: "full/", perSecond: 100_000, maxInFlight: 128 });
    for (let second = 0; second < 60 && load.records.length < maxWrites; second += 1) await pause(1_000);
    const records = await load.stop();
    console.log(`full load: ${JSON.stringify(tally(records))}`);
    const after = await cluster.agree(all);
    expect(after.map((view) => view.term)).toEqual(before.map((view) => view.term));
    expect(tally(records)).toMatchObject({ failed: 0, unknown: 0 });
    await expectDurable(cluster, records, "full/");
  });

  it("keeps its leader through an idle minute", async () => {
    await using cluster = await RealCluster.start({ size: 3 });
    const before = await cluster.agree(all);
    await pause(60_000);
    const after = await cluster.agree(all);
    expect(after.map((view) => view.term)).toEqual(before.map((view) => view.term));
  });
});
