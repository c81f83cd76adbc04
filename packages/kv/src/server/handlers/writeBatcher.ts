/**
 * Combines key-value writes into as few log entries as possible. Writes are combined if they are handled together, for
 * example because they arrived in one request. Commands enter the log in the order in which they are added.
 *
 * A write is never delayed to wait for more writes. A batch is proposed in a microtask, so it is ready by the next time
 * that the Raft node processes proposals.
 */

import type { QuorateError } from "@quorate/base";
import { type CommandResult, type EntryResult, encodeBatch } from "@quorate/protocol";
import { asQuorateError } from "../errors.ts";

type Propose = (data: Uint8Array) => Promise<{ readonly result: EntryResult }>;
type Settle = (outcome: CommandResult | QuorateError) => void;

/**
 * The maximum total weight of the writes in one entry (see `writeCost`). The limit is needed because the node can do no
 * other work while it applies an entry.
 */
const maxBatchWeight = 131_072;

export class WriteBatcher {
  readonly #propose: Propose;
  #proposals: Uint8Array[] = [];
  #settlers: Settle[] = [];
  #weight = 0;

  constructor(propose: Propose) {
    this.#propose = propose;
  }

  /** Calls `settle` once, asynchronously. A proposal of infinite weight gets its own entry. */
  add(proposal: Uint8Array, weight: number, settle: Settle): void {
    if (this.#weight + weight > maxBatchWeight) this.#flush();
    this.#proposals.push(proposal);
    this.#settlers.push(settle);
    this.#weight += weight;
    if (weight >= maxBatchWeight) this.#flush();
    else if (this.#proposals.length === 1) void Promise.resolve().then(() => this.#flush());
  }

  #flush(): void {
    const proposals = this.#proposals;
    const settlers = this.#settlers;
    if (proposals[0] === undefined) return;
    this.#proposals = [];
    this.#settlers = [];
    this.#weight = 0;
    this.#propose(proposals.length === 1 ? proposals[0] : encodeBatch(proposals)).then(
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
