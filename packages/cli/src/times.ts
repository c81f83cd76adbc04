/** Reads the times that flags such as `--at` name. A time without a zone is local. */
import type { TextFormat } from "@quorate/base";

const shape = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(:\d\d(?:\.\d+)?)? ?(?:(Z|UTC|GMT)|([+-]\d\d):?(\d\d)?)?$/i;
const hourMs = 3_600_000;

/** Unlike `Date.parse`, it rejects 30 February, text after the time, and a local time that does not occur once. */
export const dateTimeFormat: TextFormat<number> = {
  expected:
    "a date and time that exist, such as 2030-01-31T03:00Z. Its zone is Z, an offset such as +01:00, " +
    "or omitted for a local time that occurs once",
  parse(text) {
    const [, date, time, seconds = "", utc, hours, minutes = "00"] = shape.exec(text.trim()) ?? [];
    const written = `${date}T${time}${seconds}`;
    const asUtcMs = Date.parse(`${written}Z`);
    if (!new Date(asUtcMs).toJSON()?.startsWith(`${date}T${time}`)) return undefined;
    if (utc !== undefined) return asUtcMs;
    if (hours !== undefined) return Date.parse(`${written}${hours}:${minutes}`) || undefined;
    // The offsets of the days before and after include every offset that the local time can have.
    const offsetsMs = new Set([-24, 24].map((each) => offsetMsAt(asUtcMs + each * hourMs)));
    const fitting = [...offsetsMs].filter((offsetMs) => offsetMsAt(asUtcMs + offsetMs) === offsetMs);
    return fitting.length === 1 ? asUtcMs + (fitting[0] as number) : undefined;
  },
};

function offsetMsAt(timeMs: number): number {
  return new Date(timeMs).getTimezoneOffset() * 60_000;
}

/** Also reads a local time of day, which means its most recent occurrence. */
export const pastTimeFormat: TextFormat<number> = {
  expected: `a time of day such as 03:00, or ${dateTimeFormat.expected}`,
  parse(text) {
    if (!/^([01]?\d|2[0-3])(:[0-5]\d){1,2}$/.test(text.trim())) return dateTimeFormat.parse(text);
    const [hours = 0, minutes = 0, seconds = 0] = text.split(":").map(Number);
    const nowMs = Date.now();
    const date = new Date(nowMs);
    if (date.setHours(hours, minutes, seconds, 0) > nowMs) date.setDate(date.getDate() - 1);
    return date.setHours(hours, minutes, seconds, 0);
  },
};
