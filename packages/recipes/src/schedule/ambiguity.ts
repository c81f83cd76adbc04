/**
 * Refuses the expressions and time zones that would run at other times than their author expects. These rules apply
 * only when a schedule is registered, because an earlier release may have stored such a schedule.
 */
import { invalidArgument, showValue } from "@quorate/base";
import { isInterval, type NextAfter, parseCron } from "./cron.ts";

/** `Intl` accepts Java's abbreviations, in which BST is Bangladesh. The exceptions name UTC or one country. */
const abbreviation = /^(?!UTC|UCT|GMT|PRC|ROC|ROK)[A-Z]{3}$/i;
/** Node.js 20 refuses an offset, and later releases accept it. */
const offset = /^(UTC|GMT)?[+−-](?!0$)\d/i;

/** Like `parseCron`, but also throws `INVALID_ARGUMENT` for an ambiguous expression or time zone. */
export function parseUnambiguous(cron: string, timeZone: string, sinceMs: number): NextAfter {
  if (typeof timeZone === "string") requireZoneName(timeZone);
  const fields = typeof cron === "string" && !isInterval(cron) ? cron.trim().split(/\s+/) : [];
  const refuse = (problem: string | undefined): void => {
    if (problem === undefined) return;
    throw invalidArgument(`Ambiguous cron expression ${showValue(cron)}: ${problem}`);
  };
  refuse(otherDialectIn(fields));
  const nextAfter = parseCron(cron, timeZone, sinceMs);
  refuse(dayStepIn(fields));
  return nextAfter;
}

function requireZoneName(timeZone: string): void {
  const advice = 'Use "UTC", or the IANA name of a place, such as "Europe/London" or "America/New_York"';
  if (abbreviation.test(timeZone)) {
    throw invalidArgument(
      `The time zone ${showValue(timeZone)} is an abbreviation, which can mean another country, or ignore ` +
        `daylight saving time. ${advice}`,
    );
  }
  if (offset.test(timeZone)) {
    throw invalidArgument(
      `The time zone ${showValue(timeZone)} is an offset, which not every release of Node.js can read. ${advice}. ` +
        'The name of a fixed offset has the opposite sign: +02:00 is "Etc/GMT-2"',
    );
  }
}

/**
 * Amazon EventBridge has six fields, from the minute to the year. Quartz starts with the second, and its year is
 * optional. Both require `?` in one day field, and number the weekdays from 1 for Sunday.
 */
function otherDialectIn(fields: readonly string[]): string | undefined {
  if (/^(CRON_)?TZ=/i.test(fields[0] ?? "")) return "a schedule takes its zone from the timeZone option";
  if (fields.length < 5 || fields.length > 7) return undefined;
  const hasMark = fields.some((field) => field.includes("?"));
  const hasYear =
    fields.length === 7 ||
    (fields.length === 6 && (fields[2] === "?" || fields[4] === "?" || /^\d{4}/.test(String(fields[5]))));
  if (!hasYear && !hasMark) return undefined;
  // In those dialects, 0/15 and 1/2 count from the first value of their field.
  const own = (hasYear ? fields.slice(0, -1) : fields).map((field, at, { length }) =>
    field.replace("?", "*").replace(at < length - 3 ? /^0\// : /^1\//, "*/"),
  );
  if (!hasMark) return `a schedule has no year field. Write "${own.join(" ")}"`;
  if (fields.length === 5) return `"?" belongs to other dialects. Write "${own.join(" ")}"`;
  const weekday = String(own.pop()).replace(/(?<![#/\d])[1-7]/g, (day) => String(Number(day) - 1));
  const dialect =
    fields.length === 6 && hasYear ? "Amazon EventBridge, whose last field is the year" : "Quartz";
  return (
    `"?" belongs to ${dialect}. A schedule has no year field, and Sunday is 0 instead of 1. ` +
    `Write "${[...own, weekday].join(" ")}"`
  );
}

/** By crontab(5), both day fields must match if one starts with `*`. The cron library would match either. */
function dayStepIn(fields: readonly string[]): string | undefined {
  const [day = "*", , weekday = "*"] = fields.slice(-3);
  const step = [day, weekday].find((field) => field.startsWith("*/"));
  if (step === undefined || day === "*" || weekday === "*" || weekday.startsWith("+")) return undefined;
  const both = fields.with(-1, `+${weekday}`);
  const either = fields.with(-3, day.replace("*/", "1-31/")).with(-1, weekday.replace("*/", "0-6/"));
  return (
    `with the step ${step}, a crontab requires both day fields to match, and other programs only one. ` +
    `To require both, write "${both.join(" ")}". For either, write "${either.join(" ")}"`
  );
}
