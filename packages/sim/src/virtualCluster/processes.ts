/** Starts and stops the processes in which application code runs. */
import { deferred, propertiesOf } from "@quorate/base";
import type { Cluster } from "@quorate/client";
import type { SimulatedCluster, SimulatedHost, SimulatedProcess } from "@quorate/sim-cluster";
import { contexts, inRealTime } from "../nodejs/runtime/context.ts";
import type { Run, UncaughtError } from "../nodejs/runtime/run.ts";
import { type ProcessExit, Runtime } from "../nodejs/runtime/runtime.ts";
import { duration, type Step } from "../story/story.ts";
import { ClientCalls } from "./clientCalls.ts";
import type { Remote, RemoteOptions, Remotes } from "./remote.ts";

/** The argument of a process's main function. */
export interface ProcessContext {
  /** A connected client. In the process of a node, it is the embedded client, as `join()` returns it. */
  readonly cluster: Cluster;
  /** The name of the process, which is the same after a restart. */
  readonly name: string;
  /** Aborts when the process is asked to stop. */
  readonly signal: AbortSignal;
  /** The same function as `world.remote`. */
  readonly remote: <T extends object>(object: T, options?: RemoteOptions) => Remote<T>;
}

export type Program = (context: Omit<ProcessContext, "cluster">) => unknown;

/** One start of a process. */
interface Instance {
  readonly runtime: Runtime;
  readonly calls: ClientCalls;
  readonly clients: Set<Cluster>;
  readonly stopping: AbortController;
  usesSignal: boolean;
}

/** The default of `docker stop`. */
const defaultGraceMs = 10_000;

export class Processes {
  /** The current or most recent process of each name that is not a node's. */
  readonly clients: Map<string, SimulatedProcess> = new Map();
  readonly programs: Map<string, Program> = new Map();
  /** The errors that have ended a process whose exit the test has not read. */
  readonly unreadErrors: Map<unknown, UncaughtError> = new Map();
  onExit: ((name: string) => void) | undefined;
  readonly #instances = new Map<unknown, Instance>();
  readonly #downs = new Map<string, Step>();
  readonly #run: Run;
  readonly #cluster: SimulatedCluster;
  readonly #remotes: Remotes;

  constructor(run: Run, cluster: SimulatedCluster, remotes: Remotes) {
    this.#run = run;
    this.#cluster = cluster;
    this.#remotes = remotes;
    run.onFatalError = (uncaught) => this.unreadErrors.set(this.processOf(uncaught.process), uncaught);
    // Each event of a process with application code runs in that process's context. This includes its client's timers.
    cluster.world.execute = (event, owner) => {
      const instance = this.#instances.get(owner);
      if (instance === undefined) event();
      else contexts.run(instance.runtime, event);
    };
  }

  hostOf(name: string): SimulatedHost | undefined {
    return this.#cluster.hosts.find((host) => host.name === name);
  }

  processOf(name: string): SimulatedProcess | undefined {
    return this.hostOf(name)?.process ?? this.clients.get(name);
  }

  exitOf(process: SimulatedProcess): ProcessExit {
    const exit = this.#instances.get(process)?.runtime.exit ?? { code: null };
    const reason = this.hostOf(process.name)?.stopReason;
    return exit.code !== null || reason === undefined ? exit : { code: reason === "closed" ? 0 : 1 };
  }

  /** Runs `program` in the process `name`, now and after each restart. */
  install(name: string, program: Program): void {
    const host = this.hostOf(name);
    const process = this.processOf(name);
    this.programs.set(name, program);
    if (host !== undefined) {
      host.application = {
        start: (started) => this.#runMain(started),
        idle: (closed) => this.#instanceOf(closed).runtime.idle(),
      };
    }
    if (process?.isAlive !== true) this.start(name);
    else if (host === undefined || host.running !== undefined) this.#runMain(process);
  }

  /** Starts the process, unless it is up. */
  start(name: string): SimulatedProcess {
    const host = this.hostOf(name);
    if (host !== undefined) this.#cluster.start(host);
    const known = this.processOf(name);
    if (host !== undefined || known?.isAlive) return known as SimulatedProcess;
    const process = this.#cluster.world.process(name);
    this.#cluster.world.trace.note(name, "process starts");
    this.#cluster.world.addClientHost(name);
    this.clients.set(name, process);
    this.#runMain(process);
    return process;
  }

  /** Calls `create` in `process`, and observes the client that it returns. */
  addClient<Client extends Cluster>(process: SimulatedProcess, create: () => Client): Client {
    const { calls, clients, runtime } = this.#instanceOf(process);
    const client = calls.observe(contexts.run(runtime, create));
    clients.add(client);
    return client;
  }

  kill(process: SimulatedProcess, isSilent: boolean): void {
    if (!process.isAlive) return;
    const host = this.hostOf(process.name);
    if (host !== undefined) this.#cluster.crash(host, isSilent);
    else {
      process.kill();
      this.#cluster.world.network.processEnded(process, isSilent);
    }
  }

  /** See `world.stop`. */
  stop(process: SimulatedProcess, graceMs: number = defaultGraceMs): Promise<ProcessExit> {
    const instance = this.#instanceOf(process);
    const { clients, runtime, stopping } = instance;
    const host = this.hostOf(process.name);
    const ended = deferred<ProcessExit>();
    const cancel = this.#cluster.world.scheduler.schedule(graceMs, undefined, () => {
      this.#run.story.note(process.name, `is killed, because it has not stopped after ${duration(graceMs)}`);
      this.kill(process, false);
    });
    process.onExit(() => {
      cancel();
      ended.resolve(this.exitOf(process));
    });
    const shutDown = async (): Promise<void> => {
      runtime.lastUncaught = undefined;
      stopping.abort();
      if (runtime.events.emit("SIGTERM", "SIGTERM") || instance.usesSignal) await runtime.idle();
      else if (runtime.hasMain) {
        this.#run.story.note(process.name, "dies at once, because it has no SIGTERM handler", "", {
          subkind: "exit",
        });
        return runtime.terminate({ code: null });
      }
      if (host !== undefined) return inRealTime(() => this.#cluster.stop(host, false));
      await Promise.all([...clients].map((client) => client.close()));
      runtime.terminate({ code: runtime.exitCode });
    };
    process.clock.defer(() => runtime.dispatch(() => void shutDown()));
    return ended.promise;
  }

  /** Ends the transactions that are open when the run ends. */
  end(): void {
    for (const { runtime } of this.#instances.values()) runtime.end();
  }

  #runMain(process: SimulatedProcess): void {
    const { name } = process;
    const program = this.programs.get(name);
    if (program === undefined) return;
    const instance = this.#instanceOf(process);
    const { runtime, stopping } = instance;
    runtime.hasMain = true;
    const main = async (): Promise<unknown> =>
      program({
        name,
        // A main function that reads `signal` counts as one that handles SIGTERM.
        get signal() {
          instance.usesSignal = true;
          return stopping.signal;
        },
        remote: (object, options) => this.#remotes.connect(object, options),
      });
    const failed = (error: unknown): void => {
      const { code, name } = propertiesOf(error);
      const isStopped = name === "AbortError" || code === "ABORTED" || code === "CLOSED";
      if (!isStopped || !stopping.signal.aborted) runtime.uncaught(error, "uncaughtException");
    };
    process.clock.defer(() => runtime.dispatch(() => void main().catch(failed)));
  }

  #instanceOf(process: SimulatedProcess): Instance {
    const known = this.#instances.get(process);
    if (known !== undefined) return known;
    const { name } = process;
    const { story } = this.#run;
    const runtime = new Runtime(this.#run, process, () => this.kill(process, false));
    const calls = new ClientCalls(runtime);
    const instance = {
      runtime,
      calls,
      clients: new Set<Cluster>(),
      stopping: new AbortController(),
      usesSignal: false,
    };
    this.#instances.set(process, instance);
    if (this.#downs.has(name)) story.note(name, "starts again");
    story.end(this.#downs.get(name));
    process.onExit(() => {
      for (const step of story.steps) if (step.process === name && step.kind === "call") story.end(step);
      this.#downs.set(name, story.begin(name, "down", "down"));
      this.onExit?.(name);
    });
    return instance;
  }
}
