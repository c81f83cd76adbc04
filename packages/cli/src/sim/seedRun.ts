import type {
  ReplayOptions,
  RunSummary,
  SimulationOptions,
  StoryLine,
  Violation,
} from "@quorate/sim/internal";

export type SeedTask = SimulationOptions | ReplayOptions;

/** The result of simulating one seed. It is plain data, so that it can be sent between threads. */
export interface SeedOutcome extends RunSummary {
  readonly seed: number;
  readonly events: number;
  readonly traceHash: string;
  readonly probes: readonly string[];
  /** Empty unless it was requested. */
  readonly story: readonly StoryLine[];
  /** The first violation, with the data that is needed to reproduce it. */
  readonly failure: SeedFailure | undefined;
}

export interface SeedFailure {
  readonly violation: Violation;
  /** The serialized schedule. See `readSchedule`. */
  readonly schedule: string;
  readonly lastLines: readonly string[];
}

export async function runSeed(task: SeedTask, withStory: boolean = false): Promise<SeedOutcome> {
  const { simulate, simulateWithStory, summarize, writeSchedule } = await import("@quorate/sim/internal");
  const result = withStory ? await simulateWithStory(task) : { ...(await simulate(task)), story: [] };
  const violation = result.violations[0];
  return {
    seed: result.seed,
    events: result.events,
    traceHash: result.traceHash,
    probes: [...result.probes.keys()],
    ...summarize(result),
    story: result.story,
    failure:
      violation === undefined
        ? undefined
        : { violation, schedule: writeSchedule(result.schedule), lastLines: result.lastLines },
  };
}
