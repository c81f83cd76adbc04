/**
 * Hashes the replicated state, except for application-defined machines, so that nodes can be compared. The hash covers
 * the records of `sections`, and does not depend on insertion order.
 *
 * The hash consists of two 32-bit values (lanes). The first lane uses FNV-1a. The hash detects accidental differences
 * and is not cryptographic.
 */

import { optional, type Sink } from "@quorate/base/pure";
import { holdsForbidden } from "../access/forbidden.ts";
import { combineDigest } from "../mvcc/digest.ts";
import { changesAfter } from "../mvcc/history.ts";
import type { StoreState } from "../state/store.ts";
import { byNumber, sections, storedPair } from "./sections.ts";

const optionalPair = optional(storedPair);

/** Returns 16 hexadecimal digits. */
export function hashState(state: StoreState): string {
  const sink = new HashSink();
  for (const { tag, record, list, hashed = list } of Object.values(sections)) {
    for (const item of hashed(state)) {
      sink.byte(tag);
      record.write(sink, item);
    }
  }
  // A restore recomputes the following values. Hashing them shows whether it arrives at the values of a running node.
  const { bytes, pairs, leaseBytes, history } = state;
  for (const count of [bytes, pairs.size, leaseBytes, history.size]) sink.varint(count);
  for (const accounts of Object.values(state.accounts)) {
    for (const number of [accounts.size, ...byNumber(accounts).flat()]) sink.varint(number);
  }
  for (const { forbidden } of state.sessions.valuesArray().filter(holdsForbidden)) {
    for (const count of Object.values(forbidden)) sink.varint(count);
  }
  for (const { grants, queue } of state.leases.values()) {
    for (const { length } of [grants, queue]) sink.varint(length);
  }
  for (const {
    available,
    keyed,
    lastChance,
    retries,
    firstRetries,
    inFlightBySession,
  } of state.queues.byName.values()) {
    for (const { size } of [available, keyed, lastChance, retries, firstRetries, inFlightBySession]) {
      sink.varint(size);
    }
  }
  for (const { after } of changesAfter(history, history.oldestRevision)) optionalPair.write(sink, after);
  return [sink.first, sink.second].map((lane) => (lane >>> 0).toString(16).padStart(8, "0")).join("");
}

class HashSink implements Sink {
  first = 0x811c9dc5 | 0;
  second = 0x9e3779b9 | 0;

  /**
   * Mixes in a value of at most 32 bits. The bits of the second lane are rotated, which keeps that lane independent of
   * the first.
   */
  byte(unit: number): void {
    this.first = Math.imul(this.first ^ unit, 0x01000193);
    const mixed = Math.imul(this.second ^ unit, 0x85ebca6b);
    this.second = (mixed << 13) | (mixed >>> 19);
  }

  varint(value: number): void {
    this.byte(value | 0);
    this.byte(Math.floor(value / 0x1_0000_0000));
  }

  byteString(text: string): void {
    this.varint(text.length);
    for (let at = 0; at < text.length; at += 1) this.byte(text.charCodeAt(at));
  }

  text(text: string): void {
    this.byteString(text);
  }

  run(bytes: Uint8Array): void {
    this.varint(bytes.length);
    for (let at = 0; at < bytes.length; at += 1) this.byte(bytes[at] as number);
  }
}

/**
 * Returns the digest of the keys and queues, combined with other properties of the store: its revision, its limits,
 * and the sizes of its other parts.
 */
export function comparableDigest(state: StoreState): readonly [number, number] {
  const { revision, bytes, pairs, digest, history, limits, sessions, leases, keyTimers } = state;
  const { oldestRevision, size } = history;
  return combineDigest(
    digest,
    [
      revision,
      bytes,
      pairs.size,
      keyTimers.clockMs + keyTimers.downMs,
      keyTimers.running.size + keyTimers.runningRecords.size,
      state.queues.bytes,
      state.queues.delayed.size,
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
