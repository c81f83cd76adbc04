/**
 * Matches receivers with messages. Each receiver registers a sequence key that is attached to its session, and the nth
 * receiver claims the nth ready message. A claim removes both the receiver's key and the ready message. Later receivers
 * and later messages all move up by one position, so no other receiver's match changes. Receivers can therefore claim
 * in parallel without conflicts. The matching affects only fairness and cost. A delivery is exclusive because the claim
 * is a transaction that fails if the message is no longer ready.
 *
 * The receivers form a line in order of registration. Only the first few sessions in the line watch for messages, and
 * each of those sessions uses its first receiver to do so. Every other receiver watches only the receivers just ahead
 * of it. As a result, a change wakes only a few receivers, however long the line is.
 */

import { type Outcome, onAbort, QuorateError } from "@quorate/base";
import { maxListLimit, maxRequestTimeoutMs, maxTransactionOps } from "@quorate/protocol";
import type { Page } from "../../api/kv.ts";
import type { ReceiveOptions } from "../../api/queue.ts";
import type { KeyValue, Value } from "../../api/types.ts";
import { CompactedError } from "../../errors.ts";
import { CloseHooks, retrying } from "../recipe.ts";
import { Delivery } from "./delivery.ts";
import { minVisibilityTimeoutMs, prefixOf, type QueueContext, requireDuration } from "./layout.ts";

/**
 * How many sessions at the front of the line watch for messages. If the process of the first session dies, one of the
 * other watching sessions removes that process's receivers.
 */
const watchingSessions = 3;
/**
 * The time within which the first receiver must claim its message. After this time, other receivers remove that
 * receiver from the line.
 */
const claimWindowMs = 2_000;
const maxListedReceivers = 256;
const maxFronts = 1_024;

/**
 * Maps each queue name to a pair: the first receiver's session and the key of the oldest ready message. `sinceMs` is
 * the time when this client first saw that pair. All queue objects of a client share the map. Otherwise, an application
 * that creates a new queue object for each call would lose `sinceMs` between calls.
 */
export type Fronts = Map<string, { readonly pair: string; readonly sinceMs: number }>;

/** One call of `receive` or `tryReceive`. */
interface Receiver {
  readonly waits: boolean;
  readonly visibilityTimeoutMs: number;
  /** Aborts when the caller no longer waits. */
  readonly signal: AbortSignal;
  /** The receiver's key, if it is registered. */
  key: string | undefined;
  /** `unknown` once the receiver may have claimed a message. */
  outcome: Outcome;
}

/** One receiver's view of the line at `revision`. */
interface Line {
  readonly revision: number;
  readonly own: KeyValue | undefined;
  /** The closest receivers ahead, closest first. */
  readonly ahead: readonly KeyValue[];
  /** The total number of receivers ahead, including those that `ahead` omits. */
  readonly position: number;
  /** The oldest ready messages, without their bodies. */
  readonly ready: readonly KeyValue[];
}

export class Receivers<Body> {
  readonly #queue: QueueContext;
  readonly #closed = new AbortController();
  readonly #closeHooks: CloseHooks;
  readonly #fronts: Fronts;

  constructor(queue: QueueContext, fronts: Fronts) {
    this.#queue = queue;
    this.#closeHooks = new CloseHooks(queue.clock);
    this.#fronts = fronts;
  }

  async close(): Promise<void> {
    this.#closed.abort();
    await this.#closeHooks.run()?.finally(this.#queue.hold());
  }

  /** Rejects as soon as the caller gives up. Writes in flight finish in the background, and are then undone. */
  async receive(waits: boolean, options: ReceiveOptions): Promise<Delivery<Body> | undefined> {
    const { clock, meter, name, requestTimeoutMs } = this.#queue;
    const {
      signal,
      visibilityTimeoutMs = this.#queue.visibilityTimeoutMs,
      timeoutMs = waits ? undefined : requestTimeoutMs,
    } = options;
    requireDuration("visibilityTimeoutMs", visibilityTimeoutMs, minVisibilityTimeoutMs);
    requireDuration("timeoutMs", Math.ceil(timeoutMs ?? 1), 1);
    const stopped = new AbortController();
    const receiver: Receiver = {
      waits,
      visibilityTimeoutMs,
      signal: stopped.signal,
      key: undefined,
      outcome: "none",
    };
    const stop = (code: "ABORTED" | "CLOSED" | "TIMED_OUT", what: string) => () => {
      const info = { outcome: receiver.outcome, retryable: code === "TIMED_OUT", cause: signal?.reason };
      stopped.abort(
        new QuorateError(code, `${what} waiting for a message from queue ${JSON.stringify(name)}.`, info),
      );
    };
    const [abort, close] = [
      stop("ABORTED", "The call was aborted while"),
      stop("CLOSED", "The queue was closed while"),
    ];
    if (signal?.aborted) abort();
    if (this.#closed.signal.aborted) close();
    stopped.signal.throwIfAborted();
    const cleanups = [meter.track("waiting"), onAbort(signal, abort), onAbort(this.#closed.signal, close)];
    if (timeoutMs !== undefined)
      cleanups.push(clock.after(timeoutMs, stop("TIMED_OUT", `Timed out after ${timeoutMs} ms`)));
    return new Promise<Delivery<Body> | undefined>((resolve, reject) => {
      onAbort(stopped.signal, () => reject(stopped.signal.reason));
      const finished = retrying(this.#queue, stopped.signal, () => this.#run(receiver))
        .then((delivery) => (stopped.signal.aborted ? delivery?.unclaim() : resolve(delivery)), reject)
        .then(() => this.#leave(receiver));
      // Make close() wait until the claim is undone. Otherwise a message that the application never saw would use up
      // one of its delivery attempts.
      const undo = (): Promise<void> | undefined => {
        close();
        return receiver.outcome === "none" ? undefined : finished;
      };
      void finished.finally(this.#closeHooks.add(undo)).finally(this.#queue.closeHooks.add(undo));
    }).finally(() => {
      for (const cleanup of cleanups) cleanup();
    });
  }

  async #run(receiver: Receiver): Promise<Delivery<Body> | undefined> {
    if (!receiver.waits && (await this.#listReady(receiver, 1)).entries.length === 0) return undefined;
    while (!receiver.signal.aborted) {
      try {
        receiver.key ??= await this.#register();
        const line = await this.#readLine(receiver);
        // The receiver's key is gone if its session ended or if another receiver deleted the key.
        if (receiver.key !== line.own?.key) {
          await this.#leave(receiver);
          continue;
        }
        const recheckMs = await this.#removeStalled(receiver, line);
        if (recheckMs === 0) continue;
        const match = line.ready[line.position];
        if (match !== undefined) {
          const delivery = await this.#claim(receiver, match.key);
          if (delivery !== undefined) return delivery;
        } else if (receiver.waits) await this.#waitForChange(receiver, line, recheckMs);
        else break;
      } catch (error) {
        if (!(error instanceof QuorateError && ["COMPACTED", "SESSION_ENDED"].includes(error.code)))
          throw error;
      }
    }
    return undefined;
  }

  /**
   * Creates the receiver's key. The request cannot be cancelled, because the client needs the key from the response in
   * order to delete that key later. If the store is full, returns undefined, and the receiver acts as the last in line.
   */
  async #register(): Promise<string | undefined> {
    const options = { attached: true, timeoutMs: maxRequestTimeoutMs };
    try {
      return (await this.#queue.kv.putSequential(prefixOf(this.#queue, "waiting"), "", options)).key;
    } catch (error) {
      if (error instanceof QuorateError && error.code === "QUOTA_EXCEEDED") return undefined;
      throw error;
    }
  }

  /** Never rejects. If the delete fails, the key is removed when its session ends. */
  async #leave(receiver: Receiver): Promise<void> {
    const { kv, logger } = this.#queue;
    const { key } = receiver;
    if (key === undefined) return;
    receiver.key = undefined;
    await retrying(this.#queue, undefined, () => kv.delete(key)).catch((error: unknown) =>
      logger.debug({ key, error: String(error) }, "Failed to remove a receiver from its queue."),
    );
  }

  /** Returns the end of a range that includes the receiver's key. */
  #endOf({ key }: Receiver): string {
    return `${key ?? prefixOf(this.#queue, "waiting")}~`;
  }

  async #readLine(receiver: Receiver): Promise<Line> {
    const {
      entries,
      count = 0,
      revision,
    } = await this.#queue.kv.list(
      { from: prefixOf(this.#queue, "waiting"), to: this.#endOf(receiver) },
      { order: "descending", limit: maxListedReceivers, count: true, signal: receiver.signal },
    );
    const own = entries.find(({ key }) => key === receiver.key);
    const position = own === undefined ? count : count - 1;
    const limit = Math.min(position + 1, maxListLimit);
    const ready = await this.#listReady(receiver, limit, revision).catch((error: unknown) => {
      if (error instanceof CompactedError) return this.#listReady(receiver, limit);
      throw error;
    });
    return { revision, own, position, ahead: entries.filter((entry) => entry !== own), ready: ready.entries };
  }

  #listReady({ signal }: Receiver, limit: number, revision = 0): Promise<Page> {
    const options = { limit, keysOnly: true, signal, ...(revision === 0 ? {} : { revision }) };
    return this.#queue.kv.list({ prefix: prefixOf(this.#queue, "ready") }, options);
  }

  /**
   * If the first receiver in the line does not claim its message in time, this method removes that receiver, and all
   * other receivers in the same session. If the session's process is still alive, its receivers register again. Returns
   * the time until the next check is due, which is 0 after a removal.
   */
  async #removeStalled(
    { signal }: Receiver,
    { own, ahead, position, ready: [message] }: Line,
  ): Promise<number | undefined> {
    const { kv, clock, meter } = this.#queue;
    if (message === undefined) return undefined;
    const waiting = { prefix: prefixOf(this.#queue, "waiting") };
    const front =
      ahead.length < position
        ? (await kv.list(waiting, { limit: maxTransactionOps, signal })).entries
        : ahead.toReversed();
    const [first] = front;
    if (first === undefined || first.session === own?.session) return undefined;
    const leftMs = this.#firstSeenMs(`${first.session} ${message.key}`) + claimWindowMs - clock.nowMs();
    if (leftMs > 0) return Math.ceil(leftMs);
    const stalled = front.filter(({ session }) => session === first.session).slice(0, maxTransactionOps);
    await kv
      .txn()
      .then(...stalled.map(({ key }) => ({ delete: key })))
      .commit({ signal });
    meter.count("skipped_stalled");
    return 0;
  }

  #firstSeenMs(pair: string): number {
    const { name, clock } = this.#queue;
    const known = this.#fronts.get(name);
    if (known?.pair === pair) return known.sinceMs;
    const sinceMs = clock.nowMs();
    this.#fronts.set(name, { pair, sinceMs });
    if (this.#fronts.size > maxFronts) this.#fronts.delete(this.#fronts.keys().next().value as string);
    return sinceMs;
  }

  async #claim(receiver: Receiver, key: string): Promise<Delivery<Body> | undefined> {
    const { kv, meter } = this.#queue;
    const entry = await kv.get<Value>(key, { signal: receiver.signal });
    if (entry === undefined || receiver.signal.aborted) return undefined;
    const delivery = new Delivery<Body>(this.#queue, entry, receiver.visibilityTimeoutMs);
    receiver.outcome = "unknown";
    if (!(await delivery.claim(receiver.key === undefined ? [] : [{ delete: receiver.key }]))) {
      meter.count("claim_conflict");
      return undefined;
    }
    receiver.key = undefined;
    meter.count("received");
    if (delivery.remainingMs() > 0) return delivery;
    await delivery.unclaim();
    return undefined;
  }

  async #waitForChange(
    receiver: Receiver,
    { own, ahead, revision }: Line,
    recheckMs: number | undefined,
  ): Promise<void> {
    const { kv, clock, meter } = this.#queue;
    const sessions = new Set<number | null>();
    const furthest = ahead.find(
      ({ session }) => session === own?.session || sessions.add(session).size === watchingSessions,
    );
    const from = furthest?.key ?? prefixOf(this.#queue, "ready");
    const watch = kv.watch(
      { from, to: this.#endOf(receiver) },
      { from: revision + 1, signal: receiver.signal },
    );
    const cancel =
      recheckMs === undefined || furthest !== undefined
        ? undefined
        : clock.after(recheckMs, () => void watch.return());
    try {
      await watch.next();
      meter.count("woken");
    } finally {
      cancel?.();
      await watch.return();
    }
  }
}
