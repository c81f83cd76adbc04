/** Starts the entry file of a service in simulated processes. One instance serves all runs of a search. */

import { createRequire, isBuiltin } from "node:module";
import { isAbsolute, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { stripVTControlCharacters } from "node:util";
import { cached, errorText, invalidArgument, isError, isRecord, isThenable, showValue } from "@quorate/base";
import { addressOf, type SimulatedHost } from "@quorate/sim-cluster";
import { BuiltIns, type Identity } from "../nodejs/modules/builtIns.ts";
import { Registry } from "../nodejs/modules/registry.ts";
import { Sources } from "../nodejs/modules/sources.ts";
import { realGlobal } from "../nodejs/real.ts";
import { contexts, currentContext, inRealTime } from "../nodejs/runtime/context.ts";
import { afterRuns } from "../nodejs/runtime/globals.ts";
import type { Run } from "../nodejs/runtime/run.ts";
import type { Runtime } from "../nodejs/runtime/runtime.ts";
import { entryPackages, packageOf } from "../story/callSites.ts";
import { withStory } from "../virtualCluster/failure.ts";
import type { ProcessContext, Program } from "../virtualCluster/processes.ts";
import type { VirtualWorld } from "../virtualCluster/virtualWorld.ts";
import { type ClusterAccess, type NodeSettings, quorateModule } from "./quorateModule.ts";

type Variables = Readonly<Record<string, string | undefined>>;

/** See `ServiceOptions`. */
interface EntryOptions {
  readonly entry?: string | URL;
  readonly env?: Variables | ((name: string) => Variables);
  readonly modules?: (context: Pick<ProcessContext, "name" | "remote"> & { state: unknown }) => object;
  readonly client?: ClusterAccess["defaults"];
}

interface EntryRun extends Pick<ClusterAccess, "world" | "onClient"> {
  readonly run: Run;
  readonly state: unknown;
  /** If false, the output of the replicas is dropped. */
  readonly prints: boolean;
  /** Called when a replica fails to start although no fault has occurred. */
  onFailedStart(): void;
}

/** Other variables would make a run depend on the computer, or hand the service a proxy or real credentials. */
const inherited = ["PATH", "HOME", "TMPDIR", "TEMP", "SystemRoot", "TZ"];
/** Above the highest pid of Linux, so that `process.kill()` cannot reach a real process. */
const firstPid = 5_000_000;
/** A process that fails this soon has failed to start. */
const startUpMs = 5_000;
/** A replica that exits while another holds the lock of a migration needs about one start for each second of that. */
const maxFailedStarts = 30;
const keptOutputLength = 2_000;

const describe = ({ machines, ...rest }: NodeSettings): string =>
  JSON.stringify([rest, machines.map(({ name, version }) => [name, version])]);

export class EntryFile {
  /**
   * Set if a call of `join()` has ended the run. The nodes start before the service does, so the run must begin
   * again with embedded nodes that have the service's settings.
   */
  needsOtherNodes = false;
  readonly #options: EntryOptions;
  readonly #sources = new Sources();
  readonly #path: string;
  /** The settings of the first node that joined, and of each node whose settings differ from those. */
  readonly #nodes = new Map<string, NodeSettings>();
  /** For each key of `modules`, whether a module has imported it. */
  readonly #imported = new Map<string, boolean>();
  /** What a replica has written to stderr while it started, or all its output if it could not start. */
  #startUpOutput = "";

  constructor(options: EntryOptions) {
    const given = String(options.entry);
    this.#options = options;
    this.#path = this.#locate(
      given.startsWith("file:") ? fileURLToPath(given) : resolve(given),
      resolve("test.js"),
      "entry",
    );
  }

  /** Describes the keys of `modules` that have had no effect so far. */
  get unusedModules(): string | undefined {
    const keys = [...this.#imported].flatMap(([key, isImported]) => (isImported ? [] : JSON.stringify(key)));
    if (keys.length === 0) return undefined;
    return `The service never imported ${keys.join(" or ")}. A key of modules must be the exact name in an import, or a path from the entry file.`;
  }

  /** Adds the signs of a wrong setup to the error of a search. */
  withHints(error: unknown): unknown {
    const output = stripVTControlCharacters(this.#startUpOutput).trim();
    const hints = [output && `Soon after its start, a replica printed:\n${output}`, this.unusedModules];
    return hints.reduce((result, hint) => (hint ? withStory(result, hint) : result), error);
  }

  /** Applies the options that the service passes to `join()`. */
  configure(host: SimulatedHost): void {
    const settings = this.#settingsOf(host.name);
    if (settings !== undefined) Object.assign(host, settings);
  }

  /** Returns the program of the replicas in one run, which must be in progress. */
  program(current: EntryRun): Program {
    const { run, state, world } = current;
    this.#sources.mapStacks([Error, realGlobal.Error]);
    entryPackages.add(packageOf(this.#path));
    afterRuns(() => entryPackages.clear());
    const failedStarts = new Map<string, number>();
    let pid = firstPid;
    return ({ name, remote }) => {
      const runtime = currentContext() as Runtime;
      let registry: Registry;
      try {
        const env = this.#environment(name, world);
        const modules = contexts.run(world.test, this.#options.modules ?? (() => ({})), {
          name,
          remote,
          state,
        });
        const print = this.#watch(runtime, failedStarts, current);
        const identity = { entry: this.#path, env, pid: ++pid, print };
        const builtIns = new BuiltIns(runtime, {
          ...identity,
          createRequire: (from) => registry.createRequire(from),
        });
        registry = this.#registry(current, runtime, builtIns, this.#replacements(modules));
      } catch (error) {
        return run.fail(error);
      }
      return registry.start();
    };
  }

  #registry(
    current: EntryRun,
    runtime: Runtime,
    builtIns: BuiltIns,
    replaced: Map<string, [string, unknown]>,
  ): Registry {
    const quorate = quorateModule({
      ...current,
      runtime,
      defaults: this.#options.client,
      import: (url) => registry.import(url) as ReturnType<ClusterAccess["import"]>,
      requireNode: (settings) => this.#requireNode(runtime, settings),
    });
    const registry: Registry = new Registry({
      sources: this.#sources,
      entry: this.#path,
      global: builtIns.global,
      fail: (error) => runtime.run.fail(error),
      provide: (id, from) => {
        const [key, exports] = replaced.get(id) ?? [];
        if (key !== undefined) {
          this.#imported.set(key, true);
          return { exports };
        }
        if (id.startsWith("node:")) return { exports: builtIns.module(id) };
        if (id === "quorate") return { exports: quorate };
        if (!/^(quorate\/|@quorate\/sim(\/|$))/.test(id)) return undefined;
        return { exports: inRealTime(() => createRequire(from)(id)) };
      },
    });
    return registry;
  }

  #locate(specifier: string, from: string, option: string): string {
    try {
      return this.#sources.resolve(specifier, from, "import");
    } catch {
      throw invalidArgument(`${option} names the file ${specifier}, which does not exist.`);
    }
  }

  /** Returns each key and value of `modules` by the id under which the registry asks for it. */
  #replacements(modules: unknown): Map<string, [string, unknown]> {
    if (!isRecord(modules) || isThenable(modules)) {
      throw invalidArgument(
        `modules must return an object synchronously, but returned ${showValue(modules)}.`,
      );
    }
    return new Map(
      Object.entries(modules).map(([key, value]) => {
        this.#imported.set(key, this.#imported.get(key) ?? false);
        const isPackage = !/^(\.|file:)/.test(key) && !isAbsolute(key) && !isBuiltin(key);
        return [isPackage ? key : this.#locate(key, this.#path, "modules"), [key, value]];
      }),
    );
  }

  #environment(name: string, { nodes }: VirtualWorld): Record<string, string> {
    const { env = {} } = this.#options;
    const given = typeof env === "function" ? env(name) : env;
    if (!isRecord(given) || isThenable(given)) {
      throw invalidArgument(`env must return an object synchronously, but returned ${showValue(given)}.`);
    }
    // A thread has one time zone. A zone with the same offsets in winter and summer is as good as the test's.
    const offsets = (timeZone: string | undefined): string =>
      [0, 6].map((month) => new Date(2030, month).toLocaleString("en", { timeZone })).join();
    if (given.TZ !== undefined && offsets(given.TZ) !== offsets(undefined)) {
      throw invalidArgument(`env cannot change the time zone. Run the test with TZ=${given.TZ}.`);
    }
    const all = {
      ...Object.fromEntries(inherited.map((key) => [key, process.env[key]])),
      NODE_ENV: "production",
      HOSTNAME: name,
      PORT: "3000",
      QUORATE_ENDPOINTS: nodes.map(addressOf).join(),
      QUORATE_ID: name,
      ...(nodes.includes(name) && {
        QUORATE_PEERS: nodes.map((node) => `${node}=${addressOf(node)}`).join(),
      }),
      ...given,
    };
    return Object.fromEntries(
      Object.entries(all).flatMap(([key, value]) => (value === undefined ? [] : [[key, String(value)]])),
    );
  }

  /**
   * Fails the run if the process cannot start without faults. Replicas may collide in a migration, so two attempts
   * decide only if all replicas have failed both. Returns the function that takes the output of the process.
   */
  #watch(runtime: Runtime, failedStarts: Map<string, number>, current: EntryRun): Identity["print"] {
    const { name, run } = runtime;
    const { onFailedStart, prints } = current;
    const failures = cached(failedStarts, name, () => 0) + 1;
    const { scheduler } = run.world;
    const untilMs = scheduler.nowMs + startUpMs;
    const isStarting = (): boolean => !run.failure && run.story.faults === 0 && scheduler.nowMs <= untilMs;
    let output = "";
    let errors = "";
    runtime.process.onExit(() => {
      const { code, error } = runtime.exit;
      if (!code || !isStarting()) return;
      failedStarts.set(name, failures);
      if (failures < maxFailedStarts && Math.min(...failedStarts.values()) < 2) return onFailedStart();
      const reason = error === undefined ? `${name} exits with code ${code}.` : errorText(error);
      this.#startUpOutput = output;
      run.fail(withStory(isError(error) ? error : invalidArgument(reason), `${name} cannot start.`));
    });
    return (text, fd) => {
      if (!runtime.isAlive) return;
      // biome-ignore lint/suspicious/noConsole: a test runner shows this output with the test.
      if (prints) console.log(text.trimEnd().replace(/^/gm, `${name} | `));
      if (!isStarting()) return;
      output = (output + text).slice(-keptOutputLength);
      if (fd !== 2) return;
      errors = (errors + text).slice(-keptOutputLength);
      this.#startUpOutput = errors;
    };
  }

  #settingsOf(name: string): NodeSettings | undefined {
    return this.#nodes.get(name) ?? this.#nodes.values().next().value;
  }

  #requireNode({ name, run }: Runtime, settings: NodeSettings): void {
    const current = this.#settingsOf(name);
    if (run.failure !== undefined) throw run.failure.error;
    if (current !== undefined && describe(current) === describe(settings)) return;
    this.needsOtherNodes = !this.#nodes.has(name);
    if (this.needsOtherNodes) this.#nodes.set(name, settings);
    throw run.refuse(
      `${name} called join() with other options than before`,
      "Pass the same options at each start.",
    );
  }
}
