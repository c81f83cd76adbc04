import type { Cluster, Schedule, ScheduleOptions, ScheduleRun, Value } from "@quorate/client";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { itUnderFaults } from "../harness/simulated/recipes.ts";

const forgotten = "no longer tells";

const startMs = Date.parse("2030-06-01T00:00:00Z");
const minuteMs = 60_000;
const nothing = (): void => {};
const timeOf = (minute: number): number => startMs + minute * minuteMs;
const idOf = (minute: number): string => `job@${new Date(timeOf(minute)).toISOString()}`;
const refusal = (code: string, text: string) => ({ code, message: expect.stringContaining(text) });

/** A job that is due each minute. It saves a checkpoint, and then fails unless its provider is up. */
class Job {
  readonly world: VirtualWorld;
  readonly cluster: Cluster;
  readonly calls: { id: string; scheduledMs: number; checkpoint: unknown }[] = [];
  isUp = true;
  workMs = 0;
  checkpoint: Value = "half";

  constructor(world: VirtualWorld) {
    this.world = world;
    this.cluster = world.connect("a");
    world.setWallClock("a", startMs + 100);
  }

  start(options: ScheduleOptions = {}, cron = "* * * * *"): Schedule {
    return this.cluster.schedule("job", cron, (run) => this.#run(run), { onError: nothing, ...options });
  }

  /** Moves the clock to each minute in turn, and waits until the runner has noticed. */
  async reach(...minutes: readonly number[]): Promise<void> {
    for (const minute of minutes) {
      await this.world.sleep(200);
      this.world.setWallClock("a", timeOf(minute));
      await this.world.sleep(1_500);
    }
  }

  async failAt(...minutes: readonly number[]): Promise<void> {
    this.isUp = false;
    await this.reach(...minutes);
    this.isUp = true;
  }

  /** Describes the history, oldest first, with times in minutes. */
  async history(): Promise<string> {
    const records = (await this.cluster.schedule("job").history()).toReversed();
    return records
      .map((run) => `${Math.floor((run.scheduledMs - startMs) / minuteMs)} ${run.status}`)
      .join(", ");
  }

  async checkpoints(): Promise<number> {
    const { entries } = await this.cluster.kv.list({ prefix: "quorate/control/job#" });
    return entries.filter(({ key }) => !key.includes("#request/")).length;
  }

  async #run(run: ScheduleRun): Promise<void> {
    const { id, scheduledMs } = run;
    this.calls.push({ id, scheduledMs, checkpoint: await run.lastCheckpoint() });
    await run.checkpoint(this.checkpoint);
    await this.world.sleep(this.workMs);
    if (!this.isUp) throw new Error("The provider is down.");
  }
}

function test(title: string, body: (job: Job) => Promise<void>): void {
  it(title, () => virtualCluster({ nodes: 1, withinMs: 1e7 }, (world) => body(new Job(world))));
}

describe("a retry", () => {
  for (const checkpoint of [{ customer: 60 }, "60", null, Buffer.alloc(65_536).fill(7)]) {
    test(`continues with the id, the time and a checkpoint of type ${checkpoint?.constructor.name}`, async (job) => {
      job.checkpoint = checkpoint;
      const schedule = job.start();
      await job.failAt(1);
      await job.reach(2);
      expect(await schedule.retry(idOf(1), { wait: true })).toMatchObject({
        id: idOf(1),
        status: "completed",
      });
      expect(job.calls.at(-1)).toEqual({ id: idOf(1), scheduledMs: timeOf(1), checkpoint });
      expect(await job.history()).toBe("1 failed, 2 completed, 1 completed");
      expect(await job.checkpoints()).toBe(0);
    });
  }

  test("can fail again, and counts only for its own run", async (job) => {
    const schedule = job.start();
    const failures = async () => (await schedule.info())?.consecutiveFailures;
    await job.failAt(1, 2);
    job.isUp = false;
    job.checkpoint = "more";
    expect(await schedule.retry(idOf(1), { wait: true })).toMatchObject({ status: "failed", attempts: 1 });
    expect(await failures()).toBe(2);
    job.isUp = true;
    await schedule.trigger({ scheduledMs: timeOf(1), wait: true });
    expect(job.calls.at(-1)?.checkpoint).toBe("more");
    expect(await failures()).toBe(1);
    await schedule.retry(idOf(2), { wait: true });
    expect(await failures()).toBe(0);
  });

  test("is refused for a run that is completed, active, requested or unknown", async (job) => {
    const control = job.cluster.schedule("job");
    await expect(control.retry(idOf(1))).rejects.toMatchObject(refusal("NOT_FOUND", "does not exist"));
    job.start();
    await job.reach(1);
    job.workMs = 30_000;
    await job.reach(2);
    const requested = await control.trigger();
    for (const [id, code, text] of [
      [idOf(1), "INVALID_STATE", "has already completed"],
      [idOf(2), "IN_USE", "is still active"],
      [requested, "IN_USE", "was already requested"],
      [idOf(-1), "NOT_FOUND", "has no run"],
      ["2030-06-01", "NOT_FOUND", "has no run"],
    ] as const) {
      await expect(control.retry(id)).rejects.toMatchObject(refusal(code, text));
    }
    expect(job.calls).toHaveLength(2);
  });

  test("runs once if many operators ask for it", async (job) => {
    job.start();
    await job.failAt(1);
    const operators = Array.from({ length: 30 }, (_, at) => job.world.connect(`operator${at}`));
    const results = await Promise.allSettled(
      operators.map((each, at) =>
        job.world.sleep(Math.floor(at / 3)).then(() => each.schedule("job").retry(idOf(1))),
      ),
    );
    await job.world.sleep(1_000);
    expect(results.filter(({ status }) => status === "fulfilled")).toHaveLength(1);
    expect(job.calls.map(({ checkpoint }) => checkpoint)).toEqual([undefined, "half"]);
  });

  test("continues an extra run that was cancelled", async (job) => {
    const schedule = job.start();
    job.workMs = 2_000;
    const id = await schedule.trigger();
    await job.world.sleep(500);
    await schedule.cancel(id);
    await job.world.sleep(3_000);
    expect(await schedule.retry(id, { wait: true })).toMatchObject({ id, status: "completed" });
    expect(job.calls[1]).toEqual({ ...job.calls[0], checkpoint: "half" });
  });

  test("waits for a runner, and keeps its checkpoint and its alarm if it is cancelled first", async (job) => {
    const first = job.start();
    await job.failAt(1);
    await first.close();
    const waiting = first.retry(idOf(1), { wait: true });
    await job.world.sleep(500);
    expect(await first.cancel(idOf(1))).toBe(true);
    const second = job.start();
    expect(await waiting).toMatchObject({ status: "cancelled", attempts: 0 });
    expect(await second.info()).toMatchObject({ consecutiveFailures: 1 });
    await second.retry(idOf(1), { wait: true });
    expect(job.calls.map(({ checkpoint }) => checkpoint)).toEqual([undefined, "half"]);
  });

  test("starts over only with force if the checkpoint is gone", async (job) => {
    const schedule = job.start();
    await job.failAt(1);
    await job.cluster.kv.deleteRange({ prefix: "quorate/control/job#kept/" });
    await expect(schedule.retry(idOf(1))).rejects.toMatchObject(refusal("INVALID_STATE", "would start over"));
    expect(await schedule.retry(idOf(1), { force: true, wait: true })).toMatchObject({ status: "completed" });
  });

  test("is refused for a run that a rewind has made due again", async (job) => {
    const schedule = job.start();
    await job.failAt(10);
    await job.reach(1);
    await schedule.rewind();
    await job.world.sleep(500);
    await expect(schedule.retry(idOf(10))).rejects.toMatchObject(refusal("INVALID_STATE", "has not reached"));
  });

  test("works after the history was deleted to make room", async (job) => {
    const schedule = job.start();
    await job.failAt(1);
    await job.reach(2);
    await job.cluster.kv.deleteRange({ prefix: "quorate/run/" });
    await schedule.retry(idOf(1), { wait: true });
    expect(job.calls.at(-1)).toMatchObject({ id: idOf(1), checkpoint: "half" });
    await expect(schedule.trigger({ scheduledMs: timeOf(2) })).rejects.toThrow(forgotten);
  });

  test("works while the store is full", async (job) => {
    job.checkpoint = Buffer.alloc(65_536);
    await job.cluster.kv.put("filler", Buffer.alloc(1_048_576));
    await job.cluster.setLimits({ quotaBytes: 1_048_576 });
    const schedule = job.start();
    await job.failAt(1);
    expect(await schedule.retry(idOf(1), { wait: true })).toMatchObject({ status: "completed" });
    expect(job.calls[1]?.checkpoint).toEqual(job.checkpoint);
  });

  test("takes the full id in a namespace, and reaches no other schedule", async (job) => {
    const fail = (): Promise<never> => Promise.reject(new Error("no"));
    const [a, b] = ["a/", "b/"].map((prefix) =>
      job.cluster.namespace(prefix).schedule("job", "@yearly", fail, { onError: nothing }),
    );
    const { id } = await a!.trigger({ wait: true });
    await expect(b!.retry(id)).rejects.toMatchObject({ code: "NOT_FOUND" });
    expect(await a!.retry(id)).toMatch(/^a\/job@manual-/);
  });
});

describe("the history", () => {
  test("keeps a failed run beyond its limit, until a retry has started", async (job) => {
    const schedule = job.start({ historyLimit: 2 });
    await job.failAt(1);
    await job.reach(2, 3, 4);
    expect(await job.history()).toBe("1 failed, 3 completed, 4 completed");
    await schedule.retry(idOf(1), { wait: true });
    expect(job.calls.at(-1)?.checkpoint).toBe("half");
    await job.reach(5, 6);
    expect(await job.history()).toBe("5 completed, 6 completed");
    await expect(schedule.retry(idOf(1))).rejects.toMatchObject({ code: "NOT_FOUND" });
  });

  test("deletes a checkpoint with its record, and with the schedule", async (job) => {
    const schedule = job.start({ historyLimit: 2 });
    const minutes = Array.from({ length: 12 }, (_, at) => at + 1);
    await job.failAt(...minutes);
    expect(await job.history()).toBe(
      minutes
        .slice(2)
        .map((minute) => `${minute} failed`)
        .join(", "),
    );
    expect(await job.checkpoints()).toBe(10);
    await schedule.remove();
    expect(await job.cluster.kv.count({ prefix: "" })).toBe(0);
  });

  test("shrinks to a lower limit", async (job) => {
    const first = job.start({ historyLimit: 200, missed: "all" });
    await job.failAt(10);
    await job.reach(120);
    await job.world.until(() => job.calls.length >= 120);
    await first.close();
    job.start({ historyLimit: 1 });
    await job.reach(121, 122, 123, 124);
    expect(await job.history()).toMatch(/^(\d+ failed, )+124 completed$/);
  });
});

describe("a backfill", () => {
  test("runs each occurrence of a missed range once", async (job) => {
    const schedule = job.start();
    await job.reach(4);
    expect(await job.history()).toBe("1 missed, 4 completed");
    expect(await schedule.trigger({ scheduledMs: timeOf(2) })).toBe(idOf(2));
    await schedule.retry(idOf(1), { wait: true });
    await schedule.retry(idOf(3), { wait: true });
    expect(job.calls.map(({ id }) => id).sort()).toEqual([1, 2, 3, 4].map(idOf));
    for (const minute of [1, 2, 3, 4]) {
      await expect(schedule.trigger({ scheduledMs: timeOf(minute) })).rejects.toThrow(
        "has already completed",
      );
    }
  });

  test("runs an occurrence of a pause that goes on", async (job) => {
    const schedule = job.start();
    await schedule.pause();
    await job.reach(1);
    job.workMs = 5_000;
    const waiting = schedule.retry(idOf(1), { wait: true });
    await job.reach(2);
    expect(await waiting).toMatchObject({ id: idOf(1), status: "completed" });
  });

  test("is refused for a time that is still to come, or is no occurrence", async (job) => {
    const schedule = job.start();
    for (const [scheduledMs, code, text] of [
      [timeOf(1), "INVALID_STATE", "has not reached"],
      [timeOf(-1.5), "INVALID_ARGUMENT", "The next one is 2030-05-31T23:59:00.000Z"],
      [timeOf(-1) / 1_000, "INVALID_ARGUMENT", "milliseconds since 1970"],
      [Number.MAX_SAFE_INTEGER, "INVALID_ARGUMENT", "scheduledMs"],
    ] as const) {
      await expect(schedule.trigger({ scheduledMs, force: true })).rejects.toMatchObject(refusal(code, text));
    }
    await expect(schedule.trigger({ force: true })).rejects.toThrow("force requires scheduledMs");
  });

  test("runs an occurrence that is older than the schedule, but needs force if it may have run", async (job) => {
    const schedule = job.start({ historyLimit: 2 });
    expect(await schedule.trigger({ scheduledMs: timeOf(-5), wait: true })).toMatchObject({ id: idOf(-5) });
    await job.reach(1, 2, 3);
    await expect(schedule.trigger({ scheduledMs: timeOf(1) })).rejects.toThrow(forgotten);
    expect(await schedule.trigger({ scheduledMs: timeOf(1), force: true })).toBe(idOf(1));
  });

  test("needs force for a time of the new expression at which the old one applied", async (job) => {
    const first = job.start({}, "*/2 * * * *");
    await job.reach(2);
    await first.close();
    const second = job.start({}, "1-59/2 * * * *");
    await expect(second.trigger({ scheduledMs: timeOf(1) })).rejects.toThrow("was changed");
  });

  test("of many occurrences makes the schedule miss none, and has a limit", async (job) => {
    const first = job.start();
    await first.info();
    await first.close();
    for (let minute = -100; minute < 0; minute += 1) await first.trigger({ scheduledMs: timeOf(minute) });
    await expect(first.trigger({ scheduledMs: timeOf(0) })).rejects.toMatchObject({ code: "TOO_LARGE" });
    job.workMs = 3_000;
    const second = job.start();
    await job.world.until(() => job.calls.some(({ id }) => id === idOf(-1)));
    expect(job.calls.filter(({ scheduledMs }) => scheduledMs > startMs).length).toBeGreaterThanOrEqual(4);
    expect((await second.info())?.totals.missed).toBe(0);
  });
});

itUnderFaults(
  "a retried run never loses its checkpoint, and completes once",
  ({ random, observer, progress }) => {
    const saved = new Map<string, number>();
    const problems: string[] = [];
    return {
      async client({ cluster, signal, sleep }) {
        const job = async (run: ScheduleRun): Promise<void> => {
          const step = Number((await run.lastCheckpoint()) ?? 0);
          run.check();
          if (step < (saved.get(run.id) ?? 0)) problems.push(`${run.id} lost its checkpoint`);
          await run.checkpoint(step + 1);
          saved.set(run.id, Math.max(step + 1, saved.get(run.id) ?? 0));
          if (step === 0) throw new Error("The first step fails.");
          progress();
        };
        await using schedule = cluster.schedule("job", "* * * * * *", job, {
          historyLimit: 1_000,
          signal,
          onError: nothing,
        });
        while (!signal.aborted) {
          await sleep(random.below(300));
          const ids = (await schedule.history({ limit: 5 })).map(({ id }) => id);
          await Promise.allSettled(ids.map((id) => schedule.retry(id)));
        }
      },
      async check() {
        const records = await observer.schedule("job").history({ limit: 1_000 });
        const completed = records.flatMap(({ id, status }) => (status === "completed" ? id : []));
        expect(problems).toEqual([]);
        expect(completed).toEqual([...new Set(completed)]);
      },
    };
  },
);

it("does not take a date or a missing time for a request of an extra run", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const schedule = world.connect("app").schedule("job", "@yearly", () => expect.unreachable());
    for (const options of [new Date(0), { scheduledMs: undefined }]) {
      await expect(schedule.trigger(options as never)).rejects.toThrow("scheduledMs");
    }
    await schedule.close();
  }));
