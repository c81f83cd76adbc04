import { inspect } from "node:util";
import { invalidArgument, showValue, unreachable } from "@quorate/base";
import { type Model, requireModel } from "./model.ts";
import type { Operation } from "./operation.ts";

/** The cost of a check. */
export interface CheckEffort {
  readonly operations: number;
  /** The number of objects that were checked separately. */
  readonly parts: number;
  readonly steps: number;
  readonly peakMemoryBytes: number;
}

/** A legal order of some or all operations on one object. `object` is "" if the history was not split. */
export interface LegalOrder<I, O> {
  readonly object: string;
  readonly operations: readonly Operation<I, O>[];
}

/** Each order contains all completed operations on its object, and possibly some with an unknown outcome. */
export interface LinearizableVerdict<I, O> {
  readonly kind: "linearizable";
  readonly orders: readonly LegalOrder<I, O>[];
  readonly effort: CheckEffort;
}

/** One object has no legal order. */
export interface IllegalVerdict<S, I, O> {
  readonly kind: "illegal";
  /** The longest legal order found. */
  readonly longest: LegalOrder<I, O>;
  /** The model's state after `longest`. */
  readonly state: S;
  /**
   * Lists the operations that are not in `longest` and that started before the return time of the `blocked` operation.
   * None of them leads to a legal order.
   */
  readonly candidates: readonly Operation<I, O>[];
  /** The candidate that returned first. */
  readonly blocked: Operation<I, O>;
  readonly effort: CheckEffort;
}

/** The search reached a limit without finding a violation. Treat this as a failure. */
export interface UnknownVerdict {
  readonly kind: "unknown";
  readonly reason: "memory" | "steps";
  /** The objects whose search did not finish. */
  readonly objects: readonly string[];
  readonly effort: CheckEffort;
}

export type Verdict<S, I, O> = LinearizableVerdict<I, O> | IllegalVerdict<S, I, O> | UnknownVerdict;

const shownOperations = 12;

/**
 * Formats a verdict as several lines, without a trailing newline. For an illegal history, shows the end of
 * the longest legal order and the operations that cannot follow it.
 */
export function explain<S, I, O>(model: Model<S, I, O>, verdict: Verdict<S, I, O>): string {
  requireModel(model);
  if (verdict?.effort === undefined) {
    throw invalidArgument(`Expected the result of checkLinearizability(), but got ${showValue(verdict)}.`);
  }
  const { operations, parts, steps } = verdict.effort;
  const effort = `${operations} operations on ${parts} object(s), ${steps} steps`;
  switch (verdict.kind) {
    case "linearizable":
      return `Linearizable: every ${model.name} has a legal order (${effort}).`;
    case "unknown":
      return (
        `Could not decide whether this history of a ${model.name} is linearizable: the limit on ` +
        `${verdict.reason} was reached (${effort}). Undecided: ${formatObjects(verdict.objects)}. This is not a pass. ` +
        "Record shorter histories, use fewer concurrent clients per object, write unique values, " +
        "avoid unknown outcomes, or raise " +
        `${verdict.reason === "memory" ? "maxMemoryBytes" : "maxSteps"}.`
      );
    case "illegal":
      return formatIllegal(model, verdict, effort);
    default:
      return unreachable(verdict);
  }
}

function formatIllegal<S, I, O>(
  model: Model<S, I, O>,
  verdict: IllegalVerdict<S, I, O>,
  effort: string,
): string {
  const { blocked, candidates, longest, state } = verdict;
  const placed = longest.operations;
  const cut = Math.max(placed.length - shownOperations, 0);
  const where = longest.object === "" ? "" : ` ${inspect(longest.object)}`;
  return [
    `Not linearizable: no order of the operations on this ${model.name}${where} is legal (${effort}).`,
    `The longest legal order has ${placed.length} operations${cut > 0 ? `; its last ${shownOperations}` : ""}:`,
    ...placed.slice(cut).map((operation) => `  ${formatOperation(operation)}`),
    `This order leads to the state ${oneLine(state)}. One of these operations must come next, before client ` +
      `${blocked.client} returns, but none leads to a legal order:`,
    ...candidates.slice(0, shownOperations).map((operation) => `  ${formatOperation(operation)}`),
    ...(candidates.length > shownOperations ? [`  and ${candidates.length - shownOperations} more`] : []),
  ].join("\n");
}

function formatOperation<I, O>({ calledAt, client, end, input }: Operation<I, O>): string {
  const outcome = end.kind === "ok" ? `→ ${oneLine(end.output)}` : `→ ${end.kind}`;
  const until = end.kind === "ok" ? `${end.at}` : "";
  return `[${calledAt}..${until}] client ${client}: ${oneLine(input)} ${outcome}`;
}

function formatObjects(objects: readonly string[]): string {
  if (objects.length === 1 && objects[0] === "") return "the whole history";
  const named = objects.slice(0, 3).map((name) => inspect(name));
  return `${objects.length} object(s) (${named.join(", ")}${objects.length > 3 ? ", …" : ""})`;
}

/** Removes the null-prototype marker that `inspect` prints for objects from `fc.record`. */
export function withoutPrototypes(text: string): string {
  return text.replaceAll("[Object: null prototype] ", "");
}

function oneLine(value: unknown): string {
  return withoutPrototypes(inspect(value, { breakLength: Infinity, compact: true, depth: 4 }));
}
