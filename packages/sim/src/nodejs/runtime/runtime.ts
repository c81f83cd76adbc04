/**
 * The life of a simulated process: pauses, uncaught errors and its exit.
 *
 * JavaScript cannot be stopped from outside. Instead, all code of a process is entered through `dispatch` or `gated`,
 * which hold it back during a pause, and drop it after the process has died.
 */
import { EventEmitter } from "node:events";
import { type Cancel, type Clock, sleep } from "@quorate/base";
import type { Lease } from "@quorate/client";
import type { SimulatedProcess } from "@quorate/sim-cluster";
import { callSite, currentSite, placeOf } from "../../story/callSites.ts";
import { brief, duration, type Step } from "../../story/story.ts";
import type { ResourceKind } from "../privateNames.ts";
import { type Context, contexts, inRealTime, ioRemedy, refuseResource } from "./context.ts";
import type { Point, Run, UncaughtError } from "./run.ts";

/** How a simulated process ended. */
export interface ProcessExit {
  /** The exit code, or null if the process was killed. */
  readonly code: number | null;
  /** The uncaught error that ended the process, if there was one. */
  readonly error?: unknown;
}

/** Unwinds the stack of a process that has exited. */
export const exited: Error = new Error("The simulated process has exited.");

const idlePollMs = 5;
/** A listener that logs an uncaught error, closes the servers and then exits needs no longer than this. */
const shutdownMs = 30_000;

/** Does for the application's code in one simulated process what Node.js does in a real one. */
export class Runtime implements Context {
  readonly run: Run;
  readonly name: string;
  readonly clock: Clock;
  readonly process: SimulatedProcess;
  /** The reading of `clock` at the start. */
  readonly startMs: number;
  readonly effective: Context = this;
  readonly hasRealTimers = false;
  /** Holds the listeners of `process` for signals, uncaught errors and `exit`. */
  readonly events: EventEmitter = new EventEmitter();
  /** Called when the process or the run ends. */
  readonly onEnd: Set<() => void> = new Set();
  /** The leases whose work is running, each with the time at which it ended, or Infinity. */
  readonly grants: Map<Lease, number> = new Map();
  /** Without a main function, the code belongs to the test, so an uncaught error fails the run. */
  hasMain = false;
  exit: ProcessExit = { code: null };
  /** The error that may be the reason of the next exit. */
  lastUncaught: (UncaughtError & { readonly atMs: number }) | undefined;
  /** The value that the code has assigned to `process.exitCode`. */
  #exitCode: unknown;
  /** The `exitCode` of the test's own process when the current callback began. */
  #hostExitCode: typeof process.exitCode;
  /** If set, collects the promises that get a callback. */
  handled: Promise<unknown>[] | undefined;
  readonly #kill: () => void;
  /** The callbacks that became due during the current pause. */
  readonly #held: (() => void)[] = [];
  /** The number of timers, sockets and calls that would keep a real process alive. */
  #waits = 0;
  /** Set during a call of `watchAddon`. */
  #addonCall: { hasStartedWork: boolean } | undefined;

  constructor(run: Run, process: SimulatedProcess, kill: () => void) {
    this.run = run;
    this.name = process.name;
    this.clock = process.clock;
    this.process = process;
    this.startMs = process.clock.nowMs();
    this.#kill = kill;
    let pause: Step | undefined;
    process.onPause = (isPaused) => {
      if (isPaused) {
        pause = run.story.begin(this.name, "paused", "paused");
        return;
      }
      run.story.end(pause);
      run.story.note(this.name, "resumes");
      // The interrupted turn of the event loop must finish before the next one starts.
      run.world.scheduler.script(0, 0, () => {
        for (const callback of this.#held.splice(0)) this.dispatch(callback);
      });
    };
    process.onExit(() => {
      run.story.end(pause);
      this.end();
    });
  }

  get isAlive(): boolean {
    return this.process.isAlive && !this.run.isOver;
  }

  get isRunning(): boolean {
    return this.isAlive && !this.process.isPaused;
  }

  /** A remark for the story if the process still works under a lease that it has lost. */
  get staleness(): string {
    const { staleMs } = this;
    return staleMs === undefined ? "" : `, ${duration(staleMs)} after its lease ended`;
  }

  /** How long ago a lease has ended that the process may still rely on, if there is one. */
  get staleMs(): number | undefined {
    for (const [lease, endMs] of this.grants) {
      const agoMs = this.run.world.scheduler.nowMs - endMs;
      if (lease.status !== "released" && agoMs > 0) return agoMs;
    }
    return undefined;
  }

  /** Releases what the process holds outside itself, such as its sockets. */
  end(): void {
    for (const listener of this.onEnd) inRealTime(listener);
    this.onEnd.clear();
  }

  /** Calls `callback` now, or when the pause ends, or never if the process is dead. */
  dispatch(callback: () => void): void {
    if (!this.isRunning) {
      if (this.isAlive) this.#held.push(callback);
      return;
    }
    try {
      contexts.run(this, () => this.#execute(callback));
    } catch (error) {
      this.uncaught(error, "uncaughtException");
    }
  }

  /** Wraps a callback of a promise, so that it runs only while the process does. */
  gated(callback: (value: unknown) => unknown): (value: unknown) => unknown {
    return (value) => {
      const { name, run } = this;
      if (!this.isRunning) {
        // The chain continues when the pause ends. In a dead process, it never settles.
        return new Promise((resolve) => this.dispatch(() => resolve(undefined))).then(() => callback(value));
      }
      // No event is running and nothing holds virtual time, so real work has settled the promise.
      if (run.world.isIdle && !run.isHeld) {
        run.refuse(`${name} waited for something outside the simulation, such as import()`, ioRemedy);
      }
      // A promise that never settles breaks a busy loop, which could catch an error and go on.
      return run.countStep(name) === undefined ? this.#execute(callback, value) : new Promise(() => {});
    };
  }

  /** `process.exitCode` cannot be replaced, so an assignment is undone when the callback returns. */
  #execute(callback: (value: unknown) => unknown, value?: unknown): unknown {
    const before = process.exitCode;
    this.#hostExitCode = before;
    try {
      return callback(value);
    } finally {
      if (process.exitCode !== before) [this.#exitCode, process.exitCode] = [process.exitCode, before];
    }
  }

  /** Includes an assignment in the current callback, as in `process.exitCode = 1; process.exit()`. */
  get exitCode(): number {
    return Number((process.exitCode === this.#hostExitCode ? this.#exitCode : process.exitCode) ?? 0);
  }

  wait(): Cancel {
    this.#waits += 1;
    return () => {
      this.#waits -= 1;
    };
  }

  /** Resolves when no call and no timer keeps the process alive. */
  async idle(): Promise<void> {
    do await sleep(this.clock, idlePollMs);
    while (this.#waits > 0);
  }

  usedResource(kind: ResourceKind, resource: object, type?: string): void {
    if (kind === "addon" && this.#addonCall !== undefined) this.#addonCall.hasStartedWork = true;
    else refuseResource(this, kind, resource, type);
  }

  /** Allows `call` to start work on the thread of a native addon. The caller must then wait for that work. */
  watchAddon(call: () => unknown): { readonly result: unknown; readonly hasStartedWork: boolean } {
    const outer = this.#addonCall;
    const watched = { hasStartedWork: false };
    this.#addonCall = watched;
    try {
      const result = call();
      return { result, ...watched };
    } finally {
      this.#addonCall = outer;
    }
  }

  /** Lets the search inject a fault. The process may be paused or dead afterwards. */
  reach(point: Omit<Point, "process">): void {
    const { onPoint } = this.run;
    if (onPoint !== undefined && this.isRunning) inRealTime(() => onPoint({ process: this.name, ...point }));
  }

  /** Emits the events that Node.js would, in its order, and ends the process unless a listener takes the error. */
  uncaught(error: unknown, origin: "uncaughtException" | "unhandledRejection", promise?: unknown): void {
    if (!this.isAlive || error === exited) return;
    this.run.failIfBug(error);
    const thrownAt = placeOf(error);
    const lastStep = () =>
      this.run.story.steps.findLast(({ process, site }) => process === this.name && site);
    const place = thrownAt || currentSite().place || (lastStep()?.site ?? "");
    this.lastUncaught = { process: this.name, error, thrownAt, place, atMs: this.clock.nowMs() };
    const emit = (event: string, second: unknown) =>
      contexts.run(this, () => this.#execute(() => this.events.emit(event, error, second)));
    let fatal = error;
    try {
      if (origin === "unhandledRejection" && emit(origin, promise)) return;
      emit("uncaughtExceptionMonitor", origin);
      if (emit("uncaughtException", origin)) return;
    } catch (thrown) {
      fatal = thrown;
    }
    if (!this.hasMain && this.isAlive) this.run.fail(fatal);
    this.terminate({ code: 1, error: fatal });
  }

  /** Ends the process. As in Node.js, `exit` listeners run unless it is killed, and can do only synchronous work. */
  terminate(exit: ProcessExit): void {
    if (!this.isAlive || this.exit.code !== null) return;
    this.exit = exit;
    const value = "error" in exit ? brief(exit.error, 100) : String(exit.code);
    const text = "error" in exit ? `dies of ${value}` : `exits with code ${value}`;
    const uncaught = this.lastUncaught;
    if (exit.code !== null) {
      const place = "error" in exit ? placeOf(exit.error) || uncaught?.place : callSite().place;
      this.run.story.note(this.name, text, place, {
        subkind: exit.code === 0 ? "exit" : "failure",
        remark: { topic: "error" in exit ? "uncaughtError" : "exitCode", value },
      });
      this.dispatch(() => this.events.emit("exit", exit.code));
    }
    // A later exit with code 0 is probably the regular end of the program.
    if (uncaught && this.clock.nowMs() - uncaught.atMs <= (exit.code === 0 ? 0 : shutdownMs)) {
      this.run.onFatalError?.(uncaught);
    }
    inRealTime(this.#kill);
  }
}
