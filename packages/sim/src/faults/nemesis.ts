/** Injects faults and reverts them when they expire. The faults come from a schedule or from `generateFault`. */
import { clientsHost } from "../network/network.ts";
import { clockStrikes } from "./clockFaults.ts";
import { describeFault } from "./describeFault.ts";
import { calmDisk, diskStrikes } from "./diskFaults.ts";
import type { Fault, FaultKind, ScheduledFault } from "./fault.ts";
import type { FaultyCluster, FaultyHost } from "./faultyCluster.ts";
import { memberStrikes } from "./memberFaults.ts";
import { networkStrikes } from "./networkFaults.ts";
import { processStrikes } from "./processFaults.ts";
import type { Site, Strikes } from "./strikes.ts";
import { transferStrikes } from "./transferFaults.ts";

const strikes: Strikes<FaultKind> = {
  ...networkStrikes,
  ...processStrikes,
  ...diskStrikes,
  ...clockStrikes,
  ...transferStrikes,
  ...memberStrikes,
};

/** Clock drift up to this fraction is normal, so healing does not reset it. */
const ordinaryDrift = 0.05;

/** The time that a process may take to exit after a failed write. */
const stopWithinMs = 1_000;

export class Nemesis {
  /** The injected faults in order, for replay. */
  readonly struck: ScheduledFault[] = [];
  isOver = false;
  private readonly site: Site;

  constructor(cluster: FaultyCluster, calmLatencyMs: number) {
    const later = (delayMs: number, run: () => void): void => {
      cluster.world.timeline.schedule(delayMs, undefined, () => {
        if (!this.isOver) run();
      });
    };
    this.site = { cluster, calmLatencyMs, later };
  }

  strike(fault: Fault): void {
    if (this.isOver) return;
    const { checks, world } = this.site.cluster;
    this.struck.push({ atMs: world.timeline.nowMs, fault });
    world.trace.note("##", describeFault(fault));
    checks.history.mark(`fault ${fault.kind}`);
    const strike = strikes[fault.kind] as (site: Site, fault: Fault) => void;
    strike(this.site, fault);
  }

  /** Stops injecting faults, heals all paths and disks, and resumes or restarts all nodes. */
  end(): void {
    const { cluster } = this.site;
    cluster.world.paths.healAll();
    this.freeze(cluster.hosts);
  }

  /**
   * Stops injecting and reverting faults. Heals `hosts`, the paths between them and their paths to clients.
   * All other nodes and paths keep their current faults.
   */
  freeze(hosts: readonly FaultyHost[]): void {
    this.isOver = true;
    const { cluster } = this.site;
    const { history } = cluster.checks;
    history.onPhase = undefined;
    history.onSnapshot = undefined;
    const { paths, timeline } = cluster.world;
    const well = new Set<string>(hosts.map(({ name }) => name));
    paths.healAmong(new Set([...well, clientsHost]));
    for (const host of cluster.hosts) {
      host.directory.onWrite = undefined;
      host.temper.failsNext = false;
      host.process?.spare();
      host.doomOfNextStart = undefined;
      if (well.has(host.name)) this.makeWell(host);
      else if (host.temper.hangsUntilMs > timeline.nowMs) host.temper.hangsUntilMs = Number.POSITIVE_INFINITY;
    }
  }

  private makeWell(host: FaultyHost): void {
    const { cluster, calmLatencyMs } = this.site;
    // Only killing the process ends a write that hangs forever.
    if (host.temper.hangsUntilMs === Number.POSITIVE_INFINITY) cluster.crash(host, false);
    calmDisk(host, calmLatencyMs);
    cluster.giveBack(host);
    if (Math.abs(host.clockRate - 1) > ordinaryDrift) host.clockRate = 1;
    host.process?.clock.setRate(host.clockRate);
    host.process?.starve(0);
    for (const kind of ["noClients", "starved", "fullDisk"] as const) {
      cluster.world.trace.observer?.ended(kind, host.name);
    }
    const owesStop = host.isUp && host.temper.hasFailed;
    cluster.resume(host, true);
    cluster.start(host);
    // The node may notice an earlier write failure only now, and stop again.
    if (owesStop) cluster.world.timeline.schedule(stopWithinMs, undefined, () => cluster.start(host));
  }
}
