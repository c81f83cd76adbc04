/** Repeats the run with a recorder and writes an HTML timeline. Recording does not affect the run. */
import { writeFileSync } from "node:fs";
import type { ReplayOptions, SimulationOptions } from "@quorate/sim";

export async function writeTimeline(run: SimulationOptions | ReplayOptions, file: string): Promise<void> {
  const { RunRecorder, renderPage, simulate } = await import("@quorate/sim");
  const recorder = new RunRecorder();
  await simulate({ ...run, recorder });
  writeFileSync(file, renderPage(recorder.recording()));
}
