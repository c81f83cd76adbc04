/**
 * Counts what each user holds of the store's shared limits, so that one user cannot lock the others out. Callers with
 * full access have no account. Administrators have one, but may exceed their share.
 */
import { invariant } from "@quorate/base/pure";
import { type CommandResult, maxLeases, maxSessionResponseBytes, maxSessions } from "@quorate/protocol";
import type { ApplyContext, StoreResource, StoreState } from "../state/store.ts";

/** The part of each shared limit that one user can hold. */
export const userShare = 0.25;
const minHeadroomBytes = 4_194_304;

/** The state of one shared limit. */
export interface LimitUsage {
  /** The value of the label `limit` in metrics. */
  readonly name: string;
  /** What the limit counts, as a plural noun. */
  readonly noun: string;
  readonly limit: number;
  readonly share: number;
  readonly used: number;
  /** How much each user holds, by user id. */
  readonly users: ReadonlyMap<number, number>;
}

/** The part of the quota that users must share. Any user can fill the rest with keys. */
function sharedQuota({ limits }: StoreState): number {
  return limits.quotaBytes / 4;
}

/** Returns the amount of which each user has a share. */
export function limitOf(state: StoreState, resource: StoreResource): number {
  if (resource === "sessions") return maxSessions;
  if (resource === "leases") return maxLeases;
  if (resource === "responseBytes") return Math.max(maxSessionResponseBytes, state.limits.quotaBytes / 16);
  if (resource === "headroomBytes") return Math.max(minHeadroomBytes, state.limits.quotaBytes / 128);
  return sharedQuota(state);
}

export function storeUsage(state: StoreState): LimitUsage[] {
  const usage = (name: StoreResource, noun: string, used: number): LimitUsage => {
    const limit = limitOf(state, name);
    return { name, noun, limit, share: Math.floor(limit * userShare), used, users: state.accounts[name] };
  };
  return [
    usage("sessions", "sessions", state.sessions.size),
    usage("responseBytes", "bytes of stored responses", state.responseBytes),
    usage("leases", "leases", state.leases.size - state.idleLeases.size),
    { ...usage("leaseBytes", "bytes of leases", state.leaseBytes), limit: state.limits.quotaBytes },
    usage("keyBytes", "bytes of keys in the last quarter of the quota", sharedKeyBytes(state)),
    usage("headroomBytes", "bytes of recipe records beyond the quota", usedHeadroom(state)),
  ];
}

/** See `headroom.ts`. */
export function usedHeadroom({ accounts }: StoreState): number {
  return [...accounts.headroomBytes.values()].reduce((sum, bytes) => sum + bytes, 0);
}

export function heldBy({ accounts }: StoreState, resource: StoreResource, user: number): number {
  return accounts[resource].get(user) ?? 0;
}

/** Adds `amount`, which may be negative, to the user's account. */
export function charge(state: StoreState, resource: StoreResource, user: number, amount: number): void {
  if (user === 0 || amount === 0) return;
  const held = heldBy(state, resource, user) + amount;
  // Keys have no owner, so a user can free more key bytes than it was charged for (see `chargeKeys`).
  invariant(held >= 0 || resource === "keyBytes", "a user frees no more than it holds");
  if (held > 0) state.accounts[resource].set(user, held);
  else state.accounts[resource].delete(user);
}

/** Returns true if `amount` more would take the sender above its share. */
export function exceedsShare(
  { state, user, isLimited }: ApplyContext,
  resource: StoreResource,
  amount: number,
): boolean {
  return (
    isLimited && amount > 0 && heldBy(state, resource, user) + amount > limitOf(state, resource) * userShare
  );
}

export function shareRefusal(
  context: ApplyContext,
  resource: "sessions" | "leases",
  amount: number,
): CommandResult | undefined {
  if (!exceedsShare(context, resource, amount)) return undefined;
  const share = limitOf(context.state, resource) * userShare;
  const reason = `This user has reached its share of ${share} ${resource}. End some, or wait until some expire.`;
  return { kind: "refused", reason };
}

/** Returns how far keys reach into the shared part of the quota, after they have grown by `growth` bytes. */
export function sharedKeyBytes(state: StoreState, growth = 0): number {
  return Math.max(0, state.bytes + growth - Math.ceil(state.limits.quotaBytes - sharedQuota(state)));
}

/**
 * Keys have no owner, because they outlive their writers. A user is therefore charged for its net growth since the keys
 * reached the shared part of the quota. `before` is the value of `sharedKeyBytes` before the entry.
 */
export function chargeKeys({ state, user }: ApplyContext, before: number): void {
  const after = sharedKeyBytes(state);
  charge(state, "keyBytes", user, after - before);
  if (after >= before) return;
  // Keys also expire, and other users delete them. No user can have added more than what remains.
  for (const [id, held] of state.accounts.keyBytes) charge(state, "keyBytes", id, Math.min(0, after - held));
}
