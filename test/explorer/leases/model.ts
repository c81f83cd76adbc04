import { Holder } from "./holder.ts";
import { Stores } from "./stores.ts";
import type { Subject } from "./subject.ts";
import { TimerModel } from "./timerModel.ts";
import { Trackers } from "./trackers.ts";
import type { Budget } from "./world.ts";

/** Each value disables one rule of `acquire.ts`, which is asynchronous and therefore modelled by hand. */
export type BrokenRule =
  /** A grant inherits its deadline from a renewal that was confirmed after the acquire was sent. */
  | "inherits from a later renewal"
  /** A waiter uses its grant before its claim is applied. */
  | "used before it is claimed";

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
  readonly trackers: Trackers;
  /** How long the previous leader led, according to every leader. */
  readonly previousTermMs: number;
  /** Whether the product lets a new leader count idle time before it has applied all earlier entries. */
  readonly countsUnconfirmed: boolean;
  breaks(rule: BrokenRule): boolean;
}

/** With a TTL of one second, a progress record is due after two ticks and expiry after five. */
export const tickMs = 200;
/**
 * The slowest clock rate that `clockDrift` allows. It is the worst case, because a slow holder uses its lease
 * longest.
 */
const slowest = 0.98;

export function createModel(subject: Subject, bound: LeaseBound, broken?: BrokenRule): Model {
  const { ttlsMs } = bound;
  const stores = new Stores(subject, ttlsMs);
  const trackers = new Trackers(subject, stores, tickMs);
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
    trackers,
    previousTermMs: bound.hasShortTerms ? 0 : Infinity,
    countsUnconfirmed: trackers.begin(trackers.create(1, 0), 0, "failed", 0).result,
    breaks: (rule) => rule === broken,
  };
}

export class LeaseViolation extends Error {}
