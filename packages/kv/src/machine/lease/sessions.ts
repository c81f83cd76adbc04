/**
 * Opens, renews and ends sessions.
 *
 * The state machine has no clock. The leader's `SessionExpirer` proposes expiries, which apply only in the Raft term in
 * which they were proposed. A deposed leader must not expire a session, because the new leader sets a new deadline. The
 * new leader gives each session its full TTL minus the idle time that the log has recorded.
 *
 * When a session ends, its attached keys, grants and waiters are removed in one revision. If an entry ends several
 * sessions, all of these sessions are removed before any lease is granted.
 */

import type { Steps } from "@quorate/base/pure";
import {
  type CommandOf,
  type CommandResult,
  emptySessionTtlMs,
  type GrantEnd,
  maxSessions,
  type SessionRef,
  type sessionCommands,
} from "@quorate/protocol";
import { dropResponses } from "../exactlyOnce.ts";
import { returnMessages } from "../queue/handlers.ts";
import { charge, shareRefusal } from "../quota/accounts.ts";
import {
  type Acquisition,
  type ApplyContext,
  createSession,
  entryRevision,
  type Handlers,
  mutableSession,
  rejected,
  type SessionState,
  type StoreState,
} from "../state/store.ts";
import { dropAll } from "./waiters.ts";

type Death = CommandOf<"endDeadSessions">;
type Expire = CommandOf<"expireSession">;
type Expiries = CommandOf<"expireSessions">;
type IdleMarks = CommandOf<"recordIdleTimes">;

/** Aliased sessions leave this much of a user's share, because a client needs a session to revoke an etcd lease. */
const unaliasedSessions = 64;

const nothing: CommandResult = { kind: "nothing" };

export const sessionHandlers: Handlers<Exclude<keyof typeof sessionCommands, "endDeadSessions">> = {
  openSession: (context, { ttlMs, lifeline, clientId }) =>
    // A session with an infinite TTL is meant to outlive its process.
    openSession(context, ttlMs, ttlMs < Infinity ? { lifeline, clientId } : {}),
  closeSession: (context, { session }) => closeSession(context, session),
  forceCloseSession(context, { session }) {
    const existed = context.state.sessions.has(session);
    endSessions(context, [session], "forced");
    return { kind: "sessionClosed", existed };
  },
  openAliasedSession: (context, { ttlMs, alias }) =>
    context.state.aliases.has(alias)
      ? rejected("aliasExists", context.state.revision)
      : openSession(context, ttlMs, { alias }),
  closeAliasedSession: (context, { alias }) => closeAliasedSession(context, alias),
  expireSession,
  expireSessions,
  recordIdleTimes,
  releaseSessions,
  renewSessions: (context, { sessions }) => renewSessions(context, sessions),
};

/** The session id is the log index of the entry, so it is never reused. */
function openSession(
  context: ApplyContext,
  ttlMs: number,
  ids: Partial<Pick<SessionState, "alias" | "lifeline" | "clientId">>,
): CommandResult {
  const { alias } = ids;
  const { state, index, user } = context;
  if (state.sessions.size >= maxSessions) {
    const reason = `The store has reached its limit of ${maxSessions} sessions. Close some, or wait until some expire.`;
    return { kind: "refused", reason };
  }
  // Only a forged snapshot can contain a future id. Replacing that session would leave its leases without an owner.
  if (state.sessions.has(index)) return { kind: "refused", reason: "The session id is in use. Try again." };
  const refusal = shareRefusal(context, "sessions", alias === undefined ? 1 : 1 + unaliasedSessions);
  if (refusal !== undefined) return refusal;
  charge(state, "sessions", user, 1);
  state.sessions.set(index, { ...createSession(ttlMs, state.generation, user), ...ids });
  if (alias !== undefined) state.aliases.set(alias, index);
  return { kind: "sessionOpened", session: index };
}

/**
 * Closes a session. Only the owner may close a session that holds or waits for leases. If another client closed the
 * session, the owner would not know, and would keep using those leases.
 */
function closeSession(context: ApplyContext, session: number): CommandResult {
  const found = context.state.sessions.get(session);
  if (found === undefined) return { kind: "sessionClosed", existed: false };
  if (context.sender?.session !== session && found.acquisitions.size > 0) {
    const reason =
      `Session ${session} holds or waits for at least one lease, so only its own process may close it. ` +
      "Break the leases, or wait until they are released.";
    return { kind: "refused", reason };
  }
  endSessions(context, [session], "closed");
  return { kind: "sessionClosed", existed: true };
}

function closeAliasedSession(context: ApplyContext, alias: bigint): CommandResult {
  const session = context.state.aliases.get(alias);
  if (session === undefined) return rejected("aliasNotFound", context.state.revision);
  endSessions(context, [session], "closed");
  return { kind: "done", revision: context.state.revision };
}

function expireSession(context: ApplyContext, { session, term }: Expire): CommandResult {
  if (term !== context.term) return nothing;
  const existed = context.state.sessions.has(session);
  endSessions(context, [session], "expired");
  return { kind: "sessionClosed", existed };
}

function expireSessions(context: ApplyContext, { leaderTerm, sessions }: Expiries): void {
  if (leaderTerm !== context.term) return;
  const idle = sessions.filter((one) => canExpire(context.state, one));
  endSessions(
    context,
    idle.map(({ session }) => session),
    "expired",
  );
}

/** Returns the listed sessions that belong to the process or client that the command names. */
function deadSessions(state: StoreState, { end, detectorId, sessions }: Death): number[] {
  const field = end === "crashed" ? "lifeline" : "clientId";
  return sessions.filter((id) => state.sessions.get(id)?.[field] === detectorId);
}

/**
 * Only this command returns a session's messages. After an expiry the worker may be alive, and it relies on their
 * visibility timeouts.
 */
export function* endDeadSessions(context: ApplyContext, command: Death): Steps {
  const dead = deadSessions(context.state, command);
  endSessions(context, dead, command.end);
  for (const session of dead) yield* returnMessages(context, session, `worker ${command.end}`);
}

/**
 * Returns the idle time after which the session expires, in milliseconds. An infinite TTL applies only while
 * the session holds a lease or a key. Without this rule, the session of a process that died while waiting for a lease
 * would never end.
 */
export function effectiveTtlMs({ ttlMs, acquisitions, keys }: SessionState): number {
  if (ttlMs < Infinity || keys.size > 0) return ttlMs;
  for (const { claimed } of acquisitions.values()) if (claimed) return ttlMs;
  return emptySessionTtlMs;
}

function recordIdleTimes({ state, term }: ApplyContext, { leaderTerm, sessions }: IdleMarks): void {
  if (leaderTerm !== term) return;
  for (const one of sessions) {
    const session = mutableSession(state, one.session);
    if (session === undefined || !canExpire(state, one)) continue;
    session.idleMs = Math.min(effectiveTtlMs(session), Math.max(session.idleMs, one.idleMs));
  }
}

function renewSessions({ state }: ApplyContext, sessions: readonly number[]): void {
  for (const id of sessions) {
    const session = mutableSession(state, id);
    if (session === undefined) continue;
    session.renewals += 1;
    session.idleMs = 0;
  }
}

/** Returns whether the session can expire and has not been renewed since the command was proposed. */
function canExpire(state: StoreState, { session, renewals }: SessionRef): boolean {
  const found = state.sessions.get(session);
  return found?.renewals === renewals && effectiveTtlMs(found) < Infinity;
}

/**
 * Ends the session if its TTL is infinite and it has no acquisitions left. Called after one of the session's grants was
 * broken or was not claimed in time.
 */
export function endIfUnused(context: ApplyContext, session: number): void {
  const found = context.state.sessions.get(session);
  if (found?.ttlMs === Infinity && found.acquisitions.size === 0) {
    endSessions(context, [session], "forced");
  }
}

/** Returns the ids of the removed users that still own a session. */
export function removedOwners({ accounts, access }: StoreState): ReadonlySet<number> {
  const owners = new Set(accounts.sessions.keys());
  for (const { id } of access.users.values()) owners.delete(id);
  return owners;
}

/** Returns the sessions that `releaseSessions` would change. */
export function releasableSessions(state: StoreState, ids: readonly number[]): number[] {
  const removed = removedOwners(state);
  return ids.filter((id) => {
    const session = state.sessions.get(id);
    return (
      session !== undefined && removed.has(session.owner) && (isUnused(session) || session.responses.size > 0)
    );
  });
}

/**
 * A session with a lease or an attached key is left to expire, because its client relies on them for a full TTL after
 * its last renewal.
 */
function releaseSessions(context: ApplyContext, { sessions }: CommandOf<"releaseSessions">): void {
  for (const id of releasableSessions(context.state, sessions)) {
    const session = mutableSession(context.state, id);
    if (session === undefined) continue;
    if (isUnused(session)) endSessions(context, [id], "closed");
    else dropResponses(context.state, session);
  }
}

function isUnused({ acquisitions, keys }: SessionState): boolean {
  return acquisitions.size + keys.size === 0;
}

/** Ends the sessions, and discards their stored responses. */
function endSessions(context: ApplyContext, ids: readonly number[], end: GrantEnd): void {
  const { state } = context;
  const gone: Acquisition[] = [];
  for (const id of ids) {
    const session = state.sessions.get(id);
    if (session === undefined) continue;
    state.sessions.delete(id);
    if (session.alias !== undefined) state.aliases.delete(session.alias);
    state.responseBytes -= session.responseBytes;
    charge(state, "responseBytes", session.owner, -session.responseBytes);
    charge(state, "sessions", session.owner, -1);
    context.sessions.add(id);
    if (end === "expired") context.expired += 1;
    gone.push(...session.acquisitions.values());
    if (session.keys.size === 0) continue;
    entryRevision(context);
    context.orphans.push(session.keys);
  }
  dropAll(context, gone, end);
}
