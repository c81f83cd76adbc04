/** The scheduler, on a clock that only its tasks advance. */
import { Scheduler, type WorkClass } from "@quorate/base";
import { beforeEach, expect, it } from "vitest";

let nowMs: number;
let deferred: (() => void)[];
let failures: unknown[];
let scheduler: Scheduler;

beforeEach(() => {
  [nowMs, deferred, failures] = [0, [], []];
  scheduler = new Scheduler({ nowMs: () => nowMs, defer: (fn) => void deferred.push(fn) }, (error) =>
    failures.push(error),
  );
});

function keepBusy(workClass: WorkClass, stepMs: number): { usedMs: number } {
  const usage = { usedMs: 0 };
  scheduler.queue(workClass).repeat(() => {
    nowMs += stepMs;
    usage.usedMs += stepMs;
    return true;
  });
  return usage;
}

it("stops at the budget and leaves the next turn to Raft", () => {
  keepBusy("client", 1);
  keepBusy("node", 1);
  expect(nowMs).toBe(5);
  deferred.shift()?.();
  expect(nowMs).toBe(5);
  deferred.shift()?.();
  expect(nowMs).toBe(10);
});

it("shares time equally between classes and between the queues of a class", () => {
  const usages = [keepBusy("node", 1), keepBusy("client", 10), keepBusy("client", 0.25)];
  while (nowMs < 4_000) deferred.shift()?.();
  expect(usages.map(({ usedMs }) => Math.round(usedMs / 100))).toEqual([20, 10, 10]);
});

it("does not stall a queue among many busy ones after one slow step", () => {
  for (let count = 0; count < 256; count += 1) keepBusy("client", 0.1);
  const startsMs: number[] = [];
  scheduler.queue("client").repeat(() => {
    nowMs += 10;
    return startsMs.push(nowMs) < 2;
  });
  while (startsMs.length < 2) deferred.shift()?.();
  expect(startsMs[1]! - startsMs[0]!).toBeLessThan(150);
});

it("reports a task that throws and continues with the next", () => {
  const queue = scheduler.queue("node");
  queue.repeat(() => {
    throw new Error("broken");
  });
  queue.add(() => failures.push("next"));
  expect(failures).toEqual([new Error("broken"), "next"]);
});
