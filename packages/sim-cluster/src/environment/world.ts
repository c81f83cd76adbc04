/**
 * The environment of one simulation: time, randomness, network and trace. Events run one at a time, and all
 * promise callbacks finish before the next event.
 */
import { requireRealTimers, timers } from "@quorate/base";
import { SimulatedNetwork } from "./network/network.ts";
import { Paths } from "./network/paths.ts";
import { epochMs, SimulatedProcess } from "./process.ts";
import { createRandom, type DeterministicRandom } from "./random.ts";
import { Scheduler } from "./scheduler.ts";
import { Trace } from "./trace.ts";

/**
 * Each event runs in its own immediate, after which Node.js runs all ticks and promise callbacks and reports unhandled
 * rejections. This many immediates share one turn of the real event loop, because a turn costs more than an event.
 */
const eventsPerTurn = 64;

export class World {
  readonly seed: number;
  readonly scheduler: Scheduler = new Scheduler();
  readonly trace: Trace;
  readonly paths: Paths;
  readonly network: SimulatedNetwork;
  /** The processes that are alive. */
  readonly processes: Set<SimulatedProcess> = new Set();
  /** The number of clients that have been created on each host. */
  readonly clientHosts: Map<string, number> = new Map();
  /** Called with the name of each new host of clients. */
  readonly clientListeners: ((host: string) => void)[] = [];
  /** The wall-clock time at which the simulation starts. */
  epochMs: number = epochMs;
  /** The number of events so far. */
  events = 0;
  /** True between the turns of `run`, when only real I/O and real timers can call back. */
  isIdle = true;
  /** Runs an event of the process `owner`, or of the simulator itself. */
  execute: (event: () => void, owner: object | undefined) => void = (event) => event();
  /** The real work for which virtual time is waiting. Stays set if the work fails. */
  #held: Promise<void> | undefined;
  readonly #origins: DeterministicRandom;

  constructor(
    seed: number,
    options: { readonly keptLines: number; readonly onLine?: ((line: string) => void) | undefined },
  ) {
    this.seed = seed;
    this.trace = new Trace(this.scheduler, options.keptLines, options.onLine);
    this.paths = new Paths(this.random("network"));
    this.network = new SimulatedNetwork(this);
    this.#origins = this.random("clock origins");
  }

  random(stream: string): DeterministicRandom {
    return createRandom(this.seed, stream);
  }

  /** Creates a process with a random clock origin, to expose code that compares times across processes. */
  process(name: string): SimulatedProcess {
    const created = new SimulatedProcess(name, this.scheduler, this.#origins.below(1_000_000));
    created.clock.setWall(this.epochMs + this.scheduler.nowMs);
    this.processes.add(created);
    created.onExit(() => this.processes.delete(created));
    return created;
  }

  /** Lets network faults affect `host`. Returns the number of its clients so far. */
  addClientHost(host: string): number {
    const count = this.clientHosts.get(host);
    if (count !== undefined) return count;
    this.clientHosts.set(host, 0);
    for (const listener of this.clientListeners) listener(host);
    return 0;
  }

  /** Runs `work` after all earlier such work, and runs no event meanwhile. If `work` rejects, so does `run`. */
  hold(work: () => Promise<void> | void): void {
    // Later work still runs after a failure, because it may release resources.
    const held = (this.#held ?? Promise.resolve()).finally(work);
    this.#held = held;
    const release = (): void => {
      if (this.#held === held) this.#held = undefined;
    };
    held.then(release, () => {});
  }

  /** Resolves when no work of `hold` is left. */
  async released(): Promise<void> {
    while (this.#held !== undefined) await this.#held;
  }

  /** Runs events until `untilMs`, or until `isDone` returns true. */
  run(untilMs: number, isDone: () => boolean = () => false): Promise<void> {
    return new Promise((resolve, reject) => {
      let hasEnded = false;
      const next = (): void => {
        if (hasEnded || this.#held !== undefined) return;
        this.isIdle = false;
        try {
          const event = isDone() ? undefined : this.scheduler.next(untilMs);
          hasEnded = event === undefined;
          if (event === undefined) resolve();
          else {
            this.events += 1;
            this.execute(event, this.scheduler.owner);
          }
        } catch (error) {
          hasEnded = true;
          reject(error);
        }
      };
      const turn = (): void => {
        for (let count = 0; count < eventsPerTurn; count += 1) timers.setImmediate(next);
        timers.setImmediate(() => {
          this.isIdle = true;
          if (hasEnded) return;
          if (this.#held === undefined) turn();
          else this.released().then(turn, reject);
        });
      };
      requireRealTimers();
      turn();
    });
  }
}
