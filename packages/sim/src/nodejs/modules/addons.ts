/** Lets an entry file call the asynchronous functions of a native addon, such as bcrypt. Virtual time waits. */

import { types } from "node:util";
import { deferred, timers } from "@quorate/base";
import { currentSite } from "../../story/callSites.ts";
import { duration } from "../../story/story.ts";
import { currentContext, inRealTime } from "../runtime/context.ts";
import { callLimitMs, runOutside } from "../runtime/externalCall.ts";
import { Runtime } from "../runtime/runtime.ts";

type Native = (...given: unknown[]) => unknown;

const remedy = "Replace the module through modules, for example with remote(module).";

/** Returns a copy of an addon's exports, whose functions follow the process that calls them. */
export function viewOfAddon(exports: unknown): unknown {
  if (typeof exports === "function") return new Proxy(exports as Native, { apply });
  if (typeof exports !== "object" || exports === null) return exports;
  const properties = Object.getOwnPropertyDescriptors(exports);
  for (const property of Object.values(properties)) {
    if (typeof property.value === "function") property.value = viewOfAddon(property.value);
  }
  return Object.create(Object.getPrototypeOf(exports), properties);
}

/** Only the call itself shows whether a function is asynchronous. It then starts work on another thread. */
function apply(native: Native, self: unknown, given: unknown[]): unknown {
  const runtime = currentContext();
  if (!(runtime instanceof Runtime)) return Reflect.apply(native, self, given);
  const callback = given.at(-1) as Native;
  const hasCallback = typeof callback === "function";
  const calledBack = deferred<unknown[]>();
  let isAsynchronous = false;
  const intercept = (target: Native, receiver: unknown, results: unknown[]): unknown =>
    isAsynchronous ? calledBack.resolve(results) : Reflect.apply(target, receiver, results);
  const { hasStartedWork, result } = runtime.watchAddon(() =>
    Reflect.apply(
      native,
      self,
      hasCallback ? given.with(-1, new Proxy(callback, { apply: intercept })) : given,
    ),
  );
  if (!hasStartedWork) return result;
  if (types.isPromise(result)) return awaitWork(runtime, result);
  if (!hasCallback) throw runtime.run.refuse(`${runtime.name} started a thread of a native addon`, remedy);
  isAsynchronous = true;
  // The results travel in a promise, so that the callback runs in virtual time and respects a pause.
  void awaitWork(runtime, calledBack.promise).then((results) => runtime.dispatch(() => callback(...results)));
  return result;
}

function awaitWork<T>(runtime: Runtime, work: Promise<T>): Promise<T> {
  const site = currentSite();
  const problem = `${runtime.name} has waited ${duration(callLimitMs)} of real time for a native addon`;
  const limit = inRealTime(() =>
    timers.setTimeout(() => runtime.run.refuse(problem, remedy, site), callLimitMs),
  );
  return runOutside(runtime, () => work.finally(() => timers.clearTimeout(limit)));
}
