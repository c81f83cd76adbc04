import { attemptsIn, noAttempts, type StoredRun } from "@quorate/protocol";
import { describe, expect, it } from "vitest";
import { checkCounters, checkedStep } from "../../../packages/recipes/src/schedule/counters.ts";
import { ended, started } from "../../../packages/recipes/src/supervision/attemptRecord.ts";

describe("the record of attempts", () => {
  it.each([{ crashes: -1 }, { failures: 0.5 }, { crashedTerm: 7 }])(
    "is ignored if a client has written %j, so that no assertion stops the job",
    (fields) => {
      const stored = attemptsIn({ ...noAttempts, ...fields });
      expect(started(stored, 8)).toEqual({ ...noAttempts, term: 8 });
    },
  );

  it("cannot have two open attempts, or a crash without one", () => {
    expect(() => started({ ...noAttempts, term: 7 }, 8)).toThrow("after the previous one has an end");
    expect(() => ended(noAttempts, { kind: "crashed", error: "" })).toThrow("only an open attempt");
  });
});

describe("the counters of a run", () => {
  const counters = { attempts: 2, failures: 1, crashes: 1, crashesIfHit: 1 };
  const run: StoredRun = {
    id: "a",
    scheduledMs: 0,
    startedMs: 0,
    isRunning: true,
    retryAtMs: null,
    ...counters,
  };

  it.each([{ attempts: 3 }, { isRunning: false }, { retryAtMs: 1 }])("cannot have %j", (fields) => {
    checkCounters(run);
    expect(() => checkCounters({ ...run, ...fields })).toThrow("Invariant violated");
  });

  it.each([{ failures: 0 }, { crashes: 3 }, { failures: 2, crashes: 2 }])("cannot change to %j", (fields) => {
    expect(() => checkedStep(run, { ...run, ...fields })).toThrow("Invariant violated");
  });
});
