import type { AssembledNode } from "@quorate/node/internal";
import type { VirtualWorld } from "@quorate/sim";
import { wipeDirectory } from "../../../packages/sim-cluster/src/cluster/damage.ts";
import type { SimulatedHost } from "./simulator.ts";
import { metWithin, type Stage } from "./stage.ts";

/** Stage options for a fleet whose nodes have the snapshot thresholds of production. */
export const idleFleet = { startsNodes: false, noSnapshotShare: 1 };

/** Operates the hosts of a stage. A set of nodes is a string of their names or numbers, such as "n1" or "123". */
export class Fleet {
  readonly world: VirtualWorld;
  readonly stage: Stage;

  constructor(world: VirtualWorld, stage: Stage) {
    this.world = world;
    this.stage = stage;
  }

  hosts(nodes: string): SimulatedHost[] {
    return (nodes.match(/10|\d/g) ?? []).map((number) => this.host(`n${number}`));
  }

  host(name: string): SimulatedHost {
    return this.stage.cluster.host(name);
  }

  node(name: string): AssembledNode {
    return this.host(name).running!.store!;
  }

  get running(): AssembledNode[] {
    return this.stage.cluster.hosts.flatMap(({ running }) => running?.store ?? []);
  }

  until(condition: () => boolean): Promise<void> {
    return metWithin(this.world, 20_000, condition);
  }

  untilDown(nodes: string): Promise<void> {
    const hosts = this.hosts(nodes);
    return this.until(() => hosts.every(({ isUp }) => !isUp));
  }

  /** Changes the settings of the hosts, and waits until their nodes have started or failed to start. */
  start(nodes: string, settings: Partial<SimulatedHost> = {}): Promise<void> {
    const hosts = this.hosts(nodes);
    for (const host of hosts) this.stage.cluster.start(Object.assign(host, settings, { isSpare: false }));
    return this.until(() => hosts.every(({ isUp, running }) => !isUp || running !== undefined));
  }

  /** Closes the nodes at the same time. Returns how long that took. */
  async stop(nodes: string, { leave = false } = {}): Promise<number> {
    const startMs = this.world.nowMs;
    for (const host of this.hosts(nodes)) this.stage.cluster.stop(host, leave);
    await this.untilDown(nodes);
    return this.world.nowMs - startMs;
  }

  kill(nodes: string): void {
    for (const { name } of this.hosts(nodes)) this.world.crash(name);
  }

  wipe(nodes: string): void {
    for (const host of this.hosts(nodes)) wipeDirectory(this.stage.cluster, host);
  }

  /** Waits until there is one leader and all nodes have applied the whole log. */
  settled(): Promise<void> {
    return this.until(() => {
      const statuses = this.running.map(({ raft }) => raft.status());
      const newest = Math.max(...statuses.map(({ lastIndex }) => lastIndex));
      const leads = statuses.filter(({ role }) => role === "leader").length === 1;
      return leads && statuses.every(({ appliedIndex }) => appliedIndex === newest);
    });
  }

  async lead(target: string): Promise<void> {
    await this.settled();
    if (this.world.leader !== target) await this.node(target).transferLeadership({ target });
    await this.settled();
  }
}
