/**
 * Records operations with logical timestamps: the nth event has time n. The recorder keeps all operations in
 * memory. An operation that never ends has an unknown outcome.
 */
import { QuorateError } from "@quorate/raft";
import type { Operation, OperationEnd } from "./operation.ts";
import { type KnownEffect, resolveOutcomes } from "./settledOperations.ts";

/** An operation in flight. It can end only once. */
export interface OpenOperation<O> {
  /** Records a successful response. */
  ok(output: O): void;
  /** Records that the operation had no effect. */
  failed(): void;
  /** Records that the operation may take effect, or may already have. */
  unknown(): void;
  /** Records that the operation appeared in the log, regardless of the response. Only the first call counts. */
  tookEffect(output: O): void;
}

export class OperationRecorder<I, O> {
  private readonly recorded: { client: string; input: I; calledAt: number; end: OperationEnd<O> }[] = [];
  private readonly effects: (KnownEffect<O> | undefined)[] = [];
  private events = 0;

  /** Records the start of an operation. */
  call(client: string, input: I): OpenOperation<O> {
    const operation = { client, input, calledAt: this.tick(), end: { kind: "unknown" } as OperationEnd<O> };
    const position = this.recorded.push(operation) - 1;
    let open = true;
    const end = (how: OperationEnd<O>): void => {
      if (!open) throw new QuorateError("INVALID_ARGUMENT", `An operation of client ${client} ended twice.`);
      open = false;
      operation.end = how;
    };
    return {
      ok: (output) => end({ kind: "ok", output, at: this.tick() }),
      failed: () => end({ kind: "failed" }),
      unknown: () => end({ kind: "unknown" }),
      tookEffect: (output) => {
        this.effects[position] ??= { output, at: this.tick() };
      },
    };
  }

  /** Returns the recorded operations in call order. */
  operations(): readonly Operation<I, O>[] {
    return this.recorded.map((operation) => ({ ...operation }));
  }

  /**
   * Returns the operations with all unknown outcomes resolved. The caller must have called `tookEffect` for
   * every entry that changed the state, and no more entries may be applied.
   */
  settled(): readonly Operation<I, O>[] {
    return resolveOutcomes(this.operations(), (_operation, position) => this.effects[position]);
  }

  private tick(): number {
    this.events += 1;
    return this.events;
  }
}
