import { checkService } from "@quorate/sim/property";
import { describe } from "vitest";
import { itWithSeeds } from "../harness/seeds.ts";
import { recipes } from "./userCode/recipes.ts";
import { embedded, lastingFaults, randomFaults } from "./userCode/scenario.ts";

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
