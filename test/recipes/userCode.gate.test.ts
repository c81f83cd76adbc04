import { checkService } from "@quorate/sim/property";
import { beforeEach, describe } from "vitest";
import { itWithSeeds } from "../harness/seeds.ts";
import { allowWarnings } from "../harness/warnings.ts";
import { recipes } from "./userCode/recipes.ts";
import { lastingFaults, randomFaults } from "./userCode/scenario.ts";

// A few runs cannot reach every call site.
beforeEach(() => allowWarnings(/^QUORATE_SKIPPED_CALL_SITES/));

describe.each(Object.entries(recipes))("%s", (name, recipe) => {
  itWithSeeds(`${name} survives random faults`, { count: 1 }, (seed) =>
    checkService({ ...randomFaults(recipe), seed, runs: 3 }),
  );

  for (const [title, optionsOf] of lastingFaults(name, recipe)) {
    itWithSeeds(`${name} survives ${title}`, { count: 1 }, (seed) => checkService(optionsOf(seed)));
  }
});
