/** A call that has not finished. If a run times out, the error message lists these calls. */

import { types } from "node:util";
import { isPlainObject } from "@quorate/base";
import { outcomeOf } from "../workload/workload.ts";
import type { World } from "../world.ts";

export interface Waiting {
  readonly who: string;
  readonly what: string;
  readonly sinceMs: number;
}

export class PendingCalls {
  readonly waiting: Set<Waiting> = new Set();
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  async follow<T>(who: string, what: string, promise: Promise<T>): Promise<T> {
    const waiting = { who, what, sinceMs: this.#world.scheduler.nowMs };
    this.waiting.add(waiting);
    const observer = who === "world" ? undefined : this.#world.trace.observer;
    const ended = observer?.operated(who, readCall.test(what) ? "read" : "write", what);
    try {
      const result = await promise;
      ended?.("ok");
      return result;
    } catch (error) {
      ended?.(outcomeOf(error));
      throw error;
    } finally {
      this.waiting.delete(waiting);
    }
  }

  /** Returns a transparent proxy that tracks the asynchronous calls of `object` and its nested objects. */
  watched<T extends object>(who: string, object: T, path: string = ""): T {
    const members = new Map<PropertyKey, { readonly value: unknown; readonly watched: unknown }>();
    return new Proxy(object, {
      get: (target, key) => {
        const value: unknown = Reflect.get(target, key, target);
        if (members.get(key)?.value !== value) {
          members.set(key, {
            value,
            watched: this.#watchedMember(who, target, `${path}${String(key)}`, value),
          });
        }
        return members.get(key)?.watched;
      },
    });
  }

  #watchedMember(who: string, owner: object, name: string, value: unknown): unknown {
    // A plain object is a group such as `cluster.kv`. Class instances, such as the clock, are not proxied.
    if (isPlainObject(value)) return this.watched(who, value, `${name}.`);
    if (typeof value !== "function") return value;
    return (...given: unknown[]): unknown => {
      const result: unknown = Reflect.apply(value, owner, given);
      const call = `${name}(${formatArgument(given[0])})`;
      if (types.isPromise(result)) return this.follow(who, call, result);
      return recipes.has(name) ? this.watched(who, result as object, `${call}.`) : result;
    };
  }
}

/** The viewer draws these calls as reads. */
const readCall = /\b(count|get|health|history|list|peek|query|stats|status)\(/;

/** These methods return objects whose calls are also tracked. */
const recipes: ReadonlySet<string> = new Set([
  "barrier",
  "doubleBarrier",
  "group",
  "election",
  "lock",
  "machine",
  "queue",
  "counter",
  "readWriteLock",
  "semaphore",
  "shards",
]);

/** Formats the first argument of a call. That argument is a key or a name, which is enough to identify the call. */
function formatArgument(argument: unknown): string {
  if (typeof argument === "string") return JSON.stringify(argument);
  if (Array.isArray(argument)) return `[${argument.map(formatArgument).join(", ")}]`;
  return argument === undefined ? "" : "…";
}
