/** Simulates the lifelines of processes, and the witnesses' connections to them. Network faults do not affect them. */
import type { Lifelines } from "@quorate/kv";
import type { SimulatedProcess } from "../process.ts";
import type { Scheduler } from "../scheduler.ts";

interface Lifeline {
  readonly name: string;
  /** The nodes that can reach the lifeline. */
  readonly witnesses: readonly string[];
  readonly connections: Set<() => void>;
}

const delayMs = 0.125;

export class SimulatedLifelines {
  readonly #scheduler: Scheduler;
  readonly #byProcess = new Map<SimulatedProcess, Lifeline>();
  readonly #byName = new Map<string, Lifeline>();
  /** What each node has reached. It survives a restart. */
  readonly #reached = new Map<string, Set<string>>();
  #count = 0;

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /** Returns the name of a process's lifeline, and opens it on first use. */
  open(process: SimulatedProcess, witnesses: readonly string[]): string {
    const lifeline = this.#byProcess.get(process) ?? {
      name: String(++this.#count),
      witnesses,
      connections: new Set(),
    };
    this.#byProcess.set(process, lifeline);
    this.#byName.set(lifeline.name, lifeline);
    return lifeline.name;
  }

  /** Closes the connections to a lifeline, as a process without free descriptors does. */
  disconnect(process: SimulatedProcess): void {
    for (const close of this.#byProcess.get(process)?.connections ?? []) close();
  }

  /** If `isSilent` is true, the process's host has lost power, so no witness ever has proof. */
  processEnded(process: SimulatedProcess, isSilent: boolean): void {
    const name = this.#byProcess.get(process)?.name ?? "";
    if (isSilent) for (const reached of this.#reached.values()) reached.delete(name);
    this.disconnect(process);
    this.#byProcess.delete(process);
    this.#byName.delete(name);
  }

  /** Returns the `Lifelines` implementation for the node `host`, which runs in `process`. */
  portOf(process: SimulatedProcess, host: string): Lifelines {
    const reached = this.#reached.get(host) ?? new Set();
    this.#reached.set(host, reached);
    return {
      capacity: 256,
      wasReached: (name) => reached.has(name),
      connect: (name, closed) => {
        const lifeline = this.#byName.get(name);
        if (!lifeline?.witnesses.includes(host)) {
          return this.#scheduler.schedule(delayMs, process, () => closed(true));
        }
        const close = (): void => {
          lifeline.connections.delete(close);
          this.#scheduler.schedule(delayMs, process, () => closed(false));
        };
        reached.add(name);
        lifeline.connections.add(close);
        return () => void lifeline.connections.delete(close);
      },
    };
  }
}
