/**
 * Opens, renews and ends sessions.
 *
 * The state machine has no clock. The leader's `SessionExpirer` proposes expiries, which apply only in the
 * term in which they were proposed. A deposed leader must not expire a session, because its successor counts
 * the TTL from the start of its own term, minus the recorded idle time.
 *
 * When a session ends, its attached keys, grants and waiters are removed in one revision. If an entry ends
 * several sessions, all are removed before any lease is granted.
 */

import type { sessionCommands } from "@quorate/client/protocol";
import {
  type CommandOf,
  type CommandResult,
  emptySessionTtlMs,
  type GrantEnd,
  maxSessions,
  type SessionAt,
} from "@quorate/client/protocol";
import type { Change, Handlers } from "./change.ts";
import { dropAll } from "./leaseQueues.ts";
import type { Acquisition } from "./leaseState.ts";
import { sessionToChange } from "./sessionToChange.ts";
import { createSession, type SessionState, type StoreState } from "./storeState.ts";
import { removePair } from "./writes.ts";

type Expire = CommandOf<"expireSession">;
type Expiries = CommandOf<"expireSessions">;
type IdleMarks = CommandOf<"markSilence">;

const nothing: CommandResult = { kind: "nothing" };

export const sessionHandlers: Handlers<keyof typeof sessionCommands> = {
  openSession: (change, { ttlMs }) => openSession(change, ttlMs),
  closeSession: (change, { session }) => closeSession(change, session),
  expireSession,
  expireSessions,
  markSilence,
  renewSessions: (change, { sessions }) => renewSessions(change, sessions),
};

/** The session id is the log index of the entry, so it is never reused. */
function openSession({ state, index }: Change, ttlMs: number): CommandResult {
  if (state.sessions.size >= maxSessions) {
    const reason = `The store has reached its limit of ${maxSessions} sessions. Close some, or wait until some expire.`;
    return { kind: "refused", reason };
  }
  state.sessions.set(index, createSession(ttlMs, state.generation));
  return { kind: "sessionOpened", session: index };
}

/**
 * Closes a session. If it holds or waits for leases, only its owner may close it, because the owner would
 * otherwise keep using them.
 */
function closeSession(change: Change, session: number): CommandResult {
  const found = change.state.sessions.get(session);
  if (found === undefined) return { kind: "sessionClosed", existed: false };
  if (change.sender?.session !== session && found.acquisitions.size > 0) {
    const reason =
      `Session ${session} holds or waits for ${found.acquisitions.size} leases, so only its own process may close it. ` +
      "Break the leases, or wait until they are released.";
    return { kind: "refused", reason };
  }
  endSessions(change, [session], "closed");
  return { kind: "sessionClosed", existed: true };
}

function expireSession(change: Change, { session, term }: Expire): CommandResult {
  if (term !== change.term) return nothing;
  const existed = change.state.sessions.has(session);
  endSessions(change, [session], "expired");
  return { kind: "sessionClosed", existed };
}

function expireSessions(change: Change, { office, sessions }: Expiries): void {
  if (office !== change.term) return;
  const silent = sessions.filter((one) => isUpToDate(change.state, one));
  endSessions(
    change,
    silent.map(({ session }) => session),
    "expired",
  );
}

/**
 * Returns the idle time after which the session expires, in milliseconds. An infinite TTL applies only while
 * the session holds a lease or a key. Otherwise a process that died while waiting for a lease would leak its
 * session.
 */
export function effectiveTtlMs({ ttlMs, acquisitions, keys }: SessionState): number {
  if (ttlMs < Number.POSITIVE_INFINITY || keys.size > 0) return ttlMs;
  for (const { claimed } of acquisitions.values()) if (claimed) return ttlMs;
  return emptySessionTtlMs;
}

function markSilence({ state, term }: Change, { office, sessions }: IdleMarks): void {
  if (office !== term) return;
  for (const one of sessions) {
    const session = sessionToChange(state, one.session);
    if (session === undefined || !isUpToDate(state, one)) continue;
    session.silentMs = Math.min(effectiveTtlMs(session), Math.max(session.silentMs, one.silentMs));
  }
}

function renewSessions({ state }: Change, sessions: readonly number[]): void {
  for (const id of sessions) {
    const session = sessionToChange(state, id);
    if (session === undefined) continue;
    session.renewals += 1;
    session.silentMs = 0;
  }
}

/** Returns whether the session can expire and has not been renewed since the command was proposed. */
function isUpToDate(state: StoreState, { session, renewals }: SessionAt): boolean {
  const found = state.sessions.get(session);
  return found?.renewals === renewals && effectiveTtlMs(found) < Number.POSITIVE_INFINITY;
}

/** Ends a session with an infinite TTL if its last grant was broken or passed on. */
export function endBroken(change: Change, session: number): void {
  const found = change.state.sessions.get(session);
  if (found?.ttlMs === Number.POSITIVE_INFINITY && found.acquisitions.size === 0) {
    endSessions(change, [session], "forced");
  }
}

/** Also discards the sessions' stored responses. */
function endSessions(change: Change, ids: readonly number[], end: GrantEnd): void {
  const { state } = change;
  const gone: Acquisition[] = [];
  for (const id of ids) {
    const session = state.sessions.get(id);
    if (session === undefined) continue;
    state.sessions.delete(id);
    state.answerBytes -= session.answerBytes;
    change.sessions.add(id);
    if (end === "expired") change.expired += 1;
    gone.push(...session.acquisitions.values());
    for (const key of [...session.keys].sort()) removePair(change, key);
  }
  dropAll(change, gone, end);
}
