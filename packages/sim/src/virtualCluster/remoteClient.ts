/**
 * An instance of a remote class, such as the fake of a database client. Such a client mixes requests with local calls,
 * as in `await client.multi().set(key, value).exec()`, and only the caller's `await` tells them apart.
 *
 * So a call first returns a placeholder. If the caller reads `then`, `catch` or `finally` of it, the call is sent as a
 * request. If the caller does anything else with it, or nothing before the next tick, the call runs locally.
 */
import { EventEmitter } from "node:events";
import { isThenable } from "@quorate/base";
import { inRealTime } from "../nodejs/runtime/context.ts";
import { isOrdinaryObject, methodsOf } from "./clientCalls.ts";

/** The two ways to make one call. */
export interface PreparedCall {
  send(): Promise<unknown>;
  runLocally(): unknown;
  /** Fails the run, because the caller has got a placeholder in place of this result. */
  refuse(result: unknown): void;
}

const promiseMethods: readonly PropertyKey[] = ["then", "catch", "finally"];

/** A placeholder is an object with methods. In place of data, such as `false`, it would mislead its caller. */
function isData(result: unknown): boolean {
  if (result === undefined || isThenable(result)) return false;
  return !isOrdinaryObject(result) || methodsOf(result).length === 0;
}

/**
 * Does what a server does when a client's process ends. Otherwise, subscriptions would outlast the run. The names are
 * those of ioredis, and a client without them is left alone.
 */
export function closeClient(client: object): void {
  // A client that the service has already closed may reject these calls.
  void Promise.allSettled(
    ["unsubscribe", "punsubscribe", "disconnect"].map(async (name) => Object(client)[name]?.()),
  );
}

export class RemoteClient {
  readonly #prepare: (target: object, key: string, given: unknown[]) => PreparedCall;
  /** Each function runs a call that nobody has awaited yet. */
  readonly #undecided = new Set<() => void>();

  /** Must precede the creation of the instance, so that its listeners are added before its first event. */
  constructor(prepare: (target: object, key: string, given: unknown[]) => PreparedCall) {
    this.#prepare = prepare;
    this.#decideSoon();
  }

  viewOf(target: object): object {
    return new Proxy(target, { get: (_target, key) => this.#read(target, key) });
  }

  #read(target: object, key: string | symbol): unknown {
    // An earlier call may define the method.
    if (!(key in target)) this.#decide();
    const value: unknown = Reflect.get(target, key);
    if (key in Object.prototype) return value;
    if (typeof value !== "function") return isOrdinaryObject(value) ? this.viewOf(value) : value;
    const isLocal = typeof key === "symbol" || (isThenable(target) && promiseMethods.includes(key));
    if (isLocal) return value.bind(target);
    if (!("emit" in target && key in EventEmitter.prototype))
      return (...given: unknown[]) => this.#call(this.#prepare(target, key, given));
    // The methods of an emitter are never requests, so they need no placeholder.
    return (...given: unknown[]) => {
      const result = this.#prepare(target, key, given).runLocally();
      return result === target ? this.viewOf(target) : result;
    };
  }

  #call(call: PreparedCall): object {
    let result: unknown;
    const runLocally = (): void => {
      result = call.runLocally();
      if (isData(result)) call.refuse(result);
    };
    this.#undecided.add(runLocally);
    this.#decideSoon();
    const decided = (key: PropertyKey = ""): object => {
      if (!promiseMethods.includes(key)) this.#decide();
      else if (this.#undecided.delete(runLocally)) result = call.send();
      return Object(result);
    };
    return new Proxy(
      {},
      {
        get: (_, key) => this.#read(decided(key), key),
        has: (_, key) => key in decided(key),
        set: (_, key, value) => Reflect.set(decided(), key, value),
        getPrototypeOf: () => Object.getPrototypeOf(decided()),
      },
    );
  }

  #decideSoon(): void {
    inRealTime(() => process.nextTick(() => this.#decide()));
  }

  #decide(): void {
    for (const runLocally of this.#undecided) if (this.#undecided.delete(runLocally)) runLocally();
  }
}
