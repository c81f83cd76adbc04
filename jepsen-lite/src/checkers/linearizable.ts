/** Runs the simulator's linearizability checker on a history, and reduces a failure to a short counterexample. */
import {
  type CheckOptions,
  checkLinearizability,
  type IllegalVerdict,
  type Model,
  type Operation as ModelOperation,
  noResponse,
} from "@quorate/sim-cluster/linearizability";
import type { CheckResult } from "../history.ts";
import { groupBy, illegalStep, type Operation, resultOf, step, type Violation } from "./operations.ts";

/** An operation, translated into the input and output of a model. */
export interface Translation<Input, Output> {
  /** Names the object. Objects are independent, so each is checked separately. */
  readonly object: string;
  readonly input: Input;
  /** Undefined if the operation has no result. A failure with a result, such as a rejected write, is checked too. */
  readonly output: Output | undefined;
  readonly text: string;
}

export interface Specification<Value, State, Input, Output> {
  readonly model: Model<State, Input, Output>;
  translate(operation: Operation<Value>): Translation<Input, Output>;
  describe(state: State): string;
}

type Call<I, O> = ModelOperation<I, O> & Translation<I, O> & { readonly source: Operation };

/**
 * Moves all workers to a new key every five seconds. Each unknown outcome can double the search time, so the history of
 * a key must stay short.
 */
export class RotatingKey {
  readonly used: Set<number> = new Set();

  at(time: number): number {
    const key = Math.floor(time / 5_000);
    this.used.add(key);
    return key;
  }
}

/** Checks every object. The result is unknown if the search for one object exceeds `limits`. */
export function checkLinearizable<V, S, I, O>(
  specification: Specification<V, S, I, O>,
  operations: readonly Operation<V>[],
  limits: CheckOptions = {},
): CheckResult {
  const checker = "linearizability";
  const calls = operations.map((source): Call<I, O> => {
    const translation = specification.translate(source);
    const { output } = translation;
    const end: Call<I, O>["end"] =
      output === undefined
        ? { kind: source.type === "fail" ? "failed" : "unknown" }
        : { kind: "ok", output, at: source.end };
    return { ...translation, source, client: source.actor, calledAt: source.start, end };
  });
  let undecided: string | undefined;
  for (const [object, part] of groupBy(calls, (call) => call.object)) {
    const verdict = checkLinearizability(specification.model, part, limits);
    if (verdict.kind === "illegal") {
      return resultOf(checker, [explain(specification, shrink(specification.model, part, verdict))], "");
    }
    if (verdict.kind === "unknown") {
      undecided = `The search ran out of ${verdict.reason} on ${object}. Use fewer workers or a lower rate.`;
    }
  }
  if (undecided !== undefined) return { checker, valid: "unknown", summary: undecided };
  return resultOf(checker, [], `${calls.length} operations have a legal order.`);
}

/**
 * Removes the reads and failed writes that the violation does not need. They change no state, so removing them cannot
 * make a legal history illegal. Successful writes are kept, because removing one could create a false violation.
 */
function shrink<S, I, O>(
  model: Model<S, I, O>,
  calls: readonly Call<I, O>[],
  original: IllegalVerdict<S, I, O>,
): IllegalVerdict<S, I, O> {
  const removable = (call: Call<I, O>): boolean =>
    call !== original.blocked && (call.source.type === "fail" || model.isRead?.(call.input) === true);
  let kept = calls;
  let smallest = original;
  const remove = (chunk: readonly Call<I, O>[]): void => {
    const removed = new Set(chunk);
    const rest = kept.filter((call) => !removed.has(call));
    const verdict = checkLinearizability(model, rest, { maxSteps: 2 * original.effort.steps + 10_000 });
    if (verdict.kind === "illegal" && verdict.blocked === original.blocked) {
      kept = rest;
      smallest = verdict;
    } else if (chunk.length > 1) {
      remove(chunk.slice(0, chunk.length >> 1));
      remove(chunk.slice(chunk.length >> 1));
    }
  };
  remove(calls.filter(removable));
  return smallest;
}

/** Selects the steps that show when the illegal result was last possible, and which state replaced it. */
function explain<V, S, I, O>(
  { model, describe }: Specification<V, S, I, O>,
  verdict: IllegalVerdict<S, I, O>,
): Violation {
  const blocked = verdict.blocked as Call<I, O>;
  const order = verdict.longest.operations as readonly Call<I, O>[];
  const apply = (state: S, call: Call<I, O>) => model.step(state, call.input, call.output ?? noResponse);
  // states[i] is the state before order[i].
  const states = [model.initial];
  for (const call of order) states.push(apply(states.at(-1) as S, call) as S);
  const lastPossible = states.findLastIndex((state) => apply(state, blocked) !== undefined);
  const lastCompleted = order.findLastIndex(
    (call) => call.output !== undefined && call.source.end < blocked.calledAt,
  );
  // A result is stale if it was already impossible when the operation started. Concurrent writes then do not matter.
  const stale = lastPossible >= 0 && lastPossible <= lastCompleted;
  const last = stale ? lastCompleted : order.findLastIndex((call) => call.output !== undefined);
  const selected = [lastPossible - 1, lastPossible, last];
  const steps = order.flatMap((call, index) =>
    selected.includes(index) || model.isRead?.(call.input)
      ? [step(call.source, `Afterwards, ${describe(states[index + 1] as S)}.`, call.text)]
      : [],
  );
  const concurrent = (verdict.candidates as readonly Call<I, O>[])
    .filter((call) => !stale && call !== blocked && call.output !== undefined)
    .slice(0, 3)
    .map((call) => step(call.source, "Concurrent, but does not explain the result.", call.text));
  const problem = stale
    ? "is stale: it ignores an operation that had already completed"
    : "fits no order of the operations";
  const note = `Impossible: ${describe(states[last + 1] as S)}.`;
  return {
    message: `The result of "${blocked.text}" on ${blocked.object} ${problem}.`,
    steps: [...steps, ...concurrent, illegalStep(blocked.source, note, blocked.text)],
  };
}
