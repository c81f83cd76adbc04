/** The state of leases and sessions, as returned by read requests. */

import type { Candidacy } from "../commands/lease.ts";
import {
  maxAcquisitionsPerSession,
  maxCandidateLabelBytes,
  maxHolderBytes,
  maxIdChars,
  maxLeaseCapacity,
  maxLeaseDataBytes,
  maxLeaseNameBytes,
  maxPreference,
  maxPriority,
  ttlFromWire,
  ttlToWire,
} from "../limits.ts";
import { type ByteString, type Format, formats } from "../types.ts";
import { copyOf, decodeArray, enumAt, isBoolean, isBytes, isByteText, isInteger, isTuple } from "./fields.ts";

/** Why a grant is being taken from its holder, or `none`. */
export type LeaseEnding = "none" | "revoked" | "preempted";

/** The state of one lease name. If the lease has several holders, the grant fields describe the oldest grant. */
export interface LeaseReport {
  readonly name: ByteString;
  /**
   * `granted`: not claimed yet. `ending`: still held, but being revoked or preempted. `delayed`: unavailable
   * during a lock delay or the grace period.
   */
  readonly state: "free" | "granted" | "held" | "ending" | "delayed";
  /**
   * The term of the current grant. If the lease has no holder, this is the term of the latest grant, or 0 if the lease
   * was never granted.
   */
  readonly term: number;
  /** How many times the lease has been granted. The count resets if the store forgets the lease because it is idle. */
  readonly transitions: number;
  /** The log index of the last change to the lease. */
  readonly changed: number;
  /** The holder's session. Without a holder, this is 0, and `holder` and `data` are empty. */
  readonly session: number;
  readonly holder: ByteString;
  readonly data: Uint8Array;
  readonly format: Format;
  /** True if a handover was requested. */
  readonly handover: boolean;
  /** The number of waiters. */
  readonly waiting: number;
  /** The number of current grants. */
  readonly holders: number;
  /** The maximum number of holders if the current grants are shared. Otherwise 0. */
  readonly capacity: number;
}

/** How a grant ended. */
export type GrantEnd =
  /** The holder released the lease. */
  | "released"
  /** The client cancelled the acquire. */
  | "cancelled"
  /** The client closed its session. */
  | "closed"
  /** The session was not renewed within its TTL. */
  | "expired"
  /** An administrator revoked the lease, and the grant ended after the holder's deadline. */
  | "revoked"
  /** An administrator ended the grant immediately, either with `force` or before the waiter had claimed it. */
  | "forced"
  /** The waiter did not claim the grant in time, or a higher-ranked waiter arrived before the claim. */
  | "unclaimed"
  /** A higher-ranked waiter preempted the holder, and the grant ended after the holder's deadline. */
  | "preempted"
  /** The holder's local deadline passed while its session was still alive. */
  | "lost";

/** A grant that has ended. */
export interface PastGrant {
  /** The lease term, which is also the store revision of the grant. */
  readonly term: number;
  readonly session: number;
  readonly holder: ByteString;
  /** The store revision at which the grant ended. */
  readonly toRevision: number;
  readonly end: GrantEnd;
  readonly shared: boolean;
  /** When the grant began, in Unix milliseconds on the Raft leader's wall clock. */
  readonly fromMs: number;
  /** When the grant ended, in Unix milliseconds on the Raft leader's wall clock. */
  readonly toMs: number;
}

/** A session that holds or waits for a lease. */
export interface CandidateReport extends Candidacy {
  readonly session: number;
  readonly holder: ByteString;
  readonly priority: number;
  /** The candidate's state. `granted` means that the grant is not claimed yet. */
  readonly state: "waiting" | "granted" | "held" | "ending";
  /** The grant's lease term, or 0 for a waiter. */
  readonly term: number;
  /** The wall-clock time at which the grant began, or 0 for a waiter. */
  readonly fromMs: number;
}

export interface SessionReport {
  readonly session: number;
  /** See `SessionInfo.user`. */
  readonly user: string;
  readonly ttlMs: number;
  /**
   * How long the session has gone without a renewal, according to the log. The actual idle time may be longer. The
   * value is 0 until a leader records an idle time.
   */
  readonly idleMs: number;
  /**
   * The number of the session's acquire commands that have been granted. A command that acquires several names counts
   * once.
   */
  readonly held: number;
  /** The number of the session's acquire commands that are still queued. */
  readonly waiting: number;
  /** The number of attached keys. */
  readonly keys: number;
  /** The `holder` of one of the session's acquires, or "" if no acquire names a holder. */
  readonly holder: ByteString;
}

/** The state of one of a session's acquire commands. */
export interface SessionLease {
  /** The sequence number of the acquire command. */
  readonly sequence: number;
  /** The lease term, or 0 while the acquire is queued. */
  readonly term: number;
  readonly claimed: boolean;
  readonly ending: LeaseEnding;
  readonly handover: boolean;
}

/** All leases that a session holds or waits for. */
export interface LeaseSet {
  /** The log index of the last change to the set, or 0 if it has always been empty. */
  readonly version: number;
  readonly leases: readonly SessionLease[];
}

/** Each item is sent as its index in this list, so add new items only at the end. */
const states: readonly LeaseReport["state"][] = ["free", "granted", "held", "ending", "delayed"];
/** The indexes of this list are sent on the wire and stored in snapshots. */
export const grantEnds: readonly GrantEnd[] = [
  "released",
  "cancelled",
  "closed",
  "expired",
  "revoked",
  "forced",
  "unclaimed",
  "preempted",
  "lost",
];
const endings: readonly LeaseEnding[] = ["none", "revoked", "preempted"];
const candidateStates: readonly CandidateReport["state"][] = ["waiting", "granted", "held", "ending"];

export function reportToWire(report: LeaseReport): unknown[] {
  return [
    report.name,
    states.indexOf(report.state),
    report.term,
    report.transitions,
    report.changed,
    report.session,
    report.holder,
    report.data,
    formats.indexOf(report.format),
    report.handover,
    report.waiting,
    report.holders,
    report.capacity,
  ];
}

export function reportFromWire(value: unknown): LeaseReport | undefined {
  if (!isTuple(value, 13)) return undefined;
  const [name, , term, transitions, changed, session, holder, data, , handover, waiting, holders, capacity] =
    value;
  const state = enumAt(states, value[1]);
  const format = enumAt(formats, value[8]);
  if (!isByteText(name, maxLeaseNameBytes) || state === undefined || format === undefined) return undefined;
  if (!isInteger(term, 0) || !isInteger(transitions, 0) || !isInteger(changed, 0)) return undefined;
  if (!isInteger(session, 0) || !isInteger(waiting, 0) || !isBoolean(handover)) return undefined;
  if (!isByteText(holder, maxHolderBytes) || !isBytes(data, maxLeaseDataBytes)) return undefined;
  if (!isInteger(holders, 0, maxLeaseCapacity) || !isInteger(capacity, 0, maxLeaseCapacity)) return undefined;
  const grant = { session, holder, data: copyOf(data), format, handover };
  return { name, state, term, transitions, changed, ...grant, waiting, holders, capacity };
}

export function pastGrantToWire(grant: PastGrant): unknown[] {
  const { term, session, holder, toRevision, end, shared, fromMs, toMs } = grant;
  return [term, session, holder, toRevision, grantEnds.indexOf(end), shared, fromMs, toMs];
}

export function pastGrantFromWire(value: unknown): PastGrant | undefined {
  if (!isTuple(value, 8)) return undefined;
  const [term, session, holder, toRevision, , shared, fromMs, toMs] = value;
  if (!isBoolean(shared) || !isInteger(fromMs, 0) || !isInteger(toMs, 0)) return undefined;
  const end = enumAt(grantEnds, value[4]);
  if (!isInteger(term, 1) || !isInteger(session, 1) || !isByteText(holder, maxHolderBytes)) return undefined;
  return isInteger(toRevision, term) && end !== undefined
    ? { term, session, holder, toRevision, end, shared, fromMs, toMs }
    : undefined;
}

export function candidateToWire(report: CandidateReport): unknown[] {
  const { session, holder, priority, state, preference, version, zone, term, fromMs } = report;
  return [session, holder, priority, candidateStates.indexOf(state), preference, version, zone, term, fromMs];
}

export function candidateFromWire(value: unknown): CandidateReport | undefined {
  if (!isTuple(value, 9)) return undefined;
  const [session, holder, priority, , preference, version, zone, term, fromMs] = value;
  if (!isInteger(term, 0) || !isInteger(fromMs, 0)) return undefined;
  const state = enumAt(candidateStates, value[3]);
  if (!isInteger(session, 1) || !isByteText(holder, maxHolderBytes) || state === undefined) return undefined;
  if (!isInteger(priority, -maxPriority, maxPriority) || !isInteger(preference, 0, maxPreference))
    return undefined;
  if (!isByteText(version, maxCandidateLabelBytes) || !isByteText(zone, maxCandidateLabelBytes))
    return undefined;
  return { session, holder, priority, state, preference, version, zone, term, fromMs };
}

export function sessionReportToWire(report: SessionReport): unknown[] {
  const { session, ttlMs, idleMs, held, waiting, keys, holder, user } = report;
  return [session, ttlToWire(ttlMs), idleMs, held, waiting, keys, holder, user];
}

export function sessionReportFromWire(value: unknown): SessionReport | undefined {
  if (!isTuple(value, 8)) return undefined;
  const [session, ttlMs, idleMs, held, waiting, keys, holder, user] = value;
  if (!isInteger(session, 1) || !isInteger(ttlMs, 0) || !isInteger(idleMs, 0)) return undefined;
  if (!isInteger(held, 0) || !isInteger(waiting, 0) || !isInteger(keys, 0)) return undefined;
  if (!isByteText(holder, maxHolderBytes) || !isByteText(user, maxIdChars)) return undefined;
  return { session, ttlMs: ttlFromWire(ttlMs), idleMs, held, waiting, keys, holder, user };
}

/** `null` means that the client's set is up to date. */
export function leaseSetToWire(set: LeaseSet | undefined): unknown {
  if (set === undefined) return null;
  const leases = set.leases.map(({ sequence, term, claimed, ending, handover }) => [
    sequence,
    term,
    claimed,
    endings.indexOf(ending),
    handover,
  ]);
  return [set.version, leases];
}

export function leaseSetFromWire(value: unknown): LeaseSet | undefined {
  if (!isTuple(value, 2)) return undefined;
  const [version] = value;
  const leases = decodeArray(value[1], maxAcquisitionsPerSession, sessionLeaseFromWire);
  return leases === undefined || !isInteger(version, 0) ? undefined : { version, leases };
}

function sessionLeaseFromWire(value: unknown): SessionLease | undefined {
  if (!isTuple(value, 5)) return undefined;
  const [sequence, term, claimed, , handover] = value;
  const ending = enumAt(endings, value[3]);
  if (!isInteger(sequence, 1) || !isInteger(term, 0) || !isBoolean(claimed)) return undefined;
  if (ending === undefined || !isBoolean(handover)) return undefined;
  return { sequence, term, claimed, ending, handover };
}
