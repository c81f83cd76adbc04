/** Generates a steady load of puts and records their outcomes. */

import { QuorateError } from "@quorate/base";
import type { Cluster } from "@quorate/client";
import { onTestFinished } from "vitest";
import type { WriteOutcome, WriteRecord } from "./history.ts";
import { until } from "./waiting.ts";

export interface LoadOptions {
  readonly clients: readonly Cluster[];
  readonly prefix: string;
  /** Total rate across all clients. */
  readonly perSecond: number;
  /** Default 10 s. */
  readonly requestTimeoutMs?: number;
  /** Maximum writes in flight per client. Further writes are skipped. Default: 256. */
  readonly maxInFlight?: number;
}

export class Load {
  readonly records: WriteRecord[] = [];
  readonly #options: Required<LoadOptions>;
  readonly #inFlight = new Set<Promise<void>>();
  readonly #timer: NodeJS.Timeout;
  readonly #startMs = performance.now();
  #sent = 0;
  #ticks = 0;

  constructor(options: LoadOptions) {
    this.#options = { requestTimeoutMs: 10_000, maxInFlight: 256, ...options };
    this.#timer = setInterval(() => this.#tick(), 1);
    onTestFinished(() => clearInterval(this.#timer));
  }

  get acknowledged(): number {
    return this.records.filter((record) => record.outcome.kind === "acknowledged").length;
  }

  /** Waits until `count` more writes are acknowledged. */
  async progress(count: number, withinMs?: number): Promise<void> {
    const goal = this.acknowledged + count;
    await until(`${count} more writes are acknowledged`, () => this.acknowledged >= goal, {
      ...(withinMs === undefined ? {} : { withinMs }),
    });
  }

  /** Stops sending and waits for the writes in flight. */
  async stop(): Promise<readonly WriteRecord[]> {
    clearInterval(this.#timer);
    await Promise.all(this.#inFlight);
    return this.records;
  }

  #tick(): void {
    const due = ((performance.now() - this.#startMs) / 1_000) * this.#options.perSecond;
    for (; this.#ticks < due; this.#ticks += 1) {
      if (this.#inFlight.size >= this.#options.maxInFlight * this.#options.clients.length) continue;
      const write = this.#write(this.#sent);
      this.#sent += 1;
      this.#inFlight.add(write);
      void write.finally(() => this.#inFlight.delete(write));
    }
  }

  async #write(serial: number): Promise<void> {
    const { clients, prefix, requestTimeoutMs } = this.#options;
    const client = clients[serial % clients.length] as Cluster;
    const key = `${prefix}${String(serial).padStart(7, "0")}`;
    const value = `value ${serial}`;
    const invokedMs = performance.now();
    const outcome = await outcomeOf(client.kv.put(key, value, { timeoutMs: requestTimeoutMs }));
    this.records.push({ key, value, invokedMs, completedMs: performance.now(), outcome });
  }
}

export async function outcomeOf(put: Promise<{ readonly revision: number }>): Promise<WriteOutcome> {
  try {
    return { kind: "acknowledged", revision: (await put).revision };
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    return { kind: "failed", outcome: error.outcome, code: error.code };
  }
}
