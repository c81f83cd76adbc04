/**
 * Handles the commands and timers of queues. Only a send, or pausing an empty queue, can exceed the quota.
 *
 * A message that crashes its receiver makes all messages of that receiver time out. A message that keeps timing out is
 * therefore a suspect, which is delivered alone, and a timeout ends a message's attempts only if it was alone.
 */
import {
  type ByteString,
  type CommandOf,
  type CommandResult,
  type MessageState,
  maxBatchedItems,
  maxMessageBytes,
  pairOverheadBytes,
  type queueCommands,
  type ReceivedMessage,
  recipeKey,
} from "@quorate/protocol";
import { responseRefusal } from "../exactlyOnce.ts";
import { growthOf, type Write, writePair } from "../kv.ts";
import { quotaRefusal } from "../limits.ts";
import type { MessageTimer } from "../mvcc/keyTimers.ts";
import {
  bytesOfMessage,
  type Delivery,
  findMessage,
  hashOfContent,
  type Message,
  queueOverheadBytes,
  replaceMessage,
  setPaused,
  sizeOf,
} from "../queueState.ts";
import { type ApplyContext, entryRevision, type Handlers } from "../state.ts";
import { aloneMessage, nextMessage } from "./reads.ts";

/** One timeout is usually an unrelated crash, and isolating its messages would cost the receiver its concurrency. */
const suspectTimeouts = 2;
/** How long a suspect may hold back its queue. After that, it joins the messages that a session already has. */
const suspectWaitMs = 10_000;

const done: CommandResult = { kind: "messageChanged", outcome: "done" };
const missed: CommandResult = { kind: "messageChanged", outcome: "missed" };
const noSession: CommandResult = { kind: "malformed", reason: "Receiving a message requires a session." };

export const queueHandlers: Handlers<keyof typeof queueCommands> = {
  sendMessage,
  receiveMessages,
  settleMessage,
  extendMessage(context, command) {
    const message = deliveredMessage(context, command);
    if (message?.delivery === undefined) return missed;
    const { serial, visibilityTimeoutMs } = command;
    if (serial <= message.delivery.serial) return done;
    const timer = timerOf(context, message, visibilityTimeoutMs);
    change(context, message, { ...message, delivery: { ...message.delivery, serial }, timer });
    return done;
  },
  cancelMessage(context, { name, id }) {
    const message = findMessage(context.state, name, id);
    if (message === undefined || message.state === "inFlight") return missed;
    change(context, message, undefined);
    return done;
  },
  pauseQueue(context, { name, isPaused }) {
    const isNew = isPaused && !context.state.queues.byName.has(name);
    const refusal = quotaRefusal(context, isNew ? queueOverheadBytes : 0);
    if (refusal !== undefined) return refusal;
    setPaused(context.state, name, isPaused);
    touch(context, name);
    return { kind: "done", revision: context.state.revision };
  },
  redriveMessages: (context, range) =>
    changeAll(context, range, "dead", (message) => {
      const position = entryRevision(context);
      return { ...ready(message), ...untried, position, keyPosition: position };
    }),
  purgeMessages: (context, range) => changeAll(context, range, range.state, () => undefined),
};

const untried = { attempts: 0, timeouts: 0, suspicion: "none", reason: "" } as const;

function touch(context: ApplyContext, name: ByteString): void {
  context.queues ??= new Set();
  context.queues.add(name);
}

function change(context: ApplyContext, before: Message | undefined, after: Message | undefined): void {
  const message = after ?? before;
  if (message === undefined) return;
  replaceMessage(context.state, before, after);
  touch(context, message.name);
}

/** Limits the wait of each suspect that has reached the front of its queue. Must run after each command. */
export function timeSuspects(context: ApplyContext): void {
  for (const name of context.queues ?? []) {
    const first = context.state.queues.byName.get(name)?.available.minKey();
    if (first?.suspicion === "suspect" && first.timer === undefined)
      replaceMessage(context.state, first, { ...first, timer: timerOf(context, first, suspectWaitMs) });
  }
}

function timerOf(context: ApplyContext, { name, id }: Message, ttlMs: number): MessageTimer {
  return { key: name, id, ttlMs, revision: entryRevision(context), dueMs: 0 };
}

function ready(message: Message): Message {
  return { ...message, state: "ready", atMs: 0, delivery: undefined, timer: undefined };
}

/**
 * The wall clock counts downtime. The timer ends the delay if the wall clock was set back, or was ahead when the delay
 * began. 1 ms is added because `timeMs` is rounded down.
 */
function delayed(context: ApplyContext, message: Message, delayMs: number): Message {
  const timer = timerOf(context, message, delayMs);
  return { ...ready(message), state: "delayed", atMs: context.timeMs + delayMs + 1, timer };
}

/** The retention runs on the key clock, so that a wrong wall clock cannot delete anything. */
function dead(context: ApplyContext, message: Message, { retentionMs }: Delivery): Message {
  return { ...ready(message), state: "dead", timer: timerOf(context, message, retentionMs) };
}

function sendMessage(context: ApplyContext, command: CommandOf<"sendMessage">): CommandResult {
  const { state } = context;
  const { name, value, format, orderingKey, deduplication, delayMs, atMs = 0 } = command;
  const marker = deduplication && markerOf(context, name, deduplication);
  if (marker?.before !== undefined)
    return { kind: "messageSent", id: marker.before.createRevision, duplicate: true };
  const queue = state.queues.byName.get(name);
  const messages = queue === undefined ? 0 : sizeOf(queue);
  if (messages >= command.maxMessages) return { kind: "queueFull", messages };
  const id = state.revision + 1;
  const isEarly = atMs > context.timeMs;
  const message: Message = {
    name: queue?.name ?? name,
    id,
    value,
    format,
    hash: hashOfContent({ name, value, format, orderingKey }),
    state: isEarly ? "delayed" : "ready",
    orderingKey,
    keyPosition: id,
    position: id,
    attempts: 0,
    timeouts: 0,
    suspicion: "none",
    reason: "",
    atMs: isEarly ? atMs : 0,
    delivery: undefined,
    timer: undefined,
  };
  const otherBytes = (queue ? 0 : queueOverheadBytes) + (marker ? growthOf(state, marker) : 0);
  const refusal = quotaRefusal(context, bytesOfMessage(message) + otherBytes);
  if (refusal !== undefined) return refusal;
  entryRevision(context);
  if (marker !== undefined) writePair(context, marker);
  change(context, undefined, delayMs === undefined ? message : delayed(context, message, delayMs));
  return { kind: "messageSent", id, duplicate: false };
}

/** A deduplication id is a key with a TTL, whose `createRevision` is the id of the message. */
function markerOf(
  { state }: ApplyContext,
  name: ByteString,
  { id, windowMs }: { readonly id: ByteString; readonly windowMs: number },
): Write {
  const key = recipeKey("queue", name, `deduplication/${id}`);
  const expiry = { ttlMs: windowMs };
  const put = { value: new Uint8Array(0), format: "text", session: undefined, expiry } as const;
  return { key, before: state.pairs.record(key), put };
}

function receiveMessages(context: ApplyContext, command: CommandOf<"receiveMessages">): CommandResult {
  const { state, sender } = context;
  if (sender === undefined) return noSession;
  const messages: ReceivedMessage[] = [];
  touch(context, command.name);
  context.receiver = sender.session;
  for (let bytes = 0; ; ) {
    const message = nextMessage(state, command.name, sender.session);
    bytes += pairOverheadBytes + (message?.value.length ?? 0);
    const refusal = message && responseRefusal(context, bytes);
    if (refusal !== undefined && messages.length === 0) return refusal;
    const isFull = messages.length >= command.max || (messages.length > 0 && bytes > maxMessageBytes);
    if (message === undefined || isFull || refusal !== undefined)
      return { kind: "messagesReceived", term: context.revision ?? 0, messages, more: message !== undefined };
    deliver(context, message, sender.session, command);
    const { id, attempts, value, format } = message;
    messages.push({ id, attempt: attempts + 1, value, format });
  }
}

function deliver(
  context: ApplyContext,
  message: Message,
  session: number,
  { holder, maxAttempts, retentionMs, visibilityTimeoutMs }: CommandOf<"receiveMessages">,
): void {
  const queue = context.state.queues.byName.get(message.name);
  const other = queue && aloneMessage(queue, session);
  const isAlone = message.suspicion !== "none" || !queue?.holdings.has(session);
  if (other?.delivery !== undefined)
    change(context, other, { ...other, delivery: { ...other.delivery, isAlone: false } });
  change(context, message, {
    ...message,
    state: "inFlight",
    attempts: message.attempts + 1,
    suspicion: message.suspicion === "none" ? "none" : "suspect",
    delivery: { term: entryRevision(context), session, holder, maxAttempts, retentionMs, serial: 0, isAlone },
    timer: timerOf(context, message, visibilityTimeoutMs),
  });
}

/** Any session may answer for a delivery, because a delivery outlives the session that received it. */
function deliveredMessage(
  { state }: ApplyContext,
  { name, id, term }: CommandOf<"extendMessage" | "settleMessage">,
): Message | undefined {
  const message = state.queues.byName.get(name)?.messages.inFlight.get(id);
  return message?.delivery?.term === term ? message : undefined;
}

function settleMessage(context: ApplyContext, command: CommandOf<"settleMessage">): CommandResult {
  const message = deliveredMessage(context, command);
  if (message?.delivery === undefined) return missed;
  const { answer, delayMs, reason } = command;
  if (answer === "ack" || answer === "release") {
    const attempts = Math.max(0, message.attempts - 1);
    change(context, message, answer === "ack" ? undefined : { ...ready(message), attempts });
    return done;
  }
  const failed: Message = { ...message, timeouts: 0, suspicion: "none", reason };
  if (answer === "fail" || message.attempts >= message.delivery.maxAttempts) {
    change(context, message, dead(context, failed, message.delivery));
    return { kind: "messageChanged", outcome: "dead" };
  }
  change(context, message, delayMs === 0 ? ready(failed) : delayed(context, failed, delayMs));
  return done;
}

function changeAll(
  context: ApplyContext,
  range: { readonly name: ByteString; readonly from: number; readonly to: number },
  state: MessageState,
  replacement: (message: Message) => Message | undefined,
): CommandResult {
  const to = range.to === 0 ? context.state.revision : range.to;
  const all = context.state.queues.byName.get(range.name)?.messages[state];
  const found = all?.getRange(range.from, to, true, maxBatchedItems + 1) ?? [];
  const batch = found.slice(0, maxBatchedItems);
  for (const [, message] of batch) change(context, message, replacement(message));
  return { kind: "messagesChanged", count: batch.length, next: found[maxBatchedItems]?.[0] ?? 0, to };
}

/** Makes delayed messages ready if they are due on the leader's wall clock. */
export function endDelays(context: ApplyContext): void {
  for (let count = 0; count < maxBatchedItems; count += 1) {
    const message = context.state.queues.delayed.minKey();
    if (message === undefined || message.atMs > context.timeMs) return;
    change(context, message, ready(message));
  }
}

export function startMessageTimer({ state }: ApplyContext, timer: MessageTimer): void {
  const message = findMessage(state, timer.key, timer.id);
  if (message !== undefined) replaceMessage(state, message, { ...message, timer });
}

export function endMessageTimer(context: ApplyContext, { key, id }: MessageTimer): void {
  const message = findMessage(context.state, key, id);
  if (message !== undefined) change(context, message, afterTimer(context, message));
}

function afterTimer(context: ApplyContext, message: Message): Message | undefined {
  const { state, delivery, attempts } = message;
  if (state === "dead") return undefined;
  if (state === "ready") return { ...ready(message), suspicion: "overdue" };
  if (delivery === undefined) return ready(message);
  const timeouts = message.timeouts + 1;
  const failed: Message = { ...message, timeouts, reason: "visibility timeout expired" };
  if (delivery.isAlone && attempts >= delivery.maxAttempts) return dead(context, failed, delivery);
  // A suspect goes to the back, because it would otherwise occupy a session for all of its attempts.
  if (message.suspicion !== "none") return { ...ready(failed), position: entryRevision(context) };
  const isSuspect = timeouts >= suspectTimeouts || attempts + 1 >= delivery.maxAttempts;
  return { ...ready(failed), suspicion: isSuspect ? "suspect" : "none" };
}
