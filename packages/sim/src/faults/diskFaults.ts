import { isPending } from "@quorate/raft";
import type { DiskFault } from "./fault.ts";
import type { FaultyHost } from "./faultyCluster.ts";
import type { Injectors } from "./strikes.ts";

export const diskInjectors: Injectors<DiskFault["kind"]> = {
  slowDisk({ cluster, healthyLatencyMs, later }, { node, meanLatencyMs, forMs }) {
    const host = cluster.host(node);
    host.diskProfile.meanLatencyMs = meanLatencyMs;
    later(forMs, () => healDisk(host, healthyLatencyMs));
  },

  hangingDisk({ cluster }, { node, forMs }) {
    cluster.host(node).diskProfile.hangsUntilMs = cluster.world.scheduler.nowMs + forMs;
  },

  diskError({ cluster, later }, { node, forMs }) {
    const host = cluster.host(node);
    if (!host.isUp) return;
    host.diskProfile.failsNext = true;
    later(forMs, () => cluster.start(host));
  },

  rot({ cluster, later }, { node, from, to, forMs }) {
    const host = cluster.host(node);
    const count = host.directory.batchCount;
    const first = Math.floor((count * from) / 1_000);
    cluster.rot(host, first, Math.max(first + 1, Math.floor((count * to) / 1_000)));
    later(forMs, () => cluster.start(host));
  },

  rotSnapshot({ cluster, later }, { node, at, forMs }) {
    const host = cluster.host(node);
    if (host.damage !== "none" || host.isForeign || !hasFallback(host)) return;
    cluster.rotSnapshot(host, at);
    later(forMs, () => cluster.start(host));
  },

  wipe({ cluster, later }, { node, forMs }) {
    const host = cluster.host(node);
    cluster.wipe(host);
    later(forMs, () => cluster.start(host));
  },

  fullDisk({ cluster, later }, { node, forMs }) {
    const host = cluster.host(node);
    host.diskProfile.isFull = true;
    const { observer } = cluster.world.trace;
    observer?.began("fullDisk", node);
    later(forMs / 2, () => cluster.start(host));
    later(forMs, () => {
      host.diskProfile.isFull = false;
      observer?.ended("fullDisk", node);
      cluster.start(host);
    });
  },

  slowReads({ cluster, later }, { node, meanLatencyMs, forMs }) {
    const { diskProfile } = cluster.host(node);
    diskProfile.meanReadMs = meanLatencyMs;
    later(forMs, () => {
      diskProfile.meanReadMs = 0;
    });
  },

  foreignDisk({ cluster, later }, { node, from, forMs }) {
    const host = cluster.host(node);
    const other = cluster.host(from);
    if (host === other || host.directory.isEmpty || other.directory.isEmpty || host.isForeign) return;
    // The directory that `other` has borrowed may be this host's own.
    if (other.isForeign) return;
    cluster.useDirectoryOf(host, other);
    cluster.start(host);
    later(forMs, () => {
      cluster.restoreOwnDirectory(host);
      cluster.start(host);
    });
  },

  olderDisk({ cluster, later }, { node, forMs }) {
    const host = cluster.host(node);
    if (host.damage !== "none" || host.isForeign || host.directory.isEmpty) return;
    const putBack = cluster.prepareRollback(host);
    cluster.crash(host, false);
    cluster.start(host);
    later(forMs, () => {
      if (host.damage !== "none" || host.isForeign || !cluster.isKnownToAll(host)) return;
      putBack();
      cluster.start(host);
    });
  },
};

/** Returns true if the node can recover without its newest snapshot, from an older one or from a complete log. */
function hasFallback({ isUp, member }: FaultyHost): boolean {
  const state = member?.state;
  if (!isUp || member?.installing !== undefined || state === undefined) return false;
  const { newest, incoming } = state.snapshots;
  const { index } = state.log.lastIncluded;
  return newest !== undefined && !isPending(incoming) && (index === 0 || member?.hasOlderSnapshot === true);
}

export function healDisk(host: FaultyHost, latencyMs: number): void {
  host.diskProfile.meanLatencyMs = latencyMs;
  host.diskProfile.hangsUntilMs = 0;
  host.diskProfile.failsNext = false;
  host.diskProfile.isFull = false;
  host.diskProfile.meanReadMs = 0;
}
