/** Schedules that users create, edit and delete while the service runs. */
import { propertiesOf } from "@quorate/base";
import type { Cluster, ScheduleRun } from "@quorate/client";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { describe, expect, it, vi } from "vitest";

const startMs = Date.parse("2030-06-01T00:00:00Z");
const nothing = (): void => {};

interface Replicas {
  readonly world: VirtualWorld;
  readonly a: Cluster;
  readonly b: Cluster;
  readonly c: Cluster;
  /** Each run as its label and its second. */
  readonly runs: string[];
  job(label: string): (run: ScheduleRun) => void;
}

/** Runs a test with three clients, whose wall clocks start just after `startMs`. Returns the codes of the warnings. */
async function withReplicas(test: (replicas: Replicas) => Promise<void>): Promise<unknown[]> {
  using warn = vi.spyOn(process, "emitWarning").mockImplementation(nothing);
  await virtualCluster({ nodes: 1, withinMs: 1e7 }, (world) => {
    const connect = (name: string): Cluster => {
      const cluster = world.connect(name, { sessionTtlMs: 2_000 });
      world.setWallClock(name, startMs + 100);
      return cluster;
    };
    const runs: string[] = [];
    const job = (label: string) => (run: ScheduleRun) =>
      void runs.push(`${label} ${(run.scheduledMs - startMs) / 1_000}`);
    return test({ world, a: connect("a"), b: connect("b"), c: connect("c"), runs, job });
  });
  return warn.mock.calls.map(([, options]) => propertiesOf(options).code);
}

const countKeys = async ({ kv }: Cluster): Promise<number> => await kv.count({ prefix: "" });

it("gives runs of different schedules and namespaces different ids", () =>
  withReplicas(async ({ world, a }) => {
    const ids: string[] = [];
    const job = (run: ScheduleRun) => void ids.push(run.id);
    const first = a.schedule("ada", "1 * * * * *", job);
    a.schedule("grace", "1 * * * * *", job);
    a.namespace("test/").schedule("ada", "1 * * * * *", job);
    await world.sleep(2_000);
    const time = "2030-06-01T00:00:01.000Z";
    expect(ids.sort()).toEqual([`ada@${time}`, `grace@${time}`, `test/ada@${time}`]);
    expect(await first.history()).toMatchObject([{ id: `ada@${time}` }]);
    expect(await first.trigger()).toMatch(/^ada@manual-\d+$/);
  }));

it.each([
  ["*/45 * * * * *", true],
  ["*/7 * * * *", true],
  ["0 */5 * * *", true],
  ["*/5 */8 */7 * *", false],
  ["0-59/45 * * * *", false],
  ["@hourly", false],
])("warns about an uneven step in %s: %s", async (cron, isUneven) => {
  const warnings = await withReplicas(({ a }) => a.schedule("job", cron, nothing).close());
  expect(warnings).toEqual(isUneven ? ["QUORATE_UNEVEN_STEP"] : []);
});

it("refuses an ambiguous schedule, but lists, runs, replaces and removes one that is stored", () =>
  withReplicas(async ({ world, a, b, runs, job }) => {
    const value = { cron: "*/7 * * ? * *", timeZone: "BST" };
    expect(() => a.schedule("job", value.cron, nothing)).toThrow("Quartz");
    expect(() => a.schedule("job", "@daily", nothing, { timeZone: "BST" })).toThrow("abbreviation");
    await a.schedule("job", "5 * * * * *", job("a")).info();
    await b.kv.put("quorate/control/job#request/expression", value);
    await world.sleep(8_000);
    expect(runs).toEqual(["a 7"]);
    expect(await b.listSchedules()).toMatchObject([value]);
    const replaced = { cron: "0 9 * * *", timeZone: "Europe/London" };
    const replica = b.schedule("job", replaced.cron, nothing, { timeZone: replaced.timeZone });
    expect(await replica.info()).toMatchObject(replaced);
    await b.kv.put("quorate/control/job#request/expression", value);
    await replica.remove();
    expect(await b.listSchedules()).toEqual([]);
  }));

describe("changing a schedule", () => {
  it("is refused while the client has a replica, and works as soon as that one is closing", async () => {
    const warnings = await withReplicas(async ({ world, a, runs, job }) => {
      const old = a.schedule("job", "2 * * * * *", job("old"));
      expect(() => a.schedule("job", "3 * * * * *", job("new"))).toThrow(
        expect.objectContaining({ code: "IN_USE", message: expect.stringContaining("close()") }),
      );
      await world.sleep(500);
      void old.close();
      const changed = a.schedule("job", "3 * * * * *", job("new"));
      expect(await changed.info()).toMatchObject({ cron: "3 * * * * *", nextMs: startMs + 3_000 });
      await world.sleep(4_000);
      expect(runs).toEqual(["new 3"]);
      expect(await changed.history()).toHaveLength(1);
    });
    expect(warnings).toEqual([]);
  });

  it("only checks the arguments if the signal has aborted", () =>
    withReplicas(async ({ world, a }) => {
      const check = (cron: string) => a.schedule("job", cron, nothing, { signal: AbortSignal.abort() });
      const replica = a.schedule("job", "@daily", nothing);
      expect(() => check("daily")).toThrow(
        expect.objectContaining({ code: "INVALID_ARGUMENT", message: expect.stringContaining("daily") }),
      );
      await check("@hourly").closed;
      await world.sleep(500);
      expect(await replica.info()).toMatchObject({ cron: "@daily", standbys: 0 });
      expect(() => a.schedule("job", "@daily", nothing)).toThrow("already has a replica");
    }));

  it("takes one call on a standby, and the runner warns that its job may be out of date", async () => {
    const warnings = await withReplicas(async ({ world, a, b, runs, job }) => {
      a.schedule("job", "2 * * * * *", job("a"));
      await world.sleep(500);
      b.schedule("job", "3,4 * * * * *", job("b"));
      await world.sleep(5_000);
      expect(runs).toEqual(["a 3", "a 4"]);
    });
    expect(warnings).toEqual(["QUORATE_SCHEDULE_CHANGED"]);
  });

  it("warns even if the new expression is not due for a long time, as after a rollback", async () => {
    const warnings = await withReplicas(async ({ world, a, b }) => {
      await a.schedule("job", "@daily", nothing).info();
      await b.schedule("job", "@yearly", nothing).close();
      await world.sleep(4_000);
    });
    expect(warnings).toEqual(["QUORATE_SCHEDULE_CHANGED"]);
  });

  it("follows the order of one client's calls, whenever its replicas are closed", () =>
    withReplicas(async ({ world, a, b }) => {
      const stored = async () => (await world.sleep(100).then(() => b.schedule("job").info()))?.cron;
      for (let delayMs = 0; delayMs < 6; delayMs += 0.25) {
        await a.schedule("job", "@daily", nothing).close();
        expect(await stored()).toBe("@daily");
        const edited = a.schedule("job", "@yearly", nothing);
        await world.sleep(delayMs);
        void edited.close();
        const undone = a.schedule("job", "@daily", nothing);
        expect(await stored()).toBe("@daily");
        void undone.close();
        const last = a.schedule("job", "@hourly", nothing);
        await Promise.all([last.info(), last.close(), a.schedule("job").remove()]);
        expect(await stored()).toBeUndefined();
      }
    }));

  it("outlasts the replica that changed it", () =>
    withReplicas(async ({ world, a, b, c, runs, job }) => {
      a.schedule("job", "8 * * * * *", job("a"));
      await world.sleep(200);
      c.schedule("job", "8 * * * * *", job("c"));
      await world.sleep(200);
      world.pause("a");
      const changed = b.schedule("job", "1 * * * * *", job("b"));
      expect(await changed.info()).toMatchObject({ nextMs: startMs + 1_000 });
      world.crash("b");
      await world.sleep(10_000);
      expect(runs).toEqual(["c 1"]);
    }));

  it("keeps a runner that has not seen the change from starting an old occurrence", () =>
    withReplicas(async ({ world, a, b, runs, job }) => {
      a.schedule("job", "1 * * * * *", job("a"), { ttlMs: 30_000 });
      await world.sleep(500);
      world.pause("a");
      await world.sleep(600);
      await b.schedule("job", "30 * * * * *", job("b")).info();
      world.resume("a");
      await world.sleep(1_000);
      expect(runs).toEqual([]);
      expect(await b.schedule("job").history()).toMatchObject([
        { status: "missed", reason: "The expression was changed.", scheduledMs: startMs + 1_000 },
      ]);
    }));

  it("reports a stored expression that this process cannot use, until a replica sets another", () =>
    withReplicas(async ({ world, a, b, runs, job }) => {
      const onError = vi.fn();
      await a.schedule("job", "5 * * * * *", job("a"), { onError }).info();
      const value = { cron: "@daily", timeZone: "Mars/Base" };
      await b.kv.put("quorate/control/job#request/expression", value);
      await world.sleep(1_000);
      expect(onError.mock.calls).toMatchObject([[{ code: "INVALID_STATE" }, undefined]]);
      b.schedule("job", "5 * * * * *", job("a"));
      await world.sleep(5_000);
      expect(runs).toEqual(["a 5"]);
    }));
});

describe("removing a schedule", () => {
  it("stops every replica and its run, leaves no key, and reports nothing", async () => {
    const warnings = await withReplicas(async ({ world, a, b, c }) => {
      const signals: AbortSignal[] = [];
      const job = async (run: ScheduleRun): Promise<void> => {
        signals.push(run.signal);
        await run.checkpoint(1);
        await world.until(() => run.signal.aborted);
        run.check();
      };
      const replicas = [a, b].map((cluster) => cluster.schedule("job", "* * * * * *", job));
      await world.sleep(1_500);
      expect(await c.schedule("job").remove()).toBe(true);
      const removedMs = world.nowMs;
      await Promise.all(replicas.map(({ closed }) => closed));
      expect(world.nowMs - removedMs).toBeLessThan(500);
      await world.sleep(15_000);
      expect(signals).toMatchObject([{ aborted: true }]);
      expect(await countKeys(c)).toBe(0);
      expect(await c.lease.list()).toEqual([]);
      expect(await c.schedule("job").remove()).toBe(false);
      for (const cluster of [a, b]) expect(await cluster.health()).toMatchObject({ problems: [] });
    });
    expect(warnings).toEqual([]);
  });

  it.each(["a", "b"] as const)("on client %s fences a run that ignores its signal", async (remover) => {
    const warnings = await withReplicas(async ({ world, ...clients }) => {
      let write: unknown;
      const replica = clients.a.schedule("job", "1 * * * * *", async (run) => {
        await world.sleep(700);
        write = await clients.a.kv.put("status", 1, { fence: run.lease }).catch((error: unknown) => error);
      });
      await world.sleep(1_500);
      await clients[remover].schedule("job").remove();
      await replica.closed;
      expect(write).toMatchObject({ code: expect.stringMatching(/STALE_TERM|LEASE_LOST/) });
      expect(await countKeys(clients.b)).toBe(0);
    });
    expect(warnings).toEqual([]);
  });

  it("works from its own job, and right after the call that creates it", async () => {
    const warnings = await withReplicas(async ({ world, a }) => {
      const job = vi.fn(() => a.schedule("once").remove());
      await a.schedule("once", "* * * * * *", job).closed;
      a.schedule("never", "* * * * * *", job);
      expect(await a.schedule("never").remove()).toBe(true);
      await world.sleep(3_000);
      expect(job).toHaveBeenCalledOnce();
      expect(await countKeys(a)).toBe(0);
    });
    expect(warnings).toEqual([]);
  });

  it("stops a replica that wakes after the schedule was created again", () =>
    withReplicas(async ({ world, a, b, c, runs, job }) => {
      const old = a.schedule("job", "* * * * * *", job("old"), { ttlMs: 30_000 });
      await world.sleep(200);
      const standby = c.schedule("job", "* * * * * *", job("old"));
      await world.sleep(200);
      world.pause("a");
      await b.schedule("job").remove();
      b.schedule("job", "3 * * * * *", job("new"));
      await world.sleep(1_500);
      world.resume("a");
      await Promise.all([old.closed, standby.closed]);
      await world.sleep(2_000);
      expect(runs).toEqual(["new 3"]);
    }));
});
