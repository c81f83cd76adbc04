/**
 * Sends the commands of one session in order, with one retry loop. Commands that are issued in one turn of the event
 * loop share a request, and requests are pipelined. If one fails, the stream waits for the others, and then continues
 * from its oldest unfinished command (go-back-N).
 *
 * The state machine enforces the order: each command names the unfinished command before it, and runs only after that
 * one. Each call keeps its own deadline and signal. A call that gives up is left out of all later attempts.
 */

import { afterEffect, backoffMs, type Cancel, InFlightMap, QuorateError, sleep } from "@quorate/base";
import { clusterChanged, isTraced, requestChannel, traced } from "@quorate/client-base/internal";
import {
  type Command,
  encodeBatch,
  encodeProposal,
  type Failure,
  forVersion,
  isBatchable,
  maxBatchBytes,
  maxBatchCommands,
  maxBatchReceives,
  maxRequestTimeoutMs,
  resultBytes,
  sessionWindow,
  type WriteResponse,
} from "@quorate/protocol";
import type { Attempt, Connection } from "../rpc/connection.ts";
import { CallContext } from "../rpc/context.ts";
import {
  errorOf,
  isFinal,
  isTransient,
  type Retrier,
  retryBackoff,
  unexpectedResponse,
  unknownAdvice,
} from "../rpc/retry.ts";
import type { Router } from "../rpc/router.ts";
import type { Executed } from "./writer.ts";

interface Call {
  readonly sequence: number;
  readonly command: Command;
  readonly context: CallContext;
  readonly startMs: number;
  readonly resolve: (executed: Executed) => void;
  readonly reject: (error: unknown) => void;
  removeListener: Cancel | undefined;
  /** The request in flight that carries the command. */
  batch: Batch | undefined;
  /** True if an earlier attempt may have run, or may still run. */
  isUnanswered: boolean;
}

class Batch {
  readonly calls: Call[] = [];
  readonly proposals: Uint8Array[] = [];
  bytes = 0;
  receives = 0;
  abandoned = 0;
  /** Set if the request has several calls. A single call lends its own context. */
  context: CallContext | undefined;

  hasRoomFor({ kind }: Command, { length }: Uint8Array): boolean {
    if (kind === "receiveMessages" && this.receives >= maxBatchReceives) return false;
    return this.calls.length < maxBatchCommands && this.bytes + length <= maxBatchBytes;
  }

  add(call: Call, proposal: Uint8Array): void {
    call.batch = this;
    this.calls.push(call);
    this.proposals.push(proposal);
    this.bytes += proposal.length;
    if (call.command.kind === "receiveMessages") this.receives += 1;
  }
}

interface StreamOptions {
  /** The session's cluster. */
  readonly clusterId: string;
  /** Maximum number of commands that may wait for room in the session's window. */
  readonly maxWaiting: number;
}

/** Bounds what a retry sends again, and how long a renewal waits behind writes on a slow link. */
const maxInFlightBytes = 2_097_152;
/** A smaller request takes no longer than the status response that would confirm its arrival. */
const minAbandonedBytes = 2_048;
/** A request outlives the deadlines of its calls by this much, so that each call reports its own timeout. */
const timeoutMarginMs = 100;

const responsesFull: Failure = {
  code: "TIMED_OUT",
  message: "The session has no space to store the response.",
  retryable: true,
  outcome: "none",
  leaderEndpoint: "",
};

export class CommandStream {
  /** The size of the responses that the cluster stores because no later command has acknowledged them. */
  unacknowledgedBytes = 0;
  readonly #retrier: Retrier;
  readonly #router: Router;
  readonly #session: number;
  readonly #options: StreamOptions;
  /** The unfinished calls, by sequence number. */
  readonly #calls: InFlightMap<number, Call> = new InFlightMap();
  #next = 1;
  /** Every sequence number below this value is finished. */
  #ackedBelow = 1;
  /** The sequence number at which sending continues. */
  #unsent = 1;
  #lastAbandoned = 0;
  #lastExecuted = 0;
  #inFlightBytes = 0;
  /** The size of the abandoned requests that may still be in transit. */
  #abandonedBytes = 0;
  #isFlushDeferred = false;
  /** True from a failed attempt until the retry. */
  #isStalled = false;
  /** Set while the stream waits for its backoff or for a leader. */
  #waiting: CallContext | undefined;
  #tries = 0;
  /** The latest transient error. */
  #lastFailure: Failure | undefined;

  constructor(ports: { retrier: Retrier; router: Router }, session: number, options: StreamOptions) {
    this.#retrier = ports.retrier;
    this.#router = ports.router;
    this.#session = session;
    this.#options = options;
  }

  get isIdle(): boolean {
    return this.#calls.size === 0;
  }

  /** True if a call has failed with an unknown outcome, and no later command has ruled out that it still runs. */
  get mayRunLate(): boolean {
    return this.#lastAbandoned > this.#lastExecuted;
  }

  /** Returns the sequence number that the next `send` will use. Throws `OVERLOADED` if too many calls are waiting. */
  nextSequence(): number {
    const { maxWaiting } = this.#options;
    if (this.#calls.size < sessionWindow + maxWaiting) return this.#next;
    throw new QuorateError(
      "OVERLOADED",
      `Too many writes in this session: ${sessionWindow} in flight and ${maxWaiting} queued. Wait for some to finish.`,
      { retryable: true },
    );
  }

  /** Rejects if no result arrives. */
  send(command: Command, context: CallContext): Promise<Executed> {
    if (!isTraced(requestChannel)) return this.#add(command, context);
    const trace = { kind: "write", operation: command.kind } as const;
    return traced(requestChannel, trace, () => this.#add(command, context));
  }

  #add(command: Command, context: CallContext): Promise<Executed> {
    return new Promise((resolve, reject) => {
      const call: Call = {
        sequence: this.nextSequence(),
        command,
        context,
        startMs: this.#router.clock.nowMs(),
        resolve,
        reject,
        removeListener: undefined,
        batch: undefined,
        isUnanswered: false,
      };
      this.#calls.set(this.#next++, call);
      this.#retrier.counts.writes.inFlight += 1;
      call.removeListener = context.onEnd(() => this.#abandon(call));
      this.#deferFlush();
    });
  }

  #abandon(call: Call): void {
    const { batch } = call;
    if (batch !== undefined) {
      call.isUnanswered = true;
      if (++batch.abandoned === batch.calls.length) batch.context?.abort();
    }
    this.#fail(call, this.#retrier.finalError(this.#lastFailure, call.context, call.isUnanswered));
  }

  #deferFlush(): void {
    if (this.#isFlushDeferred) return;
    this.#isFlushDeferred = true;
    this.#router.clock.defer(() => {
      this.#isFlushDeferred = false;
      if (this.isIdle || this.#waiting !== undefined) return;
      const connection = this.#isStalled ? undefined : this.#router.known("leader");
      if (connection !== undefined) this.#flush(connection);
      else if (this.#inFlightBytes === 0) void this.#resume();
    });
  }

  /** Finds the leader, and sends it all unfinished commands. Never rejects. */
  async #resume(): Promise<void> {
    const { clock, random } = this.#router;
    using waiting = new CallContext(clock, { timeoutMs: maxRequestTimeoutMs });
    this.#waiting = waiting;
    if (this.#isStalled && ++this.#tries > 1) {
      await sleep(clock, backoffMs(random, retryBackoff, this.#tries - 2), waiting);
    }
    const connection = await this.#router.pick("leader", waiting).catch((error: unknown) => {
      for (const call of [...this.#calls.values()]) this.#fail(call, error);
    });
    if (connection && this.#isStalled) this.#retrier.counts.writes.retries += 1;
    this.#waiting = undefined;
    this.#isStalled = false;
    this.#unsent = this.#ackedBelow;
    if (connection) this.#flush(connection);
    else this.#deferFlush();
  }

  #flush(connection: Connection): void {
    let batch = new Batch();
    const endBatch = (): void => {
      if (batch.calls.length === 0) return;
      void this.#attempt(batch, connection);
      batch = new Batch();
    };
    while (this.#unsent < Math.min(this.#next, this.#ackedBelow + sessionWindow)) {
      if (this.#inFlightBytes + this.#abandonedBytes + batch.bytes >= maxInFlightBytes) break;
      const call = this.#calls.get(this.#unsent++);
      const proposal = call && this.#encode(call, connection);
      if (call === undefined || proposal === undefined) continue;
      const isAlone = !isBatchable(call.command);
      if (isAlone || !batch.hasRoomFor(call.command, proposal)) endBatch();
      batch.add(call, proposal);
      if (isAlone) endBatch();
    }
    endBatch();
    connection.flush();
  }

  /** Returns undefined if the call has failed instead. */
  #encode(call: Call, { clusterId, version }: Connection): Uint8Array | undefined {
    const { sequence, command, context } = call;
    const ackedBelow = this.#ackedBelow;
    let after = sequence - 1;
    while (after >= ackedBelow && !this.#calls.has(after)) after -= 1;
    if (sequence === ackedBelow) this.unacknowledgedBytes = 0;
    try {
      for (const expected of [this.#options.clusterId, context.clusterId ?? clusterId]) {
        if (expected !== clusterId) throw clusterChanged(expected, clusterId);
      }
      const origin = { kind: "session", session: this.#session, sequence, ackedBelow, after } as const;
      return encodeProposal({ origin, command: forVersion(command, version) }, Buffer.allocUnsafe);
    } catch (error) {
      return void this.#fail(call, error);
    }
  }

  async #attempt(batch: Batch, connection: Connection): Promise<void> {
    const { clock } = this.#router;
    const { calls, proposals, bytes } = batch;
    if (calls.length > 1) {
      const lastMs = calls.reduce((latest, { context }) => Math.max(latest, context.deadlineMs), 0);
      const timeoutMs = Math.max(0, lastMs - clock.nowMs()) + timeoutMarginMs;
      batch.context = new CallContext(clock, { timeoutMs });
    }
    const proposal = calls.length > 1 ? encodeBatch(proposals, Buffer.allocUnsafe) : proposals[0];
    this.#inFlightBytes += bytes;
    const attempt = await connection.request(
      { kind: "execute", proposal: proposal as Uint8Array },
      batch.context ?? (calls[0] as Call).context,
    );
    batch.context?.[Symbol.dispose]();
    this.#inFlightBytes -= bytes;
    for (const call of calls) call.batch = undefined;
    if (batch.abandoned < calls.length) this.#conclude(calls, attempt, connection);
    else if (bytes >= minAbandonedBytes) void this.#countUntilRead(bytes, connection);
    if (!this.isIdle && (this.#isStalled || this.#unsent < this.#next)) this.#deferFlush();
  }

  /** Without this, calls that time out on a slow link would queue ever more bytes ahead of the renewals. */
  async #countUntilRead(bytes: number, connection: Connection): Promise<void> {
    using context = new CallContext(this.#router.clock, { timeoutMs: maxRequestTimeoutMs });
    this.#abandonedBytes += bytes;
    await connection.request({ kind: "status" }, context);
    this.#abandonedBytes -= bytes;
    if (!this.isIdle) this.#deferFlush();
  }

  #conclude(calls: readonly Call[], attempt: Attempt, connection: Connection): void {
    if (attempt.kind !== "answered" || attempt.body.kind === "failed") {
      const failure = this.#retrier.failureOf(attempt, "leader", connection, this.#retrier.counts.writes);
      // A final failure ends its own calls, so it cannot be the reason why another call times out.
      this.#lastFailure = isTransient(failure) && !isFinal(failure) ? failure : undefined;
      for (const call of calls) this.#refused(call, failure);
      return;
    }
    const { body } = attempt;
    const responses = body.kind === "executedAll" ? body.responses : body.kind === "executed" ? [body] : [];
    const nowMs = this.#router.clock.nowMs();
    this.#router.servedBy(connection, 0);
    calls.forEach((call, at) => {
      if (responses.length === calls.length) this.#answered(call, responses[at] as WriteResponse, nowMs);
      else this.#fail(call, unexpectedResponse("execute", body));
    });
  }

  #refused(call: Call, failure: Failure): void {
    call.isUnanswered ||= failure.outcome === "unknown";
    if (isFinal(failure)) this.#fail(call, errorOf(failure, call.isUnanswered ? "unknown" : "none"));
    else this.#isStalled = true;
  }

  #answered(call: Call, response: WriteResponse, nowMs: number): void {
    if (response.kind === "failed") return void this.#refused(call, response.failure);
    const { result } = response;
    if (result.kind === "responsesFull") this.#lastFailure = responsesFull;
    if (result.kind === "responsesFull" || result.kind === "outOfOrder") this.#isStalled = true;
    else if (this.#finish(call)) {
      this.#tries = 0;
      this.#lastFailure = undefined;
      this.#lastExecuted = Math.max(this.#lastExecuted, call.sequence);
      this.unacknowledgedBytes += resultBytes(result);
      this.#retrier.counts.writes.latency.record(nowMs - call.startMs);
      call.resolve({ result, earlierUnanswered: call.isUnanswered, clusterId: this.#options.clusterId });
    }
  }

  #fail(call: Call, error: unknown): void {
    if (!this.#finish(call)) return;
    const { counts } = this.#retrier;
    counts.failed(counts.writes, error instanceof QuorateError ? error.code : "INTERNAL");
    if (call.isUnanswered) this.#lastAbandoned = Math.max(this.#lastAbandoned, call.sequence);
    call.reject(call.isUnanswered ? afterEffect(error, unknownAdvice) : error);
  }

  /** Returns false if the call was finished before. */
  #finish(call: Call): boolean {
    if (!this.#calls.delete(call.sequence)) return false;
    call.removeListener?.();
    this.#retrier.counts.writes.inFlight -= 1;
    while (this.#ackedBelow < this.#next && !this.#calls.has(this.#ackedBelow)) this.#ackedBelow += 1;
    if (!this.isIdle) return true;
    this.#waiting?.abort();
    this.#isStalled = false;
    this.#tries = 0;
    this.#lastFailure = undefined;
    return true;
  }
}
