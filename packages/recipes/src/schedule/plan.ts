/** Validates the arguments of a schedule, and fills in the defaults. */

import { invalidArgument } from "@quorate/base";
import { HealthMonitor } from "@quorate/client-base/internal";
import type { ScheduleJob, ScheduleOptions } from "../api/schedule.ts";
import type { RecipePorts } from "../recipe.ts";
import { parseUnambiguous } from "./ambiguity.ts";
import { isInterval, type NextAfter } from "./cron.ts";

type Defaulted = "timeZone" | "missed" | "maxDelayMs" | "overlap" | "maxAttempts" | "historyLimit";

export type SchedulePlan = ScheduleOptions &
  Required<Pick<ScheduleOptions, Defaulted>> & {
    readonly name: string;
    readonly holder: string;
    readonly cron: string;
    readonly job: ScheduleJob;
    /** The time of the call. */
    readonly sinceMs: number;
    readonly nextAfter: NextAfter;
    readonly health: HealthMonitor | undefined;
  };

export function planOf(
  ports: RecipePorts,
  name: string,
  cron: string,
  job: ScheduleJob,
  options: ScheduleOptions,
): SchedulePlan {
  if (typeof job !== "function") {
    throw invalidArgument(
      `The job must be a function, but has type ${typeof job}. Call cluster.schedule(name, cron, job).`,
    );
  }
  const resolved = {
    timeZone: "UTC",
    missed: "latest",
    // 30 seconds is twice the default TTL, so a standby can take over from a crashed runner before an occurrence counts
    // as missed.
    maxDelayMs: options.missed === "skip" ? 30_000 : Infinity,
    overlap: "wait",
    maxAttempts: 1,
    historyLimit: 10,
    ...options,
    holder: options.holder ?? ports.lease.defaults.holder,
  } as const;
  if (isInterval(cron) && resolved.timeZone !== "UTC") {
    throw invalidArgument(
      'An interval has no time zone. For a time of day, use a cron expression such as "0 3 * * *"',
    );
  }
  if (options.retryDelayMs !== undefined && options.maxAttempts === undefined) {
    throw invalidArgument("retryDelayMs requires maxAttempts, because a run has only one attempt by default");
  }
  const { healthCheck } = options;
  const health = healthCheck && new HealthMonitor(ports, `schedule ${JSON.stringify(name)}`, healthCheck);
  const sinceMs = Math.floor(ports.clock.wallMs());
  return {
    ...resolved,
    name,
    cron,
    job,
    health,
    sinceMs,
    nextAfter: parseUnambiguous(cron, resolved.timeZone, sinceMs),
  };
}
