/** Collects the metrics of one client. */

import type { ClusterMetrics } from "../api/metrics.ts";
import { LeaseCounts } from "../lease/counts.ts";
import type { WorkTracker } from "../lease/workTracker.ts";
import type { Retrier } from "../rpc/retry.ts";
import type { Router } from "../rpc/router.ts";
import type { SessionWriter } from "../session/sessionWriter.ts";
import { RecipeMeters } from "../supervision/meters.ts";

export interface MetricsSources {
  readonly retrier: Retrier;
  readonly router: Router;
  /** Undefined if the client was created with `session: false`. */
  readonly sessions: SessionWriter | undefined;
  readonly workTracker: WorkTracker;
}

export class MetricsCollector {
  readonly leases: LeaseCounts;
  readonly meters: RecipeMeters;
  readonly #parts: MetricsSources;

  constructor(parts: MetricsSources) {
    const { clock } = parts.router;
    this.#parts = parts;
    this.meters = new RecipeMeters(clock);
    this.leases = new LeaseCounts(() => clock.bootMs());
  }

  metrics(blockedRecipes: ClusterMetrics["blockedRecipes"], maxLeases: number = Infinity): ClusterMetrics {
    const { retrier, router, sessions, workTracker } = this.#parts;
    const { acquired, jeopardies, ended } = this.leases;
    return {
      requests: retrier.counts.read(),
      failures: retrier.counts.failures,
      connections: router.connections,
      leaderEndpoint: router.leaderEndpoint ?? null,
      sessions: sessions?.metrics() ?? { open: [], opened: 0, expired: 0 },
      leases: { held: this.leases.held(maxLeases), acquired, jeopardies, ended },
      overdueWork: workTracker.overdue,
      recipes: this.meters.read(),
      blockedRecipes,
    };
  }
}
