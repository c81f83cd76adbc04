/** What the parts of a node report about its health: codes with facts. `statusTexts.ts` of protocol has the words. */

/** The text of an error, a refusal or a log line that the status repeats. */
type Quoted = { readonly message: string };

/** Why a node is not ready. */
export type NotReady =
  | "closed"
  | "stopping"
  | "crashed"
  | "unresponsive"
  | "suspended"
  /** The node would bootstrap alone, but cannot reach its own address. */
  | "unreached"
  | "diskStalled"
  | "notMember"
  | "noLeader"
  | "leaderUnreachable"
  | "receivingSnapshot"
  | "recovering"
  | "far"
  | "catchingUp"
  | "notCurrent"
  | "awaitingVote"
  | Quoted;

/** The facts of each warning. Times are text, because the pure layers have no `Date`. */
export interface WarningFacts {
  /** A node without a `reason` has a log, whose configuration does not include it. */
  JOINING: { reason?: NotReady };
  BOOTSTRAP_REJECTED: { peer: string; reason: string };
  NOT_MEMBER: unknown;
  REMOVED: { index: number };
  RECOVERING: { lost: "metadata" | "entries"; untilIndex: number };
  ROLLED_BACK: Quoted;
  QUORUM_LOST: unknown;
  NO_LEADER: { forMs: number };
  OTHER_CLUSTER: { reason: string; lastsMs: number };
  /** `change` is the one that admits a node that cannot ask to join. */
  REFUSED_BY_PEER: { peer: string; reason: string; change: string | undefined };
  PEER_OUTDATED: Quoted;
  LINK_BROKEN: { from: string; nodeId: string; addresses: readonly string[]; reason: string };
  ELECTION_TIMEOUT_SHORT: { peer: string; heartbeatMs: number; electionTimeoutMinMs: number };
  ELECTIONS_REPEATING: { lostLeaders: number };
  DISK_STALLED: unknown;
  /** `slowerThanMs` is set if the round trip to the leader is the cause. */
  NOT_CURRENT: { leader: string; isLeader: boolean; limitMs: number; slowerThanMs: number | undefined };
  WRITES_STALLED: { leader: string; limitMs: number };
  /** Without `lowDisks`, the store is full. */
  WRITES_REFUSED: { lowDisks?: readonly string[]; refusesAll?: boolean };
  DISK_LOW: { freeBytes: number; neededBytes: number; level: string; isVoter: boolean };
  /** `uses` is the text of `describeQuotaUses`. */
  QUOTA_LOW: { usedBytes: number; quotaBytes: number; uses: string };
  MEMORY_LOW: { quotaBytes: number; neededBytes: number; limitBytes: number };
  /** `used` is set if the total is near the limit. `holders` are the users that are near their share. */
  LIMIT_NEAR: {
    noun: string;
    limit: number;
    used: number | undefined;
    share: number;
    holders: readonly { user: string; held: number }[];
  };
  HISTORY_SHORT: { spanMs: number; neededMs: number; limit: string; value: number };
  /** With a `user`, `limit` is that user's share. */
  WITNESS_FULL: { limit: number; user?: string };
  GRACE_PERIOD: { graceMs: number };
  PEERS_INCOMPLETE: { named: number; voters: readonly string[] };
  MEMBER_EVICTED: { nodeId: string; address: string; leader: string; unreachableMs: number };
  QUORUM_AT_RISK: { voters: number; target: number; missing: readonly string[]; isLeaderCurrent: boolean };
  STATE_DIVERGED: { index: number; leader: string };
  REVISION_LOW: { revision: number; minRevision: number };
  LEASE_FLAPPING: { lease: string; losses: number; windowMs: number };
  EVENT_LOOP_DELAYED: { delayMs: number };
  THREAD_POOL_DELAYED: { delayMs: number };
  TOO_MANY_ARCHIVES: { count: number; prefix: string };
  CERTIFICATE_EXPIRING: { kind: "own" | "ca"; name: string; expiresAt: string; hasExpired: boolean };
  CREDENTIALS_INVALID: Quoted;
  CLOCK_JUMPED: { from: string; to: string };
  MACHINE_MISSING: { machine: string; version: number };
  MACHINE_HALTED: { machine: string; failure: string };
  MACHINE_DIVERGED: { machine: string; failure: string };
  MACHINE_UPGRADE_PENDING: { machine: string; version: number };
  MACHINE_SAVE_FAILED: Quoted;
  MACHINE_SLOW: { machine: string; pauseMs: number; activity: string };
  MACHINE_QUERIES_LIMITED: { machine: string; query: string; timeoutMs: number; forMs: number };
  MACHINE_STATE_CHANGED: { machine: string; description: string };
  MACHINE_ASYNC_FAILED: { machine: string; failure: string };
}

/** A code with its facts. */
export type WarningCondition<Code extends keyof WarningFacts = keyof WarningFacts> = {
  [Each in Code]: { readonly code: Each } & WarningFacts[Each];
}[Code];
