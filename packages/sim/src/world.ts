/**
 * The environment of one simulation: time, randomness, network and trace. Events run one at a time, and all
 * promise callbacks finish before the next event.
 */
import { nextTick, requireRealTimers, timers } from "@quorate/base";
import { SimulatedNetwork } from "./network/network.ts";
import { Paths } from "./network/paths.ts";
import { ClockBound, SimulatedProcess } from "./world/process.ts";
import { createRandom, type DeterministicRandom } from "./world/random.ts";
import { Scheduler } from "./world/scheduler.ts";
import { Trace } from "./world/trace.ts";

/**
 * After this many events, the simulation yields to the real event loop so that Node.js can handle signals, worker
 * messages and progress output.
 */
const eventsBetweenMacrotasks = 256;

export class World {
  readonly seed: number;
  readonly scheduler: Scheduler = new Scheduler();
  readonly clockBound: ClockBound = new ClockBound(this.scheduler);
  readonly trace: Trace;
  readonly paths: Paths;
  readonly network: SimulatedNetwork;
  /** The processes that are alive. */
  readonly processes: Set<SimulatedProcess> = new Set();
  /** The number of clients that have been created on each host. */
  readonly clientHosts: Map<string, number> = new Map();
  /** Called with the name of each new host of clients. */
  readonly clientListeners: ((host: string) => void)[] = [];
  /** The number of events so far. */
  events = 0;
  private readonly origins: DeterministicRandom;

  constructor(
    seed: number,
    options: { readonly keptLines: number; readonly onLine?: ((line: string) => void) | undefined },
  ) {
    this.seed = seed;
    this.trace = new Trace(this.scheduler, options.keptLines, options.onLine);
    this.paths = new Paths(this.random("network"));
    this.network = new SimulatedNetwork(this);
    this.origins = this.random("clock origins");
  }

  random(stream: string): DeterministicRandom {
    return createRandom(this.seed, stream);
  }

  /** Creates a process with a random clock origin, to expose code that compares times across processes. */
  process(name: string): SimulatedProcess {
    const created = new SimulatedProcess(
      name,
      this.scheduler,
      this.origins.below(1_000_000),
      this.clockBound,
    );
    this.processes.add(created);
    created.onExit(() => this.processes.delete(created));
    return created;
  }

  /** Runs events until `untilMs`, or until `isDone` returns true. */
  run(untilMs: number, isDone: () => boolean = () => false): Promise<void> {
    return new Promise((resolve, reject) => {
      const next = (): void => {
        try {
          const run = isDone() ? undefined : this.scheduler.next(untilMs);
          if (run === undefined) {
            resolve();
            return;
          }
          this.events += 1;
          run();
          afterPromises(this.events % eventsBetweenMacrotasks === 0, next);
        } catch (error) {
          reject(error);
        }
      };
      requireRealTimers();
      // Let the caller's pending promise callbacks run at the current virtual time.
      timers.setImmediate(next);
    });
  }
}

const settled = Promise.resolve();

/**
 * Calls `next` when the microtask queue is empty. Calling `process.nextTick` from a microtask guarantees this timing,
 * and is much cheaper than a full turn of the event loop.
 */
function afterPromises(isMacrotask: boolean, next: () => void): void {
  if (isMacrotask) timers.setImmediate(next);
  else void settled.then(() => nextTick(next));
}
