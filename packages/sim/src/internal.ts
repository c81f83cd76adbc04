/** @quorate/sim/internal: unstable exports for `quorate sim`. */

export { invariants, minSeedsForProbes, requiredProbes, requiredProbesFor } from "./catalogue.ts";
export { faultKinds, replacementKinds } from "./faults/fault.ts";
export { namedProfiles, type ProfileName, profileNames } from "./faults/profile.ts";
export { type Layer, sizeOf } from "./schedule/schedule.ts";
export { type RunSummary, summarize } from "./summary.ts";
