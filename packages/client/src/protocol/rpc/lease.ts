/** Leases as they are read: by anyone, by name, and by the session that holds or waits. */

import type { Candidacy } from "../commands/lease.ts";
import {
  maxAcquisitionsOfSession,
  maxCandidateWordBytes,
  maxHolderBytes,
  maxLeaseDataBytes,
  maxLeaseNameBytes,
  maxPreference,
  maxPriority,
  ttlFromWire,
  ttlToWire,
} from "../limits.ts";
import { type ByteString, type Format, formats } from "../types.ts";
import { copyOf, everyItem, isBoolean, isBytes, isByteText, isInteger, isTuple, wordAt } from "./fields.ts";

/** Why a grant is about to end though its holder did not release it; `none`: it is not. */
export type LeaseEnding = "none" | "revoked" | "preempted";

/** One name, as the store sees it. */
export interface LeaseReport {
  readonly name: ByteString;
  /**
   * `granted`: to a waiter that has not claimed it yet. `ending`: still held, by someone who will lose it. `delayed`:
   * lost uncleanly, and granted to nobody until its delay is over, or of a store in its grace period.
   */
  readonly state: "free" | "granted" | "held" | "ending" | "delayed";
  /** Of the last grant; 0 where there was none. */
  readonly term: number;
  /** Grants so far, as long as the store has known the name. */
  readonly transitions: number;
  /** The index of the entry that changed anything of it last: never twice the same. */
  readonly changed: number;
  /** Of the grant in force; 0, and empty, where there is none. */
  readonly session: number;
  readonly holder: ByteString;
  readonly data: Uint8Array;
  readonly format: Format;
  /** Its holder was asked to hand over. */
  readonly handover: boolean;
  /** Places in its queue. */
  readonly waiting: number;
}

/** How a grant came to its end. */
export type GrantEnd =
  /** Its holder gave it back. */
  | "released"
  /** Its acquire was taken back by whoever had asked for it. */
  | "cancelled"
  /** Its session was closed by its own process. */
  | "closed"
  /** Its session was silent for its time to live. */
  | "expired"
  /** It was broken, and ended when its holder could not believe in it any more. */
  | "revoked"
  /** A break ended it at once: with `force`, or before it was claimed. */
  | "forced"
  /** It was granted to a waiter that did not claim it in time, or before one came that comes first. */
  | "unclaimed"
  /** One that comes before its holder took it, and it ended when that could not believe in it any more. */
  | "preempted"
  /** Its holder lost it by its own deadline, or stood still too long, and gave it back since its session lives on. */
  | "lost";

/** A grant that is over. */
export interface PastGrant {
  /** The revision that it was granted at, too. */
  readonly term: number;
  readonly session: number;
  readonly holder: ByteString;
  /** The store's when it ended. */
  readonly toRevision: number;
  readonly end: GrantEnd;
}

/** One who holds a lease, or waits for it. */
export interface CandidateReport extends Candidacy {
  readonly session: number;
  readonly holder: ByteString;
  readonly priority: number;
  /** `granted`: and does not know it yet. */
  readonly state: "waiting" | "granted" | "held" | "ending";
}

/** One session, as the store sees it. */
export interface SessionReport {
  readonly session: number;
  readonly ttlMs: number;
  /** For how long it was silent, as leaders have logged: less than its silence, and 0 as long as that is short. */
  readonly silentMs: number;
  /** Leases that it holds, and those that it waits for; of several names at once, one. */
  readonly held: number;
  readonly waiting: number;
  /** Keys that are attached to it. */
  readonly keys: number;
  /** Who it is, as one of its acquires says; empty where none does. */
  readonly holder: ByteString;
}

/** What a session has by one of its acquires. */
export interface SessionLease {
  /** Of the acquire. */
  readonly sequence: number;
  /** 0 as long as it waits. */
  readonly term: number;
  readonly claimed: boolean;
  readonly ending: LeaseEnding;
  readonly handover: boolean;
}

/** All that a session holds or waits for, as of its version. */
export interface LeaseSet {
  /** The index of the entry that changed the set last; 0: it has always been empty. */
  readonly version: number;
  readonly leases: readonly SessionLease[];
}

/** By their numbers on the wire: only ever add at the end. */
const states: readonly LeaseReport["state"][] = ["free", "granted", "held", "ending", "delayed"];
/** In snapshots, too. */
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
const standings: readonly CandidateReport["state"][] = ["waiting", "granted", "held", "ending"];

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
  ];
}

export function reportFromWire(value: unknown): LeaseReport | undefined {
  if (!isTuple(value, 11)) return undefined;
  const [name, , term, transitions, changed, session, holder, data, , handover, waiting] = value;
  const state = wordAt(states, value[1]);
  const format = wordAt(formats, value[8]);
  if (!isByteText(name, maxLeaseNameBytes) || state === undefined || format === undefined) return undefined;
  if (!isInteger(term, 0) || !isInteger(transitions, 0) || !isInteger(changed, 0)) return undefined;
  if (!isInteger(session, 0) || !isInteger(waiting, 0) || !isBoolean(handover)) return undefined;
  if (!isByteText(holder, maxHolderBytes) || !isBytes(data, maxLeaseDataBytes)) return undefined;
  const grant = { session, holder, data: copyOf(data), format, handover };
  return { name, state, term, transitions, changed, ...grant, waiting };
}

export function pastGrantToWire({ term, session, holder, toRevision, end }: PastGrant): unknown[] {
  return [term, session, holder, toRevision, grantEnds.indexOf(end)];
}

export function pastGrantFromWire(value: unknown): PastGrant | undefined {
  if (!isTuple(value, 5)) return undefined;
  const [term, session, holder, toRevision] = value;
  const end = wordAt(grantEnds, value[4]);
  if (!isInteger(term, 1) || !isInteger(session, 1) || !isByteText(holder, maxHolderBytes)) return undefined;
  return isInteger(toRevision, term) && end !== undefined
    ? { term, session, holder, toRevision, end }
    : undefined;
}

export function candidateToWire(report: CandidateReport): unknown[] {
  const { session, holder, priority, state, preference, version, zone } = report;
  return [session, holder, priority, standings.indexOf(state), preference, version, zone];
}

export function candidateFromWire(value: unknown): CandidateReport | undefined {
  if (!isTuple(value, 7)) return undefined;
  const [session, holder, priority, , preference, version, zone] = value;
  const state = wordAt(standings, value[3]);
  if (!isInteger(session, 1) || !isByteText(holder, maxHolderBytes) || state === undefined) return undefined;
  if (!isInteger(priority, -maxPriority, maxPriority) || !isInteger(preference, 0, maxPreference))
    return undefined;
  if (!isByteText(version, maxCandidateWordBytes) || !isByteText(zone, maxCandidateWordBytes))
    return undefined;
  return { session, holder, priority, state, preference, version, zone };
}

export function sessionReportToWire(report: SessionReport): unknown[] {
  const { session, ttlMs, silentMs, held, waiting, keys, holder } = report;
  return [session, ttlToWire(ttlMs), silentMs, held, waiting, keys, holder];
}

export function sessionReportFromWire(value: unknown): SessionReport | undefined {
  if (!isTuple(value, 7)) return undefined;
  const [session, ttlMs, silentMs, held, waiting, keys, holder] = value;
  if (!isInteger(session, 1) || !isInteger(ttlMs, 0) || !isInteger(silentMs, 0)) return undefined;
  if (!isInteger(held, 0) || !isInteger(waiting, 0) || !isInteger(keys, 0)) return undefined;
  if (!isByteText(holder, maxHolderBytes)) return undefined;
  return { session, ttlMs: ttlFromWire(ttlMs), silentMs, held, waiting, keys, holder };
}

/** `null`: the asker has it already. */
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
  const leases = everyItem(value[1], maxAcquisitionsOfSession, sessionLeaseFromWire);
  return leases === undefined || !isInteger(version, 0) ? undefined : { version, leases };
}

function sessionLeaseFromWire(value: unknown): SessionLease | undefined {
  if (!isTuple(value, 5)) return undefined;
  const [sequence, term, claimed, , handover] = value;
  const ending = wordAt(endings, value[3]);
  if (!isInteger(sequence, 1) || !isInteger(term, 0) || !isBoolean(claimed)) return undefined;
  if (ending === undefined || !isBoolean(handover)) return undefined;
  return { sequence, term, claimed, ending, handover };
}
