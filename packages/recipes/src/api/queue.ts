/** A work queue with at-least-once delivery, modelled on Amazon SQS. */
import type {
  FencedOptions,
  HealthCheck,
  LeaseCheck,
  LimitOptions,
  RequestOptions,
  Value,
} from "@quorate/client-base";
import type { StopOptions } from "./recipes.ts";

/** The options apply to the messages that this object sends or receives. Other objects for the queue have their own. */
export interface QueueOptions {
  /** How long a received message is hidden from other receivers. At least 100. Default: 30,000. */
  readonly visibilityTimeoutMs?: number;
  /**
   * The number of failed deliveries after which a message becomes a dead letter. A delivery that times out does
   * not count. Pass `Infinity` for no limit. The receiver's value applies, or else the sender's.
   * Default: 45, which takes a worker about a day.
   */
  readonly maxAttempts?: number;
  /** How long a `deduplicationId` is remembered after the ack of its message. Default: 5 minutes. */
  readonly deduplicationWindowMs?: number;
  /**
   * Deletes a dead letter after this time. It travels with the messages that this object sends. If the sender and the
   * receiver both set a time, the longer one applies. Default: a dead letter stays until it is redriven or removed.
   */
  readonly deadLetterRetentionMs?: number;
  /** At this many messages, including dead letters, `send` rejects with `QUOTA_EXCEEDED`. Default: 250,000. */
  readonly maxMessages?: number;
  /** The name that `peek("inFlight")` shows for this receiver. Default: the host and process id. */
  readonly holder?: string;
}

export interface DelayOptions extends RequestOptions {
  /**
   * The time until the message can be received. It follows the leader's wall clock, so it includes downtime, and ends
   * early if that clock jumps ahead. It must be an integer. Default: 0. For `nack`, the default is the usual backoff,
   * and for `release` in a worker's handler, 1,000.
   */
  readonly delayMs?: number;
}

export interface NackOptions extends DelayOptions {
  /** Why the delivery failed, as `peek()` shows it. Truncated to 256 bytes. */
  readonly reason?: string;
}

export interface SendOptions extends DelayOptions, FencedOptions {
  /**
   * An id of at most 1,024 bytes. If another message with the same `deduplicationId` exists, or was acknowledged
   * within the deduplication window, the new message is dropped, unless `replace` is true. A dead letter with this id
   * is always replaced. `get()` and `cancel()` also accept this id.
   */
  readonly deduplicationId?: string;
  /**
   * If true, the new message is always added and takes the `deduplicationId`, which is required. No earlier message
   * with that id is delivered again: it is deleted, or if it is in flight, deleted however its delivery ends. Use this
   * to move a reminder, to debounce, or to let a handler send a follow-up under the same id.
   *
   * By default, a dropped send causes a process warning if it seems to be meant as a replacement. Pass false to drop
   * it without a warning.
   */
  readonly replace?: boolean;
  /** When the message can be received, in Unix milliseconds on the leader's wall clock. Excludes `delayMs`. */
  readonly atMs?: number;
  /**
   * A key of at most 1,024 bytes. Messages with the same key are delivered in the order of their sends, and each only
   * after the previous one was deleted. Until then, a message that is due is `heldBack`, also behind a dead letter.
   */
  readonly orderingKey?: string;
}

export interface SentMessage {
  /** The id of the message. If the message was a duplicate, this is the id of the original message. */
  readonly id: string;
  readonly duplicate: boolean;
}

/** The id that `send()` returned for a message, or the `deduplicationId` with which it was sent. */
export type MessageSelector = string | { readonly deduplicationId: string };

export interface ReceiveOptions extends RequestOptions, Pick<QueueOptions, "visibilityTimeoutMs"> {}

export interface RedriveOptions extends FencedOptions {
  /** Selects one dead letter. Default: all. */
  readonly id?: string;
}

/** One delivery of a message. Disposing it calls `nack()`, unless the delivery has ended. */
export interface QueueMessage<Body = unknown> extends AsyncDisposable {
  /**
   * The message id. It is the same in every delivery, so it can serve as an idempotency key. Ids sort in the order in
   * which the messages were sent.
   *
   * The id is unique among all queues and namespaces of a cluster. A cluster that is restored, rebuilt or created anew
   * in its place issues only higher ids, unless its clock is behind or it has `smallRevisions`. Clusters that run at
   * the same time can issue the same id. A replacement is a new message with a new id.
   */
  readonly id: string;
  readonly body: Body;
  /** The `deduplicationId` of the send, if it had one. */
  readonly deduplicationId: string | undefined;
  /** The `orderingKey` of the send, if it had one. */
  readonly orderingKey: string | undefined;
  /**
   * The number of this attempt, from 1 to `maxAttempts`. A delivery that crashed, timed out or was released does not
   * count, so a message whose `attempt` is 1 may have been handled before.
   */
  readonly attempt: number;
  /** The fencing token, which increases with every delivery of the message. */
  readonly term: number;
  /**
   * Aborts with a `LeaseLostError` shortly before the visibility timeout expires. It also aborts on `ack()`,
   * `nack()`, `fail()` or `release()`, and if the client is closed.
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
  nack(options?: NackOptions): Promise<void>;
  /** Makes the message a dead letter without another attempt. Rejects with the same errors as `ack()`. */
  fail(reason: string, options?: RequestOptions): Promise<void>;
  /**
   * Puts the message back in the queue, and does not count this attempt. `delayMs` postpones the message, for example
   * after HTTP 429, and nothing limits how often. Rejects with the same errors as `ack()`.
   */
  release(options?: DelayOptions): Promise<void>;
}

/**
 * Processes one message. The message is acknowledged if the handler returns, and retried if it throws. It is also
 * retried if the handler may have returned because `message.signal` aborted. The handler may instead end the delivery
 * itself, for example with `message.fail(reason)`.
 */
export type QueueHandler<Body = unknown> = (message: QueueMessage<Body>) => unknown;

export interface ProcessOptions<Body = unknown> {
  /** How many handlers run at a time, from 1 to 10,000. Default: 1. */
  readonly concurrency?: number;
  /**
   * An attempt fails with `TIMED_OUT` after this time. By default there is no limit, and a handler that has run for 15
   * minutes raises an alarm. `Infinity` turns that alarm off.
   */
  readonly runTimeoutMs?: number;
  /** The worker receives only while this check passes. If it keeps failing, running attempts fail with `UNHEALTHY`. */
  readonly healthCheck?: HealthCheck;
  /** The delay before the first retry. It doubles up to an hour, with jitter. Default: 1,000. */
  readonly retryDelayMs?: number;
  /**
   * Receives the error of each failed attempt with its message, and whatever keeps the worker from working. By default,
   * the errors become a rate-limited process warning.
   */
  readonly onError?: (error: unknown, message: QueueMessage<Body> | undefined) => unknown;
  /** Aborting this signal stops the worker, and interrupts its handlers at once. */
  readonly signal?: AbortSignal;
}

/** A worker keeps the process alive until it is closed. */
export interface QueueWorker extends AsyncDisposable {
  /** Resolves when the worker has stopped. Errors do not stop a worker. They are retried and passed to `onError`. */
  readonly closed: Promise<void>;
  /**
   * Stops receiving, and waits a limited time for the running handlers. The messages of interrupted handlers return to
   * the queue, and those attempts do not count. Idempotent. Rejects only if an option is invalid.
   */
  close(options?: StopOptions): Promise<void>;
}

/**
 * A `ready` message waits for a receiver, and a `delayed` one for its time or its retry. A `heldBack` message is due,
 * but waits for an earlier message with its ordering key.
 */
export type MessageState = "ready" | "heldBack" | "delayed" | "inFlight" | "dead";

/** The number of messages in each state. All counts are from one revision. */
export interface QueueStats extends Readonly<Record<MessageState, number>> {
  /** The number of clients that wait for a message. The backlog is `ready`. */
  readonly idleWorkers: number;
  readonly isPaused: boolean;
  /** How long the oldest ready message has been ready, or 0. The time for which it was held back does not count. */
  readonly oldestReadyAgeMs: number;
  /** The number of open clients that have asked for a message or worked on one in the last minute. */
  readonly workers: number;
  /** A moving average over about a minute. */
  readonly ackedPerMinute: number;
  /** Why a delivery last failed. A node may forget this if it restarts. */
  readonly lastError: string | null;
}

export interface MessageInfo<Body = unknown> {
  readonly id: string;
  readonly body: Body;
  readonly state: MessageState;
  /** Omitted if the send had none. */
  readonly deduplicationId?: string;
  /** Omitted if the send had none. */
  readonly orderingKey?: string;
  /** The number of attempts so far. See `QueueMessage.attempt`. */
  readonly attempts: number;
  /** The number of deliveries that ended without an answer. The sixth makes the message a dead letter. */
  readonly crashes: number;
  /** When the message is or was due, stopped being held back, or became a dead letter, in Unix milliseconds. */
  readonly atMs: number;
  /** Why the latest failed delivery failed. Omitted if none has failed, or if no reason was given. */
  readonly reason?: string;
  /** Who has the message. Omitted unless it is in flight. */
  readonly holder?: string;
}

export interface Queue<Body = Value> extends AsyncDisposable {
  readonly name: string;
  /** Adds a message. Rejects with `TOO_LARGE` if the body exceeds 256 KiB. */
  send(body: Body, options?: SendOptions): Promise<SentMessage>;
  /**
   * Starts a worker that calls `handler` for each message, and extends the visibility timeout while the handler runs.
   * Requires a client with a session.
   */
  process(handler: QueueHandler<Body>, options?: ProcessOptions<Body>): QueueWorker;
  /**
   * Waits for a message. Waiting clients take turns, and each serves its calls in order. By default, the call
   * has no timeout. It keeps waiting during an outage and after the session is lost. Requires a client with a session.
   */
  receive(options?: ReceiveOptions): Promise<QueueMessage<Body>>;
  /** Like `receive`, but returns from 1 to `max` messages. It does not wait for more than the first. */
  receiveMany(max: number, options?: ReceiveOptions): Promise<QueueMessage<Body>[]>;
  /** Like `receive`, but returns undefined instead of waiting. */
  tryReceive(options?: ReceiveOptions): Promise<QueueMessage<Body> | undefined>;
  /**
   * Returns a message without receiving it, or undefined if it does not exist, as after its ack. Rejects with
   * `INVALID_ARGUMENT` if a string is not a message id. Pass your own id as `{ deduplicationId }`.
   */
  get(message: MessageSelector, options?: RequestOptions): Promise<MessageInfo<Body> | undefined>;
  /**
   * Deletes a message, and frees its `deduplicationId`. Returns false if the message is in flight or does not exist.
   * `{ deduplicationId }` also frees an id that is only remembered after an ack. Rejects like `get()`.
   */
  cancel(message: MessageSelector, options?: FencedOptions): Promise<boolean>;
  /** Stops deliveries to all receivers until `resume()`. Sends and the deliveries in flight continue. */
  pause(options?: FencedOptions): Promise<void>;
  resume(options?: FencedOptions): Promise<void>;
  stats(options?: RequestOptions): Promise<QueueStats>;
  /**
   * Returns the messages in the given state, oldest first, without receiving them. Rejects with `TOO_LARGE` above
   * 250,000 messages or 64 MiB.
   */
  peek(state: MessageState, options?: LimitOptions): Promise<readonly MessageInfo<Body>[]>;
  /**
   * Moves the current dead letters to the back of the queue and resets their attempt counts. Each stays the first of
   * its ordering key. Returns the number of messages that it moved. The operation is not atomic.
   */
  redrive(options?: RedriveOptions): Promise<number>;
  /**
   * Deletes the messages that are currently in the given state, and returns how many it deleted. The operation is not
   * atomic. The messages that they held back become ready, so purge `heldBack` first to empty a queue.
   */
  purge(state: MessageState, options?: FencedOptions): Promise<number>;
  /**
   * Closes this object and its workers. Pending and later calls that receive reject with `CLOSED`. Messages that were
   * already received stay valid. If a cancelled call has already claimed a message, `close` spends up to one second
   * putting that message back in the queue. Idempotent.
   */
  close(options?: StopOptions): Promise<void>;
}
