/**
 * The state of queues. A queue exists only while it has messages or is paused.
 *
 *     send ─► (delayed ─►) ready ─► inFlight ─► deleted by ack
 *                 ▲          ▲         │
 *                 └──────────┴─────────┴─► dead ─► deleted after its retention
 */
import type { ByteString, Format, MessageState } from "@quorate/protocol";
import { addToDigest, hashOfKey, hashOfValue, mixNumber, type PairsDigest } from "./mvcc/digest.ts";
import type { KeyTimers, MessageTimer } from "./mvcc/keyTimers.ts";
import { createKeyMap, createNumberMap, createOrderedMap, type OrderedMap } from "./orderedMap.ts";

/** Immutable, so views of the state can share it. */
export interface Message {
  /** The name of the queue. */
  readonly name: ByteString;
  /** The revision of the send. */
  readonly id: number;
  readonly value: Uint8Array;
  readonly format: Format;
  /** See `hashOfContent`. */
  readonly hash: number;
  readonly state: MessageState;
  readonly orderingKey: ByteString | undefined;
  /** Orders the messages of one `orderingKey`: the revision of the send or of the latest redrive. */
  readonly keyPosition: number;
  /** Orders the deliveries of the queue. Like `keyPosition`, but also raised when a suspect times out. */
  readonly position: number;
  readonly attempts: number;
  /** The number of deliveries that timed out since the last one that was answered. */
  readonly timeouts: number;
  /** A `suspect` may have crashed its receivers. An `overdue` suspect no longer waits for an idle session. */
  readonly suspicion: "none" | "suspect" | "overdue";
  /** Why the latest failed delivery failed, or "". */
  readonly reason: ByteString;
  /** When a delayed message is due, in Unix milliseconds. */
  readonly atMs: number;
  /** Set exactly if the message is in flight. */
  readonly delivery: Delivery | undefined;
  /** Ends the current state. For a ready suspect, it ends the wait for an idle session. */
  readonly timer: MessageTimer | undefined;
}

export interface Delivery {
  /** The fencing token, which is the revision of the receive. */
  readonly term: number;
  readonly session: number;
  readonly holder: ByteString;
  readonly maxAttempts: number;
  readonly retentionMs: number;
  /** The serial of the latest extension. */
  readonly serial: number;
  /** True if the message is a suspect, or if its session has had no other message of the queue at the same time. */
  readonly isAlone: boolean;
}

/** What one session has in flight from one queue. `aloneId` is the id of its message that is alone, or 0. */
interface Holding {
  readonly count: number;
  readonly aloneId: number;
}

export interface QueueState {
  readonly name: ByteString;
  /** See `SessionState.generation`. */
  readonly generation: number;
  isPaused: boolean;
  /** What the messages count towards the quota. */
  bytes: number;
  /** The messages of each state, by id. The other maps are indexes of these. */
  readonly messages: Readonly<Record<MessageState, OrderedMap<number, Message>>>;
  /** The ready messages that no other message of their `orderingKey` blocks, in the order of delivery. */
  readonly available: OrderedMap<Message, undefined>;
  /** The messages that have an `orderingKey` and are not dead. Only the first of each key can be delivered. */
  readonly keyed: OrderedMap<Message, undefined>;
  readonly holdings: OrderedMap<number, Holding>;
}

export interface Queues {
  /** Use `mutableQueue` to modify a queue. */
  readonly byName: OrderedMap<ByteString, QueueState>;
  /** The delayed messages of all queues, earliest first. */
  readonly delayed: OrderedMap<Message, undefined>;
  /** The part of `StoreState.bytes` that belongs to queues. */
  bytes: number;
}

interface Store {
  readonly queues: Queues;
  readonly keyTimers: KeyTimers;
  readonly digest: PairsDigest;
  readonly generation: number;
  bytes: number;
}

/** Includes room for a reason, a holder and a timer, so that nothing after the send needs more of the quota. */
const messageOverheadBytes = 640;
export const queueOverheadBytes = 2_048;

export function createQueues(): Queues {
  const delayed: Queues["delayed"] = createOrderedMap((a, b) => a.atMs - b.atMs || a.id - b.id);
  return { byName: createKeyMap(), delayed, bytes: 0 };
}

export function queuesView({ byName, delayed, bytes }: Queues): Queues {
  return { byName: byName.clone(), delayed: delayed.clone(), bytes };
}

export function bytesOfMessage({ name, value, orderingKey = "" }: Message): number {
  return messageOverheadBytes + name.length + value.length + orderingKey.length;
}

/** Hashes the parts of a message that never change. */
export function hashOfContent(message: Pick<Message, "name" | "value" | "format" | "orderingKey">): number {
  const { name, value, format, orderingKey = "" } = message;
  return mixNumber(hashOfValue(name, value, format), hashOfKey(orderingKey));
}

function hashOfMessage(message: Message): number {
  const { id, state, keyPosition, position, attempts, timeouts, suspicion, reason, delivery, timer } =
    message;
  const counts = [id, keyPosition, position, attempts, timeouts, message.atMs, timer?.dueMs ?? 0];
  const others = [hashOfKey(state), hashOfKey(suspicion), hashOfKey(reason), delivery?.term ?? 0];
  return others.reduce(mixNumber, counts.reduce(mixNumber, message.hash));
}

export function sizeOf({ messages: { ready, delayed, inFlight, dead } }: QueueState): number {
  return ready.size + delayed.size + inFlight.size + dead.size;
}

export function findMessage(
  { queues }: Pick<Store, "queues">,
  name: ByteString,
  id: number,
): Message | undefined {
  const all = queues.byName.get(name)?.messages;
  return all && (all.inFlight.get(id) ?? all.ready.get(id) ?? all.delayed.get(id) ?? all.dead.get(id));
}

function byPosition(a: Message, b: Message): number {
  return a.position - b.position || a.id - b.id;
}

function byOrderingKey(a: Message, b: Message): number {
  if (a.orderingKey === b.orderingKey) return a.keyPosition - b.keyPosition || a.id - b.id;
  return (a.orderingKey ?? "") < (b.orderingKey ?? "") ? -1 : 1;
}

/** Returns a queue that is safe to modify. Creates the queue, or copies it if a view shares it. */
function mutableQueue(store: Store, name: ByteString): QueueState {
  const { generation, queues } = store;
  const found = queues.byName.get(name);
  if (found?.generation === generation) return found;
  const copy = (state: MessageState): OrderedMap<number, Message> =>
    found?.messages[state].clone() ?? createNumberMap();
  const queue: QueueState = {
    name,
    generation,
    isPaused: found?.isPaused ?? false,
    bytes: found?.bytes ?? 0,
    messages: {
      ready: copy("ready"),
      delayed: copy("delayed"),
      inFlight: copy("inFlight"),
      dead: copy("dead"),
    },
    available: found?.available.clone() ?? createOrderedMap(byPosition),
    keyed: found?.keyed.clone() ?? createOrderedMap(byOrderingKey),
    holdings: found?.holdings.clone() ?? createNumberMap(),
  };
  queues.byName.set(name, queue);
  if (found === undefined) countBytes(store, queueOverheadBytes);
  return queue;
}

function countBytes(store: Store, bytes: number): void {
  store.bytes += bytes;
  store.queues.bytes += bytes;
}

function removeIfUnused(store: Store, queue: QueueState): void {
  if (queue.isPaused || queue.bytes > 0) return;
  store.queues.byName.delete(queue.name);
  countBytes(store, -queueOverheadBytes);
}

export function setPaused(store: Store, name: ByteString, isPaused: boolean): void {
  const queue = mutableQueue(store, name);
  if (queue.isPaused !== isPaused) addToDigest(store.digest, hashOfKey(name), isPaused ? 1 : -1);
  queue.isPaused = isPaused;
  removeIfUnused(store, queue);
}

/** Adds, replaces or deletes a message. Every change to a message must go through this function. */
export function replaceMessage(store: Store, before: Message | undefined, after: Message | undefined): void {
  const message = after ?? before;
  if (message === undefined) return;
  const queue = mutableQueue(store, message.name);
  const isKeyed = message.orderingKey !== undefined;
  const oldFirst = isKeyed ? firstOfKey(queue, message) : before;
  if (oldFirst?.state === "ready") queue.available.delete(oldFirst);
  if (before !== undefined) index(store, queue, before, -1);
  if (after !== undefined) index(store, queue, after, 1);
  const newFirst = isKeyed ? firstOfKey(queue, message) : after;
  if (newFirst?.state === "ready") queue.available.set(newFirst, undefined);
  removeIfUnused(store, queue);
}

function firstOfKey({ keyed }: QueueState, message: Message): Message | undefined {
  const first = keyed.nextHigherKey({ ...message, keyPosition: -1 });
  return first?.orderingKey === message.orderingKey ? first : undefined;
}

/** Adds a message to the maps and counts if `sign` is 1, or removes it if `sign` is -1. */
function index(store: Store, queue: QueueState, message: Message, sign: 1 | -1): void {
  const { id, state, timer, delivery } = message;
  const { pending, running } = store.keyTimers;
  update(queue.messages[state], id, message, sign);
  if (state === "delayed") update(store.queues.delayed, message, undefined, sign);
  if (state !== "dead" && message.orderingKey !== undefined) update(queue.keyed, message, undefined, sign);
  if (timer !== undefined) update(timer.dueMs === 0 ? pending : running, timer, undefined, sign);
  if (delivery !== undefined) {
    const held = queue.holdings.get(delivery.session) ?? { count: 0, aloneId: 0 };
    const count = held.count + sign;
    const aloneId = delivery.isAlone ? Math.max(0, sign * id) : held.aloneId;
    update(queue.holdings, delivery.session, { count, aloneId }, count);
  }
  addToDigest(store.digest, hashOfMessage(message), sign);
  const bytes = sign * bytesOfMessage(message);
  queue.bytes += bytes;
  countBytes(store, bytes);
}

function update<Key, Value>(map: OrderedMap<Key, Value>, key: Key, value: Value, sign: number): void {
  if (sign > 0) map.set(key, value);
  else map.delete(key);
}
