/**
 * Observes the application's calls of a client, and of the leases, messages and other objects that the client returns.
 * The methods are replaced on the objects themselves, because the client recognizes these objects by their identity.
 */
import { types } from "node:util";
import { isPlainObject, isThenable, onAbort, propertiesOf } from "@quorate/base";
import type { Lease } from "@quorate/client";
import { outcomeOf } from "@quorate/sim-cluster";
import { beginWaiting, contexts } from "../nodejs/runtime/context.ts";
import type { Runtime } from "../nodejs/runtime/runtime.ts";
import { type CallSite, callerFiles, callSite, originOf, placeOf } from "../story/callSites.ts";
import type { Result } from "../story/step.ts";
import { brief, formatCall, formatResult, type Step, thrown } from "../story/story.ts";

type Method = (...given: unknown[]) => unknown;

/** The methods whose callback is a job. A check fails if a job never runs. */
const jobMethods = ["lead", "process", "run", "schedule"];
const observed = new WeakSet<object>();
const inheritedMethods = new WeakMap<object, readonly (readonly [PropertyKey, Method])[]>();

/** Reads an own property without calling a getter. */
function dataOf(object: object, key: PropertyKey): unknown {
  return Object.getOwnPropertyDescriptor(object, key)?.value;
}

/** Returns the own and inherited methods of `object`, except those of `Object`. Calls no getter. */
export function methodsOf(object: object): readonly (readonly [PropertyKey, Method])[] {
  const prototype: object | null = Object.getPrototypeOf(object);
  if (prototype === null) return [];
  const inherited =
    typeof object === "function" ? [] : (inheritedMethods.get(prototype) ?? methodsOf(prototype));
  inheritedMethods.set(prototype, inherited);
  const own = Reflect.ownKeys(object).filter(
    (key) => key !== "constructor" && typeof dataOf(object, key) === "function",
  );
  return [...inherited, ...own.map((key) => [key, dataOf(object, key) as Method] as const)];
}

/** False for primitives, and for built-in containers such as arrays, maps and buffers. */
export function isOrdinaryObject(value: unknown): value is object {
  return typeof value === "object" && /Object|AsyncGenerator/.test(Object.prototype.toString.call(value));
}

export class ClientCalls {
  readonly #runtime: Runtime;
  readonly #callbacks = new WeakMap<Method, Method>();
  readonly #jobs = new WeakMap<object, string>();

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
  }

  /** Observes a client, or the result of a synchronous method. `prefix` precedes the names of its methods. */
  observe<T>(value: T, prefix: string = ""): T {
    if (!isOrdinaryObject(value) || observed.has(value) || !this.#wrapMethods(value, prefix)) return value;
    // Groups of methods, such as `cluster.kv` and `cluster.queue.list`.
    for (const key of Object.keys(value)) {
      const group = dataOf(value, key);
      if (typeof group === "function" || isPlainObject(group)) this.#wrapMethods(group, `${prefix}${key}.`);
    }
    return value;
  }

  /**
   * Returns false if `object` has no methods, or is already observed. The client's calls of its own methods are not
   * steps, so each wrapper looks at the file of its caller.
   */
  #wrapMethods(object: object, prefix: string, isAsyncOnly: boolean = false): boolean {
    const methods = observed.has(object) ? [] : methodsOf(object);
    if (methods.length === 0) return false;
    observed.add(object);
    for (const [key, method] of methods) {
      if (isAsyncOnly && !types.isAsyncFunction(method)) continue;
      const apply = (_target: Method, self: unknown, given: unknown[]): unknown =>
        originOf(callerFiles(apply, 1)[0] ?? "") === "quorate"
          ? Reflect.apply(method, self, given)
          : this.#call(prefix, key, given, (passed) => Reflect.apply(method, self, passed));
      Reflect.defineProperty(object, key, {
        value: new Proxy(method, { apply }),
        configurable: true,
        writable: true,
      });
    }
    return true;
  }

  #call(prefix: string, key: PropertyKey, given: unknown[], method: (passed: unknown[]) => unknown): unknown {
    const runtime = this.#runtime;
    const name = typeof key === "string" ? key : "dispose";
    const site = callSite();
    // The first argument is enough to identify an object, as in `queue("mail")`.
    const subject =
      key === Symbol.asyncIterator ? prefix : `${formatCall(prefix + name, given.slice(0, 1))}.`;
    // The functions of a state machine run in the nodes, and are not callbacks of this process.
    const passed = name === "machine" ? given : given.map((each) => this.#passed(each, subject, site));
    const job = jobMethods.includes(name) ? given.find((each) => typeof each === "function") : undefined;
    if (job) this.#jobs.set(job, `${name}()${site.place && ` at ${site.place}`}`);
    if (job) this.#countJob(job, 0);
    const handled: Promise<unknown>[] = [];
    const invoke = (): unknown => {
      runtime.handled = handled;
      try {
        return contexts.run(runtime, method, passed);
      } finally {
        runtime.handled = undefined;
      }
    };
    const wasRunning = runtime.isRunning;
    // A search aims only at calls that it has seen to be asynchronous.
    runtime.reach({ kind: "call", phase: "before", name, site });
    // The search may just have paused or killed the process. A promise callback then waits with it.
    const result = wasRunning && !runtime.isRunning ? Promise.resolve().then(invoke) : invoke();
    if (!types.isPromise(result)) return this.observe(result, subject);
    const call = formatCall(prefix + name, given);
    const { run } = runtime;
    const step: Step = Object.assign(run.story.begin(runtime.name, "call", call, site.place), { call });
    step.outcome = "open";
    const endWaiting = beginWaiting(run, runtime.name, call);
    const end = (outcome: Step["outcome"], result: Result | undefined): void => {
      const text = `${call}${result ? ` ${formatResult(result)}` : ""}${runtime.staleness}`;
      Object.assign(step, { outcome, result, staleMs: runtime.staleMs, text });
      run.story.happen(step);
      run.story.end(step);
      endWaiting();
    };
    const followed = result.then(
      (value) => {
        end(
          "ok",
          value === undefined
            ? undefined
            : { kind: "value", value: brief(name === "next" ? (propertiesOf(value).value ?? value) : value) },
        );
        // A method that runs a callback returns the application's own value.
        if (given.every((each) => typeof each !== "function")) this.#received(value, subject, site);
        runtime.reach({ kind: "call", phase: "after", name, site });
        return value;
      },
      (error: unknown) => {
        end(outcomeOf(error), thrown(error));
        runtime.reach({ kind: "call", phase: "after", name, site });
        throw error;
      },
    );
    // The client reports the errors of some calls itself, so they need not be awaited.
    if (handled.includes(result)) followed.catch(() => {});
    return followed;
  }

  #countJob(callback: object, calls: number): void {
    const { jobs } = this.#runtime.run;
    const job = this.#jobs.get(callback);
    if (job !== undefined) jobs.set(job, (jobs.get(job) ?? 0) + calls);
  }

  /** Wraps the callbacks in an argument. */
  #passed(value: unknown, subject: string, site: CallSite): unknown {
    if (typeof value === "function") return this.#callback(value as Method, subject, site);
    if (types.isProxy(value) || !isPlainObject(value) || observed.has(value)) return value;
    const listeners = methodsOf(value).filter(([key]) => /^on[A-Z]/.test(String(key)));
    if (listeners.length === 0) return value;
    return {
      ...value,
      ...Object.fromEntries(listeners.map(([key, fn]) => [key, this.#callback(fn, subject, site)])),
    };
  }

  #callback(callback: Method, subject: string, site: CallSite): Method {
    const { grants, name, run } = this.#runtime;
    const rethrow = (error: unknown): never => {
      run.failIfBug(error);
      this.#countJob(callback, -1);
      if (this.#runtime.isAlive) {
        const remark = { topic: "callbackError", value: brief(error, 64) } as const;
        run.story.note(name, `its callback throws ${remark.value}`, placeOf(error), { remark });
      }
      throw error;
    };
    const apply = (_target: Method, self: unknown, given: unknown[]): unknown => {
      this.#countJob(callback, 1);
      const held = given.flatMap((each) => this.#received(each, subject, site));
      try {
        const result = Reflect.apply(callback, self, given);
        if (!isThenable(result)) return result;
        for (const lease of held) grants.set(lease, Infinity);
        return Promise.resolve(result)
          .catch(rethrow)
          .finally(() => held.map((lease) => grants.delete(lease)));
      } catch (error) {
        return rethrow(error);
      }
    };
    const wrapped = this.#callbacks.get(callback) ?? new Proxy(callback, { apply });
    this.#callbacks.set(callback, wrapped);
    return wrapped;
  }

  /** Observes the objects in a result or in an argument of a callback. Returns the leases among them. */
  #received(value: unknown, subject: string, site: CallSite, depth: number = 0): readonly Lease[] {
    if (depth > 1) return [];
    if (Array.isArray(value)) return value.flatMap((each) => this.#received(each, subject, site, depth + 1));
    if (!isOrdinaryObject(value)) return [];
    // The client does not export the classes of these objects, so each is recognized by a method that only it has.
    const has = (key: PropertyKey): boolean => typeof Reflect.get(value, key) === "function";
    if (has("sequencer")) {
      if (this.#wrapMethods(value, "lease.", true)) this.#granted(value as Lease, site);
      return [value as Lease];
    }
    if (has("ack") && this.#wrapMethods(value, "message.")) {
      const { name, run } = this.#runtime;
      const body = brief(Reflect.get(value, "body"));
      const step = Object.assign(run.story.begin(name, "call", `receives ${body}`, site.place), {
        subkind: "message",
        call: body,
        outcome: "ok",
      });
      run.story.end(step);
    } else if (has("checkpoint")) this.#wrapMethods(value, "run.");
    else if (has(Symbol.asyncDispose) || has("close")) this.#wrapMethods(value, subject);
    return ["lease", "value"].flatMap((key) => this.#received(dataOf(value, key), subject, site, depth + 1));
  }

  /** Shows the lease in the story until it ends. */
  #granted(lease: Lease, site: CallSite): void {
    const { grants, name, onEnd, run } = this.#runtime;
    const step = run.story.begin(
      name,
      "lease",
      `holds ${brief(lease.name)} in term ${lease.term}`,
      site.place,
    );
    const end = (): void => {
      onEnd.delete(end);
      cancel();
      run.story.end(step);
      if (grants.has(lease)) grants.set(lease, step.endMs);
    };
    let cancel = (): void => {};
    // A paused process does not notice when its lease ends.
    const check = (): void => {
      const leftMs = lease.remainingMs();
      // A job's signal aborts before its lease ends, and nothing signals the release.
      const waitMs = lease.signal.aborted ? Math.min(leftMs, 5) : leftMs;
      cancel();
      if (leftMs === 0) end();
      else if (waitMs < Infinity) cancel = run.world.scheduler.schedule(waitMs, undefined, check);
    };
    onEnd.add(end);
    onAbort(lease.signal, check);
    check();
    run.onGrant?.(lease.remainingMs());
  }
}
