/** Commands that acquire, release and end leases. */

import {
  maxBreakAfterMs,
  maxCandidateLabelBytes,
  maxHolderBytes,
  maxLeaseCapacity,
  maxLeaseDataBytes,
  maxLockDelayMs,
  maxNamesPerAcquire,
  maxPreference,
  maxPriority,
} from "../limits.ts";
import { mayWrite, type Requirement } from "../requirements.ts";
import type { ByteString, Format, LeaseRef } from "../types.ts";
import {
  byteArray,
  byteString,
  command,
  type Field,
  integer,
  leaseNameField,
  leaseRef,
  listOf,
  oneOf,
  positive,
  proposalTerm,
  signedInteger,
  struct,
  valueFormat,
} from "./field.ts";

/** Optional attributes of a lease candidate. */
export interface Candidacy {
  /** A non-negative rank that is compared before the priority. Higher values come first. */
  readonly preference: number;
  /** The candidate's version, as a display label in UTF-8. May be empty. */
  readonly version: ByteString;
  /** The candidate's zone, as a display label in UTF-8. May be empty. */
  readonly zone: ByteString;
}

export const plainCandidacy: Candidacy = { preference: 0, version: "", zone: "" };

/** True if all attributes have their default values. */
export function isPlainCandidacy({ preference, version, zone }: Candidacy): boolean {
  return preference === 0 && version === "" && zone === "";
}

/** The action to take when a lease timer expires on the leader. */
export type DueKind =
  /** The waiter did not claim its grant in time. */
  | "passOn"
  /**
   * An administrator revoked the lease with a delay (`afterMs`) that has now elapsed. The holder can no longer renew
   * the lease.
   */
  | "revoke"
  /** The holder's deadline for a revoked or preempted grant has passed. */
  | "finish"
  /** The lock delay has elapsed. */
  | "endDelay"
  /** The first waiter can get the lease, because the grace period has ended or a shared lease has room. */
  | "grant";

/** Each kind is stored as its index in this list, so add new kinds only at the end. */
export const dueKinds: readonly DueKind[] = ["passOn", "revoke", "finish", "endDelay", "grant"];

export interface LeaseDue extends LeaseRef {
  readonly what: DueKind;
}

/** A running lease timer and the time that it has left. */
export interface TimerProgress extends LeaseDue {
  readonly remainingMs: number;
}

export interface Acquire {
  readonly names: readonly ByteString[];
  /** Joins the queue if the lease cannot be granted now. */
  readonly wait: boolean;
  /** Among waiters of equal preference, the highest priority is served first. Ties are served in order of arrival. */
  readonly priority: number;
  /** Asks a lower-ranked holder to hand the lease over. */
  readonly requestHandover: boolean;
  /** Revokes the lease of a lower-ranked holder. */
  readonly preempt?: true;
  /** Must be omitted if it equals `plainCandidacy`. */
  readonly candidate?: Candidacy;
  /** A display name in UTF-8. */
  readonly holder: ByteString;
  readonly data: Uint8Array;
  readonly format: Format;
  /** How long the lease stays unavailable if it is lost instead of released. */
  readonly lockDelayMs: number;
  /** Requests a shared grant, and sets the maximum number of holders. Shared and exclusive grants never overlap. */
  readonly capacity?: number;
  /**
   * The lease term of an exclusive grant that the session holds. The requested shared grant replaces the exclusive
   * grant, and the session does not wait in the queue.
   */
  readonly downgrades?: number;
}

export interface LeaseUpdate {
  readonly lease: LeaseRef;
  readonly format: Format;
  readonly data: Uint8Array;
}

const leaseData = byteArray(maxLeaseDataBytes);
const dueFields = { what: oneOf(dueKinds), name: leaseNameField, term: positive };
const candidacy = struct<Candidacy>({
  preference: integer(0, maxPreference),
  version: byteString(0, maxCandidateLabelBytes),
  zone: byteString(0, maxCandidateLabelBytes),
});
const acquireFields = struct({
  names: listOf(leaseNameField, maxNamesPerAcquire),
  priority: signedInteger(maxPriority),
  holder: byteString(0, maxHolderBytes),
  format: valueFormat,
  data: leaseData,
  lockDelayMs: integer(0, maxLockDelayMs),
});

const waitBit = 1;
const handoverBit = 2;
const preemptBit = 4;
const candidateBit = 8;
const capacityBit = 16;
const downgradeBit = 32;
const capacityField = integer(1, maxLeaseCapacity);

/** One byte of flags, the required fields, and then each optional field whose flag is set. */
const acquireCodec: Field<Acquire> = {
  write(sink, acquire) {
    const { wait, requestHandover, preempt, candidate, capacity, downgrades } = acquire;
    sink.byte(
      (wait ? waitBit : 0) |
        (requestHandover ? handoverBit : 0) |
        (preempt ? preemptBit : 0) |
        (candidate === undefined ? 0 : candidateBit) |
        (capacity === undefined ? 0 : capacityBit) |
        (downgrades === undefined ? 0 : downgradeBit),
    );
    acquireFields.write(sink, acquire);
    if (candidate !== undefined) candidacy.write(sink, candidate);
    if (capacity !== undefined) sink.varint(capacity);
    if (downgrades !== undefined) sink.varint(downgrades);
  },
  read(reader, name) {
    const flags = reader.byte("flags");
    if (flags >= 2 * downgradeBit) reader.fail("its flags are unknown");
    return {
      wait: (flags & waitBit) !== 0,
      requestHandover: (flags & handoverBit) !== 0,
      ...acquireFields.read(reader, name),
      ...((flags & preemptBit) === 0 ? {} : { preempt: true }),
      ...((flags & candidateBit) === 0 ? {} : { candidate: candidacy.read(reader, "candidate") }),
      ...((flags & capacityBit) === 0 ? {} : { capacity: reader.varint("capacity") }),
      ...((flags & downgradeBit) === 0 ? {} : { downgrades: reader.varint("downgraded term") }),
    };
  },
  validate(acquire, name) {
    const { names, candidate } = acquire;
    if (new Set(names).size < names.length) return "it names a lease twice";
    if (candidate !== undefined && isPlainCandidacy(candidate)) return "an empty candidate must be omitted";
    return (
      acquireFields.validate(acquire, name) ??
      sharingProblem(acquire) ??
      (candidate && candidacy.validate(candidate, "candidate"))
    );
  },
};

function writesLease({ lease }: { readonly lease: LeaseRef }): readonly Requirement[] {
  return [mayWrite(lease.name)];
}

function sharingProblem(acquire: Acquire): string | undefined {
  const { names, capacity, downgrades, lockDelayMs, preempt, requestHandover } = acquire;
  if (capacity === undefined) return downgrades === undefined ? undefined : "a downgrade needs a capacity";
  if (names.length > 1 || lockDelayMs > 0 || preempt || requestHandover) {
    return "a shared lease must have exactly one name, and cannot use a lock delay, preemption or a handover request";
  }
  return capacityField.validate(capacity, "capacity") ?? positive.validate(downgrades ?? 1, "downgrades");
}

export const leaseCommands = {
  /** Acquires all of the names or none. The command's sequence number identifies the grant or the queue position. */
  acquireLease: command({
    opcode: 11,
    since: 1,
    access: ({ names }) => names.map(mayWrite),
    codec: acquireCodec,
  }),
  /** Cancels the session's `acquireLease` command with this sequence number, even if it has not arrived yet. */
  cancelAcquire: command({ opcode: 12, since: 1, access: "user", fields: { sequence: positive } }),
  /** Confirms a grant that the session received while it was in the queue. The grant is in force from then on. */
  claimLease: command({ opcode: 13, since: 1, access: writesLease, fields: { lease: leaseRef } }),
  releaseLease: command({ opcode: 14, since: 1, access: writesLease, fields: { lease: leaseRef } }),
  /** The holder reports that its deadline passed or that the lease was revoked. The holder's session stays open. */
  loseLease: command({ opcode: 24, since: 1, access: writesLease, fields: { lease: leaseRef } }),
  /** Replaces the data of a held lease. */
  updateLease: command<LeaseUpdate>({
    opcode: 15,
    since: 1,
    access: writesLease,
    fields: { lease: leaseRef, format: valueFormat, data: leaseData },
  }),
  /**
   * Revokes a lease. With `force`, the next waiter gets the lease immediately, possibly before the holder learns of the
   * revocation.
   */
  breakLease: command({
    opcode: 16,
    since: 1,
    access: "admin",
    fields: { force: oneOf([false, true]), afterMs: integer(0, maxBreakAfterMs), name: leaseNameField },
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
    fields: { leaderTerm: proposalTerm, due: listOf(struct<LeaseDue>(dueFields)) },
  }),
  /** Records the progress of lease timers, so that a later leader resumes them. */
  checkpointTimers: command({
    opcode: 26,
    since: 1,
    access: "internal",
    fields: {
      leaderTerm: proposalTerm,
      timers: listOf(struct<TimerProgress>({ ...dueFields, remainingMs: positive })),
    },
  }),
  /** Records how much of the grace period is left. */
  checkpointGrace: command({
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
