import type * as Sim from "@quorate/sim";
import { textTable } from "../textTable.ts";

type Catalogue = Pick<
  typeof Sim,
  "namedProfiles" | "faultKinds" | "replacementKinds" | "invariants" | "requiredProbes" | "minSeedsForProbes"
>;

export function listLines(sim: Catalogue, asJson: boolean): readonly string[] {
  const faultKinds = { ...sim.faultKinds, ...sim.replacementKinds };
  const { invariants, requiredProbes, minSeedsForProbes } = sim;
  const profiles = Object.fromEntries(
    Object.entries(sim.namedProfiles).map(([name, { about }]) => [name, about]),
  );
  if (asJson) return [JSON.stringify({ profiles, faults: faultKinds, invariants, requiredProbes })];
  return [
    ...textTable(["PROFILE", ""], Object.entries(profiles)),
    "",
    ...textTable(["FAULT", ""], Object.entries(faultKinds)),
    "",
    ...textTable(["INVARIANT", ""], Object.entries(invariants)),
    ...Object.entries(requiredProbes).flatMap(([profile, probes]) => [
      "",
      `PROBES required for profile ${profile} (at least ${minSeedsForProbes} seeds and 5 full nodes)`,
      ...probes,
    ]),
  ];
}
