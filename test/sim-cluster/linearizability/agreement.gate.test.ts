/**
 * Compares the checker with brute force and with a second algorithm on random histories, and verifies the
 * orders that it returns.
 */

import {
  type CheckOptions,
  checkLinearizability,
  type Model,
  noResponse,
  type Operation,
} from "@quorate/sim";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { LegalOrder } from "../../../packages/sim-cluster/src/linearizability/verdict.ts";
import { hasFixedSeeds } from "../../harness/settings.ts";
import { endsBefore, somePermutationIsLegal } from "./bruteForce.ts";
import { isLinearizableJustInTime } from "./justInTime.ts";
import { mutatedHistories, validHistories } from "./randomHistories.ts";
import {
  appendList,
  fencedResource,
  keyValue,
  plainRegister,
  type Subject,
  sessionCounter,
  versionedRegister,
} from "./subjects.ts";

/** Small enough to try every permutation. */
const few = { maxLength: 8, overlap: 6, leastGap: 0, incomplete: 15 };
/** Little enough concurrency for a breadth-first search. */
const some = { maxLength: 24, overlap: 3, leastGap: 1, incomplete: 2 };
/** More operations than fit in one word of the bit set. */
const many = { maxLength: 80, overlap: 4, leastGap: 1, incomplete: 2 };

/** Checks that the order is legal from the initial state and respects real time. */
function expectLegal<S, I, O>(model: Model<S, I, O>, order: LegalOrder<I, O>): void {
  let state = model.initial;
  for (const { end, input } of order.operations) {
    const next = model.step(state, input, end.kind === "ok" ? end.output : noResponse);
    if (next === undefined) throw new Error("an operation of the order is not legal");
    state = next;
  }
  for (const [index, operation] of order.operations.entries()) {
    expect(order.operations.slice(index).some((later) => endsBefore(later, operation))).toBe(false);
  }
}

/** Verifies the verdict's details, and returns true if the history is linearizable. */
function verdictOf<S, I, O>(
  model: Model<S, I, O>,
  history: readonly Operation<I, O>[],
  options?: CheckOptions,
): boolean {
  const verdict = checkLinearizability(model, history, options);
  if (verdict.kind === "unknown") throw new Error("not decided");
  if (verdict.kind === "illegal") {
    expectLegal(model, verdict.longest);
    expect(verdict.longest.operations).not.toContain(verdict.blocked);
    expect(verdict.candidates).toContain(verdict.blocked);
    return false;
  }
  const placed = verdict.orders.flatMap((order) => order.operations);
  for (const order of verdict.orders) expectLegal(model, order);
  expect(placed.filter(({ end }) => end.kind === "ok")).toHaveLength(
    history.filter(({ end }) => end.kind === "ok").length,
  );
  expect(new Set(placed).size).toBe(placed.length);
  return true;
}

function agreeOn<S, I, O>(name: string, subject: Subject<S, I, O>): void {
  const { model } = subject;
  describe(`on histories of a ${name}, the checker`, () => {
    it("accepts every valid history", () => {
      fc.assert(fc.property(validHistories(subject, many), (history) => verdictOf(model, history)));
    });

    it("agrees with brute force", () => {
      let bad = 0;
      fc.assert(
        fc.property(mutatedHistories(subject, few), (history) => {
          const legal = somePermutationIsLegal(model, history);
          if (!legal) bad += 1;
          expect(verdictOf(model, history)).toBe(legal);
        }),
        { numRuns: 400 },
      );
      if (!hasFixedSeeds) return;
      // Both verdicts must occur for the comparison to be meaningful.
      expect(bad).toBeGreaterThan(20);
      expect(bad).toBeLessThan(380);
    });

    it("agrees with the second algorithm", () => {
      fc.assert(
        fc.property(mutatedHistories(subject, some), (history) => {
          expect(verdictOf(model, history)).toBe(isLinearizableJustInTime(model, history));
        }),
        { numRuns: 100 },
      );
    });
  });
}

agreeOn("register", plainRegister);
agreeOn("register with versions", versionedRegister);
agreeOn("list", appendList);
agreeOn("counter", sessionCounter);
agreeOn("fenced resource", fencedResource);
agreeOn("key-value store", keyValue);
