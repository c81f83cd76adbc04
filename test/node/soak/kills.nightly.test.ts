/** Each run kills different nodes at different times. Set QUORATE_TEST_SEED to the printed seed to repeat a run. */

import { describe, expect, it } from "vitest";
import { median, tally } from "../../harness/real/history.ts";
import { killUnderLoad } from "../../harness/real/killing.ts";
import { Load } from "../../harness/real/load.ts";
import { RealCluster } from "../../harness/real/realCluster.ts";
import { expectDurable } from "../../harness/real/verification.ts";
import { firstSeed, hasFixedSeeds } from "../../harness/settings.ts";

const seed = hasFixedSeeds ? Date.now() % 1_000_000 : firstSeed;

describe("kills under load", () => {
  it("lose no acknowledged write and no voter in 200 kills, 50 of them of all nodes", async () => {
    await using cluster = await RealCluster.start({ size: 3 });
    const clients = await Promise.all([cluster.client(), cluster.client()]);
    const load = new Load({ clients, prefix: "kill/", perSecond: 40, requestTimeoutMs: 30_000 });
    await load.progress(100);
    await killUnderLoad(cluster, load, { kills: 200, ofAll: 50, seed });
    const records = await load.stop();
    const delays = records.map((record) => record.completedMs - record.invokedMs);
    console.log(
      `seed ${seed}: 200 kills, ${JSON.stringify(tally(records))}, median latency ${median(delays).toFixed(1)} ms`,
    );
    await expectDurable(cluster, records, "kill/");
    expect(tally(records).acknowledged).toBeGreaterThan(1_000);
  });
});
