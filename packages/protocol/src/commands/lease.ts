/** Commands that acquire, release and end leases. */

import {
  boolean,
  byteArray,
  flag,
  integer,
  listOf,
  oneOf,
  optional,
  positive,
  type Shape,
  signedInteger,
  struct,
  type ValueOf,
  where,
} from "@quorate/base/pure";
import {
  maxBreakAfterMs,
  maxLeaseCapacity,
  maxLeaseDataBytes,
  maxLockDelayMs,
  maxNamesPerAcquire,
  maxPriority,
} from "../limits.ts";
import { mayWrite, type Requirement } from "../requirements.ts";
import { holderField, type LeaseRef, leaseNameField, leaseRef, valueFormat } from "../types.ts";
import { batchOf, command, proposalTerm } from "./row.ts";
import { sequenceField } from "./session.ts";

/** Each kind is stored as its index in this list, so add new kinds only at the end. */
export const dueKinds = [
  /** The waiter did not claim its grant in time. */
  "passOn",
  /**
   * An administrator revoked the lease with a delay (`afterMs`) that has now elapsed. The holder can no longer renew
   * the lease.
   */
  "revoke",
  /** The holder's deadline for a revoked or preempted grant has passed. */
  "finish",
  /** The lock delay has elapsed. */
  "endDelay",
  /** The first waiter can get the lease, because the grace period has ended or a shared lease has room. */
  "grant",
] as const;

/** The action to take when a lease timer expires on the leader. */
export type DueKind = (typeof dueKinds)[number];

const dueFields = { what: oneOf(dueKinds), name: leaseNameField, term: positive };
export type LeaseDue = Shape<typeof dueFields>;

const timerProgress = struct({ ...dueFields, remainingMs: positive });
/** A running lease timer and the time that it has left. */
export type TimerProgress = ValueOf<typeof timerProgress>;

export const leaseData = byteArray(maxLeaseDataBytes);

/** The fields of an acquire command that the store keeps unchanged with the waiter or the grant. */
export const grantFields = {
  names: listOf(leaseNameField, maxNamesPerAcquire),
  /** The highest priority is served first. Ties are served in order of arrival. */
  priority: signedInteger(maxPriority),
  holder: holderField,
  format: valueFormat,
  data: leaseData,
  /** How long the lease stays unavailable if it is lost instead of released. */
  lockDelayMs: integer(0, maxLockDelayMs),
  /** The metrics always include an election, and its candidates do not ask their equals for a handover. */
  isElection: flag,
  /** While this request waits, each holder whose priority is not higher is asked to hand the lease over. */
  requestHandover: boolean,
};

export type GrantFields = Shape<typeof grantFields>;

const acquire = struct({
  ...grantFields,
  /** Joins the queue if the lease cannot be granted now. */
  wait: boolean,
  /** Revokes the lease of a lower-ranked holder. */
  preempt: flag,
  /** Requests a shared grant, and sets the maximum number of holders. Shared and exclusive grants never overlap. */
  capacity: optional(integer(1, maxLeaseCapacity)),
  /**
   * The lease term of an exclusive grant that the session holds. The requested shared grant replaces the exclusive
   * grant, and the session does not wait in the queue.
   */
  downgrades: optional(positive),
});

export type Acquire = ValueOf<typeof acquire>;

function writesLease({ lease }: { readonly lease: LeaseRef }): readonly Requirement[] {
  return [mayWrite(lease.name)];
}

function acquireProblem(command: Acquire): string | undefined {
  const { names, capacity, downgrades, lockDelayMs, preempt, requestHandover } = command;
  if (new Set(names).size < names.length) return "it names a lease twice";
  if (capacity === undefined) return downgrades === undefined ? undefined : "a downgrade needs a capacity";
  if (names.length > 1 || lockDelayMs > 0 || preempt || requestHandover) {
    return "a shared lease must have exactly one name, and cannot use a lock delay, preemption or a handover request";
  }
  return undefined;
}

export const leaseCommands = {
  /** Acquires all of the names or none. The command's sequence number identifies the grant or the queue position. */
  acquireLease: command({
    opcode: 11,
    since: 1,
    access: ({ names }) => names.map(mayWrite),
    codec: where(acquire, acquireProblem),
  }),
  /** Cancels the session's `acquireLease` command with this sequence number, even if it has not arrived yet. */
  cancelAcquire: command({ opcode: 12, since: 1, access: "user", fields: { sequence: sequenceField } }),
  /** Confirms a grant that the session received while it was in the queue. The grant is in force from then on. */
  claimLease: command({ opcode: 13, since: 1, access: writesLease, fields: { lease: leaseRef } }),
  releaseLease: command({ opcode: 14, since: 1, access: writesLease, fields: { lease: leaseRef } }),
  /** The holder reports that its deadline passed or that the lease was revoked. The holder's session stays open. */
  loseLease: command({ opcode: 24, since: 1, access: writesLease, fields: { lease: leaseRef } }),
  /** Replaces the data of a held lease. */
  updateLease: command({
    opcode: 15,
    since: 1,
    access: writesLease,
    fields: { lease: leaseRef, format: valueFormat, data: leaseData },
  }),
  /**
   * Revokes a lease. With `force`, the next waiter gets the lease immediately, possibly before the holder learns of the
   * revocation. With `ifTerm`, only the grant with that term is affected.
   */
  breakLease: command({
    opcode: 16,
    since: 1,
    access: "admin",
    fields: {
      force: boolean,
      afterMs: integer(0, maxBreakAfterMs),
      name: leaseNameField,
      ifTerm: optional(positive),
    },
  }),
  /** Asks the holder to finish its work and release the lease. */
  requestHandover: command({
    opcode: 17,
    since: 1,
    access: ({ name }) => [mayWrite(name)],
    fields: { name: leaseNameField },
  }),
  /** Reports lease timers that have expired on the leader. */
  leasesDue: command({
    opcode: 10,
    since: 1,
    access: "internal",
    fields: { leaderTerm: proposalTerm, due: batchOf(struct(dueFields)) },
  }),
  /** Records the progress of lease timers, so that a later leader resumes them. */
  recordTimers: command({
    opcode: 26,
    since: 1,
    access: "internal",
    fields: { leaderTerm: proposalTerm, timers: batchOf(timerProgress) },
  }),
  /** Records how much of the grace period is left. */
  recordGrace: command({
    opcode: 27,
    since: 1,
    access: "internal",
    fields: { leaderTerm: proposalTerm, remainingMs: positive },
  }),
  /** Ends the grace period after a restore, once every lease of the old cluster has expired. */
  endGrace: command({ opcode: 21, since: 1, access: "internal", fields: { leaderTerm: proposalTerm } }),
  /** Ends the grace period early. The administrator asserts that no client holds a lease of the old cluster. */
  skipGracePeriod: command({ opcode: 23, since: 1, access: "admin", fields: {} }),
};
