import type {
  Narrator,
  ReplayOptions,
  RunSummary,
  SimulationOptions,
  Violation,
} from "@quorate/sim/internal";

export type SeedTask = SimulationOptions | ReplayOptions;

/** The result of simulating one seed. It is plain data, so that it can be sent between threads. */
export interface SeedOutcome extends RunSummary {
  readonly seed: number;
  readonly events: number;
  readonly traceHash: string;
  readonly probes: readonly string[];
  readonly virtualMs: number;
  /** The story of the safety phase. */
  readonly story: Narrator["lines"];
  readonly outageMs: number;
  /** The first violation, with the data that is needed to reproduce it. */
  readonly failure: SeedFailure | undefined;
}

export interface SeedFailure {
  readonly violation: Violation;
  /** The serialized schedule. See `readSchedule`. */
  readonly schedule: string;
  readonly lastLines: readonly string[];
}

export async function runSeed(task: SeedTask): Promise<SeedOutcome> {
  const { Recorder, simulate, summarize, writeSchedule } = await import("@quorate/sim/internal");
  // Only the story is needed, and the limit does not apply to it.
  const recorder = new Recorder({ messages: false, maxEvents: 1_000 });
  const result = await simulate({ ...task, recorder });
  const { lines, outageMs } = recorder.narrator as Narrator;
  const violation = result.violations[0];
  return {
    seed: result.seed,
    events: result.events,
    traceHash: result.traceHash,
    probes: [...result.probes.keys()],
    ...summarize(result),
    virtualMs: result.virtualMs,
    story: lines.slice(0, lines.findIndex(({ kind }) => kind === "phase") + 1),
    outageMs,
    failure:
      violation === undefined
        ? undefined
        : { violation, schedule: writeSchedule(result.schedule), lastLines: result.lastLines },
  };
}
