/**
 * Decides about keep-alives, progress records and expiries during one Raft term. These functions have no clock and no
 * I/O, and change only the tracker, so the lease explorer can run them in every order. All times are in `bootMs`.
 */

import { type Command, idKey, type SessionRef } from "@quorate/protocol";
import type { ReadPoint } from "@quorate/raft";
import { effectiveTtlMs, type SessionState } from "../../machine/index.ts";

/** After `notNow`, the client must retry the keep-alive on this leader or the next. */
export type KeepAliveResult = "alive" | "ended" | "notLeader" | "notNow";

/** Whether a session is due to expire, or only to have its idle time recorded. */
export type ExpiryAction = "expired" | "idle";
export type ProposalOutcome = "applied" | "none" | "unknown";
export type IdleCommand = Extract<Command, { kind: "expireSessions" | "recordIdleTimes" }>;

/** The sessions in the applied state. */
export type Sessions = { get(session: number): SessionState | undefined };
export type KeepAlive = { readonly session: number; readonly arrivedMs: number };

export interface SessionTracker {
  readonly term: number;
  /** How long the previous leader is known to have led. */
  readonly previousTermMs: number;
  /** The time at which leadership was confirmed and the term's no-op was applied. Undefined until then. */
  sinceMs: number | undefined;
  /** True once this node knows that it no longer leads in `term`. */
  hasEnded: boolean;
  /** The time of each session's last keep-alive in this term. */
  readonly lastSeenMs: Map<number, number>;
  /** For each session, the number of keep-alives that have arrived but are not yet confirmed or rejected. */
  readonly arrived: Map<string, number>;
  /** Sessions with an expiry in flight. */
  readonly expiring: Set<number>;
  /** Sessions with a progress record in flight, and the time at which it was proposed. */
  readonly recording: Map<number, number>;
  /** The time of each session's last progress record in this term. */
  readonly recordedMs: Map<number, number>;
  /** The idle time that earlier leaders recorded for each session. */
  readonly inheritedIdleMs: Map<number, number>;
}

/** A healthy session never reaches this threshold, because clients renew four times per TTL. */
const idleShareOfTtl = 0.4;
const minRecordIntervalMs = 50;

/**
 * Returns the time of the next progress record for a timer that started under an earlier leader. Such a record stores
 * the timer's progress in the log. `lastMs` is the time of the last record. The interval grows with the age of the
 * term, so the number of log entries grows only logarithmically. If this leader crashes, the progress since its last
 * progress record is lost. The lost progress is at most about a fifth of the time that this leader has measured.
 */
export function nextRecordMs(termStartMs: number, lastMs: number): number {
  return lastMs + Math.max(minRecordIntervalMs, (lastMs - termStartMs) / 4);
}

export function createTracker(term: number, previousTermMs: number): SessionTracker {
  return {
    term,
    previousTermMs,
    sinceMs: undefined,
    hasEnded: false,
    lastSeenMs: new Map(),
    arrived: new Map(),
    expiring: new Set(),
    recording: new Map(),
    recordedMs: new Map(),
    inheritedIdleMs: new Map(),
  };
}

/** `point` is undefined if the quorum check failed. */
export function isConfirmedBy(tracker: SessionTracker, point: ReadPoint | undefined): boolean {
  return !tracker.hasEnded && point?.asLeader === true && point.term === tracker.term;
}

/** Starts to count idle time if `point` proves that this node leads and has applied all entries of earlier terms. */
export function beginCounting(
  tracker: SessionTracker,
  point: ReadPoint | undefined,
  sessions: Iterable<readonly [number, SessionState]>,
  nowMs: number,
): boolean {
  if (!isConfirmedBy(tracker, point)) return false;
  tracker.sinceMs = nowMs;
  for (const [session, { idleMs }] of sessions) if (idleMs > 0) tracker.inheritedIdleMs.set(session, idleMs);
  return true;
}

/** Counts a keep-alive in when it arrives, and out when it is confirmed or rejected. */
export function countKeepAlive(tracker: SessionTracker, session: number, change: 1 | -1): void {
  const key = idKey(session);
  const count = (tracker.arrived.get(key) ?? 0) + change;
  if (count > 0) tracker.arrived.set(key, count);
  else tracker.arrived.delete(key);
}

/** Returns whether a keep-alive of the session has arrived but is not yet confirmed or rejected. */
export function hasPendingKeepAlive(tracker: SessionTracker, session: number): boolean {
  return tracker.arrived.has(idKey(session));
}

/** Decides a keep-alive after its quorum check. After `log`, the renewal must be written to the log first. */
export function decideKeepAlive(
  tracker: SessionTracker,
  sessions: Sessions,
  { session, arrivedMs }: KeepAlive,
  point: ReadPoint | undefined,
): KeepAliveResult | "log" {
  if (point === undefined) return "notNow";
  if (!isConfirmedBy(tracker, point)) return "notLeader";
  if (tracker.expiring.has(session)) return "notNow";
  const found = sessions.get(session);
  if (found === undefined) {
    forget(tracker, session);
    return "ended";
  }
  return renewLocally(tracker, session, found, arrivedMs) ? "alive" : "log";
}

/** Decides a keep-alive whose renewal was proposed. */
export function decideLoggedKeepAlive(
  tracker: SessionTracker,
  sessions: Sessions,
  { session, arrivedMs }: KeepAlive,
  outcomes: readonly ProposalOutcome[],
): KeepAliveResult {
  if (tracker.hasEnded || outcomes.some((outcome) => outcome !== "applied")) return "notNow";
  if (sessions.get(session) === undefined) return "ended";
  touch(tracker, session, arrivedMs);
  return "alive";
}

/** Decides a batch of keep-alives, with the result that `SessionExpirer.keepAlives` describes. */
export function decideKeepAlives(
  tracker: SessionTracker,
  sessions: Sessions,
  batch: { sessions: readonly number[]; versions: readonly number[]; arrivedMs: number },
  point: ReadPoint | undefined,
): number[] | undefined {
  if (!isConfirmedBy(tracker, point)) return undefined;
  return batch.sessions.filter((session, at) => {
    const found = sessions.get(session);
    if (found === undefined || found.version !== batch.versions[at]) return true;
    return !renewLocally(tracker, session, found, batch.arrivedMs);
  });
}

/**
 * Renews the session if that is possible without a log entry. The session must have no recorded idle time, and no
 * expiry or progress record in flight.
 */
function renewLocally(tracker: SessionTracker, session: number, found: SessionState, atMs: number): boolean {
  if (found.idleMs > 0 || tracker.expiring.has(session) || tracker.recording.has(session)) return false;
  touch(tracker, session, atMs);
  return true;
}

function touch(tracker: SessionTracker, session: number, arrivedMs: number): void {
  tracker.lastSeenMs.set(session, Math.max(arrivedMs, tracker.lastSeenMs.get(session) ?? 0));
  tracker.recordedMs.delete(session);
  tracker.inheritedIdleMs.delete(session);
}

export function forget(tracker: SessionTracker, session: number): void {
  tracker.lastSeenMs.delete(session);
  tracker.recordedMs.delete(session);
  tracker.inheritedIdleMs.delete(session);
}

/** Returns the action that is due. Nothing is due while an expiry or a keep-alive is in flight. */
export function dueAction(
  tracker: SessionTracker,
  session: number,
  state: SessionState,
  nowMs: number,
): ExpiryAction | undefined {
  const ttlMs = effectiveTtlMs(state);
  if (tracker.expiring.has(session) || hasPendingKeepAlive(tracker, session)) return undefined;
  if (expiryMs(tracker, session, ttlMs) <= nowMs) return "expired";
  return recordMs(tracker, session, ttlMs) <= nowMs ? "idle" : undefined;
}

/**
 * Returns the command for those sessions of `batch` that are still due, and marks them as in flight. Some may have been
 * renewed while the previous batch was in flight.
 */
export function startAction(
  tracker: SessionTracker,
  sessions: Sessions,
  { action, batch }: { action: ExpiryAction; batch: readonly SessionRef[] },
  nowMs: number,
): IdleCommand | undefined {
  const due = batch.filter(({ session, renewals }) => {
    const state = sessions.get(session);
    return state?.renewals === renewals && dueAction(tracker, session, state, nowMs) === action;
  });
  if (due.length === 0) return undefined;
  if (action === "expired") {
    for (const { session } of due) tracker.expiring.add(session);
    return { kind: "expireSessions", leaderTerm: tracker.term, sessions: due };
  }
  for (const { session } of due) tracker.recording.set(session, nowMs);
  const idle = due.map((one) => ({ ...one, idleMs: totalIdleMs(tracker, one.session, nowMs) }));
  return { kind: "recordIdleTimes", leaderTerm: tracker.term, sessions: idle };
}

/** Records the outcome of a command that `startAction` returned. */
export function finishAction(
  tracker: SessionTracker,
  sessions: Sessions,
  { command, outcome }: { command: IdleCommand; outcome: ProposalOutcome },
  nowMs: number,
): void {
  // An unknown outcome means that leadership was lost. The sessions stay in flight until the tracker is discarded.
  if (outcome === "unknown") return;
  for (const { session } of command.sessions) {
    if (command.kind === "recordIdleTimes") {
      if (outcome === "applied") tracker.recordedMs.set(session, tracker.recording.get(session) ?? 0);
      tracker.recording.delete(session);
      continue;
    }
    tracker.expiring.delete(session);
    if (outcome !== "applied") continue;
    if (sessions.get(session) === undefined) forget(tracker, session);
    else touch(tracker, session, nowMs); // A renewal reached the log first.
  }
}

export function idleSinceMs(tracker: SessionTracker, session: number): number {
  return Math.max(tracker.sinceMs ?? Infinity, tracker.lastSeenMs.get(session) ?? 0);
}

/** Returns the earliest time at which the session may expire. */
export function expiryMs(tracker: SessionTracker, session: number, ttlMs: number): number {
  return idleSinceMs(tracker, session) + ttlMs - (tracker.inheritedIdleMs.get(session) ?? 0);
}

/** Returns the idle time that earlier leaders recorded plus what this leader has observed, rounded down. */
function totalIdleMs(tracker: SessionTracker, session: number, nowMs: number): number {
  return (tracker.inheritedIdleMs.get(session) ?? 0) + Math.floor(nowMs - idleSinceMs(tracker, session));
}

/** Returns the time at which the session's idle time should next be recorded in the log. */
export function recordMs(tracker: SessionTracker, session: number, ttlMs: number): number {
  if (tracker.recording.has(session) || ttlMs === Infinity) return Infinity;
  const sinceMs = idleSinceMs(tracker, session);
  const lastMs = Math.max(sinceMs, tracker.recordedMs.get(session) ?? 0);
  if (recordsEarly(tracker, session, ttlMs)) return nextRecordMs(sinceMs, lastMs);
  return lastMs + Math.ceil(idleShareOfTtl * ttlMs);
}

/**
 * Returns whether to record the idle time of a session from an earlier Raft term sooner than usual. A record has a
 * cost, because the session's next renewal then needs a log entry. Early records are therefore used in only two cases:
 * an earlier leader has recorded idle time for the session, or the previous leader led for less than the session's TTL.
 */
function recordsEarly(tracker: SessionTracker, session: number, ttlMs: number): boolean {
  if (tracker.sinceMs === undefined || tracker.lastSeenMs.has(session)) return false;
  return tracker.previousTermMs < ttlMs || tracker.inheritedIdleMs.has(session);
}
