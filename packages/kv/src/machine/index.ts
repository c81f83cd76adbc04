/** The pure, replicated state machine: keys, revisions, sessions, leases and queues. */

export { userById } from "./access/forbidden.ts";
export {
  aliasedSession,
  changedAcquisitionOf,
  closedSessionOf,
  denial,
  heldDenial,
  isLimited,
  isNarrowed,
  proposalDenial,
  userOf,
} from "./access/permissions.ts";
export { type LimitUsage, storeUsage, userShare } from "./accounts.ts";
export { type Applied, applyEach, applyEntry, applyInSteps, applyWithEffects } from "./apply.ts";
export { beginGrace, graceWarning, requiredGraceMs } from "./grace.ts";
export { haltNotice, isPendingResult, machineProblem, unknownResult } from "./hostedCommands.ts";
export {
  bytesIn,
  commandsUpTo,
  emptyMachine,
  type HostedMachine,
  type Image,
  type LoggedCommand,
  type MachineCode,
  type MachineDigest,
  type MachineInstance,
  machineSizes,
  piecesOf,
  type QueryRefusal,
  replaceBase,
  type StoredCommand,
  smallImageBytes,
} from "./hostedState.ts";
export { hasTimerBacklog, outageReading } from "./keyExpiry.ts";
export { getPair, type ListedPairs, type ListSpan, listPairs } from "./keyReads.ts";
export { canGrant } from "./leaseWaiters.ts";
export { bytesOfNamespace, isNearlyFull, quotaWarning, warningShare } from "./limits.ts";
export { type Change, type History, type RevisionRecord, recordAfter } from "./mvcc/history.ts";
export { downMsOf, firstDueMs } from "./mvcc/keyTimers.ts";
export { pairOf } from "./mvcc/pairRecord.ts";
export { defaultThresholds, type StoreThresholds } from "./mvcc/thresholds.ts";
export { createKeyMap, createOrderedMap, type OrderedMap } from "./orderedMap.ts";
export {
  countBehindDead,
  nextMessage,
  peekMessages,
  receivableCount,
  reportOf,
  selectMessage,
} from "./queue/reads.ts";
export { firstDeliveredTo, isFull, sizeOf, stuckBytesOf } from "./queueState.ts";
export {
  type RangeRead,
  type RangeResult,
  type RevisionStatus,
  readRangeInSteps,
  revisionStatus,
} from "./rangeReads.ts";
export {
  currentTermOf,
  getLease,
  grantHistoryOf,
  isAlive,
  leaseSetOf,
  listCandidates,
  listLeases,
  listSessions,
  revision,
  sessions,
} from "./reads.ts";
export { effectiveTtlMs, releasableSessions, removedOwners } from "./sessions.ts";
export { restoreBackup } from "./snapshot/earlierFormats.ts";
export { comparableDigest, hashState } from "./snapshot/hashState.ts";
export { sections } from "./snapshot/sections.ts";
export { type ContentRestoration, restoreContent, writeBackup, writeContent } from "./snapshot/snapshot.ts";
export {
  type AccessState,
  type Acquisition,
  type AppliedEntry,
  bumpRevision,
  createSession,
  createStore,
  draftOf,
  type EndedGrant,
  finish,
  grantOf,
  holdsLease,
  type LeaseState,
  type SessionState,
  type StoreState,
  viewOf,
} from "./state.ts";
export { readOnlyTransaction, visitsPerKey } from "./transaction.ts";
export { UnsupportedVersionError } from "./version.ts";
