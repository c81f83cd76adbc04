import type { Schedule } from "@quorate/sim";
import type { Minimized } from "../../packages/sim-cluster/src/minimize/minimize.ts";
import { loadMutated } from "./loadMutated.ts";
import type { Mutant } from "./mutant.ts";
import { searchSeeds } from "./search.ts";

export interface Shrunk extends Minimized {
  readonly from: Schedule;
}

/** Minimizes the schedule of a seed that kills the mutant. Returns undefined if there is no such seed. */
export async function shrink(mutant: Mutant): Promise<Shrunk | undefined> {
  const { schedule } = await searchSeeds(mutant);
  if (schedule === undefined) return undefined;
  const { sim, close } = await loadMutated(mutant);
  const minimized = await sim.minimize(schedule).finally(close);
  return minimized && { ...minimized, from: schedule };
}
