/** Tracks the calls of a state machine that have not finished, and reports those that stall. */
import { type Cancel, type Clock, errorText, QuorateError, Wakeup } from "@quorate/base";

export interface CallPorts {
  readonly clock: Clock;
  /** A call that makes no progress for this long is reported. */
  readonly stallMs: number;
  warn(message: string): void;
  /** Called repeatedly while a call has kept the node from applying commands for much longer than `stallMs`. */
  blocked?(): void;
}

/** The interval of `blocked`, as a multiple of `stallMs`. A command that is only slow should not move the leader. */
const stallsPerBlock = 5;

export interface Call {
  /** Starts the wait for a stall again. */
  progressed(): void;
  /** Records that the call no longer keeps the node from applying commands. */
  unblock(): void;
  end(): void;
}

interface CallState {
  isBlocking: boolean;
  warning: string | undefined;
  cancelTimer: Cancel | undefined;
}

export class PendingCalls {
  readonly #ports: CallPorts;
  readonly #calls = new Set<CallState>();
  readonly #ended = new Wakeup();
  #isWatching = true;

  constructor(ports: CallPorts) {
    this.#ports = ports;
  }

  get warnings(): readonly string[] {
    return [...this.#calls].flatMap(({ warning }) => warning ?? []);
  }

  /** The warning about a stalled call that keeps the node from applying commands. */
  get blockingWarning(): string | undefined {
    return [...this.#calls].find(({ isBlocking }) => isBlocking)?.warning;
  }

  begin(name: string, remedy = "Check that its promise settles."): Call {
    const { clock, stallMs, warn, blocked } = this.#ports;
    const state: CallState = { isBlocking: true, warning: undefined, cancelTimer: undefined };
    const stalled = (count: number): void => {
      state.cancelTimer = clock.after(stallMs, () => stalled(count + 1));
      if (state.isBlocking && count % stallsPerBlock === 0) blocked?.();
      if (state.warning !== undefined) return;
      const effect = state.isBlocking ? "this node applies no commands" : "the log is not compacted";
      state.warning = `The state machine's ${name} has not finished after ${stallMs} ms, so ${effect}. ${remedy}`;
      warn(state.warning);
    };
    const progressed = (): void => {
      state.cancelTimer?.();
      state.warning = undefined;
      if (this.#isWatching && this.#calls.has(state)) {
        state.cancelTimer = clock.after(stallMs, () => stalled(1));
      }
    };
    this.#calls.add(state);
    progressed();
    return {
      progressed,
      unblock() {
        state.isBlocking = false;
        progressed();
      },
      end: () => {
        state.cancelTimer?.();
        this.#calls.delete(state);
        this.#ended.wake();
      },
    };
  }

  async idle(): Promise<void> {
    while (this.#calls.size > 0) await this.#ended.wait();
  }

  /** Stops the timers, so that they do not keep the process alive. */
  stopWatching(): void {
    for (const { cancelTimer } of this.#calls) cancelTimer?.();
    this.#isWatching = false;
  }
}

export function callFailure(name: string, cause: unknown): QuorateError {
  const message = `The state machine's ${name} failed: ${errorText(cause).replace(/\.$/, "")}.`;
  return new QuorateError("STATE_MACHINE_FAILED", message, { cause });
}
