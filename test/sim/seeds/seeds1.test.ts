import { describe, expect, it } from "vitest";
import { runSeeds } from "../harness/seedRuns.ts";

describe("five nodes under every fault", () => {
  const probes = runSeeds(1, 50);

  it.each(["batch retried", "batch split by a cancelled call", "batch cut off by a leader change"])(
    "reaches the probe: %s",
    (probe) => expect(probes).toContain(probe),
  );
});
