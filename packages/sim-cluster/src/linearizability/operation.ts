import { invalidArgument, isRecord, propertiesOf, requireFunction } from "@quorate/base";
import { listOf, parseValue, satisfying } from "@quorate/base/options";

/**
 * How an operation ended. Classify outcomes strictly: recording an unknown outcome as a failure or as a
 * success can make a valid history appear illegal.
 */
export type OperationEnd<O> =
  /** The operation took effect once, between its call and `at`. */
  | { readonly kind: "ok"; readonly output: O; readonly at: number }
  /** The operation was rejected before it was proposed, and can never take effect. */
  | { readonly kind: "failed" }
  /** No response arrived. The operation takes effect at most once, at any time after its call. */
  | { readonly kind: "unknown" };

/**
 * One operation of one client. Times can have any unit but must come from one clock. If one operation's call time
 * equals another operation's return time, the call is ordered first. The two operations therefore overlap.
 */
export interface Operation<I, O> {
  readonly client: string;
  readonly input: I;
  readonly calledAt: number;
  readonly end: OperationEnd<O>;
}

const anOperation = satisfying("an object with client, input, calledAt and end", (value) =>
  isRecord(propertiesOf(value).end),
);

export function requireOperations(operations: unknown): void {
  parseValue(listOf(anOperation), operations, "operations");
}

export function validateTimes(operation: Operation<unknown, unknown>): void {
  const { calledAt, end } = operation;
  const wellTimed = Number.isFinite(calledAt) && (end.kind !== "ok" || end.at >= calledAt);
  if (wellTimed) return;
  const returned = end.kind === "ok" ? ` and returned at ${end.at}` : "";
  throw invalidArgument(
    `An operation of client ${operation.client} was called at ${calledAt}${returned}. ` +
      "The call time must be finite, and the return must not precede the call.",
  );
}

/** The output of an operation, and a time by which it had taken effect. */
export interface KnownEffect<O> {
  readonly output: O;
  readonly at: number;
}

/**
 * Uses the committed log to determine whether each operation with an unknown outcome took effect. etcd's robustness
 * tests do the same in patch_history.go. `effectOf` must know the complete log, and returns undefined for an operation
 * that is not in the log. Operations with a known outcome are returned unchanged.
 *
 * Resolving outcomes cannot hide a violation: any legal order of the resolved history is also legal for the original.
 */
export function resolveOutcomes<I, O>(
  operations: readonly Operation<I, O>[],
  effectOf: (operation: Operation<I, O>, at: number) => KnownEffect<O> | undefined,
): readonly Operation<I, O>[] {
  requireOperations(operations);
  requireFunction(effectOf, "effectOf");
  return operations.map((operation, at) => {
    if (operation.end.kind !== "unknown") return operation;
    const effect = effectOf(operation, at);
    return { ...operation, end: effect === undefined ? { kind: "failed" } : { kind: "ok", ...effect } };
  });
}

/** An operation in flight. It can end only once. */
export interface OpenOperation<O> {
  /** Records a successful response. */
  ok(output: O): void;
  /** Records that the operation had no effect. */
  failed(): void;
  /** Records that the operation may already have taken effect, or may take effect later. */
  unknown(): void;
  /**
   * Records that the operation appeared in the log, regardless of the response. Repeated calls to this method are
   * ignored.
   */
  tookEffect(output: O): void;
}

/**
 * Records operations with logical timestamps: the nth event has time n. The recorder keeps all operations in
 * memory. An operation that never ends has an unknown outcome.
 */
export class OperationRecorder<I, O> {
  readonly #recorded: { client: string; input: I; calledAt: number; end: OperationEnd<O> }[] = [];
  readonly #effects: (KnownEffect<O> | undefined)[] = [];
  #events = 0;

  /** Records the start of an operation. */
  call(client: string, input: I): OpenOperation<O> {
    const operation = { client, input, calledAt: this.#tick(), end: { kind: "unknown" } as OperationEnd<O> };
    const position = this.#recorded.push(operation) - 1;
    let open = true;
    const end = (how: OperationEnd<O>): void => {
      if (!open) throw invalidArgument(`An operation of client ${client} ended twice.`);
      open = false;
      operation.end = how;
    };
    return {
      ok: (output) => end({ kind: "ok", output, at: this.#tick() }),
      failed: () => end({ kind: "failed" }),
      unknown: () => end({ kind: "unknown" }),
      tookEffect: (output) => {
        this.#effects[position] ??= { output, at: this.#tick() };
      },
    };
  }

  /** Returns the recorded operations in call order. */
  operations(): readonly Operation<I, O>[] {
    return this.#recorded.map((operation) => ({ ...operation }));
  }

  /**
   * Returns the operations with all unknown outcomes resolved. The caller must have called `tookEffect` for every log
   * entry that changed the state. No further entries may be applied after this call.
   */
  settled(): readonly Operation<I, O>[] {
    return resolveOutcomes(this.operations(), (_operation, position) => this.#effects[position]);
  }

  #tick(): number {
    this.#events += 1;
    return this.#events;
  }
}
