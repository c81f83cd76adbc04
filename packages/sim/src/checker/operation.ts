/**
 * How an operation ended. Classify outcomes strictly: recording an unknown outcome as a failure or as a
 * success can make a valid history appear illegal.
 */
import { QuorateError } from "@quorate/raft";

export type OperationEnd<O> =
  /** The operation took effect once, between its call and `at`. */
  | { readonly kind: "ok"; readonly output: O; readonly at: number }
  /** The operation was rejected before it was proposed, and can never take effect. */
  | { readonly kind: "failed" }
  /** No response arrived. The operation takes effect at most once, at any time after its call. */
  | { readonly kind: "unknown" };

/**
 * One operation of one client. Times can have any unit but must come from one clock. At equal times, calls
 * are ordered before returns, so the operations overlap.
 */
export interface Operation<I, O> {
  readonly client: string;
  readonly input: I;
  readonly calledAt: number;
  readonly end: OperationEnd<O>;
}

export function validateTimes(operation: Operation<unknown, unknown>): void {
  const { calledAt, end } = operation;
  const wellTimed = Number.isFinite(calledAt) && (end.kind !== "ok" || end.at >= calledAt);
  if (wellTimed) return;
  const returned = end.kind === "ok" ? `, returned at ${end.at}` : "";
  throw new QuorateError(
    "INVALID_ARGUMENT",
    `An operation of client ${operation.client} was called at ${calledAt}${returned}. ` +
      "The call time must be finite, and the return must not precede the call.",
  );
}
