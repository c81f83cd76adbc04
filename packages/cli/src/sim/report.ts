import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import type { ReplayOptions, Schedule, SimulationOptions } from "@quorate/sim";
import type * as Sim from "@quorate/sim/internal";
import { textTable } from "../textTable.ts";
import type { SimOptions } from "./options.ts";
import type { SeedFailure, SeedOutcome } from "./seedRun.ts";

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
  const { firstViolation, minimize, readSchedule } = await import("@quorate/sim");
  const { sizeOf } = await import("@quorate/sim/internal");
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

/** Formats a violation as text. With `--json`, the violation also appears in the seed's JSON line. */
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

/** The last line of the output with `--json`. */
export interface SimSummary {
  readonly seeds: number;
  readonly events: number;
  readonly eventsPerS: number;
  readonly violations: number;
  /** The number of seeds that were checked for linearizability. */
  readonly checkedHistories: number;
  /** The number of seeds that reached each probe. */
  readonly probes: Readonly<Record<string, number>>;
  /** If one seed ran, its trace hash. If several seeds ran, a hash of all their trace hashes in seed order. */
  readonly traceHash: string;
}

export class SimTally {
  private seeds = 0;
  private events = 0;
  private violations = 0;
  private checkedHistories = 0;
  private readonly probes = new Map<string, number>();
  private readonly hashes = createHash("sha256");
  private lastHash = "";
  private readonly nowMs: () => number;
  private readonly beganMs: number;

  constructor(nowMs: () => number) {
    this.nowMs = nowMs;
    this.beganMs = nowMs();
  }

  add(outcome: SeedOutcome): void {
    this.seeds += 1;
    this.events += outcome.events;
    if (outcome.failure !== undefined) this.violations += 1;
    if (outcome.checkedOperations > 0) this.checkedHistories += 1;
    for (const probe of outcome.probes) this.probes.set(probe, (this.probes.get(probe) ?? 0) + 1);
    this.hashes.update(outcome.traceHash);
    this.lastHash = outcome.traceHash;
  }

  summary(): SimSummary {
    const hash = this.seeds === 1 ? this.lastHash : this.hashes.copy().digest("hex").slice(0, 16);
    return {
      seeds: this.seeds,
      events: this.events,
      eventsPerS: Math.round(this.events / this.seconds()),
      violations: this.violations,
      checkedHistories: this.checkedHistories,
      probes: Object.fromEntries([...this.probes].sort(([one], [other]) => (one < other ? -1 : 1))),
      traceHash: hash,
    };
  }

  progress(all: number): string {
    const { seeds, eventsPerS, probes } = this.summary();
    const perS = (seeds / this.seconds()).toFixed(1);
    return `${seeds} of ${all} seeds, ${perS} seeds/s, ${eventsPerS} events/s, ${Object.keys(probes).length} probes`;
  }

  lines(): readonly string[] {
    const { seeds, events, eventsPerS, violations, checkedHistories, probes, traceHash } = this.summary();
    const verdict = violations === 0 ? "no violation" : "a violation";
    return [
      `${seeds} seed${seeds === 1 ? "" : "s"}, ${events} events, ${eventsPerS} events/s: ${verdict}`,
      `client histories checked for linearizability (store layer only): ${checkedHistories}`,
      `seeds per probe: ${Object.entries(probes)
        .map(([probe, count]) => `${probe} ${count}`)
        .join(", ")}`,
      `trace hash ${traceHash}`,
    ];
  }

  /** Returns the required probes that no seed reached. */
  missing(required: readonly string[]): readonly string[] {
    return required.filter((probe) => !this.probes.has(probe));
  }

  private seconds(): number {
    return Math.max(0.001, (this.nowMs() - this.beganMs) / 1_000);
  }
}

type Catalogue = Pick<
  typeof Sim,
  "namedProfiles" | "faultKinds" | "replacementKinds" | "invariants" | "requiredProbes" | "minSeedsForProbes"
>;

export function listLines(sim: Catalogue, asJson: boolean): readonly string[] {
  const faultKinds = { ...sim.faultKinds, ...sim.replacementKinds };
  const { invariants, requiredProbes, minSeedsForProbes } = sim;
  const profiles = Object.fromEntries(
    Object.entries(sim.namedProfiles).map(([name, { about }]) => [name, about]),
  );
  if (asJson) return [JSON.stringify({ profiles, faults: faultKinds, invariants, requiredProbes })];
  return [
    ...textTable(["PROFILE", ""], Object.entries(profiles)),
    "",
    ...textTable(["FAULT", ""], Object.entries(faultKinds)),
    "",
    ...textTable(["INVARIANT", ""], Object.entries(invariants)),
    ...Object.entries(requiredProbes).flatMap(([profile, probes]) => [
      "",
      `PROBES required for profile ${profile} (store layer, at least ${minSeedsForProbes} seeds and 5 nodes)`,
      ...probes,
    ]),
  ];
}

/** Repeats the run with a recorder and writes an HTML timeline. Recording does not affect the run. */
export async function writeTimeline(run: SimulationOptions | ReplayOptions, file: string): Promise<void> {
  const { RunRecorder, renderPage, simulate } = await import("@quorate/sim");
  const recorder = new RunRecorder();
  await simulate({ ...run, recorder });
  writeFileSync(file, renderPage(recorder.recording()));
}
