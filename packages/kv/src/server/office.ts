/** Tracks session idle time during one leader term. All times are in `bootMs`. */
import type { SessionAt } from "@quorate/client/protocol";
import type { Cancel } from "@quorate/raft";
import { effectiveTtlMs, type SessionState } from "../machine/index.ts";

/** After `notNow`, the client must retry the keep-alive on this leader or the next. */
export type Verdict = "alive" | "ended" | "notLeader" | "notNow";

/** Whether a session is due to expire, or only to have its idle time checkpointed. */
export type Lateness = "expired" | "silent";

export type Due = Readonly<Record<Lateness, readonly SessionAt[]>>;

interface Renewing {
  readonly session: number;
  readonly arrivedMs: number;
  readonly end: (verdict: Verdict) => void;
}

/** Clients renew every quarter of a TTL, so a healthy session is never idle for this share of it. */
const idleShareOfTtl = 0.4;
const minMarkIntervalMs = 50;

/**
 * Returns when to record an inherited timer next, given the start of the term and the time of the last record. The
 * interval grows with the term: a crash loses about a fifth of it, and the number of entries is logarithmic.
 */
export function nextMarkMs(termStartMs: number, lastMs: number): number {
  return lastMs + Math.max(minMarkIntervalMs, (lastMs - termStartMs) / 4);
}

export class Office {
  readonly term: number;
  /** When leadership was confirmed and the term's no-op was applied. Undefined until then. */
  sinceMs: number | undefined;
  /** The time of each session's last keep-alive in this term. */
  readonly heardMs: Map<number, number> = new Map();
  /** Sessions with an expiry in flight. */
  readonly expiring: Set<number> = new Set();
  /** Sessions with a checkpoint in flight. */
  readonly marking: Set<number> = new Set();
  /** The time of each session's last checkpoint in this term. */
  readonly markedMs: Map<number, number> = new Map();
  /** Keep-alives whose renewals are to be logged in this turn. */
  readonly renewing: Renewing[] = [];
  cancelTimer: Cancel | undefined;
  /** When the timer is due. */
  dueMs: number = Number.POSITIVE_INFINITY;
  isSweeping = false;
  /** A delay that concurrent expiry batches share. */
  passing: Promise<boolean> | undefined;
  /** The number of undecided keep-alives per session. */
  readonly #arrived: Map<number, number> = new Map();
  /** The idle time that earlier leaders recorded for each session. */
  readonly #silentBeforeMs: Map<number, number> = new Map();
  readonly #previousTermMs: number;

  /** `previousTermMs` is how long the previous leader is known to have led. */
  constructor(term: number, previousTermMs: number) {
    this.#previousTermMs = previousTermMs;
    this.term = term;
  }

  begin(nowMs: number, sessions: Iterable<readonly [number, SessionState]>): void {
    this.sinceMs = nowMs;
    for (const [session, { silentMs }] of sessions) {
      if (silentMs > 0) this.#silentBeforeMs.set(session, silentMs);
    }
  }

  arrive(session: number): void {
    this.#arrived.set(session, (this.#arrived.get(session) ?? 0) + 1);
  }

  judged(session: number): void {
    const others = (this.#arrived.get(session) ?? 1) - 1;
    if (others === 0) this.#arrived.delete(session);
    else this.#arrived.set(session, others);
  }

  /** Returns whether a keep-alive of the session has arrived and is still undecided. */
  isAwaited(session: number): boolean {
    return this.#arrived.has(session);
  }

  hear(session: number, arrivedMs: number): void {
    this.heardMs.set(session, Math.max(arrivedMs, this.heardMs.get(session) ?? 0));
    this.markedMs.delete(session);
    this.#silentBeforeMs.delete(session);
  }

  forget(session: number): void {
    this.heardMs.delete(session);
    this.markedMs.delete(session);
    this.#silentBeforeMs.delete(session);
  }

  silentSinceMs(session: number): number {
    return Math.max(this.sinceMs ?? Number.POSITIVE_INFINITY, this.heardMs.get(session) ?? 0);
  }

  /**
   * Returns whether a keep-alive can be confirmed without a log entry. The session must have no recorded idle
   * time, and no expiry or checkpoint in flight.
   */
  confirms(session: number, { silentMs }: SessionState): boolean {
    return silentMs === 0 && !this.expiring.has(session) && !this.marking.has(session);
  }

  /** Returns the action that is due. Nothing is due while an expiry or a keep-alive is in flight. */
  latenessOf(session: number, state: SessionState, nowMs: number): Lateness | undefined {
    const ttlMs = effectiveTtlMs(state);
    if (this.expiring.has(session) || this.isAwaited(session)) return undefined;
    if (this.expiryMs(session, ttlMs) <= nowMs) return "expired";
    return this.markMs(session, ttlMs) <= nowMs ? "silent" : undefined;
  }

  due(sessions: Iterable<readonly [number, SessionState]>, nowMs: number): Due {
    const due: Record<Lateness, SessionAt[]> = { expired: [], silent: [] };
    for (const [session, state] of sessions) {
      const lateness = this.latenessOf(session, state, nowMs);
      if (lateness !== undefined) due[lateness].push({ session, renewals: state.renewals });
    }
    return due;
  }

  /** Returns the earliest time at which the session may expire. */
  expiryMs(session: number, ttlMs: number): number {
    return this.silentSinceMs(session) + ttlMs - (this.#silentBeforeMs.get(session) ?? 0);
  }

  /** Returns the idle time that earlier leaders recorded plus what this leader has observed, rounded down. */
  idleMs(session: number, nowMs: number): number {
    return (this.#silentBeforeMs.get(session) ?? 0) + Math.floor(nowMs - this.silentSinceMs(session));
  }

  /** Returns when to record the session's idle time next. */
  markMs(session: number, ttlMs: number): number {
    if (this.marking.has(session) || ttlMs === Number.POSITIVE_INFINITY) return Number.POSITIVE_INFINITY;
    const sinceMs = this.silentSinceMs(session);
    const lastMs = Math.max(sinceMs, this.markedMs.get(session) ?? 0);
    if (this.#marksEarly(session, ttlMs)) return nextMarkMs(sinceMs, lastMs);
    return lastMs + Math.ceil(idleShareOfTtl * ttlMs);
  }

  /**
   * A checkpoint costs a live session one logged renewal. So an inherited session is checkpointed early only
   * if leadership is unstable, or if it already has a checkpoint.
   */
  #marksEarly(session: number, ttlMs: number): boolean {
    if (this.sinceMs === undefined || this.heardMs.has(session)) return false;
    return this.#previousTermMs < ttlMs || this.#silentBeforeMs.has(session);
  }
}

export function isAnyone({ expired, silent }: Due): boolean {
  return expired.length + silent.length > 0;
}
