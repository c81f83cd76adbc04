import type { Operation } from "./operation.ts";

/** The cost of a check. */
export interface CheckEffort {
  readonly operations: number;
  /** The number of objects searched separately. */
  readonly parts: number;
  readonly steps: number;
  readonly peakMemoryBytes: number;
}

/** A legal order of some or all operations on one object. `object` is "" if the history was not split. */
export interface LegalOrder<I, O> {
  readonly object: string;
  readonly operations: readonly Operation<I, O>[];
}

/** Each order contains all completed operations on its object, and any unknown ones that it needs. */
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
  /** The unplaced operations called before the next return. None of them leads to a legal order. */
  readonly candidates: readonly Operation<I, O>[];
  /** The candidate that returned first. */
  readonly blocked: Operation<I, O>;
  readonly effort: CheckEffort;
}

/** The search reached a limit without finding a violation. Treat this as a failure. */
export interface UnknownVerdict {
  readonly kind: "unknown";
  readonly reason: "memory" | "steps";
  /** The undecided objects. */
  readonly objects: readonly string[];
  readonly effort: CheckEffort;
}

export type Verdict<S, I, O> = LinearizableVerdict<I, O> | IllegalVerdict<S, I, O> | UnknownVerdict;
