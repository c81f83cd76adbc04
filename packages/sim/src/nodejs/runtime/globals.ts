/**
 * Wraps built-in functions, so that they are virtual for the code of a run and unchanged for all other code.
 *
 * Timers, clocks, random functions, usage figures and `process.exit` are wrapped when this module loads, because a
 * library may save them when it loads. Everything else is wrapped only while a run is in progress.
 */

import { AsyncResource, createHook } from "node:async_hooks";
import type { Cancel } from "@quorate/base";
import { callerFiles } from "../../story/callSites.ts";
import { resourceKindOf } from "../privateNames.ts";
import { realGlobal, realProcess } from "../real.ts";
import { compression } from "./compression.ts";
import { contexts, currentContext } from "./context.ts";
import { processAndIo, type Replacements, readClock, timeAndChance, timerOwners } from "./replacements.ts";
import { Runtime } from "./runtime.ts";
import { timersById, VirtualTimer } from "./timers.ts";
import { usage } from "./usage.ts";

type BuiltIn = (...given: unknown[]) => unknown;

/** Without a call of this function, `import { setTimeout } from "node:timers"` would keep the original. */
const { syncBuiltinESMExports } = realProcess.getBuiltinModule("node:module");
/** Saved now, because a library may replace the global, and `async` functions would still use the original. */
const realPromise: PromiseConstructor = realGlobal.Promise;
/** The key under which a wrapper has the function that it wraps. */
const wrapped = Symbol.for("quorate.sim.wrapped");
const ownWrappers = new WeakSet<BuiltIn>();
/** Several runs can be in progress at once. The first one wraps the functions, and the last one restores them. */
const undo: Cancel[] = [];
let runs = 0;
let arePromisesWrapped = false;

/** Calls `restore` when no run is in progress any more. */
export function afterRuns(restore: Cancel): void {
  undo.push(restore);
}

/** Defines a property. If a run is in progress, the change is undone afterwards. */
export function redefine(owner: object, key: PropertyKey, descriptor: PropertyDescriptor): void {
  const before = Object.getOwnPropertyDescriptor(owner, key);
  Object.defineProperty(owner, key, { configurable: true, ...descriptor });
  if (runs === 0) return;
  undo.push(() => (before ? Object.defineProperty(owner, key, before) : Reflect.deleteProperty(owner, key)));
}

/** Replaces a function with a proxy, which keeps its name, its length and properties such as `promisify.custom`. */
function wrap(owner: object, key: string, traps: ProxyHandler<BuiltIn>): void {
  const found = Reflect.get(owner, key);
  if (typeof found !== "function" || ownWrappers.has(found)) return;
  // Jest loads this module for each test file, and a chain of wrappers would keep all of those files in memory.
  const target: BuiltIn = (runs === 0 && found[wrapped]) || found;
  const value = new Proxy(target, {
    ...traps,
    get: (_, name) => (name === wrapped ? target : Reflect.get(target, name)),
  });
  ownWrappers.add(value);
  redefine(owner, key, { value, writable: true });
}

/** Makes each listed function call its replacement in a context, and the original elsewhere. */
function replace(replacements: Replacements): void {
  for (const [owners, functions] of replacements) {
    for (const [key, virtual] of Object.entries(functions)) {
      const apply = (target: BuiltIn, self: unknown, given: unknown[]): unknown => {
        const context = currentContext();
        if (context === undefined) return Reflect.apply(target, self, given);
        const real = (chosen: unknown[] = given): unknown => Reflect.apply(target, self, chosen);
        // Each library has its own stream, because some keep random numbers from one run to the next.
        const random = () => context.run.random(`${context.name} ${libraryOf(callerFiles(apply, 1)[0])}`);
        return virtual({ context, self, real, random }, ...given);
      };
      for (const owner of owners) wrap(owner, key, { apply });
    }
  }
}

/** Returns the package that contains `file`, or "" for the application. */
function libraryOf(file: string | undefined): string {
  // The caller is unknown while a stack is formatted. Jest then sorts each source map once, with random pivots.
  if (file === undefined) return "stack";
  return /^.*node_modules[/\\]([^/\\]+)/.exec(file)?.[1] ?? "";
}

function wrapTimeAndChance(): void {
  replace(timeAndChance());
  replace(usage());
  // The handle decides here, and not the context, because any code may clear a virtual timer.
  const apply = (target: BuiltIn, self: unknown, [handle]: unknown[]): void => {
    const timer = ["number", "string"].includes(typeof handle) ? timersById.get(Number(handle)) : handle;
    if (timer instanceof VirtualTimer) timer.close();
    else target.call(self, handle);
  };
  for (const owner of timerOwners) {
    for (const key of ["clearTimeout", "clearInterval", "clearImmediate"]) wrap(owner, key, { apply });
  }
}

/** Makes everything that reads the date without `Date.now()` follow the context. */
function wrapDate(): void {
  const now = (): readonly number[] => {
    const context = currentContext();
    return context === undefined ? [] : [readClock(context, "wallMs")];
  };
  wrap(globalThis, "Date", {
    // Without `new`, `Date()` ignores its arguments and returns a string.
    apply: (target) => String(Reflect.construct(target, now())),
    construct: (target, given, newTarget) =>
      Reflect.construct(target, given.length > 0 ? given : now(), newTarget),
  });
  // Keeps `date.constructor === Date` true, now that `Date` is a proxy.
  redefine(Date.prototype, "constructor", { value: Date });
  // Without an argument, these format the current time.
  for (const { prototype } of new Set([Intl.DateTimeFormat, realGlobal.Intl.DateTimeFormat])) {
    // `format` is not a method, but a getter that returns a bound function (ECMA-402).
    const boundFormat = Object.getOwnPropertyDescriptor(prototype, "format")?.get;
    const apply = (target: BuiltIn, self: unknown, [date = now()[0]]: unknown[]) => target.call(self, date);
    wrap(prototype, "formatToParts", { apply });
    redefine(prototype, "format", {
      get() {
        return new Proxy(boundFormat?.call(this), { apply });
      },
    });
  }
  // Libraries add `timeOrigin` to `performance.now()` to get the date.
  const { timeOrigin } = performance;
  redefine(performance, "timeOrigin", {
    get: () => (currentContext() === undefined ? timeOrigin : Date.now() - Math.floor(performance.now())),
  });
}

/**
 * Keeps the promise callbacks of a paused or dead process from running, whoever settles the promise. `await` calls
 * `then` only if the constructor of the promise is not `Promise` (ECMA-262 §27.2.4.7.1), so a process sees a subclass.
 */
function wrapPromises(builtIn: PromiseConstructor): void {
  const { prototype } = builtIn;
  const { then } = prototype;
  // The subclass is never instantiated. Its species makes `then` return ordinary promises.
  const subclass = Object.defineProperties(class extends builtIn<unknown> {}, {
    name: { value: "Promise" },
    [Symbol.species]: { value: builtIn },
  });
  const get = (): unknown => {
    const context = currentContext();
    if (!(context instanceof Runtime)) return builtIn;
    // After real I/O has failed the run, Node.js must still close the file or finish loading the module.
    return context.run.failure && callerFiles(get, 1)[0]?.startsWith("node:") ? builtIn : subclass;
  };
  redefine(prototype, "constructor", {
    get,
    // An assignment to the `constructor` of one promise must still create a property of that promise.
    set(value) {
      Object.defineProperty(this, "constructor", { value, configurable: true, writable: true });
    },
  });
  redefine(prototype, "then", {
    value(this: Promise<unknown>, onResolved?: BuiltIn, onRejected?: BuiltIn) {
      const context = currentContext();
      if (!(context instanceof Runtime)) return then.call(this, onResolved, onRejected);
      context.handled?.push(this);
      return then.call(
        this,
        typeof onResolved === "function" ? context.gated(onResolved) : undefined,
        typeof onRejected === "function" ? context.gated(onRejected) : undefined,
      );
    },
  });
}

/** Reports the real I/O and the real timers that get past the replaced functions, such as those of a saved original. */
const resourceHook = createHook({
  init(_id, type, _trigger, resource) {
    const kind = resourceKindOf(type);
    // An `AsyncResource` that JavaScript creates only carries a context, and does no I/O.
    if (kind === "noIo" || resource instanceof AsyncResource) return;
    contexts.getStore()?.usedResource(kind, resource, type);
  },
});

/**
 * Makes all built-in functions follow the current context, until the returned function is called. Promises are wrapped
 * only if `hasProcesses` is true, because only a `Runtime` needs that.
 */
export function virtualizeGlobals(sockets: Replacements, hasProcesses: boolean = true): Cancel {
  if (++runs === 1) {
    // A test framework may have replaced some functions since this module was loaded.
    wrapTimeAndChance();
    replace(processAndIo());
    replace(sockets);
    // Vitest assigns the original function whenever it reports progress, and may never put the wrapper back.
    const { nextTick } = process;
    redefine(process, "nextTick", { get: () => nextTick, set() {} });
    replace(compression);
    wrapDate();
    syncBuiltinESMExports();
    resourceHook.enable();
  }
  if (hasProcesses && !arePromisesWrapped) {
    arePromisesWrapped = true;
    // In Jest, built-in modules return the promises of another realm.
    for (const builtIn of new Set([Promise, realPromise])) wrapPromises(builtIn);
  }
  return () => {
    if (--runs > 0) return;
    arePromisesWrapped = false;
    for (const restore of undo.splice(0).reverse()) restore();
    syncBuiltinESMExports();
    resourceHook.disable();
    // An enabled `AsyncLocalStorage` slows down every promise of the test.
    contexts.disable();
    timersById.clear();
  };
}

wrapTimeAndChance();
syncBuiltinESMExports();
