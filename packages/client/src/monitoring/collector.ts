/** Collects the metrics of one client. */

import type { ClusterMetrics } from "@quorate/client-base";
import type { RecipePorts } from "@quorate/recipes/internal";
import type { LeaseCounts } from "../lease/counts.ts";
import type { WorkTracker } from "../lease/workTracker.ts";
import type { Retrier } from "../rpc/retry.ts";
import type { Router } from "../rpc/router.ts";
import type { SessionWriter } from "../session/sessionWriter.ts";

export interface MetricsSources {
  readonly retrier: Retrier;
  readonly router: Router;
  /** Undefined if the client was created with `session: false`. */
  readonly sessions: SessionWriter | undefined;
  readonly workTracker: WorkTracker;
  readonly counts: LeaseCounts;
}

export function collectMetrics(
  { retrier, router, sessions, workTracker, counts }: MetricsSources,
  { meters, supervisor }: RecipePorts,
  maxLeases: number,
): ClusterMetrics {
  return {
    requests: retrier.counts.read(),
    failures: retrier.counts.failures,
    connections: router.connections,
    leaderEndpoint: router.leaderEndpoint ?? null,
    sessions: sessions?.metrics() ?? { open: [], opened: 0, expired: 0 },
    leases: counts.read(maxLeases),
    overdueWork: workTracker.overdue,
    recipes: meters.read(),
    blockedRecipes: supervisor.problems(),
  };
}
