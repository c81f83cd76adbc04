/**
 * Computes the occurrences of a cron expression. The cron library only matches local times. This file maps them to
 * instants, because the library loses an occurrence if a clock change moves it to another day.
 */
import { durationFormat, errorText, QuorateError, showValue } from "@quorate/base";
import { CronDate, CronPattern } from "croner";

/** Returns the first occurrence after a time, or null if there is none. */
export type NextAfter = (timeMs: number) => number | null;
/** Returns how far a zone's local time is ahead of UTC. */
type OffsetAt = (timeMs: number) => number;

const maxCronChars = 512;
/** No zone changes its offset twice within a day, or by more than a day. */
const dayMs = 86_400_000;
/**
 * Matches a nickname such as `@daily`, or an expression with five or six fields. Colons are excluded, because the cron
 * library would read text with a colon as a date.
 */
const cronShape = /^(@\w+|[^\s:]+(\s+[^\s:]+){4,5})$/;
const intervalAdvice = 'For an interval, write "@every 45s" or "@every 1h30m"';
const intervalStart = /^\s*@every/i;
const maxIntervalMs = 3_650 * dayMs;
/** One entry per zone in use, because a formatter is slow to create. */
const zones: Map<string, OffsetAt> = new Map([["utc", () => 0]]);
/** As in Vixie cron, "30 2,14 * * *" runs exactly twice even on the day of a daylight-saving change. */
const syntax = { mode: "5-or-6-parts", fixedTimeRule: "no-wildcard" } as const;

export function isInterval(cron: string): boolean {
  return typeof cron === "string" && intervalStart.test(cron);
}

/** An interval counts from the second of `sinceMs`, so neither a restart nor a slow run shifts its occurrences. */
export function parseCron(cron: string, timeZone: string, sinceMs: number): NextAfter {
  const offsetAt = zoneOf(timeZone);
  try {
    if (isInterval(cron)) {
      const everyMs = intervalMsOf(cron);
      const originMs = sinceMs - (sinceMs % 1_000);
      return (timeMs) => originMs + everyMs * (Math.floor((timeMs - originMs) / everyMs) + 1);
    }
    if (typeof cron !== "string" || cron.length > maxCronChars || !cronShape.test(cron.trim())) {
      throw new Error(
        `expected five or six fields in at most ${maxCronChars} characters, such as "0 3 * * *"`,
      );
    }
    const pattern = new CronPattern(cron, undefined, syntax);
    // The table of years takes 80 KB, and an expression without a year never reads it.
    pattern.year = [];
    const nextLocal: NextAfter = (localMs) =>
      new CronDate(new Date(localMs), 0).increment(pattern, {}, false)?.getTime() ?? null;
    if (nextLocal(0) === null) throw new Error("it matches no date");
    return (timeMs) => nextInstant(nextLocal, offsetAt, pattern.isFixedTime, Math.floor(timeMs));
  } catch (cause) {
    const reason = errorText(cause).replace(/^Cron\w*: |\.$/g, "");
    const mayBeInterval = typeof cron !== "string" || /\/|every/.test(cron);
    const advice = mayBeInterval ? ` ${intervalAdvice}.` : "";
    const message = `Invalid cron expression ${showValue(cron)}: ${reason}.${advice}`;
    throw new QuorateError("INVALID_ARGUMENT", message, { cause });
  }
}

function intervalMsOf(cron: string): number {
  const ms = (cron.length <= maxCronChars && durationFormat.parse(cron.replace(intervalStart, ""))) || 0;
  if (ms > 0 && ms % 1_000 === 0 && ms <= maxIntervalMs) return ms;
  throw new Error("expected whole seconds, up to ten years, in the units d, h, m and s");
}

/** Describes a step that looks like an interval, but starts again in each minute, hour or day. */
export function unevenStepIn(cron: string): string | undefined {
  const timeFields = cron.trim().split(/\s+/).slice(0, -3).reverse();
  for (const [at, field] of timeFields.entries()) {
    const count = at === 0 ? 24 : 60;
    const step = Number(/^\*\/(\d+)$/.exec(field)?.[1] ?? 1);
    if (count % step === 0) continue;
    return (
      `The step ${field} in ${JSON.stringify(cron)} gives gaps of ${step} and ${count % step}, because ${step} does ` +
      `not divide ${count}. ${intervalAdvice}. If you want these gaps, write 0-${count - 1}/${step}.`
    );
  }
  return undefined;
}

/** Searches one period of constant offset after another. */
function nextInstant(nextLocal: NextAfter, offsetAt: OffsetAt, isFixedTime: boolean, afterMs: number) {
  for (let fromMs = afterMs + 1; ; ) {
    const offsetMs = offsetAt(fromMs);
    let passedMs = fromMs - 1 + offsetMs;
    const changeMs = isFixedTime ? changeIn(offsetAt, fromMs - dayMs, fromMs) : undefined;
    if (changeMs !== undefined) {
      // A fixed time that the change skips is due at the change. One that the change repeats has already passed.
      const lastBeforeMs = changeMs - 1 + offsetAt(changeMs - 1);
      if (changeMs === fromMs || lastBeforeMs > passedMs) passedMs = lastBeforeMs;
    }
    const localMs = nextLocal(passedMs);
    if (localMs === null) return null;
    const dueMs = Math.max(fromMs, localMs - offsetMs);
    const endMs = Math.min(dueMs, fromMs + dayMs);
    const nextChangeMs = changeIn(offsetAt, fromMs, endMs);
    if (nextChangeMs === undefined && endMs === dueMs) return dueMs;
    fromMs = nextChangeMs ?? Math.max(endMs, dueMs - 2 * dayMs);
  }
}

/** Returns the time at which the offset changes, if that is after `fromMs` and not after `toMs`. */
function changeIn(offsetAt: OffsetAt, fromMs: number, toMs: number): number | undefined {
  const offsetMs = offsetAt(fromMs);
  if (offsetAt(toMs) === offsetMs) return undefined;
  let lowMs = fromMs;
  let highMs = toMs;
  while (highMs - lowMs > 1) {
    const middleMs = Math.floor((lowMs + highMs) / 2);
    if (offsetAt(middleMs) === offsetMs) lowMs = middleMs;
    else highMs = middleMs;
  }
  return highMs;
}

function zoneOf(timeZone: string): OffsetAt {
  try {
    const known = zones.get(timeZone.toLowerCase());
    if (known !== undefined) return known;
    const format = new Intl.DateTimeFormat("en", { timeZone, timeZoneName: "longOffset" });
    const offsetAt: OffsetAt = (timeMs) => {
      const [, sign, hours = 0, minutes = 0, seconds = 0] =
        /GMT(\D)(\d+):(\d+)(?::(\d+))?/.exec(format.format(timeMs)) ?? [];
      return (sign === "+" ? 1_000 : -1_000) * (3_600 * +hours + 60 * +minutes + +seconds);
    };
    zones.set(timeZone.toLowerCase(), offsetAt);
    return offsetAt;
  } catch (cause) {
    const message = `Unknown time zone ${showValue(timeZone)}. Use an IANA name such as "Europe/Berlin".`;
    throw new QuorateError("INVALID_ARGUMENT", message, { cause });
  }
}

/**
 * Returns the last occurrence from `firstMs` to `untilMs`. Uses a binary search, because the range can contain many
 * occurrences after a long outage.
 */
export function lastUntil(nextAfter: NextAfter, firstMs: number, untilMs: number): number {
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
