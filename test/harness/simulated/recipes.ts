/** Runs a recipe workload under the faults of the `swarm` profile, and faults of its clients. */

import { type Clock, type Deferred, deferred, QuorateError } from "@quorate/base";
import type { Cluster } from "@quorate/client";
import { type VirtualClusterOptions, type VirtualWorld, virtualCluster } from "@quorate/sim";
import { createRandom, type DeterministicRandom } from "@quorate/sim-cluster/random";
import { itWithSeeds } from "../seeds.ts";

export const sessionTtlMs = 1_500;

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
  /** False after a crash. After a power failure, the leases of the process still report remaining time. */
  readonly isAlive: boolean;
  /** Waits on the clock of the process, so a pause delays it, and it never resolves after a crash. */
  sleep(ms: number): Promise<void>;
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
  /** Runs after the faults have ended and progress has resumed, while the clients still run. */
  settle?(): Promise<void>;
  /** Runs after all clients have returned. */
  check?(): void | Promise<void>;
}

export interface RecipeRunOptions {
  /** Default: 3. */
  readonly clients?: number;
  /** How long faults are injected. Default: 8,000 ms. */
  readonly faultsMs?: number;
  /** The number of seeds. Default: 6. */
  readonly seeds?: number;
  /** The options of `virtualCluster`. */
  readonly cluster?: (seed: number) => VirtualClusterOptions;
  /** The session TTL of the clients. A fault lasts up to twice as long. Default: `sessionTtlMs`. */
  readonly ttlMs?: number;
}

type Setup = (run: RecipeRun) => RecipeWorkload | Promise<RecipeWorkload>;

/** How long each kind of fault is injected. A failure is shrunk by shortening them. */
interface FaultTimes {
  readonly nodesMs: number;
  readonly clientsMs: number;
  readonly partitionsMs: number;
}

/** Defines a test for each seed. QUORATE_TEST_TRACE=1 prints the trace. */
export function itUnderFaults(title: string, setup: Setup, options: RecipeRunOptions = {}): void {
  const { seeds: count = 6, faultsMs = 8_000 } = options;
  const onLine = (line: string): void => void process.stdout.write(`${line}\n`);
  const trace = process.env.QUORATE_TEST_TRACE ? { onLine } : {};
  itWithSeeds(
    title,
    { count, sizes: [faultsMs, faultsMs, faultsMs] },
    (seed, nodesMs, clientsMs, partitionsMs) =>
      virtualCluster({ profile: "swarm", ...options.cluster?.(seed), ...trace, seed }, (world) =>
        runSeed(world, seed, setup, options, { nodesMs, clientsMs, partitionsMs }),
      ),
  );
}

async function runSeed(
  world: VirtualWorld,
  seed: number,
  setup: Setup,
  options: RecipeRunOptions,
  times: FaultTimes,
) {
  const { clients: count = 3, ttlMs = sessionTtlMs } = options;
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
  const clients = new Clients(world, workload, names, ttlMs);
  for (const name of names) clients.start(name);
  await injectFaults(world, createRandom(seed, "faults"), clients, times);
  hasProgressed = false;
  const withinMs = 30_000;
  const deadlineMs = world.nowMs + withinMs;
  await world.until(() => hasProgressed || world.nowMs > deadlineMs);
  if (!hasProgressed) {
    throw new Error(`The workload made no progress within ${withinMs} ms of the last fault.`);
  }
  await workload.settle?.();
  await clients.stop();
  await workload.check?.();
}

interface Incarnation {
  readonly client: RecipeClient & { isAlive: boolean };
  readonly stopped: AbortController;
  /** Resolves when the main function has returned, or the process has died. */
  readonly ended: Deferred<void>;
}

/** Does the job of an orchestrator: starts and restarts the client processes. */
class Clients {
  readonly names: readonly string[];
  readonly ttlMs: number;
  readonly #world: VirtualWorld;
  readonly #workload: RecipeWorkload;
  readonly #running = new Map<string, Incarnation>();
  readonly #errors: unknown[] = [];
  #starts = 0;
  #isStopping = false;

  constructor(world: VirtualWorld, workload: RecipeWorkload, names: readonly string[], ttlMs: number) {
    this.names = names;
    this.ttlMs = ttlMs;
    this.#world = world;
    this.#workload = workload;
    world.always("no client fails", () => {
      if (this.#errors.length > 0) throw this.#errors[0];
      return true;
    });
  }

  /** Does nothing if the process is up. */
  start(name: string): void {
    if (this.#isStopping || this.#running.get(name)?.client.isAlive) return;
    const cluster = this.#world.connect(name, {
      sessionTtlMs: this.ttlMs,
      requestTimeoutMs: 2_000,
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

  async stop(): Promise<void> {
    this.#isStopping = true;
    for (const { stopped } of this.#running.values()) stopped.abort();
    await Promise.all([...this.#running.values()].map(({ ended }) => ended.promise));
    if (this.#errors.length > 0) throw this.#errors[0];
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
  { nodesMs, clientsMs, partitionsMs }: FaultTimes,
): Promise<void> {
  const { names } = clients;
  const series = async (forMs: number, maxGapMs: number, inject: () => () => void): Promise<void> => {
    const endMs = world.nowMs + forMs;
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
    world.sleep(nodesMs).then(() => world.stopFaults()),
    series(clientsMs, 1_200, () => pauseOrCrash(random.pick(names))),
    series(partitionsMs, 4_000, () => {
      const partition = world.partition([random.pick(names), ...random.pick([[], [world.leader ?? "n1"]])]);
      return () => world.heal(partition);
    }),
  ]);
}
