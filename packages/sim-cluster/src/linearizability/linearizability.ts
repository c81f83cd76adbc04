/**
 * Checks whether a history has a legal sequential order that respects real time.
 *
 * Each object has its own search. The searches take turns, and the length of a turn doubles in each round. The check
 * ends as soon as one search finds that its object has no legal order. A slow search for one object therefore cannot
 * hide a violation in another object (Horn and Kroening, Faster Linearizability Checking via P-Compositionality, 2015).
 */

import { QuorateError } from "@quorate/base";
import { number, optionSet, parseOptions } from "@quorate/base/options";
import { MemoryBudget } from "./cache.ts";
import { type Model, requireModel } from "./model.ts";
import { type Operation, requireOperations } from "./operation.ts";
import { type PreparedPart, prepare } from "./preparedHistory.ts";
import { Search, type SearchState } from "./search.ts";
import { type CheckEffort, explain, type IllegalVerdict, type LegalOrder, type Verdict } from "./verdict.ts";

export interface CheckOptions {
  /** Memory limit for cached configurations and states. Peak usage can be 50% higher. Default: 256 MiB. */
  readonly maxMemoryBytes?: number;
  /**
   * Maximum number of attempts to add an operation to the order. Default: 50 million, which takes about ten seconds.
   */
  readonly maxSteps?: number;
}

const checkOptions = optionSet<CheckOptions>({ maxMemoryBytes: number(0), maxSteps: number(0) });
const defaultMemoryBytes = 256 * 1024 * 1024;
const defaultSteps = 50_000_000;
const firstTurnSteps = 2_000;

/**
 * Checks whether `operations`, listed in any order, are linearizable with respect to `model`. If the search
 * reaches a limit, the verdict is `unknown`, which is not a pass.
 */
export function checkLinearizability<S, I, O>(
  model: Model<S, I, O>,
  operations: readonly Operation<I, O>[],
  options: CheckOptions = {},
): Verdict<S, I, O> {
  const { maxMemoryBytes = defaultMemoryBytes, maxSteps = defaultSteps } = parseOptions(
    checkOptions,
    options,
    "this call",
  );
  requireModel(model);
  requireOperations(operations);
  const budget = new MemoryBudget(maxMemoryBytes);
  const parts = prepare(model, operations);
  const orders: LegalOrder<I, O>[] = [];
  const undecided: string[] = [];
  let steps = 0;
  const effort = (): CheckEffort => ({
    operations: operations.length,
    parts: parts.length,
    steps,
    peakMemoryBytes: budget.peakBytes,
  });

  const turn = (search: Search<S, I, O>, length: number): SearchState => {
    const { state, taken } = search.run(Math.min(length, maxSteps - steps));
    steps += taken;
    if (state === "linearizable") orders.push(legalOrder(search.part, search.order));
    if (state === "out of memory") undecided.push(search.part.name);
    return state;
  };

  let running: Iterable<Search<S, I, O>> = searches(model, parts, budget);
  for (let length = firstTurnSteps; ; length *= 2) {
    const still: Search<S, I, O>[] = [];
    for (const search of running) {
      const state = turn(search, length);
      if (state === "running") still.push(search);
      else if (state === "illegal") return { ...illegal(search), effort: effort() };
      else search.release();
    }
    if (still.length === 0) break;
    if (steps >= maxSteps) {
      const objects = [...undecided, ...still.map((search) => search.part.name)];
      return { kind: "unknown", reason: "steps", objects, effort: effort() };
    }
    running = still;
  }
  if (undecided.length > 0) {
    return { kind: "unknown", reason: "memory", objects: undecided, effort: effort() };
  }
  return { kind: "linearizable", orders, effort: effort() };
}

/** Throws `INVARIANT_VIOLATED` if the history is not linearizable, or `TOO_LARGE` if the search reaches a limit. */
export function assertLinearizable<S, I, O>(
  model: Model<S, I, O>,
  operations: readonly Operation<I, O>[],
  options: CheckOptions = {},
): void {
  const verdict = checkLinearizability(model, operations, options);
  if (verdict.kind === "linearizable") return;
  const code = verdict.kind === "illegal" ? "INVARIANT_VIOLATED" : "TOO_LARGE";
  throw new QuorateError(code, explain(model, verdict));
}

/**
 * Creates searches lazily to save memory. Most searches finish in their first turn, so only a few exist at the same
 * time.
 */
function* searches<S, I, O>(
  model: Model<S, I, O>,
  parts: readonly PreparedPart<I, O>[],
  budget: MemoryBudget,
): Generator<Search<S, I, O>> {
  for (const part of parts) yield new Search(model, part, budget);
}

function legalOrder<I, O>(part: PreparedPart<I, O>, order: readonly number[]): LegalOrder<I, O> {
  return { object: part.name, operations: pick(part, order) };
}

function illegal<S, I, O>(search: Search<S, I, O>): Omit<IllegalVerdict<S, I, O>, "effort"> {
  const { farthest, part, transitions } = search;
  const placed = new Set(farthest.placed);
  const limit = part.returnPosition[farthest.blocked] as number;
  const candidates = [...part.operations.keys()].filter(
    (operation) => !placed.has(operation) && (part.callPosition[operation] as number) < limit,
  );
  return {
    kind: "illegal",
    longest: legalOrder(part, farthest.placed),
    state: transitions.stateOf(farthest.state),
    candidates: pick(part, candidates),
    blocked: part.operations[farthest.blocked] as Operation<I, O>,
  };
}

function pick<I, O>(part: PreparedPart<I, O>, indexes: readonly number[]): Operation<I, O>[] {
  return indexes.map((index) => part.operations[index] as Operation<I, O>);
}
