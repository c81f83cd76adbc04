/**
 * Keeps queries from changing the state. A query runs on one node only, so a change would make that node differ from
 * the others.
 *
 * A query first runs on a view that refuses every change, and then on the state itself. If the first run does not
 * complete, a sample of the state is compared around the second. A change outside the sample is found when the next
 * image is taken (see `MachineRun`).
 */
import { changeRefusal, StateView } from "./stateView.ts";

/** Guards one call of a query. */
export class QueryGuard {
  readonly #state: unknown;
  #differs: (() => boolean) | undefined;

  constructor(state: unknown) {
    this.#state = state;
  }

  /** Whether the query ran on the state itself without having completed on the view. */
  get isLifted(): boolean {
    return this.#differs !== undefined;
  }

  /** Calls `query` twice. Unless `isTrusted`, a query that does not complete on the view is refused. */
  run<T>(query: (state: unknown) => T, isTrusted: boolean): T {
    const view = new StateView(this.#state);
    const { kind } = view.run(query);
    if (kind === "refused" || (kind !== "returned" && !isTrusted)) throw new TypeError(changeRefusal);
    // If the query threw and the view is not the cause, the second run throws the same error.
    if (kind !== "returned") this.#differs = view.sample();
    return query(this.#state);
  }

  /** Call this even if `run` threw or was terminated. */
  findsChange(): boolean {
    return this.#differs?.() ?? false;
  }
}
