/** Runs a recipe workload under the faults of the `swarm` profile, and faults of its clients. */

import { type Clock, type Deferred, deferred, QuorateError, whenAborted, yieldTurn } from "@quorate/base";
import type { Cluster } from "@quorate/client";
import {
  createRandom,
  type DeterministicRandom,
  type VirtualClusterOptions,
  type VirtualWorld,
  virtualCluster,
} from "@quorate/sim";
import { it } from "vitest";

export const sessionTtlMs = 1_500;
const restartMs = 500;
/** A test stops after this many seeds have failed. */
const maxFailures = Number(process.env.QUORATE_RECIPE_FAILURES ?? 1);

/** A way in which the application's own code fails. */
export type WorkFault = "throw" | "crash" | "hang" | "block" | "ignoreSignal";

interface WorkFaultOptions {
  /** Ends a `hang`. */
  readonly signal?: AbortSignal | undefined;
  /** How long `block` and `ignoreSignal` last. By default, there is no limit. */
  readonly forMs?: number | undefined;
}

/** One incarnation of a client process. */
export interface RecipeClient {
  /** The process name, such as `c1`. */
  readonly name: string;
  /** Unique to the incarnation, such as `c1.2`. */
  readonly id: string;
  readonly cluster: Cluster;
  readonly clock: Clock;
  /** Aborts when the workload must finish. */
  readonly signal: AbortSignal;
  /** False after a crash. The leases of a dead process still report remaining time. */
  readonly isAlive: boolean;
  /** Waits on the clock of the process, so a pause delays it, and it never resolves after a crash. */
  sleep(ms: number): Promise<void>;
  /** A process that crashes is restarted. */
  fail(fault: WorkFault, options?: WorkFaultOptions): Promise<void>;
}

export interface RecipeRun {
  readonly seed: number;
  /** Use `world.always` for invariants that must hold after every event. */
  readonly world: VirtualWorld;
  readonly random: DeterministicRandom;
  /** A client that is never paused or crashed. */
  readonly observer: Cluster;
  /** Reports a unit of useful work. The run fails unless there is one after the last fault. */
  progress(): void;
}

export interface RecipeWorkload {
  /**
   * The main function of each client. Until `signal` aborts, it is called again after it returns or fails with
   * an error that faults can cause. Any other error fails the run.
   */
  client(client: RecipeClient): Promise<void>;
  /** Runs after the clients have started, and before the first fault. */
  begin?(clients: Clients): Promise<void>;
  /** Runs when the faults have ended. */
  calm?(): void;
  /** Runs after the faults have ended and progress has resumed, while the clients still run. */
  settle?(clients: Clients): Promise<void>;
  /** Runs after all clients have returned. */
  check?(): void | Promise<void>;
}

export interface RecipeRunOptions {
  /** Default: 3. */
  readonly clients?: number;
  /** How long faults are injected. Default: 8,000 ms. */
  readonly faultsMs?: number;
  /** The number of seeds, unless QUORATE_RECIPE_SEEDS gives a count or a range such as 17..17. Default: 6. */
  readonly seeds?: number;
  /** The options of `virtualCluster`. */
  readonly cluster?: (seed: number) => VirtualClusterOptions;
  /** The session TTL of the clients. A fault lasts up to twice as long. Default: `sessionTtlMs`. */
  readonly ttlMs?: number;
  /** Adds rolling deploys and refused credentials to the faults. */
  readonly isOperated?: boolean;
}

type Setup = (run: RecipeRun) => RecipeWorkload | Promise<RecipeWorkload>;

/** Defines a test that runs the workload once for each seed. QUORATE_RECIPE_TRACE=1 prints the trace. */
export function itUnderFaults(title: string, setup: Setup, options: RecipeRunOptions = {}): void {
  const range = (process.env.QUORATE_RECIPE_SEEDS ?? String(options.seeds ?? 6)).split("..").map(Number);
  const [firstSeed = 1, lastSeed = 1] = range.length === 1 ? [1, ...range] : range;
  const onLine = (line: string): void => void process.stdout.write(`${line}\n`);
  const trace = process.env.QUORATE_RECIPE_TRACE ? { onLine } : {};
  it(title, { timeout: 180_000 + 5_000 * (lastSeed - firstSeed) }, async ({ task }) => {
    if (!(firstSeed <= lastSeed)) throw new Error("QUORATE_RECIPE_SEEDS must be a count or a range A..B.");
    const failures: Error[] = [];
    for (let seed = firstSeed; seed <= lastSeed && failures.length < maxFailures; seed += 1) {
      await virtualCluster({ profile: "swarm", ...options.cluster?.(seed), ...trace, seed }, (world) =>
        runSeed(world, seed, setup, options),
      ).catch((cause) => {
        const replay = `QUORATE_RECIPE_SEEDS=${seed}..${seed} npx vitest run ${task.file.name} -t "${title}"`;
        failures.push(new Error(`Seed ${seed}: ${cause}\nReplay: ${replay}`, { cause }));
      });
    }
    if (failures.length > 0) throw new Error(failures.map(({ message }) => message).join("\n"), failures[0]);
  });
}

async function runSeed(world: VirtualWorld, seed: number, setup: Setup, options: RecipeRunOptions) {
  const { clients: count = 3, faultsMs = 8_000, isOperated = false, ttlMs = sessionTtlMs } = options;
  let hasProgressed = false;
  world.stopFaults();
  const observer = world.connect("observer");
  const workload = await setup({
    seed,
    world,
    random: createRandom(seed, "workload"),
    observer,
    progress: () => {
      hasProgressed = true;
    },
  });
  const names = Array.from({ length: count }, (_, at) => `c${at + 1}`);
  const clients = new Clients(world, observer, workload, names, ttlMs);
  if (isOperated) await clients.addUsers();
  for (const name of names) clients.start(name);
  if (workload.begin !== undefined) await workload.begin(clients);
  await Promise.all([
    injectFaults(world, createRandom(seed, "faults"), clients, faultsMs),
    isOperated && operate(world, createRandom(seed, "operator"), clients, faultsMs),
  ]);
  workload.calm?.();
  hasProgressed = false;
  // A poison outlasts the faults, and each of its attempts can take 12 s.
  const withinMs = workload.calm === undefined ? 30_000 : 60_000;
  const deadlineMs = world.nowMs + withinMs;
  await world.until(() => hasProgressed || world.nowMs > deadlineMs);
  if (!hasProgressed)
    throw new Error(`The workload made no progress within ${withinMs} ms of the last fault.`);
  await workload.settle?.(clients);
  await clients.stop();
  await workload.check?.();
}

interface Incarnation {
  readonly client: RecipeClient & { isAlive: boolean };
  readonly stopped: AbortController;
  /** Resolves when the main function has returned, or the process has died. */
  readonly ended: Deferred<void>;
}

/** Does the job of an orchestrator: starts, replaces and restarts the client processes. */
export class Clients {
  readonly names: readonly string[];
  readonly ttlMs: number;
  readonly #world: VirtualWorld;
  readonly #admin: Cluster;
  readonly #workload: RecipeWorkload;
  readonly #running = new Map<string, Incarnation>();
  readonly #tokens = new Map<string, string>();
  readonly #errors: unknown[] = [];
  #starts = 0;
  #isStopping = false;

  constructor(
    world: VirtualWorld,
    admin: Cluster,
    workload: RecipeWorkload,
    names: readonly string[],
    ttlMs: number,
  ) {
    this.names = names;
    this.ttlMs = ttlMs;
    this.#world = world;
    this.#admin = admin;
    this.#workload = workload;
    world.always("no client fails", () => {
      if (this.#errors.length > 0) throw this.#errors[0];
      return true;
    });
  }

  async addUsers(): Promise<void> {
    await this.#admin.roles.add("app", { write: [""] });
    const add = async (name: string) =>
      this.#tokens.set(name, await this.#admin.users.add(name, { roles: ["app"] }));
    await Promise.all(this.names.map(add));
  }

  /** Does nothing if the process is up. */
  start(name: string): void {
    if (this.#isStopping || this.#running.get(name)?.client.isAlive) return;
    const token = this.#tokens.has(name) ? { token: () => this.#tokens.get(name) as string } : {};
    const cluster = this.#world.connect(name, {
      sessionTtlMs: this.ttlMs,
      requestTimeoutMs: 2_000,
      ...token,
    });
    const stopped = new AbortController();
    this.#starts += 1;
    const client: Incarnation["client"] = {
      name,
      id: `${name}.${this.#starts}`,
      cluster,
      clock: this.#world.clockOf(name),
      signal: stopped.signal,
      isAlive: true,
      sleep: (ms) => new Promise<void>((resolve) => client.clock.after(ms, resolve)),
      fail: (fault, options = {}) => this.#fail(client, fault, options),
    };
    const ended = deferred();
    this.#running.set(name, { client, stopped, ended });
    this.#loop(client).then(ended.resolve, (error) => void this.#errors.push(error));
  }

  crashed(name: string): void {
    const running = this.#running.get(name);
    if (running === undefined) return;
    running.client.isAlive = false;
    running.ended.resolve();
  }

  /** Asks the process to stop, and replaces it when it has. */
  async deploy(name: string): Promise<void> {
    const { client, stopped, ended } = this.#running.get(name) as Incarnation;
    client.clock.defer(() => stopped.abort());
    await ended.promise;
    if (!client.isAlive) return;
    this.#world.crash(name);
    this.crashed(name);
    this.start(name);
  }

  /** Revokes the role or the token of a client. Returns a function that gives the client access again. */
  async refuse(name: string, what: "role" | "token"): Promise<() => Promise<unknown>> {
    const { users } = this.#admin;
    const patiently = { timeoutMs: 60_000 };
    if (what === "role") {
      await users.revoke(name, "app", patiently);
      return () => users.grant(name, "app", patiently);
    }
    const token = await users.rotate(name, patiently);
    await users.revokeToken(name, "old", patiently);
    return async () => this.#tokens.set(name, token);
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    for (const { stopped } of this.#running.values()) stopped.abort();
    await Promise.all([...this.#running.values()].map(({ ended }) => ended.promise));
    if (this.#errors.length > 0) throw this.#errors[0];
  }

  async #fail(client: RecipeClient, fault: WorkFault, { signal, forMs }: WorkFaultOptions): Promise<void> {
    const { clock, name } = client;
    const world = this.#world;
    const never = new Promise<never>(() => {});
    if (!client.isAlive) return never;
    while (world.stateOf(name) === "paused") await yieldTurn(clock);
    world.note(`the work of ${name} fails: ${fault}`);
    switch (fault) {
      case "throw":
        throw new Error("Simulated failure of the work.");
      case "crash":
        world.crash(name);
        this.crashed(name);
        world.clock.after(restartMs, () => this.start(name));
        return never;
      case "hang":
        await (signal === undefined ? never : whenAborted(signal));
        throw signal?.reason;
      case "block":
        world.pause(name, forMs);
        return yieldTurn(clock);
      case "ignoreSignal":
        return forMs === undefined ? never : client.sleep(forMs);
    }
  }

  async #loop(client: RecipeClient): Promise<void> {
    while (!client.signal.aborted) {
      await this.#workload.client(client).catch((error) => {
        if (!isCausedByFault(error)) throw error;
      });
      await client.sleep(20);
    }
  }
}

export function isCausedByFault(error: unknown): boolean {
  const codes = ["ABORTED", "LEASE_LOST", "SESSION_ENDED", "STALE_TERM", "TIMED_OUT"];
  return error instanceof QuorateError && (error.retryable || codes.includes(error.code));
}

/** Runs two series of client faults beside the profile's faults. Resolves when the last fault has ended. */
async function injectFaults(
  world: VirtualWorld,
  random: DeterministicRandom,
  clients: Clients,
  faultsMs: number,
): Promise<void> {
  const { names } = clients;
  const endMs = world.nowMs + faultsMs;
  const series = async (maxGapMs: number, inject: () => () => void): Promise<void> => {
    for (let gapMs = random.below(maxGapMs); world.nowMs + gapMs < endMs; gapMs = random.below(maxGapMs)) {
      await world.sleep(gapMs);
      const undo = inject();
      await world.sleep(random.between(100, 2 * clients.ttlMs));
      undo();
    }
  };
  const pauseOrCrash = (name: string): (() => void) => {
    // The client's own code may have crashed or blocked its process.
    if (world.stateOf(name) !== "running") return () => {};
    if (random.happens(0.5)) {
      world.pause(name);
      return () => world.stateOf(name) === "paused" && world.resume(name);
    }
    world.crash(name, { silent: random.happens(0.5) });
    clients.crashed(name);
    return () => clients.start(name);
  };
  world.startFaults();
  await Promise.all([
    world.sleep(faultsMs).then(() => world.stopFaults()),
    series(1_200, () => pauseOrCrash(random.pick(names))),
    series(4_000, () => {
      const partition = world.partition([random.pick(names), ...random.pick([[], [world.leader ?? "n1"]])]);
      return () => world.heal(partition);
    }),
  ]);
}

/** Runs rolling deploys, and refuses the credentials of one client at a time. */
async function operate(world: VirtualWorld, random: DeterministicRandom, clients: Clients, forMs: number) {
  const endMs = world.nowMs + forMs;
  const sometimes = async (act: () => Promise<void>): Promise<void> => {
    const gapMs = random.below(1.5 * forMs);
    if (world.nowMs + gapMs < endMs) await world.sleep(gapMs).then(act);
  };
  await Promise.all([
    sometimes(async () => {
      for (const name of random.shuffled(clients.names)) if (world.nowMs < endMs) await clients.deploy(name);
    }),
    sometimes(async () => {
      const admit = await clients.refuse(random.pick(clients.names), random.pick(["role", "token"]));
      await world.sleep(random.between(100, 2 * clients.ttlMs));
      await admit();
    }),
  ]);
}
