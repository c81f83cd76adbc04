/**
 * Makes the real timer functions throw inside a run. Virtual time does not wait for a real timer, so the timer would
 * fire at a different point in each run, and the run would be nondeterministic.
 *
 * Calls from outside a run are unaffected. This module does not detect file or socket I/O. It also misses a timer call
 * if the caller saved its reference to the timer function before the run.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { syncBuiltinESMExports } from "node:module";
import timers from "node:timers";
import timersPromises from "node:timers/promises";
import { invalidOptions, type QuorateError } from "@quorate/base";

interface Trapped {
  readonly name: string;
  readonly owner: object;
  readonly key: string;
}

const timerKeys = ["setTimeout", "setInterval", "setImmediate"] as const;

const trapped: readonly Trapped[] = [
  ...timerKeys.map((key) => ({ name: key, owner: globalThis, key })),
  ...timerKeys.map((key) => ({ name: `${key} of node:timers`, owner: timers, key })),
  ...timerKeys.map((key) => ({ name: `${key} of node:timers/promises`, owner: timersPromises, key })),
  { name: "AbortSignal.timeout", owner: AbortSignal, key: "timeout" },
];

/** Receives the error that is thrown when code in a run calls a real timer function. */
type Report = (error: QuorateError) => void;

const running = new AsyncLocalStorage<Report | undefined>();
let runs = 0;
let real: readonly (PropertyDescriptor | undefined)[] = [];

/**
 * Runs `body`. Within its asynchronous context, real timer functions throw an error and also pass that error to
 * `report`.
 */
export async function forbidRealTimers<T>(report: Report, body: () => Promise<T>): Promise<T> {
  runs += 1;
  if (runs === 1) setTraps();
  try {
    return await running.run(report, body);
  } finally {
    runs -= 1;
    if (runs === 0) removeTraps();
  }
}

/** Runs `fn` in an asynchronous context that allows real timers. */
export function inRealTime<T>(fn: () => T): T {
  return running.run(undefined, fn);
}

function setTraps(): void {
  real = trapped.map(({ owner, key }) => Object.getOwnPropertyDescriptor(owner, key));
  for (const { name, owner, key } of trapped) {
    const value = new Proxy(Reflect.get(owner, key) as (...given: unknown[]) => unknown, {
      apply(target, self, given): unknown {
        const report = running.getStore();
        if (report === undefined) return Reflect.apply(target, self, given);
        const error = invalidOptions(
          `${name} was called in virtual time, which does not wait for real time. Use world.sleep(ms) in a ` +
            "test, cluster.clock.after(ms, fn) in the code under test, or world.outside(fn) for real I/O.",
        );
        report(error);
        throw error;
      },
    });
    Object.defineProperty(owner, key, { value, configurable: true, enumerable: true, writable: true });
  }
  syncBuiltinESMExports();
}

function removeTraps(): void {
  for (const [at, { owner, key }] of trapped.entries()) {
    const descriptor = real[at];
    if (descriptor === undefined) Reflect.deleteProperty(owner, key);
    else Object.defineProperty(owner, key, descriptor);
  }
  syncBuiltinESMExports();
}
