import { deferred, QuorateError, silentLogger, systemRandom, whenAborted } from "@quorate/base";
import { expect, it, onTestFinished, vi } from "vitest";
import type { HealthMonitor } from "../../packages/client-base/src/healthCheck.ts";
import { limitedWarnings } from "../../packages/client-base/src/warnings.ts";
import { failureText, runAttempt } from "../../packages/recipes/src/supervision/attempt.ts";
import { RecipeMeters } from "../../packages/recipes/src/supervision/meters.ts";
import { Supervisor } from "../../packages/recipes/src/supervision/supervisor.ts";
import { advance } from "../client/fakeCluster.ts";
import { virtualClock } from "../harness/virtualClock.ts";

const job = { recipe: "schedule", name: "job" };
const never = () => new Promise<never>(() => {});
const refused = new QuorateError("UNAUTHENTICATED", "Refused.");
const timedOut = new QuorateError("TIMED_OUT", "No answer.", { retryable: true });

function setUp() {
  const base = virtualClock();
  const state = { holds: 0, timers: 0, isDown: false };
  const counted = (name: "holds" | "timers") => {
    let open = 1;
    state[name] += 1;
    return () => {
      state[name] -= open;
      open = 0;
    };
  };
  const after = (ms: number, fn: () => void) => {
    const done = counted("timers");
    const cancel = base.after(ms, () => [done(), fn()]);
    return () => void [done(), cancel()];
  };
  const meters = new RecipeMeters(base);
  const supervisor = new Supervisor({
    clock: { ...base, after },
    logger: silentLogger,
    random: { ...systemRandom(), uint32: () => 0 },
    meters,
    warn: limitedWarnings(base),
    hold: () => counted("holds"),
    kv: { ping: async () => state.isDown && Promise.reject(timedOut) },
  });
  const warnings = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => warnings.mockRestore());
  const pass = (ms: number) => advance(base, ms, Promise.resolve());
  return { supervisor, state, meters, warnings, pass };
}

it.each([
  ["refused credentials at once", refused, 1],
  ["a transient error only after it has lasted", timedOut, 0],
])("reports %s, reminds once a minute, and recovers", async (_, error, earlyReports) => {
  const { supervisor, meters, warnings, pass } = setUp();
  const onError = vi.fn();
  let isFixed = false;
  supervisor.start({ ...job, onError }, (task) => task.repeat(async () => isFixed || Promise.reject(error)));
  await pass(2_000);
  expect(onError).toHaveBeenCalledTimes(earlyReports);
  await pass(70_000);
  expect(onError.mock.calls.flat()).toEqual([error, undefined, error, undefined]);
  expect(supervisor.problems()).toMatchObject([{ ...job, message: error.message }]);
  expect(meters.read()).toMatchObject([{ events: { blocked: 2 } }]);
  isFixed = true;
  await pass(2_000);
  expect([supervisor.problems(), warnings.mock.calls]).toEqual([[], []]);
});

it("limits the warnings of each task and of the client", async () => {
  const { supervisor, warnings, pass } = setUp();
  const start = () => supervisor.start(job, never).task;
  const task = start();
  for (let count = 0; count < 50; count += 1) task.reportFailure(new Error("boom"));
  expect(warnings).toHaveBeenCalledTimes(1);
  for (let count = 0; count < 500; count += 1) start().reportFailure(new Error("boom"));
  expect(warnings).toHaveBeenCalledTimes(10);
  expect(supervisor.failures()).toHaveLength(100);
  await pass(61_000);
  expect(supervisor.failures()).toEqual([]);
});

it("reports an outage that waiting tasks do not notice, with one warning for all", async () => {
  const { supervisor, state, warnings, pass } = setUp();
  for (const name of "abc") supervisor.start({ ...job, name }, never);
  state.isDown = true;
  await pass(3_000);
  expect(supervisor.problems()).toEqual([]);
  await pass(20_000);
  expect(supervisor.problems()).toHaveLength(3);
  expect(warnings.mock.calls).toMatchObject([['The schedule "a" and 2 more cannot work: No answer.', {}]]);
  state.isDown = false;
  await pass(3_000);
  expect(supervisor.problems()).toEqual([]);
});

it("lists a task that has died until it is closed", async () => {
  const { supervisor, state, warnings } = setUp();
  const invalid = new QuorateError("INVALID_ARGUMENT", "Invalid.");
  const { task, done } = supervisor.start(job, (each) => each.repeat(() => Promise.reject(invalid)));
  await expect(done).rejects.toBe(invalid);
  expect([supervisor.problems().length, warnings.mock.calls.length, state.holds]).toEqual([1, 1, 0]);
  await task.close();
  expect(supervisor.problems()).toEqual([]);
});

it("interrupts work after 5 s, gives up 2 s later, and leaves no timer or hold", async () => {
  const { supervisor, state, pass } = setUp();
  const { task, done } = supervisor.start(job, (each) => runAttempt(each, { runTimeoutMs: 60_000 }, never));
  const stages = () =>
    [task.stopping, task.interrupted, task.ended.signal].filter(({ aborted }) => aborted).length;
  const closing = task.close();
  await pass(2_900);
  expect(stages()).toBe(1);
  await pass(4_000);
  expect(stages()).toBe(2);
  await pass(200);
  await closing;
  expect(state.holds).toBe(0);
  await pass(8_000);
  expect(await done).toMatchObject({ kind: "interrupted", isAbandoned: true });
  expect(state).toMatchObject({ holds: 0, timers: 0 });
});

it("neither holds the process for a passive task nor waits for it, and starts no work after closing", async () => {
  const { supervisor, state } = setUp();
  supervisor.start({ ...job, isPassive: true }, never);
  expect([state.holds, supervisor.drain("Closed.", { timeoutMs: 0 }), state.timers]).toEqual([
    0,
    undefined,
    0,
  ]);
  await supervisor.start(job, (task) => whenAborted(task.interrupted)).done;
  expect(() => supervisor.requireOpen()).toThrow("Closed.");
});

const inner = Object.assign(new Error("connect"), { code: "ECONNREFUSED" });
const cyclic = new Error("loop");
cyclic.cause = cyclic;

it.each([
  [
    new TypeError("fetch failed", { cause: inner }),
    /^TypeError: fetch failed; caused by Error \[ECONNREFUSED\]: connect$/,
  ],
  [new AggregateError([new Error("first"), inner], "all failed"), /first.*ECONNREFUSED/],
  [new Error("long ".repeat(500), { cause: inner }), /^.{400,480}ECONNREFUSED.{0,15}$/],
  [{ status: 502, message: "upstream" }, /^upstream$/],
  [{ status: 502 }, /status: 502/],
  [cyclic, /^Error: loop$/],
  [undefined, /^undefined$/],
])("stores an error with its code, cause and inner errors (%#)", (error, text) => {
  expect(failureText(error)).toMatch(text);
});

it("adds no reactions to a health check that keeps failing, because they would never be freed", async () => {
  const { supervisor, pass } = setUp();
  const passing = deferred();
  const then = vi.spyOn(passing.promise, "then");
  const health = { until: () => passing.promise } as unknown as HealthMonitor;
  const { done } = supervisor.start({ ...job, onError() {} }, (task) =>
    task.untilHealthy(health, task.stopping),
  );
  await pass(60_000);
  expect(supervisor.problems()).toMatchObject([{ message: expect.stringContaining("health check") }]);
  expect(then.mock.calls.length).toBeLessThan(2);
  passing.resolve();
  await done;
  await pass(10_000);
  expect(supervisor.problems()).toEqual([]);
});
