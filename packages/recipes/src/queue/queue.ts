/** Implements `cluster.queue`, by validating arguments and sending the commands of the state machine. */

import { afterEffect, invalidArgument, isRecord, QuorateError, showValue } from "@quorate/base";
import type { FencedOptions, LimitOptions, RequestOptions, Value } from "@quorate/client-base";
import {
  allowanceMs,
  collect,
  decodeValue,
  encodeValue,
  keyBytes,
  ListSize,
  pacedRequests,
  refusingNames,
} from "@quorate/client-base/internal";
import {
  type ByteString,
  formatMessageId,
  isMessageId,
  type MessageReport,
  maxHolderBytes,
  maxMessageBytes,
  maxMessageKeyBytes,
  messageStates,
  type MessageSelector as Selector,
  textOfByteString,
} from "@quorate/protocol";
import type {
  MessageInfo,
  MessageSelector,
  MessageState,
  Queue,
  QueueMessage,
  QueueOptions,
  QueueStats,
  QueueWorker,
  ReceiveOptions,
  RedriveOptions,
  SendOptions,
  SentMessage,
} from "../api/queue.ts";
import { checkOptions } from "../options.ts";
import { CloseHooks, type RecipePorts, requireRecipeName } from "../recipe.ts";
import type { QueueContext, ResolvedQueueOptions } from "./context.ts";
import { DroppedSends } from "./droppedSends.ts";
import { type ReceiveCall, Receivers } from "./receivers.ts";
import { type Receive, startWorker } from "./worker.ts";

/** Returns the `queue` method of a client. */
export function queueMethod(ports: RecipePorts): <Body>(name: string, options?: QueueOptions) => Queue<Body> {
  const requests = ports.kv.queues;
  const receivers = new Map<string, Receivers>();
  const droppedSends = new DroppedSends(ports.clock, ports.warn);
  return (name, given = {}) => {
    requireRecipeName("queue name", name);
    const options = resolveOptions(given, ports.lease.defaults.holder);
    const nameBytes = keyBytes(name, "queue name");
    const holderBytes = keyBytes(options.holder, "holder", 0, maxHolderBytes);
    const meter = ports.meters.of("queue", name);
    const queue = { ...ports, ...options, name, nameBytes, holderBytes, meter, requests, droppedSends };
    return createQueue(queue, receivers);
  };
}

/** `receivers` is shared by all queue objects of the client, because the leader knows one waiter per session. */
function createQueue<Body>(queue: QueueContext, receivers: Map<string, Receivers>): Queue<Body> {
  const { name, nameBytes, requests } = queue;
  const { write } = queue.kv;
  const closed = new AbortController();
  const receive: Receive<Body> = (max, waits, options, onStall) => {
    const call = {
      queue,
      max,
      waits,
      closed: closed.signal,
      onStall,
      ...receiveOptions(queue, waits, options),
    };
    const own = receivers.get(name) ?? new Receivers(queue, () => receivers.delete(name));
    receivers.set(name, own);
    return own.add(call) as ReturnType<Receive<Body>>;
  };
  const setPaused = async (isPaused: boolean, request: FencedOptions): Promise<void> => {
    await requests.execute({ kind: "pauseQueue", name: nameBytes, isPaused }, "done", request);
  };
  const workers = new Set<QueueWorker>();
  const close = async (given = {}): Promise<void> => {
    const options = checkOptions("queue.close", given);
    const stopping = [...workers].map((worker) => worker.close(options));
    closed.abort();
    const hooks = new CloseHooks(queue.clock);
    hooks.add(() => receivers.get(name)?.undoing);
    await Promise.all([hooks.run()?.finally(queue.hold()), ...stopping]);
  };
  return {
    name,
    send: (body, options) => write("queue.send", options, (request) => send(queue, body as Value, request)),
    receive: async (options = {}) =>
      (await receive(1, true, checkOptions("queue.receive", options)))[0] as QueueMessage<Body>,
    receiveMany: async (max, options = {}) =>
      receive(requireCount("max", max), true, checkOptions("queue.receiveMany", options)),
    tryReceive: async (options = {}) =>
      (await receive(1, false, checkOptions("queue.tryReceive", options)))[0],
    process(handler, options = {}) {
      requests.requireSession();
      return startWorker(queue, { receive, workers, closed: closed.signal }, handler, options);
    },
    get: async (message, options = {}) => get(queue, message, checkOptions("queue.get", options)),
    cancel: (message, options) =>
      write("queue.cancel", options, (request) => cancel(queue, message, request)),
    pause: (options) => write("queue.pause", options, (request) => setPaused(true, request)),
    resume: (options) => write("queue.resume", options, (request) => setPaused(false, request)),
    stats: async (options = {}) => stats(queue, checkOptions("queue.stats", options)),
    peek: async (state, options = {}) =>
      peek(queue, requireState(state), checkOptions("queue.peek", options)),
    redrive: (options) =>
      write("queue.redrive", options, (request) => changeAll(queue, { kind: "redriveMessages" }, request)),
    purge: (state, options) =>
      write("queue.purge", options, (request) =>
        changeAll(queue, { kind: "purgeMessages", state: requireState(state) }, request),
      ),
    close,
    async [Symbol.asyncDispose]() {
      await Promise.all([...[...workers].map((worker) => worker[Symbol.asyncDispose]()), close()]);
    },
  };
}

function resolveOptions(given: QueueOptions, defaultHolder: string): ResolvedQueueOptions {
  const { maxAttempts, ...options } = checkOptions("cluster.queue", given);
  return {
    visibilityTimeoutMs: 30_000,
    deduplicationWindowMs: 300_000,
    deadLetterRetentionMs: Infinity,
    maxMessages: 250_000,
    holder: defaultHolder,
    ...options,
    maxAttempts: maxAttempts === Infinity ? Number.MAX_SAFE_INTEGER : maxAttempts,
  };
}

function receiveOptions(
  queue: QueueContext,
  waits: boolean,
  options: ReceiveOptions,
): Pick<ReceiveCall, "signal" | "visibilityTimeoutMs" | "timeoutMs"> {
  const {
    signal,
    visibilityTimeoutMs = queue.visibilityTimeoutMs,
    timeoutMs = waits ? undefined : queue.kv.requestTimeoutMs,
  } = options;
  queue.requests.requireSession();
  // Throw now if the timeout is too short for this clock, because the command would fail for other calls too.
  allowanceMs(visibilityTimeoutMs, queue.clock);
  return { signal, visibilityTimeoutMs, timeoutMs };
}

async function send(
  queue: QueueContext,
  body: Value,
  { delayMs, atMs, deduplicationId, replace, orderingKey, ...request }: SendOptions,
): Promise<SentMessage> {
  if (atMs !== undefined && delayMs !== undefined) {
    throw invalidArgument("Pass either atMs or delayMs, not both.");
  }
  if (replace && deduplicationId === undefined) {
    throw invalidArgument("replace requires a deduplicationId, which names the message to replace.");
  }
  const { bytes: value, format } = encodeValue(body, "message", maxMessageBytes);
  const command = {
    kind: "sendMessage",
    name: queue.nameBytes,
    value,
    format,
    maxMessages: queue.maxMessages,
    maxAttempts: queue.maxAttempts,
    orderingKey: orderingKey === undefined ? undefined : encodeText("ordering key", orderingKey),
    deduplication:
      deduplicationId === undefined
        ? undefined
        : { id: encodeText("deduplication id", deduplicationId), windowMs: queue.deduplicationWindowMs },
    delayMs: delayMs === 0 ? undefined : delayMs,
    atMs,
    retentionMs: queue.deadLetterRetentionMs < Infinity ? queue.deadLetterRetentionMs : undefined,
    ...(replace && { replace }),
  } as const;
  const warnIfMistaken = replace === undefined ? queue.droppedSends.watch(command) : undefined;
  const sent = await queue.requests.execute(command, "messageSent", request);
  warnIfMistaken?.(sent);
  const { id, duplicate } = sent;
  queue.meter.count(duplicate ? "deduplicated" : "sent");
  return { id: formatMessageId(id), duplicate };
}

function encodeText(what: string, text: string): ByteString {
  return keyBytes(text, what, 1, maxMessageKeyBytes);
}

function requireCount(name: string, count: number): number {
  if (Number.isSafeInteger(count) && count >= 1) return count;
  throw invalidArgument(`${name} is ${showValue(count)}; it must be a positive integer.`);
}

function requireState(state: MessageState): MessageState {
  if (messageStates.includes(state)) return state;
  throw invalidArgument(
    `The message state must be one of ${messageStates.join(", ")}, but is ${showValue(state)}.`,
  );
}

function parseId(text: string, remedy: string): number {
  if (isMessageId(text)) return Number(text);
  throw invalidArgument(`${showValue(text)} is not a message id, which is a string of 16 digits. ${remedy}`);
}

function parseSelector(call: string, given: MessageSelector): Selector {
  // An object with more fields, such as a message, could stand for either of its ids.
  if (isRecord(given) && Object.keys(given).join() === "deduplicationId") {
    return { kind: "deduplicationId", id: encodeText("deduplication id", given.deduplicationId) };
  }
  const own = typeof given === "string" ? `: ${showValue(given)}` : "";
  const remedy = `Pass an id that send() returned, or your own id as ${call}({ deduplicationId${own} }).`;
  return { kind: "id", id: parseId(given as string, remedy) };
}

async function get<Body>(
  { requests, nameBytes: name }: QueueContext,
  message: MessageSelector,
  request: RequestOptions,
): Promise<MessageInfo<Body> | undefined> {
  const query = { kind: "peekMessages", name, select: parseSelector("get", message) } as const;
  const [report] = (await requests.request(query, request)).messages;
  return report && infoOf(report);
}

async function cancel(
  { requests, nameBytes: name }: QueueContext,
  message: MessageSelector,
  request: FencedOptions,
): Promise<boolean> {
  const command = { kind: "cancelMessage", name, message: parseSelector("cancel", message) } as const;
  return (await requests.execute(command, "messageChanged", request)).outcome === "done";
}

const refusingCountNames = refusingNames("The result of stats()", {
  waiting: "ready",
  active: "inFlight",
  failed: "dead",
});

async function stats(
  { requests, nameBytes, meter }: QueueContext,
  request: RequestOptions,
): Promise<QueueStats> {
  const [report] = (await requests.request({ kind: "getQueue", name: nameBytes }, request)).queues;
  if (report === undefined) throw new QuorateError("PROTOCOL_MISMATCH", "The response describes no queue.");
  const { name: _, lastError, ...counts } = report;
  for (const state of ["ready", "heldBack", "delayed", "dead"] as const) meter.set(state, counts[state]);
  return refusingCountNames({ ...counts, lastError: textOfByteString(lastError) || null });
}

async function peek<Body>(
  { requests, clock, nameBytes: name }: QueueContext,
  state: MessageState,
  options: LimitOptions,
): Promise<MessageInfo<Body>[]> {
  const request = pacedRequests(clock, options);
  const size = new ListSize<MessageReport>("Pass a smaller limit.", ({ value }) => value.length);
  const items = await collect<MessageReport>(options.limit ?? Infinity, async (last, limit) => {
    const select = { kind: "state", state, from: last === undefined ? 0 : last.id + 1, limit } as const;
    const page = await requests.request({ kind: "peekMessages", name, select }, request());
    size.add(page.messages);
    return { items: page.messages, more: page.more };
  });
  return items.map((report) => infoOf(report));
}

function infoOf<Body>(report: MessageReport): MessageInfo<Body> {
  const { id, state, deduplicationId, orderingKey, attempts, crashes, atMs, reason, holder } = report;
  return {
    id: formatMessageId(id),
    body: decodeValue(report) as Body,
    state,
    ...(deduplicationId !== undefined && { deduplicationId: textOfByteString(deduplicationId) }),
    ...(orderingKey !== undefined && { orderingKey: textOfByteString(orderingKey) }),
    attempts,
    crashes,
    atMs,
    ...(reason !== "" && { reason: textOfByteString(reason) }),
    ...(state === "inFlight" && { holder: textOfByteString(holder) }),
  };
}

/** Repeats a command until it has covered the messages that existed when the call started. */
async function changeAll(
  { requests, nameBytes: name }: QueueContext,
  action:
    | { readonly kind: "redriveMessages" }
    | { readonly kind: "purgeMessages"; readonly state: MessageState },
  { id, ...request }: RedriveOptions,
): Promise<number> {
  const only = id === undefined ? 0 : parseId(id, "Pass an id that send(), get() or peek() returned.");
  let changed = 0;
  try {
    for (let range = { from: only, to: only }, options = request; ; ) {
      const done = await requests.execute({ ...action, name, ...range }, "messagesChanged", options);
      changed += done.count;
      if (done.next === 0) return changed;
      range = { from: done.next, to: done.to };
      options = Object.assign({ clusterId: done.clusterId }, request);
    }
  } catch (error) {
    throw changed === 0 ? error : afterEffect(error, `The call had already affected ${changed} message(s).`);
  }
}

/** A message moves only to a later state of this list, unless a worker fails it. */
const purgeOrder: readonly MessageState[] = ["delayed", "heldBack", "ready", "inFlight", "dead"];

/** Deletes the messages of every state, and returns their number. */
export async function purgeAll(queue: Pick<Queue, "purge">, options?: FencedOptions): Promise<number> {
  let purged = 0;
  for (const state of purgeOrder) purged += await queue.purge(state, options);
  return purged;
}
