/**
 * Handles the `put` and `delete` commands, which can have a condition. Only a write that changes a key
 * raises the store revision.
 */

import { invariant } from "@quorate/base/pure";
import {
  type ByteString,
  type Command,
  type CommandResult,
  type Condition,
  type Format,
  type KeyExpiry,
  keyWeight,
  keyWeightBytes,
  maxKeysPerSession,
  pairOverheadBytes,
} from "@quorate/protocol";
import { countForbidden } from "../access/forbidden.ts";
import { addToDigest } from "../mvcc/digest.ts";
import { addChange, compactHistory } from "../mvcc/history.ts";
import { countKeyBytes } from "../mvcc/keyBytes.ts";
import { bytesOfTimer, countsOutages, type KeyTimer, setKeyTimer } from "../mvcc/keyTimers.ts";
import { bytesOfPair, type PairRecord, recordOf } from "../mvcc/pairRecord.ts";
import { admitWrites } from "../quota/headroom.ts";
import {
  type ApplyContext,
  entryRevision,
  type Handlers,
  mutableSession,
  type SessionState,
  type StoreState,
} from "../state/store.ts";

type Put = Extract<Command, { kind: "put" }>;
type Delete = Extract<Command, { kind: "delete" }>;

export const kvHandlers: Handlers<"put" | "delete"> = {
  put: putPair,
  delete: deletePair,
};

function putPair(context: ApplyContext, command: Put): CommandResult {
  const { state, sender } = context;
  const { key, value, format, condition, ttlMs, attached = false, keepTtl, keepSession } = command;
  if (attached && sender === undefined) return noSession;
  const before = state.pairs.record(key);
  const session = attached ? sender?.session : keepSession && before?.session;
  const expiry = ttlMs === undefined ? keepTtl && "keep" : { ttlMs };
  const write: Write = { key, before, put: { value, format, session, expiry } };
  const refusal =
    refusalOf(condition, before?.modRevision ?? 0) ??
    attachmentRefusal(state, [write]) ??
    admitWrites(context, [write], growthOf(state, write));
  return refusal ?? { kind: "put", revision: writePair(context, write) };
}

function deletePair(context: ApplyContext, { key, condition }: Delete): CommandResult {
  const { state } = context;
  const refusal = refusalOf(condition, state.pairs.record(key)?.modRevision ?? 0);
  if (refusal !== undefined) return refusal;
  const existed = removePair(context, key);
  return { kind: "deleted", revision: state.revision, existed };
}

export const noSession: CommandResult = {
  kind: "malformed",
  reason: "The command is malformed: attaching a key requires a session.",
};

function refusalOf(condition: Condition, modRevision: number): CommandResult | undefined {
  return conditionHolds(condition, modRevision) ? undefined : { kind: "conflict", modRevision };
}

/** As in etcd, a missing key has modRevision 0, both in conditions and in conflict results. */
function conditionHolds(condition: Condition, modRevision: number): boolean {
  if (condition.kind === "none") return true;
  return modRevision === (condition.kind === "absent" ? 0 : condition.revision);
}

/** A planned write. An entry may write each key only once. */
export interface Write {
  readonly key: ByteString;
  /** The current pair. */
  readonly before: PairRecord | undefined;
  /** The value to store, or undefined for a delete. */
  readonly put: NewValue | undefined;
}

export interface NewValue {
  readonly value: Uint8Array;
  readonly format: Format;
  /** The session that the key is attached to. */
  readonly session: number | undefined;
  /** Replaces the TTL of the key. With "keep", the existing timer keeps running. */
  readonly expiry: KeyExpiry | "keep" | undefined;
}

/**
 * Applies a write and returns its revision. Every change to a key must go through this function. `planned` is the
 * result of `newRecord`, if the caller already has it.
 */
export function writePair(context: ApplyContext, { key, before, put }: Write, planned?: PairRecord): number {
  const { state } = context;
  const revision = entryRevision(context);
  const after = put && (planned ?? newRecord(state, key, before, put, revision));
  if (after === undefined) state.pairs.delete(key);
  else state.pairs.set(after);
  if (before !== undefined) countPair(state, before, -1);
  if (after !== undefined) countPair(state, after, 1);
  addChange(state.history, { revision, key, before, after }, state.pairs.isLarge);
  const expiry = put?.expiry;
  if (expiry !== "keep") setKeyTimer(state, key, expiry && newTimer(context, key, expiry));
  checkSize(state);
  return revision;
}

function newTimer(context: ApplyContext, key: ByteString, expiry: KeyExpiry): KeyTimer {
  const { state, timeMs } = context;
  const writtenMs = state.version >= 2 && timeMs > 0 && countsOutages({ key }) ? timeMs : undefined;
  return { key, expiry, revision: entryRevision(context), dueMs: 0, writtenMs };
}

/** Adds a pair to the store's size, the digest and the pair's session if `sign` is 1, or removes it if `sign` is -1. */
export function countPair(state: StoreState, pair: PairRecord, sign: 1 | -1): void {
  if (pair.session !== undefined) countAttached(state, mutableSession(state, pair.session), pair, sign);
  countKeyBytes(state, pair.key, sign * bytesOfPair(pair));
  addToDigest(state.digest, pair.hash, sign);
}

function checkSize({ bytes, pairs, queues }: StoreState): void {
  invariant(
    pairs.size === 0 ? bytes === queues.bytes : bytes >= pairs.size * pairOverheadBytes,
    "the store's size accounts for its pairs",
  );
}

function countAttached(
  state: StoreState,
  session: SessionState | undefined,
  pair: PairRecord,
  sign: 1 | -1,
): void {
  if (session === undefined) return;
  if (sign === 1) session.keys.set(pair.key, true);
  else session.keys.delete(pair.key);
  countForbidden(state, session, pair.key, sign);
  session.attachedWeight += sign * keyWeight(pair.key);
  invariant(
    session.keys.size === 0 ? session.attachedWeight === 0 : session.attachedWeight > 0,
    "a session has an attached weight exactly if it has attached keys",
  );
}

/** Returns the record that a put creates. */
export function newRecord(
  state: StoreState,
  key: ByteString,
  before: PairRecord | undefined,
  { value, format, session }: NewValue,
  revision: number,
): PairRecord {
  const pair = {
    // All versions of a key share one string.
    key: before?.key ?? key,
    value,
    format,
    createRevision: before?.createRevision ?? revision,
    modRevision: revision,
    version: (before?.version ?? 0) + 1,
  };
  if (session === undefined) return recordOf(pair);
  const alias = state.sessions.get(session)?.alias;
  return recordOf(alias === undefined ? { ...pair, session } : { ...pair, session, alias });
}

/** Returns whether the key existed. */
export function removePair(context: ApplyContext, key: ByteString): boolean {
  const before = context.state.pairs.record(key);
  if (before !== undefined) writePair(context, { key, before, put: undefined });
  return before !== undefined;
}

/** Compacts the history if the entry wrote to it. Must be the last step of applying an entry. */
export function recordWrites({ state, revision }: ApplyContext): void {
  if (revision !== undefined) compactHistory(state.history, state.limits);
}

/** Returns the change in store size in bytes, which may be negative. */
export function growthOf({ keyTimers }: StoreState, { key, before, put }: Write): number {
  const expiry = put?.expiry;
  const timerGrowth =
    expiry === "keep" ? 0 : bytesOfTimer(key, expiry) - bytesOfTimer(key, keyTimers.byKey.get(key)?.expiry);
  const freed = before === undefined ? 0 : bytesOfPair(before);
  return (put === undefined ? 0 : pairOverheadBytes + key.length + put.value.length) + timerGrowth - freed;
}

/** Returns a rejection if the writes attach more than `maxKeysPerSession` keys to any session. */
export function attachmentRefusal(state: StoreState, writes: readonly Write[]): CommandResult | undefined {
  if (writes.every(({ put }) => put?.session === undefined)) return undefined;
  const growths = new Map<number | undefined, number>();
  for (const { key, before, put } of writes) {
    growths.set(before?.session, (growths.get(before?.session) ?? 0) - keyWeight(key));
    growths.set(put?.session, (growths.get(put?.session) ?? 0) + keyWeight(key));
  }
  for (const [session, growth] of growths) {
    if (session === undefined) continue;
    const attached = growth + (state.sessions.get(session)?.attachedWeight ?? 0);
    if (attached <= maxKeysPerSession) continue;
    const reason =
      `The session would have ${attached} keys attached to it, above its limit of ${maxKeysPerSession}. ` +
      `Every ${keyWeightBytes} bytes of a key count as another key. Delete some, or use more sessions.`;
    return { kind: "refused", reason };
  }
  return undefined;
}
