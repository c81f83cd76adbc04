/**
 * Shares a cluster among all evaluations of a module. Hot reloading evaluates a module again, and a bundler can put a
 * copy of it, and of this package, into several bundles. Only `globalThis` is common to all of them.
 */

import { emitWarning, errorText, invalidArgument, QuorateError, whenAborted, within } from "@quorate/base";
import type { RequestOptions } from "@quorate/client-base";
import type { StopOptions } from "@quorate/recipes";
import type { Cluster } from "./api/cluster.ts";
import { checkOptions } from "./options.ts";

/** A cluster that starts on first use. See `shared()`. */
export interface SharedCluster<C extends Cluster = Cluster> {
  /**
   * Returns the cluster, and starts it if it is not running. Concurrent calls share one start. If the start fails or
   * the node stops on its own, the next call starts it again. Aborting `signal` ends only this call's wait.
   *
   * Rejects with the error of the start, with `INVALID_ARGUMENT` if the cluster runs with other options, with `CLOSED`
   * after `close()`, or with `ABORTED`.
   */
  get(options?: Pick<RequestOptions, "signal">): Promise<C>;
  /**
   * Calls `work` each time the cluster has started, and soon if it is running. Does not start the cluster.
   *
   * Registering a `name` again stops the earlier work before the new work is called. So that it can be stopped, `work`
   * must return an object with a `close()` method, such as a schedule or a queue worker, or else pass `signal` on. An
   * error of `work` becomes a process warning. Throws `INVALID_ARGUMENT` or `CLOSED`.
   */
  register(name: string, work: (cluster: C, signal: AbortSignal) => unknown): void;
  /**
   * Closes the cluster for all modules, and stops the registered work. Waits only for the cluster and its recipes.
   * Closing the object that `get()` returned has the same effect. A later call of `shared()` can use the name again.
   * Idempotent.
   */
  close(options?: StopOptions): Promise<void>;
}

/**
 * Returns a handle to the one cluster with this `name` in the current thread. The cluster survives hot reloading, and
 * is the same in every bundle. `start` is `join`, `connect`, or a function that calls one of them.
 *
 * Nothing starts before the first `get()`, so a module can call `shared()` at its top level. Throws `INVALID_ARGUMENT`.
 */
export function shared<Options extends object, C extends Cluster>(
  name: string,
  start: (options: Options) => C | Promise<C>,
  options: NoInfer<Options>,
): SharedCluster<C> {
  if (typeof name !== "string" || typeof start !== "function" || typeof options !== "object" || !options) {
    throw invalidArgument(
      'shared() takes a name, a function and options, as in shared("main", join, { id: "a" })',
    );
  }
  const settings = settingsOf(options);
  const slots = processWide("shared", () => new Map<string, Slot>());
  const previous = slots.get(name);
  const slot = previous && !previous.closing ? previous : new Slot(name, previous?.closing);
  slots.set(name, slot);
  return {
    async get(given = {}) {
      const { signal } = checkOptions("shared.get", given);
      const cluster = signal?.aborted
        ? undefined
        : await within(
            slot.get(settings, () => start(options)),
            signal,
          );
      if (cluster !== undefined) return cluster as C;
      throw new QuorateError("ABORTED", `Aborted while waiting for ${slot.subject}.`, {
        cause: signal?.reason,
      });
    },
    register(key, work) {
      if (typeof key !== "string" || typeof work !== "function") {
        throw invalidArgument("register() takes a name and a function");
      }
      slot.requireOpen();
      slot.register(key, work as SharedWork);
    },
    close: (stop) => slot.close(stop),
  };
}

/** Returns a value that all copies of this package in the current thread have in common. */
export function processWide<T>(name: string, create: () => T): T {
  const key = Symbol.for(`quorate.${name}`);
  if (Reflect.get(globalThis, key) === undefined) Reflect.set(globalThis, key, create());
  return Reflect.get(globalThis, key);
}

/** Calls `listener` as soon as the application starts to close `cluster`. */
export function onClose(cluster: Cluster, listener: () => void): void {
  for (const method of ["close", Symbol.asyncDispose] as const) {
    const close: (options?: StopOptions) => PromiseLike<void> = cluster[method].bind(cluster);
    cluster[method] = (options?: StopOptions) => {
      listener();
      return Promise.resolve(close(options));
    };
  }
}

type SharedWork = (cluster: Cluster, signal: AbortSignal) => unknown;
type Closable = { close?(): unknown };
/** The JSON text of each option. */
type Settings = Readonly<Record<string, string | undefined>>;

interface Registration {
  readonly work: SharedWork;
  readonly replaced: AbortController;
  /** Resolves when this work, and all earlier work with its name, has stopped. */
  stopped: Promise<void>;
}

/** Each evaluation of a module creates new objects for these options, so they cannot be compared. */
const uncompared = ["logger", "signal", "network", "clock", "random"];
/** Longer than a recipe needs to close. */
const slowStopMs = 10_000;

function settingsOf(options: object): Settings {
  const entries = Object.entries(options).flatMap(([name, value]): [string, unknown][] => {
    if (name === "env") return Object.entries(value ?? {}).filter(([key]) => key.startsWith("QUORATE_"));
    return uncompared.includes(name) ? [] : [[name, value]];
  });
  try {
    return Object.fromEntries(entries.map(([name, value]) => [name, JSON.stringify(value)]));
  } catch (error) {
    throw invalidArgument(`shared() cannot compare the options: ${errorText(error)}`);
  }
}

/** Other copies of this package use an instance of this class, so its public members must stay compatible. */
class Slot {
  readonly subject: string;
  closing: Promise<void> | undefined;
  readonly #predecessor: Promise<void> | undefined;
  readonly #registrations: Map<string, Registration> = new Map();
  #started: { readonly settings: Settings; readonly cluster: Promise<Cluster> } | undefined;
  #running: Cluster | undefined;

  constructor(name: string, predecessor: Promise<void> | undefined) {
    this.subject = `the shared cluster ${JSON.stringify(name)}`;
    // The caller of `close()` gets its error. The cluster is closed even then.
    this.#predecessor = predecessor?.catch(() => {});
  }

  async get(settings: Settings, start: () => Cluster | Promise<Cluster>): Promise<Cluster> {
    this.requireOpen();
    this.#started ??= { settings, cluster: this.#start(start) };
    const { settings: used, cluster } = this.#started;
    const changed = Object.keys({ ...used, ...settings }).filter((name) => used[name] !== settings[name]);
    if (changed.length > 0) {
      throw invalidArgument(
        `Cannot change ${changed.join(", ")} while ${this.subject} is running. Restart the process, or use another name`,
      );
    }
    await cluster;
    this.requireOpen();
    return cluster;
  }

  register(name: string, work: SharedWork): void {
    const previous = this.#registrations.get(name);
    previous?.replaced.abort();
    const stopped = previous?.stopped ?? Promise.resolve();
    const registration = { work, replaced: new AbortController(), stopped };
    this.#registrations.set(name, registration);
    if (this.#running !== undefined) registration.stopped = this.#run(name, registration, this.#running);
  }

  close(options?: StopOptions): Promise<void> {
    // The options must reach the jobs before `#stopWork` closes them with the defaults.
    if (options !== undefined && this.#running !== undefined) return this.#running.close(options);
    // `get()` reports a failed start.
    const cluster = this.#started?.cluster.catch(() => undefined);
    this.closing ??= Promise.resolve(this.#predecessor).then(async () => (await cluster)?.close());
    this.#stopWork();
    return this.closing;
  }

  requireOpen(): void {
    if (this.closing === undefined) return;
    throw new QuorateError(
      "CLOSED",
      `Cannot use ${this.subject}, because it was closed for the whole process.`,
    );
  }

  async #start(start: () => Cluster | Promise<Cluster>): Promise<Cluster> {
    let cluster: Cluster & { readonly node?: { readonly closed: Promise<void> } };
    try {
      await this.#predecessor;
      cluster = await start();
      if (typeof cluster?.close !== "function") {
        throw invalidArgument("The function that is passed to shared() must return a cluster");
      }
    } catch (error) {
      this.#started = undefined;
      throw error;
    }
    onClose(cluster, () => {
      // The application's own call reports an error.
      if (this.#running === cluster) this.close().catch(() => {});
    });
    cluster.node?.closed.catch((error: unknown) => {
      if (this.closing !== undefined) return;
      this.#started = this.#running = undefined;
      this.#stopWork();
      const message = `The node of ${this.subject} stopped, and the next get() starts it again: ${errorText(error)}`;
      emitWarning("QUORATE_NODE_STOPPED", message);
    });
    this.#running = cluster;
    for (const [name, { work }] of this.#registrations) this.register(name, work);
    return cluster;
  }

  /** A cluster stops only its own recipes. Other work, such as a timer, would continue and keep the process alive. */
  #stopWork(): void {
    for (const { replaced } of this.#registrations.values()) replaced.abort();
  }

  /** Runs the work after its predecessor has stopped, and until it is replaced or the cluster stops. Never rejects. */
  async #run(name: string, { work, replaced, stopped }: Registration, cluster: Cluster): Promise<void> {
    const warn = (problem: string): void => {
      if (this.closing !== undefined) return;
      const message = `The work ${JSON.stringify(name)} of ${this.subject} ${problem}`;
      emitWarning("QUORATE_RECIPE_FAILING", message);
    };
    await stopped;
    if (replaced.signal.aborted || this.closing !== undefined) return;
    const stopping = new AbortController();
    const advice = "It must return an object with close(), or stop when its signal aborts.";
    const result = (async () => (await work(cluster, stopping.signal)) as Closable | undefined)().then(
      (value) => {
        if (value?.close === undefined && work.length < 2) warn(`cannot be replaced. ${advice}`);
        return value;
      },
      (error: unknown) => void (stopping.signal.aborted || warn(`failed: ${errorText(error)}`)),
    );
    const early = await within(result, replaced.signal);
    await whenAborted(replaced.signal);
    const timer = setTimeout(
      warn,
      slowStopMs,
      `has not stopped, so its replacement waits. ${advice}`,
    ).unref();
    // Closing lets a running job finish, but aborting interrupts it.
    if (early?.close === undefined) stopping.abort();
    try {
      await (await result)?.close?.();
    } catch (error) {
      warn(`did not close: ${errorText(error)}`);
    }
    stopping.abort();
    clearTimeout(timer);
  }
}
