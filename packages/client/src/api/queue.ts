/** A work queue with at-least-once delivery, modelled on Amazon SQS. */
import type { LeaseCheck } from "./lease.ts";
import type { LimitOptions, RequestOptions, Value } from "./types.ts";

/** The options apply to the messages that this object sends or receives. The cluster does not store the options. */
export interface QueueOptions {
  /** How long a received message is hidden from other receivers. At least 100. Default: 30,000. */
  readonly visibilityTimeoutMs?: number;
  /**
   * The number of failed deliveries after which a message becomes a dead letter. Pass `Infinity` for no limit. Default:
   * 10.
   */
  readonly maxAttempts?: number;
  /** How long a `deduplicationId` is remembered. Default: 5 minutes. */
  readonly deduplicationWindowMs?: number;
  /** How long a dead letter is kept. Default: 14 days. */
  readonly deadLetterRetentionMs?: number;
}

export interface DelayOptions extends RequestOptions {
  /** The time until the message can be received. Default: 0. */
  readonly delayMs?: number;
}

export interface SendOptions extends DelayOptions {
  /**
   * An id of at most 1,024 bytes. If another message with the same `deduplicationId` was sent within the deduplication
   * window, the new message is dropped.
   */
  readonly deduplicationId?: string;
}

export interface SentMessage {
  /** The id of the message. If the message was a duplicate, this is the id of the original message. */
  readonly id: string;
  readonly duplicate: boolean;
}

export interface ReceiveOptions extends RequestOptions, Pick<QueueOptions, "visibilityTimeoutMs"> {}

/** One delivery of a message. Disposing it calls `nack()`, unless the delivery has ended. */
export interface QueueMessage<Body = unknown> extends AsyncDisposable {
  /**
   * The message id. It is the same in every delivery, so it can serve as an idempotency key. Ids sort in the order in
   * which the messages were sent.
   */
  readonly id: string;
  readonly body: Body;
  /** The number of this delivery, starting at 1. */
  readonly attempt: number;
  /** The fencing token, which increases with every delivery of the message. */
  readonly term: number;
  /**
   * Aborts with a `LeaseLostError` shortly before the visibility timeout expires. It also aborts on `ack()` or
   * `nack()`, and if the client is closed.
   */
  readonly signal: AbortSignal;
  /** Throws `LeaseLostError` if another receiver may have the message. Call it before each side effect. */
  check(): LeaseCheck;
  /** Returns the time until `check()` throws. */
  remainingMs(): number;
  /**
   * Restarts the visibility timeout with `ms`, which defaults to the original timeout. Rejects with
   * `LeaseLostError` if the delivery has ended.
   */
  extend(ms?: number, options?: RequestOptions): Promise<void>;
  /** Deletes the message. Rejects with `StaleTermError` if the cluster has already ended this delivery. */
  ack(options?: RequestOptions): Promise<void>;
  /**
   * Puts the message back in the queue. If this was its last attempt, the message becomes a dead letter instead.
   * Rejects with the same errors as `ack()`.
   */
  nack(options?: DelayOptions): Promise<void>;
}

export type MessageState = "ready" | "delayed" | "inFlight" | "dead";

/** The number of messages in each state, and the number of waiting receivers. All counts are from one revision. */
export type QueueStats = Readonly<Record<MessageState | "waiting", number>>;

export interface MessageInfo<Body = unknown> {
  readonly id: string;
  readonly body: Body;
  /** The number of deliveries so far. */
  readonly attempts: number;
}

export interface Queue<Body = Value> extends AsyncDisposable {
  readonly name: string;
  /** Adds a message. Rejects with `TOO_LARGE` if the body exceeds 256 KiB. */
  send(body: Body, options?: SendOptions): Promise<SentMessage>;
  /**
   * Waits for a message. The oldest message goes to the receiver that has waited longest. By default, the call
   * has no timeout. It keeps waiting during an outage and after the session is lost. Requires a client with a session.
   */
  receive(options?: ReceiveOptions): Promise<QueueMessage<Body>>;
  /**
   * Like `receive`, but returns undefined instead of waiting. A message does not count as available if an earlier
   * receiver is about to take it.
   */
  tryReceive(options?: ReceiveOptions): Promise<QueueMessage<Body> | undefined>;
  stats(options?: RequestOptions): Promise<QueueStats>;
  /** Returns the oldest messages in the given state without receiving them. */
  peek(state: MessageState, options?: LimitOptions): Promise<readonly MessageInfo<Body>[]>;
  /**
   * Moves the current dead letters back to the `ready` state and resets their attempt counts. Returns the number of
   * messages that it moved. The operation is not atomic.
   */
  redrive(options?: RequestOptions): Promise<number>;
  /**
   * Deletes the messages that are currently in the given state, and returns how many it deleted. The operation is not
   * atomic.
   */
  purge(state: MessageState, options?: RequestOptions): Promise<number>;
  /**
   * Closes this object. Pending calls to `receive` and `tryReceive` reject with `CLOSED`, and so do later calls to
   * them. Messages that were already received stay valid. If a cancelled call has already claimed a message, `close`
   * spends up to one second putting that message back in the queue. Idempotent.
   */
  close(): Promise<void>;
}
