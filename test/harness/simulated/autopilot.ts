/** Up to ten replicas under autopilot. A run fails if they form a second cluster or evict a running member. */
import { type Configuration, isMember, type Member, type MemberId, membersOf, nodeIdOf } from "@quorate/raft";
import { expect } from "vitest";
import { Fleet } from "./fleet.ts";
import type { SimulatedHost } from "./simulator.ts";
import { onStage } from "./stage.ts";

export const deadAfterMs = 1_500;

export class Replicas extends Fleet {
  readonly options = { deadAfterMs, replaceAfterMs: 600, stableAfterMs: 600 };
  readonly #acknowledged: string[] = [];
  /** The nodes that autopilot may evict although they run. */
  readonly unreachable: Set<string> = new Set();

  /** Starts the nodes with `listed` as their `peers` option. */
  deploy(nodes: string, listed: string = "123"): Promise<void> {
    const peers = Object.fromEntries(this.hosts(listed).map(({ name, address }) => [name, address]));
    return this.start(nodes, { autopilot: { peers, options: this.options } });
  }

  /** The committed voters and learners, such as `12!3+4`. A `!` follows each member that is down. */
  get members(): string {
    const {
      voters = [],
      outgoing = [],
      learners = [],
    } = this.stage.history.configuration?.configuration ?? {};
    const numbers = (list: readonly Member[]): string =>
      list
        .map(({ id }) => nodeIdOf(id).slice(1) + (this.isUp(id) ? "" : "!"))
        .sort()
        .join("");
    return numbers([...voters, ...outgoing]) + (learners.length > 0 ? `+${numbers(learners)}` : "");
  }

  isUp(id: MemberId): boolean {
    const { isUp, member } = this.host(nodeIdOf(id));
    return isUp && member?.member === id;
  }

  /** Waits until `members` matches, and all running nodes have a place in the cluster. `?` is any running member. */
  async reaches(pattern: string): Promise<void> {
    const wanted = new RegExp(`^${pattern.replace("+", "\\+").replaceAll("?", "(10|[1-9])")}$`);
    const hasPlace = ({ running }: SimulatedHost): boolean => {
      const { standing, leader } = running?.raft.status() ?? {};
      return (
        standing === "client" || ((standing === "voter" || standing === "learner") && leader !== undefined)
      );
    };
    const untilMs = this.world.nowMs + 30_000;
    while (!wanted.test(this.members) || !this.stage.cluster.up().every(hasPlace)) {
      if (this.world.nowMs > untilMs) expect.fail(`Timed out with the members ${this.members}.`);
      await this.world.sleep(50);
    }
  }

  /** Writes a new key through the node's own client. */
  async write(name: string): Promise<void> {
    const serial = this.#acknowledged.length + 1;
    await this.node(name).kv.put(`key/${serial}`, serial, { timeoutMs: 10_000 });
    this.#acknowledged.push(`key/${serial}`);
  }

  async expectWrites(name: string): Promise<void> {
    const { entries } = await this.node(name).kv.list({ prefix: "key/" }, { timeoutMs: 10_000 });
    expect(entries.map(({ key }) => key)).toEqual(this.#acknowledged.toSorted());
  }
}

/** Starts `nodes`, waits for `members` and writes one key. Then runs `script`. */
export function withReplicas(
  given: { nodes: string; members?: string; peers?: string; deadAfterMs?: number },
  script: (fleet: Replicas, world: Replicas["world"]) => Promise<void>,
): Promise<void> {
  const options = { heartbeatMs: 75, snapshotEntries: 20, compactionTailEntries: 5 };
  return onStage({ startsNodes: false, spares: 7, options }, async (world, stage) => {
    const { cluster, history } = stage;
    const fleet = new Replicas(world, stage);
    fleet.options.deadAfterMs = given.deadAfterMs ?? deadAfterMs;
    world.always("there is only one cluster", () => history.clusterIds.length <= 1);
    const mayGo = (id: MemberId): boolean =>
      !fleet.isUp(id) ||
      fleet.unreachable.has(nodeIdOf(id)) ||
      cluster.leavers.has(id) ||
      fleet.host(nodeIdOf(id)).stopping !== undefined;
    let committed: Configuration | undefined;
    world.always("no running member is evicted", () => {
      const before = committed;
      const after = history.configuration?.configuration;
      committed = after;
      if (before === undefined || before === after) return true;
      return membersOf(before).every(({ id }) => isMember(after!, id) || mayGo(id));
    });
    await fleet.deploy(given.nodes, given.peers);
    await fleet.reaches(given.members ?? given.nodes);
    await fleet.write(fleet.hosts(given.nodes)[0]!.name);
    await script(fleet, world);
  });
}
