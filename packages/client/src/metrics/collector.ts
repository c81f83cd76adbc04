/** Collects the metrics of one client. */

import { type Clock, Wakeup, withTimeout } from "@quorate/base";
import type { Lease } from "../api/lease.ts";
import type { ClusterMetrics, OverdueWork } from "../api/metrics.ts";
import { LeaseCounts } from "../lease/counts.ts";
import type { HeldLease } from "../lease/lease.ts";
import type { Retrier } from "../rpc/retry.ts";
import type { Router } from "../rpc/router.ts";
import type { SessionWriter } from "../session/sessionWriter.ts";
import { RecipeMeters } from "../supervision/meters.ts";

export interface MetricsSources {
  readonly retrier: Retrier;
  readonly router: Router;
  /** Undefined if the client was created with `session: false`. */
  readonly sessions: SessionWriter | undefined;
}

export class MetricsCollector {
  readonly leases: LeaseCounts;
  readonly workTracker: WorkTracker;
  readonly meters: RecipeMeters = new RecipeMeters();
  readonly #parts: MetricsSources;

  constructor(parts: MetricsSources) {
    const { clock } = parts.router;
    this.#parts = parts;
    this.leases = new LeaseCounts(() => clock.bootMs());
    this.workTracker = new WorkTracker(() => clock.bootMs());
  }

  metrics(): Omit<ClusterMetrics, "blockedRecipes"> {
    const { retrier, router, sessions } = this.#parts;
    const { held, acquired, jeopardies, ended } = this.leases;
    return {
      requests: retrier.counts.read(),
      failures: retrier.counts.failures,
      connections: router.connections,
      leaderEndpoint: router.leaderEndpoint ?? null,
      sessions: sessions?.metrics() ?? { open: [], opened: 0, expired: 0 },
      leases: { held, acquired, jeopardies, ended },
      overdueWork: this.workTracker.overdue,
      recipes: this.meters.read(),
    };
  }
}

/** How long a closing client waits for work after the signal of its lease has aborted. */
const settleTimeoutMs = 500;

export class WorkTracker {
  readonly #idle: Wakeup = new Wakeup();
  readonly #nowMs: () => number;
  /**
   * Maps the lease of each running work function to the time when the lease was lost. The time is undefined if no loss
   * has been detected.
   */
  readonly #running: Map<Lease, number | undefined> = new Map();

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** Starts tracking work. Call the returned function when the work has settled. */
  track(lease: Lease): () => void {
    this.#running.set(lease, undefined);
    // Use `onEnd`, because a listener on `signal` would make every release create an error and dispatch an event.
    (lease as HeldLease).onEnd(() => {
      if (this.#running.has(lease)) this.#running.set(lease, this.#nowMs());
    });
    return () => {
      this.#running.delete(lease);
      if (this.#running.size === 0) this.#idle.wake();
    };
  }

  withSignal(lease: Lease, signal: AbortSignal): Lease {
    (lease as HeldLease).stopSignal = signal;
    return lease;
  }

  abandon(lease: Lease): void {
    (lease as HeldLease).abandon();
  }

  /**
   * Aborts the signals of all running work without releasing its leases, and waits briefly for the work. Returns
   * undefined if there is nothing to wait for.
   */
  stop(clock: Clock): Promise<unknown> | undefined {
    const held = [...this.#running.keys()].map(currentOf).filter(({ isOver }) => !isOver);
    for (const lease of held) lease.ended("released");
    return held.length === 0 ? undefined : withTimeout(clock, settleTimeoutMs, this.#idle.wait());
  }

  /** Lets the sessions of running work expire, because closing them would start the next holder at once. */
  giveUpSessions(): void {
    for (const lease of [...this.#running.keys()].map(currentOf)) {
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
    const nowMs = this.#nowMs();
    return [...this.#running]
      .filter(([lease]) => lease.remainingMs() === 0 && lease.status !== "released")
      .map(([{ name, term }, lostMs]) => ({ name, term, overdueMs: nowMs - (lostMs ?? nowMs) }));
  }
}

function currentOf(lease: Lease): HeldLease {
  return (lease.downgraded ?? lease) as HeldLease;
}
