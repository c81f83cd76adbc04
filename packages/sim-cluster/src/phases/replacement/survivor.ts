/**
 * A client that keeps running while its cluster is replaced. It writes keys, watches them, and competes for a lease.
 */

import { QuorateError, sleep } from "@quorate/base";
import type { Lease } from "@quorate/client";
import { connectClient, type SimulatedClient } from "../../cluster/client.ts";
import type { DeterministicRandom } from "../../environment/random.ts";
import type { World } from "../../environment/world.ts";
import { acceptError, fenceErrors } from "../../invariants/errors.ts";
import type { History } from "../../invariants/history.ts";
import { contendedLease, type Generation, type ReplacementChecker, survivorTtlMs } from "./checker.ts";

const prefix = "survivor/";

export class Survivor {
  readonly name: string;
  /** For each kind of operation, the cluster that most recently served this client successfully. */
  readonly last: Partial<Record<"write" | "event" | "grant", Generation | undefined>> = {};
  readonly #cluster: SimulatedClient;
  readonly #checker: ReplacementChecker;
  readonly #random: DeterministicRandom;
  #serial = 0;
  /**
   * The most recent lease. The client keeps using the lease after losing it, so that some writes carry stale fencing
   * tokens.
   */
  #fence: { readonly holder: string; readonly lease: Lease } | undefined;

  constructor(
    world: World,
    history: History,
    checker: ReplacementChecker,
    name: string,
    endpoints: readonly string[],
  ) {
    const process = world.process(name);
    const random = world.random(`survivor ${name}`);
    this.name = name;
    this.#checker = checker;
    this.#random = random;
    this.#cluster = connectClient(world, process, {
      endpoints,
      requestTimeoutMs: random.pick([500, 5_000]),
      sessionTtlMs: survivorTtlMs,
      session: true,
      followUnrelatedCluster: true,
    });
    void this.#repeat(history, () => this.#write());
    void this.#repeat(history, () => this.#hold());
    void this.#repeat(history, () => this.#watch());
  }

  /** Repeats `step` forever. If a client never recovers from its errors, `checkReplacements` reports it. */
  async #repeat(history: History, step: () => Promise<void>): Promise<void> {
    for (;;) {
      await this.#sleep(300);
      await step().catch((error: unknown) => acceptError(history, this.name, error, fenceErrors));
    }
  }

  #sleep(maxMs: number): Promise<unknown> {
    return sleep(this.#cluster.processClock, this.#random.between(1, maxMs));
  }

  #nextId(): string {
    this.#serial += 1;
    return `${this.name}-${this.#serial}`;
  }

  async #write(): Promise<void> {
    const key = prefix + this.#nextId();
    const fence = this.#random.happens(0.3) ? this.#fence : undefined;
    if (fence !== undefined) this.#checker.fenced(key, fence.holder, fence.lease);
    try {
      const { revision } = await this.#cluster.kv.put(
        key,
        1,
        fence === undefined ? {} : { fence: fence.lease },
      );
      this.#checker.acknowledged(key, revision);
      this.last.write = this.#checker.generationOf(key);
    } catch (error) {
      if (error instanceof QuorateError && error.outcome === "none") this.#checker.failed(key);
      throw error;
    }
  }

  async #hold(): Promise<void> {
    const holder = this.#nextId();
    const lease = await this.#cluster.lease.acquire(contendedLease, { holder });
    this.#fence = { holder, lease };
    this.last.grant = this.#checker.acquired(holder, lease);
    await this.#sleep(this.#random.pick([100, 100, 100, 2_000]));
    await lease.release();
  }

  async #watch(): Promise<void> {
    let previous: string | undefined;
    for await (const { key } of this.#cluster.kv.watch({ prefix })) {
      this.#checker.watched(previous ?? key, key);
      this.last.event = this.#checker.generationOf(key);
      previous = key;
    }
  }
}
