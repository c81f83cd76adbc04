import { AbortScope, type Clock, onAbort } from "@quorate/base";
import { defaultCloseTimeoutMs } from "@quorate/client-base/internal";
import type { StopOptions } from "../api/recipes.ts";

/** The earliest limit that the calls of a client's `close()` have set. */
export class CloseLimit {
  /** Ends when the `timeoutMs` of a call has passed, or its signal aborts. */
  readonly scope: AbortScope = new AbortScope();
  readonly #clock: Clock;
  #isSet = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The default must not shorten the limit of an earlier call. */
  apply({ signal, timeoutMs = this.#isSet ? Infinity : defaultCloseTimeoutMs }: StopOptions): void {
    const { scope } = this;
    this.#isSet = true;
    if (signal?.aborted) scope.abort();
    if (scope.ended) return;
    if (timeoutMs < Infinity) scope.onEnd(this.#clock.after(timeoutMs, () => scope.abort()));
    scope.onEnd(onAbort(signal, () => scope.abort()));
  }
}
