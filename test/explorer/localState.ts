/**
 * One node as an immutable value: its core, its disk, its write in flight, and its history of votes, leader
 * terms and commits.
 *
 * Time and randomness are normalized, so that equivalent states have equal keys. All nodes are at the same
 * instant, timeouts are fixed, and the last leader contact was one election timeout ago, which is the worst
 * case for safety.
 */
import type * as raft from "@quorate/raft";
import type { CoreOptions, Entry, MemberId, Persist, RaftState, RecoveryTarget, Term } from "@quorate/raft";

export type Core = Pick<typeof raft, "createState" | "step" | "takeEffects" | "cachedEntries">;

export interface StoredState {
  readonly term: Term;
  readonly vote: MemberId | undefined;
  readonly recoveryTarget: RecoveryTarget | undefined;
  readonly entries: readonly Entry[];
}

export interface CommittedEntry {
  /** Term, kind and content. */
  readonly text: string;
  /** The lowest term in which this node saw the entry as committed. */
  readonly commitTerm: number;
}

/** A node's history across restarts. */
export interface Memory {
  readonly votes: Readonly<Record<number, MemberId>>;
  readonly ledTerms: readonly number[];
  readonly committed: readonly CommittedEntry[];
}

export interface LocalState {
  readonly core: RaftState;
  readonly stored: StoredState;
  readonly writing: Persist | undefined;
  readonly memory: Memory;
}

export const startMs = 1000;
export const electionMs = 100;
export const heartbeatMs = 50;

export const coreOptions: Omit<CoreOptions, "self"> = {
  heartbeatMs,
  electionTimeoutMinMs: electionMs,
  electionTimeoutMaxMs: electionMs,
  maxInflightAppends: 4,
  maxInflightBytes: 1 << 20,
  maxAppendBytes: 1 << 20,
  maxUncommittedEntries: 100,
  maxUncommittedBytes: 1 << 20,
  maxPendingReads: 10,
  maxCachedBytes: 1 << 20,
  snapshotChunkBytes: 1_024,
  maxSnapshotBytesPerSecond: 1_048_576,
  compactionTailEntries: 0,
  compactionTailBytes: 0,
  diskStallMs: 2_000,
  seed: 1,
};

/** Fields with immutable values, which copies can share. */
const sharedKeys = new Set([
  "options",
  "configurations",
  "durable",
  "hardState",
  "recoveryTarget",
  "reportedRole",
]);
/** Arrays of immutable objects. */
const listKeys = new Set(["tail", "runs", "inflight", "sendAfterPersist", "readsWaiting"]);

export function copyCore(core: RaftState): RaftState {
  return copyObject(core as unknown as Record<string, unknown>) as unknown as RaftState;
}

function copyObject(source: Record<string, unknown>): Record<string, unknown> {
  const copy: Record<string, unknown> = {};
  for (const key in source) copy[key] = copyField(key, source[key]);
  return copy;
}

function copyField(key: string, value: unknown): unknown {
  if (typeof value !== "object" || value === null || sharedKeys.has(key)) return value;
  if (Array.isArray(value)) {
    return listKeys.has(key) ? value.slice() : value.map((item) => copyField("", item));
  }
  if (value instanceof Map) return new Map([...value].map(([name, item]) => [name, copyField("", item)]));
  return value instanceof Uint8Array ? value : copyObject(value as Record<string, unknown>);
}

/** Normalizes time and randomness. */
export function normalise(core: RaftState): void {
  const shiftMs = core.nowMs - startMs;
  core.nowMs = startMs;
  core.random = { a: 1, b: 2, c: 3, counter: 4 };
  core.election.deadlineMs = startMs + electionMs;
  core.election.leaderContactMs = startMs - electionMs;
  const { leaderState } = core;
  if (leaderState === undefined) return;
  leaderState.heartbeatDueMs = startMs + heartbeatMs;
  leaderState.quorumCheckMs = startMs + electionMs;
  for (const peer of leaderState.peers.values()) {
    peer.lastContactMs = startMs;
    if (peer.lastResponseMs > -Infinity) peer.lastResponseMs = startMs;
    peer.loadSentMs = startMs;
    peer.inflight = peer.inflight.map((append) => ({
      ...append,
      sentMs: Math.max(startMs - heartbeatMs, append.sentMs - shiftMs),
    }));
  }
}

export function entryText(entry: Entry): string {
  return `${entry.term}${entry.kind[0]}${String.fromCharCode(...entry.data)}`;
}

function keyOfValue(name: string, value: unknown): unknown {
  if (name === "options" || name === "random" || name === "configurations" || name === "reportedRole") {
    return undefined;
  }
  if (value instanceof Map) return [...value];
  if (value instanceof Uint8Array) return String.fromCharCode(...value);
  return value;
}

/** Returns a key that two states share exactly if they are equivalent. */
export function keyOf({ core, stored, writing, memory }: LocalState): string {
  const { tail, head, ...log } = core.log;
  const cached = (tail.slice(head) as Entry[]).map(entryText);
  const kept = stored.entries.map(entryText);
  const { self } = core.options;
  const value = {
    self,
    core: { ...core, log },
    cached,
    stored: { ...stored, entries: kept },
    writing,
    memory,
  };
  return JSON.stringify(value, keyOfValue);
}
