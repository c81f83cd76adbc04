/** Reports a failed run of an application. */

import { mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { errorText, escapeLines, isError, QuorateError } from "@quorate/base";
import { type Schema, satisfying } from "@quorate/base/options";
import { type Recorder, renderPage } from "@quorate/sim-cluster";
import { emitterOf } from "../nodejs/privateNames.ts";
import { cachePath } from "../nodejs/real.ts";
import type { Run, UncaughtError } from "../nodejs/runtime/run.ts";
import { brief, counted } from "../story/story.ts";

export const timelineOption: Schema<string | false> = satisfying(
  "the path of a file, or false",
  (value) => value === false || (typeof value === "string" && value !== ""),
);

export interface FailureReport {
  /** What failed, such as the quoted name of a condition. */
  readonly subject: string;
  /** Identifies the run, as in `seed 7`. */
  readonly origin: string;
  /** The last steps of the run caused the failure. */
  readonly isSudden: boolean;
  readonly replay: string;
  readonly recorder: Recorder;
  readonly timeline: string | false | undefined;
}

/** Writes the timeline, and returns the story of the failure. */
export function reportFailure(run: Run, report: FailureReport): string {
  const { story, world } = run;
  const { timeline = cachePath(`${world.trace.hashText()}.html`) } = report;
  const faults = story.faults === 0 ? "without any fault" : `with ${counted(story.faults, "fault")}`;
  const chosen = story.relevant(report.isSudden);
  const lines = story.summary(chosen);
  report.recorder.story = chosen.map((step) => ({ row: story.steps.indexOf(step), atMs: step.atMs }));
  return [
    `${report.subject} fails ${faults} (${report.origin}).`,
    ...(lines.length > 0 ? ["", ...lines] : []),
    ...[...story.remedies].flatMap((remedy) => ["", remedy]),
    "",
    `Replay: ${report.replay}`,
    ...(timeline === false ? [] : [`Timeline: ${writeTimeline(timeline, report.recorder)}`]),
  ]
    .map(escapeLines)
    .join("\n");
}

function writeTimeline(path: string, recorder: Recorder): string {
  try {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, renderPage(recorder.recording()));
    return path;
  } catch (error) {
    return `not written. ${errorText(error)}`;
  }
}

export function messageOf({ error }: UncaughtError): string {
  const emitter = emitterOf(error);
  return `${brief(error, 200)}${emitter ? ` (an "error" event of ${emitter} without a listener)` : ""}`;
}

export function deathError(uncaught: UncaughtError, remedy: string = ""): QuorateError {
  const { error, place, process } = uncaught;
  const message = `${process} died of ${messageOf(uncaught)}${place && ` at ${place}`}.${remedy}`;
  return new QuorateError("INVARIANT_VIOLATED", message, { cause: error });
}

/** Adds `text` to the message of `error`. The error keeps its class, so a test runner still shows its diff. */
export function withStory(error: unknown, text: string): unknown {
  if (!isError(error)) return error;
  const { message, stack } = error;
  const value = `${message}\n\n${text}`;
  Reflect.defineProperty(error, "message", { value, configurable: true, writable: true });
  Reflect.set(
    error,
    "stack",
    stack?.replace(message, () => value),
  );
  return error;
}
