/** An asynchronous state machine on a key-value store, with a choice of typical bugs. */
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { setImmediate, setTimeout } from "node:timers/promises";
import type { CommandEntry, SnapshotContext, StateMachine } from "quorate/raft";
import { decoded, type Increment } from "./machines.ts";

export type Latency = () => Promise<unknown> | undefined;

export const latencies: Readonly<Record<"microtask" | "setImmediate" | "setTimeout", Latency>> = {
  microtask: () => undefined,
  setImmediate: () => setImmediate(),
  setTimeout: () => setTimeout(50),
};

export type Bug = "forgets" | "liveView" | "lateCopy" | "merges" | "positionApart" | "notAwaited";

interface Saved {
  readonly totals: Readonly<Record<string, number>>;
  readonly position?: string;
}

export class Ledger implements StateMachine<number> {
  readonly #disk: Map<string, unknown>;
  readonly #latency: Latency;
  readonly #bug: Bug | undefined;

  constructor(disk: Map<string, unknown>, latency: Latency, bug?: Bug) {
    this.#disk = disk;
    this.#latency = latency;
    this.#bug = bug;
  }

  get saved(): Saved {
    return (this.#disk.get("saved") as Saved | undefined) ?? { totals: {} };
  }

  async totals(): Promise<Saved["totals"]> {
    await this.#latency();
    return this.saved.totals;
  }

  async #save(saved: Saved): Promise<void> {
    await this.#latency();
    this.#disk.set("saved", saved);
    if (this.#bug === "positionApart") this.#disk.set("position", saved.position);
  }

  lastApplied(): string | undefined {
    return this.#bug === "positionApart" ? (this.#disk.get("position") as string) : this.saved.position;
  }

  async apply(entry: CommandEntry): Promise<number> {
    const { sum = 0, count = 0 } = await this.totals();
    const totals = { sum: sum + decoded<Increment>(entry).by, count: count + 1 };
    const saved = this.#save({ totals, position: entry.position });
    if (this.#bug !== "notAwaited") await saved;
    return totals.sum;
  }

  async snapshot({ resume }: SnapshotContext): Promise<Readable> {
    if (this.#bug === "lateCopy") resume();
    const copy = await this.totals();
    const { position = "" } = this.saved;
    resume();
    return Readable.from(this.#lines(copy, position));
  }

  async *#lines(copy: Saved["totals"], position: string): AsyncGenerator<string> {
    yield `${position}\n`;
    for (const row of Object.entries(this.#bug === "liveView" ? await this.totals() : copy)) {
      if (this.#bug !== "forgets" || row[0] !== "count") yield `${JSON.stringify(row)}\n`;
    }
  }

  /** Stores the position first, which is safe only because the node repeats an interrupted restore. */
  async restore(input: Readable): Promise<void> {
    const totals: Record<string, number> = this.#bug === "merges" ? { ...(await this.totals()) } : {};
    let position: string | undefined;
    for await (const line of createInterface({ input })) {
      if (position === undefined) position = line;
      else {
        const [name, amount] = JSON.parse(line) as [string, number];
        totals[name] = (totals[name] ?? 0) + amount;
      }
      await this.#save({ totals, position });
    }
  }
}
