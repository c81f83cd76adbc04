import { simulate } from "@quorate/sim-cluster";
import { expect, it } from "vitest";

// With these seeds, a write with a TTL is in flight when the pause begins.
it.each([11, 25])("the oracle of expiry accepts a pause of all nodes, seed %d", async (seed) => {
  const faults = ["n1", "n2", "n3"].map((node) => ({
    atMs: 2_500,
    fault: { kind: "pause", node, forMs: 5_500 } as const,
  }));
  const { violations } = await simulate({
    schedule: { version: 1, seed, nodes: 3, layer: "store", profile: {}, durationMs: 10_000, faults },
  });
  expect(violations).toEqual([]);
});
