/**
 * The replicated limits of the store. Every part of the state is subject to one of these totals:
 *
 *     keys, queues, grants, waiters, lock delays   quotaBytes
 *     key history                                  historyBytes
 *     stored responses                             a sixteenth of quotaBytes
 *     sessions, idle lease names, past grants      maxSessions, maxIdleLeases, maxPastGrants
 *
 * The quota covers data that a user can delete or release. The other parts have separate limits, so that a client can
 * still free space in a full store. They cannot share the quota, because freeing space can make them grow: the client
 * opens a session, the session stores the response, and each released lease is recorded as a past grant.
 */
import { invariant, type Notice, type Steps } from "@quorate/base/pure";
import {
  type ByteString,
  type CommandResult,
  defaultStoreLimits,
  describeQuotaUses,
  keyPrefixesOf,
  maxQuotaUses,
  maxRequestBytes,
  prefixRange,
  type QuotaUse,
  type StoreLimits,
  storeLimitBounds,
  warningOf,
} from "@quorate/protocol";
import { countForbidden } from "../access/forbidden.ts";
import { compactHistory } from "../mvcc/history.ts";
import { bytesOfTimer } from "../mvcc/keyTimers.ts";
import { bytesOfPair } from "../mvcc/pairRecord.ts";
import { compareKeys } from "../orderedMap.ts";
import { queueOverheadBytes } from "../state/queues.ts";
import {
  type Acquisition,
  type ApplyContext,
  type LeaseState,
  mutableSession,
  type StoreState,
} from "../state/store.ts";
import { charge, exceedsShare, heldBy, sharedKeyBytes, userShare } from "./accounts.ts";

/**
 * The assumed size of the fixed fields of an acquisition (a grant or a waiter). It is counted once per acquisition, and
 * once more for each of the acquisition's lease names.
 */
const leaseOverheadBytes = 128;
/** Leases may always use this share of the quota, so that a store full of keys does not stop locks and elections. */
const leaseReserveShare = 1 / 16;
/** A warning starts when this much of a limit is in use. */
export const warningShare = 0.8;
const visitsPerStep = 256;

/** Lowering the quota below the current size deletes nothing. The store only rejects further growth. */
export function setLimits({ state }: ApplyContext, limits: Partial<StoreLimits>): CommandResult {
  const follows = state.limits.historyBytes === defaultHistoryBytes(state.limits, state.version);
  const historyBytes = follows
    ? defaultHistoryBytes({ ...state.limits, ...limits }, state.version)
    : state.limits.historyBytes;
  state.limits = { ...state.limits, historyBytes, ...limits };
  compactHistory(state.history, state.limits);
  return { kind: "limitsSet", limits: state.limits };
}

/** Lets a history of the default size follow a new cluster version. */
export function upgradeLimits(state: StoreState, oldVersion: number): void {
  if (state.limits.historyBytes !== defaultHistoryBytes(state.limits, oldVersion)) return;
  state.limits = { ...state.limits, historyBytes: defaultHistoryBytes(state.limits, state.version) };
}

function defaultHistoryBytes({ quotaBytes }: StoreLimits, version: number): number {
  const [, maxBytes] = storeLimitBounds.historyBytes;
  const minBytes = (version >= 2 ? 2 : 1) * defaultStoreLimits.historyBytes;
  return Math.min(maxBytes, Math.max(minBytes, Math.floor(quotaBytes / 8)));
}

/** Returns the bytes that a grant or a waiter counts towards the quota. */
export function bytesOfAcquisition({ names, holder, data }: Acquisition): number {
  const fields = holder.length + data.length;
  return names.reduce((sum, name) => sum + bytesOfName(name), leaseOverheadBytes + fields);
}

/** Counts a grant or a waiter towards the limits if `sign` is 1, or stops counting it if `sign` is -1. */
export function countAcquisition(state: StoreState, acquisition: Acquisition, sign: 1 | -1): void {
  const session = acquisition.owner === 0 ? undefined : mutableSession(state, acquisition.session);
  if (session !== undefined) countForbidden(state, session, acquisition, sign);
  countLeases(
    state,
    acquisition.owner,
    sign * acquisition.names.length,
    sign * bytesOfAcquisition(acquisition),
  );
}

/** Like `countAcquisition`, for a lock delay. The lease name stays stored until the delay ends. */
export function countDelay(state: StoreState, { name, delayMs, delayOwner }: LeaseState, sign: 1 | -1): void {
  if (delayMs > 0) countLeases(state, delayOwner, sign, sign * bytesOfName(name));
}

function countLeases(state: StoreState, owner: number, names: number, bytes: number): void {
  state.leaseBytes += bytes;
  invariant(state.leaseBytes >= 0, "leases free no more bytes than they were charged");
  charge(state, "leases", owner, names);
  charge(state, "leaseBytes", owner, bytes);
}

function bytesOfName(name: ByteString): number {
  return leaseOverheadBytes + name.length;
}

/**
 * Returns the rejection if the sender is not allowed to add `growth` bytes of keys. A command that adds nothing always
 * passes.
 */
export function quotaRefusal(context: ApplyContext, growth: number): CommandResult | undefined {
  return mayGrow(context, growth) ? undefined : quotaExceeded(context, growth);
}

export function mayGrow(context: ApplyContext, growth: number): boolean {
  const { state } = context;
  return !exceedsShare(context, "keyBytes", sharedGrowth(state, growth)) && !exceedsQuota(state, growth);
}

/** Like `quotaRefusal`, but always allows leases to use `leaseReserveShare` of the quota. */
export function leaseQuotaRefusal(context: ApplyContext, growth: number): CommandResult | undefined {
  const { state, user, isLimited } = context;
  const reserve = state.limits.quotaBytes * leaseReserveShare;
  const fitsReserve =
    state.leaseBytes + growth <= reserve &&
    !(isLimited && heldBy(state, "leaseBytes", user) + growth > reserve * userShare);
  const isRefused =
    exceedsShare(context, "leaseBytes", growth) || (!fitsReserve && exceedsQuota(state, growth));
  return isRefused ? quotaExceeded(context, growth) : undefined;
}

function sharedGrowth(state: StoreState, growth: number): number {
  return sharedKeyBytes(state, growth) - sharedKeyBytes(state);
}

function exceedsQuota({ bytes, leaseBytes, limits }: StoreState, growth: number): boolean {
  return growth > 0 && bytes + leaseBytes + growth > limits.quotaBytes;
}

export function quotaExceeded({ state, isLimited }: ApplyContext, growth: number): CommandResult {
  return {
    kind: "quotaExceeded",
    neededBytes: state.bytes + state.leaseBytes + growth,
    quotaBytes: state.limits.quotaBytes,
    // A user with limited access must not learn the names of other users' queues.
    largest: largestUses(state, !isLimited),
  };
}

/** Omits uses of less than a hundredth of the total, because freeing them would not help. */
function largestUses(
  { bytes, leaseBytes, recordBytes, queues }: StoreState,
  namesQueues: boolean,
): QuotaUse[] {
  const uses = [...recordBytes].map(([kind, each]): QuotaUse => ({ kind, queue: "", bytes: each }));
  const total = (list: readonly QuotaUse[]): number => list.reduce((sum, use) => sum + use.bytes, 0);
  const named = (namesQueues ? queues.bySize.toArray(maxQuotaUses) : []).map(
    ([[each, queue]]): QuotaUse => ({ kind: "messages", queue, bytes: each + queueOverheadBytes }),
  );
  uses.push(
    { kind: "keys", queue: "", bytes: bytes - queues.bytes - total(uses) },
    { kind: "leases", queue: "", bytes: leaseBytes },
    { kind: "messages", queue: "", bytes: queues.bytes - total(named) },
    ...named,
  );
  // The order of `recordBytes` differs between nodes, so the sort must not depend on it.
  return uses
    .filter((use) => use.bytes > (bytes + leaseBytes) / 100)
    .sort((a, b) => b.bytes - a.bytes || compareKeys(a.kind, b.kind))
    .slice(0, maxQuotaUses);
}

export function quotaWarning(state: StoreState): Notice | undefined {
  const { quotaBytes } = state.limits;
  const usedBytes = state.bytes + state.leaseBytes;
  if (usedBytes < warningShare * quotaBytes) return undefined;
  const uses = describeQuotaUses(largestUses(state, true));
  return warningOf({ code: "QUOTA_LOW", usedBytes, quotaBytes, uses });
}

/** Returns what the keys and queues of a namespace count towards the quota. The store may change between the steps. */
export function* bytesOfNamespace(state: StoreState, namespace: ByteString): Steps<number> {
  const pairs = state.pairs.clone();
  let bytes = 0;
  let visits = 0;
  for (const prefix of keyPrefixesOf(namespace)) {
    for (const pair of pairs.records(prefixRange(prefix))) {
      bytes += bytesOfPair(pair) + bytesOfTimer(pair.key, state.keyTimers.byKey.get(pair.key)?.expiry);
      if (++visits % visitsPerStep === 0) yield;
    }
  }
  for (const queue of state.queues.byName.clone().values(namespace)) {
    if (!queue.name.startsWith(namespace)) break;
    bytes += queueOverheadBytes + queue.bytes;
    if (++visits % visitsPerStep === 0) yield;
  }
  return bytes;
}

/** Returns true if so little of the quota is free that a large write may be rejected. */
export function isNearlyFull({ bytes, leaseBytes, limits: { quotaBytes } }: StoreState): boolean {
  return quotaBytes - bytes - leaseBytes < Math.min(maxRequestBytes, quotaBytes / 10);
}
