import { type AbortScope, type Cancel, onAbort, Timer } from "@quorate/base";
import type { LeaseCheck, RequestOptions } from "@quorate/client-base";
import type { DelayOptions, NackOptions, QueueMessage } from "../api/queue.ts";
import { type QueueContext, refusingJobNames } from "./context.ts";
import type { Delivery } from "./delivery.ts";

/** The default delay of a message that its handler releases. The worker would otherwise receive only this message. */
const releaseDelayMs = 1_000;
/** The nodes count a client as a worker for a minute after each extension. */
const maxExtensionGapMs = 30_000;

/**
 * The message that a handler gets. It extends its delivery until the delivery ends. Its signal belongs to the attempt,
 * so a handler may continue after its own `ack()`.
 */
export class HeldMessage<Body> implements QueueMessage<Body> {
  static {
    refusingJobNames(HeldMessage.prototype);
  }

  readonly id: string;
  readonly body: Body;
  readonly deduplicationId: string | undefined;
  readonly orderingKey: string | undefined;
  readonly attempt: number;
  readonly term: number;
  /** Why the delivery ended before anyone here tried to end it. */
  loss: unknown;
  /** The first call that tried to end the delivery. */
  ending: Promise<void> | undefined;
  /** A call with invalid arguments that no valid call has followed. It fails the attempt, which prevents the ack. */
  refusal: Promise<void> | undefined;
  /** The handler can know that its attempt has ended, so it may return without having done the work. */
  mayStopEarly = false;
  /** The handler has itself ended the delivery, or tried to. */
  hasAnswered = false;
  readonly #queue: QueueContext;
  readonly #message: Delivery<Body>;
  #scope: AbortScope | undefined;
  #unlink: Cancel | undefined;
  #visibilityMs: number;
  readonly #timer: Timer;

  constructor(queue: QueueContext, message: Delivery<Body>) {
    this.id = message.id;
    this.body = message.body;
    this.deduplicationId = message.deduplicationId;
    this.orderingKey = message.orderingKey;
    this.attempt = message.attempt;
    this.term = message.term;
    this.#queue = queue;
    this.#timer = new Timer(queue.clock);
    this.#message = message;
    this.#visibilityMs = queue.visibilityTimeoutMs;
  }

  start(scope: AbortScope): void {
    this.#scope = scope;
    this.#scheduleExtension();
  }

  /** Stops the automatic extension. */
  abandon(): void {
    this.ending ??= Promise.resolve();
    this.#timer.clear();
  }

  get signal(): AbortSignal {
    this.#expose();
    return (this.#scope ?? this.#message).signal;
  }

  check(): LeaseCheck {
    if (this.remainingMs() === 0 && this.#scope?.ended) throw this.signal.reason;
    return this.#message.check();
  }

  remainingMs(): number {
    const remainingMs = this.#scope?.ended ? 0 : this.#message.remainingMs();
    if (remainingMs === 0) this.#expose();
    return remainingMs;
  }

  extend(ms: number = this.#visibilityMs, options?: RequestOptions): Promise<void> {
    return this.#extend(ms, options).catch((error: unknown) => {
      this.#expose();
      throw error;
    });
  }

  async #extend(ms: number, options?: RequestOptions): Promise<void> {
    // An automatic extension must not replace this one.
    this.#timer.clear();
    try {
      await this.#message.extend(ms, options);
      this.#visibilityMs = ms;
    } finally {
      this.#scheduleExtension();
    }
  }

  ack(options?: RequestOptions): Promise<void> {
    const isAfterTimeout = this.ending !== undefined && !this.hasAnswered && this.loss === undefined;
    return this.#answer(() => (isAfterTimeout ? this.#message.succeed(options) : this.#message.ack(options)));
  }

  fail(reason: string, options?: RequestOptions): Promise<void> {
    return this.#answer(() => this.#message.fail(reason, options));
  }

  nack(options?: NackOptions): Promise<void> {
    return this.#answer(() => this.#message.nack(options));
  }

  release(options?: DelayOptions): Promise<void> {
    return this.#answer(() =>
      this.#message.release(options, this.#scope && !this.#scope.ended ? releaseDelayMs : 0),
    );
  }

  /** Does nothing, because the worker ends the delivery. */
  async [Symbol.asyncDispose](): Promise<void> {}

  /** Call this when the handler gets a way to learn that its attempt has ended. */
  #expose(): void {
    this.mayStopEarly = true;
    this.#watch();
  }

  #answer(call: () => Promise<void>): Promise<void> {
    this.hasAnswered = true;
    return this.end(call);
  }

  /** Makes a call that ends the delivery. */
  end(call: () => Promise<void>): Promise<void> {
    if (this.ending !== undefined) return call();
    this.#unlink?.();
    this.#unlink = undefined;
    const result = call();
    // The worker reports a failure when the handler has returned, so the handler need not await this call.
    result.catch(() => {});
    // A valid call ends the delivery at once.
    this.refusal = this.#message.remainingMs() > 0 ? result : undefined;
    if (this.refusal !== undefined) this.#watch();
    else {
      this.#timer.clear();
      this.ending = result;
    }
    return result;
  }

  /** Interrupts the attempt if the delivery is lost. Most handlers end before this is needed. */
  #watch(): void {
    if (this.#unlink !== undefined || this.ending !== undefined) return;
    const { signal } = this.#message;
    const lose = (): void => {
      this.#timer.clear();
      this.loss = signal.reason;
      this.#scope?.abort(signal.reason);
    };
    this.#unlink = onAbort(signal, lose);
    if (signal.aborted) lose();
  }

  #scheduleExtension(): void {
    const { logger, name } = this.#queue;
    this.#timer.clear();
    if (this.ending !== undefined || this.loss !== undefined) return;
    const { untilInnocentMs } = this.#message;
    const limitMs = untilInnocentMs > 0 ? Math.min(untilInnocentMs, maxExtensionGapMs) : maxExtensionGapMs;
    const gapMs = Math.ceil(Math.min(limitMs, this.#message.remainingMs() / 3));
    this.#timer.set(gapMs, () => {
      this.#watch();
      // A failed extension is repeated. If none succeeds in time, the worker reports the loss.
      this.#extend(this.#visibilityMs).catch((error: unknown) => {
        logger.debug({ queue: name, id: this.id, err: error }, "Failed to extend a delivery.");
      });
    });
  }
}
