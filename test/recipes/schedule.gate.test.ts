import type { Cluster, RunRecord, ScheduleOptions, ScheduleRun } from "@quorate/client";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { describe, expect, it, vi } from "vitest";
import { isNightly } from "../harness/settings.ts";
import { itUnderFaults } from "../harness/simulated/recipes.ts";

const everySecond = "* * * * * *";
const startMs = Date.parse("2030-06-01T00:00:00Z");
const nothing = (): void => {};

itUnderFaults(
  "every occurrence is completed once, despite skewed clocks",
  ({ world, random, observer, progress }) => {
    const control = observer.schedule("job");
    const attempts: ScheduleRun[] = [];
    const saved = new Map<string, number>();
    const problems: string[] = [];
    return {
      async client({ name, cluster, signal, sleep }) {
        world.setWallClock(name, world.clock.wallMs() + random.between(-3_000, 3_000));
        const job = async (run: ScheduleRun): Promise<void> => {
          attempts.push(run);
          let step = Number((await run.lastCheckpoint()) ?? 0);
          run.check();
          if (step < (saved.get(run.id) ?? 0)) problems.push(`${run.id} lost its checkpoint`);
          while (step < 2) {
            await sleep(random.below(400));
            await run.checkpoint(++step);
            saved.set(run.id, Math.max(step, saved.get(run.id) ?? 0));
          }
          saved.set(run.id, step);
          if (run.scheduledMs > world.clock.wallMs() - 4_000) progress();
        };
        await cluster.schedule("job", everySecond, job, {
          missed: "all",
          historyLimit: 100,
          signal,
          onError: nothing,
        }).closed;
      },
      async check() {
        const records = (await control.history()).toReversed();
        const firstMs = attempts[0]?.scheduledMs as number;
        expect(problems).toEqual([]);
        expect(records.length).toBeGreaterThan(0);
        for (const [at, record] of records.entries()) {
          expect(record).toMatchObject({ scheduledMs: firstMs + 1_000 * at, status: "completed" });
          expect(saved.get(record.id)).toBe(2);
          const terms = attempts.filter(({ id }) => id === record.id).map(({ term }) => term);
          expect(terms).toEqual([...new Set(terms)].sort((a, b) => a - b));
          expect(terms.at(-1)).toBe(record.term);
        }
      },
    };
  },
);

/** Runs a test with the client `a`, whose wall clock starts just after `startMs`. */
async function inWorld(test: (world: VirtualWorld, a: Cluster) => Promise<void>): Promise<void> {
  await virtualCluster({ nodes: 1, withinMs: 1e7 }, (world) =>
    test(world, connectAt(world, "a", startMs + 100)),
  );
}

function connectAt(world: VirtualWorld, name: string, wallMs: number): Cluster {
  const cluster = world.connect(name, { sessionTtlMs: 2_000 });
  world.setWallClock(name, wallMs);
  return cluster;
}

/** Describes the history, with times in seconds since `startMs`. */
async function historyOf(cluster: Cluster): Promise<string> {
  const text = ({ scheduledMs, throughMs = scheduledMs, status }: RunRecord): string =>
    `${[...new Set([scheduledMs, throughMs])].map((ms) => Math.floor((ms - startMs) / 1_000)).join("-")} ${status}`;
  return (await cluster.schedule("job").history()).map(text).reverse().join(", ");
}

describe("a daily schedule", () => {
  it.each([
    ["Europe/Berlin", "30 2 * * *", ["03-30T01:30", "03-31T01:00", "04-01T00:30"]],
    ["Europe/Berlin", "30 2 * * *", ["10-26T00:30", "10-27T00:30", "10-28T01:30"]],
    ["America/New_York", "0 9 * * *", ["03-09T14:00", "03-10T13:00", "03-11T13:00"]],
    ["America/New_York", "30 1 * * *", ["11-02T05:30", "11-03T05:30", "11-04T06:30"]],
  ])("in %s at %s runs across a daylight-saving change at %j UTC", (timeZone, cron, expected) =>
    inWorld(async (world, a) => {
      const fromMs = Date.parse(`2030-${expected[0]}Z`) - 3_600_000;
      const times: string[] = [];
      world.setWallClock("a", fromMs);
      a.schedule("job", cron, () => times.push(new Date().toISOString().slice(5, 16)), {
        timeZone,
        missed: "all",
      });
      for (let halfHours = 0; halfHours < 110; halfHours += 1) {
        world.setWallClock("a", fromMs + halfHours * 1_800_000);
        await world.sleep(1_100);
      }
      expect(times).toEqual(expected);
    }),
  );
});

describe("a schedule", () => {
  it.each<[ScheduleOptions, number, string]>([
    [{}, 220, "60-120 missed, 180 completed"],
    [{}, 600_000_040, "60-599999940 missed, 600000000 completed"],
    [{ missed: "all" }, 220, "60 completed, 120 completed, 180 completed"],
    [{ missed: "all", maxDelayMs: 120_000 }, 220, "60 missed, 120 completed, 180 completed"],
    [{ missed: "skip" }, 220, "60-180 missed"],
    [{ missed: "skip" }, 200, "60-120 missed, 180 completed"],
  ])("with %j handles an outage of %d s", (options, seconds, expected) =>
    inWorld(async (world, a) => {
      a.schedule("job", "* * * * *", nothing, options);
      await world.sleep(500);
      await a.close();
      const b = connectAt(world, "b", startMs + seconds * 1_000);
      b.schedule("job", "* * * * *", nothing, options);
      await world.sleep(500);
      expect(await historyOf(b)).toBe(expected);
    }),
  );

  it.each([
    ["wait", "1 completed, 2 completed, 3 completed"],
    ["skip", "2 skipped, 1 completed, 3 completed"],
    ["cancel", "1 cancelled, 2 completed, 3 completed"],
    ["allow", "2 completed, 1 completed, 3 completed"],
  ] as const)("applies the overlap policy %s", (overlap, expected) =>
    inWorld(async (world, a) => {
      const job = (run: ScheduleRun) =>
        world.sleep(run.scheduledMs === startMs + 1_000 ? 1_500 : 0).then(run.check);
      a.schedule("job", everySecond, job, { overlap });
      await world.sleep(3_500);
      expect(await historyOf(a)).toBe(expected);
    }),
  );

  it("repeats no occurrence if the clock of the next runner is behind", () =>
    inWorld(async (world, a) => {
      a.schedule("job", everySecond, nothing);
      await world.sleep(2_500);
      await a.close();
      const b = connectAt(world, "b", startMs + 100);
      b.schedule("job", everySecond, nothing);
      await world.sleep(3_500);
      expect(await historyOf(b)).toBe("1 completed, 2 completed, 3 completed");
    }));

  it("retries with backoff from the checkpoint, and then records the failure", () =>
    inWorld(async (world, a) => {
      const seen: unknown[] = [];
      const onError = vi.fn();
      const job = async (run: ScheduleRun): Promise<void> => {
        seen.push([Math.floor((Date.now() - startMs) / 1_000), await run.lastCheckpoint()]);
        await run.checkpoint(run.attempt);
        throw new Error("no \ud800");
      };
      const schedule = a.schedule("job", "@daily", job, { maxAttempts: 3, onError });
      const id = await schedule.trigger();
      await world.sleep(10_000);
      expect(seen).toEqual([
        [0, undefined],
        [expect.toBeOneOf([0, 1]), 1],
        [expect.toBeOneOf([1, 2, 3]), 2],
      ]);
      expect(onError).toHaveBeenCalledTimes(3);
      await expect(onError.mock.lastCall?.[1].checkpoint(9)).rejects.toMatchObject({ code: "ABORTED" });
      expect(await schedule.history()).toMatchObject([
        { id, status: "failed", attempts: 3, error: "Error: no \ufffd" },
      ]);
      expect(a.metrics().recipes).toEqual([
        {
          recipe: "schedule",
          name: "job",
          usedMs: expect.any(Number),
          events: { started: 1, attempt_failed: 3, retried: 2, failed: 1 },
          gauges: { runner: 1, running: 0 },
        },
      ]);
    }));

  it.each([
    ["close", { holder: "a", attempts: 1, crashes: 0 }],
    ["abort", { holder: "b", attempts: 1, crashes: 0 }],
    ["crash", { holder: "b", attempts: 1, crashes: 1 }],
    ["break", { holder: "b", attempts: 1, crashes: 1 }],
  ])("completes a run once after a %s of its runner", (how, expected) =>
    inWorld(async (world, a) => {
      const stop = new AbortController();
      const job = (run: ScheduleRun) => world.sleep(300).then(run.check);
      const first = a.schedule("job", "@daily", job, { holder: "a", signal: stop.signal });
      await first.trigger();
      await world.sleep(100);
      const b = connectAt(world, "b", world.clockOf("a").wallMs());
      const second = b.schedule("job", "@daily", job, { holder: "b", onError: nothing });
      await world.sleep(100);
      if (how === "close") await first.close();
      if (how === "abort") stop.abort();
      if (how === "crash") world.crash("a");
      if (how === "break") await b.lease.break("quorate/schedule/job", { force: true });
      await world.sleep(4_000);
      expect(await second.history()).toMatchObject([{ status: "completed", ...expected }]);
      // Another user can write a time that no command can format.
      const state = (await b.kv.get("quorate/schedule/job"))?.value as object;
      await b.kv.put("quorate/schedule/invalid", { ...state, nextMs: 1e300 });
      expect(await b.listSchedules()).toMatchObject([{ name: "job", runner: "b", active: [] }]);
    }),
  );

  it("does not repeat a finished job while the store is full", () =>
    inWorld(async (world, a) => {
      const { quotaBytes } = await a.setLimits({});
      await a.kv.put("filler", new Uint8Array(1_048_576));
      const job = vi.fn(async () => {
        await a.setLimits({ quotaBytes: 1_048_576 });
        // Also use up the headroom for the records of recipes.
        for (let bytes = 1_048_576; bytes >= 1; bytes /= 2) {
          for (const n of [1, 2]) {
            await a.kv.put(`quorate/run/x#${bytes}/${n}`, new Uint8Array(bytes)).catch(nothing);
          }
        }
      });
      const schedule = a.schedule("job", "@daily", job, { onError: nothing });
      await schedule.trigger();
      await world.sleep(5_000);
      expect(await schedule.history()).toEqual([]);
      expect(a.metrics().blockedRecipes).toMatchObject([{ message: expect.stringContaining("quota") }]);
      await a.setLimits({ quotaBytes });
      await world.sleep(2_000);
      expect(await schedule.history()).toMatchObject([{ status: "completed" }]);
      expect(job).toHaveBeenCalledOnce();
    }));

  it("keeps a trigger for the next runner, and does not apply a new expression to the past", () =>
    inWorld(async (world, a) => {
      const control = a.schedule("job");
      await expect(control.trigger()).rejects.toMatchObject({ code: "NOT_FOUND" });
      const first = a.schedule("job", "@daily", nothing);
      await world.sleep(5_000);
      await first.close();
      const id = await control.trigger();
      expect(await control.trigger()).toBe(id);
      a.schedule("job", everySecond, nothing, { missed: "all" });
      await world.sleep(1_200);
      expect(await control.history()).toMatchObject([{ scheduledMs: startMs + 6_000 }, { id }]);
    }));

  it("rejects invalid input and changes nothing", () =>
    inWorld(async (world, a) => {
      for (const cron of ["", "* * *", "61 * * * *", "0 0 30 2 *", "2031-01-01T00:00:00", undefined]) {
        expect(() => a.schedule("job", cron as string, nothing)).toThrow(/^Invalid cron expression/);
      }
      for (const options of [
        { timeZone: "Mars/Base" },
        { missed: "some" },
        { overlap: 1 },
        { retries: -1 },
        { historyLimit: 0 },
        { timeoutMs: 0 },
        { maxInterruptions: 0 },
        { healthCheck: {} },
        { timeZone: 1 },
        { maxDelayMs: Number.NaN },
      ]) {
        expect(() => a.schedule("job", everySecond, nothing, options as never)).toThrow(
          expect.objectContaining({ code: "INVALID_ARGUMENT" }),
        );
      }
      expect(() => a.schedule("a#b", everySecond, nothing)).toThrow('must not contain "#"');
      await world.sleep(500);
      expect(await a.kv.list({ prefix: "" })).toMatchObject({ entries: [], revision: 0 });
    }));

  it("reports an invalid state, and starts once the state is gone", () =>
    inWorld(async (world, a) => {
      const onError = vi.fn();
      await a.kv.put("quorate/schedule/job", null);
      const schedule = a.schedule("job", everySecond, nothing, { onError });
      await world.sleep(5_000);
      expect(onError.mock.calls).toMatchObject([[{ code: "INVALID_STATE" }, undefined]]);
      await a.kv.delete("quorate/schedule/job");
      await world.sleep(2_500);
      expect(await schedule.trigger({ wait: true })).toMatchObject({ status: "completed" });
      expect(a.metrics().blockedRecipes).toEqual([]);
    }));

  it("warns once if a fast clock has moved its cursor into the future", () =>
    inWorld(async (world, a) => {
      using warn = vi.spyOn(process, "emitWarning").mockImplementation(nothing);
      a.schedule("job", everySecond, nothing);
      await world.sleep(2_000);
      expect(warn).not.toHaveBeenCalled();
      world.setWallClock("a", startMs - 86_400_000);
      await world.sleep(5_000);
      expect(warn.mock.calls).toEqual([
        [expect.stringContaining("2030-06-01T00:00:02"), { code: "QUORATE_RECIPE_FAILING" }],
      ]);
      expect(a.metrics().blockedRecipes).toMatchObject([{ recipe: "schedule", name: "job" }]);
      world.setWallClock("a", startMs + 7_000);
      await world.sleep(2_000);
      expect(a.metrics().blockedRecipes).toEqual([]);
    }));

  it.each<ScheduleOptions>([{}, { missed: "all" }])(
    "with %j runs no overdue occurrence of a replaced expression",
    (options) =>
      inWorld(async (world, a) => {
        a.schedule("job", "* * * * *", nothing, options);
        await world.sleep(500);
        await a.close();
        const b = connectAt(world, "b", startMs + 205_000);
        b.schedule("job", "30 * * * * *", nothing, options);
        await world.sleep(6_000);
        expect(await historyOf(b)).toBe("60-205 missed, 210 completed");
      }),
  );

  it("moves with more schedules than may send requests at once", () =>
    inWorld(async (world, a) => {
      const b = connectAt(world, "b", world.clockOf("a").wallMs());
      const ran = new Set<string>();
      for (const [holder, replica] of Object.entries({ a, b })) {
        for (let n = 0; n < 200; n += 1) {
          replica.schedule(`t${n}`, "5 * * * * *", () => void ran.add(holder + n));
        }
        expect(await replica.lock("unrelated").run(() => "ok")).toBe("ok");
        await world.sleep(1_000);
      }
      await a.close();
      await world.sleep(5_000);
      expect([...ran].filter((name) => name.startsWith("b"))).toHaveLength(200);
    }));

  const occurrences = isNightly ? 100_000 : 300;
  it(`keeps only its history limit after ${occurrences} occurrences`, { timeout: 1_800_000 }, () =>
    inWorld(async (world, a) => {
      let count = 0;
      const schedule = a.schedule("job", everySecond, (run) => run.checkpoint(++count), { missed: "all" });
      await world.sleep(500);
      world.setWallClock("a", startMs + occurrences * 1_000);
      await world.until(() => count === occurrences);
      await schedule.close();
      const { entries } = await a.kv.list({ prefix: "" });
      expect((await schedule.info())?.totals.completed).toBe(occurrences);
      expect(entries).toHaveLength(13);
      expect(entries.reduce((sum, { bytes }) => sum + bytes.length, 0)).toBeLessThan(3_000);
      expect(await a.lease.list()).toEqual([]);
      expect(await schedule.remove()).toBe(true);
      expect(await a.kv.count({ prefix: "" })).toBe(0);
    }),
  );
});

describe("a job that misbehaves", () => {
  const hang = (): Promise<never> => new Promise(nothing);
  const quiet = { onError: nothing };

  it.each(["crash", "pause"] as const)("fails after six attempts that %s the process", (fault) =>
    inWorld(async (world, a) => {
      const victims: string[] = [];
      for (const name of "rstuvwx") {
        const job = (): Promise<never> => {
          victims.push(name);
          world.clock.after(10, () => world[fault](name));
          return hang();
        };
        connectAt(world, name, startMs).schedule("job", "@yearly", job, quiet);
      }
      await world.sleep(1_000);
      const record = await a.schedule("job").trigger({ wait: true });
      expect(record).toMatchObject({ status: "failed", attempts: 0, crashes: 6, failures: 0 });
      expect(record.error).toMatch(/crashed 6 times/);
      expect(victims).toHaveLength(6);
      expect(await a.schedule("job").info()).toMatchObject({ lastRun: record, consecutiveFailures: 1 });
    }),
  );

  it.each([1_000, 600_000])("does not make another run of %i ms fail by crashing its process", (otherMs) =>
    inWorld(async (world, a) => {
      for (const name of "rstuvwx") {
        const replica = connectAt(world, name, startMs);
        const sleep = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms));
        replica.schedule(
          "job",
          "@yearly",
          () =>
            sleep(200)
              .then(() => world.crash(name))
              .then(hang),
          quiet,
        );
        replica.schedule("other", "@yearly", () => sleep(otherMs), quiet);
        await world.sleep(500);
      }
      const records = await Promise.all(
        ["job", "other"].map((name) => a.schedule(name).trigger({ wait: true })),
      );
      expect(records).toMatchObject([{ status: "failed" }, { status: "completed" }]);
    }),
  );

  it("runs again if it returns after close() has aborted its signal", () =>
    inWorld(async (world, a) => {
      const schedule = a.schedule("job", "@yearly", () => world.sleep(8_000));
      const record = schedule.trigger({ wait: true });
      await world.sleep(500);
      await schedule.close();
      a.schedule("job", "@yearly", nothing);
      expect(await record).toMatchObject({ status: "completed", attempts: 1, crashes: 0 });
    }));

  it("may finish however long it takes, if the limits are Infinity", () =>
    inWorld(async (world, a) => {
      const job = (): Promise<void> => new Promise((resolve) => world.clock.after(8_000, resolve));
      const schedule = a.schedule("job", "@yearly", job, { ...quiet, runTimeoutMs: Infinity });
      const record = schedule.trigger({ wait: true });
      await world.sleep(500);
      await schedule.close({ timeoutMs: Infinity });
      expect(await record).toMatchObject({ status: "completed", attempts: 1 });
    }));

  it.each(["close", "cluster.close", "handover"])("is not charged for a %s that it ignores", (how) =>
    inWorld(async (world, a) => {
      const options = quiet;
      const b = connectAt(world, "b", startMs);
      const first = b.schedule("job", "@yearly", hang, options);
      await first.trigger();
      await world.sleep(500);
      const second = a.schedule("job", "@yearly", nothing, options);
      const beforeMs = world.nowMs;
      if (how === "close") await first.close({ timeoutMs: 1_000 });
      if (how === "cluster.close") await b.close();
      if (how === "handover") await a.lease.requestHandover("quorate/schedule/job");
      expect(world.nowMs - beforeMs).toBeLessThan(8_000);
      await world.sleep(11_000);
      expect(await second.history()).toMatchObject([{ status: "completed", attempts: 1, crashes: 0 }]);
    }),
  );

  it("fails at its timeout, and is fenced if it keeps running", () =>
    inWorld(async (_world, a) => {
      const runs: ScheduleRun[] = [];
      const job = (run: ScheduleRun) => (runs.push(run) === 1 ? hang() : { sent: 2 });
      using exit = vi.spyOn(process, "exit").mockReturnValue(undefined as never);
      const schedule = a.schedule("job", "@yearly", job, {
        ...quiet,
        runTimeoutMs: 1_000,
        exitOnLossMs: 0,
      });
      expect((await schedule.trigger({ wait: true })).error).toContain("within 1000 ms");
      expect(await schedule.trigger({ wait: true })).toMatchObject({ result: { sent: 2 } });
      await expect(a.kv.put("x", 1, { fence: (runs[0] as ScheduleRun).lease })).rejects.toThrow(/lease/i);
      expect(await schedule.info()).toMatchObject({ consecutiveFailures: 0 });
      expect(exit).toHaveBeenCalledOnce();
    }));

  it.each(["wait", "skip"] as const)(
    "is reported if it hangs with overlap %s, until it is cancelled",
    (overlap) =>
      inWorld(async (world, a) => {
        const job = vi.fn<() => unknown>().mockImplementationOnce(hang);
        const schedule = a.schedule("job", everySecond, job, { ...quiet, overlap });
        await world.sleep(14_000);
        const id = "job@2030-06-01T00:00:01.000Z";
        expect(a.metrics().blockedRecipes).toMatchObject([{ message: expect.stringContaining(id) }]);
        expect(await schedule.cancel(id)).toBe(true);
        await world.sleep(12_000);
        expect(await historyOf(a)).toMatch(/1 cancelled.*completed/);
        expect(await schedule.cancel(id)).toBe(false);
      }),
  );

  it("is retried on another replica after the delay", () =>
    inWorld(async (world, a) => {
      const options = { ...quiet, maxAttempts: 2, retryDelayMs: 5_000 };
      const schedule = a.schedule("job", "@yearly", () => Promise.reject(new Error("no disk")), options);
      await world.sleep(500);
      connectAt(world, "b", world.clockOf("a").wallMs()).schedule("job", "@yearly", nothing, {
        ...options,
        holder: "b",
      });
      await world.sleep(500);
      const record = await schedule.trigger({ wait: true });
      expect(record).toMatchObject({ status: "completed", holder: "b", failures: 1, crashes: 0 });
      expect(record.finishedMs - record.startedMs).toBeGreaterThanOrEqual(2_500);
    }));

  it("moves away from a replica whose health check fails", () =>
    inWorld(async (world, a) => {
      const check = vi.fn(() => true);
      const job = (run: ScheduleRun) => {
        check.mockReturnValue(false);
        return world.sleep(1_000).then(run.check);
      };
      const schedule = a.schedule("job", "@yearly", job, {
        ...quiet,
        healthCheck: { check, intervalMs: 100 },
      });
      await world.sleep(500);
      connectAt(world, "b", startMs).schedule("job", "@yearly", nothing, { holder: "b" });
      expect(await schedule.trigger({ wait: true })).toMatchObject({ holder: "b", crashes: 1 });
      await world.sleep(4_000);
      expect(await schedule.info()).toMatchObject({ standbys: 0 });
      expect(a.metrics().blockedRecipes).toMatchObject([{ message: expect.stringContaining("health") }]);
    }));

  it.each([["x".repeat(1_023)], [1n], [new Uint8Array(1)]])(
    "completes with a result that cannot be stored (%#)",
    (value) =>
      inWorld(async (_world, a) => {
        const record = await a.schedule("job", "@yearly", () => value).trigger({ wait: true });
        expect(record).toMatchObject({ status: "completed", reason: expect.stringContaining("not stored") });
      }),
  );
});

describe("an operator", () => {
  it("pauses a schedule across a deploy, and finds every occurrence in the history", () =>
    inWorld(async (world, a) => {
      const control = a.schedule("job");
      await expect(control.pause()).rejects.toMatchObject({ code: "NOT_FOUND" });
      const first = a.schedule("job", everySecond, nothing, { missed: "all" });
      await world.sleep(1_400);
      await control.pause();
      await world.sleep(3_000);
      await first.close();
      await world.sleep(2_000);
      a.schedule("job", everySecond, nothing, { missed: "all" });
      await world.sleep(1_000);
      expect(await control.info()).toMatchObject({ isPaused: true });
      await control.resume();
      await world.sleep(1_000);
      expect(await historyOf(a)).toBe("1 completed, 2-4 skipped, 5-7 skipped, 8 completed");
    }));

  it("cancels a run that waits for a retry, and a run that has not started", () =>
    inWorld(async (world, a) => {
      const job = vi.fn(() => Promise.reject(new Error("no")));
      const schedule = a.schedule("job", "@yearly", job, {
        maxAttempts: 9,
        retryDelayMs: 60_000,
        onError: nothing,
      });
      const first = await schedule.trigger();
      await world.sleep(500);
      const second = schedule.trigger({ wait: true });
      expect(await schedule.cancel(await schedule.trigger())).toBe(true);
      expect(await second).toMatchObject({ status: "cancelled", attempts: 0 });
      expect(await schedule.cancel(first)).toBe(true);
      await world.sleep(500);
      expect(await schedule.history({ limit: 1 })).toMatchObject([{ id: first, status: "cancelled" }]);
      expect(job).toHaveBeenCalledOnce();
      const { entries } = await a.kv.list({ prefix: "quorate/control/job#request/" });
      expect(entries.map(({ key }) => key.split("/").at(-1))).toEqual(["expression", "since"]);
    }));

  it("stops waiting for a run at the timeout, or if the schedule is removed", () =>
    inWorld(async (world, a) => {
      const replica = a.schedule("job", "@yearly", nothing);
      await world.sleep(500);
      await replica.close();
      const timedOut = { code: "TIMED_OUT", outcome: "unknown" };
      await expect(replica.trigger({ wait: true, timeoutMs: 100 })).rejects.toMatchObject(timedOut);
      const waiting = replica.trigger({ wait: true }).catch((error: unknown) => error);
      await world.sleep(20_000);
      await replica.remove();
      expect(await waiting).toMatchObject({ code: "NOT_FOUND" });
    }));
});
