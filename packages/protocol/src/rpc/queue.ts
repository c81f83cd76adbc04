/** The requests that read queues or wait for their messages, and the responses. */

import type { UnionOf, ValueOf } from "@quorate/base/pure";
import {
  boolean,
  byteString,
  integer,
  listOf,
  nonNegative,
  positive,
  struct,
  union,
} from "@quorate/base/pure";
import {
  bodyFields,
  messageKeyFields,
  messageSelectors,
  messageStateField,
  queueNameField,
  reasonField,
} from "../commands/queue.ts";
import { maxListLimit, maxQueueNameBytes, maxReceiveMessages } from "../limits.ts";
import { holderField, rangeBound } from "../types.ts";

const limit = integer(1, maxListLimit);

/** All of these are leader only, because only the leader knows who waits. The reads are linearizable. */
export const queueRequests = {
  getQueue: { name: queueNameField },
  /** Lists the queues whose names start with `prefix` and are not below `from`. */
  listQueues: { prefix: byteString(0, maxQueueNameBytes), from: rangeBound, limit },
  /** Returns one message, or lists those of a state in the order of their ids, starting at the id `from`. */
  peekMessages: {
    name: queueNameField,
    select: union({ ...messageSelectors, state: { state: messageStateField, from: nonNegative, limit } }),
  },
  /**
   * A long poll that waits until it is the session's turn to receive up to `max` messages. It replaces the session's
   * earlier poll for the queue, and if `max` is 0, does nothing else. `ticket` is 0, or the ticket of an earlier
   * response whose place in the line the session keeps.
   */
  awaitMessages: {
    name: queueNameField,
    session: positive,
    max: integer(0, maxReceiveMessages),
    ticket: nonNegative,
  },
};

export type QueueRequest = UnionOf<typeof queueRequests>;

const queueReport = struct({
  name: queueNameField,
  ready: nonNegative,
  heldBack: nonNegative,
  delayed: nonNegative,
  inFlight: nonNegative,
  dead: nonNegative,
  idleWorkers: nonNegative,
  isPaused: boolean,
  oldestReadyAgeMs: nonNegative,
  workers: nonNegative,
  ackedPerMinute: nonNegative,
  lastError: reasonField,
});
export type QueueReport = ValueOf<typeof queueReport>;

const messageReport = struct({
  id: positive,
  ...bodyFields,
  attempts: nonNegative,
  crashes: nonNegative,
  reason: reasonField,
  atMs: nonNegative,
  holder: holderField,
  state: messageStateField,
  ...messageKeyFields,
});
export type MessageReport = ValueOf<typeof messageReport>;

export const queueResponses = {
  queues: { queues: listOf(queueReport, maxListLimit, 0), more: boolean },
  messages: { messages: listOf(messageReport, maxListLimit, 0), more: boolean },
  /** If `isTurn` is false, the poll ended for another reason than a message. */
  queueTurn: { isTurn: boolean, ticket: nonNegative },
};
