import { checkService } from "@quorate/sim/property";
import { describe, it } from "vitest";
import { recipes } from "./userCode/recipes.ts";
import { lastingFaults, randomFaults } from "./userCode/scenario.ts";

const range = (process.env.QUORATE_TEST_RECIPE_SEEDS ?? "3").split("..").map(Number);
const [seed = 1, lastSeed = 1] = range.length === 1 ? [1, ...range] : range;
const runs = lastSeed - seed + 1;

describe.each(Object.entries(recipes))("%s", { timeout: 180_000 + 10_000 * runs }, (name, recipe) => {
  it(`${name} survives random faults`, () => checkService({ ...randomFaults(recipe), seed, runs }));

  for (const [title, options] of lastingFaults(name, recipe, seed))
    it(`${name} survives ${title}`, () => checkService(options));
});
