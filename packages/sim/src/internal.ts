/**
 * @quorate/sim/internal: unstable exports for `quorate sim`. They all come from the cluster simulator, so the command
 * runs with the real globals.
 */
export {
  faultKinds,
  invariants,
  type Layer,
  minimize,
  minSeedsForProbes,
  namedProfiles,
  type ProfileName,
  partitionSchedule,
  profileNames,
  type ReplayOptions,
  RunRecorder,
  type RunSummary,
  readSchedule,
  renderPage,
  replacementKinds,
  requiredProbes,
  requiredProbesFor,
  type Schedule,
  type ScriptedPartition,
  type SimulationOptions,
  type StoryLine,
  simulate,
  simulateWithStory,
  sizeOf,
  summarize,
  type Violation,
  writeSchedule,
} from "@quorate/sim-cluster";
