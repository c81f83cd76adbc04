/** The responses to the requests that read queues or wait for their messages. */

import { boolean, listOf, nonNegative, positive, struct, type ValueOf } from "@quorate/base/pure";
import {
  bodyFields,
  messageKeyFields,
  messageStateField,
  queueNameField,
  reasonField,
} from "../commands/queue.ts";
import { maxListLimit } from "../limits.ts";
import { holderField } from "../types.ts";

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
