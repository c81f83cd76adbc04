/** The results that the state machine returns for commands. */

import { pairOverheadBytes, type StoreLimits } from "../limits.ts";
import type { ByteString, StoredKeyValue } from "../types.ts";
import type { TransactionOpResult } from "./txn.ts";

/** Each item is sent as its index in this list, so add new items only at the end. */
export const rejectionReasons = [
  "keyNotFound",
  "aliasNotFound",
  "aliasExists",
  "compacted",
  "futureRevision",
  "outdatedMachine",
] as const;

/** The command had no effect. */
export interface Rejected {
  readonly kind: "rejected";
  readonly reason: (typeof rejectionReasons)[number];
  /**
   * If `reason` is `compacted`, this is the oldest readable revision. If it is `outdatedMachine`, this is the machine's
   * lowest accepted version. For other reasons, it is the store revision.
   */
  readonly revision: number;
}

export type CommandResult =
  | { readonly kind: "put"; readonly revision: number }
  /** `revision` is the store revision afterwards. It does not change if the key was missing. */
  | { readonly kind: "deleted"; readonly revision: number; readonly existed: boolean }
  /**
   * The condition was not met. `modRevision` is the revision of the key's last write, or 0 if the key is
   * missing.
   */
  | { readonly kind: "conflict"; readonly modRevision: number }
  | MachineResult
  /** `revision` is the store revision afterwards. */
  | { readonly kind: "done"; readonly revision: number }
  | Rejected
  | { readonly kind: "sessionOpened"; readonly session: number }
  /** `existed` is false if the session had already ended. */
  | { readonly kind: "sessionClosed"; readonly existed: boolean }
  /** The command's session has ended, so this attempt had no effect. */
  | { readonly kind: "sessionEnded" }
  /** The client has already acknowledged the response to this sequence number, so the response was discarded. */
  | { readonly kind: "alreadyAcknowledged" }
  | { readonly kind: "beyondWindow" }
  /**
   * There is no space to store another response for the session. The command had no effect. The client may resend the
   * command with the same sequence number after acknowledging earlier responses.
   */
  | { readonly kind: "responsesFull" }
  | { readonly kind: "malformed"; readonly reason: string }
  /** A store limit was reached. The command had no effect, but consumed its sequence number. */
  | { readonly kind: "refused"; readonly reason: string }
  /** `revision` is the store revision afterwards. It does not change if no key changed. */
  | {
      readonly kind: "transacted";
      readonly revision: number;
      /** True if all compares were true and `onSuccess` ran. */
      readonly succeeded: boolean;
      readonly results: readonly TransactionOpResult[];
    }
  /** The command would exceed the quota and had no effect. Deletes are always allowed. */
  | { readonly kind: "quotaExceeded"; readonly neededBytes: number; readonly quotaBytes: number }
  /** The command would read or delete too much at once, and had no effect. `reason` names the limit. */
  | { readonly kind: "tooLarge"; readonly reason: string }
  | { readonly kind: "limitsSet"; readonly limits: StoreLimits }
  /** `id` identifies the user or token that the command created, if any. */
  | { readonly kind: "accessChanged"; readonly id: number }
  /** The sender lost a permission after the command was proposed. The command had no effect. */
  | { readonly kind: "denied" }
  /** The result of a no-op entry, a configuration entry, or an outdated expiry. */
  | { readonly kind: "nothing" }
  | LeaseResult;

/** The result of a command or query of an application-defined machine. */
export interface MachineResult {
  readonly kind: "machineResult";
  /** If true, `data` is an error message. If false, `data` is the result as JSON, or empty for `undefined`. */
  readonly failed: boolean;
  readonly data: Uint8Array;
  /** The size that counts towards the session's limit on stored responses. `data` never exceeds this size. */
  readonly reservedBytes: number;
}

export type LeaseResult =
  | { readonly kind: "leaseGranted"; readonly term: number }
  /** `ahead` counts the holders and the waiters that are ahead of this request. */
  | { readonly kind: "leaseQueued"; readonly ahead: number }
  /** A non-waiting acquire failed. `at` is the index of the first unavailable name. */
  | {
      readonly kind: "leaseUnavailable";
      readonly at: number;
      /** The holder's lease term, or 0 if the lease has no holder but has waiters or a running lock delay. */
      readonly term: number;
      readonly holder: ByteString;
    }
  /**
   * A non-waiting acquire failed during the grace period that follows a restore. The period ends within `forMs`.
   * `skipGracePeriod` also returns this result, with `forMs` set to 0 if no grace period was running.
   */
  | { readonly kind: "gracePeriod"; readonly forMs: number }
  /** The command was applied to the grant whose lease term is `term`. */
  | { readonly kind: "leaseDone"; readonly term: number }
  /**
   * The grant has ended or belongs to another session. `term` is the current lease term, or 0 if the lease is
   * free.
   */
  | { readonly kind: "leaseNotHeld"; readonly term: number }
  /** The result of `cancelAcquire`, and of the acquire that it cancelled. */
  | { readonly kind: "acquireCancelled" }
  /** A fenced write used an outdated grant. `term` is the current lease term, or 0 if the lease is free. */
  | { readonly kind: "staleFence"; readonly term: number };

/** Estimates the size of a result from the key-value pairs and strings that it contains. */
export function resultBytes(result: CommandResult): number {
  switch (result.kind) {
    case "transacted":
      return result.results.reduce((sum, each) => sum + opResultBytes(each), pairOverheadBytes);
    case "machineResult":
      return pairOverheadBytes + result.reservedBytes;
    case "malformed":
    case "refused":
    case "tooLarge":
      return pairOverheadBytes + result.reason.length;
    case "leaseUnavailable":
      return pairOverheadBytes + result.holder.length;
    default:
      return pairOverheadBytes;
  }
}

function opResultBytes(result: TransactionOpResult): number {
  if (result.kind === "nested")
    return result.results.reduce((sum, each) => sum + opResultBytes(each), pairOverheadBytes);
  if (result.kind === "created") return pairOverheadBytes + result.key.length;
  return pairsOfResult(result).reduce((sum, pair) => sum + pairBytes(pair), pairOverheadBytes);
}

function pairsOfResult(result: TransactionOpResult): readonly StoredKeyValue[] {
  if (result.kind === "listed") return result.pairs;
  if (result.kind === "deleted") return result.previous ?? [];
  const pair = result.kind === "got" ? result.pair : result.kind === "put" ? result.previous : undefined;
  return pair === undefined ? [] : [pair];
}

function pairBytes({ key, value }: StoredKeyValue): number {
  return pairOverheadBytes + key.length + value.length;
}
