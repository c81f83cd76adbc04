import { QuorateError } from "@quorate/base";
import type { Cluster, Lease } from "@quorate/client";
import type { DeterministicRandom } from "@quorate/sim-cluster/random";
import { orderViolations, type WriteRecord } from "../harness/real/history.ts";
import { outcomeOf } from "../harness/real/load.ts";

export const keyPrefix = "power/";

/** The writes and leases of one cluster, across all its power cuts. */
export class Workload {
  readonly records: WriteRecord[] = [];
  readonly leases: Lease[] = [];
  readonly #client: Cluster;
  readonly #random: DeterministicRandom;
  #serial = 0;

  constructor(client: Cluster, random: DeterministicRandom) {
    this.#client = client;
    this.#random = random;
  }

  /** Writes values of the given sizes and acquires leases, until `signal` aborts. */
  async run(sizes: readonly number[], signal: AbortSignal): Promise<void> {
    const repeat = async (step: () => Promise<unknown>): Promise<void> => {
      while (!signal.aborted) await step();
    };
    const write = () => this.#write(this.#random.pick(sizes), signal);
    const acquire = () =>
      this.#acquire(signal).catch((error: unknown) => {
        if (!(error instanceof QuorateError)) throw error;
      });
    const writers = Array.from({ length: this.#random.between(1, 4) }, () => repeat(write));
    await Promise.all([...writers, repeat(acquire)]);
  }

  /** Gets one more revision and one more token. Returns each case in which a revision or a token did not rise. */
  async violations(): Promise<string[]> {
    const signal = AbortSignal.timeout(30_000);
    const { outcome } = await this.#write(10, signal);
    if (outcome.kind === "failed") return [`a write failed with ${outcome.code}`];
    await this.#acquire(signal);
    const tokens = this.leases.map(({ term }) => term);
    const fallen = tokens.filter((token, at) => token <= (tokens[at - 1] ?? 0));
    return [...orderViolations(this.records), ...fallen.map((token) => `the token ${token} did not rise`)];
  }

  async #write(size: number, signal: AbortSignal): Promise<WriteRecord> {
    const key = `${keyPrefix}${this.#serial++}`;
    const value = key.padEnd(size, key);
    const invokedMs = performance.now();
    const outcome = await outcomeOf(this.#client.kv.put(key, value, { signal, timeoutMs: 30_000 }));
    const record = { key, value, invokedMs, completedMs: performance.now(), outcome };
    this.records.push(record);
    return record;
  }

  /** Each lease has its own name and ends with the client, because a release would wait for the dead nodes. */
  async #acquire(signal: AbortSignal): Promise<void> {
    this.leases.push(await this.#client.lease.acquire(`${keyPrefix}${this.#serial++}`, { signal }));
  }
}
