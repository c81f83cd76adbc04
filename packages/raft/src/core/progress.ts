/**
 * The leader's replication state for one follower.
 *
 * In `probe` mode the leader sends one append at a time to find where the logs match. In `replicate` mode it pipelines
 * appends within a window. In `snapshot` mode it sends a snapshot. `match < next` always holds, and `match` never
 * decreases within an epoch. A new epoch starts whenever the leader resets this state.
 */

import { invariant } from "@quorate/base/pure";
import type { ChunkLoad, CoreOptions, Load } from "./contract.ts";
import { asIndex, type Index, type MemberId, type SnapshotHeader } from "./types.ts";

export interface InflightAppend {
  /** Index of the append's last entry, or its `prevIndex` if it was empty. */
  readonly lastIndex: Index;
  readonly bytes: number;
  readonly sentMs: number;
}

/** The state of an outgoing snapshot. */
export interface SnapshotUpload {
  readonly header: SnapshotHeader;
  /** The number of bytes that the follower has received. Valid only if `hasResponded` is true. */
  offset: number;
  hasResponded: boolean;
  /** The chunk that was sent and has not been answered yet. */
  inFlight: { readonly offset: number } | undefined;
  load: ChunkLoad | undefined;
  /** The number of attempts to send a chunk since the follower's last response. */
  attempts: number;
  /** How many times the follower discarded the complete snapshot and started again. */
  restarts: number;
  /**
   * An upper bound on the number of unanswered queries. A query is an empty chunk at offset 0, which asks the follower
   * how many bytes it has.
   */
  pendingQueries: number;
  /** When the next step is due. */
  dueMs: number;
  /** The earliest time at which the rate limit allows the next chunk. */
  notBeforeMs: number;
}

export interface Progress {
  readonly id: MemberId;
  epoch: number;
  mode: "probe" | "replicate" | "snapshot";
  /** The highest index that the follower acknowledged as durable in this epoch. */
  match: Index;
  /** The next entry to send. */
  next: Index;
  /** Unacknowledged appends, oldest first. */
  inflight: InflightAppend[];
  inflightBytes: number;
  /** The highest commit index that the follower can know from the messages sent so far. */
  sentCommit: Index;
  /**
   * True if an append appears to be lost. The leader then sends an empty append, which the follower rejects if entries
   * are missing.
   */
  emptyAppendDue: boolean;
  /** The pending read from the log store, if any. */
  load: Load | undefined;
  loadSentMs: number;
  /** Set if and only if `mode` is `snapshot`. */
  upload: SnapshotUpload | undefined;
  /**
   * Delays compaction while the follower catches up from the snapshot at index `from`. `newer` counts the snapshots
   * that the leader has taken since then.
   */
  compactionHold: { readonly from: Index; newer: number } | undefined;
  /** The index that a learner must reach to complete its current catch-up round. */
  roundEnd: Index;
  roundStartMs: number;
  /**
   * Time of the last response in this term. It is also set to the current time after an election or a process pause, so
   * that the peer has a full timeout to respond.
   */
  lastContactMs: number;
  /** Time of the last actual response, or -Infinity if there was none. */
  lastResponseMs: number;
  /** The newest read token that the follower acknowledged. */
  token: number;
}

export function createProgress(id: MemberId, epoch: number, next: Index, nowMs: number): Progress {
  return {
    id,
    epoch,
    mode: "probe",
    match: asIndex(0),
    next,
    inflight: [],
    inflightBytes: 0,
    sentCommit: asIndex(0),
    emptyAppendDue: false,
    load: undefined,
    loadSentMs: 0,
    upload: undefined,
    compactionHold: undefined,
    roundEnd: asIndex(next),
    roundStartMs: nowMs,
    lastContactMs: nowMs,
    lastResponseMs: -Infinity,
    token: 0,
  };
}

/** Records a response in the current term. */
export function recordResponse(peer: Progress, nowMs: number): void {
  peer.lastContactMs = nowMs;
  peer.lastResponseMs = nowMs;
}

/** Resets the progress. Responses from earlier epochs are ignored from now on. */
export function beginEpoch(peer: Progress, epoch: number): void {
  invariant(epoch > peer.epoch, "replication epochs increase", { epoch, before: peer.epoch });
  peer.epoch = epoch;
  peer.next = asIndex(peer.match + 1);
  peer.match = asIndex(0);
  enterProbe(peer, peer.next);
}

export function enterProbe(peer: Progress, next: Index): void {
  invariant(next > peer.match, "match < next", { match: peer.match, next });
  peer.mode = "probe";
  peer.next = next;
  peer.sentCommit = asIndex(0);
  peer.emptyAppendDue = false;
  peer.load = undefined;
  peer.upload = undefined;
  clearInflight(peer);
}

export function clearInflight(peer: Progress): void {
  peer.inflight.length = 0;
  peer.inflightBytes = 0;
}

/** Records an ack up to `match`. Returns true if the match index increased. */
export function raiseMatch(peer: Progress, match: Index): boolean {
  const hasAdvanced = match > peer.match;
  if (hasAdvanced) peer.match = match;
  if (peer.mode === "snapshot") return hasAdvanced;
  while (peer.mode === "replicate" && peer.inflight.length > 0 && peer.inflight[0]!.lastIndex <= peer.match) {
    peer.inflightBytes -= peer.inflight.shift()!.bytes;
  }
  if (peer.mode === "replicate") {
    if (peer.next <= peer.match) peer.next = asIndex(peer.match + 1);
  } else if (match >= peer.next - 1) {
    enterReplicate(peer);
  }
  return hasAdvanced;
}

/**
 * Called when an ack shows where the logs match. If a probe is still in flight, its entries count as sent. If that
 * probe was lost, the leader detects the loss after a later heartbeat response.
 */
function enterReplicate(peer: Progress): void {
  const sent = peer.inflight[0]?.lastIndex ?? 0;
  peer.mode = "replicate";
  peer.next = asIndex(Math.max(peer.match, sent) + 1);
  if (sent <= peer.match) clearInflight(peer);
}

export function recordSent(peer: Progress, lastIndex: Index, bytes: number, nowMs: number): void {
  peer.inflight.push({ lastIndex, bytes, sentMs: nowMs });
  peer.inflightBytes += bytes;
  if (peer.mode === "replicate") peer.next = asIndex(lastIndex + 1);
}

export function hasRoom(peer: Progress, options: CoreOptions): boolean {
  return peer.inflight.length < options.maxInflightAppends && peer.inflightBytes < options.maxInflightBytes;
}

/** Returns true if an append has been unacknowledged for at least `timeoutMs`. */
export function isOverdue(peer: Progress, nowMs: number, timeoutMs: number): boolean {
  const oldest = peer.inflight[0];
  return oldest !== undefined && nowMs - oldest.sentMs >= timeoutMs;
}
