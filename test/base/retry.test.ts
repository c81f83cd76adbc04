import { backoffMs, errorText, retry } from "@quorate/base";
import { describe, expect, it } from "vitest";
import { virtualClock } from "../harness/virtualClock.ts";

const backoff = { firstMs: 10, capMs: 50 };
const lowest = { uint32: () => 0 };
const highest = { uint32: () => 2 ** 32 - 1 };

describe("backoffMs", () => {
  it.each([
    [0, 10],
    [2, 40],
    [3, 50],
    [5_000, 50],
  ])("is from 50 to 100 percent of the full delay after %i tries", (tries, fullMs) => {
    expect(backoffMs(undefined, backoff, tries)).toBe(fullMs);
    expect(backoffMs(lowest, backoff, tries)).toBe(fullMs / 2);
    expect(backoffMs(highest, backoff, tries)).toBeCloseTo(fullMs);
    expect(backoffMs(highest, backoff, tries)).toBeLessThan(fullMs);
  });

  it("grows by the factor", () => {
    expect(backoffMs(undefined, { ...backoff, factor: 1.5 }, 1)).toBe(15);
  });
});

describe("retry", () => {
  function start(succeedsAt: number, maxRetries: number, signal?: AbortSignal) {
    const clock = virtualClock();
    const startMs = clock.nowMs();
    const seen = { timesMs: [] as number[], holds: 0 };
    const hold = () => {
      seen.holds += 1;
      return () => void seen.holds--;
    };
    const policy = { backoff, signal, shouldRetry: (_: unknown, tries: number) => tries < maxRetries };
    const result = retry({ clock, random: lowest, hold }, policy, async () => {
      const count = seen.timesMs.push(clock.nowMs() - startMs);
      if (count < succeedsAt) throw new Error(`failure ${count}`);
      return "done";
    }).catch(errorText);
    return { clock, seen, result };
  }

  it("backs off with jitter until an attempt succeeds, and holds the process meanwhile", async () => {
    const { clock, seen, result } = start(5, 9);
    await clock.pass(1);
    expect(seen.holds).toBe(1);
    await clock.pass(100);
    expect(await result).toBe("done");
    expect(seen).toEqual({ timesMs: [0, 5, 15, 35, 60], holds: 0 });
  });

  it("rejects with the first error that the policy does not retry", async () => {
    const { clock, result } = start(9, 2);
    await clock.pass(100);
    expect(await result).toBe("failure 3");
  });

  it("makes one attempt if the signal has aborted", async () => {
    expect(await start(9, 9, AbortSignal.abort()).result).toBe("failure 1");
  });

  it("makes one last attempt if the signal aborts during a delay", async () => {
    const controller = new AbortController();
    const { clock, seen, result } = start(9, 9, controller.signal);
    await clock.pass(1);
    controller.abort();
    expect(await result).toBe("failure 2");
    expect([clock.timers, seen.holds]).toEqual([0, 0]);
  });
});
