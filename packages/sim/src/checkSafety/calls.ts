/**
 * Runs the code of one instance of a custom state machine while virtual time stands still.
 *
 * The instance's timers fire in order but without delay, so the latency of a fake store costs no time. From its first
 * real I/O on, its timers are real, because a timeout must not overtake the I/O that it guards.
 */
import { inspect, types } from "node:util";
import {
  type Cancel,
  type Clock,
  errorText,
  isThenable,
  monotonicMs,
  QuorateError,
  timers,
  Wakeup,
} from "@quorate/base";
import type { SimulatedProcess } from "@quorate/sim-cluster";
import { type Context, contexts, inRealTime } from "../nodejs/runtime/context.ts";
import type { Run } from "../nodejs/runtime/run.ts";
import { duration } from "../story/story.ts";

/** How long a call may take in real time. */
const callLimitMs = 10_000;
/** A call that takes this long may be waiting for a suspended call, which then continues too. */
const suspendLimitMs = 1_000;
/** An interval never runs out, so only this many timers of an ended call are fired. */
const maxLeftTimers = 32;
const maxWatchedMicrotasks = 16;

export interface Call<T = unknown> {
  readonly name: string;
  hasEnded: boolean;
  /** While this is true, the call's timers fire only if nothing else can run. */
  isSuspended: boolean;
  /** If this is true, the next callbacks of `process.nextTick` wait for a checkpoint, so that no stream flows. */
  delaysTicks?: boolean;
  readonly result: Promise<T>;
}

interface Timer {
  readonly call: Call;
  readonly dueMs: number;
  readonly fire: () => void;
  /** True for a `checkpoint`, which never becomes a real timer. */
  readonly isCheckpoint: boolean;
  real?: NodeJS.Timeout;
}

export class MachineCalls {
  readonly #run: Run;
  readonly #process: SimulatedProcess;
  readonly #onIo: (call: Call) => void;
  readonly #timers = new Set<Timer>();
  readonly #calls = new WeakMap<object, Call>();
  readonly #changed = new Wakeup();
  /** The time that the timers have skipped. */
  #skippedMs = 0;
  #isReal = false;

  /** `onIo` is called just before a call starts a real asynchronous operation. */
  constructor(run: Run, process: SimulatedProcess, onIo: (call: Call) => void) {
    this.#onIo = onIo;
    this.#run = run;
    this.#process = process;
  }

  /** The call that started the running code. */
  get current(): Call | undefined {
    const context = contexts.getStore();
    return context && this.#calls.get(context);
  }

  /** Starts a call. `ended` runs as early as possible, before the work that the call has left behind. */
  begin<T>(name: string, work: (call: Call) => T | PromiseLike<T>, ended?: () => void): Call<T> {
    const call = { name, hasEnded: false, isSuspended: false, result: Promise.resolve() as Promise<T> };
    const end = (): void => {
      if (call.hasEnded) return;
      call.hasEnded = true;
      ended?.();
      this.#changed.wake();
    };
    try {
      const result = contexts.run(this.#contextOf(call), () => {
        const returned = work(call);
        // A query builder starts its work in `then`, which must run in the context too.
        return isThenable(returned) && !types.isPromise(returned) ? Promise.resolve(returned) : returned;
      });
      call.result = Promise.resolve(result as T);
      if (!isThenable(result)) end();
      else if (ended !== undefined) void watchSettling(result, end);
    } catch (error) {
      call.result = Promise.reject(error);
    }
    call.result.then(end, end);
    return call;
  }

  /**
   * Runs the instance until `call` has ended, or until it waits for a timer while `maySuspend` returns true. Throws
   * `TIMED_OUT` if the call hangs.
   */
  async advance(call: Call, maySuspend: () => boolean = () => false): Promise<void> {
    const beganMs = monotonicMs();
    call.isSuspended &&= call.hasEnded;
    while (!call.hasEnded) {
      await nextTurn();
      if (call.hasEnded || this.#run.failure !== undefined) break;
      const waitedMs = monotonicMs() - beganMs;
      if (waitedMs > callLimitMs) this.#run.fail(this.#hung(call));
      const timer =
        this.#next((owner) => !owner.isSuspended || waitedMs > suspendLimitMs) ??
        this.#next(() => !this.#isReal);
      if (timer?.call === call && maySuspend()) {
        call.isSuspended = true;
        return;
      }
      if (timer !== undefined) this.#fire(timer);
      else await this.#untilChanged();
    }
    if (this.#run.failure !== undefined) throw this.#run.failure.error;
  }

  /** Lets the promises and timers run that an ended call has left behind. */
  async drain(call: Call): Promise<void> {
    call.isSuspended = false;
    await nextTurn();
    for (let count = 0; count < maxLeftTimers; count += 1) {
      const timer = this.#next((owner) => owner === call);
      if (timer === undefined) return;
      this.#fire(timer);
      await nextTurn();
    }
  }

  /** Marks a point at which `advance` can suspend the call, even if the instance's timers are real. */
  checkpoint(call: Call): Promise<void> {
    return new Promise((fire) => this.#add({ call, dueMs: this.#skippedMs, fire, isCheckpoint: true }));
  }

  async #checkpointOrEnd(call: Call): Promise<void> {
    const checkpoint = this.checkpoint(call);
    await undefined; // The call may not have its result yet.
    await Promise.race([checkpoint, Promise.allSettled([call.result])]);
  }

  #hung({ name }: Call): QuorateError {
    return new QuorateError(
      "TIMED_OUT",
      `On ${this.#process.name}, ${name} has not finished after ${duration(callLimitMs)} of real time. Check that ` +
        "its promise settles, that its stream ends, and that it does not wait for another node or a later command.",
    );
  }

  async #untilChanged(): Promise<void> {
    const timeout = timers.setTimeout(() => this.#changed.wake(), suspendLimitMs / 10);
    await this.#changed.wait();
    timers.clearTimeout(timeout);
  }

  #add(timer: Timer): Cancel {
    this.#timers.add(timer);
    if (this.#isReal) this.#makeReal();
    this.#changed.wake();
    return () => {
      this.#timers.delete(timer);
      timers.clearTimeout(timer.real);
    };
  }

  #next(isChosen: (owner: Call) => boolean): Timer | undefined {
    return [...this.#timers].sort((one, other) => one.dueMs - other.dueMs).find(({ call }) => isChosen(call));
  }

  #fire(timer: Timer): void {
    this.#timers.delete(timer);
    this.#skippedMs = Math.max(this.#skippedMs, timer.dueMs);
    timer.fire();
  }

  #makeReal(): void {
    this.#isReal = true;
    for (const timer of this.#timers) {
      if (timer.isCheckpoint) continue;
      this.#timers.delete(timer);
      const fire = (): unknown => this.#run.isOver || timer.fire();
      timer.real = inRealTime(() =>
        timers.setTimeout(fire, Math.max(1, timer.dueMs - this.#skippedMs)).unref(),
      );
    }
  }

  #clockOf(call: Call): Clock {
    const { clock } = this.#process;
    const after = (delayMs: number, fire: () => void): Cancel =>
      this.#add({ call, dueMs: this.#skippedMs + delayMs, fire, isCheckpoint: false });
    return {
      nowMs: () => clock.nowMs() + this.#skippedMs,
      bootMs: () => clock.bootMs() + this.#skippedMs,
      wallMs: () => Math.floor(clock.wallMs() + this.#skippedMs),
      after,
      defer: (fire) => after(0, fire),
    };
  }

  #contextOf(call: Call): Context {
    const run = this.#run;
    const isReal = (): boolean => this.#isReal;
    const ticks: (() => void)[] = [];
    const scheduleTicks = (): void => {
      call.delaysTicks = false;
      for (const schedule of ticks.splice(0)) schedule();
    };
    const context: Context = {
      run,
      name: this.#process.name,
      clock: this.#clockOf(call),
      get effective() {
        return run.isOver ? undefined : context;
      },
      get hasRealTimers() {
        return isReal();
      },
      dispatch(callback) {
        try {
          callback();
        } catch (error) {
          run.fail(error);
        }
      },
      delaysTick: (schedule) => {
        if (!call.delaysTicks || call.hasEnded) return false;
        if (ticks.push(schedule) === 1) void this.#checkpointOrEnd(call).then(scheduleTicks);
        return true;
      },
      explainRejection: (cause) => {
        const what = `On ${this.#process.name}, a promise that ${call.name} did not await has rejected`;
        return new QuorateError("STATE_MACHINE_FAILED", `${what}: ${errorText(cause)}. Await every write.`, {
          cause,
        });
      },
      wait: () => () => {},
      usedResource: () => {
        this.#makeReal();
        inRealTime(() => this.#onIo(call));
      },
    };
    this.#calls.set(context, call);
    return context;
  }
}

function nextTurn(): Promise<void> {
  return new Promise((resolve) => timers.setImmediate(resolve));
}

/**
 * Calls `settled` one microtask earlier than `then` would. A write that is not awaited often takes only that long.
 * `inspect` is the only way to read the state of a promise synchronously.
 */
async function watchSettling(promise: unknown, settled: () => void): Promise<void> {
  for (let count = 0; count < maxWatchedMicrotasks; count += 1) {
    const text = inspect(promise, { depth: 0, customInspect: false });
    if (text.startsWith("Promise {") && !text.includes("<pending>")) return settled();
    await undefined;
  }
}
