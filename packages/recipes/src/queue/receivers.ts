/**
 * Serves the `receive` calls of one client for one queue, in order. However many calls wait, the client has only one
 * request in flight for them: a command that takes messages, or a long poll that waits for the client's turn.
 */

import { AbortScope, type Cancel, errorText, microtask, onAbort, QuorateError } from "@quorate/base";
import { allowanceMs } from "@quorate/client-base/internal";
import {
  maxReceiveMessages,
  maxRequestTimeoutMs,
  noRetentionMs,
  type ReceivedMessage,
  recipeKey,
} from "@quorate/protocol";
import { retrying } from "../recipe.ts";
import {
  crashBackoffMs,
  crashDelaysMs,
  hideWait,
  maxCrashes,
  randomDelayMs,
  showWait,
  voterPollMs,
} from "../supervision/crashRule.ts";
import type { QueueContext } from "./context.ts";
import { Delivery } from "./delivery.ts";

/** With the default backoff, these take about a day. */
const defaultMaxAttempts = 45;

const pollTimeoutMs = 60_000;
const leaveTimeoutMs = 1_000;
const stallAfterMs = 5_000;

export interface ReceiveCall {
  readonly queue: QueueContext;
  readonly max: number;
  /** If false, the call returns no message instead of waiting. */
  readonly waits: boolean;
  readonly visibilityTimeoutMs: number;
  readonly timeoutMs: number | undefined;
  readonly signal: AbortSignal | undefined;
  /** Aborts when the queue object is closed. */
  readonly closed: AbortSignal;
  /** Gets an error repeatedly while no command succeeds, and undefined when one does. Reads may work meanwhile. */
  readonly onStall?: ((error: QuorateError | undefined) => void) | undefined;
}

interface Pending {
  readonly call: ReceiveCall;
  readonly resolve: (deliveries: Delivery<unknown>[]) => void;
  readonly reject: (error: unknown) => void;
  readonly cleanups: Cancel[];
}

/** Exists while a call is pending or a request is in flight. */
export class Receivers {
  readonly #queue: QueueContext;
  readonly #pending: Set<Pending> = new Set();
  /** The pending calls that do not wait. */
  readonly #trying: Set<Pending> = new Set();
  #polling: AbortScope | undefined;
  #receiving: Promise<boolean> | undefined;
  /** See `awaitMessages`. */
  #ticket = 0;
  #stall: { cancel: Cancel; cause?: unknown } | undefined;
  #isReported = false;

  /** The first call must be added in the same turn. */
  constructor(queue: QueueContext, onIdle: () => void) {
    this.#queue = queue;
    // The calls that are made together share one command.
    microtask(() => void this.#run(onIdle));
  }

  /** Resolves when the command in flight has ended, and the messages that nobody waits for are back in the queue. */
  get undoing(): Promise<unknown> | undefined {
    return this.#receiving;
  }

  /** Rejects as soon as the caller gives up. A command in flight finishes in the background, and is then undone. */
  add(call: ReceiveCall): Promise<Delivery<unknown>[]> {
    const { queue, signal, closed, timeoutMs } = call;
    return new Promise((resolve, reject) => {
      const pending: Pending = { call, resolve, reject, cleanups: [queue.meter.track("waiting")] };
      const abort = (): void => this.#stop(pending, "ABORTED", "The call was aborted while");
      const close = (): void => this.#stop(pending, "CLOSED", "The queue was closed while");
      const timeOut = (): void => this.#stop(pending, "TIMED_OUT", `Timed out after ${timeoutMs} ms`);
      this.#pending.add(pending);
      if (signal?.aborted) return abort();
      if (closed.aborted) return close();
      pending.cleanups.push(onAbort(signal, abort), onAbort(closed, close));
      if (timeoutMs !== undefined) pending.cleanups.push(queue.clock.after(timeoutMs, timeOut));
      if (call.waits) return;
      this.#trying.add(pending);
      this.#polling?.abort();
    });
  }

  #stop(pending: Pending, code: "ABORTED" | "CLOSED" | "TIMED_OUT", what: string): void {
    const message = `${what} waiting for a message from queue ${JSON.stringify(this.#queue.name)}.`;
    const outcome = this.#receiving === undefined ? "none" : "unknown";
    const info = { outcome, retryable: code === "TIMED_OUT", cause: pending.call.signal?.reason } as const;
    this.#remove(pending).reject(new QuorateError(code, message, info));
    if (this.#pending.size === 0) this.#polling?.abort();
  }

  #remove(pending: Pending): Pending {
    this.#pending.delete(pending);
    this.#trying.delete(pending);
    for (const cleanup of pending.cleanups.splice(0)) cleanup();
    return pending;
  }

  /** Never rejects. */
  async #run(onIdle: () => void): Promise<void> {
    const removeHook = this.#queue.closeHooks.add(() => {
      for (const pending of this.#pending) this.#stop(pending, "CLOSED", "The client was closed while");
      return this.#receiving;
    });
    for (let mayHaveMore = true; this.#pending.size > 0; ) {
      try {
        mayHaveMore = await retrying(this.#queue, undefined, () => this.#step(mayHaveMore));
      } catch (error) {
        if (error instanceof QuorateError && ["SESSION_ENDED", "CLUSTER_CHANGED"].includes(error.code)) {
          continue;
        }
        for (const pending of this.#pending) this.#remove(pending).reject(error);
      }
    }
    this.#endStall();
    removeHook();
    onIdle();
  }

  /** Returns whether the queue may have a message for this client. */
  async #step(mayHaveMore: boolean): Promise<boolean> {
    const [first] = this.#pending;
    if (first === undefined) return true;
    if (!mayHaveMore && this.#trying.size === 0) return this.#poll(first.call);
    this.#receiving = this.#receive(first.call);
    this.#stall ??= { cancel: this.#timeStall() };
    const stall = this.#stall;
    try {
      const more = await this.#receiving;
      this.#endStall();
      return more;
    } catch (error) {
      stall.cause = error;
      throw error;
    } finally {
      this.#receiving = undefined;
    }
  }

  #timeStall(): Cancel {
    return this.#queue.clock.after(stallAfterMs, () => {
      const stall = this.#stall;
      if (stall === undefined) return;
      const { cause } = stall;
      const why = cause === undefined ? "" : ` ${errorText(cause)}`;
      const error = new QuorateError("TIMED_OUT", `The cluster does not accept receives.${why}`, { cause });
      stall.cancel = this.#timeStall();
      this.#reportStall(error);
    });
  }

  #endStall(): void {
    this.#stall?.cancel();
    this.#stall = undefined;
    this.#reportStall(undefined);
  }

  #reportStall(error: QuorateError | undefined): void {
    if (error !== undefined || this.#isReported) for (const { call } of this.#pending) call.onStall?.(error);
    this.#isReported = error !== undefined;
  }

  /** Counts the messages that the first calls want, as far as one command can serve these calls. */
  #wanted(first: ReceiveCall): number {
    let wanted = 0;
    for (const { call } of this.#pending) {
      if (wanted >= maxReceiveMessages || !hasSameOptions(first, call)) break;
      wanted += call.max;
    }
    return Math.min(wanted, maxReceiveMessages);
  }

  /** The command cannot be cancelled, because only its response tells which messages to put back. */
  async #receive(first: ReceiveCall): Promise<boolean> {
    const { queue, visibilityTimeoutMs } = first;
    const { clock, meter } = queue;
    const trying = [...this.#trying];
    const deadlineMs = clock.bootMs() + allowanceMs(visibilityTimeoutMs, clock);
    const { messages, term, more, clusterId } = await queue.requests.execute(
      {
        kind: "receiveMessages",
        name: queue.nameBytes,
        max: this.#wanted(first),
        visibilityTimeoutMs,
        maxAttempts: queue.maxAttempts ?? defaultMaxAttempts,
        ...(queue.maxAttempts === undefined && { isDefault: true }),
        maxCrashes,
        crashDelaysMs,
        retentionMs: Math.min(queue.deadLetterRetentionMs, noRetentionMs),
        holder: queue.holderBytes,
      },
      "messagesReceived",
      { timeoutMs: maxRequestTimeoutMs },
    );
    const receipt = { term, clusterId, deadlineMs, visibilityTimeoutMs };
    const deliveryOf = (message: ReceivedMessage) => new Delivery<unknown>(queue, message, receipt);
    const hasCrashed = messages.some(({ crash }) => crash !== undefined);
    const deliveries = (hasCrashed ? await withoutWaiting(queue, messages, deliveryOf) : messages).map(
      deliveryOf,
    );
    if (messages.length > 0) {
      meter.count("received", messages.length);
      this.#ticket = 0;
    }
    for (const pending of this.#pending) {
      if (!deliveries[0]?.remainingMs() || !hasSameOptions(first, pending.call)) break;
      this.#remove(pending).resolve(deliveries.splice(0, pending.call.max));
    }
    if (deliveries.length > 0) {
      await Promise.all(deliveries.map((delivery) => delivery.putBack()));
      return true;
    }
    if (!more) for (const pending of trying) this.#remove(pending).resolve([]);
    return more;
  }

  /** A receive follows each poll, even an empty one, so that all nodes count an idle client as a worker. */
  async #poll(first: ReceiveCall): Promise<true> {
    const { requests, nameBytes: name, meter, logger } = this.#queue;
    const poll = { kind: "awaitMessages", name, session: 0, ticket: this.#ticket } as const;
    this.#polling = new AbortScope();
    const { signal } = this.#polling;
    try {
      const options = { signal, timeoutMs: pollTimeoutMs };
      const { isTurn, ticket } = await requests.request({ ...poll, max: this.#wanted(first) }, options);
      this.#ticket = ticket;
      this.#reportStall(undefined);
      if (isTurn) meter.count("woken");
      return true;
    } catch (error) {
      if (signal.aborted) return true;
      // The leader answers a poll halfway through its timeout, unless it is unreachable or has too many waiters.
      if (error instanceof QuorateError && ["OVERLOADED", "TIMED_OUT"].includes(error.code)) {
        this.#reportStall(error);
      }
      throw error;
    } finally {
      this.#polling = undefined;
      // The leader would otherwise offer a message to this client, and keep it from the others for a moment.
      if (signal.aborted) {
        requests.request({ ...poll, max: 0 }, { timeoutMs: leaveTimeoutMs }).catch((error) => {
          logger.debug({ err: error }, "Failed to stop waiting for a message.");
        });
      }
    }
  }
}

/**
 * Puts back the messages that must wait for a missing voter, and returns the others. A message waits in its queue, so
 * that it takes no slot, and another crash of this process does not count for it.
 */
async function withoutWaiting(
  queue: QueueContext,
  messages: readonly ReceivedMessage[],
  deliveryOf: (message: ReceivedMessage) => Delivery<unknown>,
): Promise<readonly ReceivedMessage[]> {
  const { node } = queue;
  if (node === undefined) return messages;
  const job = recipeKey("queue", queue.name, "");
  const waits = messages.flatMap((message) => {
    const { inRow = 0, agoMs = Infinity } = message.crash ?? {};
    const leftMs = crashBackoffMs(inRow) - agoMs;
    return leftMs > 0 ? [{ message, inRow, leftMs }] : [];
  });
  const [longest] = waits.sort((a, b) => b.leftMs - a.leftMs);
  if (longest === undefined || !(await node.isQuorumAtRisk())) {
    hideWait(queue, job);
    return messages;
  }
  const wait = {
    reason: "voter",
    crashesInRow: longest.inRow,
    untilMs: queue.clock.wallMs() + longest.leftMs,
  } as const;
  // Each receive renews the alarm, so that it ends soon if the message is deleted.
  showWait(queue, job, wait, Math.min(longest.leftMs, Math.max(...crashDelaysMs)));
  await Promise.all(
    waits.map(({ message, inRow, leftMs }) => {
      // Different delays keep the messages from starting together when the voter is back.
      const delayMs = Math.max(voterPollMs, randomDelayMs(String(message.id), inRow));
      return deliveryOf(message).putBack(Math.min(leftMs, delayMs));
    }),
  );
  return messages.filter((each) => !waits.some(({ message }) => message === each));
}

function hasSameOptions(a: ReceiveCall, b: ReceiveCall): boolean {
  return (
    a.visibilityTimeoutMs === b.visibilityTimeoutMs &&
    a.queue.maxAttempts === b.queue.maxAttempts &&
    a.queue.deadLetterRetentionMs === b.queue.deadLetterRetentionMs &&
    a.queue.holder === b.queue.holder
  );
}
