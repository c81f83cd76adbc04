/**
 * The Raft messages.
 *
 * Every message carries the sender's term, except that a pre-vote carries the proposed term. Responses echo
 * the `epoch` and `token` of their request, so that stale responses can be detected.
 */
import type { Entry, Index, SnapshotHeader, Term } from "./types.ts";

/** Asks whether the receiver would vote for the sender. Changes neither term nor vote (Dissertation §9.6). */
export interface PreVoteRequest {
  readonly kind: "preVoteRequest";
  /** The sender's current term plus one. */
  readonly term: Term;
  readonly lastIndex: Index;
  readonly lastTerm: Term;
}

export interface PreVoteResponse {
  readonly kind: "preVoteResponse";
  /**
   * The proposed term if the pre-vote is granted, and otherwise the voter's current term. After a rejection, the
   * requester adopts this term if it is higher than the requester's own.
   */
  readonly term: Term;
  readonly granted: boolean;
}

export interface VoteRequest {
  readonly kind: "voteRequest";
  readonly term: Term;
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  /** True during a leadership transfer. The receiver may then vote even if it has a live leader. */
  readonly transfer: boolean;
}

export interface VoteResponse {
  readonly kind: "voteResponse";
  readonly term: Term;
  readonly granted: boolean;
}

export interface AppendRequest {
  readonly kind: "appendRequest";
  readonly term: Term;
  /** The replication epoch. Increases whenever the leader resets its progress for this peer (raft-rs#571). */
  readonly epoch: number;
  readonly prevIndex: Index;
  readonly prevTerm: Term;
  readonly commitIndex: Index;
  readonly entries: readonly Entry[];
}

export interface AppendResponse {
  readonly kind: "appendResponse";
  readonly term: Term;
  readonly epoch: number;
  readonly result: AppendResult;
}

export type AppendResult =
  /** The follower's log is durable and matches the leader's up to `matchIndex`, as verified in this epoch. */
  | { readonly kind: "matched"; readonly matchIndex: Index }
  /**
   * The entry at `rejectedIndex` (the request's `prevIndex`) is missing or has another term. The logs may match at
   * `hintIndex`. The follower's entry at that index has the term `hintTerm`.
   */
  | {
      readonly kind: "rejected";
      readonly rejectedIndex: Index;
      readonly hintIndex: Index;
      readonly hintTerm: Term;
    };

export interface Heartbeat {
  readonly kind: "heartbeat";
  readonly term: Term;
  readonly epoch: number;
  /** The leader's commit index or the receiver's match index, whichever is lower. */
  readonly commitIndex: Index;
  /**
   * Identifies the leader's newest batch of linearizable reads. The reads are confirmed when a quorum echoes the token.
   * Tokens increase and are never reused within a term.
   */
  readonly token: number;
}

export interface HeartbeatResponse {
  readonly kind: "heartbeatResponse";
  readonly term: Term;
  readonly epoch: number;
  readonly token: number;
}

/**
 * Tells the target of a leadership transfer to start an election immediately. The target does so only if it has the
 * leader's last entry.
 */
export interface TimeoutNow {
  readonly kind: "timeoutNow";
  readonly term: Term;
  readonly lastIndex: Index;
  readonly lastTerm: Term;
}

/**
 * Part of a snapshot, for a follower whose next entry was compacted. Every chunk includes the header, so a
 * transfer survives a restart of the follower. A chunk without data only asks how many bytes the follower has received.
 */
export interface SnapshotChunk {
  readonly kind: "snapshotChunk";
  readonly term: Term;
  readonly epoch: number;
  readonly header: SnapshotHeader;
  /** Byte offset of `data` in the snapshot. */
  readonly offset: number;
  readonly data: Uint8Array;
}

/**
 * Reports how much of a snapshot the follower has received. The received bytes may not be durable yet. The follower
 * confirms the installation separately, with an `appendResponse`.
 */
export interface SnapshotResponse {
  readonly kind: "snapshotResponse";
  readonly term: Term;
  readonly epoch: number;
  /** The snapshot's last included index. */
  readonly index: Index;
  /** The `offset` of the chunk that caused this response. */
  readonly requestOffset: number;
  /** The offset of the next chunk that the follower needs. */
  readonly offset: number;
}

/** A follower's request for a read index. `requestId` is unique per sender, even across restarts. */
export interface ReadIndexRequest {
  readonly kind: "readIndexRequest";
  readonly term: Term;
  readonly requestId: ReadRequestId;
}

export interface ReadIndexResponse {
  readonly kind: "readIndexResponse";
  readonly term: Term;
  readonly requestId: ReadRequestId;
  /** The read index, or -1 if the responding node could not confirm that it is the leader. */
  readonly readIndex: number;
}

export interface ReadRequestId {
  readonly bootCount: number;
  readonly counter: number;
}

/** A message between two cores. Unstable, like `createCore`. */
export type Message =
  | PreVoteRequest
  | PreVoteResponse
  | VoteRequest
  | VoteResponse
  | AppendRequest
  | AppendResponse
  | Heartbeat
  | HeartbeatResponse
  | TimeoutNow
  | SnapshotChunk
  | SnapshotResponse
  | ReadIndexRequest
  | ReadIndexResponse;
