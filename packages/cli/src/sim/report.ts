import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import type * as Sim from "@quorate/sim/internal";
import type { ReplayOptions, Schedule, SimulationOptions } from "@quorate/sim/internal";
import { showStatus } from "../terminal.ts";
import { textTable } from "../textTable.ts";
import type { SimOptions } from "./options.ts";
import type { SeedFailure, SeedOutcome } from "./seedRun.ts";

const shownLines = 40;

/** Prints the violation and saves its schedule, minimized if requested. Returns the saved schedule. */
export async function reportFailure(failure: SeedFailure, settings: SimOptions): Promise<Schedule> {
  const { readSchedule, writeSchedule } = await import("@quorate/sim/internal");
  const found = readSchedule(failure.schedule);
  const file = `quorate-sim-${found.seed}${settings.minimize ? "-minimal" : ""}.json`;
  // Print first, so that a failed write or an interrupted minimization does not lose the violation.
  process.stderr.write(`${failureLines(failure, settings, found.seed, file).join("\n")}\n`);
  const schedule = settings.minimize ? await minimizeFailure(failure) : found;
  writeFileSync(file, writeSchedule(schedule));
  return schedule;
}

async function minimizeFailure(failure: SeedFailure): Promise<Schedule> {
  const { minimize, readSchedule, sizeOf } = await import("@quorate/sim/internal");
  const schedule = readSchedule(failure.schedule);
  const small = await minimize(schedule, undefined, {
    onStep: (step, runs) => showStatus(`minimizing: ${sizeOf(step)} events after ${runs} runs`),
  });
  showStatus("");
  return small?.schedule ?? schedule;
}

/** Formats a violation as text. With `--json`, the violation also appears in the seed's JSON line. */
export function failureLines(
  { violation, lastLines }: SeedFailure,
  settings: SimOptions,
  seed: number,
  file: string,
): readonly string[] {
  const { nodes, profile, layer, durationMs } = settings;
  const again = `quorate sim --seed ${seed} --nodes ${nodes} --profile ${profile} --layer ${layer} --time ${durationMs}ms`;
  return [
    ...lastLines.slice(-shownLines),
    "",
    `seed ${seed} violates "${violation.invariant}" at ${violation.atMs} ms: ${violation.message}`,
    ...((settings.replay ?? settings.partition) ? [] : [`Rerun the seed: ${again}`]),
    `Print the full trace: quorate sim --replay ${file} --trace`,
    ...(settings.minimize ? [] : [`Shrink the schedule: quorate sim --replay ${file} --minimize`]),
  ];
}

/** Formats a story as a table, with a column for the clients of each node that has any, and one for the others. */
export function storyLines({
  story,
  virtualMs,
}: Pick<SeedOutcome, "story" | "virtualMs">): readonly string[] {
  const clients = [...new Set(story.flatMap(({ calls }) => Object.keys(calls)))].sort();
  const rows = story.map(({ atMs, calls, text }) => [
    (atMs / 1_000).toFixed(2),
    ...clients.map((client) => (calls[client] ? `${calls[client].succeeded}/${calls[client].ended}` : "")),
    text,
  ]);
  return [
    ...textTable(["TIME", ...clients, "EVENT"], rows),
    "",
    "TIME is in virtual seconds. 3/5 means that 5 reads and writes ended before the next line, and 3 succeeded.",
    ...(clients.includes("n1") ? ["A node's column is for the client inside that node."] : []),
    ...(clients.includes("remote")
      ? ["Remote clients can use any node, and make some calls fail on purpose."]
      : []),
    ...(story.some(({ text }) => text.includes("acquires"))
      ? ["l1, l2, … are clients that compete for leases. Their releases are omitted."]
      : []),
    ...(virtualMs > (story.at(-1)?.atMs ?? 0)
      ? [`The later phases end at ${(virtualMs / 1_000).toFixed(2)}. The page of --html FILE tells them too.`]
      : []),
  ];
}

type Counts = Record<string, number>;

const counted = ["faults", "operations", "invariants", "probes"] as const;

/** The last line of the output with `--json`. */
export interface SimSummary {
  readonly seeds: number;
  readonly events: number;
  readonly eventsPerS: number;
  readonly violations: number;
  readonly faults: Counts;
  readonly operations: Counts;
  /** The number of seeds that checked each group of invariants. */
  readonly invariants: Counts;
  /** The number of seeds that reached each probe. Present only with `--probes`. */
  readonly probes?: Counts;
  /** If one seed ran, its trace hash. If several seeds ran, a hash of all their trace hashes in seed order. */
  readonly traceHash: string;
}

export class SimTally {
  #seeds = 0;
  #events = 0;
  #violations = 0;
  #outages = 0;
  #longestOutageMs = 0;
  readonly #counts: Record<(typeof counted)[number], Counts> = {
    faults: {},
    operations: {},
    invariants: {},
    probes: {},
  };
  readonly #hashes = createHash("sha256");
  #lastHash = "";
  readonly #nowMs: () => number;
  readonly #beganMs: number;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
    this.#beganMs = nowMs();
  }

  add(outcome: SeedOutcome): void {
    this.#seeds += 1;
    this.#events += outcome.events;
    if (outcome.failure !== undefined) this.#violations += 1;
    if (outcome.outageMs > 0) this.#outages += 1;
    this.#longestOutageMs = Math.max(this.#longestOutageMs, outcome.outageMs);
    for (const list of counted) {
      for (const name of outcome[list]) this.#counts[list][name] = (this.#counts[list][name] ?? 0) + 1;
    }
    this.#hashes.update(outcome.traceHash);
    this.#lastHash = outcome.traceHash;
  }

  summary(withProbes: boolean = false): SimSummary {
    const { probes, ...counts } = this.#counts;
    const hash = this.#seeds === 1 ? this.#lastHash : this.#hashes.copy().digest("hex").slice(0, 16);
    return {
      seeds: this.#seeds,
      events: this.#events,
      eventsPerS: Math.round(this.#events / this.#seconds()),
      violations: this.#violations,
      ...counts,
      ...(withProbes && { probes }),
      traceHash: hash,
    };
  }

  progress(all: number): string {
    const { seeds, eventsPerS } = this.summary();
    const perS = (seeds / this.#seconds()).toFixed(1);
    return `${seeds} of ${all} seeds, ${perS} seeds/s, ${eventsPerS} events/s`;
  }

  lines(withProbes: boolean = false): readonly string[] {
    const { seeds, events, eventsPerS, violations, invariants, traceHash } = this.summary();
    const verdict = violations === 0 ? "no violation" : "a violation";
    const outage = `no read or write succeeded for ${seeds === 1 ? "" : "up to "}${this.#longestOutageMs} ms`;
    return [
      ...(withProbes ? [...textTable(["PROBE", "SEEDS"], rowsOf(this.#counts.probes).sort()), ""] : []),
      // One seed has a story instead of counts.
      ...(seeds === 1 ? [`Checked: ${Object.keys(invariants).join(", ")}`] : [...this.#table(), ""]),
      ...(this.#outages > 0
        ? [
            `Outage${seeds === 1 ? "" : ` in ${this.#outages} of ${seeds} seeds`}: ${outage}. Only the later phases require progress.`,
          ]
        : []),
      `${seeds} seed${seeds === 1 ? "" : "s"}, ${events} events, ${eventsPerS} events/s: ${verdict}`,
      `trace hash ${traceHash}`,
    ];
  }

  #table(): readonly string[] {
    const { faults, operations, invariants } = this.#counts;
    const columns = [faults, operations, invariants].map(rowsOf);
    const length = Math.max(...columns.map((column) => column.length));
    const rows = Array.from({ length }, (_, at) =>
      columns.flatMap((column, place) => {
        const [name = at === 0 ? "none" : "", count = ""] = column[at] ?? [];
        return [place === 0 ? name : `| ${name}`, count];
      }),
    );
    return textTable(["FAULTS", "INJECTED", "| OPERATIONS", "RUN", "| INVARIANTS CHECKED", "SEEDS"], rows);
  }

  /** Returns the required probes that no seed reached. */
  missing(required: readonly string[]): readonly string[] {
    return required.filter((probe) => !(probe in this.#counts.probes));
  }

  #seconds(): number {
    return Math.max(0.001, (this.#nowMs() - this.#beganMs) / 1_000);
  }
}

/** Returns a row for each name, with the highest count first. */
function rowsOf(counts: Counts): string[][] {
  return Object.entries(counts)
    .sort(([, one], [, other]) => other - one)
    .map((row) => row.map(String));
}

type Catalogue = Pick<
  typeof Sim,
  "namedProfiles" | "faultKinds" | "replacementKinds" | "invariants" | "requiredProbes" | "minSeedsForProbes"
>;

export function listLines(sim: Catalogue, asJson: boolean, withProbes: boolean): readonly string[] {
  const faultKinds = { ...sim.faultKinds, ...sim.replacementKinds };
  const { invariants, minSeedsForProbes } = sim;
  const requiredProbes = withProbes ? sim.requiredProbes : undefined;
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
    ...Object.entries(requiredProbes ?? {}).flatMap(([profile, probes]) => [
      "",
      `PROBES required for profile ${profile} (store layer, at least ${minSeedsForProbes} seeds and 5 nodes)`,
      ...probes,
    ]),
  ];
}

/** Repeats the run with a recorder and writes an HTML timeline. Recording does not affect the run. */
export async function writeTimeline(run: SimulationOptions | ReplayOptions, file: string): Promise<void> {
  const { Recorder, renderPage, simulate } = await import("@quorate/sim/internal");
  const recorder = new Recorder();
  await simulate({ ...run, recorder });
  writeFileSync(file, renderPage(recorder.recording()));
}
