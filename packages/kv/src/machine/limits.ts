/**
 * The replicated limits of the store. Every part of the state is subject to one of these totals:
 *
 *     keys, values, grants, waiters, lock delays   quotaBytes
 *     key history                                  historyBytes
 *     stored responses                             a quarter of quotaBytes
 *     sessions, idle lease names, past grants      maxSessions, maxIdleLeases, maxPastGrants
 *
 * The quota covers data that a user can delete or release. The other parts have separate limits, so that a client can
 * still free space in a full store. They cannot share the quota, because freeing space can make them grow: the client
 * opens a session, the session stores the response, and each released lease is recorded as a past grant.
 */
import { type ByteString, type CommandResult, maxRequestBytes, type StoreLimits } from "@quorate/protocol";
import { compactHistory } from "./mvcc/history.ts";
import type { Acquisition, ApplyContext, LeaseState, StoreState } from "./state.ts";

/**
 * The assumed size of the fixed fields of an acquisition (a grant or a waiter). It is counted once per acquisition, and
 * once more for each of the acquisition's lease names.
 */
const leaseOverheadBytes = 128;
/** Leases may always use this share of the quota, so that a store full of keys does not stop locks and elections. */
const leaseReserveShare = 1 / 16;

/** Lowering the quota below the current size deletes nothing. The store only rejects further growth. */
export function setLimits({ state }: ApplyContext, limits: Partial<StoreLimits>): CommandResult {
  state.limits = { ...state.limits, ...limits };
  compactHistory(state.history, state.limits);
  return { kind: "limitsSet", limits: state.limits };
}

/** Returns the bytes that a grant or a waiter counts towards the quota. */
export function bytesOfAcquisition({ names, holder, data, candidate }: Acquisition): number {
  const fields = holder.length + data.length + candidate.version.length + candidate.zone.length;
  return names.reduce((sum, name) => sum + bytesOfName(name), leaseOverheadBytes + fields);
}

/**
 * Returns the bytes that a lock delay counts towards the quota. The lease name stays stored until the delay
 * ends.
 */
export function bytesOfDelay({ name, delayMs }: LeaseState): number {
  return delayMs > 0 ? bytesOfName(name) : 0;
}

function bytesOfName(name: ByteString): number {
  return leaseOverheadBytes + name.length;
}

/**
 * Returns the rejection if the store is not allowed to grow by `growth` bytes. A command that adds nothing always
 * passes.
 */
export function quotaRefusal(state: StoreState, growth: number): CommandResult | undefined {
  const neededBytes = state.bytes + state.leaseBytes + growth;
  const { quotaBytes } = state.limits;
  return growth > 0 && neededBytes > quotaBytes
    ? { kind: "quotaExceeded", neededBytes, quotaBytes }
    : undefined;
}

/** Like `quotaRefusal`, but always allows leases to use `leaseReserveShare` of the quota. */
export function leaseQuotaRefusal(state: StoreState, growth: number): CommandResult | undefined {
  const fitsReserve = state.leaseBytes + growth <= state.limits.quotaBytes * leaseReserveShare;
  return fitsReserve ? undefined : quotaRefusal(state, growth);
}

/**
 * Like `quotaRefusal`, for a transaction that only gives existing data a TTL. Such a transaction may exceed the quota
 * by the size of the lease reserve. Receiving a message from a queue gives the message a TTL. Without this exception,
 * nobody could receive from a queue that has filled the store.
 */
export function timerQuotaRefusal(state: StoreState, growth: number): CommandResult | undefined {
  const fitsReserve = state.bytes + growth <= state.limits.quotaBytes * (1 + leaseReserveShare);
  return fitsReserve ? undefined : quotaRefusal(state, growth);
}

/** Returns a warning if so little of the quota is free that a large write may be rejected. */
export function quotaAlarm({ bytes, leaseBytes, limits }: StoreState): string | undefined {
  const { quotaBytes } = limits;
  const usedBytes = bytes + leaseBytes;
  if (quotaBytes - usedBytes >= Math.min(maxRequestBytes, quotaBytes / 10)) return undefined;
  return (
    `The store uses ${usedBytes} bytes of its quota of ${quotaBytes} (keys: ${bytes}, leases: ${leaseBytes}). ` +
    "Writes that would exceed the quota are rejected. Delete keys, release leases, or raise the quota."
  );
}
