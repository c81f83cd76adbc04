/**
 * Shrinks a failing schedule to a smaller one that violates the same invariant.
 *
 * Events after the violation are dropped. Each round first tries to remove all faults of one kind, and to make the
 * network links healthy. The round then tries to remove individual faults and operations (by delta debugging). Finally,
 * it tries fewer nodes and simpler faults. Rounds repeat until nothing changes or a limit is reached.
 */

import { isDeepStrictEqual } from "node:util";
import { requireFunction } from "@quorate/base";
import { abortSignal, callback, number, optionSet, parseOptions } from "@quorate/base/options";
import type { Violation } from "../invariants/history.ts";
import type { InvariantName } from "../invariants/names.ts";
import { requireSchedule } from "../schedule/json.ts";
import { type Schedule, sizeOf } from "../schedule/schedule.ts";
import { simulate } from "../simulate.ts";
import {
  cutAfter,
  simplerProfiles,
  withFewerNodes,
  withLastOperations,
  withoutKind,
  withPlainCrash,
  withShorterFaults,
} from "./shrink.ts";

/** Runs a schedule and returns its first violation, if any. */
export type Fails = (schedule: Schedule) => Promise<Violation | undefined>;

export interface MinimizeOptions {
  /** The maximum number of runs. Default: 1,000. */
  readonly maxRuns?: number;
  /**
   * The time limit for shrinking, in milliseconds of real time. A run in progress at the limit is allowed to finish.
   * Default: 120,000.
   */
  readonly maxMs?: number;
  /** The maximum number of seeds tried for one large reduction. Default: 16. */
  readonly maxSeeds?: number;
  readonly signal?: AbortSignal | undefined;
  /** Called after each successful reduction. */
  readonly onStep?: (schedule: Schedule, runs: number) => void;
}

const minimizeOptions = optionSet<MinimizeOptions>({
  maxRuns: number(0),
  maxMs: number(0),
  maxSeeds: number(0),
  signal: abortSignal,
  onStep: callback,
});

export interface Minimized {
  readonly schedule: Schedule;
  /** A violation of the same invariant as in the original schedule. */
  readonly violation: Violation;
  readonly runs: number;
  /** False if a limit or the signal stopped the search early. */
  readonly isComplete: boolean;
}

/**
 * Shrinks a failing schedule. Returns undefined if the schedule passes. If `options.signal` is aborted, returns the
 * smallest failing schedule found so far.
 */
export async function minimize(
  schedule: Schedule,
  fails: Fails = async (candidate) => (await simulate({ schedule: candidate, keptLines: 1 })).violations[0],
  options: MinimizeOptions = {},
): Promise<Minimized | undefined> {
  requireSchedule(schedule);
  requireFunction(fails, "fails");
  parseOptions(minimizeOptions, options, "minimize()");
  const violation = await fails(schedule);
  if (violation === undefined) return undefined;
  const search = new Search(schedule, violation, fails, options);
  await search.run();
  return search.result();
}

const rounds = 4;
/**
 * Any change to a schedule alters all later random choices, so a reduced schedule may pass by chance. Large reductions
 * are therefore tried with up to this many seeds.
 */
const seedsForLargeStep = 16;
/** The maximum number of seeds with which a small reduction is tried. */
const seedsForSmallStep = 6;
/** A schedule with at most this many operations is cheap to shrink one operation at a time. */
const fewOperations = 12;
/** The runs that `manyOperations` may use, for each seed that a large reduction may use. */
const runsPerSeed = 12;

class Search {
  #best: Schedule;
  #violation: Violation;
  readonly #invariant: InvariantName;
  #runs = 1;
  #stopped = false;
  readonly #fails: Fails;
  readonly #options: MinimizeOptions;
  readonly #maxRuns: number;
  readonly #endsAtMs: number;

  constructor(schedule: Schedule, violation: Violation, fails: Fails, options: MinimizeOptions) {
    this.#best = schedule;
    this.#violation = violation;
    this.#invariant = violation.invariant;
    this.#fails = fails;
    this.#options = options;
    this.#maxRuns = options.maxRuns ?? 1_000;
    this.#endsAtMs = performance.now() + (options.maxMs ?? 120_000);
  }

  result(): Minimized {
    return {
      schedule: this.#best,
      violation: this.#violation,
      runs: this.#runs,
      isComplete: !this.#stopped,
    };
  }

  async run(): Promise<void> {
    for (let round = 0; round < rounds && !this.#isExhausted(); round += 1) {
      const before = this.#best;
      await this.#attempt(cutAfter(this.#best, this.#violation));
      await this.#classes();
      await this.#list("faults");
      await this.#list("randomFaults");
      await this.#manyOperations();
      await this.#list("operations");
      await this.#nodes();
      await this.#times();
      if (isDeepStrictEqual(this.#best, before) && !this.#isExhausted()) return;
    }
    // The search reached a limit while the schedule could still shrink.
    this.#stopped = true;
  }

  #isExhausted(): boolean {
    return (
      this.#runs >= this.#maxRuns ||
      performance.now() >= this.#endsAtMs ||
      this.#options.signal?.aborted === true
    );
  }

  /** Keeps the candidate if it violates the same invariant. */
  async #attempt(candidate: Schedule, seeds: number = 1): Promise<boolean> {
    const most = Math.min(seeds, this.#options.maxSeeds ?? seedsForLargeStep);
    for (let other = 0; other < most; other += 1) {
      const seed = (candidate.seed + other) >>> 0;
      if (await this.#attemptOnce({ ...candidate, seed })) return true;
    }
    return false;
  }

  async #attemptOnce(candidate: Schedule): Promise<boolean> {
    if (this.#isExhausted()) {
      this.#stopped = true;
      return false;
    }
    this.#runs += 1;
    const violation = await this.#fails(candidate);
    if (violation?.invariant !== this.#invariant) return false;
    this.#best = cutAfter(candidate, violation);
    this.#violation = violation;
    this.#options.onStep?.(this.#best, this.#runs);
    return true;
  }

  async #classes(): Promise<void> {
    if (sizeOf(this.#best) > 0) {
      if (this.#best.faults.length > 0) await this.#attempt({ ...this.#best, faults: [] }, seedsForLargeStep);
      if (this.#best.operations?.length !== 0) {
        await this.#attempt({ ...this.#best, operations: [] }, seedsForLargeStep);
      }
    }
    for (const kind of new Set(this.#best.faults.map(({ fault }) => fault.kind))) {
      await this.#attempt(withoutKind(this.#best, kind));
    }
    for (const simpler of simplerProfiles) {
      const profile = simpler(this.#best.profile);
      if (profile !== this.#best.profile) await this.#attempt({ ...this.#best, profile }, seedsForSmallStep);
    }
  }

  /**
   * If a violation needs a rare order of messages, removing one operation hides it as often as removing most of them.
   * So if no large chunk can be removed, this tries only the last operations, at many different times.
   */
  async #manyOperations(): Promise<void> {
    await this.#list("operations", fewOperations);
    const seeds = Math.min(seedsForLargeStep, this.#options.maxSeeds ?? seedsForLargeStep);
    for (let at = 0; at < seeds * runsPerSeed && !this.#isExhausted(); at += 1) {
      if ((this.#best.operations?.length ?? 0) <= fewOperations) return;
      await this.#attempt(withLastOperations(this.#best, fewOperations - (at % 5), at * 2));
    }
  }

  /** Delta debugging: removes chunks of decreasing size. */
  async #list(name: "faults" | "randomFaults" | "operations", minSize: number = 1): Promise<void> {
    let size = Math.ceil((this.#best[name]?.length ?? 0) / 2);
    while (size >= minSize && !this.#isExhausted()) {
      let from = 0;
      while (from < (this.#best[name]?.length ?? 0) && !this.#isExhausted()) {
        const rest = this.#best[name]?.toSpliced(from, size);
        const seeds = size > 1 ? seedsForSmallStep : 1;
        if (!(await this.#attempt({ ...this.#best, [name]: rest }, seeds))) from += size;
      }
      if (size === 1) return;
      size = Math.ceil(size / 2);
    }
  }

  async #nodes(): Promise<void> {
    for (let nodes = 1; nodes < this.#best.nodes; nodes += 1) {
      if (await this.#attempt(withFewerNodes(this.#best, nodes), seedsForSmallStep)) return;
    }
  }

  async #times(): Promise<void> {
    for (let at = 0; at < this.#best.faults.length; at += 1) {
      const plain = withPlainCrash(this.#best, at);
      if (plain !== undefined) await this.#attempt(plain);
      while ((this.#best.faults[at]?.fault.forMs ?? 0) >= 2) {
        if (!(await this.#attempt(withShorterFaults(this.#best, at)))) break;
      }
    }
  }
}
