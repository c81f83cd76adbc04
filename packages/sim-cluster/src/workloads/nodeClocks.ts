import type { SimulatedCluster } from "../cluster/cluster.ts";

/** The last true times at which the clock of a node jumped, or drifted more than leases allow. */
export class NodeClocks {
  /** Only a leader measures a lease or a delivery, so no other clock of a node can shorten one. */
  fastLeaderMs: number = -Infinity;
  /** Delays and outages are measured with wall clocks, which also drift while a node follows. */
  anyDriftMs: number = -Infinity;
  #eventMs = 0;

  afterEvent({ hosts, world }: SimulatedCluster): void {
    const { nowMs } = world.scheduler;
    for (const { member, process } of hosts) {
      if (!process?.isAlive) continue;
      const isFast = process.clock.wasFastSince(this.#eventMs);
      if (isFast && member?.state?.role === "leader") this.fastLeaderMs = nowMs;
      if (isFast || process.clock.wasSlowSince(this.#eventMs)) this.anyDriftMs = nowMs;
    }
    this.#eventMs = nowMs;
  }
}
