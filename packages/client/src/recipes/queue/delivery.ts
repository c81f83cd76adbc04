/**
 * One delivery of a message. The delivery's term (its fencing token) is the revision that created the message's
 * in-flight key. Later writes succeed only if that key still belongs to this delivery. As with a lease, the local
 * deadline is measured from the time at which the request was sent.
 */

import { afterEffect, type Cancel, onAbort, QuorateError } from "@quorate/base";
import { maxRequestTimeoutMs } from "@quorate/protocol";
import type { TxnOp, TxnPut } from "../../api/kv.ts";
import type { LeaseCheck } from "../../api/lease.ts";
import type { DelayOptions, QueueMessage } from "../../api/queue.ts";
import type { KeyValue, RequestOptions, Value } from "../../api/types.ts";
import { copyValue } from "../../encoding.ts";
import { LeaseLostError, type LossReason } from "../../errors.ts";
import { StaleTermError } from "../../fencing/term.ts";
import { checkOptions } from "../../options.ts";
import { allowanceMs } from "../../session/deadline.ts";
import {
  messageKey,
  minVisibilityTimeoutMs,
  parseMessageKey,
  type QueueContext,
  requireDuration,
} from "./layout.ts";

export class Delivery<Body> implements QueueMessage<Body> {
  readonly id: string;
  readonly body: Body;
  readonly attempt: number;
  term = 0;
  readonly #queue: QueueContext;
  /** The message's `ready` entry, as it was before this delivery. The application gets a copy of the entry's value. */
  readonly #ready: KeyValue<Value>;
  readonly #key: string;
  readonly #timeoutMs: number;
  readonly #ended = new AbortController();
  /** Where the message goes if this attempt fails. */
  readonly #onFailure: { readonly moveTo: string; readonly ttlMs?: number };
  #deadlineMs = 0;
  #modRevision = 0;
  #extensions = 0;
  #latestExtension: Promise<void> | undefined;
  #cancelTimer: Cancel = () => {};
  #cleanups: readonly Cancel[] = [];
  #clusterId: string | undefined;
  #settledAs: string | undefined;
  #mayBeSettled = false;

  constructor(queue: QueueContext, ready: KeyValue<Value>, timeoutMs: number) {
    const { id, attempts } = parseMessageKey(ready.key);
    this.id = id;
    this.body = copyValue(ready.value, "body") as Body;
    this.attempt = attempts + 1;
    this.#queue = queue;
    this.#ready = ready;
    this.#key = messageKey(queue, "inFlight", id, this.attempt);
    this.#timeoutMs = timeoutMs;
    this.#onFailure = this.#isLastAttempt
      ? { moveTo: messageKey(queue, "dead", id, this.attempt), ttlMs: queue.deadLetterRetentionMs }
      : { moveTo: messageKey(queue, "ready", id, this.attempt) };
  }

  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  /**
   * The delivery ends if the cluster is replaced, because a new cluster can give the same id and term to another
   * message.
   */
  get #hasClusterChanged(): boolean {
    return this.#queue.clusterId() !== this.#clusterId;
  }

  get #isLastAttempt(): boolean {
    return this.attempt >= this.#queue.maxAttempts;
  }

  /**
   * Takes the message, and runs the operations in `also` in the same transaction. Returns false if the message is no
   * longer ready.
   */
  async claim(also: readonly TxnOp[]): Promise<boolean> {
    const { kv, clock, meter } = this.#queue;
    const { key, modRevision } = this.#ready;
    this.#clusterId = this.#queue.clusterId();
    const deadlineMs = clock.bootMs() + allowanceMs(this.#timeoutMs, clock);
    const { succeeded, revision } = await kv
      .txn()
      .if({ key, modRevision })
      .then({ delete: key }, this.#hide(this.#timeoutMs), ...also)
      .commit({ timeoutMs: maxRequestTimeoutMs });
    if (!succeeded) return false;
    this.term = revision;
    this.#modRevision = revision;
    this.#cleanups = [meter.track("in_flight"), onAbort(this.#queue.closing, () => this.#end("closed"))];
    this.#setDeadline(deadlineMs);
    return true;
  }

  /** Puts back a message that the application has not seen yet. The delivery does not count as an attempt. */
  unclaim(): Promise<void> {
    return this.#bestEffort(
      this.#settle("returned", [{ put: this.#ready.key, value: this.#ready.value }], {}),
    );
  }

  remainingMs(): number {
    const leftMs = this.#deadlineMs - this.#queue.clock.bootMs();
    if (this.#hasClusterChanged) this.#end("cluster-changed");
    if (leftMs <= 0) this.#end("expired");
    return this.signal.aborted ? 0 : leftMs;
  }

  check(): LeaseCheck {
    const remainingMs = this.remainingMs();
    this.signal.throwIfAborted();
    return { nowMs: this.#deadlineMs - remainingMs, remainingMs };
  }

  async extend(ms: number = this.#timeoutMs, options: RequestOptions = {}): Promise<void> {
    const request = checkOptions("message.extend", options);
    requireDuration("The visibility timeout", ms, minVisibilityTimeoutMs);
    const deadlineMs = this.check().nowMs + allowanceMs(ms, this.#queue.clock);
    this.#latestExtension = this.#extend(ms, deadlineMs, request);
    await this.#latestExtension;
  }

  async #extend(ms: number, deadlineMs: number, request: RequestOptions): Promise<void> {
    const { kv, meter } = this.#queue;
    const key = this.#key;
    // If the new deadline is earlier than the current one, apply the new deadline now. The cluster may start using the
    // shorter timeout before this client receives the response.
    this.#setDeadline(Math.min(this.#deadlineMs, deadlineMs));
    // If calls overlap, the latest call determines the timeout. Comparing `modRevision` prevents a delayed request from
    // overwriting the timeout that a newer request has set.
    for (const call = ++this.#extensions; call === this.#extensions; ) {
      const done = await kv
        .txn()
        .if({ key, modRevision: this.#modRevision })
        .then(this.#hide(ms))
        .else({ list: key, keysOnly: true })
        .commit(request);
      const entry = done.succeeded
        ? { createRevision: this.term, modRevision: done.revision }
        : done.results[0].entries[0];
      if (entry?.createRevision === this.term)
        this.#modRevision = Math.max(this.#modRevision, entry.modRevision);
      else this.#end("revoked");
      this.check();
      if (!done.succeeded || call !== this.#extensions) continue;
      this.#setDeadline(deadlineMs);
      meter.count("extended");
      return;
    }
    // A later call started before this call could extend the deadline, so this call succeeds only if the later call
    // succeeds.
    await this.#latestExtension;
  }

  async ack(options: RequestOptions = {}): Promise<void> {
    await this.#settle("acked", [], checkOptions("message.ack", options));
  }

  async nack(options: DelayOptions = {}): Promise<void> {
    const { delayMs = 0, ...request } = checkOptions("message.nack", options);
    requireDuration("delayMs", delayMs, 0);
    const { moveTo, ...retention } = this.#onFailure;
    const put =
      delayMs === 0 || this.#isLastAttempt
        ? { put: moveTo, value: this.#ready.value, ...retention }
        : { ...this.#hide(delayMs), put: messageKey(this.#queue, "delayed", this.id, this.attempt) };
    await this.#settle(this.#isLastAttempt ? "dead_lettered" : "nacked", [put], request);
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
      logger.warn(
        { queue: name, id: this.id, error: String(error) },
        "Failed to return a message to its queue.",
      );
    });
  }

  #hide(ttlMs: number): TxnPut {
    return { put: this.#key, value: this.#ready.value, ttlMs, onExpiry: this.#onFailure };
  }

  async #settle(event: string, puts: readonly TxnPut[], request: RequestOptions): Promise<void> {
    if (this.#settledAs === event) return;
    const { kv, meter } = this.#queue;
    this.#end("released");
    if (this.#hasClusterChanged) throw this.#staleError();
    const { succeeded } = await kv
      .txn()
      .if({ key: this.#key, createRevision: this.term })
      .then({ delete: this.#key }, ...puts)
      .commit(request)
      .catch((error: unknown) => {
        this.#mayBeSettled ||= error instanceof QuorateError && error.outcome === "unknown";
        throw error;
      });
    meter.count(succeeded ? event : "stale");
    if (succeeded) this.#settledAs = event;
    if (this.#settledAs !== event) throw this.#staleError();
  }

  #staleError(): unknown {
    const error = new StaleTermError(this.#key, this.term, undefined);
    error.message = `${this.#label} has already ended, and another receiver may have the message. Nothing was changed.`;
    return this.#mayBeSettled ? afterEffect(error, "An earlier ack() or nack() may have succeeded.") : error;
  }

  get #label(): string {
    return `Delivery ${this.attempt} of message ${this.id} in queue ${JSON.stringify(this.#queue.name)}`;
  }

  #setDeadline(deadlineMs: number): void {
    const { clock } = this.#queue;
    this.#deadlineMs = deadlineMs;
    this.#cancelTimer();
    this.#cancelTimer = clock.after(Math.max(0, deadlineMs - clock.bootMs()), () => this.#end("expired"));
  }

  #end(reason: keyof typeof endMessages): void {
    if (this.signal.aborted) return;
    this.#cancelTimer();
    for (const cleanup of this.#cleanups) cleanup();
    if (reason === "expired") this.#queue.meter.count("timed_out");
    const error = new LeaseLostError(this.#key, this.term, reason);
    error.message = `${this.#label} has ended: ${endMessages[reason]}. Stop working on the message.`;
    this.#ended.abort(error);
  }
}

const endMessages = {
  closed: "the client was closed",
  "cluster-changed": "the cluster was replaced",
  expired: "its visibility timeout passed",
  released: "ack() or nack() was called",
  revoked: "the message is no longer in flight",
} satisfies Partial<Record<LossReason, string>>;
