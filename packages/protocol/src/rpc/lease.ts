/** The state of leases and sessions, as returned by read requests. */

import {
  boolean,
  byteString,
  integer,
  listOf,
  nonNegative,
  oneOf,
  positive,
  struct,
  type ValueOf,
  where,
} from "@quorate/base/pure";
import { grantFields, leaseData } from "../commands/lease.ts";
import { maxAcquisitionsPerSession, maxIdChars, maxLeaseCapacity, maxLeaseNameBytes } from "../limits.ts";
import { holderField, ttlField, valueFormat } from "../types.ts";

export const endingField = oneOf(["none", "revoked", "preempted"]);

/** Why a grant is being taken from its holder, or `none`. */
export type LeaseEnding = ValueOf<typeof endingField>;

export const leaseReport = struct({
  name: byteString(0, maxLeaseNameBytes),
  /**
   * `granted`: not claimed yet. `ending`: still held, but being revoked or preempted. `delayed`: unavailable
   * during a lock delay or the grace period.
   */
  state: oneOf(["free", "granted", "held", "ending", "delayed"]),
  /**
   * The term of the current grant. If the lease has no holder, this is the term of the latest grant, or 0 if the lease
   * was never granted.
   */
  term: nonNegative,
  /** How many times the lease has been granted. The count resets if the store forgets the lease because it is idle. */
  transitions: nonNegative,
  /** The log index of the last change to the lease. */
  changed: nonNegative,
  /** The holder's session. Without a holder, this is 0, and `holder` and `data` are empty. */
  session: nonNegative,
  holder: holderField,
  data: leaseData,
  format: valueFormat,
  /** True if a handover was requested. */
  handover: boolean,
  /** The number of waiters. */
  waiting: nonNegative,
  /** The number of current grants. */
  holders: integer(0, maxLeaseCapacity),
  /** The maximum number of holders if the current grants are shared. Otherwise 0. */
  capacity: integer(0, maxLeaseCapacity),
});

/** The state of one lease name. If the lease has several holders, the grant fields describe the oldest grant. */
export type LeaseReport = ValueOf<typeof leaseReport>;

/** The indexes of this list are sent on the wire and stored in snapshots. */
export const grantEnds = [
  /** The holder released the lease. */
  "released",
  /** The client cancelled the acquire. */
  "cancelled",
  /** The client closed its session. */
  "closed",
  /** The session was not renewed within its TTL. */
  "expired",
  /** An administrator revoked the lease, and the grant ended after the holder's deadline. */
  "revoked",
  /** An administrator ended the grant immediately, either with `force` or before the waiter had claimed it. */
  "forced",
  /** The waiter did not claim the grant in time, or a higher-ranked waiter arrived before the claim. */
  "unclaimed",
  /** A higher-ranked waiter preempted the holder, and the grant ended after the holder's deadline. */
  "preempted",
  /** The holder's local deadline passed while its session was still alive. */
  "lost",
  /** A witness saw that the holder's process had ended. */
  "crashed",
  /** The holder's connection broke, and the holder did not return in time. */
  "disconnected",
] as const;

/** How a grant ended. */
export type GrantEnd = (typeof grantEnds)[number];

export const pastGrantField = where(
  struct({
    /** The lease term, which is also the store revision of the grant. */
    term: positive,
    session: positive,
    holder: holderField,
    /** The store revision at which the grant ended. */
    toRevision: positive,
    end: oneOf(grantEnds),
    shared: boolean,
    /** When the grant began, in Unix milliseconds on the Raft leader's wall clock. */
    fromMs: nonNegative,
    /** When the grant ended, in Unix milliseconds on the Raft leader's wall clock. */
    toMs: nonNegative,
  }),
  ({ term, toRevision }) => (toRevision < term ? "a grant ends before it begins" : undefined),
);

/** A grant that has ended. */
export type PastGrant = ValueOf<typeof pastGrantField>;

export const candidateReport = struct({
  session: positive,
  holder: holderField,
  priority: grantFields.priority,
  /** The candidate's state. `granted` means that the grant is not claimed yet. */
  state: oneOf(["waiting", "granted", "held", "ending"]),
  /** The grant's lease term, or 0 for a waiter. */
  term: nonNegative,
  /** The wall-clock time at which the grant began, or 0 for a waiter. */
  fromMs: nonNegative,
});

/** A session that holds or waits for a lease. */
export type CandidateReport = ValueOf<typeof candidateReport>;

export const sessionReport = struct({
  session: positive,
  /** See `SessionInfo.user`. */
  user: byteString(0, maxIdChars),
  ttlMs: ttlField,
  /**
   * How long the session has gone without a renewal, according to the log. The actual idle time may be longer. The
   * value is 0 until a leader records an idle time.
   */
  idleMs: nonNegative,
  /**
   * The number of the session's acquire commands that have been granted. A command that acquires several names counts
   * once.
   */
  held: nonNegative,
  /** The number of the session's acquire commands that are still queued. */
  waiting: nonNegative,
  /** The number of attached keys. */
  keys: nonNegative,
  /** The `holder` of one of the session's acquires, or "" if no acquire names a holder. */
  holder: holderField,
});

export type SessionReport = ValueOf<typeof sessionReport>;

const sessionLease = struct({
  /** The sequence number of the acquire command. */
  sequence: positive,
  /** The lease term, or 0 while the acquire is queued. */
  term: nonNegative,
  claimed: boolean,
  ending: endingField,
  handover: boolean,
});

/** The state of one of a session's acquire commands. */
export type SessionLease = ValueOf<typeof sessionLease>;

export const leaseSet = struct({
  /** The log index of the last change to the set, or 0 if it has always been empty. */
  version: nonNegative,
  leases: listOf(sessionLease, maxAcquisitionsPerSession, 0),
});

/** All leases that a session holds or waits for. */
export type LeaseSet = ValueOf<typeof leaseSet>;
