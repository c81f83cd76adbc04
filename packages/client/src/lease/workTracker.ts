/**
 * Tracks the work that runs under the leases of one client. A closing client must not pass a lease on while its work
 * runs, because the next holder's work would overlap with that work.
 */

import { type Clock, Wakeup, withTimeout } from "@quorate/base";
import type { OverdueWork } from "@quorate/client-base";
import { settleTimeoutMs } from "@quorate/client-base/internal";
import { EnclosingWork, enclosingWorks } from "../enclosingWork.ts";
import type { HeldLease } from "./lease.ts";

export class WorkTracker {
  readonly #idle: Wakeup = new Wakeup();
  readonly #clock: Clock;
  /**
   * Maps the lease of each running work function to the time when the lease was lost. The time is undefined if no loss
   * has been detected.
   */
  readonly #running: Map<HeldLease, number | undefined> = new Map();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Starts tracking work. Call the returned function when the work has settled. */
  track(lease: HeldLease): () => void {
    this.#running.set(lease, undefined);
    // Use `onEnd`, because a listener on `signal` would make every release create an error and dispatch an event.
    lease.onEnd(() => {
      if (this.#running.has(lease)) this.#running.set(lease, this.#clock.bootMs());
    });
    return () => {
      this.#running.delete(lease);
      if (this.#running.size === 0) this.#idle.wake();
    };
  }

  enclose(lease: HeldLease, isCall: boolean): EnclosingWork {
    return new EnclosingWork(this, lease, isCall);
  }

  enclosing(): readonly EnclosingWork[] {
    return enclosingWorks().filter(({ client }) => client === this);
  }

  /** True if running work has started the current code. */
  isInside(): boolean {
    return this.enclosing().some(({ isRunning }) => isRunning);
  }

  /**
   * Aborts the signals of all running work without releasing its leases, and waits briefly for the work. Returns
   * undefined if there is nothing to wait for.
   */
  stop(): Promise<unknown> | undefined {
    const held = [...this.#running.keys()].map(({ current }) => current).filter(({ isOver }) => !isOver);
    for (const lease of held) lease.ended("released");
    return held.length === 0 ? undefined : withTimeout(this.#clock, settleTimeoutMs, this.#idle.wait());
  }

  /** Lets the sessions of running work expire, because closing them would start the next holder at once. */
  giveUpSessions(): void {
    for (const lease of [...this.#running.keys()].map(({ current }) => current)) {
      const { session } = lease.params;
      const isKept = !lease.isOver || lease.loss?.reason === "closed";
      if (isKept && !session.hasEnded && !session.hasInfiniteTtl) session.giveUp();
    }
  }

  /**
   * Work that is still running after its lease was lost. Another holder may be doing the same work (kubernetes#82960).
   * A lease counts as lost once it is past its deadline, even if its signal has not aborted yet. A released lease does
   * not count as lost.
   */
  get overdue(): readonly OverdueWork[] {
    const nowMs = this.#clock.bootMs();
    return [...this.#running]
      .filter(([lease]) => lease.remainingMs() === 0 && lease.status !== "released")
      .map(([{ name, term }, lostMs]) => ({ name, term, overdueMs: nowMs - (lostMs ?? nowMs) }));
  }
}
