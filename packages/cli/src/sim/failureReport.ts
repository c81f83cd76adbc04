import { writeFileSync } from "node:fs";
import type { Schedule } from "@quorate/sim";
import type { SeedFailure } from "./seedRun.ts";
import type { SimOptions } from "./simOptions.ts";

const shownLines = 40;

/** Prints the violation and saves its schedule, minimized if requested. Returns the saved schedule. */
export async function reportFailure(failure: SeedFailure, settings: SimOptions): Promise<Schedule> {
  const { readSchedule, writeSchedule } = await import("@quorate/sim");
  const found = readSchedule(failure.schedule);
  const schedule = settings.minimize ? await minimizeFailure(failure) : found;
  const file = `quorate-sim-${found.seed}${settings.minimize ? "-minimal" : ""}.json`;
  writeFileSync(file, writeSchedule(schedule));
  process.stderr.write(`${failureLines(failure, settings, found.seed, file).join("\n")}\n`);
  return schedule;
}

async function minimizeFailure(failure: SeedFailure): Promise<Schedule> {
  const { firstViolation, minimize, readSchedule, sizeOf } = await import("@quorate/sim");
  const schedule = readSchedule(failure.schedule);
  const small = await minimize(schedule, firstViolation, {
    onStep: (step, runs) => {
      if (process.stderr.isTTY) {
        process.stderr.write(`\r\u001b[Kminimizing: ${sizeOf(step)} events after ${runs} runs`);
      }
    },
  });
  if (process.stderr.isTTY) process.stderr.write("\r\u001b[K");
  return small?.schedule ?? schedule;
}

/** Formats a violation as text. With `--json`, it also appears in the seed's JSON line. */
export function failureLines(
  { violation, lastLines }: SeedFailure,
  settings: SimOptions,
  seed: number,
  file: string,
): readonly string[] {
  const { nodes, profile, layer, durationMs, maxEvents } = settings;
  const events = maxEvents === undefined ? "" : ` --events ${maxEvents}`;
  const again = `quorate sim --seed ${seed} --nodes ${nodes} --profile ${profile} --layer ${layer} --time ${durationMs}ms${events}`;
  return [
    ...lastLines.slice(-shownLines),
    "",
    `seed ${seed} violates "${violation.invariant}" at ${violation.atMs} ms: ${violation.message}`,
    ...(settings.replay === undefined ? [`Rerun the seed: ${again}`] : []),
    `Print the full trace: quorate sim --replay ${file}`,
    ...(settings.minimize ? [] : [`Shrink the schedule: quorate sim --replay ${file} --minimize`]),
  ];
}
