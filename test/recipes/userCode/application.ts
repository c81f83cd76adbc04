/** The application's code, which fails on demand, and the invariants that follow from what this code observes. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Cluster, HealthCheck, Lease, Shard, StopOptions } from "@quorate/client";
import { currentContext } from "../../../packages/sim/src/nodejs/runtime/context.ts";
import type { Runtime } from "../../../packages/sim/src/nodejs/runtime/runtime.ts";

/** The name of every recipe under test. */
export const name = "subject";
export const replicaNames: readonly string[] = ["a", "b", "c"];

export type WorkFault = "throw" | "crash" | "hang" | "block" | "ignoreSignal" | "deploy" | "restartAll";

/** Longer than the default leases and deliveries. */
const stuckMs = 40_000;

export function pick<T>(list: readonly T[]): T {
  return list[Math.floor(Math.random() * list.length)] as T;
}

export interface Recipe {
  /** The units that never end. Each must make progress. */
  readonly units?: readonly string[];
  /** The number of attempts that may hold one slot. Default: 1. */
  readonly capacity?: number;
  /** Each call returns its errors to the caller, so there is no `onError`, and `health()` need not name the recipe. */
  readonly isUnsupervised?: boolean;
  /** Starts the recipe in one process. Returns the function that stops it. */
  start(replica: Replica): (options: StopOptions) => Promise<unknown>;
  /** Counts the replicas that work or are ready to. */
  participants(): Promise<number>;
  /** Returns the units that the recipe has given up on. */
  failed?(): Promise<readonly string[]>;
  /** Checks the recipe's own invariants after the recovery. */
  check?(): Promise<void>;
}

/** One call of the application's code. */
export interface Attempt {
  /** What is worked on: an occurrence, a message, a shard or a role. */
  readonly unit: string;
  /** Attempts with the same slot exclude each other. Default: `unit`. */
  readonly slot?: string;
  readonly signal: AbortSignal;
  /** The lease or delivery that permits the attempt. */
  readonly grant: Pick<Lease, "term" | "remainingMs">;
  readonly fence?: Lease | Shard;
}

interface Unit {
  readonly attempts: Attempt[];
  readonly faults: WorkFault[];
  /** When the work became due, if the recipe knows. */
  dueMs?: number;
  /** When the work last succeeded. */
  doneMs: number;
}

/** What all replicas have observed. */
export class Application {
  readonly units: Map<string, Unit> = new Map();
  readonly replicas: Map<string, Replica> = new Map();
  isEmbedded = false;
  observer!: Cluster;
  recipe!: Recipe;
  /** Decides how the next step of some work fails. */
  faultOf: (replica: Replica, unit: string) => WorkFault | undefined = () => undefined;
  /** By default, nothing detects a hang. If this is true, the work has a health check or a time limit. */
  detectsHangs = false;
  progressMs = 0;
  starts = 0;
  violation: string | undefined;

  /** Fails the run. An exception might not, because the recipes catch what the application throws. */
  require(isMet: boolean, invariant: string, detail: () => string): void {
    if (!isMet) this.violation ??= `"${invariant}" is violated: ${detail()}`;
  }

  /** Polls `problem` until it returns true. */
  async eventually(
    invariant: string,
    withinMs: number,
    problem: () => Promise<true | string>,
  ): Promise<void> {
    const endMs = Date.now() + withinMs;
    for (let found = await problem(); found !== true; found = await problem()) {
      this.require(Date.now() < endMs, invariant, () => `${found} after ${withinMs} ms`);
      await sleep(Math.max(1, Math.min(endMs - Date.now(), 1_000 + 3_000 * Math.random())));
    }
  }

  unit(key: string): Unit {
    const unit = this.units.get(key) ?? { attempts: [], faults: [], doneMs: -1 };
    this.units.set(key, unit);
    return unit;
  }

  progress(unit: string): void {
    this.progressMs = Date.now();
    this.unit(unit).doneMs = this.progressMs;
  }
}

/** The application in one incarnation of a process. */
export class Replica {
  readonly cluster: Cluster;
  readonly name: string;
  readonly id: string;
  /** Fails while some work is stuck, as a check of the application's own progress would. */
  readonly guard: { readonly healthCheck?: HealthCheck };
  readonly limit: { readonly runTimeoutMs?: number };
  /** True once a problem has reached both `onError` and `health()`. */
  hasReported = false;
  isStopping = false;
  /** An application can neither block in virtual time, nor see that another process has died. */
  readonly #runtime = currentContext() as Runtime;
  readonly #application: Application;
  readonly #running: Set<Attempt> = new Set();
  readonly #close: ReturnType<Recipe["start"]>;
  #stuck = 0;
  #hasClosed = false;

  constructor(application: Application, cluster: Cluster) {
    this.#application = application;
    this.cluster = cluster;
    // A replica that embeds a node has the name of that node.
    this.name = this.#runtime.name.replace(/^n(\d)$/, (_, number) => replicaNames[number - 1]!);
    application.isEmbedded = this.name !== this.#runtime.name;
    this.id = `${this.name}.${++application.starts}`;
    const healthCheck = { check: () => this.#stuck === 0, intervalMs: 2_000 };
    this.guard = application.detectsHangs ? { healthCheck } : {};
    this.limit = application.detectsHangs ? { runTimeoutMs: 2_000 } : {};
    application.replicas.set(this.name, this);
    this.#close = application.recipe.start(this);
    process.on("SIGTERM", () => this.#shutDown());
  }

  readonly onError = (): void => {
    this.hasReported ||= this.#application.recipe.isUnsupervised === true;
    if (!this.hasReported) void this.#readHealth().catch(() => {});
  };

  async problems(): Promise<readonly string[]> {
    if (!this.#runtime.process.isAlive || this.isStopping) return ["A replica is down."];
    return (await this.cluster.health()).problems.map(({ message }) => message);
  }

  /** Does one piece of work, or keeps working until the signal aborts. */
  async work(attempt: Attempt, isEndless = false): Promise<void> {
    const application = this.#application;
    const { unit, slot = unit, signal } = attempt;
    application.unit(unit).attempts.push(attempt);
    this.#running.add(attempt);
    // A grant never becomes valid again, so an overlap always includes the start of an attempt.
    const holders = [...application.replicas.values()]
      .flatMap((each) => (each.#runtime.process.isAlive ? [...each.#running] : []))
      .filter((each) => (each.slot ?? each.unit) === slot && each.grant.remainingMs() > 0);
    const { capacity = 1 } = application.recipe;
    application.require(holders.length <= capacity, "no two unfenced holders", () => slot);
    try {
      do await this.#step(attempt);
      while (isEndless && (await sleep(5_000, true, { signal })));
    } finally {
      this.#running.delete(attempt);
    }
  }

  /** Injects the fault that is due, if any. Returns true if there was one. */
  async misbehave(unit: string, signal: AbortSignal | undefined): Promise<boolean> {
    const fault = this.#application.faultOf(this, unit);
    if (fault === undefined) return false;
    this.#application.unit(unit).faults.push(fault);
    if (fault === "throw") throw new Error("Simulated failure of the work.");
    if (fault === "crash") process.exit(1);
    if (fault === "deploy") this.#terminateAfter(0, []);
    if (fault === "restartAll") {
      const all = [...this.#application.replicas.values()];
      for (const each of all) each.#terminateAfter(Math.random() * 500, all);
      // The work succeeds within the drain.
      return sleep(2_000, false);
    }
    if (fault === "block") {
      const { process: own, run } = this.#runtime;
      own.pause();
      run.world.scheduler.schedule(stuckMs, undefined, () => own.isAlive && own.isPaused && own.resume(true));
      return sleep(1, true);
    }
    this.#stuck += 1;
    return sleep(stuckMs, true, fault === "ignoreSignal" ? {} : { signal }).finally(() => this.#stuck--);
  }

  async #step({ unit, fence, grant, signal }: Attempt): Promise<void> {
    const application = this.#application;
    await sleep(Math.random() * 200);
    const wasFaulted = await this.misbehave(unit, signal);
    if (fence !== undefined) {
      // The work does not check its lease, so only the fence can stop this write.
      const isSuperseded =
        application.recipe.capacity === undefined &&
        application.unit(unit).attempts.some((each) => each.grant.term > grant.term);
      await this.cluster.kv.put("result", this.id, { fence });
      application.require(!isSuperseded, "no two unfenced holders", () => `${this.id} wrote ${unit} late`);
    }
    if (wasFaulted) throw new Error("The work took too long.");
    application.progress(unit);
  }

  #terminateAfter(delayMs: number, group: readonly Replica[]): void {
    const runtime = this.#runtime;
    runtime.process.clock.after(delayMs, () => runtime.dispatch(() => void this.#shutDown(group)));
  }

  async #readHealth(): Promise<void> {
    await sleep(1);
    const { problems, warnings } = await this.cluster.health();
    this.hasReported ||= [...problems, ...warnings].some(({ message }) => message.includes(name));
  }

  /** Counts timers instead of reading a clock, so that a pause does not count. Docker waits 10 s. */
  async #shutDown(group: readonly Replica[] = []): Promise<void> {
    if (this.isStopping) return;
    this.isStopping = true;
    let ticks = 0;
    setInterval(() => this.#application.require(++ticks < 10, "close() is bounded", () => this.id), 990);
    await Promise.all([Math.random() < 0.5 && this.#close({}), this.cluster.close()]);
    this.#hasClosed = true;
    // An early restart would bring the quorum back in time for the others.
    while (group.some((each) => !each.#hasClosed)) await sleep(100);
    process.exit(0);
  }
}
