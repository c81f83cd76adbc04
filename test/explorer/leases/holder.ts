/**
 * Evaluates the real `HeldLease` at one instant by creating a new one in the required state. Its timers never
 * fire, as in a process that is frozen until it calls `check()`.
 */

import type { Clock } from "@quorate/base";
import type { HeldLease, HeldLeaseParams } from "../../../packages/client/src/lease/lease.ts";
import { name } from "./stores.ts";
import type { Subject } from "./subject.ts";

export interface HolderOptions {
  readonly ttlMs: number;
  /** The length of a tick in real time. */
  readonly tickMs: number;
  /** The rate of the holder's clock relative to real time. */
  readonly rate: number;
}

const session = {
  options: { clusterId: "c" },
  leave: () => {},
  takeFollowers: () => [],
} as unknown as HeldLeaseParams["session"];

export class Holder {
  /** How long a renewal is valid, in ticks, rounded up. */
  readonly allowedTicks: number;
  /** Whether `check()` still passes once a release has been sent. */
  readonly passesAfterRelease: boolean;
  readonly #subject: Subject;
  readonly #options: HolderOptions;
  readonly #allowanceMs: number;
  readonly #renewed: Map<number, number> = new Map();
  readonly #passes: Map<number, boolean> = new Map();

  constructor(subject: Subject, options: HolderOptions) {
    this.#subject = subject;
    this.#options = options;
    this.#allowanceMs = subject.deadline.allowanceMs(options.ttlMs, {});
    this.allowedTicks = Math.ceil(this.#allowanceMs / (options.tickMs * options.rate));
    const { lease, clock } = this.#held(0);
    lease.markReleased();
    this.passesAfterRelease = this.#deadlineMs(lease, clock) !== undefined;
  }

  /** Returns whether `check()` passes at `now` if the last confirmed renewal was sent at `base`. */
  passes(base: number, now: number): boolean {
    const key = base * 256 + now;
    const known = this.#passes.get(key);
    if (known !== undefined) return known;
    const { lease, clock } = this.#held(base);
    clock.ms = this.#localMs(now);
    const passes = this.#deadlineMs(lease, clock) !== undefined;
    this.#passes.set(key, passes);
    return passes;
  }

  /** Returns the new `base` after a response arrives, or -2 if the lease is lost. */
  renewed(base: number, sent: number, now: number): number {
    const key = ((base + 1) * 256 + sent) * 256 + now;
    const known = this.#renewed.get(key);
    if (known !== undefined) return known;
    const { lease, clock } = this.#held(base);
    clock.ms = this.#localMs(now);
    lease.renewed(this.#localMs(sent), named);
    const next = this.#baseOf(lease, clock);
    this.#renewed.set(key, next);
    return next;
  }

  #baseOf(lease: HeldLease, clock: SetClock): number {
    if (lease.isOver) return -2;
    if (!lease.isConfirmed) return -1;
    const deadlineMs = this.#deadlineMs(lease, clock);
    if (deadlineMs === undefined) return -2;
    return Math.round((deadlineMs - this.#allowanceMs) / this.#localMs(1));
  }

  #held(base: number): { lease: HeldLease; clock: SetClock } {
    const clock = setClock(this.#localMs(Math.max(0, base)));
    const params = { names: [name], term: 1, sequence: 1, session, progressMs: undefined, isManual: false };
    const lease = new this.#subject.lease.HeldLease(clock, {
      giveUp: () => {},
      ...params,
      allowanceMs: this.#allowanceMs,
      mode: "exclusive",
      downgrade: () => Promise.reject(new Error("This lease is never downgraded.")),
    });
    if (base >= 0) lease.renewed(clock.ms, named);
    return { lease, clock };
  }

  #deadlineMs(lease: HeldLease, clock: SetClock): number | undefined {
    try {
      return clock.ms + lease.check().remainingMs;
    } catch {
      return undefined; // The lease is lost.
    }
  }

  #localMs(ticks: number): number {
    return ticks * this.#options.tickMs * this.#options.rate;
  }
}

const named = { sequence: 1, term: 1, claimed: true, ending: "none", handover: false } as const;

type SetClock = Clock & { ms: number };

function setClock(ms: number): SetClock {
  const clock: SetClock = {
    ms,
    nowMs: () => clock.ms,
    bootMs: () => clock.ms,
    wallMs: () => clock.ms,
    after: () => () => {},
    defer: () => {},
  };
  return clock;
}
