/**
 * An instance of a remote class, such as the fake of a database client. Such a client mixes requests with local calls,
 * as in `await client.multi().set(key, value).exec()`, and only the caller's `await` tells them apart.
 *
 * So a call first returns a placeholder. If the caller reads `then`, `catch` or `finally` of it, the call is sent as a
 * request. If the caller reads anything else, or nothing before the next tick, the call runs locally.
 */
import { isThenable } from "@quorate/base";
import { inRealTime } from "../nodejs/runtime/context.ts";
import { isOrdinaryObject } from "./clientCalls.ts";

/** The two ways to make one call. */
export interface PreparedCall {
  send(): Promise<unknown>;
  runLocally(): unknown;
}

const promiseMethods: readonly PropertyKey[] = ["then", "catch", "finally"];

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
    return isLocal
      ? value.bind(target)
      : (...given: unknown[]) => this.#call(this.#prepare(target, key, given));
  }

  #call(call: PreparedCall): object {
    let result: unknown;
    const runLocally = (): void => {
      result = call.runLocally();
    };
    this.#undecided.add(runLocally);
    this.#decideSoon();
    const get = (_target: object, key: string | symbol): unknown => {
      if (!promiseMethods.includes(key)) this.#decide();
      else if (this.#undecided.delete(runLocally)) result = call.send();
      return this.#read(Object(result), key);
    };
    return new Proxy({}, { get });
  }

  #decideSoon(): void {
    inRealTime(() => process.nextTick(() => this.#decide()));
  }

  #decide(): void {
    for (const runLocally of this.#undecided) if (this.#undecided.delete(runLocally)) runLocally();
  }
}
