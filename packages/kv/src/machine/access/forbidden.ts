/**
 * Counts what each session holds without its owner's permission, so that checking a renewal or a close reads no key or
 * lease. A command pays for the names that it adds or removes. Only a change of permissions recounts whole sessions.
 */
import type { Steps } from "@quorate/base/pure";
import { type ByteString, keyAfter, singleKeyRange, type User } from "@quorate/protocol";
import {
  type AccessState,
  type Acquisition,
  type Forbidden,
  mutableSession,
  nothingForbidden,
  type SessionState,
  type StoreState,
} from "../state/store.ts";
import { isLimited, isPermitted, isWhollyForbidden } from "./permissions.ts";
import { prefixesOf } from "./prefixes.ts";

type Counted = Pick<SessionState, "owner" | "forbidden">;

const usersById = new WeakMap<AccessState["users"], ReadonlyMap<number, User>>();

/** Returns undefined for a caller with full access, and for a removed user. */
export function userById({ users }: AccessState, id: number): User | undefined {
  if (id === 0) return undefined;
  if (!usersById.has(users)) {
    usersById.set(users, new Map([...users.values()].map((user) => [user.id, user])));
  }
  return usersById.get(users)?.get(id);
}

/** Returns undefined if nothing counts as forbidden. A removed user cannot send requests anyway. */
function limitedOwner(access: AccessState, id: number): User | undefined {
  const user = userById(access, id);
  return user !== undefined && isLimited(user) ? user : undefined;
}

/** Must be called when a session gains (`sign` is 1) or loses (`sign` is -1) a key or an acquisition. */
export function countForbidden(
  state: StoreState,
  session: Counted,
  held: ByteString | Acquisition,
  sign: 1 | -1,
): void {
  const owner = limitedOwner(state.access, session.owner);
  if (owner === undefined) return;
  const mayWrite = (name: ByteString): boolean =>
    isPermitted(state.access, owner, "write", singleKeyRange(name));
  if (typeof held === "string" ? mayWrite(held) : held.names.every(mayWrite)) return;
  add(session, partOf(held), sign);
}

function add(session: Counted, part: keyof Forbidden, count: number): void {
  session.forbidden = { ...session.forbidden, [part]: session.forbidden[part] + count };
}

function partOf(held: ByteString | Acquisition): keyof Forbidden {
  if (typeof held === "string") return "keys";
  return held.claimed ? "grants" : "waiters";
}

export function holdsForbidden({ forbidden: { keys, grants, waiters } }: SessionState): boolean {
  return keys + grants + waiters > 0;
}

/** Must run when users or roles have changed. */
export function* recountForbidden(state: StoreState, before: AccessState): Steps {
  const narrowed = new Set<number>();
  const widened = new Set<number>();
  for (const owner of state.accounts.sessions.keys()) {
    const [old, current] = [before, state.access].map((access) => userById(access, owner));
    if (before.roles === state.access.roles && old === current) continue;
    if (losesPrefix(before, state.access, owner)) narrowed.add(owner);
    if (losesPrefix(state.access, before, owner)) widened.add(owner);
    yield;
  }
  if (narrowed.size + widened.size === 0) return;
  let visits = 0;
  for (const [id, session] of state.sessions.clone().entries()) {
    if (++visits % state.thresholds.keysPerStep === 0) yield;
    if (!narrowed.has(session.owner) && !(widened.has(session.owner) && holdsForbidden(session))) continue;
    const forbidden = yield* forbiddenOf(state, session);
    if (forbidden !== session.forbidden) (mutableSession(state, id) as SessionState).forbidden = forbidden;
  }
}

/** Returns true if the owner has a prefix with write permission in `from` that it lacks in `to`. */
function losesPrefix(from: AccessState, to: AccessState, id: number): boolean {
  const [old = [], current] = [from, to].map((access) => {
    const owner = limitedOwner(access, id);
    return owner === undefined ? [""] : prefixesOf(access, owner, "write").flat();
  });
  const kept = new Set(current);
  return !kept.has("") && old.some((prefix) => !kept.has(prefix));
}

function* forbiddenOf(state: StoreState, { owner, keys, acquisitions }: SessionState): Steps<Forbidden> {
  const user = limitedOwner(state.access, owner);
  if (user === undefined) return nothingForbidden;
  const counted: Counted = { owner, forbidden: nothingForbidden };
  const all = keys.keysArray();
  const { keysPerStep } = state.thresholds;
  for (let at = 0; at < all.length; at += keysPerStep) {
    yield;
    // Neighbouring keys usually have the same permission, so one check of their range is enough.
    const some = all.slice(at, at + keysPerStep);
    const range = { from: some[0] as ByteString, to: keyAfter(some.at(-1) as ByteString) };
    if (isWhollyForbidden(state.access, user, range)) {
      add(counted, "keys", some.length);
    } else if (!isPermitted(state.access, user, "write", range)) {
      for (const key of some) countForbidden(state, counted, key, 1);
    }
  }
  for (const acquisition of acquisitions.values()) yield countForbidden(state, counted, acquisition, 1);
  return counted.forbidden;
}
