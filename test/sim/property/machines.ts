/** State machines with typical bugs, and correct ones for comparison. */
import type { Entry, StateMachine } from "@quorate/raft";
import { type Model, noResponse } from "@quorate/sim";
import fc, { type Arbitrary } from "fast-check";

export interface Increment {
  readonly by: number;
}

export const increments: Arbitrary<Increment> = fc.record({ by: fc.integer({ min: 1, max: 9 }) });

export function decoded<Command>({ data, kind }: Entry): Command | undefined {
  return kind === "command" ? (JSON.parse(new TextDecoder().decode(data)) as Command) : undefined;
}

/** Correct if `amount` is deterministic. */
export class Counter implements StateMachine<number> {
  value = 0;
  private readonly amount: (by: number) => number;

  constructor(amount: (by: number) => number = (by) => by) {
    this.amount = amount;
  }

  apply(entry: Entry): number {
    this.value += this.amount(decoded<Increment>(entry)?.by ?? 0);
    return this.value;
  }
}

/** Buggy: restores its value from disk and then applies the whole log again. */
export class RestoredCounter implements StateMachine<number> {
  value: number;
  private readonly disk: Map<string, unknown>;

  constructor(disk: Map<string, unknown>) {
    this.disk = disk;
    this.value = (disk.get("value") as number | undefined) ?? 0;
  }

  apply(entry: Entry): number {
    this.value += decoded<Increment>(entry)?.by ?? 0;
    this.disk.set("value", this.value);
    return this.value;
  }
}

/** Saves its value with the applied index, and skips saved entries during replay. */
export class SavingCounter implements StateMachine<number> {
  value: number;
  appliedIndex: number;
  private readonly disk: Map<string, unknown>;
  private readonly skips: boolean;

  constructor(disk: Map<string, unknown>, skips: boolean = true) {
    this.disk = disk;
    this.skips = skips;
    [this.value, this.appliedIndex] = (disk.get("saved") as [number, number] | undefined) ?? [0, 0];
  }

  apply(entry: Entry): number {
    if (this.skips && entry.index <= this.appliedIndex) return this.value;
    this.value += decoded<Increment>(entry)?.by ?? 0;
    this.appliedIndex = entry.index;
    this.disk.set("saved", [this.value, this.appliedIndex]);
    return this.value;
  }
}

export interface Request extends Increment {
  readonly id: number;
}

/** Generates requests with unique ids, as a client session would. */
export function requests(): Arbitrary<Request> {
  return fc.record({ id: fc.noBias(fc.noShrink(fc.nat(0x7fff_ffff))), by: fc.integer({ min: 1, max: 9 }) });
}

/** Deduplicates retries, but remembers only the last `remembered` ids. */
export class SessionCounter implements StateMachine<number> {
  value = 0;
  private readonly results = new Map<number, number>();
  private readonly remembered: number;

  constructor(remembered: number) {
    this.remembered = remembered;
  }

  apply(entry: Entry): number {
    const request = decoded<Request>(entry);
    if (request === undefined) return this.value;
    const cached = this.results.get(request.id);
    if (cached !== undefined) return cached;
    this.value += request.by;
    this.results.set(request.id, this.value);
    if (this.results.size > this.remembered) this.results.delete([...this.results.keys()][0] as number);
    return this.value;
  }
}

export const counterModel: Model<number, Increment, number> = {
  name: "counter",
  initial: 0,
  step(state, { by }, output) {
    return output === noResponse || output === state + by ? state + by : undefined;
  },
  key: (state) => state,
};
