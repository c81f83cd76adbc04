/**
 * Each worker is a replica of a schedule that runs every second and makes up for missed runs. A run has two steps, and
 * saves a checkpoint after each step.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { RunRecord, ScheduleRun } from "quorate";
import { leaseTtlMs } from "../checkers/leases.ts";
import {
  groupBy,
  isOk,
  observationsOf,
  operationsOf,
  requireFinalRead,
  resultOf,
  type Violation,
} from "../checkers/operations.ts";
import type { History } from "../history.ts";
import type { Worker, WorkerContext, Workload } from "../workload.ts";

type Result = Pick<RunRecord, "id" | "status" | "term" | "crashes">;

interface Progress {
  readonly id: string;
  readonly term: number;
  readonly cluster: string;
  readonly step: number;
}

const name = "schedule";
const idPrefix = `${name}@`;
const steps = 2;
const historyLimit = 10_000;
const timeoutMs = 3_000;

function open(context: WorkerContext): Worker {
  let heldTerm = 0;
  async function job(run: ScheduleRun): Promise<void> {
    const { id, term, lease } = run;
    if (heldTerm !== term) lease.signal.addEventListener("abort", () => context.setHolding(false));
    heldTerm = term;
    let step = Number((await run.lastCheckpoint()) ?? 0);
    run.check();
    context.observe("run-started", { id, term, cluster: lease.clusterId, step });
    while (step < steps) {
      await run.checkpoint(++step);
      context.observe("step-saved", { id, term, cluster: lease.clusterId, step });
      if (step === steps) break;
      // A nemesis can kill or pause this process here, between the two steps.
      context.setHolding(true);
      await sleep(30);
    }
  }
  const options = { missed: "all", ttlMs: leaseTtlMs, historyLimit } as const;
  const replica = context.client.schedule(name, "* * * * * *", job, options);
  let lastSeenMs = 0;
  async function hasPassed(timeMs: number): Promise<boolean> {
    for (const endMs = context.now() + timeoutMs; context.now() < endMs; await sleep(200)) {
      lastSeenMs = (await replica.history({ limit: 1, timeoutMs }))[0]?.scheduledMs ?? 0;
      if (lastSeenMs > timeMs) return true;
    }
    return false;
  }
  return {
    next: () => ({ f: "await-run", value: lastSeenMs }),
    async invoke({ f, value }) {
      if (!(await hasPassed(value as number))) return { type: "fail", error: "no later run" };
      if (f === "await-run") return { type: "ok" };
      await replica.close();
      const records = (await replica.history({ limit: historyLimit, timeoutMs })).toReversed();
      return {
        type: "ok",
        value: records.map(({ id, status, term, crashes }) => ({ id, status, term, crashes })),
      };
    },
    // The final read succeeds only after the schedule has caught up.
    final: () => [{ f: "final-read", value: Date.now() }],
  };
}

function* violationsOf(history: History, results: readonly Result[]): Generator<Violation> {
  const byRun = (f: string) =>
    groupBy(
      observationsOf<Progress>(history, f).map(({ value }) => value),
      ({ id }) => id,
    );
  const started = byRun("run-started");
  const saved = byRun("step-saved");
  const [firstId] = results.length < historyLimit ? [...started.keys()].sort() : [];
  const firstMs = Date.parse((firstId ?? results[0]?.id ?? "").slice(idPrefix.length));
  for (const [at, result] of results.entries()) {
    const expected = idPrefix + new Date(firstMs + at * 1_000).toISOString();
    const problem = problemOf(result, started.get(result.id) ?? [], saved.get(result.id) ?? []);
    if (result.id < expected) yield { message: `Run ${result.id} was recorded twice or out of order.` };
    if (result.id > expected) yield { message: `Run ${expected} is missing from the history.` };
    if (problem !== undefined) yield { message: `Run ${result.id} ${problem}.` };
  }
}

function problemOf(
  { status, term }: Result,
  starts: readonly Progress[],
  saves: readonly Progress[],
): string | undefined {
  if (status !== "completed") return `has the status ${status}`;
  if (![...starts, ...saves].some((one) => one.term === term && one.step === steps)) {
    return `was recorded in term ${term}, in which it did not finish`;
  }
  if (starts.some((start) => start.term > term)) {
    return `started again after it was completed in term ${term}`;
  }
  // A restore loses the checkpoints of the old cluster.
  const isBehind = (start: Progress): boolean =>
    saves.some((save) => save.cluster === start.cluster && save.term < start.term && save.step > start.step);
  return starts.some(isBehind) ? "did not resume from its last checkpoint" : undefined;
}

export const schedule: Workload = {
  description: "a once-a-second job that resumes from checkpoints",
  required: ["await-run"],
  toleratesRollback: true,
  open,
  check(history) {
    const reads = operationsOf<readonly Result[]>(history, "final-read")
      .filter(isOk)
      .map(({ value }) => value);
    const last = reads.at(-1) ?? [];
    const resumed = last.filter(({ crashes }) => crashes > 0).length;
    const summary = `${last.length} consecutive occurrences were each completed once, ${resumed} of them after a crash.`;
    const violations = reads.flatMap((results) => [...violationsOf(history, results)]);
    return [requireFinalRead(history, resultOf("occurrences", violations, summary))];
  },
};
