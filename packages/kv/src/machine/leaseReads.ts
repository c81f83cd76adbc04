import type {
  ByteString,
  CandidateReport,
  KeyRange,
  LeaseRef,
  LeaseReport,
  LeaseSet,
  PastGrant,
  SessionLease,
} from "@quorate/client/protocol";
import { pairOverheadBytes } from "@quorate/client/protocol";
import { leaseOf } from "./leaseQueues.ts";
import type { Acquisition, LeaseState } from "./leaseState.ts";
import type { StoreState } from "./storeState.ts";

const noBytes = new Uint8Array(0);

/** The check for a fenced write: returns whether the grant with this term is current and claimed. */
export function holdsLease(state: StoreState, { name, term }: LeaseRef): boolean {
  const grant = state.leases.get(name)?.grant;
  return grant?.term === term && grant.claimed;
}

/** Returns the term of the current grant, or 0 if there is none. */
export function currentTermOf(state: StoreState, name: ByteString): number {
  return state.leases.get(name)?.grant?.term ?? 0;
}

/** An unknown name is reported as a free lease that was never granted. */
export function getLease(state: StoreState, name: ByteString): LeaseReport {
  return leaseReport(state, leaseOf(state, name));
}

/** Returns the lease's ended grants, oldest first. */
export function grantHistoryOf(state: StoreState, name: ByteString): readonly PastGrant[] {
  return state.leases.get(name)?.past ?? [];
}

/** Returns a page of leases in byte order of their names. Only a page with one lease can exceed `maxBytes`. */
export function listLeases(
  state: StoreState,
  range: KeyRange,
  limit: number,
  maxBytes: number = Number.POSITIVE_INFINITY,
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

/** Returns the holder, followed by the waiters in queue order. */
export function listCandidates(
  state: StoreState,
  name: ByteString,
  limit: number,
): { readonly candidates: readonly CandidateReport[]; readonly more: boolean } {
  const { grant, queue } = leaseOf(state, name);
  const all = grant === undefined ? queue : [grant, ...queue];
  return { candidates: all.slice(0, limit).map(candidateOf), more: all.length > limit };
}

function candidateOf(acquisition: Acquisition): CandidateReport {
  const { session, holder, priority, candidate, term } = acquisition;
  const state = term === 0 ? "waiting" : grantState(acquisition);
  return { session, holder, priority, state, ...candidate };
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
  const acquisitions = [...found.acquisitions.values()].sort((a, b) => a.sequence - b.sequence);
  return { version: found.version, leases: acquisitions.map(sessionLeaseOf) };
}

function sessionLeaseOf({ sequence, term, claimed, ending, handover }: Acquisition): SessionLease {
  return { sequence, term, claimed, ending, handover };
}

function leaseReport(state: StoreState, lease: LeaseState): LeaseReport {
  const { name, term, transitions, changed, grant, queue } = lease;
  return {
    name,
    state: stateOf(state, lease),
    term,
    transitions,
    changed,
    session: grant?.session ?? 0,
    holder: grant?.holder ?? "",
    data: grant?.data ?? noBytes,
    format: grant?.format ?? "bytes",
    handover: grant?.handover ?? false,
    waiting: queue.length,
  };
}

function stateOf({ graceMs }: StoreState, { grant, delayMs }: LeaseState): LeaseReport["state"] {
  if (grant === undefined) return delayMs > 0 || graceMs > 0 ? "delayed" : "free";
  return grantState(grant);
}
