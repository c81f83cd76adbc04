/**
 * Hashes the replicated state, except for application-defined machines, so that nodes can be compared. The hash does
 * not depend on insertion order.
 *
 * The hash consists of two 32-bit values (lanes). The first lane uses FNV-1a. The hash detects accidental differences
 * and is not cryptographic.
 */

import {
  type ByteString,
  encodeListing,
  resultToWire,
  type StoredKeyValue,
  storeLimitNames,
  ttlToWire,
} from "@quorate/protocol";
import { combineDigest } from "./mvcc/digest.ts";
import { recordsAfter } from "./mvcc/history.ts";
import type { Acquisition, LeaseState, SessionState, StoreState } from "./state.ts";

/** Returns 16 hexadecimal digits. */
export function hashState(state: StoreState): string {
  const digest: Digest = { first: 0x811c9dc5, second: 0x9e3779b9 };
  addNumber(digest, state.revision);
  addNumber(digest, state.pairs.size);
  for (const pair of state.pairs.pairs()) addPair(digest, pair);
  for (const name of storeLimitNames) addNumber(digest, state.limits[name]);
  addKeyTimers(digest, state);
  addHistory(digest, state);
  if (state.compactRevision > 0) addNumber(digest, state.compactRevision);
  for (const record of state.etcdUrls) addWire(digest, record);
  const { users, roles } = state.access;
  if (users.size + roles.size > 0)
    addBytes(digest, encodeListing({ users: [...users.values()], roles: [...roles.values()] }));
  addNumber(digest, state.graceMs);
  addNumber(digest, state.version);
  addNumber(digest, state.sessions.size);
  for (const [id, session] of state.sessions.entries()) {
    addNumber(digest, id);
    addSession(digest, session);
  }
  addNumber(digest, state.leases.size);
  addNumber(digest, state.leaseBytes);
  for (const accounts of Object.values(state.accounts))
    for (const account of [...accounts].sort(([a], [b]) => a - b)) addWire(digest, account);
  for (const lease of state.leases.values()) addLease(digest, lease);
  return hexadecimal(digest.first) + hexadecimal(digest.second);
}

interface Digest {
  first: number;
  second: number;
}

function addPair(digest: Digest, pair: StoredKeyValue): void {
  addText(digest, pair.key);
  addBytes(digest, pair.value);
  addText(digest, pair.format);
  if (pair.alias !== undefined) addText(digest, String(pair.alias));
  const { createRevision, modRevision, version, session = 0 } = pair;
  for (const number of [createRevision, modRevision, version, session]) addNumber(digest, number);
}

function addKeyTimers(digest: Digest, { keyTimers, bytes }: StoreState): void {
  for (const number of [keyTimers.clockMs, keyTimers.byKey.size, bytes]) addNumber(digest, number);
  for (const { key, revision, dueMs, expiry, user } of keyTimers.byKey.values())
    addWire(digest, [key, revision, dueMs, expiry.ttlMs, expiry.moveTo ?? "", expiry.movedTtlMs ?? 0, user]);
}

function addHistory(digest: Digest, { history, pairs }: StoreState): void {
  addNumber(digest, history.oldestRevision);
  addNumber(digest, history.size);
  for (const { revision, changes } of recordsAfter(history, pairs, history.oldestRevision)) {
    addNumber(digest, revision);
    addNumber(digest, changes.length);
    for (const { key, before, after } of changes) {
      addText(digest, key);
      for (const pair of [before, after]) {
        add(digest, pair === undefined ? 0 : 1);
        if (pair !== undefined) addPair(digest, pair);
      }
    }
  }
}

function addSession(digest: Digest, session: SessionState): void {
  const { ttlMs, ackedBelow, renewals, idleMs, version } = session;
  for (const number of [ttlToWire(ttlMs), ackedBelow, renewals, idleMs, version]) addNumber(digest, number);
  if (session.alias !== undefined) addText(digest, String(session.alias));
  if (session.owner > 0) addNumber(digest, session.owner);
  addNumber(digest, session.responses.size);
  for (const [sequence, response] of byNumber(session.responses)) {
    addNumber(digest, sequence);
    addWire(digest, resultToWire(response));
  }
}

/**
 * Hashes a lease with its grants and waiters. `addSession` therefore does not need to hash a session's acquisitions.
 */
function addLease(digest: Digest, lease: LeaseState): void {
  addText(digest, lease.name);
  for (const number of [lease.term, lease.transitions, lease.changed, lease.delayMs])
    addNumber(digest, number);
  for (const { what, term, remainingMs } of lease.timers) addWire(digest, [what, term, remainingMs]);
  addNumber(digest, lease.queue.length);
  for (const waiter of lease.queue) addAcquisition(digest, waiter);
  addNumber(digest, lease.past.length);
  for (const { term, session, holder, toRevision, end, shared, fromMs, toMs } of lease.past) {
    for (const number of [term, session, toRevision, Number(shared), fromMs, toMs]) addNumber(digest, number);
    for (const text of [holder, end]) addText(digest, text);
  }
  addNumber(digest, lease.grants.length);
  for (const grant of lease.grants) addAcquisition(digest, grant);
}

function addAcquisition(digest: Digest, acquisition: Acquisition): void {
  const { session, sequence, ticket, priority, lockDelayMs, term, breakAfterMs = -1 } = acquisition;
  for (const number of [session, sequence, ticket, priority, lockDelayMs, term, breakAfterMs]) {
    addNumber(digest, number);
  }
  addNumber(digest, acquisition.capacity);
  addNumber(digest, acquisition.fromMs);
  addNumber(digest, acquisition.names.length);
  for (const name of acquisition.names) addText(digest, name);
  addText(digest, acquisition.holder);
  addBytes(digest, acquisition.data);
  for (const word of [acquisition.format, acquisition.ending]) addText(digest, word);
  const { preference, version, zone } = acquisition.candidate;
  addNumber(digest, preference);
  for (const word of [version, zone]) addText(digest, word);
  for (const flag of [acquisition.claimed, acquisition.handover]) addNumber(digest, flag ? 1 : 0);
}

/** Adds a number, boolean, string, byte array, or an array of these. */
function addWire(digest: Digest, value: unknown): void {
  if (value instanceof Uint8Array) addBytes(digest, value);
  else if (Array.isArray(value)) {
    addNumber(digest, value.length);
    for (const item of value as readonly unknown[]) addWire(digest, item);
  } else addText(digest, String(value));
}

function byNumber<Item>(items: ReadonlyMap<number, Item>): readonly [number, Item][] {
  return [...items].sort(([a], [b]) => a - b);
}

/**
 * Mixes a value of at most 32 bits into the digest. The bits of the second lane are rotated, which keeps that lane
 * independent of the first.
 */
function add(digest: Digest, unit: number): void {
  digest.first = Math.imul(digest.first ^ unit, 0x01000193);
  const mixed = Math.imul(digest.second ^ unit, 0x85ebca6b);
  digest.second = (mixed << 13) | (mixed >>> 19);
}

function addNumber(digest: Digest, value: number): void {
  add(digest, value | 0);
  add(digest, Math.floor(value / 0x1_0000_0000));
}

function addText(digest: Digest, text: ByteString): void {
  addNumber(digest, text.length);
  for (let at = 0; at < text.length; at += 1) add(digest, text.charCodeAt(at));
}

function addBytes(digest: Digest, bytes: Uint8Array): void {
  addNumber(digest, bytes.length);
  for (let at = 0; at < bytes.length; at += 1) add(digest, bytes[at] ?? 0);
}

function hexadecimal(lane: number): string {
  return (lane >>> 0).toString(16).padStart(8, "0");
}

/**
 * Returns the digest of the key-value data, combined with other properties of the store: its revision, its limits, and
 * the sizes of its other parts.
 */
export function comparableDigest(state: StoreState): readonly [number, number] {
  const { revision, bytes, pairs, digest, history, limits, sessions, leases } = state;
  const { oldestRevision, size } = history;
  return combineDigest(
    digest,
    [
      revision,
      bytes,
      pairs.size,
      state.keyTimers.clockMs,
      state.keyTimers.running.size,
      oldestRevision,
      size,
      history.bytes,
      sessions.size,
      leases.size,
      state.leaseBytes,
      state.responseBytes,
      limits.historyRevisions,
      limits.historyBytes,
      limits.quotaBytes,
    ],
    [
      state.version,
      state.graceMs,
      state.access.users.size,
      state.access.roles.size,
      state.compactRevision,
      state.aliases.size,
      state.etcdUrls.size,
    ],
  );
}
