/**
 * Every worker writes unique values and watches the writes of all workers. A watch must deliver every write after its
 * start revision once and in order. A watch is allowed to end with an error. If the cluster is restored, the watch must
 * end with an error.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { KeyValueStore, Watch } from "quorate";
import {
  eventsOf,
  groupBy,
  illegalStep,
  isOk,
  type Operation,
  observationsOf,
  operationsOf,
  requireFinalRead,
  resultOf,
  step,
  type Violation,
} from "../checkers/operations.ts";
import type { History } from "../history.ts";
import { uniqueValues, type Worker, type WorkerContext, type Workload } from "../workload.ts";

/**
 * An event or a progress notification. A notification has no `value`, and means that every change up to `revision` has
 * been delivered.
 */
export interface Delivery {
  readonly revision: number;
  readonly value?: number | null;
}

/** The operations that a database must provide to run this workload. */
export interface Watches {
  /** Returns the revision of the write. */
  write(key: string, value: number): Promise<number>;
  modRevisions(prefix: string): Promise<number[]>;
  /** Watches the changes after the current revision. If the watch ends, `deliveries` throws an error with a `code`. */
  watch(prefix: string): Promise<{ revision: number; deliveries: AsyncIterable<Delivery> }>;
}

type Change = Operation<{ readonly value: number; readonly revision: number }>;
/** The start of a watch, or the revision that a watch must have reached at the end of the run. */
type Position = Operation<{ readonly watch: number; readonly revision: number }>;

const prefix = "watch/";
const catchUpTimeoutMs = 10_000;
/** The errors with which a watch may end under the faults of a run. */
const expectedErrors = ["CLUSTER_CHANGED", "COMPACTED", "OVERFLOW", "OVERLOADED", "CLOSED"];

function openWorker(watches: Watches, context: WorkerContext<unknown>): Worker {
  const unique = uniqueValues(context.worker);
  let current: { watch: number; revision: number } | undefined;

  async function consume(deliveries: AsyncIterable<Delivery>, watch: number): Promise<void> {
    let error = "no error";
    try {
      for await (const { revision, value } of deliveries) {
        if (value === undefined) {
          context.observe("progress", { watch, revision, delivered: current!.revision });
        } else {
          current = { watch, revision };
          context.observe("event", { ...current, value });
        }
      }
    } catch (cause) {
      error = (cause as { code?: string }).code ?? String(cause);
    }
    current = undefined;
    context.observe("watch-ended", { watch, error });
  }

  async function start(): Promise<Position["value"]> {
    const { revision, deliveries } = await watches.watch(prefix);
    current = { watch: unique(), revision };
    void consume(deliveries, current.watch);
    return current;
  }

  /** Waits for the last write. If the watch does not deliver it in time, the checker reports the missing event. */
  async function catchUp(): Promise<Position["value"] | null> {
    const revision = Math.max(0, ...(await watches.modRevisions(prefix)));
    const deadline = context.now() + catchUpTimeoutMs;
    while (current !== undefined && current.revision < revision && context.now() < deadline) await sleep(20);
    return current === undefined ? null : { watch: current.watch, revision };
  }

  return {
    next: () =>
      current === undefined ? { f: "watch", value: null } : { f: "write", value: { value: unique() } },
    async invoke(invocation) {
      if (invocation.f === "watch") return { type: "ok", value: await start() };
      if (invocation.f === "final-read") return { type: "ok", value: await catchUp() };
      const { value } = invocation.value as Change["value"];
      const revision = await watches.write(prefix + context.random.below(5), value);
      return { type: "ok", value: { value, revision } };
    },
    final: () => [{ f: "final-read", value: null }],
  };
}

/** Checks that writers and watches agree on one revision for each value, and on one value for each revision. */
function* disagreements(writes: readonly Change[], changes: readonly Change[]): Iterable<Violation> {
  const possible = new Set(writes.filter(({ type }) => type !== "fail").map(({ value }) => value.value));
  for (const change of changes.filter(({ value }) => !possible.has(value.value))) {
    const message = `A watch delivered ${change.value.value}, but that write failed or was never invoked.`;
    yield { message, steps: [illegalStep(change, "No such write took effect.")] };
  }
  for (const [same, other] of [
    ["value", "revision"],
    ["revision", "value"],
  ] as const) {
    for (const [key, [first, ...rest]] of groupBy(changes, ({ value }) => value[same])) {
      const second = rest.find(({ value }) => value[other] !== first!.value[other]);
      if (second === undefined) continue;
      yield {
        message: `The ${same} ${key} was reported with two different ${other}s.`,
        steps: [step(first!, "One report."), illegalStep(second, `Has a different ${other}.`)],
      };
    }
  }
}

/** Compares the events of one watch with `log`, which has every known change in revision order. */
function* gaps(
  start: Position,
  events: readonly Change[],
  log: readonly Change[],
  final: Position | undefined,
): Iterable<Violation> {
  const expected = log.filter(({ value }) => value.revision > start.value.revision);
  const earlier = expected.find(({ end }) => end < start.start);
  if (earlier !== undefined) {
    const steps = [
      step(earlier, "Completed before the watch."),
      illegalStep(start, "Has an older revision."),
    ];
    yield { message: `A watch started at the stale revision ${start.value.revision}.`, steps };
  }
  const skipped = (change: Change, by: Operation): Violation => ({
    message: `A watch did not deliver revision ${change.value.revision}.`,
    steps: [step(change, "The watch must deliver this change."), illegalStep(by, "The change is missing.")],
  });
  for (const [index, event] of events.entries()) {
    const previous = events[index - 1] ?? start;
    const next = expected[index];
    if (event.value.revision <= previous.value.revision) {
      yield {
        message: `A watch delivered revision ${event.value.revision} after revision ${previous.value.revision}.`,
        steps: [
          step(previous, "The position of the watch."),
          illegalStep(event, "Repeated or out of order."),
        ],
      };
    } else if (next !== undefined && next.value.revision < event.value.revision) yield skipped(next, event);
  }
  const pending = expected[events.length];
  if (pending && final && pending.value.revision <= final.value.revision) yield skipped(pending, final);
}

/** `delivered` is the revision of the watch's last event before the notification, or of its start. */
function* earlyProgress(history: History, log: readonly Change[]): Iterable<Violation> {
  const notifications = observationsOf<{ revision: number; delivered: number }>(history, "progress");
  let index = 0;
  for (const { client, value } of notifications.sort((a, b) => a.value.delivered - b.value.delivered)) {
    while ((log[index]?.value.revision ?? Infinity) <= value.delivered) index += 1;
    const next = log[index];
    if (next === undefined || next.value.revision > value.revision) continue;
    yield {
      message: `A watch of ${client} reported progress to revision ${value.revision} ahead of revision ${next.value.revision}.`,
      steps: [illegalStep(next, "Not delivered before the progress notification.")],
    };
  }
}

function* violations(history: History): Iterable<Violation> {
  const writes: Change[] = operationsOf(history, "write");
  const events = observationsOf<Change["value"] & Position["value"]>(history, "event").map((event) => ({
    ...event,
    actor: event.client,
    type: "ok" as const,
    start: event.time,
    end: event.time,
  }));
  const changes = [...writes.filter(isOk), ...events];
  yield* disagreements(writes, changes);
  const log = [...groupBy(changes, ({ value }) => value.revision)]
    .sort(([a], [b]) => a - b)
    .map(([, [first]]) => first!);
  yield* earlyProgress(history, log);
  const invokedAt = new Map(writes.map(({ value, start }) => [value.value, start]));
  const finals = operationsOf<Position["value"]>(history, "final-read").filter(({ value }) => value !== null);
  const restores = eventsOf(history, "restore");
  for (const start of operationsOf<Position["value"]>(history, "watch").filter(isOk)) {
    const belongs = ({ value }: Position): boolean => value.watch === start.value.watch;
    const delivered = events.filter(belongs);
    const restoredAt = restores.find(({ time }) => time > start.end)?.time ?? Infinity;
    for (const event of delivered.filter(({ value }) => (invokedAt.get(value.value) ?? 0) > restoredAt)) {
      const steps = [step(start, "Started on the old cluster."), illegalStep(event, "From the new cluster.")];
      yield { message: "A watch continued across a restore without an error.", steps };
    }
    yield* gaps(start, delivered, log, finals.find(belongs));
  }
  for (const { client, value } of observationsOf<{ error: string }>(history, "watch-ended")) {
    if (!expectedErrors.includes(value.error)) {
      yield { message: `A watch of ${client} ended with ${value.error}.` };
    }
  }
}

/** Creates the workload for any database. */
export function watchWorkload<Client>(watchesOf: (client: Client) => Watches): Workload<Client> {
  return {
    description: "watches that must deliver every write once and in order",
    required: ["write"],
    toleratesRollback: true,
    open: (context) => openWorker(watchesOf(context.client), context),
    check(history) {
      const checker = "order and completeness";
      const count = observationsOf(history, "event").length;
      if (count === 0) return [{ checker, valid: "unknown", summary: "No watch delivered an event." }];
      const notifications = observationsOf(history, "progress").length;
      if (notifications === 0 && eventsOf(history, "run")[0]?.database === "quorate-etcd") {
        return [{ checker, valid: "unknown", summary: "No watch reported progress." }];
      }
      const progress = notifications === 0 ? "" : ` and ${notifications} progress notifications`;
      const summary = `${count} events${progress} arrived in order and without gaps.`;
      return [requireFinalRead(history, resultOf(checker, violations(history), summary))];
    },
  };
}

async function* deliveriesOf(kv: KeyValueStore, stream: Watch): AsyncIterable<Delivery> {
  for await (const event of stream) {
    yield { revision: event.revision, value: event.kind === "put" ? (event.entry.value as number) : null };
  }
  // Only a closed client may end a watch without an error. This call then throws `CLOSED`.
  await kv.watch({ prefix }).return();
}

export const watch: Workload = watchWorkload(({ kv }) => ({
  write: async (key, value) => (await kv.put(key, value)).revision,
  modRevisions: async (prefix) => (await kv.list({ prefix })).entries.map((entry) => entry.modRevision),
  async watch(prefix) {
    const stream = kv.watch({ prefix });
    const { revision } = await stream.started().catch(async (error: unknown) => {
      await stream.return();
      throw error;
    });
    return { revision, deliveries: deliveriesOf(kv, stream) };
  },
}));
