/** State machines with typical bugs, and correct ones for comparison. */

import { type Model, noResponse } from "@quorate/sim";
import { CounterexampleError } from "@quorate/sim/property";
import fc, { type Arbitrary } from "fast-check";
import type { CommandEntry, StateMachine } from "quorate/raft";

export async function failureOf(search: Promise<unknown>): Promise<CounterexampleError> {
  const error = await search.then(
    (report) => new Error(`nothing was found: ${JSON.stringify(report)}`),
    (thrown: unknown) => thrown,
  );
  if (!(error instanceof CounterexampleError)) throw error;
  return error;
}

export interface Increment {
  readonly by: number;
}

export const increments: Arbitrary<Increment> = fc.record({ by: fc.integer({ min: 1, max: 9 }) });

export function decoded<Command>({ data }: CommandEntry): Command {
  return JSON.parse(data.toString()) as Command;
}

/** Correct if `amount` is deterministic. */
export class Counter implements StateMachine<number> {
  value = 0;
  readonly #amount: (by: number) => number;

  constructor(amount: (by: number) => number = (by) => by) {
    this.#amount = amount;
  }

  apply(entry: CommandEntry): number {
    this.value += this.#amount(decoded<Increment>(entry).by);
    return this.value;
  }
}

/** Buggy: restores its value from disk and then applies the whole log again. */
export class RestoredCounter implements StateMachine<number> {
  value: number;
  readonly #disk: Map<string, unknown>;

  constructor(disk: Map<string, unknown>) {
    this.#disk = disk;
    this.value = (disk.get("value") as number | undefined) ?? 0;
  }

  apply(entry: CommandEntry): number {
    this.value += decoded<Increment>(entry).by;
    this.#disk.set("value", this.value);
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
  readonly #results = new Map<number, number>();
  readonly #remembered: number;

  constructor(remembered: number) {
    this.#remembered = remembered;
  }

  apply(entry: CommandEntry): number {
    const request = decoded<Request>(entry);
    const cached = this.#results.get(request.id);
    if (cached !== undefined) return cached;
    this.value += request.by;
    this.#results.set(request.id, this.value);
    if (this.#results.size > this.#remembered) this.#results.delete([...this.#results.keys()][0] as number);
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
