/** The results that the state machine returns for commands. */

import {
  boolean,
  byteArray,
  byteString,
  convert,
  flag,
  integer,
  listOf,
  nonNegative,
  oneOf,
  optional,
  orUndefined,
  positive,
  signedInteger,
  since,
  struct,
  tree,
  tuple,
  type UnionOf,
  union,
  type ValueOf,
  where,
} from "@quorate/base/pure";
import {
  maxKeyBytes,
  maxListLimit,
  maxMessageChars,
  maxNamesPerAcquire,
  maxTransactionOps,
  maxValueBytes,
  pairOverheadBytes,
  type StoreLimits,
} from "../limits.ts";
import { quotaUses } from "../quotaUse.ts";
import { holderField, pairField, type StoredKeyValue, truncatedText } from "../types.ts";
import { queueResults, receivedBytes } from "./queue.ts";
import { transactionLimits } from "./txn.ts";

/** Each item is sent as its index in this list, so add new items only at the end. */
export const rejectionReasons = [
  "keyNotFound",
  "aliasNotFound",
  "aliasExists",
  "compacted",
  "futureRevision",
  "outdatedMachine",
] as const;

export const pairsField = listOf(pairField, maxListLimit, 0);

/** The results of the operations other than a nested transaction. */
const plainOpResults = {
  put: { previous: optional(pairField) },
  /** `count` is the number of deleted keys. */
  deleted: { count: nonNegative, previous: optional(pairsField) },
  got: { pair: orUndefined(pairField) },
  listed: { pairs: pairsField, more: boolean, count: optional(nonNegative) },
  /** The result of a sequential put. */
  created: { key: byteString(0, maxKeyBytes) },
  incremented: { value: signedInteger() },
};

interface BranchResult {
  /** True if all compares were true and `onSuccess` ran. */
  readonly succeeded: boolean;
  readonly results: readonly TransactionOpResult[];
}

/** The result of one operation in the branch that ran. */
export type TransactionOpResult =
  | UnionOf<typeof plainOpResults>
  | ({ readonly kind: "nested" } & BranchResult);

const branchResult = tree<BranchResult>(
  { ...transactionLimits, parts: "results", countParts: ({ results }) => results.length },
  (nested) => {
    const results = listOf<TransactionOpResult>(union({ ...plainOpResults, nested }), maxTransactionOps, 0);
    return struct<BranchResult>({ succeeded: boolean, results });
  },
);

const leaseResults = {
  leaseGranted: { term: positive },
  leaseQueued: {
    /** The number of holders and waiters that are ahead of this request. */
    ahead: nonNegative,
    /**
     * The sequence number of the session's own exclusive acquire that is directly ahead, if its release can hand the
     * lease over. This request gets no grant until that acquire has ended.
     */
    follows: optional(positive),
  },
  /** A non-waiting acquire failed. `at` is the index of the first unavailable name. */
  leaseUnavailable: {
    at: integer(0, maxNamesPerAcquire - 1),
    /** The holder's lease term, or 0 if the lease has no holder but has waiters or a running lock delay. */
    term: nonNegative,
    holder: holderField,
  },
  /**
   * A non-waiting acquire failed during the grace period that follows a restore. The period ends within `forMs`.
   * `skipGracePeriod` also returns this result, with `forMs` set to 0 if no grace period was running.
   */
  gracePeriod: { forMs: nonNegative },
  /** The command was applied to the grant whose lease term is `term`. */
  leaseDone: {
    term: positive,
    /** The claimed grant that a release made to the session's acquire with this sequence number. */
    next: optional(struct({ sequence: positive, term: positive })),
  },
  /**
   * The grant has ended or belongs to another session. `term` is the current lease term, or 0 if the lease is
   * free.
   */
  leaseNotHeld: { term: nonNegative },
  /** The result of `cancelAcquire`, and of the acquire that it cancelled. */
  acquireCancelled: {},
  /** A fenced write used an outdated grant. `term` is the current lease term, or 0 if the lease is free. */
  staleFence: { term: nonNegative },
};

const reason = truncatedText(maxMessageChars);

/** Snapshots store these results too, and a kind is encoded as its position. Add new kinds only at the end. */
export const resultVariants = {
  put: { revision: positive },
  /** `revision` is the store revision afterwards. It does not change if the key was missing. */
  deleted: { revision: nonNegative, existed: boolean },
  /**
   * The condition was not met. `modRevision` is the revision of the key's last write, or 0 if the key is
   * missing.
   */
  conflict: { modRevision: nonNegative },
  /** `revision` is the store revision afterwards. It does not change if no key changed. */
  transacted: convert(
    tuple(nonNegative, branchResult),
    (result: BranchResult & { readonly revision: number }) => [result.revision, result] as const,
    ([revision, { succeeded, results }]) => ({ revision, succeeded, results }),
  ),
  ...leaseResults,
  /** The result of a command or query of an application-defined machine. */
  machineResult: where(
    struct({
      /** If true, `data` is an error message. If false, `data` is the result as JSON, or empty for `undefined`. */
      failed: boolean,
      data: byteArray(maxValueBytes),
      /** The size that counts towards the session's limit on stored responses. `data` never exceeds this size. */
      reservedBytes: integer(0, maxValueBytes),
      /** The command failed, and the state is as it was before. */
      isUndone: since(2, flag),
    }),
    ({ data, reservedBytes }) => (data.length > reservedBytes ? "data exceeds reservedBytes" : undefined),
  ),
  /** `revision` is the store revision afterwards. */
  done: { revision: nonNegative },
  /** The command had no effect. */
  rejected: {
    reason: oneOf(rejectionReasons),
    /**
     * What the command has to stay within: the oldest readable revision for `compacted`, the machine's lowest accepted
     * version for `outdatedMachine`, and otherwise the store's revision.
     */
    bound: nonNegative,
  },
  sessionOpened: { session: positive },
  /** `existed` is false if the session had already ended. */
  sessionClosed: { existed: boolean },
  /** The command's session has ended, so this attempt had no effect. */
  sessionEnded: {},
  /** The client has acknowledged the response to this sequence number, or has abandoned its command. */
  alreadyAcknowledged: {},
  /** An earlier command has not run, or the sequence number is beyond the window. This attempt had no effect. */
  outOfOrder: {},
  /**
   * There is no space to store another response for the session. The command had no effect. The client may resend the
   * command with the same sequence number after acknowledging earlier responses.
   */
  responsesFull: {},
  malformed: { reason },
  /** A store limit was reached. The command had no effect, but consumed its sequence number. */
  refused: { reason },
  /** The command would exceed the quota and had no effect. Deletes are always allowed. */
  quotaExceeded: { neededBytes: nonNegative, quotaBytes: nonNegative, largest: quotaUses },
  /** The command would read or delete too much at once, and had no effect. `reason` names the limit. */
  tooLarge: { reason },
  limitsSet: {
    limits: struct<StoreLimits>({ historyRevisions: positive, historyBytes: positive, quotaBytes: positive }),
  },
  /** `id` identifies the user or token that the command created, if any. */
  accessChanged: { id: positive },
  /** The sender lost a permission after the command was proposed. The command had no effect. */
  denied: {},
  /** The result of a no-op entry, a configuration entry, or an outdated expiry. */
  nothing: {},
  ...queueResults,
};

export const resultField = union(resultVariants);

export type CommandResult = ValueOf<typeof resultField>;
export type LeaseResult = UnionOf<typeof leaseResults>;
export type MachineResult = Extract<CommandResult, { readonly kind: "machineResult" }>;
export type Rejected = Extract<CommandResult, { readonly kind: "rejected" }>;

/** Not the actual length, because the size is replicated, and two releases may word a reason differently. */
const reasonBytes = 256;

/** Estimates the size of a result from the key-value pairs and strings that it contains. */
export function resultBytes(result: CommandResult): number {
  switch (result.kind) {
    case "transacted":
      return result.results.reduce((sum, each) => sum + opResultBytes(each), pairOverheadBytes);
    case "machineResult":
      return pairOverheadBytes + result.reservedBytes;
    case "messagesReceived":
      return result.messages.reduce((sum, each) => sum + receivedBytes(each), pairOverheadBytes);
    case "malformed":
    case "refused":
    case "tooLarge":
      return pairOverheadBytes + reasonBytes;
    case "quotaExceeded":
      return result.largest.reduce((sum, { queue }) => sum + queue.length, pairOverheadBytes);
    case "leaseUnavailable":
      return pairOverheadBytes + result.holder.length;
    default:
      return pairOverheadBytes;
  }
}

function opResultBytes(result: TransactionOpResult): number {
  if (result.kind === "nested") {
    return result.results.reduce((sum, each) => sum + opResultBytes(each), pairOverheadBytes);
  }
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
