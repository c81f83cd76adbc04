/** `quorate sim` runs a range of seeds or replays a schedule (the saved faults and operations of a run). */

import type * as Sim from "@quorate/sim/internal";
import { exitCodes } from "../errors.ts";
import type { ParsedOptions } from "../optionTable.ts";
import { readOptionFile, requireWritableFile } from "../optionValues.ts";
import { showStatus } from "../terminal.ts";
import { asField } from "../textTable.ts";
import { requireBuiltInOperations, type SimOptions, simOptions } from "./options.ts";
import { listLines, reportFailure, SimTally, storyLines, writeTimeline } from "./report.ts";
import { runSeeds } from "./seedPool.ts";
import { runSeed, type SeedFailure, type SeedOutcome, type SeedTask } from "./seedRun.ts";

export async function runSim(_: unknown, options: ParsedOptions): Promise<number> {
  const sim = await import("@quorate/sim/internal");
  if (options.list) {
    print(listLines(sim, options.json === true, options.probes === true));
    return exitCodes.done;
  }
  const settings = simOptions(options, sim.profileNames);
  const tasks = tasksOf(sim, settings);
  const [only, ...more] = tasks;
  const tally = new SimTally(() => performance.now());
  const isPassed =
    only !== undefined && more.length === 0
      ? await runOne(only, settings, tally)
      : await runRange(sim, tasks, settings, tally);
  print(settings.json ? [JSON.stringify(tally.summary(settings.probes))] : tally.lines(settings.probes));
  if (isPassed && more.length > 0 && options.seed === undefined && !settings.json) {
    print(["To search longer, add a larger range, such as --seed 1..100."]);
  }
  return isPassed ? exitCodes.done : exitCodes.failed;
}

function tasksOf(sim: typeof Sim, settings: SimOptions): readonly SeedTask[] {
  const { from, to, nodes, layer, durationMs, profile, partition, replay } = settings;
  if (replay !== undefined) {
    const schedule = sim.readSchedule(readOptionFile(replay, "--replay"), replay);
    requireBuiltInOperations(schedule, replay);
    return [{ schedule }];
  }
  const seeds = Array.from({ length: to - from + 1 }, (_, at) => from + at);
  if (partition === undefined) return seeds.map((seed) => ({ seed, nodes, layer, durationMs, profile }));
  const schedule = sim.partitionSchedule(from, partition, durationMs);
  return seeds.map((seed) => ({ schedule: { ...schedule, seed } }));
}

async function runOne(task: SeedTask, settings: SimOptions, tally: SimTally): Promise<boolean> {
  const { html, json, trace } = settings;
  if (html !== undefined) requireWritableFile(html, "--html");
  const tracing = trace ? { keptLines: 0, onLine: (line: string) => print([line]) } : {};
  const outcome = await runSeed({ ...task, ...tracing });
  const { failure } = outcome;
  tally.add(outcome);
  if (json) print([JSON.stringify(outcomeAsJson(outcome))]);
  else if (!trace) print(storyLines(outcome));
  const saved = failure && (await reportFailure(failure, settings));
  if (html !== undefined) {
    // After a violation, the timeline shows the saved schedule, which may be minimized.
    await writeTimeline(saved ? { schedule: saved } : task, html);
    // With --json, standard output has only JSON.
    (json ? process.stderr : process.stdout).write(`Wrote the timeline to ${asField(html)}\n`);
  }
  return failure === undefined;
}

async function runRange(
  sim: typeof Sim,
  tasks: readonly SeedTask[],
  settings: SimOptions,
  tally: SimTally,
): Promise<boolean> {
  const { json, layer, nodes, profile } = settings;
  let failure: SeedFailure | undefined;
  await runSeeds(tasks, (outcome) => {
    tally.add(outcome);
    failure = outcome.failure;
    if (json) print([JSON.stringify(outcomeAsJson(outcome))]);
    else showStatus(tally.progress(tasks.length));
  });
  if (!json) showStatus("");
  if (failure !== undefined) {
    await reportFailure(failure, settings);
    return false;
  }
  const missing = tally.missing(sim.requiredProbesFor({ seeds: tasks.length, profile, layer, nodes }));
  if (missing.length > 0) {
    process.stderr.write(`quorate: No seed reached these required probes: ${missing.join(", ")}\n`);
  }
  return missing.length === 0;
}

function print(lines: readonly string[]): void {
  process.stdout.write(`${lines.join("\n")}\n`);
}

function outcomeAsJson({ seed, events, traceHash, failure }: SeedOutcome): object {
  return { seed, events, traceHash, violation: failure?.violation ?? null };
}
