import type { Operation } from "./operation.ts";

/** The output of an operation, and a time by which it had taken effect. */
export interface KnownEffect<O> {
  readonly output: O;
  readonly at: number;
}

/**
 * Resolves unknown outcomes from the log, like patch_history.go in etcd's robustness tests. `effectOf` must
 * know the complete log, and returns undefined for an operation that is not in it. Other outcomes are
 * unchanged.
 *
 * This cannot hide a violation: any legal order of the resolved history is also legal for the original.
 */
export function resolveOutcomes<I, O>(
  operations: readonly Operation<I, O>[],
  effectOf: (operation: Operation<I, O>, at: number) => KnownEffect<O> | undefined,
): readonly Operation<I, O>[] {
  return operations.map((operation, at) => {
    if (operation.end.kind !== "unknown") return operation;
    const effect = effectOf(operation, at);
    return { ...operation, end: effect === undefined ? { kind: "failed" } : { kind: "ok", ...effect } };
  });
}
