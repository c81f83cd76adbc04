/**
 * Model-checks mutual exclusion with two clients, a leader and a deposed leader. Also checks that the
 * explorer finds a violation if any safety rule is removed.
 */

import { describe, expect, it } from "vitest";
import { isNightly } from "../harness/settings.ts";
import { mutants } from "../mutants/catalogue.ts";
import { loadSources } from "../mutants/loadMutated.ts";
import { twoHolders } from "../mutants/mutant.ts";
import { exploreLeases, type LeaseExploration } from "./leases/exploreLeases.ts";
import { deepLeaseBounds, quickLeaseBounds } from "./leases/leaseBounds.ts";
import type { BrokenRule, LeaseBound } from "./leases/model.ts";
import { product, type Subject, subjectFiles } from "./leases/subject.ts";

function holds(bound: LeaseBound): LeaseExploration {
  const result = exploreLeases(product, bound);
  const { states, transitions, stores, isComplete } = result;
  const end = isComplete ? "all" : "the first";
  process.stdout.write(
    `${bound.name}: ${end} ${states} states, ${transitions} transitions, ${stores} store states\n`,
  );
  expect(result.violation).toBeUndefined();
  for (const mark of bound.probes) expect(result.probes, mark).toContain(mark);
  return result;
}

describe("two clients never hold a lease at once, and no session expires before its deadline", () => {
  it.each(quickLeaseBounds)("within $name", { timeout: 120_000 }, (bound) => {
    expect(holds(bound).isComplete).toBe(true);
  });

  if (isNightly) {
    it.each(deepLeaseBounds)("within $name", { timeout: 7_200_000 }, (bound) => {
      holds(bound);
    });
  }
});

const leftOut: readonly { rule: BrokenRule; within: number; finds: RegExp }[] = [
  { rule: "used before it is claimed", within: 3, finds: twoHolders },
  { rule: "inherits from a later renewal", within: 7, finds: twoHolders },
];

const injectedBugs = mutants.flatMap((mutant) =>
  mutant.explorer ? [{ ...mutant, ...mutant.explorer }] : [],
);

function expectViolation(subject: Subject, within: number, finds: RegExp, rule?: BrokenRule): void {
  const { violation } = exploreLeases(subject, quickLeaseBounds[within]!, { broken: rule, finds });
  expect(violation?.description).toMatch(finds);
  expect(violation?.trace.length).toBeGreaterThan(0);
}

describe("the explorer detects a missing rule", () => {
  it.each(leftOut)("$rule", { timeout: 120_000 }, ({ rule, within, finds }) => {
    expectViolation(product, within, finds, rule);
  });

  it.each(injectedBugs)("$name", { timeout: 120_000 }, async (bug) => {
    const loaded = await loadSources(bug);
    try {
      // Loading takes longer than exploring, so only the part with the bug is loaded again.
      const parts = Object.keys(subjectFiles) as (keyof Subject)[];
      const part = parts.find((each) => subjectFiles[each] === bug.file) ?? "machine";
      const subject = { ...product, [part]: await loaded.load(subjectFiles[part]) };
      expect(loaded.wasApplied).toBe(true);
      expectViolation(subject, bug.within, bug.finds);
    } finally {
      await loaded.close();
    }
  });
});
