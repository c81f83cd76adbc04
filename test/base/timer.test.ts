import { AbortScope, Timer } from "@quorate/base";
import { beforeEach, expect, it } from "vitest";
import { type VirtualClock, virtualClock } from "../harness/virtualClock.ts";

let clock: VirtualClock;
let calls: string[];
const call = (name: string) => () => void calls.push(name);

beforeEach(() => {
  clock = virtualClock();
  calls = [];
});

it("replaces the pending call, and is free again when it fires", async () => {
  const timer = new Timer(clock);
  timer.set(10, call("first"));
  timer.set(20, call("second"));
  await clock.pass(30);
  expect([calls, timer.isSet]).toEqual([["second"], false]);
});

it("keeps the call that is due first", async () => {
  const timer = new Timer(clock);
  for (const dueMs of [20, 10, 30]) timer.setBy(dueMs, dueMs, call(`at ${dueMs}`));
  await clock.pass(40);
  timer.setBy(50, 10, call("at 50"));
  await clock.pass(10);
  expect(calls).toEqual(["at 10", "at 50"]);
});

it("starts no second round until the first is cleared", async () => {
  const timer = new Timer(clock);
  for (const name of ["first", "overlapping", "second"]) {
    if (name === "second") timer.clear();
    timer.setOnce(10, call(name));
    await clock.pass(20);
  }
  expect(calls).toEqual(["first", "second"]);
});

it("ends with its scope, and cannot be set afterwards", () => {
  const scope = new AbortScope();
  const timer = new Timer(clock, scope);
  timer.set(10, call("before"));
  scope.abort();
  timer.set(10, call("after"));
  expect(clock.timers).toBe(0);
});
