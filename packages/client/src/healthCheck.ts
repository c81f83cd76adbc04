/** Runs the health check of a lease or a group member. The thresholds work like those of Consul's health checks. */
import {
  type Clock,
  errorText,
  invalidOptions,
  type Logger,
  type OptionNames,
  rejectUnknownOptions,
  sleep,
  withTimeout,
} from "@quorate/base";
import type { HealthCheck } from "./api/lease.ts";
import { requireIntegerOption } from "./options.ts";

const names: OptionNames<HealthCheck> = {
  check: true,
  intervalMs: true,
  timeoutMs: true,
  failures: true,
  successes: true,
};

interface HealthPorts {
  readonly clock: Clock;
  readonly logger: Logger;
}

export class HealthMonitor {
  readonly #ports: HealthPorts;
  readonly subject: string;
  readonly #options: Required<HealthCheck>;

  /** `subject` names the lease or member in log messages. Throws `INVALID_OPTIONS` if an option is invalid. */
  constructor(ports: HealthPorts, subject: string, options: HealthCheck) {
    rejectUnknownOptions(options, { call: "healthCheck", names });
    const { check, intervalMs = 5_000, timeoutMs = intervalMs, failures = 3, successes = 1 } = options;
    if (typeof check !== "function") throw invalidOptions("healthCheck.check must be a function.");
    const numbers = { intervalMs, timeoutMs, failures, successes };
    for (const [name, value] of Object.entries(numbers))
      requireIntegerOption(`healthCheck.${name}`, value, 1, 86_400_000);
    this.#ports = ports;
    this.subject = subject;
    this.#options = { check, ...numbers };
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
    const checking = (async () => check(over.signal))().then(
      (result) => (result === false ? { error: "The check returned false." } : "passed"),
      (error: unknown) => ({ error: errorText(error) }),
    );
    const outcome = (await withTimeout(this.#ports.clock, timeoutMs, checking, signal)) ?? {
      error: `No result within ${timeoutMs} ms.`,
    };
    over.abort();
    if (typeof outcome === "string") return true;
    if (!signal.aborted) this.#ports.logger.warn(outcome, `The health check of ${this.subject} failed.`);
    return false;
  }
}
