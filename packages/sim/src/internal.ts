/** @quorate/sim/internal: unstable exports for `quorate sim`, jepsen-lite and Quorate's own tests. */

export { invariants, minSeedsForProbes, requiredProbes, requiredProbesFor } from "./catalogue.ts";
export { perKey } from "./checker/model.ts";
export { appendListModel, type ListValue } from "./checker/models/appendList.ts";
export {
  type FencedInput,
  type FencedOutput,
  type FencedState,
  fencedResourceModel,
} from "./checker/models/fencedResource.ts";
export { type LockInput, type LockOutput, lockModel } from "./checker/models/lock.ts";
export {
  type CounterInput,
  type CounterOutput,
  sessionCounterModel,
} from "./checker/models/sessionCounter.ts";
export { resolveOutcomes } from "./checker/operation.ts";
export { explain, type IllegalVerdict } from "./checker/verdict.ts";
export { faultKinds, replacementKinds } from "./faults/fault.ts";
export { namedProfiles, type ProfileName, profileNames } from "./faults/profile.ts";
export { type Layer, sizeOf } from "./schedule/schedule.ts";
export { type RunSummary, summarize } from "./summary.ts";
export { createRandom, type DeterministicRandom } from "./world/random.ts";
