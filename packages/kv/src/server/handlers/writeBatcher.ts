/**
 * Combines key-value writes into as few log entries as possible, whichever connections they came from. Commands enter
 * the log in the order in which they are added.
 *
 * A full batch is proposed at once. A partial batch is proposed at the end of the turn, after all sockets were read.
 * If two partial batches are still being committed, it waits for one of them, but only for `maxWaitMs`. So a single
 * caller never waits, and a slow link does not make the wait longer.
 */

import { type Clock, type QuorateError, Timer } from "@quorate/base";
import { type CommandResult, type EntryResult, encodeBatch } from "@quorate/protocol";
import { asQuorateError } from "../errors.ts";

type Propose = (data: Uint8Array) => Promise<{ readonly result: EntryResult }>;
type Settle = (outcome: CommandResult | QuorateError) => void;

/**
 * The maximum total weight of the writes in one entry (see `writeCost`). The limit is needed because the node can do no
 * other work while it applies an entry.
 */
const maxBatchWeight = 131_072;
/** Each entry costs every node a frame, a sync and several wake-ups, however few writes it has. */
const maxPartialBatches = 2;
const maxWaitMs = 1;

export class WriteBatcher {
  readonly #clock: Pick<Clock, "after" | "defer">;
  readonly #propose: Propose;
  #proposals: Uint8Array[] = [];
  #settlers: Settle[] = [];
  #weight = 0;
  /** The number of partial batches that are being committed. */
  #partialBatches = 0;
  readonly #waitTimer: Timer;

  constructor(clock: Pick<Clock, "after" | "defer">, propose: Propose) {
    this.#clock = clock;
    this.#waitTimer = new Timer(clock);
    this.#propose = propose;
  }

  /** Calls `settle` once, asynchronously. A proposal of infinite weight gets its own entry. */
  add(proposal: Uint8Array, weight: number, settle: Settle): void {
    if (this.#weight + weight > maxBatchWeight) void this.#flush();
    this.#proposals.push(proposal);
    this.#settlers.push(settle);
    this.#weight += weight;
    if (weight >= maxBatchWeight) void this.#flush();
    else if (this.#proposals.length === 1) this.#schedule();
  }

  #schedule(): void {
    const flush = (): void => void this.#flushPartial();
    if (this.#partialBatches < maxPartialBatches) this.#clock.defer(flush);
    else this.#waitTimer.setOnce(maxWaitMs, flush);
  }

  async #flushPartial(): Promise<void> {
    if (this.#proposals.length === 0) return;
    this.#partialBatches += 1;
    await this.#flush();
    this.#partialBatches -= 1;
    if (this.#waitTimer.isSet) this.#schedule();
  }

  /** Resolves when the batch has its outcome. */
  async #flush(): Promise<void> {
    const proposals = this.#proposals;
    const settlers = this.#settlers;
    if (proposals[0] === undefined) return;
    this.#proposals = [];
    this.#settlers = [];
    this.#weight = 0;
    this.#waitTimer.clear();
    await this.#propose(proposals.length === 1 ? proposals[0] : encodeBatch(proposals)).then(
      ({ result }) => {
        for (const [at, settle] of settlers.entries()) settle(result.batched?.[at] ?? result);
      },
      (error: unknown) => {
        const failure = asQuorateError(error);
        for (const settle of settlers) settle(failure);
      },
    );
  }
}
