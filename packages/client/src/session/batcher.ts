/**
 * Sends the commands that a session issues in one turn of the event loop as one request, with one retry loop and one
 * response. The commands of an attempt run in call order, but are not atomic with each other.
 *
 * Each call keeps its own deadline and signal. A call that gives up is left out of all later attempts, so its outcome
 * is `none` unless an earlier attempt may have run.
 */

import { type Cancel, type Clock, QuorateError } from "@quorate/base";
import {
  type Command,
  encodeBatch,
  type Failure,
  isBatchable,
  maxBatchBytes,
  maxBatchCommands,
  maxBatchReceives,
  type RequestBody,
  type WriteResponse,
} from "@quorate/protocol";
import { CallContext } from "../rpc/context.ts";
import {
  type CallPolicy,
  type CallResult,
  errorOf,
  type Retrier,
  type SharedRequest,
  unexpectedResponse,
} from "../rpc/retry.ts";
import { isTraced, requestChannel, traced } from "../tracing.ts";
import { adviceFor, type Executed } from "./writer.ts";

interface Call {
  readonly command: Command;
  readonly proposal: Uint8Array;
  readonly context: CallContext;
  readonly resolve: (executed: Executed) => void;
  readonly reject: (error: unknown) => void;
  removeListener: Cancel | undefined;
  isSettled: boolean;
}

interface BatchPorts {
  readonly retrier: Retrier;
  readonly clock: Clock;
  /** The session's cluster. */
  readonly clusterId: string;
}

/** A batch outlives the deadlines of its calls by this much, so that each call reports its own timeout. */
const timeoutMarginMs = 100;

export class CommandBatcher {
  readonly #ports: BatchPorts;
  #open: Batch | undefined;
  #isFlushDeferred = false;

  constructor(ports: BatchPorts) {
    this.#ports = ports;
  }

  /** Rejects if no result arrives. `proposal` must name a session, because it may be sent several times. */
  send(command: Command, proposal: Uint8Array, context: CallContext): Promise<Executed> {
    if (!isTraced(requestChannel)) return this.#add(command, proposal, context);
    const trace = { kind: "write", operation: command.kind } as const;
    return traced(requestChannel, trace, () => this.#add(command, proposal, context));
  }

  #add(command: Command, proposal: Uint8Array, context: CallContext): Promise<Executed> {
    const { clock, clusterId } = this.#ports;
    // A call that is bound to another cluster must fail alone.
    const isAlone = !isBatchable(command) || (context.clusterId ?? clusterId) !== clusterId;
    if (isAlone || this.#open?.hasRoomFor(command, proposal) === false) this.#flush();
    this.#open ??= new Batch(this.#ports, !isAlone);
    const executed = this.#open.add(command, proposal, context);
    if (isAlone) this.#flush();
    else if (!this.#isFlushDeferred) {
      this.#isFlushDeferred = true;
      clock.defer(() => {
        this.#isFlushDeferred = false;
        this.#flush();
      });
    }
    return executed;
  }

  #flush(): void {
    void this.#open?.send();
    this.#open = undefined;
  }
}

class Batch implements SharedRequest {
  readonly isDue: boolean;
  mayHaveRun = false;
  lastFailure: Failure | undefined;
  readonly #ports: BatchPorts;
  readonly #startMs: number;
  /** The calls of the latest attempt, in the order of their responses. */
  #calls: Call[] = [];
  #bytes = 0;
  #receives = 0;
  #unsettled = 0;

  constructor(ports: BatchPorts, isDue: boolean) {
    this.#ports = ports;
    this.isDue = isDue;
    this.#startMs = ports.clock.nowMs();
  }

  hasRoomFor({ kind }: Command, { length }: Uint8Array): boolean {
    if (kind === "receiveMessages" && this.#receives >= maxBatchReceives) return false;
    return this.#calls.length < maxBatchCommands && this.#bytes + length <= maxBatchBytes;
  }

  add(command: Command, proposal: Uint8Array, context: CallContext): Promise<Executed> {
    this.#bytes += proposal.length;
    if (command.kind === "receiveMessages") this.#receives += 1;
    this.#unsettled += 1;
    this.#ports.retrier.counts.writes.inFlight += 1;
    return new Promise((resolve, reject) => {
      this.#calls.push({
        command,
        proposal,
        context,
        resolve,
        reject,
        removeListener: undefined,
        isSettled: false,
      });
    });
  }

  nextBody(): RequestBody {
    this.#calls = this.#calls.filter(({ isSettled }) => !isSettled);
    const proposals = this.#calls.map(({ proposal }) => proposal);
    const only = proposals.length === 1 ? proposals[0] : undefined;
    return { kind: "execute", proposal: only ?? encodeBatch(proposals, Buffer.allocUnsafe) };
  }

  /** Settles every call. Never rejects. */
  async send(): Promise<void> {
    const only = this.#calls.length === 1 ? this.#calls[0] : undefined;
    const policy = this.#policy(
      only === undefined ? "read the key or lease to check" : adviceFor(only.command),
    );
    const context = only?.context ?? this.#sharedContext();
    try {
      this.#deliver(await this.#ports.retrier.callShared(this, policy, context));
    } catch (error) {
      for (const call of this.#calls) this.#fail(call, error);
    } finally {
      if (only === undefined) context[Symbol.dispose]();
    }
  }

  #policy(advice: string): CallPolicy {
    const { clusterId } = this.#ports;
    // Safe to resend, because the server deduplicates by sequence number.
    return { target: "leader", resend: "always", hasEffect: true, skipsSendTime: true, advice, clusterId };
  }

  /** Returns a context that ends when the last call has given up. */
  #sharedContext(): CallContext {
    const { clock, retrier } = this.#ports;
    const lastMs = this.#calls.reduce((latest, { context }) => Math.max(latest, context.deadlineMs), 0);
    const shared = new CallContext(clock, {
      timeoutMs: Math.max(0, lastMs - clock.nowMs()) + timeoutMarginMs,
    });
    for (const call of this.#calls) {
      call.removeListener = call.context.onEnd(() => {
        const policy = this.#policy(adviceFor(call.command));
        this.#fail(call, retrier.finalError(this.lastFailure, call.context, policy, this.mayHaveRun));
        if (this.#unsettled === 0) shared.abort();
      });
    }
    return shared;
  }

  #deliver({ body, earlierUnanswered, clusterId }: CallResult): void {
    const responses = body.kind === "executedAll" ? body.responses : body.kind === "executed" ? [body] : [];
    if (responses.length !== this.#calls.length) throw unexpectedResponse("a write", body, "unknown");
    const { clock, retrier } = this.#ports;
    const durationMs = clock.nowMs() - this.#startMs;
    this.#calls.forEach((call, at) => {
      const response = responses[at] as WriteResponse;
      if (response.kind === "failed") {
        const outcome = earlierUnanswered ? "unknown" : response.failure.outcome;
        this.#fail(call, errorOf(response.failure, outcome, adviceFor(call.command)));
      } else if (this.#settle(call)) {
        retrier.counts.writes.latency.record(durationMs);
        call.resolve({ result: response.result, earlierUnanswered, clusterId });
      }
    });
  }

  #fail(call: Call, error: unknown): void {
    if (!this.#settle(call)) return;
    const { counts } = this.#ports.retrier;
    counts.failed(counts.writes, error instanceof QuorateError ? error.code : "INTERNAL");
    call.reject(error);
  }

  /** Returns false if the call was settled before. */
  #settle(call: Call): boolean {
    if (call.isSettled) return false;
    call.isSettled = true;
    call.removeListener?.();
    this.#unsettled -= 1;
    this.#ports.retrier.counts.writes.inFlight -= 1;
    return true;
  }
}
