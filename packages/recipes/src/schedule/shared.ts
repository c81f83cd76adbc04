/** What the schedules of one client share, so that thousands of them need few timers and leave room for other calls. */
import { type Cancel, type Clock, cancellable, QuorateError } from "@quorate/base";
import type { RecipePorts } from "../recipe.ts";

export interface SchedulePorts extends RecipePorts {
  readonly requests: ConcurrencyLimit;
  readonly clockChanges: ClockChanges;
}

const maxConcurrentRequests = 64;
const clockCheckMs = 1_000;
const minClockChangeMs = 50;

export function schedulePorts(ports: RecipePorts): SchedulePorts {
  const requests = new ConcurrencyLimit(maxConcurrentRequests);
  return { ...ports, requests, clockChanges: new ClockChanges(ports.clock) };
}

/** Grants a limited number of permits, in arrival order. */
class ConcurrencyLimit {
  readonly #waiters: Set<(isGranted: true) => void> = new Set();
  #free: number;

  constructor(limit: number) {
    this.#free = limit;
  }

  async run<Result>(signal: AbortSignal, work: () => Promise<Result>): Promise<Result> {
    if (this.#free > 0) {
      this.#free -= 1;
    } else if (!(await cancellable<true>(signal, (grant) => addTo(this.#waiters, grant)))) {
      throw new QuorateError("ABORTED", "The request was aborted.", { cause: signal.reason });
    }
    using _permit = { [Symbol.dispose]: () => this.#leave() };
    return await work();
  }

  #leave(): void {
    const [grant] = this.#waiters;
    if (grant === undefined) this.#free += 1;
    else grant(true);
  }
}

/** Detects that the wall clock was set or the machine was suspended. Timers account for neither. */
class ClockChanges {
  readonly #clock: Clock;
  readonly #listeners: Set<() => void> = new Set();
  #isChecking = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  subscribe(listener: () => void): Cancel {
    if (!this.#isChecking) this.#checkLater(this.#offsetMs());
    return addTo(this.#listeners, listener);
  }

  #checkLater(knownMs: number): void {
    this.#isChecking = true;
    this.#clock.after(clockCheckMs, () => {
      const offsetMs = this.#offsetMs();
      const hasChanged = Math.abs(offsetMs - knownMs) >= minClockChangeMs;
      if (this.#listeners.size === 0) this.#isChecking = false;
      else this.#checkLater(hasChanged ? offsetMs : knownMs);
      if (hasChanged) for (const listener of this.#listeners) listener();
    });
  }

  #offsetMs(): number {
    return this.#clock.wallMs() - this.#clock.nowMs();
  }
}

function addTo<Item>(set: Set<Item>, item: Item): Cancel {
  set.add(item);
  return () => void set.delete(item);
}
