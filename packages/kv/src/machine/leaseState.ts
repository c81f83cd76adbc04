/** Lease records are immutable, so views of the state can share them. */
import type {
  ByteString,
  Candidacy,
  Format,
  LeaseEnding,
  PastGrant,
  TimerProgress,
} from "@quorate/client/protocol";

/** One acquire request of a session. It either waits for all of its names or holds all of them. */
export interface Acquisition {
  readonly session: number;
  /** The sequence number of the acquire command, which identifies it within the session. */
  readonly sequence: number;
  readonly names: readonly ByteString[];
  readonly priority: number;
  readonly candidate: Candidacy;
  /** The log index of the acquire command. It is unique and gives the arrival order. */
  readonly ticket: number;
  readonly holder: ByteString;
  readonly data: Uint8Array;
  readonly format: Format;
  readonly lockDelayMs: number;
  /** The fencing token for all names: the store revision of the grant. 0 while waiting. */
  readonly term: number;
  /** A grant to a waiter takes effect only after the waiter has claimed it. */
  readonly claimed: boolean;
  readonly ending: LeaseEnding;
  /** After a delayed break, the time until the grant is revoked. Otherwise undefined. */
  readonly breakAfterMs: number | undefined;
  /** Whether a handover was requested. */
  readonly handover: boolean;
}

export type Rank = Pick<Acquisition, "priority" | "candidate">;

export interface LeaseState {
  readonly name: ByteString;
  /** The term of the last grant, or 0. It is a revision, so it never decreases. */
  readonly term: number;
  /** The number of grants so far. */
  readonly transitions: number;
  /** The log index of the last change. */
  readonly changed: number;
  readonly grant: Acquisition | undefined;
  /** The waiters, in the order in which they will be granted. */
  readonly queue: readonly Acquisition[];
  /** The lock delay after an unclean end. The lease cannot be granted until this is reset to 0. */
  readonly delayMs: number;
  /** The last recorded timer progress. Each kind of timer runs at most once per term, so the two identify the timer. */
  readonly timer?: Omit<TimerProgress, "name">;
  /** The most recent ended grants, oldest first. */
  readonly past: readonly PastGrant[];
}

/** The order of all queues: by rank, then by arrival. */
export function comesBefore(a: Acquisition, b: Acquisition): boolean {
  return outranks(a, b) || (a.ticket < b.ticket && !outranks(b, a));
}

/** Compares by preference, then by priority. */
export function outranks(a: Rank, b: Rank): boolean {
  const [preferred, other] = [a.candidate.preference, b.candidate.preference];
  return preferred === other ? a.priority > b.priority : preferred > other;
}

export function isSame(a: Acquisition | undefined, b: Acquisition): boolean {
  return a?.ticket === b.ticket;
}
