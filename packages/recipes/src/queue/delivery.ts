/**
 * One delivery of a message. Its term (its fencing token) is the revision of the receive. As with a lease, the local
 * deadline is measured from the time at which the request was sent.
 */

import {
  afterEffect,
  type Cancel,
  errorCode,
  invalidArgument,
  onAbort,
  QuorateError,
  Timer,
} from "@quorate/base";
import { parseValue } from "@quorate/base/options";
import type { LeaseCheck, LossReason, RequestOptions } from "@quorate/client-base";
import { allowanceMs, decodeValue, LeaseLostError, StaleTermError } from "@quorate/client-base/internal";
import {
  type ByteString,
  byteStringOf,
  type CommandOf,
  formatMessageId,
  maxReasonBytes,
  type ReceivedMessage,
  recipeKey,
  textOfByteString,
} from "@quorate/protocol";
import type { DelayOptions, NackOptions, QueueMessage } from "../api/queue.ts";
import { checkOptions, visibilityTimeoutMs } from "../options.ts";
import { retryWaitMs } from "../supervision/attempt.ts";
import { innocentAfterMs } from "../supervision/crashRule.ts";
import { type QueueContext, refusingJobNames } from "./context.ts";

/** What the deliveries of one receive share. */
interface Receipt {
  readonly term: number;
  readonly clusterId: string;
  readonly deadlineMs: number;
  readonly visibilityTimeoutMs: number;
}

type Answer = CommandOf<"settleMessage">["answer"];

type AnswerDetails = Partial<Pick<CommandOf<"settleMessage">, "reason" | "delayMs" | "isUnseen">>;

const eventByAnswer = { ack: "acked", nack: "nacked", fail: "dead_lettered", release: "returned" };

export class Delivery<Body> implements QueueMessage<Body> {
  static {
    refusingJobNames(Delivery.prototype);
  }

  readonly id: string;
  readonly body: Body;
  readonly deduplicationId: string | undefined;
  readonly orderingKey: string | undefined;
  readonly attempt: number;
  readonly term: number;
  readonly #receivedMs: number;
  readonly #queue: QueueContext;
  readonly #receipt: Receipt;
  readonly #isLastChance: boolean;
  readonly #cleanups: readonly (Cancel | undefined)[];
  /** Created on demand, because a signal and its error cost more than the rest of a delivery. */
  #controller: AbortController | undefined;
  #endReason: keyof typeof endMessages | undefined;
  #deadlineMs = 0;
  #extensions = 0;
  #latestExtension: Promise<void> | undefined;
  readonly #timer: Timer;
  #settledAs: Answer | undefined;
  #mayBeSettled = false;

  constructor(queue: QueueContext, message: ReceivedMessage, receipt: Receipt) {
    this.#timer = new Timer(queue.clock);
    this.id = formatMessageId(message.id);
    this.body = decodeValue(message) as Body;
    this.deduplicationId = message.deduplicationId && textOfByteString(message.deduplicationId);
    this.orderingKey = message.orderingKey && textOfByteString(message.orderingKey);
    this.attempt = message.attempt;
    this.term = receipt.term;
    this.#queue = queue;
    this.#receipt = receipt;
    this.#isLastChance = message.isLastChance === true;
    this.#receivedMs = queue.clock.nowMs();
    this.#cleanups = [
      queue.meter.track("in_flight"),
      onAbort(queue.shutdown.closing, () => this.#end("closed")),
      queue.droppedSends.track(queue.nameBytes, message),
    ];
    this.#setDeadline(receipt.deadlineMs);
  }

  get isLastChance(): boolean {
    return this.#isLastChance;
  }

  /** The time until an extension marks the delivery as innocent. Negative once it has passed. */
  get untilInnocentMs(): number {
    return innocentAfterMs - this.ageMs;
  }

  get ageMs(): number {
    return this.#queue.clock.nowMs() - this.#receivedMs;
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    this.#abortIfEnded();
    return this.#controller.signal;
  }

  /**
   * The delivery ends if the cluster is replaced, because a new cluster can give the same id and term to another
   * message.
   */
  get #hasClusterChanged(): boolean {
    return this.#queue.kv.clusterId() !== this.#receipt.clusterId;
  }

  /** Releases a message that the application has not seen. Never rejects. */
  putBack(delayMs: number = 0): Promise<void> {
    return this.#bestEffort(this.#settle("release", {}, { delayMs, isUnseen: true }));
  }

  remainingMs(): number {
    const leftMs = this.#deadlineMs - this.#queue.clock.bootMs();
    if (this.#hasClusterChanged) this.#end("clusterChanged");
    if (leftMs <= 0) this.#end("expired");
    return this.#endReason === undefined ? leftMs : 0;
  }

  check(): LeaseCheck {
    const remainingMs = this.remainingMs();
    if (remainingMs === 0) this.signal.throwIfAborted();
    return { nowMs: this.#deadlineMs - remainingMs, remainingMs };
  }

  async extend(ms: number = this.#receipt.visibilityTimeoutMs, options: RequestOptions = {}): Promise<void> {
    const request = checkOptions("message.extend", options);
    parseValue(visibilityTimeoutMs, ms, "The visibility timeout");
    const deadlineMs = this.check().nowMs + allowanceMs(ms, this.#queue.clock);
    this.#latestExtension = this.#extend(ms, deadlineMs, request);
    await this.#latestExtension;
  }

  async #extend(ms: number, deadlineMs: number, request: RequestOptions): Promise<void> {
    const { requests, meter, nameBytes: name } = this.#queue;
    const { term, clusterId } = this.#receipt;
    // If the new deadline is earlier than the current one, apply the new deadline now. The cluster may start using the
    // shorter timeout before this client receives the response.
    this.#setDeadline(Math.min(this.#deadlineMs, deadlineMs));
    const serial = ++this.#extensions;
    const extension = {
      serial,
      visibilityTimeoutMs: ms,
      ...(this.untilInnocentMs <= 0 && { isInnocent: true as const }),
    };
    const { outcome } = await requests.execute(
      { kind: "extendMessage", name, id: Number(this.id), term, ...extension },
      "messageChanged",
      { ...request, clusterId },
    );
    if (outcome === "missed") this.#end("revoked");
    this.check();
    // If calls overlap, the latest call determines the timeout, so this call succeeds only if that call succeeds.
    if (serial !== this.#extensions) return this.#latestExtension;
    this.#setDeadline(deadlineMs);
    meter.count("extended");
  }

  async ack(options: RequestOptions = {}): Promise<void> {
    await this.#settle("ack", checkOptions("message.ack", options));
  }

  /** Like `ack()`. If the delivery has ended, it keeps the message from being delivered again instead. */
  succeed(options: RequestOptions = {}): Promise<void> {
    if (this.remainingMs() === 0) return this.#succeedLate(options);
    return this.ack(options).catch((error: unknown) => {
      if (errorCode(error) !== "STALE_TERM") throw error;
      return this.#succeedLate(options);
    });
  }

  /** Sends both commands at once, because the worker's next receive would otherwise take the message between them. */
  async #succeedLate(options: RequestOptions): Promise<void> {
    const { requests, nameBytes: name } = this.#queue;
    const request = checkOptions("message.ack", options);
    const [ack, cancel] = await Promise.allSettled([
      this.#settle("ack", request),
      requests.execute(
        { kind: "cancelMessage", name, message: { kind: "id", id: Number(this.id) }, isDone: true },
        "messageChanged",
        { clusterId: this.#receipt.clusterId, ...request },
      ),
    ]);
    const isDone = cancel.status === "fulfilled" && cancel.value.outcome === "done";
    if (ack.status === "rejected" && !isDone) throw ack.reason;
  }

  async nack(options: NackOptions = {}): Promise<void> {
    const backoffMs = retryWaitMs(this.#queue.random, {}, this.attempt);
    const { delayMs = backoffMs, reason = "", ...request } = checkOptions("message.nack", options);
    await this.#settle("nack", request, { reason: encodeReason(reason), delayMs });
  }

  async fail(reason: string, options: RequestOptions = {}): Promise<void> {
    await this.#settle("fail", checkOptions("message.fail", options), { reason: encodeReason(reason) });
  }

  async release(options: DelayOptions = {}, defaultDelayMs: number = 0): Promise<void> {
    const { delayMs = defaultDelayMs, ...request } = checkOptions("message.release", options);
    await this.#settle("release", request, { delayMs });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.remainingMs() > 0) await this.#bestEffort(this.nack());
  }

  /**
   * If `returning` rejects, logs the error instead of rejecting. The message returns to the queue anyway when its
   * visibility timeout passes.
   */
  #bestEffort(returning: Promise<void>): Promise<void> {
    return returning.catch((error: unknown) => {
      const { logger, name } = this.#queue;
      logger.warn({ queue: name, id: this.id, err: error }, "Failed to return a message to its queue.");
    });
  }

  async #settle(answer: Answer, request: RequestOptions, details: AnswerDetails = {}): Promise<void> {
    if (this.#settledAs === answer) return;
    const { requests, meter, nameBytes: name } = this.#queue;
    const { term, clusterId } = this.#receipt;
    this.#end("released");
    if (this.#hasClusterChanged) throw this.#staleError();
    const command = {
      kind: "settleMessage",
      name,
      id: Number(this.id),
      term,
      answer,
      delayMs: 0,
      reason: "",
      ...details,
    } as const;
    const { outcome } = await requests
      .execute(command, "messageChanged", { clusterId, ...request })
      .catch((error: unknown) => {
        this.#mayBeSettled ||= error instanceof QuorateError && error.outcome === "unknown";
        throw error;
      });
    meter.count(outcome === "missed" ? "stale" : eventByAnswer[outcome === "dead" ? "fail" : answer]);
    if (outcome !== "missed") this.#settledAs = answer;
    if (this.#settledAs !== answer) throw this.#staleError();
  }

  #staleError(): unknown {
    const error = new StaleTermError(this.#key, this.term, undefined);
    error.message = `${this.#label} has already ended, and another receiver may have the message. Nothing was changed.`;
    return this.#mayBeSettled ? afterEffect(error, "An earlier call to end it may have succeeded.") : error;
  }

  /** Names the message in errors that expect a lease. */
  get #key(): string {
    return recipeKey("queue", this.#queue.name, this.id);
  }

  get #label(): string {
    return `Attempt ${this.attempt} of message ${this.id} in queue ${JSON.stringify(this.#queue.name)}`;
  }

  #setDeadline(deadlineMs: number): void {
    const { clock } = this.#queue;
    this.#deadlineMs = deadlineMs;
    this.#timer.set(Math.max(0, deadlineMs - clock.bootMs()), () => this.#end("expired"));
  }

  #end(reason: keyof typeof endMessages): void {
    if (this.#endReason !== undefined) return;
    this.#endReason = reason;
    this.#timer.clear();
    for (const cleanup of this.#cleanups) cleanup?.();
    if (reason === "expired") this.#queue.meter.count("timed_out");
    this.#abortIfEnded();
  }

  #abortIfEnded(): void {
    const reason = this.#endReason;
    if (reason === undefined || this.#controller?.signal.aborted !== false) return;
    const error = new LeaseLostError(this.#key, this.term, reason);
    error.message = `${this.#label} has ended: ${endMessages[reason]}. Stop working on the message.`;
    this.#controller.abort(error);
  }
}

/** Truncates between characters. */
function encodeReason(reason: string): ByteString {
  if (typeof reason !== "string") {
    throw invalidArgument(`The reason must be a string, but has type ${typeof reason}.`);
  }
  const bytes = new Uint8Array(maxReasonBytes);
  return byteStringOf(bytes.subarray(0, new TextEncoder().encodeInto(reason, bytes).written));
}

const endMessages = {
  closed: "the client was closed",
  clusterChanged: "the cluster was replaced",
  expired: "its visibility timeout passed",
  released: "ack(), nack(), fail() or release() was called",
  revoked: "the message is no longer in flight",
} satisfies Partial<Record<LossReason, string>>;
