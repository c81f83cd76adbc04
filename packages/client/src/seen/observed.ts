/** Collects the metrics of one client. */
import type { Retrier } from "../caller.ts";
import type { Router } from "../router.ts";
import type { SessionWriter } from "../session.ts";
import type { ClusterMetrics } from "./clusterMetrics.ts";
import { LeaseCounts } from "./leaseCounts.ts";
import { WorkTracker } from "./workRegister.ts";

export interface MetricsSources {
  readonly retrier: Retrier;
  readonly router: Router;
  /** Undefined with `session: false`. */
  readonly sessions: SessionWriter | undefined;
}

export class MetricsCollector {
  readonly leases: LeaseCounts;
  readonly workTracker: WorkTracker;
  readonly #parts: MetricsSources;

  constructor(parts: MetricsSources) {
    const { clock } = parts.router;
    this.#parts = parts;
    this.leases = new LeaseCounts(() => clock.bootMs());
    this.workTracker = new WorkTracker(() => clock.bootMs());
  }

  metrics(): ClusterMetrics {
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
    };
  }
}
