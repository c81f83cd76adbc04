/** Read-only queries on sessions and leases. The results share buffers with the store, so do not modify them. */
import {
  type ByteString,
  type CandidateReport,
  type KeyRange,
  type LeaseReport,
  type LeaseSet,
  type PastGrant,
  pairOverheadBytes,
  type SessionLease,
  type SessionReport,
} from "@quorate/protocol";
import { userById } from "../access/forbidden.ts";
import type { Acquisition, LeaseState, SessionState, StoreState } from "../state/store.ts";
import { leaseOf } from "./waiters.ts";

const noBytes = new Uint8Array(0);

/** Returns the store revision, which is 0 for a new store. */
export function revision(state: StoreState): number {
  return state.revision;
}

export function isAlive(state: StoreState, session: number): boolean {
  return state.sessions.has(session);
}

/** Returns a new map from session id to TTL, oldest session first. */
export function sessions(state: StoreState): Map<number, number> {
  const ttls = new Map<number, number>();
  for (const [id, session] of state.sessions.entries()) ttls.set(id, session.ttlMs);
  return ttls;
}

/** Returns a page of sessions, oldest first, starting at the id `from`. */
export function listSessions(
  state: StoreState,
  from: number,
  limit: number,
): { readonly sessions: readonly SessionReport[]; readonly more: boolean } {
  const sessions: SessionReport[] = [];
  for (const [id, session] of state.sessions.entries(from)) {
    if (sessions.length >= limit) return { sessions, more: true };
    const { owner } = session;
    const user = owner === 0 ? "" : (userById(state.access, owner)?.name ?? `#${owner}`);
    sessions.push(reportOf(id, session, user));
  }
  return { sessions, more: false };
}

function reportOf(
  session: number,
  { ttlMs, idleMs, acquisitions, keys }: SessionState,
  user: string,
): SessionReport {
  let held = 0;
  let holder = "";
  for (const acquisition of acquisitions.values()) {
    if (acquisition.term > 0) held += 1;
    if (holder === "") holder = acquisition.holder;
  }
  return { session, ttlMs, idleMs, held, waiting: acquisitions.size - held, keys: keys.size, holder, user };
}

/** Returns the term of the newest current grant, or 0 if there is none. */
export function currentTermOf(state: StoreState, name: ByteString): number {
  return state.leases.get(name)?.grants.at(-1)?.term ?? 0;
}

/** An unknown name is reported as a free lease that was never granted. */
export function getLease(state: StoreState, name: ByteString): LeaseReport {
  return leaseReport(state, leaseOf(state, name));
}

/** Returns the lease's ended grants, oldest first. */
export function grantHistoryOf(state: StoreState, name: ByteString): readonly PastGrant[] {
  return state.leases.get(name)?.past ?? [];
}

/**
 * Returns a page of leases in byte order of their names. A page can exceed `maxBytes` only if it has a single lease.
 */
export function listLeases(
  state: StoreState,
  range: KeyRange,
  limit: number,
  maxBytes: number = Infinity,
): { readonly leases: readonly LeaseReport[]; readonly more: boolean } {
  const leases: LeaseReport[] = [];
  let bytes = 0;
  for (const [name, lease] of state.leases.entries(range.from)) {
    if (range.to !== "" && name >= range.to) break;
    const report = leaseReport(state, lease);
    bytes += pairOverheadBytes + name.length + report.holder.length + report.data.length;
    if (leases.length >= limit || (bytes > maxBytes && leases.length > 0)) return { leases, more: true };
    leases.push(report);
  }
  return { leases, more: false };
}

/** Returns the holders, followed by the waiters in queue order. */
export function listCandidates(
  state: StoreState,
  name: ByteString,
  limit: number,
): { readonly candidates: readonly CandidateReport[]; readonly more: boolean } {
  const { grants, queue } = leaseOf(state, name);
  const all = [...grants, ...queue];
  return { candidates: all.slice(0, limit).map(candidateOf), more: all.length > limit };
}

function candidateOf(acquisition: Acquisition): CandidateReport {
  const { session, holder, priority, term, fromMs } = acquisition;
  const state = term === 0 ? "waiting" : grantState(acquisition);
  return { session, holder, priority, state, term, fromMs };
}

function grantState({
  claimed,
  ending,
}: Pick<Acquisition, "claimed" | "ending">): "granted" | "held" | "ending" {
  if (!claimed) return "granted";
  return ending === "none" ? "held" : "ending";
}

/** Returns undefined if the session does not exist. */
export function leaseSetOf(state: StoreState, session: number): LeaseSet | undefined {
  const found = state.sessions.get(session);
  if (found === undefined) return undefined;
  return { version: found.version, leases: found.acquisitions.valuesArray().map(sessionLeaseOf) };
}

function sessionLeaseOf({ sequence, term, claimed, ending, handover }: Acquisition): SessionLease {
  return { sequence, term, claimed, ending, handover };
}

function leaseReport(state: StoreState, lease: LeaseState): LeaseReport {
  const { name, term, transitions, changed, grants, queue } = lease;
  const [grant] = grants;
  return {
    name,
    state: stateOf(state, lease),
    term: grant?.term ?? term,
    transitions,
    changed,
    session: grant?.session ?? 0,
    holder: grant?.holder ?? "",
    data: grant?.data ?? noBytes,
    format: grant?.format ?? "bytes",
    handover: grant?.handover ?? false,
    waiting: queue.length,
    holders: grants.length,
    capacity: grants.at(-1)?.capacity ?? 0,
  };
}

function stateOf({ graceMs }: StoreState, { grants: [grant], delayMs }: LeaseState): LeaseReport["state"] {
  if (grant === undefined) return delayMs > 0 || graceMs > 0 ? "delayed" : "free";
  return grantState(grant);
}
