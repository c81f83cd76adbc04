/**
 * The system clock and random number generator.
 *
 * Linux stops the monotonic clock during suspend (nodejs/node#47724), but uptime keeps counting. If uptime gets ahead
 * of the monotonic clock by more than `uptimeGranularityMs`, the difference is added to all later `bootMs` readings.
 * The wall clock is never used to measure durations, because an operator or NTP can set it back.
 */

import { randomFillSync } from "node:crypto";
import fs, { existsSync, readFileSync } from "node:fs";
import { uptime } from "node:os";
import type { Cancel, Clock, Random } from "./ports.ts";
import { monotonicMs, requireRealTimers, timers, wallMs } from "./realTime.ts";

/** The time sources of a system clock. Tests can replace them. */
export interface TimeSources {
  /** Monotonic time in milliseconds. It never decreases, but may stop while the machine is suspended. */
  monotonicMs(): number;
  /** Milliseconds since boot, including suspend. Undefined if the platform has no such source. */
  uptimeMs(): number | undefined;
  /**
   * Wall-clock time in whole milliseconds. A jump in this value suggests that the machine was suspended. If `wallMs` is
   * omitted, every `bootMs` call reads the uptime.
   */
  wallMs?(): number;
  /** The resolution of `uptimeMs`. */
  readonly uptimeGranularityMs: number;
}

/** `/proc/uptime` has a resolution of 10 ms. If it is unreadable, libuv falls back to whole seconds. */
function systemSources(): TimeSources {
  const isLinux = process.platform === "linux";
  // Read the uptime from procfs in Bun and Deno, where `uptime` always returns whole seconds.
  const isRounded = "bun" in process.versions || "deno" in process.versions;
  if (isLinux && isRounded && readUptimeMs() !== undefined) {
    return { monotonicMs, wallMs, uptimeMs: readUptimeMs, uptimeGranularityMs: 10 };
  }
  return {
    monotonicMs,
    wallMs,
    uptimeMs: () => (isLinux ? uptime() * 1_000 : undefined),
    uptimeGranularityMs: !isRounded && existsSync("/proc/uptime") ? 10 : 1_000,
  };
}

function readUptimeMs(): number | undefined {
  try {
    return Number.parseFloat(readFileSync("/proc/uptime", "latin1")) * 1_000;
  } catch {
    return undefined; // There is no procfs, or Deno denies access.
  }
}

/**
 * Returns a `bootMs` function. Its value never decreases, is at least `monotonicMs`, and lags real time by at
 * most the uptime granularity.
 */
function bootTime(sources: TimeSources): () => number {
  const startMs = sources.monotonicMs();
  const startUptimeMs = sources.uptimeMs();
  let suspendedMs = 0;
  let checkedMs = -Infinity;
  let checkedWallMs: number | undefined;
  return () => {
    // Reading the uptime takes several system calls. Skip it if the monotonic and wall clocks have both advanced by
    // less than a millisecond, which rules out a suspend.
    const earlyMs = sources.monotonicMs();
    const wallMs = sources.wallMs?.();
    if (wallMs !== undefined && wallMs === checkedWallMs && earlyMs - checkedMs < 1) {
      return earlyMs + suspendedMs;
    }
    checkedMs = earlyMs;
    checkedWallMs = wallMs;
    // Read the monotonic clock last. In the opposite order, a pause between the two readings would put the uptime
    // ahead, which would look like a suspend.
    const uptimeMs = sources.uptimeMs();
    const nowMs = sources.monotonicMs();
    if (startUptimeMs !== undefined && uptimeMs !== undefined) {
      const aheadMs = uptimeMs - startUptimeMs - sources.uptimeGranularityMs - (nowMs - startMs);
      if (aheadMs > suspendedMs) suspendedMs = aheadMs;
    }
    return nowMs + suspendedMs;
  };
}

const maxTimeoutMs = 0x7fff_ffff;

/** Returns the system clock. Its timers do not keep the process alive, and fake timers do not affect it. */
export function systemClock(sources: TimeSources = systemSources()): Clock {
  requireRealTimers();
  return {
    nowMs: () => sources.monotonicMs(),
    bootMs: bootTime(sources),
    wallMs,
    bootLagMs: sources.uptimeGranularityMs,
    after(delayMs, fn): Cancel {
      const dueMs = sources.monotonicMs() + delayMs;
      let timer = arm(delayMs);
      // Node.js measures delays from the start of the event-loop turn, so a timer can fire early. An extra
      // 1 ms usually avoids having to set the timer again. `setTimeout` accepts delays of at most 2^31 - 1 ms.
      function fire(): void {
        const leftMs = dueMs - sources.monotonicMs();
        if (leftMs > 0) timer = arm(leftMs);
        else fn();
      }
      function arm(leftMs: number): NodeJS.Timeout {
        return timers.setTimeout(fire, Math.min(Math.ceil(leftMs) + 1, maxTimeoutMs)).unref();
      }
      return () => timers.clearTimeout(timer);
    },
    defer(fn): void {
      timers.setImmediate(fn);
    },
  };
}

/** Returns the operating system's generator, so that identities and seeds never repeat after a restart. */
export function systemRandom(): Random {
  const block = new Uint32Array(64);
  let next = block.length;
  return {
    uint32(): number {
      if (next === block.length) {
        randomFillSync(block);
        next = 0;
      }
      const value = block[next] as number;
      next += 1;
      return value;
    },
  };
}

/** Timers that keep the process alive, unlike those of `systemClock`. */
export const holdingTimers: Pick<Clock, "after"> = {
  after(delayMs, fn): Cancel {
    const timer = timers.setTimeout(fn, delayMs);
    return () => timers.clearTimeout(timer);
  },
};

/** Flushes an open file to the disk. Does not call `handle.sync()`, which throws under Yarn Plug'n'Play. */
export function syncFile(
  handle: { readonly fd: number },
  call: "fsync" | "fdatasync" = "fsync",
): Promise<void> {
  return new Promise((resolve, reject) =>
    fs[call](handle.fd, (error) => (error ? reject(error) : resolve())),
  );
}
