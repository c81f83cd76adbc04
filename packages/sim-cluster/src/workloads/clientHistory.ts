/**
 * Records client operations for the linearizability checker. That checker is independent of the store oracle, so it can
 * find errors that the oracle misses.
 *
 * Every write stores a unique value. A put that requires a revision can therefore be modelled as a compare-and-set on
 * the value written at that revision. If a client does not learn the outcome of a write, the outcome is taken from the
 * committed log. Without the log, the checker would have to try both outcomes for hundreds of writes, which is too
 * slow.
 */

import type { History } from "../invariants/history.ts";
import { checkLinearizability } from "../linearizability/linearizability.ts";
import type { Model } from "../linearizability/model.ts";
import {
  type KeyValueInput,
  type KeyValueOutput,
  keyValueModel,
} from "../linearizability/models/keyValue.ts";
import { type OpenOperation, OperationRecorder } from "../linearizability/operation.ts";
import { explain } from "../linearizability/verdict.ts";

/**
 * The step limit of the checker. It is several hundred times what a typical search needs. Exceeding the limit counts as
 * a violation.
 */
const maxSteps = 2_000_000;
const maxMemoryBytes = 128 * 1024 * 1024;

export type ClientCall = OpenOperation<KeyValueOutput>;

export class ClientHistory {
  readonly #recorder = new OperationRecorder<KeyValueInput, KeyValueOutput>();
  readonly #writes = new Map<number, ClientCall>();

  get(client: string, key: string): ClientCall {
    return this.#recorder.call(client, { kind: "get", key });
  }

  put(client: string, key: string, value: number): ClientCall {
    return this.#write(client, { kind: "put", key, value });
  }

  /** Records a conditional put. `expected` is the value at the required revision. */
  replace(client: string, key: string, expected: number | undefined, value: number): ClientCall {
    return this.#write(client, { kind: "cas", key, expected, value });
  }

  /** Called when the write of `value` changes the store for the first time on any node. */
  tookEffect(value: number): void {
    this.#writes.get(value)?.tookEffect({ kind: "done" });
  }

  check(history: History): number {
    return checkRecorded(history, keyValueModel(), this.#recorder);
  }

  #write(client: string, input: KeyValueInput & { readonly value: number }): ClientCall {
    const call = this.#recorder.call(client, input);
    this.#writes.set(input.value, call);
    return call;
  }
}

/** Checks the operations and returns their number. Also reports a violation if the checker cannot reach a verdict. */
export function checkRecorded<S, I, O>(
  history: History,
  model: Model<S, I, O>,
  recorder: OperationRecorder<I, O>,
): number {
  const operations = recorder.settled();
  const verdict = checkLinearizability(model, operations, { maxSteps, maxMemoryBytes });
  if (verdict.kind !== "linearizable") history.fail("linearizability", explain(model, verdict));
  return operations.length;
}
