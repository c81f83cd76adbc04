import { type RecorderOptions, RunRecorder } from "../../../packages/sim/src/recording/recorder.ts";
import type { RunRecording } from "../../../packages/sim/src/viewer/browser/recording.ts";

/** Records a scripted scenario. Call this function before the first event. */
export function recordRun(run: Parameters<RunRecorder["attach"]>[0], options?: RecorderOptions): RunRecorder {
  const recorder = new RunRecorder(options);
  recorder.attach(run);
  return recorder;
}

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
