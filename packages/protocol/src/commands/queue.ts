/** The commands of queues, and their results. */

import {
  boolean,
  byteArray,
  byteString,
  flag,
  integer,
  listOf,
  nonNegative,
  oneOf,
  optional,
  positive,
  since,
  struct,
  union,
  type ValueOf,
  where,
} from "@quorate/base/pure";
import { prefixRange } from "../bytes.ts";
import {
  maxFailedWorkers,
  maxKeyTtlMs,
  maxMessageBytes,
  maxMessageKeyBytes,
  maxQueueNameBytes,
  maxReasonBytes,
  maxReceiveMessages,
  pairOverheadBytes,
} from "../limits.ts";
import { recipeKey, recipeSeparator } from "../recipeKeys.ts";
import { mayFence, mayWrite, type Requirement } from "../requirements.ts";
import { type ByteString, holderField, type KeyRange, type LeaseRef, valueFormat } from "../types.ts";
import { fenceField, keyTtlField } from "./kv.ts";
import { command } from "./row.ts";

/** Each state is stored and sent as its index in this list. */
export const messageStates = ["ready", "delayed", "inFlight", "dead", "heldBack"] as const;
export const messageStateField = oneOf(messageStates);
export type MessageState = (typeof messageStates)[number];

export const queueNameField = where(byteString(1, maxQueueNameBytes), (name) =>
  name.includes(recipeSeparator) ? `a queue's name must not contain "${recipeSeparator}"` : undefined,
);
export const messageKeyField = byteString(1, maxMessageKeyBytes);
export const deduplicationField = struct({ id: messageKeyField, windowMs: keyTtlField });
export const reasonField = byteString(0, maxReasonBytes);
export const crashDelayField = integer(0, maxKeyTtlMs);
const maxCrashDelays = 16;
/** From cluster version 2 on, this `retentionMs` of a receive means that the receiver has chosen none. */
export const noRetentionMs: number = maxKeyTtlMs;
export const bodyFields = { value: byteArray(maxMessageBytes), format: valueFormat };
/** The keys that the sender gave a message. */
export const messageKeyFields = {
  orderingKey: optional(messageKeyField),
  deduplicationId: optional(messageKeyField),
};

/** The ways to name one message. */
export const messageSelectors = { id: { id: positive }, deduplicationId: { id: messageKeyField } };
const messageSelectorField = union(messageSelectors);
export type MessageSelector = ValueOf<typeof messageSelectorField>;

/** Formats the id of a message, which is the revision of its send, so that ids sort in the order of the sends. */
export function formatMessageId(id: number): string {
  return String(id).padStart(16, "0");
}

/** Requires all 16 digits, so that an id of the application, such as "42", is not taken for a missing message. */
export function isMessageId(text: unknown): boolean {
  return (
    typeof text === "string" &&
    /^\d{16}$/.test(text) &&
    Number.isSafeInteger(Number(text)) &&
    Number(text) > 0
  );
}

/** The key whose value is a `SlowDelivery`. It expires soon after the worker stops writing it. */
export function slowDeliveryKey(name: string): string {
  return recipeKey("queue", name, "slow");
}

/** A delivery whose handler has no time limit, and has run for `slowHandlerMs`. */
export type SlowDelivery = { readonly id: number; readonly term: number };
export const slowHandlerMs = 900_000;

/** Access to a queue is access to this range, which also holds the queue's deduplication ids. */
export function queueRange(name: ByteString): KeyRange {
  return prefixRange(recipeKey("queue", name, ""));
}

function access({
  name,
  fence,
}: {
  readonly name: ByteString;
  readonly fence?: LeaseRef | undefined;
}): readonly Requirement[] {
  return [mayWrite(queueRange(name)), ...mayFence(fence)];
}

const name = queueNameField;
const fence = fenceField;
/** A command for a delivery has no effect unless the message is in flight with this term. */
const delivery = { name, id: positive, term: positive };
/** The messages with `from` ≤ id ≤ `to`. If `to` is 0, the range ends at the current revision. */
const idRange = { name, from: nonNegative, to: nonNegative, fence };

export const queueCommands = {
  sendMessage: command({
    opcode: 100,
    since: 1,
    access,
    fields: {
      name,
      ...bodyFields,
      maxMessages: positive,
      /** Applies unless the receiver has chosen a limit too. */
      maxAttempts: optional(positive),
      orderingKey: optional(messageKeyField),
      deduplication: optional(deduplicationField),
      delayMs: optional(keyTtlField),
      /** Unix milliseconds. Ignored if `delayMs` is set. */
      atMs: optional(nonNegative),
      /** The message takes the deduplication id, and the message that had it is not delivered again. */
      replace: flag,
      fence,
      /** How long the message stays as a dead letter, unless the receiver has chosen a longer time. */
      retentionMs: since(2, optional(keyTtlField)),
    },
  }),
  /** Takes up to `max` messages and never waits. Requires a session. */
  receiveMessages: command({
    opcode: 101,
    since: 1,
    access,
    fields: {
      name,
      max: integer(1, maxReceiveMessages),
      visibilityTimeoutMs: keyTtlField,
      maxAttempts: positive,
      /** The application has not chosen `maxAttempts`, so the limit of a message comes first. */
      isDefault: flag,
      /** A message becomes a dead letter when this many of its deliveries have ended without an answer. */
      maxCrashes: positive,
      /** The limits of the random delay after the first crash in a row, the second, and so on. The last one repeats. */
      crashDelaysMs: listOf(crashDelayField, maxCrashDelays, 1),
      /** How long a dead letter stays. See `noRetentionMs`. */
      retentionMs: keyTtlField,
      holder: holderField,
      /**
       * The sessions that work on the queue, where 0 stands for an unknown one. The leader sets this field. A full list
       * always has a session that has not failed a given message, so a longer list would change no result.
       */
      workers: optional(listOf(nonNegative, maxFailedWorkers + 1, 0)),
    },
  }),
  /**
   * `serial` numbers the extensions of a delivery, so that a delayed one cannot replace a later one. After
   * `isInnocent`, a crash of the delivery leaves the message with no crashes in a row.
   */
  extendMessage: command({
    opcode: 102,
    since: 1,
    access,
    fields: { ...delivery, serial: positive, visibilityTimeoutMs: keyTtlField, isInnocent: flag },
  }),
  settleMessage: command({
    opcode: 103,
    since: 1,
    access,
    fields: {
      ...delivery,
      answer: oneOf(["ack", "nack", "fail", "release"]),
      delayMs: integer(0, maxKeyTtlMs),
      reason: reasonField,
      /** The application has not seen the message, so this answer does not end its row of crashes. */
      isUnseen: flag,
    },
  }),
  /** Deletes a message, unless it is in flight. Also frees a deduplication id that has outlived its message. */
  cancelMessage: command({
    opcode: 104,
    since: 1,
    access,
    fields: {
      name,
      message: messageSelectorField,
      fence,
      /**
       * An earlier delivery has succeeded too late for its ack. The deduplication id is kept as after an ack, and a
       * message in flight is deleted however its delivery ends.
       */
      isDone: since(2, flag),
    },
  }),
  pauseQueue: command({ opcode: 105, since: 1, access, fields: { name, isPaused: boolean, fence } }),
  redriveMessages: command({ opcode: 106, since: 1, access, fields: idRange }),
  purgeMessages: command({ opcode: 107, since: 1, access, fields: { ...idRange, state: messageStateField } }),
};

const receivedMessage = struct({
  id: positive,
  attempt: positive,
  ...bodyFields,
  /** Set if the message has crashes in a row. `agoMs` is the time since the delivery of the latest one ended. */
  crash: optional(struct({ inRow: positive, agoMs: nonNegative })),
  /** One more crash would make the message a dead letter. */
  isLastChance: flag,
  ...messageKeyFields,
});
export type ReceivedMessage = ValueOf<typeof receivedMessage>;

/** Returns what a received message counts towards the size of a response. */
export function receivedBytes({ value, orderingKey = "", deduplicationId = "" }: ReceivedMessage): number {
  return pairOverheadBytes + value.length + orderingKey.length + deduplicationId.length;
}

export const queueResults = {
  messageSent: {
    id: positive,
    duplicate: boolean,
    /** For a duplicate: the time that the original's send gave, if the original still waits for it. */
    scheduledMs: optional(nonNegative),
  },
  queueFull: { messages: nonNegative },
  /** `more` is true if the session could receive another message now. */
  messagesReceived: {
    term: nonNegative,
    messages: listOf(receivedMessage, maxReceiveMessages, 0),
    more: boolean,
  },
  /** `missed`: the delivery had ended, or the message could not be cancelled. `dead`: it is a dead letter now. */
  messageChanged: { outcome: oneOf(["done", "dead", "missed"]) },
  /** One entry changes a limited number of messages. The ids from `next` to `to` remain, unless `next` is 0. */
  messagesChanged: { count: nonNegative, next: nonNegative, to: nonNegative },
};
