import { checkService } from "@quorate/sim/property";
import { beforeEach, describe } from "vitest";
import { itWithSeeds } from "../harness/seeds.ts";
import { allowWarnings } from "../harness/warnings.ts";
import { recipes } from "./userCode/recipes.ts";
import { embedded, lastingFaults, randomFaults } from "./userCode/scenario.ts";

// A few runs cannot reach every call site.
beforeEach(() => allowWarnings(/^QUORATE_SKIPPED_CALL_SITES/));

describe.each(Object.entries(recipes))("%s", (name, recipe) => {
  itWithSeeds(`embedded ${name} survives random faults`, { count: 1, inGate: 0 }, (seed) =>
    checkService({ ...embedded(randomFaults(recipe)), seed, runs: 3 }),
  );

  for (const [title, optionsOf] of lastingFaults(name, recipe)) {
    const seeds = { count: 1, inGate: Number(/all replicas|fail everything/.test(title)) };
    itWithSeeds(`embedded ${name} survives ${title}`, seeds, (seed) =>
      checkService(embedded(optionsOf(seed))),
    );
  }
});
