import { describe, expect, it } from "vitest";
import { itWithSeeds } from "../harness/seeds.ts";
import { hasFixedSeeds, isNightly } from "../harness/settings.ts";
import { episodesPerRun, exploreReads, runsPerSeed } from "./reads/exploreReads.ts";
import { type Probe, probes } from "./reads/model.ts";

const seeds = { count: isNightly ? 3_000 : 30, inGate: 10, sizes: [runsPerSeed, episodesPerRun] };
/** The seeds of the gate reach the rarest case about a hundred times. */
const minCount = 30;

describe("the read explorer", () => {
  const counts = new Map<Probe, number>();
  const reach = (probe: Probe): void => void counts.set(probe, (counts.get(probe) ?? 0) + 1);

  itWithSeeds("no read misses an earlier commit", seeds, (seed, runs, episodes) =>
    exploreReads(seed, { runs, episodes, reach }),
  );

  if (!hasFixedSeeds) return;
  it.each(probes)("reaches a %s", (probe) => {
    expect(counts.get(probe) ?? 0).toBeGreaterThanOrEqual(minCount);
  });
});
