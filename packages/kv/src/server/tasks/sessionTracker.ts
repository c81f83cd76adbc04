/** Tracks session idle time on the leader during one Raft term. All times are in `bootMs`. */

import type { Cancel } from "@quorate/base";
import type { SessionRef } from "@quorate/protocol";
import { idKey } from "@quorate/protocol";
import { effectiveTtlMs, type SessionState } from "../../machine/index.ts";

/** After `notNow`, the client must retry the keep-alive on this leader or the next. */
export type KeepAliveResult = "alive" | "ended" | "notLeader" | "notNow";

/** Whether a session is due to expire, or only to have its idle time checkpointed. */
export type ExpiryAction = "expired" | "idle";

export type Due = Readonly<Record<ExpiryAction, readonly SessionRef[]>>;

interface Renewing {
  readonly session: number;
  readonly arrivedMs: number;
  readonly end: (result: KeepAliveResult) => void;
}

/** A healthy session never reaches this threshold, because clients renew four times per TTL. */
const idleShareOfTtl = 0.4;
const minCheckpointIntervalMs = 50;

/**
 * Returns the time of the next checkpoint for a timer that started under an earlier leader. A checkpoint records the
 * timer's progress in the log. `lastMs` is the time of the last checkpoint. The interval grows with the age of the
 * term, so the number of log entries grows only logarithmically. If this leader crashes, the progress since its last
 * checkpoint is lost. The lost progress is at most about a fifth of the time that this leader has measured.
 */
export function nextCheckpointMs(termStartMs: number, lastMs: number): number {
  return lastMs + Math.max(minCheckpointIntervalMs, (lastMs - termStartMs) / 4);
}

export class SessionTracker {
  readonly term: number;
  /** The time at which leadership was confirmed and the term's no-op was applied. Undefined until then. */
  sinceMs: number | undefined;
  /** The time of each session's last keep-alive in this term. */
  readonly lastSeenMs: Map<number, number> = new Map();
  /** Sessions with an expiry in flight. */
  readonly expiring: Set<number> = new Set();
  /** Sessions with a checkpoint in flight. */
  readonly checkpointing: Set<number> = new Set();
  /** The time of each session's last checkpoint in this term. */
  readonly checkpointedMs: Map<number, number> = new Map();
  /** Keep-alives whose renewals will be proposed to the Raft log in this turn of the event loop. */
  readonly renewing: Renewing[] = [];
  cancelTimer: Cancel | undefined;
  /** When the timer is due. */
  dueMs: number = Number.POSITIVE_INFINITY;
  isSweeping = false;
  /** A delay that is shared by concurrent batches of expiries. */
  sharedSleep: Promise<boolean> | undefined;
  /** For each session, the number of keep-alives that have arrived but are not yet confirmed or rejected. */
  readonly #arrived: Map<string, number> = new Map();
  /** The idle time that earlier leaders recorded for each session. */
  readonly #inheritedIdleMs: Map<number, number> = new Map();
  readonly #previousTermMs: number;

  /** `previousTermMs` is how long the previous leader is known to have led. */
  constructor(term: number, previousTermMs: number) {
    this.#previousTermMs = previousTermMs;
    this.term = term;
  }

  begin(nowMs: number, sessions: Iterable<readonly [number, SessionState]>): void {
    this.sinceMs = nowMs;
    for (const [session, { idleMs }] of sessions) {
      if (idleMs > 0) this.#inheritedIdleMs.set(session, idleMs);
    }
  }

  arrive(session: number): void {
    const key = idKey(session);
    this.#arrived.set(key, (this.#arrived.get(key) ?? 0) + 1);
  }

  keepAliveDecided(session: number): void {
    const key = idKey(session);
    const others = (this.#arrived.get(key) ?? 1) - 1;
    if (others === 0) this.#arrived.delete(key);
    else this.#arrived.set(key, others);
  }

  /** Returns whether a keep-alive of the session has arrived but is not yet confirmed or rejected. */
  hasPendingKeepAlive(session: number): boolean {
    return this.#arrived.has(idKey(session));
  }

  touch(session: number, arrivedMs: number): void {
    this.lastSeenMs.set(session, Math.max(arrivedMs, this.lastSeenMs.get(session) ?? 0));
    this.checkpointedMs.delete(session);
    this.#inheritedIdleMs.delete(session);
  }

  forget(session: number): void {
    this.lastSeenMs.delete(session);
    this.checkpointedMs.delete(session);
    this.#inheritedIdleMs.delete(session);
  }

  idleSinceMs(session: number): number {
    return Math.max(this.sinceMs ?? Number.POSITIVE_INFINITY, this.lastSeenMs.get(session) ?? 0);
  }

  /**
   * Returns whether a keep-alive can be confirmed without a log entry. The session must have no recorded idle
   * time, and no expiry or checkpoint in flight.
   */
  canRenewLocally(session: number, { idleMs }: SessionState): boolean {
    return idleMs === 0 && !this.expiring.has(session) && !this.checkpointing.has(session);
  }

  /** Returns the action that is due. Nothing is due while an expiry or a keep-alive is in flight. */
  actionFor(session: number, state: SessionState, nowMs: number): ExpiryAction | undefined {
    const ttlMs = effectiveTtlMs(state);
    if (this.expiring.has(session) || this.hasPendingKeepAlive(session)) return undefined;
    if (this.expiryMs(session, ttlMs) <= nowMs) return "expired";
    return this.checkpointMs(session, ttlMs) <= nowMs ? "idle" : undefined;
  }

  due(sessions: Iterable<readonly [number, SessionState]>, nowMs: number): Due {
    const due: Record<ExpiryAction, SessionRef[]> = { expired: [], idle: [] };
    for (const [session, state] of sessions) {
      const action = this.actionFor(session, state, nowMs);
      if (action !== undefined) due[action].push({ session, renewals: state.renewals });
    }
    return due;
  }

  /** Returns the earliest time at which the session may expire. */
  expiryMs(session: number, ttlMs: number): number {
    return this.idleSinceMs(session) + ttlMs - (this.#inheritedIdleMs.get(session) ?? 0);
  }

  /** Returns the idle time that earlier leaders recorded plus what this leader has observed, rounded down. */
  idleMs(session: number, nowMs: number): number {
    return (this.#inheritedIdleMs.get(session) ?? 0) + Math.floor(nowMs - this.idleSinceMs(session));
  }

  /** Returns the time at which the session's idle time should next be recorded in the log. */
  checkpointMs(session: number, ttlMs: number): number {
    if (this.checkpointing.has(session) || ttlMs === Number.POSITIVE_INFINITY)
      return Number.POSITIVE_INFINITY;
    const sinceMs = this.idleSinceMs(session);
    const lastMs = Math.max(sinceMs, this.checkpointedMs.get(session) ?? 0);
    if (this.#checkpointsEarly(session, ttlMs)) return nextCheckpointMs(sinceMs, lastMs);
    return lastMs + Math.ceil(idleShareOfTtl * ttlMs);
  }

  /**
   * Returns whether to checkpoint a session from an earlier Raft term sooner than usual. A checkpoint has a cost,
   * because the session's next renewal then needs a log entry. Early checkpoints are therefore used in only two cases:
   * an earlier leader has recorded idle time for the session, or the previous leader led for less than the session's
   * TTL.
   */
  #checkpointsEarly(session: number, ttlMs: number): boolean {
    if (this.sinceMs === undefined || this.lastSeenMs.has(session)) return false;
    return this.#previousTermMs < ttlMs || this.#inheritedIdleMs.has(session);
  }
}

export function hasDueSessions({ expired, idle }: Due): boolean {
  return expired.length + idle.length > 0;
}
