/**
 * The real timers and clocks, saved when this module loads. A test framework's fake timers would otherwise stop
 * heartbeats and timeouts, and every call would hang. Jest and Vitest leave `node:timers` alone; `node:test` does not.
 */
import { performance } from "node:perf_hooks";
import nodeTimers from "node:timers";
import { runInNewContext } from "node:vm";
import { invalidArgument } from "./errors.ts";

type Timers = Pick<
  // With the default import, the declarations would need `esModuleInterop`.
  typeof import("node:timers"),
  "setTimeout" | "clearTimeout" | "setInterval" | "clearInterval" | "setImmediate"
>;

/** Recognizes the functions of @sinonjs/fake-timers, of Jest's legacy mode and of `node:test`. */
function isFake(fn: (...given: never[]) => unknown): boolean {
  return "clock" in fn || "_isMockFunction" in fn || fn.name.startsWith("bound #");
}

const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate } = nodeTimers;

export const timers: Timers = { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate };

export const nextTick: (fn: () => void) => void = isFake(process.nextTick) ? setImmediate : process.nextTick;

export const monotonicMs: () => number = performance.now.bind(performance);

export const wallMs: () => number = String(Date.now).includes("[native code]")
  ? Date.now
  : runInNewContext("Date.now");

/** Replaces `queueMicrotask`, which Jest fakes. */
export function microtask(fn: () => void): void {
  void Promise.resolve().then(fn);
}

/** Throws `INVALID_ARGUMENT` if the timers were already fake when this module loaded. */
export function requireRealTimers(): void {
  if (!Object.values(timers).some(isFake)) return;
  throw invalidArgument(
    "Fake timers were enabled before Quorate was loaded, so its calls would never finish. " +
      'Import "quorate" first, for example at the top of the setup file that enables them',
  );
}
