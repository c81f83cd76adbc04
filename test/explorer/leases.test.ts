/**
 * Model-checks mutual exclusion with two clients, a leader and a deposed leader. Also checks that the
 * explorer finds a violation if any safety rule is removed.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { loadSources } from "../mutants/loadMutated.ts";
import { occurrences, type Patch, root } from "../mutants/sources.ts";
import { exploreLeases, type LeaseExploration } from "./leases/exploreLeases.ts";
import { deepLeaseBounds, quickLeaseBounds } from "./leases/leaseBounds.ts";
import type { BrokenRule, LeaseBound } from "./leases/model.ts";
import { product, type Subject } from "./leases/subject.ts";
import { mirrored } from "./leases/tracker.ts";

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

  if (process.env.QUORATE_DEEP !== undefined) {
    it.each(deepLeaseBounds)("within $name", { timeout: 7_200_000 }, (bound) => {
      holds(bound);
    });
  }

  it("with model rules that still match the session expirer's source", () => {
    const sources = ["sessionExpirer.ts", "sessionTracker.ts"].map((name) =>
      join(root, "packages/kv/src/server/tasks", name),
    );
    const text = sources.map((path) => readFileSync(path, "utf8")).join("\n");
    expect(mirrored.filter((lines) => text.split(lines).length !== 2)).toEqual([]);
  });
});

const early = /^an expiry ends no session/;
const both = /^two clients pass/;

const leftOut: readonly { rule: BrokenRule; within: number; finds: RegExp }[] = [
  { rule: "confirmed while it expires", within: 0, finds: early },
  { rule: "renewed outside the log", within: 0, finds: early },
  { rule: "answered when appended", within: 0, finds: early },
  { rule: "expired despite a pending keep-alive", within: 0, finds: early },
  { rule: "no quorum check", within: 0, finds: /^a session that has ended is not renewed/ },
  { rule: "counted from the election", within: 0, finds: early },
  { rule: "used before it is claimed", within: 3, finds: both },
  { rule: "inherits from a later renewal", within: 7, finds: both },
  { rule: "used after its release", within: 3, finds: both },
];

const injectedBugs: readonly (Patch & { name: string; within: number; finds: RegExp })[] = [
  {
    name: "a renewal does not reset the recorded idle time",
    file: "packages/kv/src/machine/sessions.ts",
    find: "    session.idleMs = 0;\n",
    replace: "",
    within: 0,
    finds: early,
  },
  {
    name: "a new leader counts idle time from before its term",
    file: "packages/kv/src/server/tasks/sessionTracker.ts",
    find: "return Math.max(this.sinceMs ?? Number.POSITIVE_INFINITY, this.lastSeenMs.get(session) ?? 0);",
    replace: "return Math.max(0, this.lastSeenMs.get(session) ?? 0);",
    within: 0,
    finds: early,
  },
  {
    name: "a holder uses the full TTL, without drift and margin",
    file: "packages/client/src/session/deadline.ts",
    find: "ttlMs * (1 - clockDrift) - marginOfTtlMs",
    replace: "ttlMs",
    within: 0,
    finds: early,
  },
  {
    name: "a deadline counts from the arrival of the response",
    file: "packages/client/src/lease/lease.ts",
    find: "const deadlineMs = sentMs + this.params.allowanceMs;",
    replace: "const deadlineMs = nowMs + this.params.allowanceMs;",
    within: 0,
    finds: both,
  },
  {
    name: "an early checkpoint records more idle time than the leader observed",
    file: "packages/kv/src/server/tasks/sessionTracker.ts",
    find: "Math.floor(nowMs - this.idleSinceMs(session))",
    replace: "Math.max(400, nowMs - this.idleSinceMs(session))",
    within: 5,
    finds: early,
  },
  {
    name: "a timer records less time than it has left",
    file: "packages/kv/src/server/tasks/leaseTimers.ts",
    find: "remainingMs: Math.ceil(dueMs - nowMs)",
    replace: "remainingMs: Math.ceil((dueMs - nowMs) / 2)",
    within: 6,
    finds: both,
  },
  {
    name: "a revocation completes immediately",
    file: "packages/kv/src/server/tasks/leaseTimers.ts",
    find: "dueMs: this.#ports.lastSeenMs(grant.session) + ttlMs",
    replace: "dueMs: nowMs + 0 * ttlMs",
    within: 2,
    finds: both,
  },
  {
    name: "a grant is passed on though it was claimed",
    file: "packages/kv/src/machine/leases.ts",
    find: 'if (what === "passOn" && !grant.claimed)',
    replace: 'if (what === "passOn")',
    within: 3,
    finds: both,
  },
];

function expectViolation(subject: Subject, within: number, finds: RegExp, rule?: BrokenRule): void {
  const { violation } = exploreLeases(subject, quickLeaseBounds[within]!, rule);
  expect(violation?.description).toMatch(finds);
  expect(violation?.trace.length).toBeGreaterThan(0);
}

describe("the explorer detects a missing rule", () => {
  it.each(leftOut)("$rule", { timeout: 120_000 }, ({ rule, within, finds }) => {
    expectViolation(product, within, finds, rule);
  });

  it.each(injectedBugs)("$name", { timeout: 120_000 }, async (patch) => {
    expect(occurrences(patch)).toBe(1);
    const loaded = await loadSources(patch);
    try {
      const [machine, ...parts] = await Promise.all(
        [
          "packages/kv/src/machine/index.ts",
          "packages/kv/src/server/tasks/sessionTracker.ts",
          "packages/kv/src/server/tasks/leaseTimers.ts",
          "packages/client/src/lease/lease.ts",
          "packages/client/src/session/deadline.ts",
        ].map((file) => loaded.load(file)),
      );
      const [tracker, leaseTimers, heldLease, leaseDeadline] = parts as object[];
      const subject = {
        machine,
        server: { ...tracker, ...leaseTimers },
        client: { ...heldLease, ...leaseDeadline },
      } as Subject;
      expect(loaded.wasApplied).toBe(true);
      expectViolation(subject, patch.within, patch.finds);
    } finally {
      await loaded.close();
    }
  });
});
