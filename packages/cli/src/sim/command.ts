/** `quorate sim` runs a range of seeds or replays a schedule (the saved faults and operations of a run). */
import type { ReplayOptions, SimulationOptions } from "@quorate/sim/internal";
import { exitCodes } from "../errors.ts";
import { readOptionFile } from "../optionValues.ts";
import type { ParsedOptions } from "../program.ts";
import { requireBuiltInOperations, type SimOptions, simOptions } from "./options.ts";
import { listLines, reportFailure, SimTally, writeTimeline } from "./report.ts";
import { runSeeds } from "./seedPool.ts";
import { runSeed, type SeedFailure, type SeedOutcome, type SeedTask } from "./seedRun.ts";

export async function runSim(options: ParsedOptions): Promise<number> {
  const sim = await import("@quorate/sim/internal");
  if (options.list) {
    process.stdout.write(`${listLines(sim, options.json === true, options.probes === true).join("\n")}\n`);
    return exitCodes.done;
  }
  const settings = simOptions(options, sim.profileNames);
  return settings.replay === undefined ? runRange(settings) : replay(settings, settings.replay);
}

async function runRange(settings: SimOptions): Promise<number> {
  const { requiredProbesFor } = await import("@quorate/sim/internal");
  const { from, to, nodes, layer, durationMs, profile } = settings;
  const tasks = Array.from(
    { length: to - from + 1 },
    (_, at): SeedTask => ({ seed: from + at, nodes, layer, durationMs, profile }),
  );
  const tally = new SimTally(() => performance.now());
  const showsProgress = process.stderr.isTTY && !settings.json;
  let failure: SeedFailure | undefined;
  const report = (outcome: SeedOutcome): void => {
    tally.add(outcome);
    failure = outcome.failure;
    if (settings.json) process.stdout.write(`${JSON.stringify(outcomeAsJson(outcome))}\n`);
    if (showsProgress) process.stderr.write(`\r\u001b[K${tally.progress(tasks.length)}`);
  };
  const [only, ...more] = tasks;
  if (only !== undefined && more.length === 0) report(await runSeed(only));
  else await runSeeds(tasks, report);
  if (showsProgress) process.stderr.write("\r\u001b[K");
  if (only !== undefined) await show(failure, only, settings);
  const required = requiredProbesFor({ seeds: tasks.length, profile, layer, nodes });
  const missing = failure === undefined ? tally.missing(required) : [];
  if (missing.length > 0) {
    process.stderr.write(`quorate: No seed reached these required probes: ${missing.join(", ")}\n`);
  }
  conclude(tally, settings);
  return failure === undefined && missing.length === 0 ? exitCodes.done : exitCodes.failed;
}

async function replay(settings: SimOptions, file: string): Promise<number> {
  const { readSchedule } = await import("@quorate/sim/internal");
  const schedule = readSchedule(readOptionFile(file, "--replay"), file);
  requireBuiltInOperations(schedule, file);
  const onLine = (line: string): void => {
    process.stdout.write(`${line}\n`);
  };
  const tally = new SimTally(() => performance.now());
  const outcome = await runSeed({ schedule, keptLines: 0, ...(settings.json ? {} : { onLine }) });
  const { failure } = outcome;
  tally.add(outcome);
  await show(failure, { schedule }, settings);
  conclude(tally, settings);
  return failure === undefined ? exitCodes.done : exitCodes.failed;
}

/** Reports any violation and writes the HTML timeline. After a violation, the timeline shows the saved schedule. */
async function show(
  failure: SeedFailure | undefined,
  run: SimulationOptions | ReplayOptions,
  settings: SimOptions,
): Promise<void> {
  const written = failure === undefined ? undefined : await reportFailure(failure, settings);
  if (settings.html !== undefined) {
    await writeTimeline(written === undefined ? run : { schedule: written }, settings.html);
  }
}

function conclude(tally: SimTally, { json, probes }: SimOptions): void {
  const lines = json ? [JSON.stringify(tally.summary(probes))] : tally.lines(probes);
  process.stdout.write(`${lines.join("\n")}\n`);
}

function outcomeAsJson({ seed, events, traceHash, failure }: SeedOutcome): object {
  return { seed, events, traceHash, violation: failure?.violation ?? null };
}
