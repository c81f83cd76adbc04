import { expect, it } from "vitest";
import { itWithSeeds } from "../../harness/seeds.ts";
import { Coverage, swarmRun } from "../../harness/simulated/seedRuns.ts";

const count = 160;
const coverage = new Coverage(swarmRun);

itWithSeeds("five nodes have no violation", { count, after: 40 }, coverage.run);
itWithSeeds("seven nodes have no violation", { count: 14, after: 2 }, (seed) => swarmRun(seed, 7));

it("checks liveness and convergence in at least 95% of the seeds", () => {
  for (const probe of ["checked liveness", "checked convergence"])
    expect(coverage.seeds.get(probe)).toBeGreaterThanOrEqual(0.95 * count);
});
