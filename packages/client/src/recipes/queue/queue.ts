/** Implements `cluster.queue`. `layout.ts` describes the keys. */

import { afterEffect, invalidArgument, QuorateError } from "@quorate/base";
import { defaultListLimit, maxTransactionOps, sequenceSuffix } from "@quorate/protocol";
import type { Cluster } from "../../api/cluster.ts";
import type { TxnOp } from "../../api/kv.ts";
import type {
  MessageInfo,
  MessageState,
  Queue,
  QueueMessage,
  QueueOptions,
  QueueStats,
  SendOptions,
  SentMessage,
} from "../../api/queue.ts";
import type { KeyValue, LimitOptions, RequestOptions, Value } from "../../api/types.ts";
import { encodeValue, keyBytes } from "../../encoding.ts";
import { checkOptions } from "../../options.ts";
import { type RecipePorts, requireRecipeName } from "../recipe.ts";
import {
  messageKey,
  minVisibilityTimeoutMs,
  parseMessageKey,
  prefixOf,
  type QueueContext,
  requireDuration,
} from "./layout.ts";
import { type Fronts, Receivers } from "./receivers.ts";

/** Bodies are kept small, because each change of a message's state writes the body to the log again. */
const maxBodyBytes = 262_144;
const maxDeduplicationIdBytes = 1_024;
const states: readonly MessageState[] = ["ready", "delayed", "inFlight", "dead"];

/** Returns the `queue` method of a client. */
export function queueMethod(ports: RecipePorts): Cluster["queue"] {
  const fronts: Fronts = new Map();
  return (name, options = {}) => createQueue(ports, fronts, name, options);
}

function createQueue<Body>(
  ports: RecipePorts,
  fronts: Fronts,
  name: string,
  given: QueueOptions,
): Queue<Body> {
  requireRecipeName("queue name", name);
  const queue: QueueContext = {
    ...ports,
    ...resolveOptions(given),
    name,
    meter: ports.meters.of("queue", name),
  };
  const receivers = new Receivers<Body>(queue, fronts);
  const close = async (): Promise<void> => receivers.close();
  return {
    name,
    send: async (body, options = {}) => send(queue, body as Value, checkOptions("queue.send", options)),
    receive: async (options = {}) =>
      (await receivers.receive(true, checkOptions("queue.receive", options))) as QueueMessage<Body>,
    tryReceive: async (options = {}) => receivers.receive(false, checkOptions("queue.tryReceive", options)),
    stats: async (options = {}) => stats(queue, checkOptions("queue.stats", options)),
    peek: async (state, options = {}) => peek(queue, state, checkOptions("queue.peek", options)),
    redrive: async (options = {}) =>
      removeAll(queue, "dead", checkOptions("queue.redrive", options), ({ key, value }) => ({
        put: messageKey(queue, "ready", parseMessageKey(key).id, 0),
        value,
      })),
    purge: async (state, options = {}) => removeAll(queue, state, checkOptions("queue.purge", options)),
    close,
    [Symbol.asyncDispose]: close,
  };
}

function resolveOptions(given: QueueOptions): Required<QueueOptions> {
  const {
    visibilityTimeoutMs = 30_000,
    maxAttempts = 10,
    deduplicationWindowMs = 300_000,
    deadLetterRetentionMs = 14 * 86_400_000,
  } = checkOptions("cluster.queue", given);
  requireDuration("visibilityTimeoutMs", visibilityTimeoutMs, minVisibilityTimeoutMs);
  requireDuration("deduplicationWindowMs", deduplicationWindowMs, 1);
  requireDuration("deadLetterRetentionMs", deadLetterRetentionMs, 1);
  if (maxAttempts !== Number.POSITIVE_INFINITY && !(Number.isSafeInteger(maxAttempts) && maxAttempts >= 1))
    throw invalidArgument(`maxAttempts is ${maxAttempts}; it must be a positive integer or Infinity.`);
  return { visibilityTimeoutMs, maxAttempts, deduplicationWindowMs, deadLetterRetentionMs };
}

async function send(
  queue: QueueContext,
  value: Value,
  { delayMs = 0, deduplicationId, ...request }: SendOptions,
): Promise<SentMessage> {
  requireDuration("delayMs", delayMs, 0);
  requireSize("message", encodeValue(value, "message").bytes.length, maxBodyBytes);
  const ready = prefixOf(queue, "ready");
  const put = queue.kv
    .txn()
    .then(
      delayMs === 0
        ? { putSequential: ready, value }
        : { putSequential: prefixOf(queue, "delayed"), value, ttlMs: delayMs, onExpiry: { moveTo: ready } },
    );
  const sent = (revision: number, duplicate: boolean): SentMessage => {
    queue.meter.count(duplicate ? "deduplicated" : "sent");
    return { id: sequenceSuffix(revision, 0), duplicate };
  };
  if (deduplicationId === undefined) return sent((await put.commit(request)).revision, false);
  requireSize(
    "deduplication id",
    keyBytes(deduplicationId, "deduplication id").length,
    maxDeduplicationIdBytes,
  );
  const key = prefixOf(queue, "deduplication") + deduplicationId;
  const done = await put
    .if({ key, version: 0 })
    .then({ put: key, value: "", ttlMs: queue.deduplicationWindowMs })
    .else({ get: key })
    .commit(request);
  return done.succeeded ? sent(done.revision, false) : sent(done.results[0].entry?.createRevision ?? 0, true);
}

function requireSize(what: string, bytes: number, maxBytes: number): void {
  if (bytes > maxBytes)
    throw new QuorateError("TOO_LARGE", `The ${what} has ${bytes} bytes; at most ${maxBytes} are allowed.`);
}

async function stats(queue: QueueContext, request: RequestOptions): Promise<QueueStats> {
  const counts = { ready: 0, delayed: 0, inFlight: 0, dead: 0, waiting: 0 };
  let at = {};
  for (const part of [...states, "waiting"] as const) {
    const { count, revision } = await queue.kv.count(
      { prefix: prefixOf(queue, part) },
      { ...request, ...at },
    );
    if (revision === 0) break;
    at = { revision, ...at };
    counts[part] = count;
  }
  for (const state of ["ready", "delayed", "dead"] as const) queue.meter.set(state, counts[state]);
  return counts;
}

function keysOf(queue: QueueContext, state: MessageState): { readonly prefix: string } {
  if (states.includes(state)) return { prefix: prefixOf(queue, state) };
  throw invalidArgument(`The message state must be one of ${states.join(", ")}, but is ${String(state)}.`);
}

async function peek<Body>(
  queue: QueueContext,
  state: MessageState,
  options: LimitOptions,
): Promise<MessageInfo<Body>[]> {
  const { limit = defaultListLimit } = options;
  const messages: MessageInfo<Body>[] = [];
  for await (const { entries } of queue.kv.pages<Body>(keysOf(queue, state), options)) {
    messages.push(...entries.map(({ key, value }) => ({ ...parseMessageKey(key), body: value })));
    if (messages.length >= limit) break;
  }
  return messages.slice(0, limit);
}

/**
 * Deletes the messages that were in `state` when the call started. The optional `replace` callback returns an operation
 * to run in the same transaction as each deletion.
 */
async function removeAll(
  queue: QueueContext,
  state: MessageState,
  request: RequestOptions,
  replace?: (entry: KeyValue<Value>) => TxnOp,
): Promise<number> {
  const { kv } = queue;
  const keys = keysOf(queue, state);
  const listing = { ...request, limit: maxTransactionOps / 2 };
  let removed = 0;
  try {
    for (let position = {}, startRevision = 0; ; ) {
      const { entries, cursor, revision } = await kv.list<Value>(keys, { ...listing, ...position });
      startRevision ||= revision;
      const batch = entries.filter(({ createRevision }) => createRevision <= startRevision);
      // Compare revisions only if `replace` is set. The comparison prevents the transaction from copying a message
      // whose state changed after the listing.
      const done = await kv
        .txn()
        .if(...(replace === undefined ? [] : batch.map(({ key, modRevision }) => ({ key, modRevision }))))
        .then(
          ...batch.map(({ key }) => ({ delete: key })),
          ...(replace === undefined ? [] : batch.map(replace)),
        )
        .commit(request);
      if (!done.succeeded) continue;
      for (const result of done.results) removed += "deleted" in result ? Number(result.deleted) : 0;
      const lastId = parseMessageKey(entries.at(-1)?.key ?? "").id;
      if (cursor === undefined || lastId > sequenceSuffix(startRevision, 0)) return removed;
      position = { cursor };
    }
  } catch (error) {
    throw removed === 0 ? error : afterEffect(error, `The call had already affected ${removed} message(s).`);
  }
}
