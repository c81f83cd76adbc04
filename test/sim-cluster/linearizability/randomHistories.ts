/**
 * Generates valid histories by choosing a linearization point for each operation, and mutated histories by
 * then changing outputs, times or outcomes.
 */
import type { Operation } from "@quorate/sim";
import fc from "fast-check";
import type { OperationEnd } from "../../../packages/sim-cluster/src/linearizability/operation.ts";
import type { Subject } from "./subjects.ts";

/** The true outcome. A `lost` operation took effect and a `dropped` one did not. Neither has a response. */
type TrueOutcome = "answered" | "lost" | "dropped" | "failed";

interface Plan<I> {
  readonly client: number;
  readonly input: I;
  readonly outcome: TrueOutcome;
  /** The time since the previous operation took effect. */
  readonly gap: number;
  readonly before: number;
  readonly after: number;
}

export interface HistorySize {
  readonly maxLength: number;
  /** How long before and after its effect an operation may be called and return. */
  readonly overlap: number;
  /** The minimum time between effects. fast-check favours small values, which would make all operations overlap. */
  readonly leastGap: number;
  /** The number of operations without a response per 30 completed ones. */
  readonly incomplete: number;
}

function plansOf<S, I, O>(subject: Subject<S, I, O>, size: HistorySize): fc.Arbitrary<Plan<I>[]> {
  const plan = fc.record({
    client: fc.nat(3),
    input: subject.inputs,
    outcome: fc.oneof(
      { weight: 30, arbitrary: fc.constant<TrueOutcome>("answered") },
      { weight: size.incomplete, arbitrary: fc.constantFrom<TrueOutcome>("lost", "dropped", "failed") },
    ),
    gap: fc.integer({ min: size.leastGap, max: 4 }),
    before: fc.nat(size.overlap),
    after: fc.nat(size.overlap),
  });
  return fc.array(plan, { maxLength: size.maxLength, size: "max" });
}

/** Linearizable by construction. */
export function validHistories<S, I, O>(
  subject: Subject<S, I, O>,
  size: HistorySize,
): fc.Arbitrary<Operation<I, O>[]> {
  return validRuns(subject, size).map((run) => run.map(({ operation }) => operation));
}

/** An operation and its effect according to the log. `effect` is undefined if it never took effect. */
export interface TrueOperation<I, O> {
  readonly operation: Operation<I, O>;
  readonly effect: { readonly output: O; readonly at: number } | undefined;
}

export function validRuns<S, I, O>(
  subject: Subject<S, I, O>,
  size: HistorySize,
): fc.Arbitrary<TrueOperation<I, O>[]> {
  return plansOf(subject, size).map((plans) => execute(subject, plans));
}

function execute<S, I, O>(subject: Subject<S, I, O>, plans: readonly Plan<I>[]): TrueOperation<I, O>[] {
  let state = subject.model.initial;
  let effectAt = 0;
  return plans.map(({ after, before, client, outcome, gap, input }) => {
    effectAt += gap;
    const called = { client: `c${client}`, input, calledAt: effectAt - before };
    if (outcome === "failed") return { operation: { ...called, end: { kind: "failed" } }, effect: undefined };
    if (outcome === "dropped") {
      return { operation: { ...called, end: { kind: "unknown" } }, effect: undefined };
    }
    const output = subject.respond(state, input);
    const next = subject.model.step(state, input, output);
    if (next === undefined) throw new Error(`${subject.model.name} rejects its own output`);
    state = next;
    const end: OperationEnd<O> =
      outcome === "lost" ? { kind: "unknown" } : { kind: "ok", output, at: effectAt + after };
    return { operation: { ...called, end }, effect: { output, at: effectAt } };
  });
}

/** Valid histories with a few mutations. Most are no longer linearizable. */
export function mutatedHistories<S, I, O>(
  subject: Subject<S, I, O>,
  size: HistorySize,
): fc.Arbitrary<Operation<I, O>[]> {
  const change = fc.record({
    position: fc.nat(),
    kind: fc.constantFrom("answer" as const, "earlier" as const, "unknown" as const, "failed" as const),
    output: subject.outputs,
    by: fc.integer({ min: 1, max: size.overlap + 2 }),
  });
  return fc
    .tuple(validHistories(subject, size), fc.array(change, { minLength: 1, maxLength: 3 }))
    .map(([history, changes]) => {
      const mutated = [...history];
      for (const { by, kind, output, position } of changes) {
        const index = mutated.length === 0 ? 0 : position % mutated.length;
        const operation = mutated[index];
        if (operation?.end.kind !== "ok") continue;
        const end: OperationEnd<O> = operation.end;
        const calledAt = operation.calledAt - (kind === "earlier" ? by : 0);
        if (kind === "answer") {
          mutated[index] = { ...operation, end: { ...end, output } };
        } else if (kind === "unknown" || kind === "failed") {
          mutated[index] = { ...operation, end: { kind } };
        } else {
          mutated[index] = { ...operation, calledAt, end: { ...end, at: Math.max(calledAt, end.at - by) } };
        }
      }
      return mutated;
    });
}
