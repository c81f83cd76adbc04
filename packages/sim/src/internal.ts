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
  type Narrator,
  namedProfiles,
  type ProfileName,
  partitionSchedule,
  profileNames,
  Recorder,
  type ReplayOptions,
  type RunSummary,
  readSchedule,
  renderPage,
  replacementKinds,
  requiredProbes,
  requiredProbesFor,
  type Schedule,
  type ScriptedPartition,
  type SimulationOptions,
  simulate,
  sizeOf,
  summarize,
  type Topology,
  type Violation,
  writeSchedule,
} from "@quorate/sim-cluster";
