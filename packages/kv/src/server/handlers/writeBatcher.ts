/**
 * Combines the key writes that arrive in one turn, from any connection, into few log entries. Commands enter the log in
 * the order in which they are added.
 *
 * No write waits for later ones. The first write of a turn is proposed at once, which schedules Raft's turn. The flush
 * is scheduled before that turn, so the other writes share its append and its sync.
 */
import { type CommandResult, type EntryResult, encodeBatch } from "@quorate/protocol";
import type { Clock, QuorateError } from "@quorate/raft";
import { asQuorateError } from "../errors.ts";

type Propose = (data: Uint8Array) => Promise<{ readonly result: EntryResult }>;
type Settle = (outcome: CommandResult | QuorateError) => void;

/** An entry is applied in one step, so the total weight of its writes is limited. See `writeCost`. */
const maxBatchWeight = 131_072;

export class WriteBatcher {
  readonly #clock: Pick<Clock, "defer">;
  readonly #propose: Propose;
  #proposals: Uint8Array[] = [];
  #settlers: Settle[] = [];
  #weight = 0;
  #isCollecting = false;

  constructor(clock: Pick<Clock, "defer">, propose: Propose) {
    this.#clock = clock;
    this.#propose = propose;
  }

  /** Calls `settle` once, asynchronously. A proposal of infinite weight gets its own entry. */
  add(proposal: Uint8Array, weight: number, settle: Settle): void {
    if (this.#weight + weight > maxBatchWeight) this.#flush();
    this.#proposals.push(proposal);
    this.#settlers.push(settle);
    this.#weight += weight;
    if (!this.#isCollecting) {
      this.#isCollecting = true;
      this.#clock.defer(() => {
        this.#isCollecting = false;
        this.#flush();
      });
    } else if (weight < maxBatchWeight) return;
    this.#flush();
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
