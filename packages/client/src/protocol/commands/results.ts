/** The results that the state machine returns for commands. */

import { pairOverheadBytes, type StoreLimits } from "../limits.ts";
import type { ByteString, StoredPair } from "../types.ts";
import type { TransactionOpResult } from "./txn.ts";

export type CommandResult =
  | { readonly kind: "put"; readonly revision: number }
  /** `revision` is the store's after the delete; unchanged where there was nothing to delete. */
  | { readonly kind: "deleted"; readonly revision: number; readonly existed: boolean }
  /** The condition did not hold. `modRevision` is the key's current one, 0 where it is absent. */
  | { readonly kind: "conflict"; readonly modRevision: number }
  | { readonly kind: "sessionOpened"; readonly session: number }
  /** `existed` is false where the session had ended before. */
  | { readonly kind: "sessionClosed"; readonly existed: boolean }
  /** The command's session is not alive: it was refused, and did nothing now. */
  | { readonly kind: "sessionEnded" }
  /** The sequence is below `ackedBelow`: the client had its answer. */
  | { readonly kind: "alreadyAcknowledged" }
  | { readonly kind: "beyondWindow" }
  /**
   * The kept answers of the session take all their room: the command did nothing, and may be sent again under its
   * sequence when the client has acknowledged some.
   */
  | { readonly kind: "answersFull" }
  | { readonly kind: "malformed"; readonly reason: string }
  /** A limit of the store is reached, and the command did nothing. Its sequence is used up like any other's. */
  | { readonly kind: "refused"; readonly reason: string }
  /** `revision` is the store's after it: unchanged where no key was. */
  | {
      readonly kind: "transacted";
      readonly revision: number;
      /** Whether the compares held: which branch ran. */
      readonly succeeded: boolean;
      readonly results: readonly TransactionOpResult[];
    }
  /** The store would grow above its quota: nothing was done. Deletes always work. */
  | { readonly kind: "quotaExceeded"; readonly neededBytes: number; readonly quotaBytes: number }
  /** What it would read or delete at once is above a limit, which the reason names: nothing was done. */
  | { readonly kind: "tooLarge"; readonly reason: string }
  | { readonly kind: "storeLimited"; readonly limits: StoreLimits }
  /** The answer to an entry that is no command (a leader's no-op, a configuration), or to an expiry out of date. */
  | { readonly kind: "nothing" }
  | LeaseResult;

export type LeaseResult =
  | { readonly kind: "leaseGranted"; readonly term: number }
  /** It waits behind so many. */
  | { readonly kind: "leaseQueued"; readonly ahead: number }
  /** Not granted, and not asked to wait. `at` is the first of its names that is not free. */
  | {
      readonly kind: "leaseUnavailable";
      readonly at: number;
      /** 0 where nobody holds it: others wait, or the delay after an unclean end runs. */
      readonly term: number;
      readonly holder: ByteString;
    }
  /**
   * The answer to `grantAtOnce`, 0 where leases were granted already. Of an acquire that was not to wait: nothing is
   * granted yet, for the store was made of another one, whose holders may believe in their leases for up to
   * `forMs` more.
   */
  | { readonly kind: "gracePeriod"; readonly forMs: number }
  /** Done to the grant of `term`. */
  | { readonly kind: "leaseDone"; readonly term: number }
  /** That grant is over, or was never this session's; `term` is that of the grant in force, 0 where there is none. */
  | { readonly kind: "leaseNotHeld"; readonly term: number }
  /** The answer to a cancel, and to the acquire that it has cancelled. */
  | { readonly kind: "acquireCancelled" }
  /** A write under a fence: its grant is not in force. `term` as in `leaseNotHeld`. */
  | { readonly kind: "staleFence"; readonly term: number };

/** Of the pairs that a transaction has read, and of sentences; other results are small. */
export function answerBytes(result: CommandResult): number {
  switch (result.kind) {
    case "transacted": {
      let bytes = pairOverheadBytes * (1 + result.results.length);
      for (const each of result.results) {
        if (each.kind === "listed") for (const pair of each.pairs) bytes += pairBytes(pair);
        else if (each.kind === "got" && each.pair !== undefined) bytes += pairBytes(each.pair);
      }
      return bytes;
    }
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

function pairBytes({ key, value }: StoredPair): number {
  return pairOverheadBytes + key.length + value.length;
}
