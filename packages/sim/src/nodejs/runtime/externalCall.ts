/** Runs code that may use real I/O. Virtual time stops meanwhile, so the speed of the I/O cannot change the run. */

import { type Cancel, type Clock, invalidArgument, QuorateError, timers } from "@quorate/base";
import { callerFiles, callSite, originOf } from "../../story/callSites.ts";
import { duration } from "../../story/story.ts";
import { hasEnded, type ResourceKind } from "../privateNames.ts";
import { type Context, contexts, inRealTime } from "./context.ts";
import type { Run } from "./run.ts";

/** How long virtual time waits for real I/O. */
export const callLimitMs = 10_000;
const setupLimitMs = 120_000;

/** A call of a remote object or of a hook of the test. Its date and its random numbers are virtual. */
export class ExternalCall implements Context {
  readonly run: Run;
  readonly name: string;
  readonly clock: Clock;
  readonly dispatch: Context["dispatch"];
  readonly #limitMs: number;
  /** A fake in memory needs virtual time to pass, so a call counts as real only from its first real I/O. */
  #isReal = false;
  /** The call may wait for real work that began earlier, such as the start of a database. */
  #isSetup: boolean;
  #isPending = false;
  /** The number of things in virtual time that the call waits for. Holding time for such a call would deadlock. */
  #waits = 0;
  #limit: NodeJS.Timeout | undefined;

  constructor(test: Context, name: string, isSetup: boolean) {
    this.run = test.run;
    this.name = name;
    this.clock = test.clock;
    this.dispatch = test.dispatch;
    this.#isSetup = isSetup;
    this.#limitMs = isSetup ? setupLimitMs : callLimitMs;
  }

  get effective(): Context | undefined {
    return this.run.isOver ? undefined : this;
  }

  get hasRealTimers(): boolean {
    return (this.#isReal && this.#isPending) || this.run.world.isIdle;
  }

  /** Calls `fn` in this context. */
  async call<T>(fn: () => T | PromiseLike<T>): Promise<T> {
    const { name, run } = this;
    this.#isPending = true;
    this.#update();
    try {
      return await contexts.run(this, async () => fn());
    } finally {
      // No event is running and nothing holds virtual time, so only real work that the simulator has not seen begin can
      // have settled the call.
      if (run.world.isIdle && !run.isHeld) {
        run.refuse(
          `${name} waited for real work that began elsewhere`,
          "Wait until the object is ready before you use it.",
        );
      }
      this.#isPending = false;
      this.#update();
    }
  }

  wait(): Cancel {
    this.#waits += 1;
    this.#update();
    return () => {
      this.#waits -= 1;
      this.#update();
    };
  }

  usedVirtualTimer(): void {
    this.#isSetup = false;
    this.#update();
  }

  usedResource(kind: ResourceKind, resource: object): void {
    if (kind === "timer" && !this.run.isOver) this.run.realTimers.push(resource as NodeJS.Timeout);
    this.#isReal = true;
    this.#update();
  }

  /** Holds virtual time while the call waits only for real work, but no longer than the limit. */
  #update(): void {
    const isHeld =
      (this.#isReal || this.#isSetup) && this.#isPending && this.#waits === 0 && !this.run.isOver;
    this.run.setHold(this, isHeld);
    if (isHeld) this.#limit ??= inRealTime(() => timers.setTimeout(() => this.#giveUp(), this.#limitMs));
    else {
      timers.clearTimeout(this.#limit);
      this.#limit = undefined;
    }
  }

  #giveUp(): void {
    const message =
      `${this.name} has not settled after ${duration(this.#limitMs)} of real time. Virtual time stops during real ` +
      "I/O, so no process can release a lock or end a transaction that the call waits for. Set a short lock timeout.";
    this.run.fail(new QuorateError("TIMED_OUT", message));
  }
}

/** Runs `fn` with nothing virtual. Code that `fn` starts and that the simulation resumes later belongs to `caller`. */
export function runOutside<T>(caller: Context, fn: () => T | Promise<T>): Promise<T> {
  const { clock, dispatch, name, run, wait } = caller;
  // The real timers that the application starts in `fn`, each with its line.
  const ownTimers = new Map<NodeJS.Timeout, string>();
  let isPending = true;
  const context: Context = {
    clock,
    dispatch,
    name,
    run,
    wait,
    hasRealTimers: true,
    get effective() {
      return isPending || run.world.isIdle || run.isHeld ? undefined : caller.effective;
    },
    usedResource(kind, resource) {
      if (kind !== "timer" || !isPending) return;
      const origins = callerFiles(context.usedResource).map(originOf);
      // A library's timers, such as those of a connection pool, may outlast the call.
      if (origins.find((origin) => origin === "application" || origin === "library") === "application") {
        ownTimers.set(resource as NodeJS.Timeout, callSite().place);
      }
    },
  };
  // A timer that is left would call the application at a real time, which no seed can repeat.
  const end = (): void => {
    isPending = false;
    run.setHold(context, false);
    for (const [timer, place] of ownTimers) {
      if (hasEnded(timer) || !timer.hasRef()) continue;
      timers.clearTimeout(timer);
      const remedy = "Clear it, or start the application with world.process(name, main).";
      run.fail(invalidArgument(`The real timer at ${place} outlasts world.outside(). ${remedy}`));
    }
  };
  run.setHold(context, true);
  const result = contexts.run(context, async () => fn());
  inRealTime(() => result.then(end, end));
  // Concurrent calls continue in the order in which they began, not in the order in which they ended.
  return new Promise((resolve) => run.world.scheduler.schedule(0, undefined, () => resolve(result)));
}
