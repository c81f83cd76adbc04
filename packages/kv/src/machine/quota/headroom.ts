/**
 * Lets recipes keep their records in a full store. A write of such records that exceeds the quota or the sender's share
 * is charged to the sender's account `headroomBytes`. The accounts have a total limit, so the store stays bounded even
 * though a client can write any key. Callers with full access share the account 0.
 */
import { type CommandResult, headroomShare } from "@quorate/protocol";
import type { ApplyContext, StoreState } from "../state/store.ts";
import { heldBy, limitOf, usedHeadroom, userShare } from "./accounts.ts";
import { mayGrow, quotaExceeded } from "./limits.ts";

/** Like `quotaRefusal`, but uses the headroom if it can. Call it last, because the writes must follow if it passes. */
export function admitWrites(
  context: ApplyContext,
  writes: readonly { readonly key: string; readonly put: unknown }[],
  growth: number,
): CommandResult | undefined {
  if (mayGrow(context, growth)) return undefined;
  const { state, user, isLimited } = context;
  const accounts = state.accounts.headroomBytes;
  const share = writes.reduce(
    (least, { key, put }) => (put ? Math.min(least, headroomShare(key)) : least),
    1,
  );
  const limit = limitOf(state, "headroomBytes") * share;
  const held = (accounts.get(user) ?? 0) + growth;
  if (usedHeadroom(state) + growth > limit || (isLimited && held > limit * userShare)) {
    return quotaExceeded(context, growth);
  }
  accounts.set(user, held);
  return undefined;
}

/** Credits the sender with the bytes that its command freed. `before` is `state.bytes` before the command. */
export function refundHeadroom({ state, user }: ApplyContext, before: number): void {
  const accounts = state.accounts.headroomBytes;
  if (state.bytes >= before) return;
  for (const [id, held] of accounts) {
    // Keys also expire, and other users delete them. No user can have added more than the excess that remains.
    const left = Math.min(id === user ? held - (before - state.bytes) : held, excessOf(state, id));
    if (left > 0) accounts.set(id, left);
    else accounts.delete(id);
  }
}

function excessOf(state: StoreState, user: number): number {
  const aboveShare = heldBy(state, "keyBytes", user) - Math.floor(limitOf(state, "keyBytes") * userShare);
  return Math.max(aboveShare, state.bytes + state.leaseBytes - state.limits.quotaBytes);
}
