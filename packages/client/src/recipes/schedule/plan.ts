/** Validates the arguments of a schedule, and computes its occurrences. */

import { errorText, invalidArgument, QuorateError } from "@quorate/base";
import { Cron } from "croner";
import type { ScheduleJob, ScheduleOptions } from "../../api/schedule.ts";
import { requireLeaseOptions } from "../../lease/options.ts";

type Defaulted =
  | "timeZone"
  | "missed"
  | "maxDelayMs"
  | "overlap"
  | "retries"
  | "retryDelayMs"
  | "historyLimit";

export type SchedulePlan = ScheduleOptions &
  Required<Pick<ScheduleOptions, Defaulted>> & {
    readonly name: string;
    readonly holder: string;
    readonly cron: string;
    readonly job: ScheduleJob;
    /** Returns the first occurrence after a time, or null if there is none. */
    readonly nextAfter: (timeMs: number) => number | null;
  };

const maxCronChars = 512;

export function planOf(name: string, cron: string, job: ScheduleJob, options: ScheduleOptions): SchedulePlan {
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
    maxDelayMs: options.missed === "skip" ? 30_000 : Number.POSITIVE_INFINITY,
    overlap: "wait",
    retries: 0,
    retryDelayMs: 1_000,
    historyLimit: 100,
    ...options,
    holder: options.holder ?? "",
  } as const;
  requireLeaseOptions(resolved);
  return { ...resolved, name, cron, job, nextAfter: parseCron(cron, resolved.timeZone) };
}

/**
 * Matches a nickname such as `@daily`, or an expression with five or six fields. Colons are excluded, because the cron
 * library would read text with a colon as a date.
 */
const cronShape = /^(@\w+|[^\s:]+(\s+[^\s:]+){4,5})$/;

function parseCron(cron: string, timeZone: string): SchedulePlan["nextAfter"] {
  const zone = zoneOf(timeZone);
  try {
    if (typeof cron !== "string" || cron.length > maxCronChars || !cronShape.test(cron.trim())) {
      throw new Error(
        `expected five or six fields in at most ${maxCronChars} characters, such as "0 3 * * *"`,
      );
    }
    // As in Vixie cron, "30 2,14 * * *" runs exactly twice even on the day of a daylight-saving change.
    const parsed = new Cron(cron, { ...zone, mode: "5-or-6-parts", fixedTimeRule: "no-wildcard" });
    const nextAfter = (timeMs: number): number | null => parsed.nextRun(new Date(timeMs))?.getTime() ?? null;
    if (nextAfter(0) === null) throw new Error("it matches no date");
    return nextAfter;
  } catch (cause) {
    const reason = errorText(cause).replace(/^Cron\w*: |\.$/g, "");
    throw new QuorateError("INVALID_ARGUMENT", `Invalid cron expression "${String(cron)}": ${reason}.`, {
      cause,
    });
  }
}

function zoneOf(timeZone: string): { utcOffset: number } | { timezone: string } {
  if (timeZone === "UTC") return { utcOffset: 0 };
  try {
    return { timezone: new Intl.DateTimeFormat("en", { timeZone }).resolvedOptions().timeZone };
  } catch (cause) {
    const message = `Unknown time zone "${String(timeZone)}". Use an IANA name such as "Europe/Berlin".`;
    throw new QuorateError("INVALID_OPTIONS", message, { cause });
  }
}

/** Returns the last occurrence to record as missed, if any. `dueMs` is the first overdue occurrence. */
export function lastMissed(plan: SchedulePlan, dueMs: number, nowMs: number): number | undefined {
  const oldestAllowedMs = Math.max(
    nowMs - plan.maxDelayMs,
    plan.missed === "all" ? dueMs : lastUntil(plan, dueMs, nowMs),
  );
  return dueMs < oldestAllowedMs ? lastUntil(plan, dueMs, oldestAllowedMs - 1) : undefined;
}

/**
 * Returns the last occurrence from `firstMs` to `untilMs`. Uses a binary search, because the range can contain many
 * occurrences after a long outage.
 */
export function lastUntil({ nextAfter }: SchedulePlan, firstMs: number, untilMs: number): number {
  let foundMs = firstMs;
  for (
    let limitMs = untilMs, probeMs = firstMs;
    foundMs < limitMs;
    probeMs = Math.floor((foundMs + limitMs) / 2)
  ) {
    const nextMs = nextAfter(probeMs);
    if (nextMs !== null && nextMs <= limitMs) foundMs = nextMs;
    else limitMs = probeMs;
  }
  return foundMs;
}
