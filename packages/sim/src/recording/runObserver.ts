/**
 * Receives the events of a run through the trace. An observer must not modify its arguments, consume
 * randomness or write to the trace, so that recording does not change the trace hash.
 */
import type { Event, PeerMessage, RaftState } from "@quorate/raft";
import type { IntervalKind, OperationKind, Outcome } from "../page/browser/recording.ts";

export interface RunObserver {
  /** The core of `node` took a step, or was started (no event). */
  stepped(node: string, state: RaftState, event?: Event): void;
  /** `from` and `to` are node ids or member ids. */
  sent(from: string, to: string, message: PeerMessage): void;
  /** For a path, `other` is the destination. Paths to and from clients are not recorded. */
  began(kind: IntervalKind, node: string, other?: string): void;
  ended(kind: IntervalKind, node: string, other?: string): void;
  /** Records the start of an operation. Call the returned function once with the outcome. */
  operated(client: string, kind: OperationKind, detail: string): (outcome: Outcome) => void;
}
