/** The globals and built-in modules of one start of an entry file. */

import { Console } from "node:console";
import { Writable } from "node:stream";
import { cached } from "@quorate/base";
import { copyLoaderTable } from "../privateNames.ts";
import { nativeRequire, realGlobal, realProcess } from "../real.ts";
import { inRealTime } from "../runtime/context.ts";
import { afterRuns } from "../runtime/globals.ts";
import type { Runtime } from "../runtime/runtime.ts";
import { Overlay } from "./overlay.ts";
import { awaitThreadPool } from "./threadPool.ts";

/** What distinguishes one start of a process from the test and from other starts. */
export interface Identity {
  readonly entry: string;
  readonly env: Readonly<Record<string, string>>;
  readonly pid: number;
  print(text: string, fd: number): void;
  createRequire(from: string | URL): unknown;
}

const fs = realProcess.getBuiltinModule("node:fs");
const { writeSync } = fs;
/** The globals that `globals.ts` wraps. They are enumerable, as are those of the next list. */
const virtualGlobals = /^((set|clear)(Timeout|Interval|Immediate)|queueMicrotask|Date|fetch)$/;
const enumerableGlobals = /^(atob|btoa|crypto|navigator|performance|structuredClone)$/;
/** The globals that existed before any service ran. */
const knownGlobals = new Set(Object.getOwnPropertyNames(realGlobal));
/** The classes whose instances pass between the test and the service, which Jest runs in different realms. */
const sharedClasses = [
  "Error",
  "TypeError",
  "Promise",
  "Object",
  "Array",
  "Map",
  "Set",
  "Uint8Array",
] as const;

/** The functions whose result Node.js keeps until the given method is called. */
const subscriptions = [
  ["node:async_hooks", "AsyncLocalStorage", "disable"],
  ["node:async_hooks", "createHook", "disable"],
  ["node:perf_hooks", "PerformanceObserver", "disconnect"],
  ["node:perf_hooks", "monitorEventLoopDelay", "disable"],
] as const;

const childRemedy =
  'It would use the real network. Replace "node:child_process" through modules, with the real module to allow it.';
const threadRemedy =
  "A thread cannot be simulated. If it is a transport of pino, turn the transport off through env. " +
  "Otherwise, replace the module that starts it through modules.";

/** The test may have loaded modules that keep a singleton in a global. Most globals of Node.js are not enumerable. */
function isOfTest(key: PropertyKey): boolean {
  if (typeof key !== "string") return key !== Symbol.toStringTag;
  const isEnumerable = Object.prototype.propertyIsEnumerable.call(realGlobal, key);
  return isEnumerable && !virtualGlobals.test(key) && !enumerableGlobals.test(key);
}

export class BuiltIns {
  readonly global: typeof globalThis;
  readonly #overlay: Overlay;
  readonly #modules = new Map<string, unknown>();

  constructor(runtime: Runtime, identity: Identity) {
    const overlay = new Overlay(runtime);
    this.#overlay = overlay;
    this.global = overlay.viewOf(realGlobal, isOfTest);
    // The methods of `Reflect` are not enumerable, so a spread would copy none.
    const names = Object.getOwnPropertyNames(realGlobal.Reflect);
    Object.assign(overlay.layerOf(realGlobal), {
      global: this.global,
      globalThis: this.global,
      // reflect-metadata adds a registry that cannot be removed.
      Reflect: Object.fromEntries(names.map((name) => [name, Reflect.get(realGlobal.Reflect, name)])),
    });
    // Each process has its own instances of `shared()`.
    overlay.assign(globalThis, { [Symbol.for("quorate.shared")]: undefined });
    // An assignment to an undeclared variable bypasses the view. Only the first process to make it keeps the real
    // global. Vitest adds globals of its own at any time.
    for (const key of Object.keys(realGlobal)) {
      if (!knownGlobals.has(key) && !key.startsWith("__vi")) overlay.assign(realGlobal, { [key]: undefined });
    }
    if (realGlobal !== globalThis) this.#bridgeRealms();
    this.#createProcess(identity);
    awaitThreadPool(runtime, overlay);
    this.#captureOutput(identity);
    this.#limitLifetimes(runtime);
  }

  /**
   * Returns a built-in module as this process sees it, so that a library that patches it affects no other process. `id`
   * begins with `node:`.
   */
  module(id: string): unknown {
    return cached(this.#modules, id, () => {
      const exports = inRealTime(() => nativeRequire(id));
      return typeof exports === "function" ? exports : this.#overlay.viewOf(exports);
    });
  }

  /**
   * In Jest, the simulator has wrapped the globals of the test's realm, but the service runs in the main realm. This
   * gives the service the wrapped functions, and lets its `instanceof` accept the objects of both realms.
   */
  #bridgeRealms(): void {
    for (const name of Object.getOwnPropertyNames(globalThis).filter((each) => virtualGlobals.test(each))) {
      this.#overlay.assign(realGlobal, { [name]: Reflect.get(globalThis, name) });
    }
    this.#overlay.assign(realGlobal.Math, { random: Math.random });
    const isInstance = Function.prototype[Symbol.hasInstance];
    for (const name of sharedClasses) {
      this.#overlay.assign(realGlobal[name], {
        [Symbol.hasInstance](value: unknown) {
          return (
            isInstance.call(this, value) ||
            (this === realGlobal[name] && isInstance.call(globalThis[name], value))
          );
        },
      });
    }
  }

  /** Gives the process its own `process` object and `node:module`. */
  #createProcess({ createRequire, entry, env: given, pid }: Identity): void {
    // Like the real `process.env`, it converts each value to a string.
    const env = new Proxy(
      { ...given },
      { set: (target, key, value) => Reflect.set(target, key, String(value)) },
    );
    // Shared packages and Node.js itself also read these two.
    for (const owner of [process, realProcess]) this.#overlay.assign(owner, { env, pid });
    // A test runner's own channel must not get the service's messages.
    const channel = { send: undefined, disconnect: undefined, channel: undefined, connected: undefined };
    Object.assign(this.#overlay.layerOf(realProcess), channel, {
      argv: [process.execPath, entry],
      execArgv: [],
      chdir(directory: string) {
        // A thread has only one working directory, so the change is real until the run ends.
        const before = realProcess.cwd();
        realProcess.chdir(directory);
        afterRuns(() => realProcess.chdir(before));
      },
      getBuiltinModule: (id: string) =>
        realProcess.getBuiltinModule(id) && this.module(id.replace(/^(node:)?/, "node:")),
      loadEnvFile(path = ".env") {
        // As in Node.js, a variable that is already set takes precedence over the file.
        Object.assign(env, { ...nativeRequire("node:util").parseEnv(fs.readFileSync(path, "utf8")), ...env });
      },
    });
    Object.assign(this.#overlay.layerOf(realGlobal), { process: this.module("node:process") });
    // Hooks for loading modules must not reach the test's own loader.
    const real = nativeRequire("node:module");
    const Module = class extends real {};
    const hooks = {
      register() {},
      registerHooks() {},
      syncBuiltinESMExports() {},
      ...copyLoaderTable(real),
    };
    this.#modules.set("node:module", Object.assign(Module, real, hooks, { Module, createRequire }));
  }

  /** Sends each way of printing to `print`, which a search silences. */
  #captureOutput({ print }: Identity): void {
    const [stdout, stderr] = [1, 2].map((fd) => {
      const write = (chunk: unknown, _encoding: string, done: () => void): void => {
        print(String(chunk), fd);
        done();
      };
      return Object.assign(new Writable({ write, decodeStrings: false }), { fd });
    }) as [Writable & { fd: number }, Writable & { fd: number }];
    const console = Object.assign(new Console(stdout, stderr), { Console });
    Object.assign(this.#overlay.layerOf(realProcess), { stdout, stderr });
    Object.assign(this.#overlay.layerOf(realGlobal), { console });
    this.#modules.set("node:console", console);
    // Loggers such as pino print through the file descriptors.
    const printed = (data: string, fd: number): number => {
      print(String(data), fd);
      return Buffer.byteLength(data);
    };
    Object.assign(this.#overlay.layerOf(fs), {
      writeSync: (fd: number, data: string, ...rest: []) =>
        fd === 1 || fd === 2 ? printed(data, fd) : writeSync(fd, data, ...rest),
      // A proxy keeps the names with which `promisify` returns the results.
      write: new Proxy(fs.write, {
        apply: (write, self, [fd, data, ...rest]) =>
          fd === 1 || fd === 2
            ? process.nextTick(rest.at(-1), null, printed(data, fd))
            : Reflect.apply(write, self, [fd, data, ...rest]),
      }),
    });
  }

  /** Keeps the process from leaving anything behind that would outlive it. */
  #limitLifetimes(runtime: Runtime): void {
    for (const [id, name, method] of subscriptions) {
      const owner = nativeRequire(id);
      const track = (created: Record<string, () => void>): object => {
        runtime.onEnd.add(() => created[method]?.());
        return created;
      };
      const tracking = new Proxy(owner[name], {
        apply: (target, self, given) => track(Reflect.apply(target, self, given)),
        construct: (target, given, type) => track(Reflect.construct(target, given, type)),
      });
      Reflect.set(this.#overlay.layerOf(owner), name, tracking);
    }
    // An arrow function could not be called with `new`.
    const refuse = (what: string, remedy: string) =>
      function refused(): never {
        throw runtime.run.refuse(`${runtime.name} ${what}`, remedy);
      };
    Object.assign(this.#overlay.layerOf(nativeRequire("node:worker_threads")), {
      Worker: refuse("started a worker thread", threadRemedy),
      isMainThread: true,
      parentPort: null,
    });
    // `node:async_hooks` does not report the synchronous functions.
    const start = refuse("started a child process", childRemedy);
    Object.assign(this.#overlay.layerOf(nativeRequire("node:child_process")), {
      execFileSync: start,
      execSync: start,
      spawnSync: start,
    });
    Object.assign(this.#overlay.layerOf(inRealTime(() => nativeRequire("node:cluster"))), {
      fork: refuse("forked a worker of node:cluster", "Use the file that a worker runs as the entry."),
    });
  }
}
