/**
 * Model-checks mutual exclusion with two clients, a leader and a deposed leader. Also checks that the
 * explorer finds a violation if any safety rule is removed.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { loadSources } from "../mutants/loadMutated.ts";
import { type Patch, root } from "../mutants/sources.ts";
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

  if (process.env.QUORATE_TEST_DEEP !== undefined) {
    it.each(deepLeaseBounds)("within $name", { timeout: 7_200_000 }, (bound) => {
      holds(bound);
    });
  }
});

const early = /^an expiry ends no session/;
const both = /^two clients pass/;
const notRenewed = /^a session that has ended is not renewed/;

const leftOut: readonly { rule: BrokenRule; within: number; finds: RegExp }[] = [
  { rule: "used before it is claimed", within: 3, finds: both },
  { rule: "inherits from a later renewal", within: 7, finds: both },
];

interface InjectedBug extends Patch {
  readonly name: string;
  /** A second edit in the same file, for a rule that the product enforces twice. */
  readonly also?: Omit<Patch, "file">;
  readonly within: number;
  readonly finds: RegExp;
}

const inTracker = { file: subjectFiles.rules, within: 0, finds: early };

const injectedBugs: readonly InjectedBug[] = [
  {
    ...inTracker,
    name: "a keep-alive is confirmed while an expiry of its session is in flight",
    find: 'if (tracker.expiring.has(session)) return "notNow";',
    replace: 'if (tracker.expiring.has(session)) return "alive";',
  },
  {
    ...inTracker,
    name: "a batch confirms a keep-alive while an expiry of its session is in flight",
    find: "found.idleMs > 0 || tracker.expiring.has(session) ||",
    replace: "found.idleMs > 0 ||",
  },
  {
    ...inTracker,
    name: "a session with recorded idle time is renewed outside the log",
    find: "found.idleMs > 0 || ",
    replace: "",
  },
  {
    ...inTracker,
    name: "a session with a progress record in flight is renewed outside the log",
    find: " || tracker.recording.has(session)) return false;",
    replace: ") return false;",
  },
  {
    ...inTracker,
    name: "a logged renewal is confirmed when it is only appended",
    find: 'outcomes.some((outcome) => outcome !== "applied")',
    replace: 'outcomes.includes("none")',
  },
  {
    ...inTracker,
    name: "a logged renewal is confirmed although its proposal was refused",
    find: 'outcomes.some((outcome) => outcome !== "applied")',
    replace: 'outcomes.includes("unknown")',
  },
  {
    ...inTracker,
    name: "an expiry or progress record with an unknown outcome counts as failed",
    find: '  if (outcome === "unknown") return;\n',
    replace: "",
  },
  {
    ...inTracker,
    name: "an expiry ignores a pending keep-alive, and a session that survives it is forgotten",
    find: " || hasPendingKeepAlive(tracker, session)",
    replace: "",
    also: { find: "else touch(tracker, session, nowMs);", replace: "else forget(tracker, session);" },
  },
  {
    ...inTracker,
    name: "a keep-alive is confirmed without a quorum check",
    find: 'if (point === undefined) return "notNow";\n  if (!isConfirmedBy(tracker, point)) return "notLeader";',
    replace: "",
    finds: notRenewed,
  },
  {
    ...inTracker,
    name: "a new leader counts from its election, before it has applied all earlier entries",
    find: "  if (!isConfirmedBy(tracker, point)) return false;\n",
    replace: "",
  },
  {
    name: "a lease is usable after its release is sent",
    file: subjectFiles.lease,
    find: '      this.#finish("released", "released");\n      this.#releasing',
    replace: "      this.#releasing",
    within: 3,
    finds: both,
  },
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
    find: "return Math.max(tracker.sinceMs ?? Number.POSITIVE_INFINITY, tracker.lastSeenMs.get(session) ?? 0);",
    replace: "return Math.max(0, tracker.lastSeenMs.get(session) ?? 0);",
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
    name: "an early record has more idle time than the leader observed",
    file: "packages/kv/src/server/tasks/sessionTracker.ts",
    find: "Math.floor(nowMs - idleSinceMs(tracker, session))",
    replace: "Math.max(400, nowMs - idleSinceMs(tracker, session))",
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

function wholeFilePatch(bug: InjectedBug): Patch {
  const source = readFileSync(join(root, bug.file), "utf8");
  let mutated = source;
  for (const { find, replace } of bug.also === undefined ? [bug] : [bug, bug.also]) {
    expect(mutated.split(find).length - 1, find).toBe(1);
    mutated = mutated.replace(find, () => replace);
  }
  return { file: bug.file, find: source, replace: mutated };
}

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
    const loaded = await loadSources(wholeFilePatch(bug));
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
