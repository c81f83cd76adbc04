/** Limits the harm that one machine's code can do to this node. Unlike an instance, it lasts as long as the node. */

import { type Clock, type Logger, limitLogger } from "@quorate/base";
import type { ResolvedMachine } from "@quorate/client/internal";
import type { QueryRefusal } from "@quorate/kv/machine";
import { isTimeout, messageOf, runWithin } from "./limitedRun.ts";
import { withStrayErrors } from "./strayErrors.ts";

/** The time limit for queries after one has run out of time. Fast queries keep working under this limit. */
const reducedLimitMs = 20;
/** How much longer a restriction lasts than the time that was lost. */
const backoffFactor = 20;
const maxMessageLength = 200;

export class MachineSupervisor {
  readonly definition: ResolvedMachine;
  readonly logger: Logger;
  /** For failures that a client can repeat with each command. */
  readonly commandLogger: Logger;
  readonly #clock: Pick<Clock, "nowMs">;
  /** The query that last used up the full time limit, and the time until which the reduced limit applies. */
  #reduced: { readonly query: string; readonly untilMs: number } | undefined;
  /** By query name. */
  readonly #refusedUntilMs = new Map<string, number>();
  #strayErrors = 0;
  #strayWarning: string | undefined;

  constructor(definition: ResolvedMachine, logger: Logger, clock: Pick<Clock, "nowMs">) {
    this.definition = definition;
    this.logger = logger;
    this.commandLogger = limitLogger(logger, clock);
    this.#clock = clock;
  }

  warnings(): readonly string[] {
    return [this.#strayWarning, this.#queryWarning()].filter((each) => each !== undefined);
  }

  /** Calls the machine's code. */
  run<T>(fn: () => T): T {
    return withStrayErrors((error) => this.#reportStray(error), fn);
  }

  /** Runs a query, unless queries that ran out of time have had their share of the node's time. */
  query(query: string, fn: () => Uint8Array): Uint8Array | QueryRefusal {
    const { name: machine, timeoutMs } = this.definition;
    const warning = this.#queryWarning();
    const refusal = warning === undefined ? undefined : ({ kind: "refused", message: warning } as const);
    if (refusal !== undefined && this.#clock.nowMs() < (this.#refusedUntilMs.get(query) ?? 0)) return refusal;
    const shortMs = Math.min(timeoutMs, reducedLimitMs);
    try {
      return this.run(() => runWithin(refusal === undefined ? timeoutMs : shortMs, fn));
    } catch (err) {
      if (!isTimeout(err)) throw err;
      const nowMs = this.#clock.nowMs();
      // All queries that run out of time divide one share between them.
      const sharers = this.#refusedUntilMs.set(query, nowMs).size;
      this.#refusedUntilMs.set(query, nowMs + shortMs * backoffFactor * sharers);
      if (refusal !== undefined) return refusal;
      this.#reduced = { query, untilMs: nowMs + timeoutMs * backoffFactor };
      this.logger.warn({ machine, query, timeoutMs }, "A query of a machine ran out of time.");
      throw err;
    }
  }

  #queryWarning(): string | undefined {
    if (this.#reduced === undefined || this.#clock.nowMs() >= this.#reduced.untilMs) return undefined;
    const { name, timeoutMs } = this.definition;
    return (
      `The query "${this.#reduced.query}" of the machine "${name}" blocked this node for ${timeoutMs} ms. ` +
      `For ${timeoutMs * backoffFactor} ms, the node refuses the machine's slow queries. Correct the query.`
    );
  }

  #reportStray(err: unknown): void {
    const machine = this.definition.name;
    this.#strayErrors += 1;
    this.#strayWarning =
      `The machine "${machine}" started asynchronous work that failed: ` +
      `${messageOf(err).slice(0, maxMessageLength)}. Make its code synchronous and restart the node.`;
    // Log ever more rarely, because every command may cause such an error.
    if (Number.isInteger(Math.log2(this.#strayErrors)))
      this.logger.error({ err, machine, count: this.#strayErrors }, "Asynchronous work of a machine failed.");
  }
}
