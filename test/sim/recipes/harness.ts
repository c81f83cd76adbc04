/** Runs a recipe workload on a virtual cluster under seeded partitions, pauses and crashes. */

import { QuorateError } from "@quorate/base";
import type { Cluster } from "@quorate/client";
import { createRandom, type DeterministicRandom, type VirtualWorld, virtualCluster } from "@quorate/sim";
import { it } from "vitest";

/** QUORATE_RECIPE_SEEDS is a count, or a range such as 17..17. */
const range = (process.env.QUORATE_RECIPE_SEEDS ?? "6").split("..").map(Number);
const [firstSeed = 1, lastSeed = 1] = range.length === 1 ? [1, ...range] : range;

export const sessionTtlMs = 1_500;

/** One incarnation of a client process. */
export interface RecipeClient {
  /** The process name, such as `c1`. */
  readonly name: string;
  /** Unique to the incarnation, such as `c1.2`. */
  readonly id: string;
  readonly cluster: Cluster;
  /** Aborts when the workload must finish. */
  readonly signal: AbortSignal;
  /** False after a crash. The leases of a dead process still report remaining time. */
  readonly isAlive: boolean;
  /** Waits on the clock of the process, so a pause delays it, and it never resolves after a crash. */
  sleep(ms: number): Promise<void>;
}

export interface RecipeRun {
  /** Use `world.always` for invariants that must hold after every event. */
  readonly world: VirtualWorld;
  readonly random: DeterministicRandom;
  /** A client that is never paused, crashed or partitioned. */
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
}

type Setup = (run: RecipeRun) => RecipeWorkload | Promise<RecipeWorkload>;

/** Defines a test that runs the workload once for each seed. */
export function itUnderFaults(title: string, setup: Setup, options: RecipeRunOptions = {}): void {
  it(title, { timeout: 180_000 + 5_000 * (lastSeed - firstSeed) }, async () => {
    if (!(firstSeed <= lastSeed)) throw new Error("QUORATE_RECIPE_SEEDS must be a count or a range A..B.");
    for (let seed = firstSeed; seed <= lastSeed; seed += 1) {
      await virtualCluster({ seed }, (world) => runSeed(world, seed, setup, options)).catch((cause) => {
        throw new Error(`QUORATE_RECIPE_SEEDS=${seed}..${seed}: ${cause}`, { cause });
      });
    }
  });
}

async function runSeed(world: VirtualWorld, seed: number, setup: Setup, options: RecipeRunOptions) {
  const { clients: count = 3, faultsMs = 8_000 } = options;
  let hasProgressed = false;
  const workload = await setup({
    world,
    random: createRandom(seed, "workload"),
    observer: world.connect("observer"),
    progress: () => {
      hasProgressed = true;
    },
  });
  const clients = new Clients(world, workload);
  const names = Array.from({ length: count }, (_, at) => `c${at + 1}`);
  for (const name of names) clients.start(name);
  await injectFaults(world, createRandom(seed, "faults"), clients, names, faultsMs);
  hasProgressed = false;
  const deadlineMs = world.nowMs + 30_000;
  await world.until(() => hasProgressed || world.nowMs > deadlineMs);
  if (!hasProgressed) throw new Error("The workload made no progress within 30 s after the last fault.");
  await workload.settle?.();
  await clients.stop();
  await workload.check?.();
}

class Clients {
  readonly #world: VirtualWorld;
  readonly #workload: RecipeWorkload;
  readonly #running = new Map<string, { client: { isAlive: boolean }; stop(): Promise<void> }>();
  readonly #errors: unknown[] = [];
  #starts = 0;

  constructor(world: VirtualWorld, workload: RecipeWorkload) {
    this.#world = world;
    this.#workload = workload;
    world.always("no client fails", () => {
      if (this.#errors.length > 0) throw this.#errors[0];
      return true;
    });
  }

  start(name: string): void {
    const cluster = this.#world.connect(name, { sessionTtlMs, requestTimeoutMs: 2_000 });
    const stopped = new AbortController();
    this.#starts += 1;
    const client = {
      name,
      id: `${name}.${this.#starts}`,
      cluster,
      signal: stopped.signal,
      isAlive: true,
      sleep: (ms: number) => new Promise<void>((resolve) => cluster.clock.after(ms, resolve)),
    };
    const done = this.#loop(client).catch((error) => void this.#errors.push(error));
    const stop = (): Promise<void> => {
      stopped.abort();
      return done;
    };
    this.#running.set(name, { client, stop });
  }

  crashed(name: string): void {
    const running = this.#running.get(name);
    if (running !== undefined) running.client.isAlive = false;
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#running.values()].map(({ stop }) => stop()));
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

function isCausedByFault(error: unknown): boolean {
  const codes = ["ABORTED", "LEASE_LOST", "SESSION_ENDED", "STALE_TERM", "TIMED_OUT"];
  return error instanceof QuorateError && (error.retryable || codes.includes(error.code));
}

/** Runs three independent series of faults, which overlap. Resolves when the last fault has ended. */
async function injectFaults(
  world: VirtualWorld,
  random: DeterministicRandom,
  clients: Clients,
  names: readonly string[],
  faultsMs: number,
): Promise<void> {
  const endMs = world.nowMs + faultsMs;
  const anyNode = (): string => (random.happens(0.5) ? world.leader : undefined) ?? random.pick(world.nodes);
  const series = async (maxGapMs: number, inject: () => () => void): Promise<void> => {
    for (let gapMs = random.below(maxGapMs); world.nowMs + gapMs < endMs; gapMs = random.below(maxGapMs)) {
      await world.sleep(gapMs);
      const undo = inject();
      await world.sleep(random.between(100, 2 * sessionTtlMs));
      undo();
    }
  };
  const pauseOrCrash = (name: string, start: (name: string) => void): (() => void) => {
    if (random.happens(0.5)) {
      world.pause(name);
      return () => world.resume(name);
    }
    world.crash(name, { silent: random.happens(0.5) });
    clients.crashed(name);
    return () => start(name);
  };
  await Promise.all([
    series(1_200, () => pauseOrCrash(random.pick(names), (name) => clients.start(name))),
    series(5_000, () => pauseOrCrash(anyNode(), (name) => world.start(name))),
    series(4_000, () => {
      const side = random.pick([[anyNode()], [random.pick(names)], [anyNode(), random.pick(names)]]);
      world.partition(
        side,
        [...world.nodes, ...names].filter((name) => !side.includes(name)),
      );
      return () => world.heal();
    }),
  ]);
}
