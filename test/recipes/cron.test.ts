import { describe, expect, it } from "vitest";
import { parseUnambiguous } from "../../packages/recipes/src/schedule/ambiguity.ts";
import { parseCron } from "../../packages/recipes/src/schedule/cron.ts";
import { liveHeapBytes } from "../harness/liveHeap.ts";
import { isNightly } from "../harness/settings.ts";

const stepMs = 15 * 60_000;
const dayMs = 86_400_000;

/** Each zone has an unusual change in its year. The nightly run adds every zone that Node.js knows. */
const years: [zone: string, year: number][] = [
  ["America/Nuuk", 2030],
  ["America/Santiago", 2030],
  ["America/Havana", 2030],
  ["America/St_Johns", 2030],
  ["Africa/Cairo", 2030],
  ["Africa/Casablanca", 2025],
  ["Antarctica/Troll", 2030],
  ["Asia/Beirut", 2030],
  ["Atlantic/Azores", 2030],
  ["Australia/Lord_Howe", 2030],
  ["Europe/Berlin", 2030],
  ["Pacific/Apia", 2011],
  ["Pacific/Chatham", 2030],
  ...(isNightly ? Intl.supportedValuesOf("timeZone") : []).map((zone): [string, number] => [zone, 2028]),
];

/** Returns what the wall clocks of a zone show, as a UTC date. */
function wallClockOf(timeZone: string): (timeMs: number) => number {
  const format = new Intl.DateTimeFormat("sv", { timeZone, dateStyle: "short", timeStyle: "medium" });
  return (timeMs) => Date.parse(`${format.format(timeMs).replace(" ", "T")}Z`);
}

type Case = readonly [cron: string, isFixed: boolean, matches: (local: Date) => boolean];

/** Returns expressions that are due around a local time. */
function casesNear(localMs: number): Case[] {
  const fixed = Array.from({ length: 13 }, (_, at) => new Date(localMs + (at - 6) * 2 * stepMs));
  return [
    ["*/15 * * * *", false, () => true],
    ["0 */2 * * *", false, (local) => local.getUTCMinutes() === 0 && local.getUTCHours() % 2 === 0],
    ["15,45 0-3,23 * * *", true, (local) => /T(0[0-3]|23):[14]5/.test(local.toJSON())],
    ...fixed.flatMap((due): Case[] => {
      const minute = due.getUTCMinutes();
      const hour = due.getUTCHours();
      const date = due.getUTCDate();
      const isHour = (local: Date): boolean => local.getUTCHours() === hour;
      const isTime = (local: Date): boolean => isHour(local) && local.getUTCMinutes() === minute;
      return [
        [`${minute} ${hour} * * *`, true, isTime],
        [`${minute} ${hour} ${date} * *`, true, (local) => isTime(local) && local.getUTCDate() === date],
        [`*/15 ${hour} ${date} * *`, false, (local) => isHour(local) && local.getUTCDate() === date],
      ];
    }),
  ];
}

/** Reads the clock every quarter of an hour, as a cron daemon would. */
function simulate([, isFixed, matches]: Case, ticks: readonly (readonly [number, number])[]): number[] {
  let latestMs = (ticks[0]?.[1] as number) - stepMs;
  return ticks.flatMap(([timeMs, localMs]) => {
    let isDue = !isFixed && matches(new Date(localMs));
    while (isFixed && latestMs < localMs) {
      latestMs += stepMs;
      if (matches(new Date(latestMs))) isDue = true;
    }
    return isDue ? [timeMs] : [];
  });
}

describe("a cron expression", () => {
  it.each(years)("agrees with a simulated daemon at every clock change of %s in %d", (zone, year) => {
    const wallClock = wallClockOf(zone);
    const offsetAt = (timeMs: number): number => wallClock(timeMs) - timeMs;
    for (let day = Date.UTC(year, 0); day < Date.UTC(year + 1, 0); day += dayMs) {
      if (offsetAt(day) === offsetAt(day + dayMs)) continue;
      const times = Array.from({ length: (4 * dayMs) / stepMs }, (_, at) => day - dayMs + at * stepMs);
      const ticks = times.map((timeMs) => [timeMs, wallClock(timeMs)] as const);
      const changeMs = times.find((timeMs) => offsetAt(timeMs) !== offsetAt(day)) as number;
      for (const one of casesNear(changeMs + offsetAt(day))) {
        const nextAfter = parseCron(one[0], zone, 0);
        const expected = simulate(one, ticks);
        const probes = [-dayMs, -1, 0, 1, 2 * stepMs, 4 * stepMs, 8 * stepMs].map((ms) => changeMs + ms);
        // A monthly expression must also be found from weeks away.
        if (!one[0].endsWith("* * *")) probes.push(changeMs - 20 * dayMs);
        for (const fromMs of [...probes, ...expected.filter((ms) => Math.abs(ms - changeMs) < dayMs / 6)]) {
          const nextMs = nextAfter(fromMs) as number;
          const found = nextMs > (times.at(-1) as number) ? undefined : nextMs;
          expect(found, `${one[0]} after ${new Date(fromMs).toJSON()}`).toBe(
            expected.find((ms) => ms > fromMs),
          );
        }
      }
    }
  });

  it.each([
    ["0 9 1-7 * 1", 124],
    ["0 9 1-7 * +1", 12],
    ["0 9 1-7 * +*/7", 12],
    ["0 9 * * MON#1", 12],
    ["0 9 * * 5L", 12],
    ["0 0 L * *", 12],
    ["0 0 15W * *", 12],
    ["0 0 * JAN,JUL 7", 9],
    ["0 8-18/5 1 1 *", 3],
    ["@weekly", 52],
  ])("%s has %d occurrences in 2027", (cron, expected) => {
    const nextAfter = parseCron(cron, "UTC", 0);
    let count = 0;
    for (
      let ms = nextAfter(Date.UTC(2027, 0) - 1);
      Number(ms) < Date.UTC(2028, 0);
      ms = nextAfter(Number(ms))
    ) {
      count += 1;
    }
    expect(count).toBe(expected);
  });
});

it("keeps less than 10 KB for each expression", () => {
  const before = liveHeapBytes();
  const parsed = Array.from({ length: 500 }, (_, at) => parseCron(`${at % 60} ${at % 23} * * *`, "UTC", 0));
  expect((liveHeapBytes() - before) / parsed.length).toBeLessThan(10_000);
});

describe("a new schedule", () => {
  it.each([
    ["0 12 * * ? *", "EventBridge", "0 12 * * *"],
    ["0/15 8-17 ? * 2-6 *", "EventBridge", "*/15 8-17 * * 1-5"],
    ["0 0 12 ? * 2", "Quartz", "0 0 12 * * 1"],
    ["0 15 10 ? * 6#3", "Quartz", "0 15 10 * * 5#3"],
    ["0 0 12 1/5 * ? 2030", "Quartz", "0 0 12 */5 * *"],
    ["0 12 ? * 1", "other dialects", "0 12 * * 1"],
    ["0 12 * * 1 2030", "no year", "0 12 * * 1"],
    ["0 0 12 * * 1 *", "no year", "0 0 12 * * 1"],
    ["0 3 1-7 * */7", "both day fields", "0 3 1-7 * +*/7"],
    ["0 3 1-7 * */7", "For either", "0 3 1-7 * 0-6/7"],
    ["0 3 */2 * 1-5", "both day fields", "0 3 1-31/2 * 1-5"],
  ])("refuses %s, names %s, and suggests %s", (cron, cause, instead) => {
    expect(() => parseUnambiguous(cron, "UTC", 0)).toThrow(cause);
    expect(() => parseUnambiguous(cron, "UTC", 0)).toThrow(`"${instead}"`);
    expect(() => parseUnambiguous(instead, "UTC", 0)).not.toThrow();
  });

  it("names the option for a zone in the expression", () => {
    expect(() => parseUnambiguous("CRON_TZ=Europe/Berlin 0 2 * * *", "UTC", 0)).toThrow("timeZone option");
  });

  it.each(["*/5 */8 */7 * *", "0 3 * * */2", "*/45 * * * *", "@hourly", "@EVERY 1d 2H"])(
    "accepts %s",
    (cron) => {
      expect(() => parseUnambiguous(cron, "UTC", 0)).not.toThrow();
    },
  );

  it.each([
    ["BST", "abbreviation"],
    ["est", "abbreviation"],
    ["CET", "abbreviation"],
    ["+02:00", "offset"],
    ["UTC-5", "offset"],
  ])("refuses the time zone %s as an %s", (timeZone, cause) => {
    expect(() => parseUnambiguous("0 9 * * *", timeZone, 0)).toThrow(`is an ${cause}`);
  });

  it.each([
    ["utc", 9],
    ["GMT", 9],
    ["asia/tokyo", 0],
    ["PRC", 1],
    ["Etc/GMT-2", 7],
  ])("in %s has 9:00 at %d:00 UTC", (timeZone, hour) => {
    expect(parseUnambiguous("0 9 * * *", timeZone, 0)(Date.UTC(2030, 0) - 1)).toBe(
      Date.UTC(2030, 0, 1, hour),
    );
  });
});
