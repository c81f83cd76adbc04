/** Condenses the safety phase of a run to its faults, elections and lease holders, and what its clients saw. */
import type { RaftState } from "@quorate/raft";
import type { RunObserver } from "./environment/trace.ts";
import type { ReplayOptions, SimulationOptions } from "./options.ts";
import { openSimulation, type Simulation } from "./setup.ts";
import { resolveSettings, runPhases, type SimulationResult } from "./simulate.ts";
import type { IntervalKind, Outcome, RecordedFault } from "./viewer/browser/recording.ts";

export interface CallCount {
  succeeded: number;
  ended: number;
}

export interface StoryLine {
  readonly atMs: number;
  text: string;
  /**
   * The reads and writes that ended between this line and the next. The key is the node whose own client made them, or
   * `remote` for the clients on other hosts.
   */
  readonly calls: Record<string, CallCount>;
}

/** Like `simulate`, and also returns the story of the run. The story does not affect the run. */
export async function simulateWithStory(
  options: SimulationOptions | ReplayOptions,
): Promise<SimulationResult & { readonly story: readonly StoryLine[] }> {
  const settings = resolveSettings(options);
  const simulation = openSimulation(settings);
  const observer = new StoryObserver(simulation);
  simulation.world.trace.observer = observer;
  const result = await runPhases(simulation, settings, () => observer.end());
  return { ...result, story: observer.lines };
}

class StoryObserver implements RunObserver {
  readonly lines: StoryLine[] = [];
  readonly #simulation: Simulation;
  readonly #electedTerms = new Set<number>();
  /** The lines of the nodes that are down. Each gets its duration when the node starts again. */
  readonly #downs = new Map<string, StoryLine>();
  #isOver = false;

  constructor(simulation: Simulation) {
    this.#simulation = simulation;
    this.told("the nodes start");
  }

  told(text: string): void {
    if (!this.#isOver) this.lines.push({ atMs: this.#simulation.world.scheduler.nowMs, text, calls: {} });
  }

  /** A crash may come later than its fault or never, so the story has the times at which nodes are down instead. */
  faulted({ message }: Omit<RecordedFault, "atMs">): void {
    if (!this.#simulation.nemesis.injected.at(-1)?.fault.kind.startsWith("crash")) this.told(message);
  }

  began(kind: IntervalKind, node: string): void {
    if (kind !== "down" || this.#isOver) return;
    this.told(`${node} is down`);
    this.#downs.set(node, this.lines.at(-1) as StoryLine);
  }

  ended(kind: IntervalKind, node: string): void {
    const line = this.#downs.get(node);
    if (kind !== "down" || line === undefined || this.#isOver) return;
    line.text += ` for ${Math.round(this.#simulation.world.scheduler.nowMs - line.atMs)} ms`;
    this.#downs.delete(node);
  }

  stepped(node: string, { role, currentTerm }: RaftState): void {
    if (role !== "leader" || this.#electedTerms.has(currentTerm)) return;
    this.#electedTerms.add(currentTerm);
    this.told(`${node} is elected in Raft term ${currentTerm}`);
  }

  operated(client: string): (outcome: Outcome) => void {
    const place = this.#simulation.cluster.hosts.some(({ name }) => name === client) ? client : "remote";
    return (outcome) => {
      if (this.#isOver) return;
      const { calls } = this.lines.at(-1) as StoryLine;
      calls[place] ??= { succeeded: 0, ended: 0 };
      calls[place].ended += 1;
      if (outcome === "ok") calls[place].succeeded += 1;
    };
  }

  sent(): void {}

  end(): void {
    const { cluster, history } = this.#simulation;
    const [violation] = history.violations;
    if (violation !== undefined) this.told(`"${violation.invariant}" is violated`);
    else if (cluster.isLost) this.told("the cluster has lost its data, and must report that");
    else this.told("no further faults: the run heals the cluster, which must recover");
    this.#isOver = true;
  }
}
