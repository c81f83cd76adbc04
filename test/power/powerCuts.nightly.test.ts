/**
 * Cuts the power of nodes whose data is on real file systems. See "Power cuts" in docs/internals/analysis.md.
 *
 * Set QUORATE_TEST_SEED to the printed seed to repeat the random choices. The timing of real processes still varies.
 */
import { join } from "node:path";
import { buildMutant } from "@quorate/jepsen-lite/runner/mutants";
import { createRandom } from "@quorate/sim-cluster/random";
import { describe, expect, it, type TestContext } from "vitest";
import { quorateCommand } from "../harness/real/nodeProcess.ts";
import { RealCluster } from "../harness/real/realCluster.ts";
import { firstSeed, hasFixedSeeds } from "../harness/settings.ts";
import { MountNamespace } from "./mountNamespace.ts";
import { type Counts, Series } from "./series.ts";
import { type FileSystem, missingForVolumes, Volumes } from "./volumes.ts";

interface Plan {
  readonly fileSystem: FileSystem;
  readonly size: 1 | 3;
  readonly cuts: number;
  /** A mutant of jepsen-lite. */
  readonly mutant?: string;
}

const seed = hasFixedSeeds ? Date.now() % 1_000_000 : firstSeed;
const lostWrite = /acknowledged at revision \d+, but missing/;
const maxFailures = 5;
/** A run that has missed a case continues for up to this many more cuts. */
const maxExtraCuts = 80;

// If only Vitest's main process is killed, its worker would continue for minutes.
process.once("disconnect", () => process.kill(process.pid, "SIGKILL"));

function missedCases(counts: Counts): string[] {
  return Object.entries(counts).flatMap(([name, count]) => (count === 0 ? [name] : []));
}

function buildCommand(mutant: string, namespace: MountNamespace): string {
  const { directory, directoryFromOutside } = namespace;
  const root = buildMutant(mutant, directoryFromOutside).replace(directoryFromOutside, directory);
  return join(root, "packages/quorate/bin/quorate.js");
}

async function run(plan: Plan, { skip }: TestContext) {
  const { fileSystem, size, cuts, mutant } = plan;
  const missing = missingForVolumes(fileSystem);
  if (missing !== undefined) skip(missing);
  await using cluster = await RealCluster.prepare({ size });
  await using namespace = await MountNamespace.create(cluster.directory);
  const volumes = await Volumes.create(namespace, fileSystem);
  const command = mutant === undefined ? quorateCommand : buildCommand(mutant, namespace);
  const phases = { firstStart: 0, recovery: 0, load: 0, snapshot: 0, table: 0, reopen: 0 };
  const counts = { cuts: 0, ...phases, dropped: 0, journalReplays: 0, writes: 0, tokens: 0 };
  const failures: string[] = [];
  const isDone = () => counts.cuts >= (missedCases(counts).length === 0 ? cuts : cuts + maxExtraCuts);
  for (let number = 0; !isDone() && failures.length < maxFailures; number += 1) {
    const random = createRandom(seed, `${fileSystem} ${size} ${number}`);
    const series = new Series({ cluster, namespace, volumes, command, counts }, random);
    await series.run().catch((error: unknown) => failures.push(`After cut ${counts.cuts}: ${error}`));
  }
  const losses = failures.filter((failure) => lostWrite.test(failure)).length;
  console.log(
    JSON.stringify({ seed, fileSystem, size, mutant, ...counts, failures: failures.length, losses }),
  );
  return { counts, failures, losses };
}

describe("power cuts", () => {
  it.for<Plan>([
    { fileSystem: "ext4", size: 1, cuts: 96 },
    { fileSystem: "ext4", size: 3, cuts: 32 },
    { fileSystem: "xfs", size: 1, cuts: 32 },
    { fileSystem: "xfs", size: 3, cuts: 16 },
    { fileSystem: "btrfs", size: 1, cuts: 32 },
    { fileSystem: "btrfs", size: 3, cuts: 16 },
  ])("lose nothing that was acknowledged on $fileSystem, in a cluster of $size", async (plan, context) => {
    const { counts, failures } = await run(plan, context);
    expect(failures).toEqual([]);
    expect(missedCases(counts)).toEqual([]);
  });

  it("lose acknowledged writes if the journal is not synced", async (context) => {
    const { failures, losses } = await run(
      { fileSystem: "ext4", size: 1, cuts: 40, mutant: "no-journal-sync" },
      context,
    );
    expect(losses, failures.join("\n")).toBeGreaterThan(0);
  });
});
