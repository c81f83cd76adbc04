/** Lists the built-in functions that behave differently inside a run. */

import { propertiesOf } from "@quorate/base";
import type { DeterministicRandom } from "@quorate/sim-cluster/random";
import { replacedMethods } from "../privateNames.ts";
import { realProcess } from "../real.ts";
import { type Context, inRealTime } from "./context.ts";
import { exited, Runtime } from "./runtime.ts";
import { type TimerKind, ticks, VirtualTimer, waitFor } from "./timers.ts";

// biome-ignore lint/suspicious/noExplicitAny: each replacement gets the arguments of its own built-in function.
export type Arguments = any[];

/** One call of a replaced function. */
export interface Invocation {
  readonly context: Context;
  readonly self: unknown;
  /** Calls the built-in function, by default with the original arguments. */
  real(given?: Arguments): unknown;
  /** Returns the random numbers of the calling code. */
  random(): DeterministicRandom;
}

export type Replacement = (call: Invocation, ...given: Arguments) => unknown;

/** The objects that have the functions, and the replacement of each function by its name. */
export type Replacements = readonly (readonly [readonly object[], Readonly<Record<string, Replacement>>])[];

// Jest copies the exports of a built-in module when it is first imported, so these must not be imported.
const crypto = realProcess.getBuiltinModule("node:crypto");
const fs = realProcess.getBuiltinModule("node:fs");
const promises = realProcess.getBuiltinModule("node:timers/promises");
const { ChildProcess } = realProcess.getBuiltinModule("node:child_process");
const { Socket } = realProcess.getBuiltinModule("node:net");
const { Worker } = realProcess.getBuiltinModule("node:worker_threads");
const { performance: realPerformance } = realProcess.getBuiltinModule("node:perf_hooks");
/** The timer functions are both globals and exports of `node:timers`. */
export const timerOwners: readonly object[] = [globalThis, realProcess.getBuiltinModule("node:timers")];

/** For a function that waits. It stays real in a context that waits for real I/O, where virtual time stands still. */
function timed(virtual: (context: Context, ...given: Arguments) => unknown): Replacement {
  return ({ context, real }, ...given) => (context.hasRealTimers ? real() : virtual(context, ...given));
}

function callbackTimer(kind: TimerKind): Replacement {
  return ({ context, real }, callback, ...given) => {
    if (context.hasRealTimers || typeof callback !== "function") return real();
    const delayMs = kind === "setImmediate" ? 0 : given.shift();
    const timer: VirtualTimer = new VirtualTimer(context, kind, delayMs, () => callback.apply(timer, given));
    return timer;
  };
}

/** The real `AbortSignal.timeout` calls the timers of Node.js directly, so it does not see the wrapped `setTimeout`. */
function timeoutSignal(context: Context, delayMs: number): AbortSignal {
  const controller = new AbortController();
  const reason = () => new DOMException("The operation was aborted due to timeout", "TimeoutError");
  new VirtualTimer(context, "setTimeout", delayMs, () => controller.abort(reason())).unref();
  return controller.signal;
}

/** Throws if the code waits for the clock in a loop. */
export function readClock({ clock, name, run }: Context, reading: "nowMs" | "wallMs"): number {
  const error = run.countStep(name);
  if (error !== undefined) throw error;
  return clock[reading]();
}

function hrtime({ context }: Invocation, [seconds, nanos]: readonly [number, number] = [0, 0]): number[] {
  const passed = readClock(context, "nowMs") * 1e6 - seconds * 1e9 - nanos;
  return [Math.floor(passed / 1e9), passed % 1e9];
}

/** A process counts from its own start, and other code from the start of its clock. */
export function uptimeMs(context: Invocation["context"]): number {
  return readClock(context, "nowMs") - (context instanceof Runtime ? context.startMs : 0);
}

/** Fills `buffer` with random bytes. As in `crypto.randomFill`, `offset` and `size` count elements. */
function fill<T extends ArrayBufferView | ArrayBuffer>(
  call: Invocation,
  buffer: T,
  offset = 0,
  size = Infinity,
): T {
  const random = call.random();
  const unit = Number(Reflect.get(buffer, "BYTES_PER_ELEMENT") ?? 1);
  const bytes = ArrayBuffer.isView(buffer)
    ? new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.byteLength)
    : new Uint8Array(buffer as ArrayBuffer);
  const end = Math.min(bytes.length, (offset + size) * unit);
  for (let at = offset * unit; at < end; at += 1) bytes[at] = random.uint32();
  return buffer;
}

function randomUUID(call: Invocation): string {
  const bytes = fill(call, Buffer.alloc(16));
  // The version and the variant (RFC 9562 §5.4).
  bytes[6] = (bytes.readUint8(6) & 0x0f) | 0x40;
  bytes[8] = (bytes.readUint8(8) & 0x3f) | 0x80;
  return bytes.toString("hex").replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}

/** Returns 53 random bits, as `Math.random` does. */
function fraction(call: Invocation): number {
  const random = call.random();
  return ((random.uint32() >>> 11) + random.fraction()) / 2 ** 21;
}

/** For a function of `node:crypto` with an optional callback. `isChecked` lets Node.js validate the arguments. */
function seeded(virtual: Replacement, isChecked: boolean = true): Replacement {
  return (call, ...given) => {
    const callback = typeof given.at(-1) === "function" ? given.pop() : undefined;
    if (isChecked) inRealTime(() => call.real(given));
    const value = virtual(call, ...given);
    return callback === undefined ? value : void setImmediate(callback, null, value);
  };
}

/** The functions that a library may save when it loads. */
export function timeAndChance(): Replacements {
  // In Jest, these are two objects. The same holds for `performance`.
  const processes = [process, realProcess];
  const kinds = ["setTimeout", "setInterval", "setImmediate"] as const;
  const yieldTurn = (context: Context, value?: unknown, options?: object) =>
    waitFor(context, "setImmediate", 0, value, options);
  return [
    [timerOwners, Object.fromEntries(kinds.map((kind) => [kind, callbackTimer(kind)]))],
    [
      [promises],
      {
        setTimeout: timed((context, ms, value, options) =>
          waitFor(context, "setTimeout", ms, value, options),
        ),
        setImmediate: timed(yieldTurn),
        setInterval: timed(ticks),
      },
    ],
    [
      [promises.scheduler],
      {
        wait: timed((context, ms, options) => waitFor(context, "setTimeout", ms, undefined, options)),
        yield: timed(yieldTurn),
      },
    ],
    [[AbortSignal], { timeout: timed(timeoutSignal) }],
    [[Date], { now: ({ context }) => readClock(context, "wallMs") }],
    [[performance, realPerformance], { now: ({ context }) => readClock(context, "nowMs") }],
    [
      processes.map((each) => each.hrtime),
      { bigint: ({ context }) => BigInt(readClock(context, "nowMs") * 1e6) },
    ],
    [processes, { exit, hrtime, uptime: ({ context }) => uptimeMs(context) / 1_000 }],
    [[Math], { random: fraction }],
    [[crypto, crypto.webcrypto], { randomUUID }],
    [[crypto.webcrypto], { getRandomValues: seeded(fill) }],
    [
      [crypto],
      {
        randomBytes: seeded((call, size) => fill(call, Buffer.alloc(size))),
        randomFill: seeded(fill, false),
        randomFillSync: seeded(fill),
        randomInt: seeded((call, first, second) => {
          const [min, max] = second === undefined ? [0, first] : [first, second];
          return min + Math.floor(fraction(call) * (max - min));
        }),
      },
    ],
  ];
}

/** For a function that is virtual only in a simulated process. For the test and its hooks, it stays real. */
export function inProcess(
  virtual: (runtime: Runtime, call: Invocation, ...given: Arguments) => unknown,
): Replacement {
  return (call, ...given) =>
    call.context instanceof Runtime ? virtual(call.context, call, ...given) : call.real();
}

/** Each simulated process has its own listeners, so that its SIGTERM handler does not end up on the test's process. */
const listenerMethods = [
  "on",
  "once",
  "off",
  "addListener",
  "prependListener",
  "prependOnceListener",
  "removeListener",
  "removeAllListeners",
  "listeners",
  "listenerCount",
] as const;

function listenerMethod(name: (typeof listenerMethods)[number]): Replacement {
  return inProcess(({ events }, { self }, ...given) => {
    const result: unknown = Reflect.apply(events[name], events, given);
    // Most of these methods return their emitter, so that calls can be chained.
    return result === events ? self : result;
  });
}

/**
 * For `nextTick` and `queueMicrotask`. The real queue keeps the order, and `dispatch` applies pauses and crashes. An
 * invalid callback goes to Node.js, which throws the right error.
 */
const queued = inProcess((runtime, { real }, callback, ...given) => {
  if (typeof callback !== "function") {
    real();
  } else if (runtime.run.countStep(runtime.name) === undefined) {
    real([() => runtime.dispatch(() => callback(...given))]);
  }
});

/** The real `process.exit` never returns. Throwing is the only way to keep the rest of the caller from running. */
const exit = inProcess((runtime, _call, code) => {
  runtime.terminate({ code: Number(code ?? runtime.exitCode) });
  throw exited;
});

const processMethods: Readonly<Record<string, Replacement>> = {
  ...Object.fromEntries(listenerMethods.map((name) => [name, listenerMethod(name)])),
  nextTick(call, ...given) {
    if (!call.context.delaysTick?.(() => call.real())) queued(call, ...given);
  },
  abort: inProcess((runtime) => {
    runtime.terminate({ code: null });
    throw exited;
  }),
  kill: inProcess((runtime, { real }, pid, signal = "SIGTERM") => {
    // Signal 0 only tests whether a process exists.
    if (pid !== process.pid || signal === 0) return real();
    // A signal without a listener ends the process.
    if (runtime.events.listenerCount(signal) === 0) return process.abort();
    setImmediate(() => runtime.events.emit(signal, signal));
    return true;
  }),
  emit({ context, real }, event, ...given) {
    const runtime = context instanceof Runtime ? context : undefined;
    if (runtime && /^SIG/.test(String(event))) return runtime.events.emit(event, ...given);
    if (event !== "unhandledRejection") return inRealTime(real);
    // Node.js emits this event in the context of the promise, which shows whose rejection it is. Returning true keeps
    // the test's own process alive.
    if (runtime) runtime.uncaught(given[0], event, given[1]);
    else if (given[0] !== exited) context.run.fail(context.explainRejection?.(given[0]) ?? given[0]);
    return true;
  },
  // A search would print the same warning in each of its runs.
  emitWarning: ({ context, real }) => (context.run.isSearch ? undefined : inRealTime(real)),
};

/**
 * Keeps a process from real I/O. `node:async_hooks` can only report I/O that has begun, and does not see an open socket
 * or a running worker send.
 */
export function realIo(kind: "network" | "process"): Replacement {
  return ({ context, real, self }) => {
    context.usedResource(kind, propertiesOf(self));
    if (context instanceof Runtime) throw context.run.failure?.error ?? exited;
    return real();
  };
}

/** The functions that concern the process and its I/O. */
export function processAndIo(): Replacements {
  // Printing is real I/O, but the application never waits for it, so it cannot change a run.
  const printing: Replacement = ({ real }) => inRealTime(real);
  const printers = ["log", "info", "debug", "warn", "error", "trace", "dir", "table", "group"];
  return [
    [[process, realProcess], processMethods],
    [[globalThis], { queueMicrotask: queued }],
    [[console], Object.fromEntries(printers.map((name) => [name, printing]))],
    [[process.stdout, process.stderr], { write: printing }],
    // Loggers such as pino print through the file descriptors.
    [[fs], { write: (call, fd) => (fd === 1 || fd === 2 ? printing(call) : call.real()) }],
    [[Socket.prototype], { write: realIo("network") }],
    [[ChildProcess.prototype], { [replacedMethods.spawn]: realIo("process") }],
    [[Worker.prototype], { postMessage: realIo("process") }],
  ];
}
