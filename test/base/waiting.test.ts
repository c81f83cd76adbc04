import { getEventListeners } from "node:events";
import { AbortScope, deferred, sleep, Wakeup, whenAborted, within, withTimeout } from "@quorate/base";
import { describe, expect, it, vi } from "vitest";
import { virtualClock } from "../harness/virtualClock.ts";

const listenersOf = (signal: AbortSignal): number => getEventListeners(signal, "abort").length;
const never = new Promise<never>(() => {});

describe("AbortScope", () => {
  it.each(["before", "after"])("takes the reason of a parent that aborts %s its creation", (when) => {
    const other = new AbortController();
    const parent = new AbortController();
    if (when === "before") parent.abort("why");
    const scope = new AbortScope(other.signal, undefined, parent.signal);
    const { signal } = scope;
    parent.abort("why");
    expect(scope.ended).toEqual({ kind: "aborted", reason: "why" });
    expect(signal.reason).toBe("why");
    expect(listenersOf(other.signal)).toBe(0);
  });

  it("keeps its first reason, and calls each remaining listener once", () => {
    const scope = new AbortScope();
    const early = vi.fn();
    const removed = vi.fn();
    const late = vi.fn();
    scope.onEnd(early);
    scope.onEnd(removed)();
    scope.end({ kind: "timedOut", timeoutMs: 5 });
    scope.abort();
    scope.onEnd(late);
    expect(scope.ended).toEqual({ kind: "timedOut", timeoutMs: 5 });
    expect(scope.signal.aborted).toBe(true);
    expect([early, removed, late].map(({ mock }) => mock.calls.length)).toEqual([1, 0, 1]);
  });

  it("calls its listeners in order, even if the first one was removed", () => {
    const scope = new AbortScope();
    const calls: string[] = [];
    const listen = (name: string) => scope.onEnd(() => calls.push(name));
    const removeFirst = listen("first");
    listen("second");
    removeFirst();
    listen("third");
    scope.abort();
    expect(calls).toEqual(["second", "third"]);
  });

  it("aborts and leaves its parent when it is disposed", () => {
    const { signal: parent } = new AbortController();
    const scope = new AbortScope(parent);
    const { signal } = scope;
    scope[Symbol.dispose]();
    expect([signal.aborted, parent.aborted, listenersOf(parent)]).toEqual([true, false, 0]);
  });
});

describe.each(["scope", "signal"])("a wait that a %s cancels", (kind) => {
  function setUp() {
    const scope = new AbortScope();
    return { clock: virtualClock(), scope, cancellation: kind === "scope" ? scope : scope.signal };
  }

  it.each(["before", "during"])("resolves with undefined after an abort %s the wait", async (when) => {
    const { clock, scope, cancellation } = setUp();
    if (when === "before") scope.abort();
    const waits = [
      sleep(clock, 100, cancellation),
      within(never, cancellation),
      withTimeout(clock, 100, never, cancellation),
      whenAborted(cancellation),
      new Wakeup().wait(cancellation),
    ];
    scope.abort();
    expect(await Promise.all(waits)).toEqual(waits.map(() => undefined));
    expect(clock.timers).toBe(0);
  });

  it("sleeps for the whole delay, and leaves no listener", async () => {
    const { clock, scope, cancellation } = setUp();
    const woke = vi.fn();
    void sleep(clock, 100, cancellation).then(woke);
    await clock.pass(99);
    expect(woke).not.toHaveBeenCalled();
    await clock.pass(1);
    expect(woke).toHaveBeenCalledWith(true);
    expect(listenersOf(scope.signal)).toBe(0);
  });

  it("passes on a result or an error, and leaves no timer or listener", async () => {
    const { clock, scope, cancellation } = setUp();
    expect(await withTimeout(clock, 100, Promise.resolve(7), cancellation)).toBe(7);
    await expect(withTimeout(clock, 100, Promise.reject("no"), cancellation)).rejects.toBe("no");
    await expect(within(Promise.reject("no"), cancellation)).rejects.toBe("no");
    expect([clock.timers, listenersOf(scope.signal)]).toEqual([0, 0]);
  });

  it("times out, and handles a later rejection", async () => {
    const { clock, cancellation } = setUp();
    const late = deferred();
    const result = withTimeout(clock, 100, late.promise, cancellation);
    await clock.pass(100);
    late.reject(new Error("late"));
    expect(await result).toBeUndefined();
  });
});

describe("Wakeup", () => {
  it("ends all current waits, but no later one", async () => {
    const clock = virtualClock();
    const wakeup = new Wakeup();
    const current = [wakeup.wait(), wakeup.sleep(clock, 100)];
    wakeup.wake();
    expect(await Promise.all(current)).toEqual([undefined, undefined]);
    expect(clock.timers).toBe(0);
    const later = wakeup.sleep(clock, 100);
    await clock.pass(100);
    expect(await later).toBe(true);
  });
});
