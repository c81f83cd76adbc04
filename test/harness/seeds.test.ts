import { expect, it } from "vitest";
import { shrink } from "./seeds.ts";

it("shrinks each size to the smallest that fails for the same reason", async () => {
  const run = (_seed: number, unused: number, steps: number): void => {
    if (steps === 0) throw new Error("did no work");
    if (steps >= 37) throw new Error(`broke after ${steps} steps and ${unused} faults`);
  };
  const { sizes, error } = await shrink(run, 1, {
    sizes: [50, 900],
    error: new Error("broke after 900 steps"),
  });
  expect(sizes).toEqual([0, 37]);
  expect(error).toEqual(new Error("broke after 37 steps and 0 faults"));
});
