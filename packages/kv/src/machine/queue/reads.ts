/** Read-only queries on queues. Their cost depends only on the size of the result. */
import {
  type ByteString,
  type MessageReport,
  type MessageSelector,
  type MessageState,
  maxPageBytes,
} from "@quorate/protocol";
import {
  byDueRevision,
  bytesOfMessage,
  findMessage,
  type Message,
  type QueueState,
} from "../state/queues.ts";
import type { StoreState } from "../state/store.ts";
import { markerOf, ownerOf } from "./deduplication.ts";

type Store = Pick<StoreState, "queues">;

/** Returns a page of the messages in `state`, oldest first, starting at the id `from`. */
export function peekMessages(
  { queues }: Store,
  query: {
    readonly name: ByteString;
    readonly state: MessageState;
    readonly from: number;
    readonly limit: number;
  },
): { readonly messages: readonly MessageReport[]; readonly more: boolean } {
  const messages: MessageReport[] = [];
  let bytes = 0;
  for (const message of queues.byName.get(query.name)?.messages[query.state].values(query.from) ?? []) {
    bytes += bytesOfMessage(message);
    if (messages.length >= query.limit || bytes > maxPageBytes) return { messages, more: true };
    messages.push(reportOf(message));
  }
  return { messages, more: false };
}

export function selectMessage(
  store: Pick<StoreState, "queues" | "pairs">,
  name: ByteString,
  selector: MessageSelector,
): Message | undefined {
  const id = selector.kind === "id" ? selector.id : ownerOf(markerOf(store, name, selector.id));
  return id === undefined ? undefined : findMessage(store, name, id);
}

export function reportOf(message: Message): MessageReport {
  const { id, value, format, attempts, crashes, reason, atMs, state, delivery } = message;
  const holder = delivery?.holder ?? "";
  return { id, value, format, attempts, crashes, reason, atMs, holder, state, ...keysOf(message) };
}

export function keysOf(message: Message): Pick<MessageReport, "orderingKey" | "deduplicationId"> {
  const { orderingKey, deduplication } = message;
  return {
    ...(orderingKey !== undefined && { orderingKey }),
    ...(deduplication !== undefined && { deduplicationId: deduplication.id }),
  };
}

/** Counts the messages that wait behind dead letters. It stops after `maxVisits` messages, and is then too low. */
export function countBehindDead(
  { queues }: Store,
  name: ByteString,
  maxVisits: number,
): { readonly count: number; readonly isExact: boolean } {
  const queue = queues.byName.get(name);
  let count = 0;
  let visits = 0;
  for (const letter of queue?.messages.dead.values() ?? []) {
    if (++visits > maxVisits) return { count, isExact: false };
    for (const message of letter.keepsPlace ? (queue?.keyed.keys(letter) ?? []) : []) {
      if (message.orderingKey !== letter.orderingKey) break;
      if (++visits > maxVisits) return { count, isExact: false };
      if (message.id !== letter.id) count += 1;
    }
  }
  return { count, isExact: true };
}

interface Receiver {
  readonly session: number;
  /** See `receiveMessages`. */
  readonly workers: readonly number[];
}

/** Bounds the search for a retry. Later groups wait until other workers have taken the earlier ones. */
const maxSkippedGroups = 32;

/** Messages get their last chance one at a time, so that a message that crashes its receiver ends no other. */
export function nextMessage({ queues }: Store, name: ByteString, receiver: Receiver): Message | undefined {
  const queue = queues.byName.get(name);
  if (queue === undefined || queue.isPaused) return undefined;
  const first = firstFor(queue, receiver);
  const last = queue.lastChanceInFlight === 0 ? queue.lastChance.minKey() : undefined;
  if (last === undefined || !mayReceive(receiver, last)) return first;
  return last.dueRevision < (first?.dueRevision ?? Infinity) ? last : first;
}

function firstFor({ available, firstRetries }: QueueState, receiver: Receiver): Message | undefined {
  const first = available.minKey();
  let retry = firstRetries.minKey();
  for (let skipped = 0; retry !== undefined && skipped < maxSkippedGroups; skipped += 1) {
    if (first !== undefined && byDueRevision(first, retry) < 0) break;
    if (mayReceive(receiver, retry)) return retry;
    retry = firstRetries.nextHigherKey(retry);
  }
  return first;
}

/** A retry goes to one of the workers with the lowest suspicion. */
function mayReceive({ session, workers }: Receiver, message: Message): boolean {
  const own = suspicionOf(session, message);
  return own === 0 || workers.every((worker) => suspicionOf(worker, message) >= own);
}

/**
 * Returns 2 for a worker that has failed the message, 1 for one that may be such a worker after a restart, and
 * otherwise 0. Only the age of a session can tell, because a restart may change every name of a process.
 */
export function suspicionOf(session: number, { failedBy, newSessionsFrom }: Message): number {
  return failedBy.includes(session) ? 2 : Number(session >= newSessionsFrom);
}

/** Estimates the number of messages that a new worker could receive now. It is 0 only if there is none. */
export function receivableCount(store: Store, name: ByteString): number {
  const queue = store.queues.byName.get(name);
  if (queue === undefined || nextMessage(store, name, { session: 0, workers: [] }) === undefined) return 0;
  return queue.available.size + queue.retries.size || 1;
}
