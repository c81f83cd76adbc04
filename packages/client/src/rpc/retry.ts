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
  type Failure,
  peekCommandKind,
  type RequestBody,
  type RequestCounter,
  RequestCounts,
  type ResponseBody,
} from "@quorate/protocol";
import type { RequestOptions } from "../api/types.ts";
import { clusterChanged } from "../errors.ts";
import { isTraced, requestChannel, traced } from "../tracing.ts";
import type { Attempt, Connection } from "./connection.ts";
import { type CallContext, type CallTracker, callOptions } from "./context.ts";
import type { Router, Target } from "./router.ts";

/**
 * How to route and retry a request. Use `resend: "always"` for requests that are idempotent or deduplicated.
 * With `"ifNone"`, the request is retried only if no earlier attempt can have taken effect.
 */
export interface CallPolicy {
  readonly target: Target;
  readonly resend: "always" | "ifNone";
  /** Whether the request can change anything. False for reads, whose outcome is always `none`. */
  readonly hasEffect: boolean;
  /**
   * Set this if the caller does not use `sentMs`. The retry loop then does not read the clock for `sentMs`, which saves
   * system calls.
   */
  readonly skipsSendTime?: true;
  /** If set, the request fails with `CLUSTER_CHANGED` instead of being sent to another cluster. */
  readonly clusterId?: string | undefined;
}

export type SuccessBody = Exclude<ResponseBody, { readonly kind: "failed" }>;

export interface CallResult {
  readonly body: SuccessBody;
  /** True if an earlier attempt got no response and may have been executed. */
  readonly earlierUnanswered: boolean;
  /** A lower bound for the send time of the successful attempt, in `bootMs`. */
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

  async call(body: RequestBody, policy: CallPolicy, context: CallContext): Promise<CallResult> {
    const { clock } = this.#router;
    const counter = this.counts.of(body);
    if (counter === undefined) return this.#retryLoop(body, policy, context, undefined);
    const startMs = clock.nowMs();
    counter.inFlight += 1;
    try {
      const reply = await (isTraced(requestChannel)
        ? traced(requestChannel, { kind: counter.kind, operation: operationOf(body) }, () =>
            this.#retryLoop(body, policy, context, counter),
          )
        : this.#retryLoop(body, policy, context, counter));
      counter.latency.record(clock.nowMs() - startMs);
      return reply;
    } catch (error) {
      this.counts.failed(counter, error instanceof QuorateError ? error.code : "INTERNAL");
      throw error;
    } finally {
      counter.inFlight -= 1;
    }
  }

  async #retryLoop(
    request: RequestBody,
    policy: CallPolicy,
    context: CallContext,
    counter: RequestCounter | undefined,
  ): Promise<CallResult> {
    const { target } = policy;
    let { clusterId } = policy;
    let unanswered = false;
    /** The latest transient error. */
    let lastFailure: Failure | undefined;
    for (let tries = 0; ; tries += 1) {
      if (tries > 1) {
        const { clock, random } = this.#router;
        await sleep(clock, backoffMs(random, retryBackoff, tries - 2), context);
      }
      const isPlainRead = tries === 0 && !policy.hasEffect && context.ended === undefined;
      const known = isPlainRead ? this.#router.known(target) : undefined;
      const connection = known ?? (await this.#pick(target, context, unanswered && policy.hasEffect));
      if (connection === undefined) {
        throw this.finalError(lastFailure, context, unanswered && policy.hasEffect);
      }
      requireCluster(clusterId, connection, unanswered && policy.hasEffect);
      requireCluster(context.clusterId, connection, unanswered && policy.hasEffect);
      if (tries > 0 && counter !== undefined) counter.retries += 1;
      const sentMs = policy.skipsSendTime ? -Infinity : this.#router.clock.bootMs();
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
      const outcome = unanswered && policy.hasEffect ? "unknown" : "none";
      // Retry only on this cluster. It may have executed the request, and another cluster would not recognize the retry
      // as a duplicate.
      if (outcome === "unknown") clusterId = connection.clusterId;
      // The next iteration throws the error that matches the reason for the cancellation.
      if (context.ended !== undefined) continue;
      if (isFinal(failure) || (policy.resend === "ifNone" && mayRunTwice(failure))) {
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

/** Returns the error for a response of the wrong kind, which indicates a faulty or incompatible node. */
export function unexpectedResponse(detail: string, response: SuccessBody, outcome: Outcome): QuorateError {
  const message = `Unexpected response "${response.kind}" to ${detail}.`;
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

/** The policy for reads, which any node can serve. */
export const reading: CallPolicy = {
  target: "home",
  resend: "always",
  hasEffect: false,
  skipsSendTime: true,
};

/** The policy for long polls that any current node can serve. */
export const awaitingChanges: CallPolicy = { ...reading, target: "current" };

/** Runs `body` as one tracked call, with the caller's signal and timeout. */
export function runCall<T>(
  ports: RequestPorts,
  options: RequestOptions,
  body: (context: CallContext) => Promise<T>,
): Promise<T> {
  return ports.calls.run(callOptions(options, ports.requestTimeoutMs), body);
}
