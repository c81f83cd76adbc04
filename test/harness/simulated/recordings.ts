import type { RunRecording } from "../../../packages/sim-cluster/src/viewer/browser/recording.ts";

/** Returns the total number of rows in all tables. */
export function rowCount(recording: RunRecording): number {
  const { states, messages, intervals, operations } = recording;
  return (
    states.atMs.length +
    messages.sentMs.length +
    intervals.startMs.length +
    operations.startMs.length +
    recording.faults.length +
    recording.violations.length
  );
}
