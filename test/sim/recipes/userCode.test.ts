import { itUnderFaults } from "./harness.ts";
import { ttlMs } from "./userCode/application.ts";
import { recipes } from "./userCode/recipes.ts";
import { lastingFaults, Scenario } from "./userCode/scenario.ts";

/** By default, a recipe gets one seed for each lasting fault. */
const fewerSeeds: Readonly<Record<string, number>> = { group: 10, cache: 10, lock: 3, semaphore: 3, once: 3 };

for (const [name, recipe] of Object.entries(recipes)) {
  itUnderFaults(`${name} survives failing user code`, (run) => new Scenario(run, recipe), {
    seeds: fewerSeeds[name] ?? lastingFaults.length,
    faultsMs: 6_000,
    isOperated: true,
    ttlMs,
    // A single node is much cheaper, and each of its faults is an outage.
    cluster: (seed) => ({ nodes: seed % 3 === 1 ? 3 : 1, heartbeatMs: ttlMs / 24, withinMs: 600_000 }),
  });
}
