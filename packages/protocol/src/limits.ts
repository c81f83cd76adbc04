/**
 * Limits of the protocol and the store.
 *
 * The constants are part of the protocol version and identical on every node, so the state machine may use
 * them. The state machine must not use a limit that is configured per node. The server checks such a limit before it
 * proposes a command.
 */
import { isByteString, showValue } from "@quorate/base/pure";

export const maxKeyBytes = 4_096;

/** One byte more than `maxKeyBytes`, because the end of a single-key range is the key followed by a zero byte. */
export const maxRangeBoundBytes: number = maxKeyBytes + 1;

/** 1.5 MiB, which is the size limit of a request in etcd. */
export const maxValueBytes = 1_572_864;

/** Limits the recursion, so that the size of the call stack does not determine whether a value is accepted. */
export const maxJsonDepth = 1_000;

/** Ten years. */
export const maxKeyTtlMs = 315_360_000_000;

/** Maximum absolute amount of one increment. */
export const maxIncrement = 1e15;

/** Maximum size of an encoded proposal. The limit is enough for the largest key and value, with room to spare. */
export const maxRequestBytes = 1_835_008;

/** Maximum snapshot data per response. */
export const maxSnapshotPartBytes = 1_048_576;

/** Maximum size of the keys and values that one call of a client returns. It reads them in pages. */
export const maxListBytes = 67_108_864;
/** Maximum entries that one call of a client returns. Each takes several hundred bytes of the heap. */
export const maxListItems = 250_000;

/** Maximum entries per page. */
export const maxListLimit = 10_000;
export const defaultListLimit = 1_000;

/** Maximum size of a list page. A page always has room for at least one entry. */
export const maxPageBytes = 1_048_576;

/** Maximum size of a page of leases. Without this limit, the data of the leases might not fit in one frame. */
export const maxLeasePageBytes = 4_194_304;

/** The size of a key-value pair is the size of its key and its value, plus this overhead. */
export const pairOverheadBytes = 64;

/**
 * Maximum size of a transaction's response, counting keys, values and overhead. The values alone are limited to
 * `maxValueBytes`. The response is stored until the client acknowledges it. If a range delete returns the deleted
 * pairs, they count only towards `maxPreviousBytes`.
 */
export const maxTransactionResponseBytes = 2_097_152;

/** Maximum number of comparisons per transaction, and of operations per branch. */
export const maxTransactionOps = 128;
/** Maximum number of comparisons and operations in a transaction, including those in its nested transactions. */
export const maxTransactionParts = 512;
/** Maximum nesting depth of a transaction. The outermost transaction counts as one level. */
export const maxTransactionDepth = 16;
/**
 * Maximum keys that a transaction may examine. A long key or a long compared value counts as several keys. For a read
 * at an earlier revision, each change made since that revision also counts as several keys.
 */
export const maxTransactionVisits = 65_536;

/**
 * Maximum keys that one transaction may delete by range, counted with `keyWeight`. The limit exists because later
 * writes wait for the delete, and because a watch receives each revision as a whole.
 */
export const maxRangeDeletes = 131_072;
/** Maximum size of the pairs that a transaction's range deletes return. Each returns at most `maxListLimit` pairs. */
export const maxPreviousBytes = 4_194_304;

/** A key counts as one more key for each full multiple of this size, because a long key takes longer to remove. */
export const keyWeightBytes = 256;

export function keyWeight(key: string): number {
  return 1 + Math.floor(key.length / keyWeightBytes);
}

/**
 * The default minimum TTL of a session. It is four times the default maximum election timeout (300 ms), so that a
 * session survives a leader change. A server derives the actual minimum from its own election timeout. The state
 * machine does not know that timeout and accepts any TTL of at least 1 ms.
 */
export const minSessionTtlMs = 1_200;
export const maxSessionTtlMs = 86_400_000;
/** The longest TTL of a lease in etcd. */
export const maxAliasedSessionTtlMs = 9e12;
export const defaultSessionTtlMs = 15_000;
/** A session with an infinite TTL can still expire if it holds no lease and no key. It expires after this idle time. */
export const emptySessionTtlMs = 60_000;

/** Maximum open sessions per store. */
export const maxSessions = 100_000;

/**
 * Maximum size of a session's unacknowledged responses. At the limit, new commands are rejected until the client
 * acknowledges some responses. The total can exceed the limit by one response.
 */
export const maxSessionResponseBytes = 8_388_608;

/**
 * Maximum keys attached to a session, counted with `keyWeight`. The limit exists because one log entry deletes all of
 * these keys when the session ends.
 */
export const maxKeysPerSession = 16_384;

/**
 * Maximum lease names per store. The count includes names with a holder, a waiter or a lock delay, as well as idle
 * names that have not been evicted.
 */
export const maxLeases = 200_000;
/**
 * Maximum number of idle lease names. A name is idle if it has no holder, no waiter and no running lock delay. Above
 * this limit, the names that were idle longest are evicted.
 */
export const maxIdleLeases = 10_000;
/** Maximum past grants kept per name. */
export const maxPastGrantsPerName = 16;
/** Maximum past grants across all names. At this limit, a name keeps only its latest past grant. */
export const maxPastGrants = 65_536;
/** Maximum lease names in one acquire command. */
export const maxNamesPerAcquire = 32;
/** Maximum holders of a shared lease. The limit exists because one log entry can end all of their grants. */
export const maxLeaseCapacity = 1_024;
/** Maximum queue length per name. */
export const maxWaitersPerName = 10_000;
/**
 * Maximum names that a session holds or waits for. The limit exists because one log entry removes the session from all
 * of these leases when the session ends.
 */
export const maxAcquisitionsPerSession = 2_048;
export const maxLeaseNameBytes = 512;
export const maxHolderBytes = 256;
export const maxLeaseDataBytes = 65_536;
export const maxLockDelayMs = 3_600_000;
/** Maximum `afterMs` of a break, which is how long the holder may keep renewing a lease that is being broken. */
export const maxBreakAfterMs = 86_400_000;
/** Maximum absolute value of a priority. */
export const maxPriority = 2_147_483_647;
/** Maximum sessions or leases per internal command. */
export const maxBatchedItems = 1_024;
/** Maximum sessions per `renewAll` request. */
export const maxRenewalsPerRequest = 1_024;

export const maxQueueNameBytes = 240;
/** Maximum size of a message's body. The bodies of one receive are limited to the same size. */
export const maxMessageBytes = 262_144;
/** Maximum size of a message's deduplication id and of its ordering key. */
export const maxMessageKeyBytes = 1_024;
/** Maximum size of the reason why a delivery failed. The client truncates a longer one. */
export const maxReasonBytes = 256;
export const maxReceiveMessages = 128;
/** A message remembers this many of the sessions that have failed it. */
export const maxFailedWorkers = 16;

/** The longest delay that Node.js timers support. */
export const maxRequestTimeoutMs = 2_147_483_647;

export const maxIdChars = 128;
export const maxEndpointChars = 2_048;
export const maxCodeChars = 64;
/** Maximum length of an error message or a warning. The sender truncates longer text. */
export const maxMessageChars = 4_096;
export const maxReportedMembers = 256;
export const maxWarnings = 256;
/** Maximum membership changes per request. */
export const maxMembershipChanges = 32;

/** A key is 1 to 4,096 bytes. */
export function isKey(key: string): boolean {
  return key.length >= 1 && key.length <= maxKeyBytes && isByteString(key);
}

/** Accepts `Infinity`, for a session that does not expire. */
export function isSessionTtl(ttlMs: number): boolean {
  return isFiniteTtl(ttlMs) || ttlMs === Infinity;
}

export function isFiniteTtl(ttlMs: number): boolean {
  return Number.isSafeInteger(ttlMs) && ttlMs >= 1 && ttlMs <= maxSessionTtlMs;
}

/** The highest revision that an administrator can set. After 10^15 more writes, the revision is still below 2^53. */
export const maxStartRevision = 8e15;

// Configurable limits that affect command results. They are replicated and changed by a command, because
// results must not depend on a node's local options.

export interface StoreLimits {
  /** The number of revisions kept for historical reads and watches. */
  readonly historyRevisions: number;
  /**
   * Maximum size of that history: replaced and deleted values, their keys, and an overhead per change. Unless you set
   * another size, it is an eighth of the quota, and at least 16 MiB (8 MiB at cluster version 1).
   */
  readonly historyBytes: number;
  /** Maximum size of all keys, values, held leases and waiters. A request that would exceed the quota is rejected. */
  readonly quotaBytes: number;
}

export type StoreLimitName = keyof StoreLimits;

export const storeLimitNames: readonly StoreLimitName[] = ["historyRevisions", "historyBytes", "quotaBytes"];

/**
 * The limits of cluster version 1. The whole store is held in memory, and can take several times `quotaBytes` while a
 * snapshot is written.
 */
export const defaultStoreLimits: StoreLimits = {
  historyRevisions: 100_000,
  historyBytes: 8_388_608,
  quotaBytes: 67_108_864,
};

/** Inclusive bounds. `historyRevisions` also bounds the work of a historical read. */
export const storeLimitBounds: Readonly<Record<StoreLimitName, readonly [min: number, max: number]>> = {
  historyRevisions: [1, 1_000_000],
  historyBytes: [4_096, 1_073_741_824],
  quotaBytes: [65_536, 1_099_511_627_776],
};

function isStoreLimit(name: StoreLimitName, value: number): boolean {
  const [min, max] = storeLimitBounds[name];
  return Number.isSafeInteger(value) && value >= min && value <= max;
}

export function storeLimitProblem(limits: Partial<StoreLimits>): string | undefined {
  for (const name of storeLimitNames) {
    const value = limits[name];
    if (value === undefined || isStoreLimit(name, value)) continue;
    const [min, max] = storeLimitBounds[name];
    return `${name} is ${showValue(value)}; it must be an integer from ${min} to ${max}`;
  }
  return undefined;
}

/** How long a connection stays open after its credential is revoked. The client may present another one meanwhile. */
export const revokedDrainMs = 1_000;

/** How many HTTP requests may wait for a response on one node. Each user gets a share of this number. */
export const maxHttpRequests = 256;
