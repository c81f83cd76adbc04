/** Tests the history checker that the process tests use. */
import { describe, expect, it } from "vitest";
import {
  durabilityViolations,
  type FoundPair,
  longestGapMs,
  median,
  orderViolations,
  type WriteOutcome,
  type WriteRecord,
} from "./history.ts";

function record(key: string, invokedMs: number, completedMs: number, outcome: WriteOutcome): WriteRecord {
  return { key, value: `value of ${key}`, invokedMs, completedMs, outcome };
}

function ack(key: string, revision: number, invokedMs = 0, completedMs = 1): WriteRecord {
  return record(key, invokedMs, completedMs, { kind: "acknowledged", revision });
}

function failed(key: string, outcome: "none" | "unknown"): WriteRecord {
  return record(key, 0, 1, { kind: "failed", outcome, code: "TIMED_OUT" });
}

function found(...pairs: [key: string, info?: Partial<FoundPair>][]): Map<string, FoundPair> {
  return new Map(
    pairs.map(([key, info]) => [key, { value: `value of ${key}`, modRevision: 1, version: 1, ...info }]),
  );
}

describe("durabilityViolations", () => {
  it("accepts acknowledged writes, and unknown writes whether present or absent", () => {
    const records = [ack("a", 1), failed("b", "unknown"), failed("c", "unknown"), failed("d", "none")];
    expect(durabilityViolations(records, found(["a"], ["b", { modRevision: 2 }]))).toEqual([]);
  });

  it.each([
    ["a lost write", [ack("a", 1)], found(), /missing/],
    ["a wrong revision", [ack("a", 1)], found(["a", { modRevision: 2 }]), /read back at 2/],
    ["a wrong value", [ack("a", 1)], found(["a", { value: "x" }]), /x, not value of a/],
    ["a write that was executed twice", [ack("a", 1)], found(["a", { version: 2 }]), /executed 2 times/],
    ["a definitely failed write that took effect", [failed("a", "none")], found(["a"]), /definitely failed/],
    ["a key that was never written", [], found(["a"]), /never written/],
  ])("rejects %s", (_title, records, pairs, violation) => {
    expect(durabilityViolations(records, pairs)).toEqual([expect.stringMatching(violation)]);
  });
});

describe("orderViolations", () => {
  it("accepts revisions in real-time order, and concurrent writes in any order", () => {
    expect(orderViolations([ack("a", 1, 0, 10), ack("b", 3, 11, 30), ack("c", 2, 12, 20)])).toEqual([]);
  });

  it("rejects a duplicate revision", () => {
    expect(orderViolations([ack("a", 1, 0, 9), ack("b", 1, 0, 9)])).toEqual([expect.stringMatching(/both/)]);
  });

  it("rejects a later write with a lower revision", () => {
    expect(orderViolations([ack("a", 2, 0, 9), ack("b", 1, 10, 12)])).toEqual([
      expect.stringMatching(/before/),
    ]);
  });
});

describe("longestGapMs", () => {
  const records = [ack("a", 1, 0, 100), ack("b", 2, 0, 150), ack("c", 3, 0, 550), ack("d", 4, 0, 600)];

  it("returns the longest gap that overlaps the interval", () => {
    expect(longestGapMs(records, 160, 560)).toBe(400);
    expect(longestGapMs(records, 560, 590)).toBe(50);
  });

  it("extends the last gap to the end of the interval", () => {
    expect(longestGapMs(records, 580, 1_600)).toBe(1_000);
  });
});

describe("median", () => {
  it("returns the middle value, or the mean of the two middle values", () => {
    expect(median([3, 1, 2])).toBe(2);
    expect(median([4, 1, 2, 3])).toBe(2.5);
  });
});
