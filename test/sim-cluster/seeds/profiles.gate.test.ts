/** Other sizes of cluster, and the profiles that concentrate one kind of fault. */
import { itWithSeeds } from "../../harness/seeds.ts";
import { simulateSafely, swarmRun } from "../../harness/simulated/seedRuns.ts";

itWithSeeds("seven nodes have no violation", { count: 16, inGate: 1 }, (seed) => swarmRun(seed, 7));
itWithSeeds("three nodes have no violation", { count: 3 }, (seed) => simulateSafely({ seed, nodes: 3 }));

for (const profile of [
  "swarm",
  "churn",
  "network",
  "partitions",
  "disks",
  "crashes",
  "pauses",
  "leases",
] as const) {
  itWithSeeds(`the ${profile} profile has no violation`, { count: 1 }, (seed) =>
    simulateSafely({ seed, nodes: 5, profile }),
  );
}
