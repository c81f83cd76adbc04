/** Handles the commands and timers of queues. Only a send, or pausing an empty queue, can exceed the quota. */
import { invariant, type Steps } from "@quorate/base/pure";
import {
  type ByteString,
  type CommandOf,
  type CommandResult,
  crashDelayLimitMs,
  crashDelayMs,
  maxBatchedItems,
  maxFailedWorkers,
  maxMessageBytes,
  noRetentionMs,
  type queueCommands,
  type ReceivedMessage,
  receivedBytes,
} from "@quorate/protocol";
import { responseRefusal } from "../exactlyOnce.ts";
import { growthOf, removePair, writePair } from "../keys/writes.ts";
import type { MessageTimer } from "../mvcc/keyTimers.ts";
import { quotaRefusal } from "../quota/limits.ts";
import {
  bytesOfMessage,
  type Delivery,
  findMessage,
  firstDeliveredTo,
  firstOfKey,
  hashOfContent,
  isFull,
  type Message,
  queueOverheadBytes,
  replaceMessage,
  setPaused,
  sizeOf,
} from "../state/queues.ts";
import { type ApplyContext, entryRevision, type Handlers } from "../state/store.ts";
import { claimOf, markerOf, ownerOf } from "./deduplication.ts";
import { keysOf, nextMessage, selectMessage, suspicionOf } from "./reads.ts";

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
    const { serial, visibilityTimeoutMs, isInnocent = false } = command;
    if (serial <= message.delivery.serial) return done;
    const timer = timerOf(context, message, visibilityTimeoutMs);
    change(context, message, { ...message, delivery: { ...message.delivery, serial, isInnocent }, timer });
    return done;
  },
  cancelMessage(context, { name, message: selector, isDone }) {
    const message = selectMessage(context.state, name, selector);
    // The next send must not be dropped, even if the cancel came after the ack.
    if (message === undefined && selector.kind === "deduplicationId") {
      removePair(context, markerOf(context.state, name, selector.id).key);
    }
    if (message === undefined || (message.state === "inFlight" && !isDone)) return missed;
    change(context, message, replaced(message), isDone);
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
  redriveMessages,
  purgeMessages,
};

const untried = {
  attempts: 0,
  crashes: 0,
  crashesInRow: 0,
  crashedMs: 0,
  isLastChance: false,
  reason: "",
  failedBy: [],
  newSessionsFrom: 0,
} as const;

function touch(context: ApplyContext, name: ByteString, reason: ByteString = ""): void {
  context.queues ??= new Map();
  if (reason !== "" || !context.queues.has(name)) context.queues.set(name, reason);
}

/** Changes or deletes a message, and applies the rules of replaced messages, ordering keys and deduplication ids. */
function change(context: ApplyContext, before: Message, wanted: Message | undefined, isAck = false): void {
  const { state } = context;
  const after = before.delivery?.isReplaced && wanted?.state !== "inFlight" ? undefined : wanted;
  replaceMessage(state, before, after && behindKey(context, after));
  touch(context, before.name);
  if (after === undefined || after.state === "dead") freeKey(context, before);
  if (after !== undefined || before.deduplication === undefined) return;
  const marker = markerOf(state, before.name, before.deduplication.id);
  if (ownerOf(marker) !== before.id) return;
  // A replaced delivery that still has its id was ended by the success of an earlier one.
  const isDone = isAck || (state.version >= 2 && before.delivery?.isReplaced);
  if (isDone) writePair(context, claimOf(marker, before.id, before.deduplication.windowMs));
  else removePair(context, marker.key);
}

/** Holds back a ready message if another message is the first of its ordering key. */
function behindKey({ state }: ApplyContext, message: Message): Message {
  const first = message.state === "ready" ? firstOfKey(state, message) : undefined;
  return first === undefined || first.id === message.id ? message : { ...message, state: "heldBack" };
}

/** The age of the next message starts now, because no worker could have received it earlier. */
function freeKey({ state, timeMs }: ApplyContext, ended: Message): void {
  const next = firstOfKey(state, ended);
  if (next?.state === "heldBack") replaceMessage(state, next, { ...ready(next), atMs: timeMs });
}

function timerOf(context: ApplyContext, { name, id }: Message, ttlMs: number): MessageTimer {
  return { key: name, id, ttlMs, revision: entryRevision(context), dueMs: 0 };
}

function ready(message: Message): Message {
  return { ...message, state: "ready", delivery: undefined, timer: undefined };
}

/**
 * Puts a message at the back of its queue, now or after a delay. The wall clock counts downtime. The timer ends the
 * delay if the wall clock was set back, or was ahead when it began. 1 ms is added because `timeMs` is rounded down.
 */
function due(context: ApplyContext, message: Message, delayMs: number = 0): Message {
  if (delayMs === 0) return { ...ready(message), dueRevision: entryRevision(context), atMs: context.timeMs };
  const timer = timerOf(context, message, delayMs);
  return { ...ready(message), state: "delayed", atMs: context.timeMs + delayMs + 1, timer };
}

/** The retention runs on the key clock, so that a wrong wall clock cannot delete anything. */
function dead(context: ApplyContext, message: Message, { retentionMs }: Delivery): Message {
  const letter: Message = { ...due(context, message), state: "dead" };
  if (context.state.version < 2) return { ...letter, timer: timerOf(context, message, retentionMs) };
  const chosenMs = Math.max(message.retentionMs ?? 0, retentionMs === noRetentionMs ? 0 : retentionMs);
  const timer = chosenMs === 0 ? undefined : timerOf(context, message, chosenMs);
  return { ...letter, timer, keepsPlace: message.orderingKey === undefined ? undefined : true };
}

function sendMessage(context: ApplyContext, command: CommandOf<"sendMessage">): CommandResult {
  const { state } = context;
  const { name, deduplication, delayMs } = command;
  const marker = deduplication && markerOf(state, name, deduplication.id);
  const owner = marker && ownerOf(marker);
  const earlier = owner === undefined ? undefined : findMessage(state, name, owner);
  const replaces = command.replace || (earlier?.state === "dead" && state.version >= 2);
  if (owner !== undefined && !replaces) {
    return { kind: "messageSent", id: owner, duplicate: true, ...(earlier && scheduleOf(earlier)) };
  }
  const queue = state.queues.byName.get(name);
  // A replaced message in flight is as good as deleted. In a full queue, no handler could otherwise send its successor.
  if (earlier === undefined && isFull(queue, command.maxMessages)) {
    return { kind: "queueFull", messages: sizeOf(queue) };
  }
  const message = newMessage(context, queue?.name ?? name, command, earlier);
  const claim = marker && claimOf(marker, message.id);
  const freedBytes = earlier === undefined || earlier.state === "inFlight" ? 0 : bytesOfMessage(earlier);
  const otherBytes = (queue ? 0 : queueOverheadBytes) + (claim ? growthOf(state, claim) : 0);
  const refusal = quotaRefusal(context, bytesOfMessage(message) + otherBytes - freedBytes);
  if (refusal !== undefined) return refusal;
  entryRevision(context);
  if (claim !== undefined) writePair(context, claim);
  const added = delayMs === undefined ? message : due(context, message, delayMs);
  replaceMessage(state, undefined, behindKey(context, added));
  touch(context, name);
  if (earlier !== undefined) change(context, earlier, replaced(earlier));
  return { kind: "messageSent", id: message.id, duplicate: false };
}

function newMessage(
  context: ApplyContext,
  name: ByteString,
  command: CommandOf<"sendMessage">,
  earlier: Message | undefined,
): Message {
  const { value, format, deduplication, maxAttempts, retentionMs, atMs = 0 } = command;
  const corrected = earlier && isCorrection(context, command, earlier) ? earlier : undefined;
  const { orderingKey } = corrected ?? command;
  const id = context.state.revision + 1;
  return {
    name,
    id,
    value,
    format,
    hash: hashOfContent({ name, value, format, orderingKey }),
    state: atMs > context.timeMs ? "delayed" : "ready",
    orderingKey,
    deduplication,
    keyRevision: corrected?.keyRevision ?? id,
    dueRevision: id,
    maxAttempts,
    retentionMs,
    keepsPlace: corrected && true,
    attempts: 0,
    crashes: 0,
    crashesInRow: 0,
    crashedMs: 0,
    isLastChance: false,
    reason: "",
    failedBy: untried.failedBy,
    newSessionsFrom: 0,
    atMs: Math.max(atMs, context.timeMs),
    delivery: undefined,
    timer: undefined,
  };
}

/** True if a send takes the place of a failed message in the order of its key, even if the send omits that key. */
function isCorrection({ state }: ApplyContext, send: CommandOf<"sendMessage">, earlier: Message): boolean {
  const { orderingKey, keepsPlace, failedBy } = earlier;
  if (state.version < 2 || orderingKey === undefined || earlier.state === "inFlight") return false;
  const hasFailed = keepsPlace ?? (earlier.state !== "dead" && failedBy.length > 0);
  return hasFailed && (send.orderingKey ?? orderingKey) === orderingKey;
}

/** A delivery runs to its end. Any other message is deleted at once. */
function replaced(message: Message): Message | undefined {
  return message.delivery && { ...message, delivery: { ...message.delivery, isReplaced: true } };
}

/** The delay of a send has no timer for `atMs`, and a timer with the revision of the send for `delayMs`. */
function scheduleOf({ id, state, atMs, timer }: Message) {
  if (state !== "delayed" || (timer !== undefined && timer.revision !== id)) return undefined;
  return { scheduledMs: atMs };
}

function receiveMessages(context: ApplyContext, command: CommandOf<"receiveMessages">): CommandResult {
  const { name, holder, maxAttempts, maxCrashes, retentionMs, visibilityTimeoutMs } = command;
  if (context.sender === undefined) return noSession;
  const { session } = context.sender;
  const receiver = { session, workers: command.workers ?? [] };
  const messages: ReceivedMessage[] = [];
  touch(context, name);
  for (let bytes = 0; ; ) {
    const message = nextMessage(context.state, name, receiver);
    const received = message && receivedOf(context, message);
    bytes += received === undefined ? 0 : receivedBytes(received);
    const refusal = message && responseRefusal(context, bytes);
    if (refusal !== undefined && messages.length === 0) return refusal;
    const isFull = messages.length >= command.max || (messages.length > 0 && bytes > maxMessageBytes);
    if (message === undefined || received === undefined || isFull || refusal !== undefined) {
      return { kind: "messagesReceived", term: context.revision ?? 0, messages, more: message !== undefined };
    }
    const { attempts, crashes, crashesInRow } = message;
    const delivery = {
      term: entryRevision(context),
      session,
      holder,
      maxAttempts: (command.isDefault && message.maxAttempts) ?? maxAttempts,
      retentionMs,
      maxCrashes,
      maxCrashDelayMs: crashDelayLimitMs(command.crashDelaysMs, crashesInRow + 1),
      isInnocent: false,
      isReplaced: false,
      serial: 0,
    };
    const timer = timerOf(context, message, visibilityTimeoutMs);
    // If no unsuspected worker was left for a retry, the present workers are the best ones to try.
    const isNewRound = attempts + crashes > 0 && suspicionOf(session, message) > 0;
    const newSessionsFrom = isNewRound ? Math.max(session, ...receiver.workers) + 1 : message.newSessionsFrom;
    const delivered = { attempts: attempts + 1, newSessionsFrom, delivery, timer };
    change(context, message, { ...message, state: "inFlight", ...delivered });
    messages.push(received);
  }
}

function receivedOf({ timeMs }: ApplyContext, message: Message): ReceivedMessage {
  const { id, attempts, value, format, crashesInRow, isLastChance } = message;
  // The clock of another leader may have been ahead.
  const agoMs = Math.abs(timeMs - message.crashedMs);
  return {
    id,
    attempt: attempts + 1,
    value,
    format,
    ...(crashesInRow > 0 && { crash: { inRow: crashesInRow, agoMs } }),
    ...(isLastChance && { isLastChance }),
    ...keysOf(message),
  };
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
  const crashesInRow = command.isUnseen ? message.crashesInRow : 0;
  touch(context, message.name, reason);
  if (answer === "ack") change(context, message, undefined, true);
  else if (answer === "release") {
    const released = { ...ready(message), attempts: Math.max(0, message.attempts - 1), crashesInRow };
    change(context, message, delayMs === 0 ? released : due(context, released, delayMs));
  } else if (answer === "fail" || message.attempts >= message.delivery.maxAttempts) {
    change(context, message, dead(context, { ...message, reason }, message.delivery));
    if (!message.delivery.isReplaced) return { kind: "messageChanged", outcome: "dead" };
  } else {
    const failedBy = withFailure(context, message, message.delivery);
    change(context, message, due(context, { ...message, reason, failedBy, crashesInRow }, delayMs));
  }
  return done;
}

/**
 * A session fails a message twice only after all workers have failed it. The list then starts anew, because a worker
 * that stays broken after an outage of all workers would otherwise use up the remaining attempts.
 */
function withFailure({ state }: ApplyContext, { failedBy }: Message, { session }: Delivery): number[] {
  const others = failedBy.includes(session) ? [] : failedBy.filter((other) => state.sessions.has(other));
  return others
    .slice(1 - maxFailedWorkers)
    .concat(session)
    .sort((a, b) => a - b);
}

function redriveMessages(context: ApplyContext, range: CommandOf<"redriveMessages">): CommandResult {
  const to = range.to || context.state.revision;
  const all = context.state.queues.byName.get(range.name)?.messages.dead;
  const found = all?.getRange(range.from, to, true, maxBatchedItems + 1) ?? [];
  const batch = found.slice(0, maxBatchedItems);
  for (const [, message] of batch) {
    const keyRevision = message.keepsPlace ? message.keyRevision : entryRevision(context);
    change(context, message, due(context, { ...message, ...untried, keyRevision }));
  }
  return { kind: "messagesChanged", count: batch.length, next: found[maxBatchedItems]?.[0] ?? 0, to };
}

/** Starts with the newest message, so that a later batch does not find the messages that this one has made ready. */
function purgeMessages(context: ApplyContext, range: CommandOf<"purgeMessages">): CommandResult {
  const all = context.state.queues.byName.get(range.name)?.messages[range.state];
  const found: Message[] = [];
  for (const [id, message] of all?.entriesReversed(range.to || context.state.revision) ?? []) {
    if (id < range.from || found.length > maxBatchedItems) break;
    found.push(message);
  }
  const batch = found.slice(0, maxBatchedItems);
  const rest = found[maxBatchedItems];
  for (const message of batch) change(context, message, undefined);
  const next = rest === undefined ? 0 : Math.max(1, range.from);
  return { kind: "messagesChanged", count: batch.length, next, to: rest?.id ?? 0 };
}

/** Makes delayed messages ready if they are due on the leader's wall clock. */
export function endDelays(context: ApplyContext): void {
  for (let count = 0; count < maxBatchedItems; count += 1) {
    const message = context.state.queues.delayed.minKey();
    if (message === undefined || message.atMs > context.timeMs) return;
    change(context, message, due(context, message));
  }
}

export function startMessageTimer({ state }: ApplyContext, timer: MessageTimer): void {
  const message = findMessage(state, timer.key, timer.id);
  if (message !== undefined) replaceMessage(state, message, { ...message, timer });
}

export function endMessageTimer(context: ApplyContext, { key, id }: MessageTimer): void {
  const message = findMessage(context.state, key, id);
  if (message === undefined) return;
  if (message.state === "inFlight") countCrash(context, message, "visibility timeout expired");
  else change(context, message, message.state === "dead" ? undefined : due(context, message));
}

/** Ends the deliveries of a session whose worker is gone. */
export function* returnMessages(context: ApplyContext, session: number, reason: ByteString): Steps {
  for (;;) {
    const message = firstDeliveredTo(context.state, session);
    if (message === undefined) return;
    yield countCrash(context, message, reason);
  }
}

function countCrash(context: ApplyContext, message: Message, reason: ByteString): void {
  const { name, id, delivery, timer } = message;
  invariant(delivery !== undefined && timer !== undefined, "a message in flight has a delivery and a timer");
  const crashes = message.crashes + 1;
  const crashesInRow = delivery.isInnocent ? 0 : message.crashesInRow + 1;
  const crashed = {
    ...message,
    attempts: Math.max(0, message.attempts - 1),
    crashes,
    crashesInRow,
    crashedMs: context.timeMs,
    isLastChance: crashes + 1 >= delivery.maxCrashes,
    reason,
    failedBy: withFailure(context, message, delivery),
  };
  const delayMs = delivery.isInnocent ? 0 : crashDelayMs(String(id), crashesInRow, delivery.maxCrashDelayMs);
  touch(context, name, reason);
  const isDead = crashes >= delivery.maxCrashes;
  change(context, message, isDead ? dead(context, crashed, delivery) : due(context, crashed, delayMs));
}
