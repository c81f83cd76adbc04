/** Turns an object into a service at the other end of a network. */
import { types } from "node:util";
import { deferred, invalidArgument, isPlainObject, propertiesOf, showValue } from "@quorate/base";
import { number, optionSet, parseOptions, text, withDefault } from "@quorate/base/options";
import { type Context, contexts, currentContext, follow, inRealTime } from "../nodejs/runtime/context.ts";
import { ExternalCall } from "../nodejs/runtime/externalCall.ts";
import { exited, Runtime } from "../nodejs/runtime/runtime.ts";
import { defaultLatencyMs, type RemoteFault, type Service, travelMs } from "../nodejs/runtime/service.ts";
import { currentSite, maxFrames } from "../story/callSites.ts";
import { brief, duration, formatCall, formatResult, repeatable, type Step, thrown } from "../story/story.ts";
import { isOrdinaryObject, methodsOf } from "./clientCalls.ts";

/** `T`, with methods that return promises. */
export type Remote<T> = T extends (...given: never[]) => Promise<unknown>
  ? T
  : T extends (...given: infer Given) => infer Result
    ? (...given: Given) => Promise<Awaited<Result>>
    : { readonly [Key in keyof T]: T[Key] extends Data ? T[Key] : Remote<T[Key]> };

type Data = readonly unknown[] | Date | ArrayBufferView | Promise<unknown>;

export interface RemoteOptions {
  /** The name of the service in reports, such as `db`. Default: none. */
  readonly name?: string;
  /** The mean time of a round trip. Default: 10 ms. */
  readonly latencyMs?: number;
}

const remoteOptions = optionSet<RemoteOptions, "latencyMs">({
  name: text,
  latencyMs: withDefault(number(1, 1e6), defaultLatencyMs),
});

type Method = (...given: unknown[]) => unknown;

interface Link {
  readonly service: Service;
  readonly latencyMs: number;
}

interface Request extends Link {
  readonly caller: Context;
  readonly target: object;
  readonly method: Method;
  readonly name: string;
  readonly given: readonly unknown[];
}

function connectionError(code: "ECONNRESET" | "ECONNREFUSED"): Error {
  const message = code === "ECONNRESET" ? "The connection was lost." : "The service is down.";
  return Object.assign(new Error(message), { code });
}

/** Copies data, as a network would. `convert` handles functions, and the objects that have methods. */
function copied(
  value: unknown,
  convert: (value: object) => unknown,
  seen = new Map<object, unknown>(),
): unknown {
  if (typeof value === "function") return convert(value);
  if (typeof value !== "object" || value === null || types.isProxy(value)) return value;
  if (seen.has(value)) return seen.get(value);
  const copy = (each: unknown): unknown => copied(each, convert, seen);
  // A cycle leads back to the original.
  seen.set(value, value);
  let result: unknown = value;
  // The strings of a tagged template have a `raw` property.
  if (Array.isArray(value)) result = "raw" in value ? value : value.map(copy);
  else if (types.isMap(value)) result = new Map([...value].map(([key, each]) => [key, copy(each)]));
  else if (types.isSet(value)) result = new Set([...value].map(copy));
  else if (types.isDate(value)) result = new Date(value);
  else if (types.isUint8Array(value)) result = Uint8Array.prototype.slice.call(value);
  else if (isOrdinaryObject(value) && methodsOf(value).length > 0) result = convert(value);
  else if (isOrdinaryObject(value) && (isPlainObject(value) || Object.keys(value).length > 0)) {
    const fields = Object.entries(value).map(([key, each]) => [key, copy(each)]);
    result = Object.setPrototypeOf({ ...value, ...Object.fromEntries(fields) }, Object.getPrototypeOf(value));
  }
  seen.set(value, result);
  return result;
}

export class Remotes {
  readonly services: Map<object, Service> = new Map();
  readonly #test: Context;
  readonly #targets = new WeakMap<object, object>();
  /** The objects with methods that belong to a service, which recognizes them when they are passed back. */
  readonly #served = new WeakSet<object>();
  /** A process must be able to remove a listener, so each function has one wrapper. */
  readonly #callbacks = new WeakMap<Context, WeakMap<Method, Method>>();
  /** The callbacks of the request whose method is in its synchronous part. */
  #inline: readonly Method[] = [];

  constructor(test: Context) {
    this.#test = test;
  }

  connect<T extends object>(object: T, options: RemoteOptions = {}): Remote<T> {
    const service = this.serviceOf(object);
    // PGlite is an optional package, so it is recognized by a method.
    if ("execProtocolRaw" in service.object) {
      throw invalidArgument(
        "remote() cannot take PGlite, because all callers would share its transaction. Add postgres() to the hosts, " +
          "and connect to it with your driver.",
      );
    }
    const { name, latencyMs } = parseOptions(remoteOptions, options, "remote()");
    const own = typeof service.object === "function" ? service.object.name || "remote" : "";
    service.name ??= name ?? (own || undefined);
    return this.#proxy({ service, latencyMs }, service.object, name ?? own) as Remote<T>;
  }

  inject(object: object, kind: RemoteFault, forMs: number): void {
    const { scheduler, trace } = this.#test.run.world;
    const service = this.serviceOf(object);
    trace.fault(kind, describeRemoteFault(kind, forMs, [service.name]));
    if (kind === "outage") {
      service.downUntilMs = Math.max(service.downUntilMs, scheduler.nowMs + forMs);
      for (const reset of service.onOutage) reset();
    } else service.faults.push({ kind, forMs });
  }

  serviceOf(given: object): Service {
    const isObject = typeof given === "function" || (typeof given === "object" && given !== null);
    if (!isObject || types.isPromise(given)) {
      throw invalidArgument(`Expected an object or a function, but got ${showValue(given)}.`);
    }
    const object = this.#targets.get(given) ?? given;
    const service = this.services.get(object) ?? { object, downUntilMs: 0, onOutage: new Set(), faults: [] };
    this.services.set(object, service);
    return service;
  }

  /** A result, such as a transaction, keeps its synchronous methods, so that its type stays true. */
  #proxy(link: Link, target: object, path: string, isResult: boolean = false): object {
    const send = (method: Method, name: string, given: unknown[]): Promise<unknown> =>
      this.#send({ ...link, caller: currentContext() ?? this.#test, target, method, name, given });
    // A proxy of a frozen object could not return other values than the object has.
    const base = typeof target === "function" || Object.isExtensible(target) ? target : Object.create(target);
    const proxy: object = new Proxy(base, {
      apply: (_base, _self, given) => send(target as Method, path, given),
      // The instance would be local, so no fault could affect it.
      construct: () => {
        throw this.#test.run.refuse(
          `remote() got the class ${path}, which was called with new`,
          "Pass an instance to remote(). For Redis, add redis() to the hosts, and keep the real client.",
        );
      },
      set: (_base, key, value) => Reflect.set(target, key, value),
      get: (_base, key) => {
        const value: unknown = Reflect.get(target, key);
        if (key === "prototype" || key in (typeof target === "function" ? Function : Object).prototype) {
          return value;
        }
        if (value === target) return proxy;
        const name = `${path}${path && "."}${String(key)}`;
        const isLocal = (isResult || typeof key === "symbol") && !types.isAsyncFunction(value);
        if (typeof value === "function") {
          return isLocal ? value.bind(target) : (...given: unknown[]) => send(value as Method, name, given);
        }
        const isService = isOrdinaryObject(value) || types.isMap(value) || types.isSet(value);
        return isService && !isLocal ? this.#proxy(link, value, name) : value;
      },
    });
    this.#targets.set(proxy, target);
    this.#served.add(target);
    return proxy;
  }

  #returned(link: Link, value: unknown): unknown {
    return copied(value, (object) => {
      this.#served.add(object);
      const isService = methodsOf(object).some(([, method]) => types.isAsyncFunction(method));
      return isService ? this.#proxy(link, object, "", true) : object;
    });
  }

  #send(request: Request): Promise<unknown> {
    const site = currentSite(maxFrames);
    const { caller, name, service } = request;
    const { run } = this.#test;
    const runtime = caller instanceof Runtime ? caller : undefined;
    const call = formatCall(name, request.given);
    const given = request.given.map(
      (each) => this.#targets.get(each as object) ?? copied(each, (same) => same),
    );
    const exchange = async (): Promise<unknown> => {
      const step: Step = Object.assign(run.story.begin(runtime?.name ?? "", "remote", call, site.place), {
        call,
      });
      step.outcome = "open";
      try {
        return await inRealTime(() => this.#exchange({ ...request, given }, step));
      } finally {
        runtime?.reach({ kind: "remote", phase: "after", name, site, service: service.object });
      }
    };
    runtime?.reach({ kind: "remote", phase: "before", name, site, service: service.object });
    const result = runtime?.isRunning === false ? Promise.resolve().then(exchange) : exchange();
    return follow(run, runtime?.name ?? "world", call, result);
  }

  /** Continues whatever happens to the caller, as a request in the network does. */
  async #exchange(request: Request, step: Step): Promise<unknown> {
    const { caller, service } = request;
    const { run } = this.#test;
    const { scheduler, trace } = run.world;
    const travel = (extraMs: number): Promise<void> =>
      new Promise((resolve) =>
        scheduler.schedule(extraMs + travelMs(caller, request.latencyMs), undefined, resolve),
      );
    const fault = service.faults.shift();
    let failure: { readonly error: unknown } | undefined;
    const disconnect = (code: "ECONNRESET" | "ECONNREFUSED"): void => {
      failure = { error: connectionError(code) };
    };
    let result: unknown;
    await travel(fault?.kind === "lateRequest" ? fault.forMs : 0);
    run.story.happen(step);
    if (scheduler.nowMs < service.downUntilMs) {
      disconnect("ECONNREFUSED");
    } else if (fault?.kind === "lostRequest" || run.isOver) {
      disconnect("ECONNRESET");
    } else {
      result = await this.#invoke(request).catch((error: unknown) => {
        run.failIfBug(error);
        failure = { error: error === exited ? connectionError("ECONNRESET") : error };
      });
    }
    step.outcome = failure ? "failed" : "ok";
    if (failure) step.result = thrown(failure.error);
    else if (fault?.kind === "lostResponse") {
      disconnect("ECONNRESET");
      step.outcome = "unknown";
      step.lost = "response";
      step.text += " takes effect, but throws ECONNRESET";
    } else if (result !== undefined) step.result = { kind: "value", value: brief(result) };
    if (step.result) step.text += ` ${formatResult(step.result)}`;
    if (caller instanceof Runtime) {
      step.staleMs = caller.staleMs;
      step.text += caller.staleness;
    }
    trace.note(step.process, repeatable(step.text));
    await travel(0);
    run.story.end(step);
    if (failure) throw failure.error;
    return result;
  }

  async #invoke(request: Request): Promise<unknown> {
    const external = new ExternalCall(this.#test, `The remote call ${request.name}()`, false);
    return this.#returned(request, await external.call(() => this.#apply(request)));
  }

  #apply(request: Request): unknown {
    const { given, method, target } = request;
    const callbacks: Method[] = [];
    const pass = (value: unknown): unknown => {
      if (typeof value === "function") {
        callbacks.push(value as Method);
        return this.#callback(request, value as Method);
      }
      const methods = isPlainObject(value) && !this.#served.has(value) ? methodsOf(value) : [];
      if (methods.length === 0) return value;
      return { ...(value as object), ...Object.fromEntries(methods.map(([key, each]) => [key, pass(each)])) };
    };
    this.#inline = callbacks;
    try {
      return Reflect.apply(method, target, given.map(pass));
    } finally {
      this.#inline = [];
    }
  }

  /** Wraps a listener, or the body of a transaction, so that it runs in the caller's process. */
  #callback(request: Request, callback: Method): Method {
    const { caller } = request;
    const runtime = caller instanceof Runtime ? caller : undefined;
    const apply = (_target: Method, self: unknown, given: unknown[]): unknown => {
      const passed = given.map((each) => this.#returned(request, each));
      const invoke = (): unknown => contexts.run(caller, Reflect.apply, callback, self, passed);
      // An emitter ignores the result, so an error is an uncaught error of the listener's process.
      if ("emit" in propertiesOf(self) || "dispatchEvent" in propertiesOf(self)) {
        return caller.dispatch(invoke);
      }
      // A predicate or an update function is part of the request, like a stored procedure.
      const isInline = this.#inline.includes(callback) && !types.isAsyncFunction(callback);
      const isDelayed = runtime?.isRunning === false && !isInline;
      const result = isDelayed ? contexts.run(caller, () => Promise.resolve().then(invoke)) : invoke();
      if (!types.isPromise(result)) return result;
      const endWait = currentContext()?.wait();
      const settled = deferred<unknown>();
      const disconnect = (): void => settled.reject(connectionError("ECONNRESET"));
      const end = (): void => {
        runtime?.onEnd.delete(disconnect);
        endWait?.();
      };
      result.then(settled.resolve, (error: unknown) => {
        caller.run.failIfBug(error);
        settled.reject(error);
      });
      settled.promise.then(end, end);
      runtime?.onEnd.add(disconnect);
      if (runtime?.isAlive === false) disconnect();
      return settled.promise;
    };
    const known = this.#callbacks.get(caller) ?? new WeakMap<Method, Method>();
    this.#callbacks.set(caller, known.set(callback, known.get(callback) ?? new Proxy(callback, { apply })));
    return known.get(callback) as Method;
  }
}

/** `names` are those of the services that the fault affects. */
export function describeRemoteFault(
  kind: RemoteFault,
  forMs: number,
  names: readonly Service["name"][],
): string {
  const affected = new Set(names.map((name) => name ?? "a remote object"));
  return {
    lateRequest: `REQUEST DELAYED by ${duration(forMs)}`,
    lostRequest: "REQUEST LOST",
    lostResponse: "RESPONSE LOST",
    outage: `OUTAGE of ${[...affected].join(" and ")} for ${duration(forMs)}`,
  }[kind];
}
