/** Three scenarios in which the nightly billing run goes wrong, and one in which it succeeds. */

import { type ScenarioRun, schedulerNames } from "./scenarioRun.ts";
import type { BillingRules, SchedulerMessage } from "./scheduler.ts";
import { ofKind, type SchedulerChild } from "./schedulerChild.ts";
import type { PaymentProvider, Totals } from "./services.ts";
import type { TimelineEvent } from "./timeline.ts";

export interface Outcome {
  readonly customers: number;
  readonly totals: Totals;
  readonly payments: ReturnType<PaymentProvider["payments"]>;
  readonly events: readonly TimelineEvent[];
}

export interface Scenario {
  readonly title: string;
  readonly rules: BillingRules;
  /** Whether to print the lease timeline. */
  readonly showTimeline: boolean;
  run(scenarioRun: ScenarioRun, customers: number): Promise<void>;
  /** Summarizes the result. */
  readonly summary: (outcome: Outcome) => string;
  /** Returns the differences from the expected result. */
  mismatches(outcome: Outcome): string[];
}

/** The demo freezes the leading scheduler with SIGSTOP while it bills this customer. */
const frozenAt = 5;

export const scenarios: readonly Scenario[] = [
  {
    title: "No coordination: all three replicas run the job",
    rules: { period: "2026-11/uncoordinated", coordination: "none", fenced: false },
    showTimeline: false,
    async run(scenarioRun, customers) {
      const children = await scenarioRun.start(schedulerNames);
      for (const child of children) child.midnight();
      scenarioRun.log(`It is midnight, and ${schedulerNames.join(", ")} bill ${customers} customers each`);
      await Promise.all(children.map((child) => child.next("finish billing", ofKind("finished"))));
    },
    summary: ({ totals }) => `Every customer is charged ${totals.charges / totals.charged} times.`,
    mismatches: ({ totals, customers, payments }) => [
      ...mismatchOf("charges", totals.charges, 3 * customers),
      ...mismatchOf("customers charged more than once", totals.chargedTwice, customers),
      ...mismatchOf("payments", payments.taken, 3 * customers),
    ],
  },
  {
    title: "Single instance: the only scheduler crashes before midnight",
    rules: { period: "2026-11/pinned", coordination: "none", fenced: false },
    showTimeline: false,
    async run(scenarioRun) {
      const [only] = (await scenarioRun.start(["A"])) as [SchedulerChild];
      await only.end();
      scenarioRun.log("It is midnight, but A has been killed (SIGKILL)");
    },
    summary: () => "No customer is charged, and the missed run goes unnoticed.",
    mismatches: ({ totals, payments }) => [
      ...mismatchOf("charges", totals.charges, 0),
      ...mismatchOf("payments", payments.taken, 0),
    ],
  },
  {
    title: "Lease without fencing: the database ignores the term",
    rules: { period: "2026-11/unfenced", coordination: "lease", fenced: false },
    showTimeline: true,
    run: runTakeover,
    summary: ({ totals, payments, customers }) =>
      `${totals.chargedTwice} customer is charged twice and has paid twice: ${payments.taken} payments from ${customers} customers.`,
    mismatches: ({ totals, customers, payments, events }) => [
      ...mismatchOf("charges", totals.charges, customers + 1),
      ...mismatchOf("customers charged more than once", totals.chargedTwice, 1),
      ...mismatchOf("payments", payments.taken, customers + 1),
      ...mismatchOf("refused writes", countOf(events, "refused"), 0),
    ],
  },
  {
    title: "Lease with fencing: the database checks the term",
    rules: { period: "2026-11", coordination: "lease", fenced: true },
    showTimeline: true,
    run: runTakeover,
    summary: ({ totals, payments }) =>
      `Each of ${totals.charged} customers is charged once, by ${totals.writers.join(" and then ")}. ` +
      `The provider received ${payments.requested} requests and took ${payments.taken} payments.`,
    mismatches: ({ totals, customers, payments, events }) => [
      ...mismatchOf("charges", totals.charges, customers),
      ...mismatchOf("customers charged", totals.charged, customers),
      ...mismatchOf("customers charged more than once", totals.chargedTwice, 0),
      ...mismatchOf("payments", payments.taken, customers),
      ...mismatchOf("payment requests", payments.requested, customers + 1),
      ...mismatchOf("refused writes", countOf(events, "refused"), 1),
      ...mismatchOf("the schedulers that wrote", totals.writers.length, 2),
      ...(totals.termsRise ? [] : ["a write with a stale term was accepted"]),
    ],
  },
];

/**
 * Scheduler A freezes between its lease check and its write. The lease expires, and scheduler B takes over. Then A
 * resumes and writes.
 */
async function runTakeover(scenarioRun: ScenarioRun, customers: number): Promise<void> {
  const [a, b, c] = (await scenarioRun.start(schedulerNames)) as [
    SchedulerChild,
    SchedulerChild,
    SchedulerChild,
  ];
  a.midnight();
  await a.next("become leader", ofKind("leads"));
  // B normally starts to wait for the lease before C, but the scenario works in either order.
  b.midnight();
  await a.next("start invoice 3", ofKind("invoicing", 3));
  c.midnight();
  await a.next(`start invoice ${frozenAt}`, ofKind("invoicing", frozenAt));
  a.freeze();
  scenarioRun.record("A", { kind: "frozen" });
  scenarioRun.log(`A checks its lease, starts the invoice for customer ${frozenAt}, and freezes (SIGSTOP)`);
  const finished = ended(b, c, customers);
  // Prevent an unhandled rejection if another step fails before `finished` is awaited below.
  finished.catch(() => {});
  const next = await Promise.any(
    [b, c].map((child) => child.next("take over", ofKind("invoicing", frozenAt + 2))),
  );
  const lost = a.next("detect the lost lease", ofKind("lost"));
  lost.catch(() => {});
  a.wake();
  scenarioRun.record("A", { kind: "woken" });
  scenarioRun.log(
    `A resumes (SIGCONT) and sends its pending charge while customer ${next.customer} is being billed`,
  );
  await lost;
  await finished;
}

/** Resolves when the new leader has billed the last customer. */
function ended(b: SchedulerChild, c: SchedulerChild, customers: number): Promise<SchedulerMessage> {
  return Promise.any(
    [b, c].map(async (child) => {
      await child.next("start the last invoice", ofKind("invoicing", customers));
      return child.next("finish billing", ofKind("finished"));
    }),
  );
}

function countOf(events: readonly TimelineEvent[], kind: TimelineEvent["kind"]): number {
  return events.filter((event) => event.kind === kind).length;
}

function mismatchOf(what: string, found: number | string, expected: number | string): string[] {
  return found === expected ? [] : [`${what}: expected ${expected}, got ${found}`];
}
