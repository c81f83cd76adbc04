/**
 * Finds the application's line for a write to a socket. A pool or an HTTP client writes some callbacks later, when that
 * line is no longer on the stack, so each callback inherits the line that led to it.
 */
import { createHook } from "node:async_hooks";
import { asyncSites, currentSite } from "../../story/callSites.ts";
import { currentContext } from "../runtime/context.ts";
import { Runtime } from "../runtime/runtime.ts";

/** Reads the stack for every promise while `run` is pending, which is too slow for a search. */
export function traced<T>(run: () => Promise<T>): Promise<T> {
  const hook = createHook({
    init(_id, _type, _trigger, resource) {
      if (currentContext() instanceof Runtime) asyncSites.set(resource, currentSite());
    },
  }).enable();
  return run().finally(() => hook.disable());
}
