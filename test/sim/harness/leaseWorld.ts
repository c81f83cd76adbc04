/**
 * Lease clients on a simulated cluster, each with its own process and host. After every event, the fixture
 * checks whether two clients hold a valid lease on the same name.
 */

import { silentLogger } from "@quorate/base";
import type { Cluster, Lease, LeaseOptions } from "@quorate/client";
import { createCluster } from "@quorate/client/internal";
import type { Simulation } from "@quorate/sim";
import type { SimulatedHost } from "../../../packages/sim/src/cluster/host.ts";
import type { World } from "../../../packages/sim/src/world.ts";
import { countedNetwork, type FrameCount } from "./countedNetwork.ts";
import { outcomeIn } from "./outcome.ts";
import { healthyCluster, leaderOf, type Simulator } from "./scenarios.ts";

export const ttlMs = 2_000;

export interface LeaseClient {
  readonly name: string;
  readonly process: ReturnType<World["process"]>;
  readonly cluster: Cluster;
  readonly frames: FrameCount;
}

interface Grant {
  readonly client: LeaseClient;
  readonly lease: Lease;
}

export class LeaseWorld {
  readonly simulation: Simulation;
  readonly grants: Grant[] = [];
  /** Descriptions of the first few times at which two clients passed `check()` for one name. */
  readonly overlaps: string[] = [];
  readonly #sim: Simulator;
  #count = 0;

  constructor(sim: Simulator, simulation: Simulation) {
    this.#sim = sim;
    this.simulation = simulation;
  }

  static async open(sim: Simulator, seed: number, nodes: number = 3): Promise<LeaseWorld> {
    const simulation = await healthyCluster(sim, { seed, nodes, layer: "store" });
    // Disable the default workload's oracle, which would reject these clients' writes.
    simulation.cluster.checks.application.onFirst = () => {};
    return new LeaseWorld(sim, simulation);
  }

  get nowMs(): number {
    return this.simulation.world.scheduler.nowMs;
  }

  get leader(): SimulatedHost {
    return leaderOf(this.simulation);
  }

  connect(sessionTtlMs: number = ttlMs, requestTimeoutMs: number = 5_000): LeaseClient {
    const { world, cluster } = this.simulation;
    this.#count += 1;
    const name = `holder${this.#count}`;
    const process = world.process(name);
    const frames: FrameCount = { sent: 0, received: 0, bytes: 0 };
    const made = createCluster(
      {
        network: countedNetwork(world.network.portOf(process, name), frames),
        clock: process.clock,
        random: world.random(`client ${name}`),
        logger: silentLogger,
      },
      {
        endpoints: cluster.hosts.map(({ address }) => address),
        requestTimeoutMs,
        sessionTtlMs,
        session: true,
      },
    );
    return { name, process, cluster: made, frames };
  }

  /** Acquires a lease and records the grant. */
  async acquire(client: LeaseClient, name: string, options: LeaseOptions = {}): Promise<Lease> {
    const lease = await client.cluster.lease.acquire(name, options);
    this.grants.push({ client, lease });
    return lease;
  }

  async run(durationMs: number, isDone: () => boolean = () => false): Promise<boolean> {
    return this.#sim.runFor(this.simulation, durationMs, () => {
      this.#checkOverlaps();
      return isDone();
    });
  }

  /** Advances virtual time until `promise` settles, and returns its result. */
  async outcome<T>(promise: Promise<T>, withinMs: number = 10 * ttlMs): Promise<T> {
    return outcomeIn((forMs, isDone) => this.run(forMs, isDone), promise, withinMs);
  }

  /** Silently drops all traffic to and from the client. */
  blackHole({ name }: LeaseClient): void {
    const { network } = this.simulation.world;
    for (const host of this.simulation.cluster.hosts) {
      network.cut(name, host.name);
      network.cut(host.name, name);
    }
  }

  heal({ name }: LeaseClient): void {
    const { network } = this.simulation.world;
    for (const host of this.simulation.cluster.hosts) {
      network.heal(name, host.name);
      network.heal(host.name, name);
    }
  }

  kill(client: LeaseClient): void {
    client.process.kill();
    this.simulation.world.network.processEnded(client.process, false);
  }

  /** Kills the Raft leader, and restarts it after `backMs`. */
  killLeader(backMs: number = 500): void {
    const { cluster, world } = this.simulation;
    const host = this.leader;
    cluster.crash(host, false);
    world.scheduler.schedule(backMs, undefined, () => cluster.start(host));
  }

  holders(name: string): readonly Grant[] {
    return this.grants.filter(
      ({ client, lease }) => client.process.isAlive && lease.names.includes(name) && lease.remainingMs() > 0,
    );
  }

  close(): void {
    for (const { client } of this.grants) void client.cluster.close();
  }

  /** A lease becomes valid only in an event, so checking after each is enough. `remainingMs` has no side effects. */
  #checkOverlaps(): void {
    const names = new Set(this.grants.flatMap(({ lease }) => lease.names));
    for (const name of names) {
      const holders = this.holders(name);
      if (holders.length < 2 || this.overlaps.length > 5) continue;
      const who = holders.map(({ client, lease }) => `${client.name} (term ${lease.term})`);
      this.overlaps.push(`at ${this.nowMs}: ${name} is held by ${who.join(" and ")}`);
    }
  }
}
