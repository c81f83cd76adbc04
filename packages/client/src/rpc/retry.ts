/**
 * The retry loop. It sends a request until the request succeeds, is unsafe to repeat, or is cancelled.
 *
 * It also determines the `outcome` of errors. If any attempt of a write may have been executed, the outcome
 * is `unknown`.
 */

import {
  afterEffect,
  type Backoff,
  backoffMs,
  type ErrorCode,
  errorCodes,
  type Outcome,
  QuorateError,
  sleep,
} from "@quorate/base";
import {
  CompactedError,
  clusterChanged,
  isTraced,
  requestChannel,
  traced,
} from "@quorate/client-base/internal";
import {
  type Effect,
  type Failure,
  peekCommandKind,
  type RequestBody,
  type RequestCounter,
  RequestCounts,
  type RequestOf,
  type ResponseBody,
  type ResponseTo,
  requestSpecs,
  type Target,
} from "@quorate/protocol";
import type { Attempt, Connection } from "./connection.ts";
import { type BoundOptions, type CallContext, type CallTracker, callOptions } from "./context.ts";
import type { Router } from "./router.ts";

/** What only the caller knows about a request. The rest comes from its row in `requestSpecs`. */
export interface CallPolicy {
  /** Replaces the effect in the row. The effect of `execute` depends on its command. */
  readonly effect?: Effect;
  /** If set, the request fails with `CLUSTER_CHANGED` instead of being sent to another cluster. */
  readonly clusterId?: string | undefined;
}

export interface CallResult<Body = ResponseBody> {
  readonly body: Body;
  /** True if an earlier attempt got no response and may have been executed. */
  readonly earlierUnanswered: boolean;
  /** A lower bound for the send time of the successful attempt, in `bootMs`. Only writes and renewals measure it. */
  readonly sentMs: number;
  /** The cluster that sent the response. */
  readonly clusterId: string;
}

/** A read is not advised, because it can overtake the request. */
export const unknownAdvice =
  "The request may have taken effect, or may still do so. Repeat it only if it is conditional or idempotent.";
/** Transient errors that are retried on the same node. */
const transientCodes: ReadonlySet<string> = new Set([
  "OVERLOADED",
  "MEMBERSHIP_CHANGE_REJECTED",
  "UPGRADE_PENDING",
]);
export const retryBackoff: Backoff = { firstMs: 10, capMs: 500 };

export class Retrier {
  readonly counts: RequestCounts = new RequestCounts();
  readonly #router: Router;

  constructor(router: Router) {
    this.#router = router;
  }

  /** The cluster that the client uses. Undefined before the first response. */
  get clusterId(): string | undefined {
    return this.#router.clusterId;
  }

  /** Rejects unless the response has the kind that the request's row names. */
  async call<Kind extends RequestBody["kind"]>(
    body: RequestOf<Kind>,
    context: CallContext,
    policy?: CallPolicy,
  ): Promise<CallResult<ResponseTo<Kind>>> {
    const { clock } = this.#router;
    const counter = this.counts.of(body);
    if (counter === undefined) return expected(body, await this.#retryLoop(body, policy, context, undefined));
    let reply: CallResult;
    const startMs = clock.nowMs();
    counter.inFlight += 1;
    try {
      reply = await (isTraced(requestChannel)
        ? traced(requestChannel, { kind: counter.kind, operation: operationOf(body) }, () =>
            this.#retryLoop(body, policy, context, counter),
          )
        : this.#retryLoop(body, policy, context, counter));
      counter.latency.record(clock.nowMs() - startMs);
    } catch (error) {
      this.counts.failed(counter, error instanceof QuorateError ? error.code : "INTERNAL");
      throw error;
    } finally {
      counter.inFlight -= 1;
    }
    return expected(body, reply);
  }

  async #retryLoop(
    request: RequestBody,
    policy: CallPolicy | undefined,
    context: CallContext,
    counter: RequestCounter | undefined,
  ): Promise<CallResult> {
    const spec = requestSpecs[request.kind];
    const { target } = spec;
    const effect = policy?.effect ?? spec.effect;
    const hasEffect = effect !== "none";
    // Reading the clock can take a system call.
    const needsSendTime = spec.class === "write" || spec.class === "renewal";
    let clusterId = policy?.clusterId;
    let unanswered = false;
    /** The latest transient error. */
    let lastFailure: Failure | undefined;
    for (let tries = 0; ; tries += 1) {
      if (tries > 1) {
        const { clock, random } = this.#router;
        await sleep(clock, backoffMs(random, retryBackoff, tries - 2), context);
      }
      const isPlainRead = tries === 0 && !hasEffect && context.ended === undefined;
      const known = isPlainRead ? this.#router.known(target) : undefined;
      const connection = known ?? (await this.#pick(target, context, unanswered && hasEffect));
      if (connection === undefined) {
        throw this.finalError(lastFailure, context, unanswered && hasEffect);
      }
      requireCluster(clusterId, connection, unanswered && hasEffect);
      requireCluster(context.clusterId, connection, unanswered && hasEffect);
      if (tries > 0 && counter !== undefined) counter.retries += 1;
      const sentMs = needsSendTime ? this.#router.clock.bootMs() : -Infinity;
      const attempt = await connection.request(request, context);
      if (attempt.kind === "answered" && attempt.body.kind !== "failed") {
        this.#router.servedBy(connection, "revision" in attempt.body ? attempt.body.revision : 0);
        return { body: attempt.body, earlierUnanswered: unanswered, sentMs, clusterId: connection.clusterId };
      }
      const failure = this.failureOf(attempt, target, connection, counter);
      unanswered ||= failure.outcome === "unknown";
      if (isTransient(failure)) lastFailure = failure;
      // If the attempt failed only because the call was cancelled, keep the previous error for the report.
      else if (context.ended === undefined) lastFailure = undefined;
      const outcome = unanswered && hasEffect ? "unknown" : "none";
      // Retry only on this cluster. It may have executed the request, and another cluster would not recognize the retry
      // as a duplicate.
      if (outcome === "unknown") clusterId = connection.clusterId;
      // The next iteration throws the error that matches the reason for the cancellation.
      if (context.ended !== undefined) continue;
      if (isFinal(failure) || (effect === "once" && mayRunTwice(failure))) {
        throw errorOf(failure, outcome);
      }
    }
  }

  #pick(target: Target, context: CallContext, isUnknown: boolean): Promise<Connection | undefined> {
    const picked = this.#router.pick(target, context);
    return isUnknown
      ? picked.catch((error: unknown) => Promise.reject(afterEffect(error, unknownAdvice)))
      : picked;
  }

  /** Converts an unsuccessful attempt to a failure, and tells the router if the request should go to another node. */
  failureOf(attempt: Attempt, target: Target, connection: Connection, counter?: RequestCounter): Failure {
    if (attempt.kind === "answered") {
      if (attempt.body.kind !== "failed") throw new Error("Expected a failure response.");
      const { failure } = attempt.body;
      if (failure.code === "NOT_LEADER" && counter !== undefined) counter.redirects += 1;
      if (!isTransient(failure) && failure.retryable) {
        this.#router.reportFailure(target, connection, failure.message, failure.leaderEndpoint);
      }
      return failure;
    }
    return {
      code: "UNAVAILABLE",
      message: `${attempt.reason}.`,
      retryable: true,
      outcome: attempt.kind === "unsent" ? "none" : "unknown",
      leaderEndpoint: "",
    };
  }

  /**
   * Returns the error for a cancelled call. After a timeout, reports the latest transient error as the likely
   * cause.
   */
  finalError(lastFailure: Failure | undefined, context: CallContext, isUnknown: boolean): QuorateError {
    const { ended } = context;
    if (ended?.kind !== "timedOut" || lastFailure === undefined) return this.ended(context, isUnknown);
    const detail = ` The request was retried for ${ended.timeoutMs} ms.`;
    if (!isUnknown) return errorOf({ ...lastFailure, message: lastFailure.message + detail }, "none");
    return this.ended(context, true, errorOf(lastFailure, "none"));
  }

  /**
   * Returns the error that matches the reason why the context was cancelled. A timeout error also quotes `lastError`,
   * which explains why the last attempt failed, and has it as its `cause`.
   */
  ended(context: CallContext, isUnknown: boolean, lastError?: QuorateError): QuorateError {
    const outcome: Outcome = isUnknown ? "unknown" : "none";
    const hint = isUnknown ? ` ${unknownAdvice}` : "";
    const quote = lastError === undefined ? "" : ` Last error: ${lastError.message}`;
    const { ended } = context;
    switch (ended?.kind) {
      case "aborted":
        return new QuorateError("ABORTED", `The request was aborted.${hint}`, {
          outcome,
          cause: ended.reason,
        });
      case "timedOut":
        return new QuorateError(
          "TIMED_OUT",
          `Timed out after ${ended.timeoutMs} ms.${hint} Endpoints: ${this.#router.endpointSet.report()}.${quote}`,
          { outcome, retryable: true, ...(lastError && { cause: lastError }) },
        );
      default:
        return new QuorateError("CLOSED", `${ended?.reason ?? "The request was cancelled."}${hint}`, {
          outcome,
        });
    }
  }
}

export function isTransient({ code }: Failure): boolean {
  return transientCodes.has(code);
}

/** An upgrade can take a long time, so the caller decides whether to wait for it. */
export function isFinal({ retryable, code }: Failure): boolean {
  return !retryable || code === "UPGRADE_PENDING";
}

function operationOf(body: RequestBody): string {
  return (body.kind === "execute" ? peekCommandKind(body.proposal) : undefined) ?? body.kind;
}

function requireCluster(expected: string | undefined, { clusterId }: Connection, isUnknown: boolean): void {
  if (expected === undefined || expected === clusterId) return;
  throw clusterChanged(expected, clusterId, isUnknown ? "unknown" : "none");
}

/**
 * Returns true if a retry could execute the request twice. An aborted leadership transfer is a special case: it is
 * retried, although the target of the first attempt may still become leader.
 */
function mayRunTwice({ code, outcome }: Failure): boolean {
  return outcome === "unknown" && code !== "TRANSFER_FAILED";
}

function expected<Body>(request: RequestBody, reply: CallResult): CallResult<Body> {
  const { body } = reply;
  if (body.kind === requestSpecs[request.kind].response) return reply as CallResult<Body>;
  if (body.kind !== "compacted" || !("revision" in request)) throw unexpectedResponse(request.kind, body);
  throw new CompactedError(`the read needs revision ${request.revision}`, body.oldestRevision);
}

/** Returns the error for a response of the wrong kind, which indicates a faulty or incompatible node. */
export function unexpectedResponse(kind: RequestBody["kind"], response: ResponseBody): QuorateError {
  const outcome = requestSpecs[kind].effect === "none" ? "none" : "unknown";
  const message = `Unexpected response "${response.kind}" to the request "${kind}".`;
  return new QuorateError("PROTOCOL_MISMATCH", message, { outcome });
}

/** Converts a failure response to an error. Unknown codes become `PROTOCOL_MISMATCH`. */
export function errorOf(failure: Failure, outcome: Outcome): QuorateError {
  const isKnown = (errorCodes as readonly string[]).includes(failure.code);
  const code: ErrorCode = isKnown ? (failure.code as ErrorCode) : "PROTOCOL_MISMATCH";
  const hint = outcome === "unknown" ? ` ${unknownAdvice}` : "";
  return new QuorateError(code, `${failure.message}${hint}`, { outcome, retryable: failure.retryable });
}

/** The dependencies that every request needs. */
export interface RequestPorts {
  readonly calls: CallTracker;
  readonly retrier: Retrier;
  readonly requestTimeoutMs: number;
}

/** Runs `body` as one tracked call, with the caller's signal and timeout. */
export function runCall<T>(
  ports: RequestPorts,
  options: BoundOptions,
  body: (context: CallContext) => Promise<T>,
): Promise<T> {
  return ports.calls.run(callOptions(options, ports.requestTimeoutMs), body);
}

/** Sends one request as a tracked call. */
export function query<Kind extends RequestBody["kind"]>(
  ports: RequestPorts,
  body: RequestOf<Kind>,
  options: BoundOptions,
  policy?: CallPolicy,
): Promise<CallResult<ResponseTo<Kind>>> {
  const { calls, retrier } = ports;
  const call = callOptions(options, ports.requestTimeoutMs);
  const send = (context: CallContext) => retrier.call<Kind>(body, context, policy);
  return requestSpecs[body.kind].class === "longPoll" ? calls.wait(call, send) : calls.run(call, send);
}
