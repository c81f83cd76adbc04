import { type ByteString, byteStringOf, type GrantEnd, warningOf } from "@quorate/protocol";
import { beforeEach, describe, expect, it } from "vitest";
import {
  FlappingDetector,
  flappingLosses,
  flappingWindowMs,
} from "../../../packages/kv/src/server/tasks/flappingDetector.ts";
import { virtualClock } from "../../harness/virtualClock.ts";

const clock = virtualClock();
let ends: FlappingDetector;

beforeEach(() => {
  ends = new FlappingDetector(clock);
});

function end(name: ByteString, how: GrantEnd, times = 1): void {
  for (let n = 0; n < times; n += 1) ends.applied([{ name, end: how }]);
}

describe("flapping detection", () => {
  it("warns while the lease is flapping", () => {
    end("x", "expired", flappingLosses - 3);
    end("x", "unclaimed");
    end("x", "lost");
    expect([ends.names, ends.warnings]).toEqual([[], []]);
    end("x", "revoked");
    expect(ends.names).toEqual(["x"]);
    end("x", "revoked", 2);
    expect(ends.warnings).toEqual([
      warningOf({ code: "LEASE_FLAPPING", lease: "x", losses: 5, windowMs: 300_000 }),
    ]);
    clock.stall(flappingWindowMs + 1);
    expect([ends.names, ends.warnings]).toEqual([[], []]);
  });

  it("ignores releases, and single losses of many leases", () => {
    end("lock", "released", 1_000);
    end("lock", "closed", 1_000);
    for (let n = 0; n < 20_000; n += 1) end(`crowd ${n}`, "expired");
    expect(ends.names).toEqual([]);
  });

  it("tracks a lease among thousands of others and eventually evicts it", () => {
    const crowd = (from: number, count: number): void => {
      for (let n = from; n < from + count; n += 1) end(`crowd ${n}`, "expired");
    };
    for (let n = 0; n < flappingLosses; n += 1) {
      crowd(n * 4_000, 4_000);
      end("x", "expired");
    }
    expect(ends.names).toEqual(["x"]);
    crowd(50_000, 10_100);
    expect(ends.names).toEqual([]);
    end("x", "expired", flappingLosses - 1);
    expect(ends.names).toEqual([]);
  });

  it("forgets old losses long before it tracks too many leases", () => {
    let nowMs = 0;
    ends = new FlappingDetector({ ...clock, nowMs: () => nowMs });
    end("x", "expired", flappingLosses - 1);
    for (const name of ["y", "z"]) {
      nowMs += flappingWindowMs + 1;
      end(name, "expired");
    }
    // Old losses have no effect, so only a clock that goes back shows whether they are still in memory.
    nowMs = 0;
    end("x", "expired");
    expect(ends.names).toEqual([]);
  });

  it("shows the lease name as Unicode text", () => {
    end(byteStringOf(Buffer.from("größe")), "expired", flappingLosses);
    expect(ends.warnings[0]?.message).toContain('"größe"');
  });
});
