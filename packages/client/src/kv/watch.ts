/**
 * Implements key watches, which resume after a connection or a node fails.
 *
 *     pick a node ─► watch from `next` ─► changes, progress … ─► on failure, start again from `next`
 *
 * `next` advances past a revision only after all of that revision's changes have arrived, so no event is lost or
 * duplicated. Progress notifications also advance `next`, so that an idle watch does not resume from a compacted
 * revision.
 */

import {
  type Backoff,
  backoffMs,
  type Cancel,
  type Clock,
  type Logger,
  onAbort,
  QuorateError,
  sleep,
  Wakeup,
} from "@quorate/base";
import type { ChangeEvent, KeySet, Watch, WatchEvent, WatchOptions } from "@quorate/client-base";
import {
  CompactedError,
  clusterChanged,
  exposeStall,
  keyValueOf,
  OverflowError,
  rangeOf,
  refusingEventNames,
  stallOf,
} from "@quorate/client-base/internal";
import {
  bytesOf,
  changeBytes,
  type Failure,
  type KeyRange,
  type ResponseBody,
  textOfByteString,
  type WatchedChange,
  type WatchFilter,
  watchWindowBytes,
} from "@quorate/protocol";
import { checkOptions } from "../options.ts";
import type { Connection } from "../rpc/connection.ts";
import { CallContext } from "../rpc/context.ts";
import { errorOf } from "../rpc/retry.ts";
import type { Router } from "../rpc/router.ts";
import { StallMonitor } from "./stallMonitor.ts";

export interface WatchPorts {
  readonly router: Router;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly hold: () => Cancel;
  readonly requestTimeoutMs: number;
  /** Called when the watch has ended. */
  readonly ended: (watch: KeyWatch) => void;
}

interface WatchPlan {
  readonly range: KeyRange;
  /** The first revision to deliver, or 0 to start after all acknowledged writes. */
  readonly from: number;
  readonly previous: boolean;
  readonly filter: WatchFilter;
  readonly progress: boolean;
  readonly signal: AbortSignal | undefined;
}

/** Why the stream from one node ended. */
type StreamEnd =
  | { readonly kind: "lost"; readonly reason: string }
  | { readonly kind: "failed"; readonly failure: Failure }
  | { readonly kind: "late" }
  | { readonly kind: "over"; readonly error: unknown };

const backoff: Backoff = { firstMs: 10, capMs: 1_000 };
/** The backoff before this many tries adds up to about one second. */
const triesBeforeWarning = 8;

class KeyWatch implements Watch<WatchEvent> {
  readonly #ports: WatchPorts;
  readonly #plan: WatchPlan;
  readonly #queue: WatchQueue;
  readonly #monitor: StallMonitor;
  readonly #startedOrOver: Wakeup = new Wakeup();
  readonly #removeAbortListener: Cancel;
  /** The next revision to deliver, or 0 until a node reports the start revision. */
  #next: number;
  /** The cluster that `#next` refers to. */
  #clusterId: string | undefined;
  #startedAfter: number | undefined;
  #part: QueuedEvent[] = [];
  #isOver = false;
  #error: unknown;
  #context: CallContext | undefined;
  #finishStream: (end: StreamEnd) => void = () => {};
  #sendCredit: (consumedBytes: number) => void = () => {};
  #stream = 0;
  #hasStarted = false;
  #consumedBytes = 0;
  #creditedBytes = 0;
  #release: Cancel | undefined;

  constructor(ports: WatchPorts, plan: WatchPlan) {
    this.#ports = ports;
    this.#plan = plan;
    this.#next = plan.from;
    this.#clusterId = plan.from === 0 ? undefined : ports.router.clusterId;
    this.#queue = new WatchQueue((item) => this.#onConsumed(item));
    this.#monitor = new StallMonitor(ports.clock);
    exposeStall(this, () => (this.#isOver ? undefined : this.#monitor.stall));
    const { signal } = plan;
    const abort = (): void => {
      const options = { cause: signal?.reason };
      this.finish(new QuorateError("ABORTED", "The watch was aborted.", options));
    };
    this.#removeAbortListener = onAbort(signal, abort);
    if (signal?.aborted) abort();
    void this.#run();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Promise<IteratorResult<WatchEvent, undefined>> {
    const result = this.#queue.next();
    if (this.#queue.isAwaited) {
      this.#release ??= this.#ports.hold();
      this.#monitor.consumerWaits();
    }
    try {
      return await result;
    } finally {
      if (!this.#queue.isAwaited) {
        this.#release?.();
        this.#release = undefined;
        this.#monitor.consumerWorks();
      }
    }
  }

  async return(): Promise<IteratorResult<WatchEvent, undefined>> {
    this.finish(undefined);
    this.#queue.drop();
    return { done: true, value: undefined };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  async started(options: { readonly timeoutMs?: number } = {}): Promise<{ readonly revision: number }> {
    checkOptions("watch.started", options);
    const { clock, hold, router } = this.#ports;
    const { timeoutMs = this.#ports.requestTimeoutMs } = options;
    using context = new CallContext(clock, { timeoutMs });
    if (this.#startedAfter === undefined && !this.#isOver) {
      await this.#startedOrOver.wait(context).finally(hold());
    }
    if (this.#startedAfter !== undefined) return { revision: this.#startedAfter };
    if (this.#isOver) throw this.#error ?? new QuorateError("CLOSED", "The watch was closed.");
    const endpoints = `Endpoints: ${router.endpointSet.report()}.`;
    throw new QuorateError(
      "TIMED_OUT",
      `Timed out after ${timeoutMs} ms waiting for the watch to start. ${endpoints}`,
      {
        retryable: true,
      },
    );
  }

  /** Ends the watch. If `error` is defined, the consumer receives it. Further calls do nothing. */
  finish(error: unknown): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#error = error;
    this.#removeAbortListener();
    this.#queue.end(error);
    this.#finishStream({ kind: "over", error });
    this.#context?.end({ kind: "closed", reason: "The watch has ended." });
    this.#startedOrOver.wake();
    this.#ports.ended(this);
  }

  async #run(): Promise<void> {
    for (let tries = 0; !this.#isOver; tries += 1) {
      const { clock, router, logger } = this.#ports;
      await this.#queue.room();
      if (this.#isOver) return;
      const pauseMs = tries > 1 ? backoffMs(router.random, backoff, tries - 2) : 0;
      // Add the backoff to the timeout, so that the backoff does not reduce the time for finding a node.
      using context = new CallContext(clock, { timeoutMs: pauseMs + this.#ports.requestTimeoutMs });
      this.#context = context;
      try {
        if (pauseMs > 0) await sleep(clock, pauseMs, context);
        const connection = await router.pick("current", context);
        if (connection === undefined || this.#isOver) continue;
        if (this.#clusterId !== undefined && this.#clusterId !== connection.clusterId) {
          throw clusterChanged(this.#clusterId, connection.clusterId);
        }
        const end = await this.#streamFrom(connection);
        if (this.#hasStarted) tries = 0;
        if (end.kind === "failed") {
          if (!end.failure.retryable) this.finish(errorOf(end.failure, "none"));
          else router.reportFailure("current", connection, end.failure.message);
          if (tries === triesBeforeWarning) {
            logger.warn(
              { err: errorOf(end.failure, "none") },
              "The nodes refuse a watch, which keeps trying.",
            );
          }
        } else if (end.kind === "late") {
          router.reportFailure("current", connection, "too slow for the changes of a watch");
        } else if (end.kind === "lost") {
          if (connection.hasTimedOut) this.#monitor.connectionWentSilent();
          logger.debug(
            { endpoint: connection.endpoint, reason: end.reason },
            "Resuming a watch after a lost connection.",
          );
        }
      } catch (error) {
        // All nodes refuse this client, or the cluster was replaced.
        this.finish(error);
      }
    }
  }

  /** Streams from one node, and resolves when that stream ends. */
  #streamFrom(connection: Connection): Promise<StreamEnd> {
    const { range, previous, filter } = this.#plan;
    this.#stream += 1;
    this.#hasStarted = false;
    this.#part = [];
    this.#consumedBytes = 0;
    this.#creditedBytes = 0;
    return new Promise((resolve) => {
      const opened = connection.openStream(
        { kind: "watch", range, from: this.#next, filter, previous },
        {
          received: (body) => this.#received(body, connection),
          lost: (reason) => finish({ kind: "lost", reason }),
        },
      );
      const finish = (end: StreamEnd): void => {
        this.#finishStream = () => {};
        this.#sendCredit = () => {};
        if (opened.kind === "open") opened.close();
        resolve(end);
      };
      if (opened.kind === "open") {
        this.#finishStream = finish;
        this.#sendCredit = opened.credit;
      } else resolve({ kind: "lost", reason: opened.reason });
    });
  }

  #received(body: ResponseBody, connection: Connection): void {
    switch (body.kind) {
      case "watching":
        this.#clusterId = connection.clusterId;
        this.#ports.router.servedBy(connection, body.revision);
        this.#onStarted(body.revision);
        return;
      case "changed":
        this.#monitor.received(connection.lag.ageOf(body.revision));
        this.#changed(body.revision, body.changes, body.more);
        return;
      case "watchProgress":
        this.#progressed(body.revision);
        return;
      case "compacted":
        this.finish(new CompactedError(`the watch needs revision ${this.#next}`, body.oldestRevision));
        return;
      case "overflowed":
        this.finish(new OverflowError(body.revision));
        return;
      case "failed":
        this.#finishStream({ kind: "failed", failure: body.failure });
        return;
      default: {
        const message = `Unexpected response "${body.kind}" to a watch.`;
        this.finish(new QuorateError("PROTOCOL_MISMATCH", message));
      }
    }
  }

  #onStarted(revision: number): void {
    this.#hasStarted = true;
    this.#next = Math.max(this.#next, revision + 1);
    this.#startedAfter ??= revision;
    this.#startedOrOver.wake();
  }

  #changed(revision: number, changes: readonly WatchedChange[], more: boolean): void {
    if (revision < this.#next) return;
    // Decode each part when it arrives, so that a large revision does not block the event loop.
    for (const [at, change] of changes.entries()) {
      const event = eventOf(change, revision, !more && at === changes.length - 1);
      this.#part.push({ event, bytes: changeBytes(change), stream: this.#stream });
    }
    if (more) return;
    this.#monitor.advanced();
    this.#next = revision + 1;
    for (const item of this.#part.splice(0)) this.#queue.push(item);
    // The watch moves only after a whole revision, so that it advances however slow every link is.
    if (this.#monitor.claimMove()) this.#finishStream({ kind: "late" });
  }

  #progressed(revision: number): void {
    if (!this.#hasStarted || revision < this.#next) return;
    this.#monitor.advanced();
    this.#next = revision + 1;
    if (!this.#plan.progress) return;
    this.#queue.push({ event: { kind: "progress", revision }, bytes: 0, stream: this.#stream });
  }

  #onConsumed({ bytes, stream }: QueuedEvent): void {
    if (stream !== this.#stream) return;
    this.#consumedBytes += bytes;
    if (this.#consumedBytes - this.#creditedBytes < watchWindowBytes / 4) return;
    this.#creditedBytes = this.#consumedBytes;
    this.#sendCredit(this.#consumedBytes);
  }
}

function eventOf(change: WatchedChange, revision: number, last: boolean): ChangeEvent {
  const key = textOfByteString(change.key);
  const keyBytes = bytesOf(change.key);
  const previous = change.previous && keyValueOf(change.previous, false);
  return refusingEventNames(
    change.pair === undefined
      ? { kind: "delete", key, keyBytes, revision, last, previous }
      : { kind: "put", key, keyBytes, revision, last, previous, entry: keyValueOf(change.pair, false) },
  );
}

interface QueuedEvent {
  readonly event: WatchEvent;
  /** The number of bytes that this event uses in the flow control window of `stream`. */
  readonly bytes: number;
  readonly stream: number;
}

interface Waiter {
  readonly resolve: (result: IteratorResult<WatchEvent, undefined>) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * Buffers undelivered events. Each new stream may send a full flow control window of events. To keep the buffer
 * bounded, the watch waits for `room()` before it opens another stream.
 */
class WatchQueue {
  readonly #onConsumed: (item: QueuedEvent) => void;
  #items: QueuedEvent[] = [];
  #at = 0;
  readonly #waiters: Waiter[] = [];
  #end: { readonly error: unknown } | undefined;
  #waitingBytes = 0;
  readonly #room: Wakeup = new Wakeup();

  constructor(onConsumed: (item: QueuedEvent) => void) {
    this.#onConsumed = onConsumed;
  }

  get isAwaited(): boolean {
    return this.#waiters.length > 0;
  }

  /** Resolves when the buffered events fill less than one flow control window, or when the queue has ended. */
  room(): Promise<void> {
    if (this.#end !== undefined || this.#waitingBytes < watchWindowBytes) return Promise.resolve();
    return this.#room.wait();
  }

  push(item: QueuedEvent): void {
    if (this.#end !== undefined) return;
    const waiter = this.#waiters.shift();
    if (waiter !== undefined) {
      this.#onConsumed(item);
      waiter.resolve({ done: false, value: item.event });
      return;
    }
    const isNewerProgress = item.event.kind === "progress" && this.#items.at(-1)?.event.kind === "progress";
    if (isNewerProgress && this.#at < this.#items.length) this.#items.pop();
    this.#items.push(item);
    this.#waitingBytes += item.bytes;
  }

  /** Ends the queue with an optional error. Buffered events are delivered first. */
  end(error: unknown): void {
    if (this.#end !== undefined) return;
    this.#end = { error };
    this.#room.wake();
    for (const waiter of this.#waiters.splice(0)) this.#deliver(waiter);
  }

  /** Ends the queue and discards buffered events. */
  drop(): void {
    this.#items = [];
    this.#at = 0;
    this.#end = { error: undefined };
    this.#room.wake();
    for (const waiter of this.#waiters.splice(0)) this.#deliver(waiter);
  }

  next(): Promise<IteratorResult<WatchEvent, undefined>> {
    return new Promise((resolve, reject) => this.#deliver({ resolve, reject }));
  }

  #deliver(waiter: Waiter): void {
    const item = this.#items[this.#at];
    if (item !== undefined) {
      this.#advance();
      this.#waitingBytes -= item.bytes;
      if (this.#waitingBytes < watchWindowBytes) this.#room.wake();
      this.#onConsumed(item);
      waiter.resolve({ done: false, value: item.event });
    } else if (this.#end === undefined) {
      this.#waiters.push(waiter);
    } else if (this.#end.error === undefined) {
      waiter.resolve({ done: true, value: undefined });
    } else {
      const { error } = this.#end;
      this.#end = { error: undefined };
      waiter.reject(error);
    }
  }

  #advance(): void {
    this.#at += 1;
    if (this.#at < 1_024 && this.#at < this.#items.length) return;
    this.#items = this.#items.slice(this.#at);
    this.#at = 0;
  }
}

const maxWatches = 65_536;

/** Tracks a client's open watches, limits their number, and ends them when the client closes. */
export class Watches {
  readonly #ports: Omit<WatchPorts, "ended">;
  readonly #open: Set<KeyWatch> = new Set();
  #closeReason: string | undefined;

  constructor(ports: Omit<WatchPorts, "ended">) {
    this.#ports = ports;
  }

  /** Describes the first watch that has stalled, if there is one. */
  get stall(): string | undefined {
    return [...this.#open].map(stallOf).find((stall) => stall !== undefined);
  }

  /** Throws `INVALID_ARGUMENT`, `CLOSED` or `OVERLOADED`. Later errors are reported through the iterator. */
  open(keys: KeySet, options: WatchOptions = {}): Watch<WatchEvent> {
    const { from = 0, prevKv = false, filter, progress = false, signal } = options;
    const range = rangeOf(keys);
    if (this.#closeReason !== undefined) throw new QuorateError("CLOSED", this.#closeReason);
    if (this.#open.size >= maxWatches) {
      throw new QuorateError(
        "OVERLOADED",
        `Too many open watches (limit: ${maxWatches}). Close some first.`,
        {
          retryable: true,
        },
      );
    }
    const watch = new KeyWatch(
      { ...this.#ports, ended: (ended) => this.#open.delete(ended) },
      { range, from, previous: prevKv, filter: filter ?? "all", progress, signal },
    );
    if (!signal?.aborted) this.#open.add(watch);
    return watch;
  }

  close(reason: string, hasFailed: boolean): void {
    this.#closeReason ??= reason;
    for (const watch of [...this.#open]) {
      watch.finish(hasFailed ? new QuorateError("CLOSED", reason) : undefined);
    }
  }
}
