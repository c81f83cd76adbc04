/** The pure, replicated state machine: keys, revisions, sessions and leases. */
export { type Applied, applyEntry, applyWithEffects } from "./applyEntry.ts";
export type { EndedGrant } from "./change.ts";
export { type ContentRestoration, restoreContent } from "./content/restoreContent.ts";
export { writeContent } from "./content/writeContent.ts";
export { beginGrace, graceWarning, requiredGraceMs } from "./grace.ts";
export { hashState } from "./hashState.ts";
export { type History, type PairChange, type RevisionRecord, recordsAfter } from "./history.ts";
export { canGrant } from "./leaseQueues.ts";
export {
  currentTermOf,
  getLease,
  grantHistoryOf,
  holdsLease,
  leaseSetOf,
  listCandidates,
  listLeases,
} from "./leaseReads.ts";
export type { Acquisition, LeaseState } from "./leaseState.ts";
export { UnsupportedVersionError } from "./machineVersion.ts";
export { comparableDigest } from "./pairsDigest.ts";
export {
  countPairsAt,
  getPairAt,
  listPairsAt,
  type ReadView,
  type RevisionStatus,
  readView,
  revisionStatus,
} from "./pastReads.ts";
export {
  getPair,
  isAlive,
  type ListedPairs,
  type ListSpan,
  listPairs,
  pairCount,
  revision,
  sessions,
  sessionTtlMs,
} from "./reads.ts";
export { listSessions } from "./sessionReads.ts";
export { effectiveTtlMs } from "./sessions.ts";
export { quotaAlarm } from "./storeLimits.ts";
export {
  type AppliedEntry,
  bumpRevision,
  createSession,
  createStore,
  type SessionState,
  type StoreState,
} from "./storeState.ts";
export { viewOf } from "./viewState.ts";
