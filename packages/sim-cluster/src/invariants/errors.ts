import { type ErrorCode, QuorateError } from "@quorate/base";
import { errorMessage } from "../environment/trace.ts";
import type { History } from "./history.ts";

/** The codes with which a fault can fail any valid call, in the simulator and in jepsen-lite. */
export const faultErrors: readonly ErrorCode[] = [
  "CLOSED",
  "CLUSTER_CHANGED",
  "NOT_LEADER",
  "OVERLOADED",
  "QUOTA_EXCEEDED",
  "SESSION_ENDED",
  "TIMED_OUT",
  "UNAVAILABLE",
  "WRONG_CLUSTER",
];

/** The further codes of a call that needs a lease or a delivery. */
export const fenceErrors: readonly ErrorCode[] = ["LEASE_LOST", "STALE_TERM"];

/** Returns true if a fault can cause `error`, or if its code is one of the call's `own`. */
export function isExpected(error: unknown, own: readonly ErrorCode[] = []): error is QuorateError {
  return error instanceof QuorateError && (faultErrors.includes(error.code) || own.includes(error.code));
}

/** Like `isExpected`, but also reports an unexpected error as a violation. */
export function acceptError(
  history: History,
  client: string,
  error: unknown,
  own?: readonly ErrorCode[],
): error is QuorateError {
  if (isExpected(error, own)) return true;
  history.fail("no unexpected error", `a call of ${client} failed with ${errorMessage(error)}`, error);
  return false;
}
