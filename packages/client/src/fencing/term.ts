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
