/** Injects faults and reverts them when they expire. They come from a script, a schedule or `generateFault`. */

import type { Cancel } from "@quorate/base";
import type { SimulatedCluster } from "../cluster/cluster.ts";
import { restoreOwnDirectory } from "../cluster/damage.ts";
import type { SimulatedHost } from "../cluster/host.ts";
import { healthyDisk, setHanging } from "../environment/disk/stores.ts";
import type { DeterministicRandom } from "../environment/random.ts";
import { describeFault, faultLabel } from "./describe.ts";
import type { Fault, FaultKind, ScheduledFault } from "./fault.ts";
import { generateFault } from "./generate.ts";
import {
  clockInjectors,
  deploymentInjectors,
  diskInjectors,
  type FaultContext,
  type Injectors,
  memberInjectors,
  networkInjectors,
  processInjectors,
  transferInjectors,
} from "./inject.ts";
import { hasNoPath } from "./partitions.ts";
import type { Profile } from "./profile.ts";

/** The injectors by what they affect. */
export const faultGroups: Readonly<Record<string, Partial<Injectors<FaultKind>>>> = {
  network: networkInjectors,
  process: processInjectors,
  disk: diskInjectors,
  clock: clockInjectors,
  leadership: transferInjectors,
  membership: { ...memberInjectors, ...deploymentInjectors },
};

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

/** See `FaultContext.hold`. */
interface Hold {
  readonly fault: Fault;
  readonly key: string;
  readonly set: (isFaulty: boolean) => void;
}

export class Nemesis {
  /** The injected faults in order, for replay. */
  readonly injected: ScheduledFault[] = [];
  isOver = false;
  readonly #cluster: SimulatedCluster;
  readonly #profile: Profile;
  readonly #random: DeterministicRandom;
  readonly #unhealed = new Set<Fault>();
  readonly #holds = new Set<Hold>();

  constructor(cluster: SimulatedCluster, profile: Profile) {
    this.#cluster = cluster;
    this.#profile = profile;
    this.#random = cluster.world.random("faults");
  }

  /** Injects the profile's faults at random times, until the returned function is called or the cluster is lost. */
  generate(): Cancel {
    const cluster = this.#cluster;
    const profile = this.#profile;
    const random = this.#random;
    let isCancelled = Object.keys(profile.faults).length === 0;
    const next = (): void => {
      cluster.world.scheduler.script(0, random.exponential(profile.meanFaultGapMs), () => {
        if (isCancelled || this.isOver || cluster.isLost) return;
        const fault = generateFault(cluster, profile, random);
        if (fault !== undefined) this.inject(fault);
        next();
      });
    };
    next();
    return () => {
      isCancelled = true;
    };
  }

  inject(fault: Fault): void {
    if (this.isOver || hasNoPath(fault)) return;
    const cluster = this.#cluster;
    const profile = this.#profile;
    const { checks, world } = cluster;
    this.injected.push({ atMs: world.scheduler.nowMs, fault });
    this.#unhealed.add(fault);
    world.trace.fault(faultLabel(fault), describeFault(fault, cluster.hosts));
    checks.history.probe(`fault ${fault.kind}`);
    const isActive = (): boolean => !this.isOver && this.#unhealed.has(fault);
    const later = (delayMs: number, run: () => void): void => {
      if (Number.isFinite(delayMs)) world.scheduler.schedule(delayMs, undefined, () => isActive() && run());
    };
    const hold: FaultContext["hold"] = (key, forMs, set) => {
      const held = { fault, key, set };
      this.#holds.add(held);
      set(true);
      later(forMs, () => this.#release(held));
    };
    const inject = injectors[fault.kind] as (context: FaultContext, fault: Fault) => void;
    inject({ cluster, healthyLatencyMs: profile.meanDiskLatencyMs, isActive, later, hold }, fault);
  }

  /** Ends the faults for which `isChosen` returns true. */
  heal(isChosen: (fault: Fault) => boolean = () => true): void {
    for (const fault of this.#unhealed) if (isChosen(fault)) this.#unhealed.delete(fault);
    for (const held of this.#holds) if (!this.#unhealed.has(held.fault)) this.#release(held);
  }

  #release(held: Hold): void {
    this.#holds.delete(held);
    const newest = [...this.#holds].findLast(({ key }) => key === held.key);
    (newest ?? held).set(newest !== undefined);
  }

  /** Stops injecting faults, heals all paths and disks, and resumes or restarts all nodes. */
  end(): void {
    const cluster = this.#cluster;
    cluster.world.paths.healAll();
    this.freeze(cluster.hosts);
  }

  /**
   * Stops injecting faults, and stops reverting them when they expire. Heals `hosts`, the paths between them and their
   * paths to clients. All other nodes and paths keep their current faults, except for limits on bandwidth.
   */
  freeze(hosts: readonly SimulatedHost[]): void {
    this.isOver = true;
    const cluster = this.#cluster;
    const { history } = cluster.checks;
    history.onPhase = undefined;
    history.onSnapshot = undefined;
    const healthy = new Set<string>(hosts.map(({ name }) => name));
    cluster.world.network.unresolved.clear();
    cluster.world.paths.bandwidths.clear();
    cluster.grow();
    cluster.world.paths.healAmong(new Set([...healthy, ...cluster.world.clientHosts.keys()]));
    for (const host of cluster.hosts) {
      host.machineStorage.crashes.clear();
      host.directory.onWrite = undefined;
      host.diskProfile.failsNext = false;
      host.process?.cancelCrash();
      host.crashOnNextStart = undefined;
      if (healthy.has(host.name)) this.#healHost(host);
    }
  }

  #healHost(host: SimulatedHost): void {
    const cluster = this.#cluster;
    const profile = this.#profile;
    const { diskProfile } = host;
    setHanging(diskProfile, false);
    const { hasFailed, hasSnapshotFailed } = diskProfile;
    Object.assign(diskProfile, healthyDisk(profile.meanDiskLatencyMs), { hasFailed, hasSnapshotFailed });
    restoreOwnDirectory(cluster, host);
    if (Math.abs(host.clockRate - 1) > ordinaryDrift) host.setClockRate(1);
    host.process?.starve(0);
    for (const kind of ["noClients", "starved", "fullDisk"] as const) {
      cluster.world.trace.observer?.ended(kind, host.name);
    }
    cluster.resume(host, true);
    cluster.start(host);
  }
}
