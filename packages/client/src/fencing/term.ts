/**
 * Validation and errors for fencing. A fence with an invalid resource name or term would protect nothing, so both are
 * validated before an operation runs.
 */
import { brandErrorClass, invalidArgument, QuorateError, showValue } from "@quorate/base";

export interface FencedOperation {
  /**
   * The protected resource, usually `lease.name` or `shard.name`: 1 to 255 printable ASCII characters. All its terms
   * must come from one exclusive lease, or from one message.
   */
  readonly resource: string;
  /** The lease's term, an integer from 1 to 2^53 - 1. */
  readonly term: number;
}

export const maxResourceLength = 255;

/** Allows only ASCII, because databases disagree on the order, case and width of other characters. */
export function requireResource(resource: unknown): asserts resource is string {
  if (typeof resource === "string" && /^[\x20-\x7e]{1,255}$/.test(resource)) return;
  throw invalidArgument(
    `Invalid resource ${formatValue(resource)}: expected 1 to ${maxResourceLength} printable ASCII characters.`,
  );
}

export function requireTerm(term: unknown): asserts term is number {
  if (Number.isSafeInteger(term) && (term as number) >= 1) return;
  throw new InvalidTermError(
    `Invalid term ${formatValue(term)}: expected an integer from 1 to 2^53 - 1. Pass lease.term.`,
  );
}

/** A missing or invalid term. The operation itself may throw other `INVALID_ARGUMENT` errors. */
export class InvalidTermError extends QuorateError {
  static {
    brandErrorClass(InvalidTermError, "InvalidTermError");
  }

  constructor(message: string) {
    super("INVALID_ARGUMENT", message);
  }
}

/** Returns a copy of the two fields, which the caller then cannot change. */
export function checkedOperation(operation: FencedOperation): FencedOperation {
  const { resource, term }: Partial<FencedOperation> = operation ?? {};
  requireResource(resource);
  requireTerm(term);
  return { resource, term };
}

function formatValue(value: unknown): string {
  if (typeof value !== "string") return showValue(value);
  return JSON.stringify(value.length > 100 ? `${value.slice(0, 100)}…` : value);
}

/** An external resource sees only a number, so it cannot tell a lost lease from terms of different origins. */
const externalAdvice =
  "If the lease or message was lost, stop the work. " +
  "Otherwise, this resource gets terms that cannot be compared: message.term orders only the deliveries " +
  "of one message, and other terms only the holders of one exclusive lock, election, schedule, shard or once() key. " +
  "Use a separate resource or row for each of them, such as one per message.id, or take one lock for the shared " +
  "resource and pass its term.";

/**
 * Thrown if a fenced operation uses an outdated term. Code `STALE_TERM`, outcome `none`, not retryable. The
 * lease is permanently lost: stop the work and acquire the lease again. A resource outside the cluster also throws it
 * if it gets the terms of different leases or messages, which cannot be compared.
 */
export class StaleTermError extends QuorateError {
  static {
    brandErrorClass(StaleTermError, "StaleTermError");
  }

  readonly resource: string;
  /** The rejected term. */
  readonly term: number;
  /**
   * The highest lease term that the resource has seen. For the key-value store, this is the lease's current
   * term, or 0 if the lease is free. The value is undefined for a write that runs as a transaction, and for the
   * answer to a message, because their responses do not include it. So it is if the client refuses a write itself.
   */
  readonly highest: number | undefined;

  constructor(resource: string, term: number, highest: number | undefined, why?: string, advice?: string) {
    super(
      "STALE_TERM",
      `Stale term ${term} for ${JSON.stringify(resource)}: ${why ?? `another holder has already used term ${highest}`}. ` +
        "Nothing was written. " +
        (advice ?? (why === undefined ? externalAdvice : "Stop the work and acquire the lease again.")),
    );
    this.name = "StaleTermError";
    this.resource = resource;
    this.term = term;
    this.highest = highest;
  }
}
