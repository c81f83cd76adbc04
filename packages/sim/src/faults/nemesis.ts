/** Injects faults and reverts them when they expire. The faults come from a schedule or from `generateFault`. */

import type { SimulatedCluster } from "../cluster/cluster.ts";
import type { SimulatedHost } from "../cluster/host.ts";
import { clientsHost } from "../network/network.ts";
import type { Fault, FaultKind, ScheduledFault } from "./fault.ts";
import { describeFault } from "./fault.ts";
import type { FaultContext, Injectors } from "./inject.ts";
import {
  clockInjectors,
  deploymentInjectors,
  diskInjectors,
  healDisk,
  memberInjectors,
  networkInjectors,
  processInjectors,
  transferInjectors,
} from "./inject.ts";

const injectors: Injectors<FaultKind> = {
  ...networkInjectors,
  ...processInjectors,
  ...diskInjectors,
  ...clockInjectors,
  ...transferInjectors,
  ...memberInjectors,
  ...deploymentInjectors,
};

/** Clock drift up to this fraction is normal, so healing a host does not remove such drift. */
const ordinaryDrift = 0.05;

/** The time that a process may take to exit after a failed write. */
const stopWithinMs = 1_000;

export class Nemesis {
  /** The injected faults in order, for replay. */
  readonly injected: ScheduledFault[] = [];
  isOver = false;
  private readonly context: FaultContext;

  constructor(cluster: SimulatedCluster, healthyLatencyMs: number) {
    const later = (delayMs: number, run: () => void): void => {
      cluster.world.scheduler.schedule(delayMs, undefined, () => {
        if (!this.isOver) run();
      });
    };
    this.context = { cluster, healthyLatencyMs, later };
  }

  inject(fault: Fault): void {
    if (this.isOver || this.context.cluster.isLost) return;
    const { checks, world } = this.context.cluster;
    this.injected.push({ atMs: world.scheduler.nowMs, fault });
    world.trace.note("##", describeFault(fault));
    checks.history.probe(`fault ${fault.kind}`);
    const inject = injectors[fault.kind] as (context: FaultContext, fault: Fault) => void;
    inject(this.context, fault);
  }

  /** Stops injecting faults, heals all paths and disks, and resumes or restarts all nodes. */
  end(): void {
    const { cluster } = this.context;
    cluster.world.paths.healAll();
    this.freeze(cluster.hosts);
  }

  /**
   * Stops injecting faults, and stops reverting them when they expire. Heals `hosts`, the paths between them and their
   * paths to clients. All other nodes and paths keep their current faults.
   */
  freeze(hosts: readonly SimulatedHost[]): void {
    this.isOver = true;
    const { cluster } = this.context;
    const { history } = cluster.checks;
    history.onPhase = undefined;
    history.onSnapshot = undefined;
    const { paths, scheduler } = cluster.world;
    const healthy = new Set<string>(hosts.map(({ name }) => name));
    cluster.world.network.unresolved.clear();
    cluster.grow();
    paths.healAmong(new Set([...healthy, clientsHost]));
    for (const host of cluster.hosts) {
      host.directory.onWrite = undefined;
      host.diskProfile.failsNext = false;
      host.process?.cancelCrash();
      host.crashOnNextStart = undefined;
      if (healthy.has(host.name)) this.healHost(host);
      else if (host.diskProfile.hangsUntilMs > scheduler.nowMs)
        host.diskProfile.hangsUntilMs = Number.POSITIVE_INFINITY;
    }
  }

  private healHost(host: SimulatedHost): void {
    const { cluster, healthyLatencyMs } = this.context;
    // If a write hangs forever, the only way to end it is to kill the process.
    if (host.diskProfile.hangsUntilMs === Number.POSITIVE_INFINITY) cluster.crash(host, false);
    healDisk(host, healthyLatencyMs);
    cluster.restoreOwnDirectory(host);
    if (Math.abs(host.clockRate - 1) > ordinaryDrift) host.clockRate = 1;
    host.process?.clock.setRate(host.clockRate);
    host.process?.starve(0);
    for (const kind of ["noClients", "starved", "fullDisk"] as const) {
      cluster.world.trace.observer?.ended(kind, host.name);
    }
    const owesStop = host.isUp && host.diskProfile.hasFailed;
    cluster.resume(host, true);
    cluster.start(host);
    // Schedule another start, because the node may still stop when it notices the earlier write failure.
    if (owesStop) cluster.world.scheduler.schedule(stopWithinMs, undefined, () => cluster.start(host));
  }
}
