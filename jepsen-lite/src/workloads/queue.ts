/** Sends unique messages to one queue. Receivers acknowledge most deliveries, and return or abandon the others. */
import type { Queue, QueueMessage } from "quorate";
import {
  eventsOf,
  groupBy,
  illegalStep,
  isOk,
  type Operation,
  operationsOf,
  requireFinalRead,
  resultOf,
  step,
  type Violation,
} from "../checkers/operations.ts";
import type { FaultEvent } from "../history.ts";
import { uniqueValues, type Workload } from "../workload.ts";

/**
 * An operation on a message. A send sets only `body`. A receiver holds the message until `untilMs`, unless it sends an
 * ack or a nack earlier.
 */
type Delivery = Operation<{
  readonly body: number;
  readonly term: number;
  readonly attempt: number;
  readonly untilMs: number;
}>;

const maxAttempts = 3;
const options = { visibilityTimeoutMs: 1_500, maxAttempts };

/**
 * Returns all messages left in the queue. The states are read in the order in which messages pass through them, so a
 * message that changes state in between is not missed.
 */
async function remaining(queue: Queue<number>): Promise<number[]> {
  const bodies: number[] = [];
  for (const state of ["inFlight", "delayed", "ready", "dead"] as const)
    bodies.push(...(await queue.peek(state, { limit: 10_000 })).map(({ body }) => body));
  return bodies;
}

/** Checks all operations on one message. */
function* violationsOf(
  body: number,
  operations: readonly Delivery[],
  isStored: boolean | undefined,
  clockFaults: readonly FaultEvent[],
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
  if (all("send").length === 0 && (isStored || deliveries.length > 0))
    yield violation("exists, but was never sent");
  if (all("send").some(isOk) && acks.length === 0 && isStored === false) yield violation("was lost");
  if (acks.some(isOk) && isStored) yield violation("was acknowledged, but is still stored");
  for (const [at, next] of deliveries.entries()) {
    if (next.value.attempt > maxAttempts) yield violation("was delivered too often", next);
    const previous = deliveries[at - 1]?.value;
    if (previous === undefined) continue;
    const ends = operations.filter(({ f, value }) => f !== "receive" && value.term === previous.term);
    const ack = ends.find((end) => end.f === "ack" && isOk(end));
    if (ack !== undefined) yield violation("was acknowledged, but has a later delivery", ack);
    if (next.value.attempt <= previous.attempt || next.value.term === previous.term)
      yield violation("was delivered twice with the same attempt or term", next);
    // A fast clock can shorten only a visibility timeout that overlaps the fault.
    const isExempt = clockFaults.some(
      ({ time, endTime }) => time <= next.end && endTime >= next.end - options.visibilityTimeoutMs,
    );
    if (!isExempt && next.end < Math.min(previous.untilMs, ...ends.map(({ start }) => start)))
      yield violation("had two receivers at once", next);
  }
}

export const queue: Workload = {
  description: "messages that must have one receiver at a time and must not be lost",
  required: ["send", "receive", "ack"],
  open({ client, worker, random, now }) {
    const jobs = client.queue<number>("queue", options);
    const unique = uniqueValues(worker);
    const held = new Map<number, QueueMessage<number>>();
    /** The planned acks and nacks. Some are deliberately sent after the visibility timeout. */
    let planned: {
      readonly atMs: number;
      readonly f: string;
      readonly value: { body: number; term: number };
    }[] = [];
    return {
      next() {
        const due = planned.find(({ atMs }) => atMs <= now());
        planned = planned.filter((each) => each !== due);
        if (due !== undefined) return { f: due.f, value: due.value };
        return random.happens(0.4) ? { f: "send", value: { body: unique() } } : { f: "receive", value: null };
      },
      async invoke({ f, value }) {
        if (f === "final-read") return { type: "ok", value: await remaining(jobs) };
        if (f === "receive") {
          const message = await jobs.receive({ timeoutMs: 1_000 });
          const { body, term, attempt } = message;
          held.set(term, message);
          const atMs = now() + (random.happens(0.15) ? 2 * options.visibilityTimeoutMs : 0);
          planned.push({ atMs, f: random.happens(0.8) ? "ack" : "nack", value: { body, term } });
          const [nowMs, leftMs] = [now(), message.remainingMs()];
          return { type: "ok", value: { body, term, attempt, untilMs: leftMs > 0 ? nowMs + leftMs : 0 } };
        }
        const { body, term } = value as Delivery["value"];
        const message = held.get(term) as QueueMessage;
        held.delete(term);
        if (f === "send") await jobs.send(body);
        else await (f === "ack" ? message.ack() : message.nack({ delayMs: random.below(300) }));
        return { type: "ok" };
      },
      final: () => [{ f: "final-read", value: null }],
    };
  },
  check(history) {
    const operations: Delivery[] = operationsOf(history, "send", "receive", "ack", "nack");
    const messages = groupBy(
      operations.filter(({ value }) => value !== null),
      ({ value }) => value.body,
    );
    const read = operationsOf<number[]>(history, "final-read").findLast(isOk);
    const stored = read && new Set(read.value);
    const clockFaults = eventsOf(history, "fault").filter((fault) => fault.exceedsClockBound);
    const bodies = new Set([...messages.keys(), ...(stored ?? [])]);
    const violations = [...bodies].flatMap((body) => [
      ...violationsOf(body, messages.get(body) ?? [], stored?.has(body), clockFaults),
    ]);
    const acked = operations.filter((each) => each.f === "ack" && isOk(each)).length;
    const summary = `${acked} messages were acknowledged once, and ${stored?.size} are still stored.`;
    return [requireFinalRead(history, resultOf("exclusive delivery without loss", violations, summary))];
  },
};
