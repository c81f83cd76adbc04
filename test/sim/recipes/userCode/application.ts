/** The application's code, which fails on demand, and the invariants that follow from what this code observes. */

import { errorCode, sleep, withTimeout } from "@quorate/base";
import type { ClusterHealth, HealthCheck, Lease, Shard } from "@quorate/client";
import type { Clients, RecipeClient, RecipeRun, WorkFault } from "../harness.ts";

/** The TTL of all leases and deliveries. */
export const ttlMs = 3_000;

export const workFaults: readonly WorkFault[] = ["throw", "crash", "hang", "block", "ignoreSignal"];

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

interface Observed extends Attempt {
  readonly replica: Replica;
  readonly startMs: number;
  isRunning: boolean;
  /** The attempt ended because its replica was shutting down, or because its unit was given to another replica. */
  isHandedOver: boolean;
  isStuck: boolean;
  failedChecks: number;
  isFaulted: boolean;
}

export interface Unit {
  readonly attempts: Observed[];
  /** When the work last succeeded. */
  doneMs: number;
  isFaulted: boolean;
  /** The number of suspensions that `onError` has received. */
  suspensions: number;
}

export interface Limits {
  /** The units that never end. Each must make progress. */
  readonly units?: readonly string[];
  /** The number of attempts of one unit. */
  readonly maxAttempts?: number;
  /** The number of attempts that may hold one slot. Default: 1. */
  readonly capacity?: number;
}

/** What all replicas have observed. */
export class Application {
  readonly run: RecipeRun;
  readonly units: Map<string, Unit> = new Map();
  readonly replicas: Map<string, Replica> = new Map();
  limits: Limits = {};
  clients: Clients | undefined;
  /** Decides how the next step of some work fails. `deploy` waits for a deploy to interrupt the work. */
  faultOf: (replica: Replica, unit: string) => WorkFault | "deploy" | undefined = () => undefined;
  progressMs = 0;
  /** True while one unit always fails and there is no other fault. The operator then leaves suspensions alone. */
  isPoisoned = false;
  readonly #slots: Map<string, Observed[]> = new Map();
  #violation: string | undefined;

  constructor(run: RecipeRun) {
    this.run = run;
    run.world.always("the invariants of the application", () => {
      if (this.#violation !== undefined) throw new Error(this.#violation);
      return true;
    });
  }

  /** Fails the run. An exception would not, because the recipes catch what the application throws. */
  require(isMet: boolean, invariant: string, detail: () => string): void {
    if (!isMet) this.#violation ??= `"${invariant}" is violated at ${this.run.world.nowMs} ms: ${detail()}`;
  }

  /** Polls `problem` until it returns true. */
  async eventually(
    invariant: string,
    withinMs: number,
    problem: () => Promise<true | string>,
  ): Promise<void> {
    const { world } = this.run;
    const endMs = world.nowMs + withinMs;
    for (let gapMs = 250; ; gapMs = Math.min(1.5 * gapMs, 2_000)) {
      const isLast = world.nowMs > endMs;
      const found = await problem();
      if (found === true) return;
      this.require(!isLast, invariant, () => `${found} after ${withinMs} ms`);
      await world.sleep(gapMs);
    }
  }

  unit(name: string): Unit {
    const unit = this.units.get(name) ?? { attempts: [], doneMs: -1, isFaulted: false, suspensions: 0 };
    this.units.set(name, unit);
    return unit;
  }

  progress(unit: string): void {
    this.progressMs = this.run.world.nowMs;
    this.unit(unit).doneMs = this.progressMs;
    this.run.progress();
  }

  begin(replica: Replica, attempt: Attempt): Observed {
    const { world } = this.run;
    const { unit, slot = unit, grant } = attempt;
    const { units, maxAttempts = Number.POSITIVE_INFINITY, capacity = 1 } = this.limits;
    const flags = { isRunning: true, isHandedOver: false, isStuck: false, isFaulted: false, failedChecks: 0 };
    const observed = { ...attempt, ...flags, replica, startMs: world.nowMs };
    world.note(`${replica.id} starts ${unit} in term ${grant.term}`);
    const { attempts } = this.unit(unit);
    attempts.push(observed);
    // Work that has no end is excused by outages too, so its count is known only without other faults.
    const counted = attempts.filter(
      (each) =>
        (units === undefined || (this.isPoisoned && (each.isFaulted || each === observed))) &&
        !(each.isHandedOver || (each.isRunning && each.replica.client.signal.aborted)),
    );
    this.require(counted.length <= maxAttempts, "attempts are bounded", () => describe(counted));
    // A grant never becomes valid again, so an overlap always includes the start of an attempt.
    const peers = [...(this.#slots.get(slot) ?? []).filter(({ isRunning }) => isRunning), observed];
    this.#slots.set(slot, peers);
    const holders = peers.filter((each) => each.replica.client.isAlive && each.grant.remainingMs() > 0);
    this.require(holders.length <= capacity, "no two unfenced holders", () => describe(holders));
    return observed;
  }

  /** Acts as an operator who reads the error, and deletes the key that it names. */
  async suspended(unit: string, message: string): Promise<void> {
    const { world, observer } = this.run;
    this.unit(unit).suspensions += 1;
    const key = /delete the key "(.+?)"/.exec(message)?.[1];
    do await world.sleep(3_000);
    while (this.isPoisoned);
    await observer.kv.delete(key as string, { timeoutMs: 60_000 });
  }

  /** True if a later holder has started to work on the unit. */
  isSuperseded({ unit, grant }: Attempt): boolean {
    const isExclusive = (this.limits.capacity ?? 1) === 1;
    return isExclusive && this.unit(unit).attempts.some((each) => each.grant.term > grant.term);
  }
}

function describe(attempts: readonly Observed[]): string {
  const text = ({ unit, replica, grant, startMs }: Observed): string =>
    `${unit} on ${replica.id} in term ${grant.term} at ${startMs} ms`;
  return attempts.map(text).join(", ");
}

/** The application in one incarnation of a process. */
export class Replica {
  readonly client: RecipeClient;
  readonly id: string;
  /** When `onError` was last called. */
  errorMs = -1;
  /** Fails while some work is stuck, as a check of the application's own progress would. */
  readonly healthCheck: HealthCheck;
  readonly #application: Application;
  readonly #running: Set<Observed> = new Set();

  constructor(application: Application, client: RecipeClient) {
    this.#application = application;
    this.client = client;
    this.id = client.id;
    const check = (): boolean => {
      const stuck = [...this.#running].filter(({ isStuck }) => isStuck);
      for (const attempt of stuck) attempt.failedChecks += 1;
      return stuck.length === 0;
    };
    this.healthCheck = { check, intervalMs: 700, failures: 2 };
    application.replicas.set(client.name, this);
  }

  readonly onError = (error: unknown, unit?: unknown): void => {
    const {
      run: { world },
      limits,
    } = this.#application;
    if (!this.client.isAlive) return;
    this.errorMs = world.nowMs;
    world.note(`${this.id} onError: ${error}`);
    if (errorCode(error) === "SUSPENDED")
      world.clock.defer(() => this.#application.suspended(String(unit ?? limits.units?.[0]), String(error)));
  };

  /** Returns undefined if the process has stopped or does not respond. */
  async health(): Promise<ClusterHealth | undefined> {
    if (!this.client.isAlive || this.client.signal.aborted) return undefined;
    const health = this.client.cluster.health().catch((error) => {
      if (error.code !== "CLOSED") throw error;
      return undefined;
    });
    return withTimeout(this.#application.run.world.clock, 1_500, health);
  }

  /** Does one piece of work, or keeps working until `until` aborts. */
  async work(attempt: Attempt, until?: AbortSignal): Promise<void> {
    await this.#turn();
    const application = this.#application;
    const observed = application.begin(this, attempt);
    this.#running.add(observed);
    try {
      do await this.#step(observed, until ?? attempt.signal);
      while (until !== undefined && (await sleep(this.client.clock, 1_500, until)));
    } finally {
      this.#running.delete(observed);
      observed.isRunning = false;
      const isMoved = until?.aborted === true && attempt.grant.remainingMs() > 0 && observed.failedChecks < 2;
      observed.isHandedOver = this.client.signal.aborted || isMoved;
    }
  }

  /** Injects the fault that is due, if any. Returns true if there was one. */
  async misbehave(unit: string, signal: AbortSignal | undefined, attempt?: Observed): Promise<boolean> {
    await this.#turn();
    const application = this.#application;
    const fault = application.faultOf(this, unit);
    if (fault === undefined) return false;
    if (fault === "deploy") {
      application.run.world.clock.defer(() => application.clients?.deploy(this.client.name));
      await this.client.fail("hang", { signal });
      return true;
    }
    application.unit(unit).isFaulted = true;
    if (attempt !== undefined) attempt.isFaulted = true;
    const { random, world } = application.run;
    // Recipes abandon work 10 s after its signal has aborted.
    const forMs = fault === "block" ? 1.5 * ttlMs : random.pick([3_000, 3_000, 14_000, undefined]);
    if (fault === "ignoreSignal" && forMs === undefined) world.clock.defer(() => this.#restartIfUnhealthy());
    await this.client.fail(fault, { signal, forMs });
    return true;
  }

  async #step(attempt: Observed, signal: AbortSignal): Promise<void> {
    const application = this.#application;
    const { unit, fence } = attempt;
    attempt.isStuck = true;
    const wasFaulted = await this.misbehave(unit, signal, attempt);
    attempt.isStuck = false;
    await this.client.sleep(application.run.random.below(200));
    if (fence !== undefined) {
      // The work does not check its lease, so only the fence can stop this write.
      const isSuperseded = application.isSuperseded(attempt);
      await this.client.cluster.kv.put("result", this.id, { fence });
      application.require(
        !isSuperseded,
        "no two unfenced holders",
        () => `${describe([attempt])} wrote late`,
      );
    }
    if (wasFaulted) throw new Error("The work took too long.");
    application.progress(unit);
  }

  /** Promise callbacks still run during the event that kills or pauses their process, but real code would not. */
  async #turn(): Promise<void> {
    const { client } = this;
    while (!client.isAlive || this.#application.run.world.stateOf(client.name) !== "running")
      await client.sleep(0);
  }

  /** Only a restart ends work that never returns. Like a liveness probe, this one depends on `health()`. */
  async #restartIfUnhealthy(): Promise<void> {
    const { run, clients } = this.#application;
    for (await run.world.sleep(14_000); this.client.isAlive; await run.world.sleep(3_000)) {
      if ((await this.health())?.isHealthy === false && this.client.isAlive)
        await clients?.deploy(this.client.name);
    }
  }
}
