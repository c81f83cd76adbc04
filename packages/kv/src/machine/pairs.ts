/**
 * Puts and deletes, with an optional condition and fence. Only a write that changes a key raises the store
 * revision.
 */

import type { Command, CommandResult, Condition, kvCommands, LeaseRef } from "@quorate/client/protocol";
import type { ApplyContext, Handlers } from "./change.ts";
import { currentTermOf, holdsLease } from "./leaseReads.ts";
import { quotaRefusal } from "./storeLimits.ts";
import type { StoreState } from "./storeState.ts";
import { attachmentRefusal, growthOf, removePair, type Write, writePair } from "./writes.ts";

type Put = Extract<Command, { kind: "put" }>;
type Delete = Extract<Command, { kind: "delete" }>;

export const kvHandlers: Handlers<keyof typeof kvCommands> = {
  put: putPair,
  delete: deletePair,
};

function putPair(context: ApplyContext, command: Put): CommandResult {
  const { state, sender } = context;
  const { key, value, format, condition, fence, attached = false } = command;
  if (attached && sender === undefined) return noSession;
  const before = state.pairs.get(key);
  const session = attached ? sender?.session : undefined;
  const write: Write = { key, before, put: { value, format, session } };
  const refusal =
    refusalOf(state, condition, fence, before?.modRevision ?? 0) ??
    quotaRefusal(state, growthOf(write)) ??
    attachmentRefusal(context, [write]);
  return refusal ?? { kind: "put", revision: writePair(context, write) };
}

function deletePair(context: ApplyContext, { key, condition, fence }: Delete): CommandResult {
  const { state } = context;
  const refusal = refusalOf(state, condition, fence, state.pairs.modRevisionOf(key));
  if (refusal !== undefined) return refusal;
  const existed = removePair(context, key);
  return { kind: "deleted", revision: state.revision, existed };
}

export const noSession: CommandResult = {
  kind: "malformed",
  reason: "The command is malformed: attaching a key requires a session.",
};

/** Checks the fence first, because the condition is irrelevant to a client that has lost its lease. */
function refusalOf(
  state: StoreState,
  condition: Condition,
  fence: LeaseRef | undefined,
  modRevision: number,
): CommandResult | undefined {
  if (fence !== undefined && !holdsLease(state, fence)) {
    return { kind: "staleFence", term: currentTermOf(state, fence.name) };
  }
  return conditionHolds(condition, modRevision) ? undefined : { kind: "conflict", modRevision };
}

/** As in etcd, a missing key has modRevision 0, both in conditions and in conflict results. */
function conditionHolds(condition: Condition, modRevision: number): boolean {
  if (condition.kind === "none") return true;
  return modRevision === (condition.kind === "absent" ? 0 : condition.revision);
}
