/**
 * Sends unique messages to one queue, some with ordering keys. Messages are received singly, in batches and by
 * `process`. Receivers acknowledge most deliveries, and return or abandon the others, or make them dead letters,
 * which are redriven later.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { fenceErrors } from "@quorate/sim-cluster/errors";
import { type Queue, type QueueMessage, QuorateError } from "quorate";
import {
  eventsOf,
  groupBy,
  illegalStep,
  isOk,
  killTimesOf,
  type Operation,
  observationsOf,
  operationsOf,
  requireFinalRead,
  resultOf,
  step,
  type Violation,
} from "../checkers/operations.ts";
import type { FaultEvent, History } from "../history.ts";
import { uniqueValues, type Worker, type WorkerContext, type Workload } from "../workload.ts";

/**
 * An operation on a message. A send sets only `body` and `key`. A receiver holds the message until `untilMs`, unless it
 * ends the delivery earlier.
 */
type Delivery = Operation<{
  readonly body: number;
  readonly key?: string;
  readonly term: number;
  readonly attempt: number;
  readonly untilMs: number;
  /** For `count`: the attempts and crashes that the cluster had recorded after this delivery began. */
  readonly recorded?: number;
}>;

const endings = ["ack", "nack", "release", "dead-letter"];
const options = { visibilityTimeoutMs: 1_500 };

/**
 * Returns all messages left in the queue. The states are read in the order in which messages pass through them, so a
 * message that changes state in between is not missed.
 */
async function remaining(queue: Queue<number>): Promise<number[]> {
  const bodies: number[] = [];
  for (const state of ["inFlight", "delayed", "heldBack", "ready", "dead"] as const) {
    for (const { body } of await queue.peek(state)) bodies.push(body);
  }
  return bodies;
}

/** Returns the operations on single messages. The worker of `process` reports only what it is about to do. */
function deliveriesOf(history: History): Delivery[] {
  const batches = operationsOf<Delivery["value"][]>(history, "receive-many")
    .filter(isOk)
    .flatMap((batch) => batch.value.map((value) => ({ ...batch, f: "receive", value })));
  const handled = ["receive", "extend", "count", "redrive", ...endings].flatMap((f) =>
    observationsOf<Delivery["value"]>(history, f).map(({ workload, client, time, value }): Delivery => {
      const type = endings.includes(f) ? "info" : "ok";
      return { workload, client, actor: `${client}, handler`, f, type, start: time, end: time, value };
    }),
  );
  return [...operationsOf<Delivery["value"]>(history, "send", "receive", ...endings), ...batches, ...handled]
    .filter(({ value }) => value !== null)
    .sort((a, b) => a.start - b.start);
}

/** What can end a delivery before its deadline. */
interface Faults {
  readonly clocks: readonly FaultEvent[];
  killTimeOf(client: string): number;
}

/** Returns true if `next` arrived before the receiver of `held` lost it. `operations` are those of `held`'s message. */
function isEarly(next: Delivery, held: Delivery, operations: readonly Delivery[], faults: Faults): boolean {
  const own = operations.filter(({ value }) => value.term === held.value.term);
  const untilMs = Math.max(...own.map(({ value }) => value.untilMs ?? 0));
  const ends = own.filter(({ f }) => endings.includes(f)).map(({ start }) => start);
  // A fast clock can shorten only a visibility timeout that overlaps the fault.
  const isExempt = faults.clocks.some(
    ({ time, endTime }) => time <= next.end && endTime >= next.end - options.visibilityTimeoutMs,
  );
  return !isExempt && next.end < Math.min(untilMs, faults.killTimeOf(held.client), ...ends);
}

/** A message must wait until the messages that were sent before it with the same key are done, even dead letters. */
function* orderViolations(
  messages: ReadonlyMap<number, readonly Delivery[]>,
  faults: Faults,
): Generator<Violation> {
  const sends = [...messages.values()].flat().filter(({ f, value }) => f === "send" && value.key);
  const operations = ({ value }: Delivery): readonly Delivery[] => messages.get(value.body) ?? [];
  const deliveries = (send: Delivery): Delivery[] => operations(send).filter(({ f }) => f === "receive");
  for (const [key, sent] of groupBy(sends, ({ value }) => value.key)) {
    const received = sent.flatMap((send) => deliveries(send).map((delivery) => ({ send, delivery })));
    for (const { send, delivery } of received) {
      const isUnfinished = (other: Delivery): boolean =>
        !operations(other).some(({ f, start }) => f === "ack" && start <= delivery.end) ||
        deliveries(other).some((held) => isEarly(delivery, held, operations(other), faults));
      const earlier = sent.find((other) => isOk(other) && other.end < send.start && isUnfinished(other));
      if (earlier === undefined) continue;
      const message = `Message ${send.value.body} overtook message ${earlier.value.body} of key ${key}.`;
      const steps = [...operations(earlier), send].map((each) => step(each, ""));
      yield { message, steps: [...steps, illegalStep(delivery, message)] };
    }
  }
}

/** Checks all operations on one message. */
function* violationsOf(
  body: number,
  operations: readonly Delivery[],
  isStored: boolean | undefined,
  faults: Faults,
): Generator<Violation> {
  const all = (f: string): Delivery[] => operations.filter((each) => each.f === f && each.type !== "fail");
  const violation = (problem: string, culprit = operations.at(-1)): Violation => ({
    message: `Message ${body} ${problem}.`,
    steps: operations.map((each) =>
      each === culprit ? illegalStep(each, `The message ${problem}.`) : step(each, ""),
    ),
  });
  const deliveries = all("receive").sort((a, b) => a.value.term - b.value.term);
  const acks = all("ack");
  const keepsCounts = all("redrive").length === 0;
  if (all("send").length === 0 && (isStored || deliveries.length > 0)) {
    yield violation("exists, but was never sent");
  }
  if (all("send").some(isOk) && acks.length === 0 && isStored === false) yield violation("was lost");
  if (acks.some(isOk) && isStored) yield violation("was acknowledged, but is still stored");
  for (const [at, next] of deliveries.entries()) {
    const previous = deliveries[at - 1];
    if (previous === undefined) continue;
    const { term, attempt } = previous.value;
    const ack = acks.find((each) => each.value.term === term && isOk(each));
    if (ack !== undefined) yield violation("was acknowledged, but has a later delivery", ack);
    const hasFailed = all("nack").some((each) => each.value.term === term && isOk(each));
    if ((keepsCounts && next.value.attempt < attempt + Number(hasFailed)) || next.value.term === term) {
      yield violation("was delivered twice with the same attempt or term", next);
    }
    if (isEarly(next, previous, operations, faults)) yield violation("had two receivers at once", next);
  }
  const released = new Set(all("release").map(({ value }) => value.term));
  for (const count of keepsCounts ? all("count") : []) {
    const { term, recorded = 0 } = count.value;
    const { length } = deliveries.filter(({ value }) => value.term <= term && !released.has(value.term));
    if (recorded < length) {
      yield violation(`had ${length} deliveries, but ${recorded} attempts and crashes`, count);
    }
  }
}

function holdOf(message: QueueMessage<number>, now: () => number): Omit<Delivery["value"], "key"> {
  const { body, term, attempt } = message;
  const nowMs = now();
  const leftMs = message.remainingMs();
  return { body, term, attempt, untilMs: leftMs > 0 ? nowMs + leftMs : 0 };
}

/** A message does not show its crashes, so this reads them. A read that fails shows nothing. */
async function observeCount(
  jobs: Queue<number>,
  { id, body, term }: QueueMessage<number>,
  { observe }: WorkerContext,
): Promise<void> {
  const info = await jobs.get(id, { timeoutMs: 1_000 }).catch((error: unknown) => {
    if (!(error instanceof QuorateError)) throw error;
    observe("error", error.code);
  });
  if (info !== undefined) observe("count", { body, term, recorded: info.attempts + info.crashes });
}

/** Runs a worker for a moment. It ends with the operation, because a suspended workload must not write. */
async function runWorker(jobs: Queue<number>, context: WorkerContext): Promise<number> {
  const { random, now, observe } = context;
  let handled = 0;
  const handler = async (message: QueueMessage<number>): Promise<void> => {
    const { body, term, signal } = message;
    observe("receive", holdOf(message, now));
    void observeCount(jobs, message, context);
    // Some handlers outlast the visibility timeout, and some are interrupted.
    const workMs = random.happens(0.1) ? random.between(1_600, 2_400) : random.below(30);
    const isDone = await sleep(workMs, true, { signal }).catch(() => false);
    observe("extend", holdOf(message, now));
    const f = !isDone || signal.aborted ? "release" : random.happens(0.8) ? "ack" : "nack";
    observe(f, { body, term });
    handled += 1;
    if (f === "nack") throw new Error("A planned failure.");
  };
  let isStopping = false;
  // A worker that stops releases the message of a handler that has just thrown.
  const onError = (error: unknown, message: QueueMessage<number> | undefined): void => {
    if (error instanceof QuorateError) observe("error", error.code);
    if (isStopping && message !== undefined) observe("release", { body: message.body, term: message.term });
  };
  const worker = jobs.process(handler, { concurrency: 4, onError });
  await sleep(200);
  isStopping = true;
  await worker.close({ timeoutMs: 2_000 });
  await worker.closed;
  return handled;
}

/** A redrive resets the counts of a message, so the checker must know of each one that may have happened. */
async function redrive(jobs: Queue<number>, { observe }: WorkerContext): Promise<number> {
  let redriven = 0;
  for (const { id, body } of await jobs.peek("dead")) {
    observe("redrive", { body });
    redriven += await jobs.redrive({ id });
  }
  return redriven;
}

function open(context: WorkerContext): Worker {
  const { client, worker, random, now } = context;
  const jobs = client.queue<number>("queue", options);
  const unique = uniqueValues(worker);
  const held = new Map<string, QueueMessage<number>>();
  /** The planned ends of deliveries. Some are deliberately sent after the visibility timeout. */
  let planned: { atMs: number; f: string; value: { body: number; term: number } }[] = [];
  const hold = (message: QueueMessage<number>): ReturnType<typeof holdOf> => {
    const { body, term } = message;
    held.set(`${body}/${term}`, message);
    void observeCount(jobs, message, context);
    const atMs = now() + (random.happens(0.15) ? 2 * options.visibilityTimeoutMs : 0);
    planned.push({ atMs, f: random.happens(0.7) ? "ack" : random.pick(endings), value: { body, term } });
    return holdOf(message, now);
  };
  return {
    next() {
      const due = planned.find(({ atMs }) => atMs <= now());
      planned = planned.filter((each) => each !== due);
      if (due !== undefined) return { f: due.f, value: due.value };
      if (random.happens(0.35)) {
        return { f: random.pick(["receive", "receive-many", "process"]), value: null };
      }
      if (random.happens(0.1)) return { f: "redrive-all", value: null };
      const key = random.happens(0.4) ? { key: `key-${random.below(4)}` } : {};
      return { f: "send", value: { body: unique(), ...key } };
    },
    async invoke({ f, value }) {
      const timed = { timeoutMs: 1_000 };
      if (f === "final-read") return { type: "ok", value: await remaining(jobs) };
      if (f === "receive") return { type: "ok", value: hold(await jobs.receive(timed)) };
      if (f === "receive-many") return { type: "ok", value: (await jobs.receiveMany(4, timed)).map(hold) };
      if (f === "process") return { type: (await runWorker(jobs, context)) > 0 ? "ok" : "fail" };
      if (f === "redrive-all") return { type: (await redrive(jobs, context)) > 0 ? "ok" : "fail" };
      const { body, key, term } = value as Delivery["value"];
      const message = held.get(`${body}/${term}`) as QueueMessage;
      held.delete(`${body}/${term}`);
      if (f === "send") await jobs.send(body, key === undefined ? {} : { orderingKey: key });
      else if (f === "nack") await message.nack({ delayMs: random.below(300) });
      else if (f === "dead-letter") await message.fail("A planned dead letter.");
      else await (f === "ack" ? message.ack() : message.release());
      return { type: "ok" };
    },
    final: () => [{ f: "final-read", value: null }],
  };
}

export const queue: Workload = {
  description: "messages that must have one receiver at a time, keep the order of their key and not be lost",
  required: ["send", "receive", "receive-many", "process", "ack"],
  expectedErrors: fenceErrors,
  open,
  check(history) {
    const operations = deliveriesOf(history);
    const messages = groupBy(operations, ({ value }) => value.body);
    const read = operationsOf<number[]>(history, "final-read").findLast(isOk);
    const stored = read && new Set(read.value);
    const clocks = eventsOf(history, "fault").filter((fault) => fault.exceedsClockBound);
    const faults = { clocks, killTimeOf: killTimesOf(history) };
    const bodies = new Set([...messages.keys(), ...(stored ?? [])]);
    const violations = [...bodies].flatMap((body) => [
      ...violationsOf(body, messages.get(body) ?? [], stored?.has(body), faults),
    ]);
    violations.push(...orderViolations(messages, faults));
    const acked = operations.filter((each) => each.f === "ack" && isOk(each)).length;
    const summary = `${acked} messages were acknowledged once, and ${stored?.size} are still stored.`;
    return [requireFinalRead(history, resultOf("exclusive delivery without loss", violations, summary))];
  },
};
