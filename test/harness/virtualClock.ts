/** A virtual clock for thousands of timers. Cancelling is cheap, and timers with the same due time run together. */
import type { Cancel, Clock } from "@quorate/base";
import { settle } from "../transport/harness.ts";

export interface VirtualClock extends Clock {
  /** Advances time, and settles pending work after each group of timers. */
  pass(durationMs: number): Promise<void>;
  /** Simulates a process pause: jumps ahead, then runs all overdue timers before any other work. */
  stall(durationMs: number): void;
  /** Simulates a machine suspend: only `bootMs` advances. */
  sleep(durationMs: number): void;
  readonly timers: number;
}

interface Timer {
  readonly dueMs: number;
  readonly fn: () => void;
}

export function virtualClock(): VirtualClock {
  let nowMs = 1_000;
  let sleptMs = 0;
  const timers = new Set<Timer>();

  function runDue(): void {
    const due = [...timers].filter(({ dueMs }) => dueMs <= nowMs).sort((a, b) => a.dueMs - b.dueMs);
    for (const timer of due) if (timers.delete(timer)) timer.fn();
  }

  return {
    nowMs: () => nowMs,
    bootMs: () => nowMs + sleptMs,
    wallMs: () => nowMs + sleptMs,
    after(delayMs, fn): Cancel {
      const timer = { dueMs: nowMs + delayMs, fn };
      timers.add(timer);
      return () => {
        timers.delete(timer);
      };
    },
    defer: (fn) => void setImmediate(fn),
    async pass(durationMs) {
      const endMs = nowMs + durationMs;
      await settle();
      for (;;) {
        let nextMs = Infinity;
        for (const { dueMs } of timers) nextMs = Math.min(nextMs, dueMs);
        if (nextMs > endMs) break;
        nowMs = Math.max(nowMs, nextMs);
        runDue();
        await settle();
      }
      nowMs = endMs;
    },
    stall(durationMs) {
      nowMs += durationMs;
      runDue();
    },
    sleep(durationMs) {
      sleptMs += durationMs;
    },
    get timers() {
      return timers.size;
    },
  };
}
