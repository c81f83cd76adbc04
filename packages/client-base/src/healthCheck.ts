/** Runs the health check of a lease or a group member. The thresholds work like those of Consul's health checks. */

import { type Clock, type Logger, sleep, withTimeout } from "@quorate/base";
import {
  callback,
  integer,
  type OptionSet,
  optionSet,
  parseValue,
  required,
  withDefault,
} from "@quorate/base/options";
import type { HealthCheck } from "./api/lease.ts";

const bounded = integer(1, 86_400_000);
export const healthOptions: OptionSet<HealthCheck, "intervalMs" | "failures" | "successes"> = optionSet({
  check: required(callback),
  intervalMs: withDefault(bounded, 5_000),
  timeoutMs: bounded,
  failures: withDefault(bounded, 3),
  successes: withDefault(bounded, 1),
});

interface HealthPorts {
  readonly clock: Clock;
  readonly logger: Logger;
}

export class HealthMonitor {
  readonly #ports: HealthPorts;
  readonly subject: string;
  readonly #options: Required<HealthCheck>;

  /** `subject` names the lease or member in log messages. Throws `INVALID_ARGUMENT` if an option is invalid. */
  constructor(ports: HealthPorts, subject: string, options: HealthCheck) {
    const parsed = parseValue(healthOptions, options, "healthCheck") as Required<HealthCheck>;
    this.#ports = ports;
    this.subject = subject;
    this.#options = { ...parsed, timeoutMs: parsed.timeoutMs ?? parsed.intervalMs };
  }

  /** Returns true after enough consecutive checks have had the wanted result, or false if `signal` aborts first. */
  async until(wanted: "healthy" | "unhealthy", signal: AbortSignal): Promise<boolean> {
    const { intervalMs, failures, successes } = this.#options;
    const shouldPass = wanted === "healthy";
    for (let streak = 0; !signal.aborted; await sleep(this.#ports.clock, intervalMs, signal)) {
      streak = (await this.passes(signal)) === shouldPass ? streak + 1 : 0;
      if (streak >= (shouldPass ? successes : failures)) return !signal.aborted;
    }
    return false;
  }

  /** Runs the check once. Never rejects. */
  async passes(signal: AbortSignal): Promise<boolean> {
    const { check, timeoutMs } = this.#options;
    const over = new AbortController();
    // The call that starts a recipe must return first, because the check may refer to its result.
    const started = Promise.resolve(over.signal).then(check);
    const checking = started.then(
      (result) => (result === false ? { reason: "The check returned false." } : "passed"),
      (error: unknown) => ({ err: error }),
    );
    const outcome = (await withTimeout(this.#ports.clock, timeoutMs, checking, signal)) ?? {
      reason: `No result within ${timeoutMs} ms.`,
    };
    over.abort();
    if (typeof outcome === "string") return true;
    if (!signal.aborted) this.#ports.logger.warn(outcome, `The health check of ${this.subject} failed.`);
    return false;
  }
}
