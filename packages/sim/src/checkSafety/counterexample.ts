import { stripVTControlCharacters } from "node:util";
import { brandErrorClass, escapeControls, escapeLines, QuorateError } from "@quorate/base";
import {
  describeFault,
  healthyLink,
  type Schedule,
  sizeOf,
  type Violation,
  type WorkloadEvent,
} from "@quorate/sim-cluster";
import { counted } from "../story/story.ts";
import { type AppliedEntry, formatCommand, formatValue } from "./instances.ts";

/** The smallest failing case that was found. */
export interface Counterexample {
  /** The faults and commands up to the violation. */
  readonly schedule: Schedule;
  readonly violation: Violation;
  /** The commands in the order of the log, which can differ from the order in which they were sent. */
  readonly applied: readonly AppliedEntry[];
  /** The snapshots that nodes began to restore. */
  readonly restores: readonly Omit<AppliedEntry, "command">[];
  /** The commands that clients sent again. */
  readonly retries: readonly WorkloadEvent[];
  /** The seed of the search. To replay the case, call `checkSafety({ ...options, seed, path })`. */
  readonly seed: number;
  /** Identifies the case among those that `seed` generates. */
  readonly path: string;
  /** True if the case was replayed from a given path. */
  readonly isReplay: boolean;
  /** The number of runs until the first failure. */
  readonly runs: number;
  /** The number of smaller cases that were tried, with or without a cluster. */
  readonly attempts: number;
  /** False if `maxAttempts` or the signal stopped the shrinking early. */
  readonly isSmallest: boolean;
  /** False if the same case passed when it was run again. */
  readonly isRepeatable: boolean;
}

/** Thrown by `checkSafety` with the code `INVARIANT_VIOLATED`. The message describes the counterexample. */
export class CounterexampleError extends QuorateError {
  static {
    brandErrorClass(CounterexampleError, "CounterexampleError");
  }

  declare readonly counterexample: Counterexample;

  constructor(counterexample: Counterexample) {
    const { cause } = counterexample.violation;
    super("INVARIANT_VIOLATED", formatCounterexample(counterexample), cause === undefined ? {} : { cause });
    this.name = "CounterexampleError";
    // If it were enumerable, Node.js would print a screen of it below the message.
    Object.defineProperty(this, "counterexample", { value: counterexample });
  }

  /**
   * The failing schedule. Pass it to `simulate({ schedule, machine })` to get a full trace, or to `writeSchedule` to
   * convert it to JSON.
   */
  get schedule(): Schedule {
    return this.counterexample.schedule;
  }

  get violation(): Violation {
    return this.counterexample.violation;
  }
}

function formatCounterexample(counterexample: Counterexample): string {
  const { isRepeatable, path, schedule, seed, violation } = counterexample;
  return [
    // The message of a failed assertion may have colours.
    escapeLines(`"${violation.invariant}" is violated: ${stripVTControlCharacters(violation.message)}`),
    "",
    `${originOf(counterexample)}: ${counted(schedule.nodes, "node")}, ${counted(sizeOf(schedule), "event")}`,
    ...eventLines(counterexample),
    line(violation.atMs, "the violation"),
    ...linkLines(schedule),
    "",
    ...(isRepeatable ? [] : [unrepeatable, ""]),
    "To replay this case:",
    `  await checkSafety({ ...options, seed: ${seed}, path: ${JSON.stringify(path)} });`,
    "To print its trace:",
    "  await simulate({ schedule: error.schedule, machine: options, onLine: console.log });",
  ].join("\n");
}

function originOf({ attempts, isReplay, isSmallest, runs }: Counterexample): string {
  if (isReplay) return "Replayed case";
  const which = isSmallest ? "The smallest case found" : "Failing case, possibly not the smallest";
  return `${which} (run ${runs}, ${attempts} shrink attempts)`;
}

const unrepeatable =
  "The same case passed when it was run again: the machine shares state between runs, or does not await its I/O. " +
  "Keep persistent state in `disk` or `directory`, which are reset for each run.";

/** Lists the events in time order. A command appears when it is first applied, or else when it is sent. */
function eventLines({ applied, restores, retries, schedule, violation }: Counterexample): readonly string[] {
  const { faults, operations = [] } = schedule;
  const unmatched = applied.map(({ command }) => formatCommand(command));
  const events = [
    ...faults.map(({ atMs, fault }) => ({ atMs, message: describeFault(fault) })),
    ...operations.flatMap(({ atMs, operation }) => {
      if (operation.kind !== "command") return { atMs, message: formatValue(operation) };
      const text = formatCommand(operation.command);
      const at = unmatched.indexOf(text);
      if (at < 0) return { atMs, message: `client ${operation.client} sends ${text}, which is not applied` };
      unmatched.splice(at, 1);
      return [];
    }),
    ...retries,
    ...applied.map(({ atMs, command, index, node }) => ({
      atMs,
      message: `${node} applies ${formatCommand(command)} as entry ${index}`,
    })),
    ...restores.map(({ atMs, index, node }) => ({
      atMs,
      message: `${node} restores the snapshot of entry ${index}`,
    })),
  ];
  return events
    .filter(({ atMs }) => atMs <= violation.atMs)
    .sort((one, other) => one.atMs - other.atMs)
    .map(({ atMs, message }) => line(atMs, message));
}

function linkLines({ profile, seed }: Schedule): readonly string[] {
  const { link } = profile;
  const rough = Object.entries(link ?? healthyLink).filter(
    ([name, value]) => value !== healthyLink[name as keyof typeof healthyLink],
  );
  const text = rough.map(([name, value]) => `${name} ${value}`).join(", ");
  return [
    `Other details, such as frame delays, come from seed ${seed}${text === "" ? "" : ` on a network with ${text}`}.`,
  ];
}

function line(atMs: number, what: string): string {
  return `${atMs.toFixed(0).padStart(8)} ms  ${escapeControls(what)}`;
}
