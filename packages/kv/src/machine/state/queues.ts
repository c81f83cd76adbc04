/**
 * The state of queues. A queue exists only while it has messages or is paused.
 *
 *     send ─► (delayed ─►) ready ─► inFlight ─► deleted by ack
 *                 ▲          ▲         │
 *                 └──────────┴─────────┴─► dead ─► deleted after its retention, if it has one
 *
 * A message that is due is `heldBack` instead of `ready` until it is the first of its ordering key.
 */
import type { ByteString, CommandOf, Format, MessageState } from "@quorate/protocol";
import { addToDigest, hashOfKey, hashOfValue, mixNumber, type PairsDigest } from "../mvcc/digest.ts";
import { type KeyTimers, type MessageTimer, timersOf } from "../mvcc/keyTimers.ts";
import {
  compareKeys,
  createKeyMap,
  createNumberMap,
  createOrderedMap,
  type OrderedMap,
} from "../orderedMap.ts";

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
  readonly deduplication: CommandOf<"sendMessage">["deduplication"];
  /** Orders the messages of one `orderingKey`: the revision of the send, or of a redrive without `keepsPlace`. */
  readonly keyRevision: number;
  /** Orders the deliveries of the queue: the revision at which the message became due. */
  readonly dueRevision: number;
  /** The limit that the sender has chosen, if any. */
  readonly maxAttempts: number | undefined;
  /** The retention that the sender has chosen, if any. */
  readonly retentionMs?: number | undefined;
  /**
   * The message is or was a dead letter, or has replaced a message that failed. It stays the first of its ordering
   * key, and its replacement takes that place. A dead letter of cluster version 1 has given up its place.
   */
  readonly keepsPlace?: true | undefined;
  readonly attempts: number;
  /** How many deliveries ended without an answer. They do not count as attempts. */
  readonly crashes: number;
  /** The crashes since the application last answered the message, or since an innocent delivery. */
  readonly crashesInRow: number;
  /** When the latest delivery without an answer ended, in Unix milliseconds, or 0. */
  readonly crashedMs: number;
  /** True if one more crash would reach the `maxCrashes` of the delivery that crashed last. */
  readonly isLastChance: boolean;
  /** Why the latest failed delivery failed, or "". */
  readonly reason: ByteString;
  /**
   * The sessions whose attempts have failed or crashed, in ascending order. It starts anew if one of them fails again.
   */
  readonly failedBy: readonly number[];
  /** From the second attempt on, sessions from this id upwards may be restarts of those in `failedBy`. Otherwise 0. */
  readonly newSessionsFrom: number;
  /** When the message is or was due, or when its key freed it or it became a dead letter, in Unix milliseconds. */
  readonly atMs: number;
  /** Set exactly if the message is in flight. */
  readonly delivery: Delivery | undefined;
  /** Ends the current state. */
  readonly timer: MessageTimer | undefined;
}

export interface Delivery {
  /** The fencing token, which is the revision of the receive. */
  readonly term: number;
  /** The session that received the message. It may have ended since. */
  readonly session: number;
  readonly holder: ByteString;
  readonly maxAttempts: number;
  readonly retentionMs: number;
  readonly maxCrashes: number;
  /** The limit of the random delay that follows if this delivery crashes. */
  readonly maxCrashDelayMs: number;
  /** See `extendMessage`. */
  readonly isInnocent: boolean;
  /**
   * The message is deleted however this delivery ends, because a later send has taken its deduplication id, or an
   * earlier delivery has succeeded.
   */
  readonly isReplaced: boolean;
  /** The serial of the latest extension. */
  readonly serial: number;
}

export interface QueueState {
  readonly name: ByteString;
  /** See `SessionState.generation`. */
  readonly generation: number;
  isPaused: boolean;
  /** What the messages count towards the quota. */
  bytes: number;
  deadBytes: number;
  heldBackBytes: number;
  /** The number of dead letters that hold back their key. */
  deadKeys: number;
  /** The messages of each state, by id. The other maps are indexes of these. */
  readonly messages: Readonly<Record<MessageState, OrderedMap<number, Message>>>;
  /** The ready messages, longest wait first. One that was held back keeps its place in the order of delivery. */
  readonly readyByAge: OrderedMap<Message, undefined>;
  /** The ready messages, in the order of delivery. */
  readonly available: OrderedMap<Message, undefined>;
  /** The messages with a place in the order of their `orderingKey`. Only the first of each key can be delivered. */
  readonly keyed: OrderedMap<Message, undefined>;
  /** Replaces `available` for the messages that one more crash would end. Only one of them can be in flight. */
  readonly lastChance: OrderedMap<Message, undefined>;
  lastChanceInFlight: number;
  /** Replaces `available` for the other messages that have failed. Those that prefer the same workers form a group. */
  readonly retries: OrderedMap<Message, undefined>;
  /** The first message of each group of `retries`, in the order of delivery. */
  readonly firstRetries: OrderedMap<Message, undefined>;
  /** The number of messages in flight, for each session that has any. */
  readonly inFlightBySession: OrderedMap<number, number>;
}

type Ranking = OrderedMap<readonly [bytes: number, name: ByteString], undefined>;

export interface Queues {
  /** Use `mutableQueue` to modify a queue. */
  readonly byName: OrderedMap<ByteString, QueueState>;
  /** The queues that have messages, largest first. */
  readonly bySize: Ranking;
  /** Like `bySize`, for `stuckBytesOf`. */
  readonly byStuckBytes: Ranking;
  /** The delayed messages of all queues, earliest first. */
  readonly delayed: OrderedMap<Message, undefined>;
  /** The messages in flight of all queues. */
  readonly delivered: OrderedMap<readonly [session: number, id: number], Message>;
  /** The part of `StoreState.bytes` that belongs to queues. */
  bytes: number;
  stuckBytes: number;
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
  const delayed: Queues["delayed"] = createOrderedMap(byTime);
  const delivered: Queues["delivered"] = createOrderedMap((a, b) => a[0] - b[0] || a[1] - b[1]);
  const ranking = (): Ranking => createOrderedMap((a, b) => b[0] - a[0] || compareKeys(a[1], b[1]));
  const rankings = { bySize: ranking(), byStuckBytes: ranking() };
  return { byName: createKeyMap(), ...rankings, delayed, delivered, bytes: 0, stuckBytes: 0 };
}

export function queuesView({ byName, bySize, byStuckBytes, delayed, delivered, ...sizes }: Queues): Queues {
  return {
    byName: byName.clone(),
    bySize: bySize.clone(),
    byStuckBytes: byStuckBytes.clone(),
    delayed: delayed.clone(),
    delivered: delivered.clone(),
    ...sizes,
  };
}

/** Returns the oldest message that a session has received and not answered. */
export function firstDeliveredTo({ queues }: Pick<Store, "queues">, session: number): Message | undefined {
  const message = queues.delivered.nextHigherPair([session, 0])?.[1];
  return message?.delivery?.session === session ? message : undefined;
}

export function bytesOfMessage({ name, value, orderingKey = "", deduplication }: Message): number {
  return (
    messageOverheadBytes + name.length + value.length + orderingKey.length + (deduplication?.id.length ?? 0)
  );
}

/** Hashes the parts of a message that never change. */
export function hashOfContent(message: Pick<Message, "name" | "value" | "format" | "orderingKey">): number {
  const { name, value, format, orderingKey = "" } = message;
  return mixNumber(hashOfValue(name, value, format), hashOfKey(orderingKey));
}

function hashOfMessage(message: Message): number {
  const { id, state, keyRevision, dueRevision, attempts, crashes, reason, delivery, timer } = message;
  const counts = [id, keyRevision, dueRevision, attempts, crashes, message.atMs, timer?.dueMs ?? 0];
  const others = [hashOfKey(state), hashOfKey(reason), delivery?.term ?? 0];
  others.push(message.crashesInRow, message.crashedMs, Number(message.isLastChance));
  others.push(message.maxAttempts ?? 0);
  if (delivery?.isReplaced) others.push(1);
  if (message.keepsPlace) others.push(2);
  if (message.retentionMs !== undefined) others.push(message.retentionMs);
  const hash = message.failedBy.reduce(mixNumber, mixNumber(message.hash, message.newSessionsFrom));
  return others.reduce(mixNumber, counts.reduce(mixNumber, hash));
}

export function sizeOf({ messages: { ready, heldBack, delayed, inFlight, dead } }: QueueState): number {
  return ready.size + heldBack.size + delayed.size + inFlight.size + dead.size;
}

/** Returns the bytes of the dead letters, and of all messages that are held back if some may be behind one of those. */
export function stuckBytesOf({ deadBytes, deadKeys, heldBackBytes }: QueueState): number {
  return deadBytes + (deadKeys > 0 ? heldBackBytes : 0);
}

export function isFull(queue: QueueState | undefined, maxMessages: number): queue is QueueState {
  return queue !== undefined && sizeOf(queue) >= maxMessages;
}

export function findMessage(
  { queues }: Pick<Store, "queues">,
  name: ByteString,
  id: number,
): Message | undefined {
  const all = queues.byName.get(name)?.messages;
  if (all === undefined) return undefined;
  const { inFlight, ready, heldBack, delayed, dead } = all;
  return inFlight.get(id) ?? ready.get(id) ?? heldBack.get(id) ?? delayed.get(id) ?? dead.get(id);
}

function byTime(a: Message, b: Message): number {
  return a.atMs - b.atMs || a.id - b.id;
}

export function byDueRevision(a: Message, b: Message): number {
  return a.dueRevision - b.dueRevision || a.id - b.id;
}

function byFailures(one: Message, other: Message): number {
  const a = one.failedBy;
  const b = other.failedBy;
  let order = one.newSessionsFrom - other.newSessionsFrom || a.length - b.length;
  for (let at = 0; order === 0 && at < a.length; at += 1) order = (a[at] as number) - (b[at] as number);
  return order;
}

function byGroup(a: Message, b: Message): number {
  return byFailures(a, b) || byDueRevision(a, b);
}

function byOrderingKey(a: Message, b: Message): number {
  if (a.orderingKey === b.orderingKey) return a.keyRevision - b.keyRevision || a.id - b.id;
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
    deadBytes: found?.deadBytes ?? 0,
    heldBackBytes: found?.heldBackBytes ?? 0,
    deadKeys: found?.deadKeys ?? 0,
    messages: {
      ready: copy("ready"),
      heldBack: copy("heldBack"),
      delayed: copy("delayed"),
      inFlight: copy("inFlight"),
      dead: copy("dead"),
    },
    readyByAge: found?.readyByAge.clone() ?? createOrderedMap(byTime),
    available: found?.available.clone() ?? createOrderedMap(byDueRevision),
    keyed: found?.keyed.clone() ?? createOrderedMap(byOrderingKey),
    lastChance: found?.lastChance.clone() ?? createOrderedMap(byDueRevision),
    lastChanceInFlight: found?.lastChanceInFlight ?? 0,
    retries: found?.retries.clone() ?? createOrderedMap(byGroup),
    firstRetries: found?.firstRetries.clone() ?? createOrderedMap(byDueRevision),
    inFlightBySession: found?.inFlightBySession.clone() ?? createNumberMap(),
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
  const { name, bytes } = queue;
  const stuckBytes = stuckBytesOf(queue);
  if (before !== undefined) index(store, queue, before, -1);
  if (after !== undefined) index(store, queue, after, 1);
  rerank(store.queues.bySize, name, bytes, queue.bytes);
  rerank(store.queues.byStuckBytes, name, stuckBytes, stuckBytesOf(queue));
  store.queues.stuckBytes += stuckBytesOf(queue) - stuckBytes;
  removeIfUnused(store, queue);
}

function rerank(ranking: Ranking, name: ByteString, before: number, after: number): void {
  if (before === after) return;
  ranking.delete([before, name]);
  if (after > 0) ranking.set([after, name], undefined);
}

function lineOf({ isLastChance, failedBy }: Message): "available" | "retries" | "lastChance" {
  if (isLastChance) return "lastChance";
  return failedBy.length === 0 ? "available" : "retries";
}

function updateLine(queue: QueueState, message: Message, sign: 1 | -1): void {
  const line = lineOf(message);
  update(queue.readyByAge, message, undefined, sign);
  update(queue[line], message, undefined, sign);
  if (line !== "retries") return;
  const previous = queue.retries.nextLowerKey(message);
  if (previous !== undefined && byFailures(previous, message) === 0) return;
  update(queue.firstRetries, message, undefined, sign);
  const next = queue.retries.nextHigherKey(message);
  if (next !== undefined && byFailures(next, message) === 0) {
    update(queue.firstRetries, next, undefined, -sign);
  }
}

/** Returns the message whose turn it is among those with the ordering key of `message`, if it has a key. */
export function firstOfKey({ queues }: Pick<Store, "queues">, message: Message): Message | undefined {
  if (message.orderingKey === undefined) return undefined;
  const first = queues.byName.get(message.name)?.keyed.nextHigherKey({ ...message, keyRevision: -1 });
  return first?.orderingKey === message.orderingKey ? first : undefined;
}

/** Adds a message to the maps and counts if `sign` is 1, or removes it if `sign` is -1. */
function index(store: Store, queue: QueueState, message: Message, sign: 1 | -1): void {
  const { id, state, timer, delivery } = message;
  update(queue.messages[state], id, message, sign);
  if (state === "ready") updateLine(queue, message, sign);
  if (state === "delayed") update(store.queues.delayed, message, undefined, sign);
  if (delivery !== undefined) {
    update(store.queues.delivered, [delivery.session, id], message, sign);
    const count = (queue.inFlightBySession.get(delivery.session) ?? 0) + sign;
    update(queue.inFlightBySession, delivery.session, count, Math.sign(count));
  }
  const hasPlace = state === "dead" ? message.keepsPlace : message.orderingKey !== undefined;
  if (hasPlace) update(queue.keyed, message, undefined, sign);
  if (timer !== undefined) update(timersOf(store.keyTimers, timer), timer, undefined, sign);
  if (state === "inFlight" && lineOf(message) === "lastChance") queue.lastChanceInFlight += sign;
  addToDigest(store.digest, hashOfMessage(message), sign);
  const bytes = sign * bytesOfMessage(message);
  queue.bytes += bytes;
  countBytes(store, bytes);
  if (state === "heldBack") queue.heldBackBytes += bytes;
  if (state === "dead") queue.deadBytes += bytes;
  if (state === "dead" && hasPlace) queue.deadKeys += sign;
}

function update<Key, Value>(map: OrderedMap<Key, Value>, key: Key, value: Value, sign: number): void {
  if (sign > 0) map.set(key, value);
  else map.delete(key);
}
