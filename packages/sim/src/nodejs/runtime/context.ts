/**
 * Tracks whose code is running: a simulated process, the test, or a call that leaves the simulation.
 *
 * All of this code shares one thread and one set of globals. An `AsyncLocalStorage` follows each caller through its
 * promises and callbacks, and every replaced function asks it whether to act in virtual or in real time.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import { type Cancel, type Clock, timers } from "@quorate/base";
import { callerFiles, currentSite } from "../../story/callSites.ts";
import { callsBack, internalFiles, type ResourceKind } from "../privateNames.ts";
import type { Run } from "./run.ts";

/** The owner of some code. `Runtime` is that of a process, and `ExternalCall` that of a hook or a remote object. */
export interface Context {
  readonly run: Run;
  readonly name: string;
  readonly clock: Clock;
  /** The context that applies to the code at the moment, or undefined if everything is real. */
  readonly effective: Context | undefined;
  /** If true, only the date and random numbers are virtual. */
  readonly hasRealTimers: boolean;
  /** Calls a callback of the event loop, whose error nobody can catch. */
  dispatch(callback: () => void): void;
  /** Marks the code as waiting for something in virtual time, until the returned function is called. */
  wait(): Cancel;
  /** Called when the code starts something that needs virtual time to pass. */
  usedVirtualTimer?(): void;
  /** Returns true if the context delays a call of `process.nextTick`. It then calls `schedule` later. */
  delaysTick?(schedule: () => void): boolean;
  /** Returns the error with which an unhandled rejection fails the run. Default: the reason itself. */
  explainRejection?(reason: unknown): unknown;
  /** Called when the code starts real I/O or a real timer. `type` is its name in `node:async_hooks`. */
  usedResource(kind: ResourceKind, resource: object, type?: string): void;
}

export const contexts: AsyncLocalStorage<Context | undefined> = new AsyncLocalStorage();

/** Returns undefined outside a run, and wherever everything should be real. */
export function currentContext(): Context | undefined {
  return contexts.getStore()?.effective;
}

/** Calls `fn` with the real timers, clocks and I/O. */
export function inRealTime<T>(fn: () => T): T {
  return contexts.run(undefined, fn);
}

const ioSubjects: Partial<Record<ResourceKind, string>> = {
  file: "a file",
  network: "the network",
  process: "another process or thread",
};

export const ioRemedy: string =
  "Virtual time does not wait for real I/O. Put it behind remote(object) or inside world.outside(fn), and load " +
  "modules before the run. With an entry file, replace the module that does it through modules.";

/** Fails the run if the resource would call back in real time. */
export function refuseResource(
  { name, run }: Context,
  kind: ResourceKind,
  resource: object,
  type?: string,
): void {
  const what = ioSubjects[kind];
  if (what !== undefined) {
    run.refuse(`${name} used ${what}`, ioRemedy);
  } else if (kind === "cryptoJob") {
    // The synchronous functions of `node:crypto` create the same resources, but set no callback.
    // In Node.js 26, the Web Crypto API sets none either, although it is always asynchronous.
    const isWebCrypto = callerFiles(refuseResource).includes(internalFiles.webCrypto);
    // The check must wait until Node.js has set the callback, but by then the application's line is off the stack.
    const site = currentSite();
    const check = (): void => {
      if (isWebCrypto || callsBack(resource)) run.refuse(`${name} used the thread pool`, ioRemedy, site);
    };
    inRealTime(() => queueMicrotask(check));
  } else if (kind === "immediate" && callerFiles(refuseResource).includes(internalFiles.blob)) {
    // Node.js reads a Blob with the real `setImmediate`, so virtual time waits until that has run.
    run.setHold(resource, true);
    inRealTime(() => queueMicrotask(() => timers.setImmediate(() => run.setHold(resource, false))));
  } else if (kind === "timer" || kind === "immediate") {
    run.refuse(
      `${name} started a real timer`,
      'A module saved the timer function before the simulator was loaded. Import "@quorate/sim" first. ' +
        "In Jest, add it to setupFiles.",
    );
  } else if (run.isSearch && kind === "addon") {
    run.refuse(`${name} used the thread of a native addon (${type})`, ioRemedy);
  }
}

/** Returns the context of the test's own code, which faults do not affect. */
export function testContext(run: Run, clock: Clock): Context {
  const context: Context = {
    run,
    clock,
    name: "The test",
    get effective() {
      return run.isOver ? undefined : context;
    },
    hasRealTimers: false,
    dispatch(callback) {
      try {
        callback();
      } catch (error) {
        run.fail(error);
      }
    },
    wait: () => () => {},
    usedResource: (kind, resource, type) => refuseResource(context, kind, resource, type),
  };
  return context;
}

/** Lists `promise` as a pending call of `who`, for which the current code waits. */
export function follow<T>(run: Run, who: string, what: string, promise: Promise<T>): Promise<T> {
  const ended = beginWaiting(run, who, what);
  return promise.finally(ended);
}

/** Like `follow`, for a call that ends when the returned function is called. */
export function beginWaiting(run: Run, who: string, what: string): Cancel {
  const waiting = { who, what, sinceMs: run.world.scheduler.nowMs };
  const ended = currentContext()?.wait();
  run.waiting.add(waiting);
  return () => {
    run.waiting.delete(waiting);
    ended?.();
  };
}
