import { Holder } from "./holder.ts";
import { Stores } from "./stores.ts";
import type { Subject } from "./subject.ts";
import { TimerModel } from "./timerModel.ts";
import type { Budget, Deadlines } from "./world.ts";

/** Each value disables one safety rule of the model. */
export type BrokenRule =
  /** A keep-alive is confirmed while an expiry of its session is in flight. */
  | "confirmed while it expires"
  /** A session with an idle time checkpoint is renewed without a log entry. */
  | "renewed outside the log"
  /** A logged renewal is answered before it is applied. */
  | "answered when appended"
  /** An expiry is proposed despite a pending keep-alive, and a session that survives it is no longer tracked. */
  | "expired despite a pending keep-alive"
  /** A keep-alive is confirmed without a quorum check. */
  | "no quorum check"
  /** A new leader starts counting at its election, before it has applied all earlier entries. */
  | "counted from the election"
  /** A waiter uses its grant before its claim is applied. */
  | "inherits from a later renewal"
  | "used before it is claimed"
  /** `check()` still passes after a release is sent. */
  | "used after its release";

export interface LeaseBound {
  readonly name: string;
  /**
   * - `held`: the first client holds the lease, and the second waits for it.
   * - `granted`: like `held`, but the first client does not know yet.
   * - `requeued`: like `held`, but another acquire of the first client is first in the queue.
   */
  readonly from: "free" | "held" | "granted" | "requeued";
  readonly ticks: number;
  /** The session TTL of each client. */
  readonly ttlsMs: readonly [number, number];
  readonly budget: Budget;
  /** The second client claims and renews in one step. Other bounds cover the intermediate states. */
  readonly isSecondPrompt: boolean;
  /** Every leader follows a short term, so it records idle time and timer progress early. */
  readonly hasShortTerms?: true;
  /** Coverage points that the exploration must reach to be meaningful. */
  readonly probes: readonly string[];
  readonly maxStates: number;
}

export interface Model {
  readonly subject: Subject;
  readonly bound: LeaseBound;
  readonly tickMs: number;
  readonly ttlsMs: readonly [number, number];
  readonly stores: Stores;
  readonly timers: TimerModel;
  readonly holders: readonly [Holder, Holder];
  readonly probes: Set<string>;
  /** Memoized deadlines of each client, by `leaderText`. */
  readonly deadlines: Map<string, readonly Deadlines[]>;
  breaks(rule: BrokenRule): boolean;
}

/** With a TTL of one second, a checkpoint is due after two ticks and expiry after five. */
export const tickMs = 200;
/**
 * The slowest clock rate that `clockDrift` allows. It is the worst case, because a slow holder uses its lease
 * longest.
 */
const slowest = 0.98;

export function createModel(subject: Subject, bound: LeaseBound, broken?: BrokenRule): Model {
  const { ttlsMs } = bound;
  const stores = new Stores(subject, ttlsMs);
  return {
    subject,
    bound,
    tickMs,
    ttlsMs,
    stores,
    timers: new TimerModel(subject, stores, {
      tickMs,
      claimWindowMs: tickMs,
      recordsProgress: bound.hasShortTerms === true,
    }),
    holders: [
      new Holder(subject, { ttlMs: ttlsMs[0], tickMs, rate: slowest }),
      new Holder(subject, { ttlMs: ttlsMs[1], tickMs, rate: slowest }),
    ],
    probes: new Set(),
    deadlines: new Map(),
    breaks: (rule) => rule === broken,
  };
}

export class LeaseViolation extends Error {}
