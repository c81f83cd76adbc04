/** Simulated replicas under autopilot. The safety checks run after every event. */

import { QuorateError } from "@quorate/base";
import type { AutopilotOptions } from "@quorate/node";
import type { AssembledNode } from "@quorate/node/internal";
import {
  type Configuration,
  configurationOf,
  isMember,
  type MemberId,
  membersOf,
  nodeIdOf,
  type RaftState,
} from "@quorate/raft";
import { defaultLinkSettings } from "@quorate/transport/links";
import { expect } from "vitest";
import * as sim from "./simulator.ts";

export const deadAfterMs = 1_500;
/** A path that heals is unusable until a lost dial has timed out and the next one has been made. */
const reconnectMs = defaultLinkSettings.dialTimeoutMs + defaultLinkSettings.retryMaxMs + 200;

/** Methods take a set of nodes as a string of their one-letter names. */
export class AutopilotWorld {
  readonly simulation: sim.Simulation;
  readonly cluster: sim.SimulatedCluster;
  readonly clusterIds: Set<string> = new Set();
  /** The members that left or that the test removed. */
  readonly dismissed: Set<string> = new Set();
  readonly evicted: Set<string> = new Set();
  readonly acknowledged: string[] = [];
  readonly #options: AutopilotOptions;
  readonly #configurations = new WeakMap<object, Configuration>();
  /** When each node last started, and when each path last healed. */
  readonly #sinceMs = new Map<string, number>();
  #writes = 0;

  constructor(seed: number = 1, options: AutopilotOptions = {}) {
    const raft = { heartbeatMs: 75, snapshotEntries: 20, compactionTailEntries: 5 };
    this.simulation = sim.openSimulation({
      seed,
      nodes: 5,
      layer: "store",
      profile: { ...sim.healthyProfile, spares: 5, options: raft },
    });
    this.cluster = this.simulation.cluster;
    this.#options = { deadAfterMs, replaceAfterMs: 600, stableAfterMs: 600, ...options };
    this.simulation.world.paths.onHeal((from, to) => this.#sinceMs.set(from + to, this.#nowMs));
  }

  get #nowMs(): number {
    return this.simulation.world.scheduler.nowMs;
  }

  hosts(names: string): sim.SimulatedHost[] {
    return [...names].map((name) => this.cluster.host(name));
  }

  node(name: string): AssembledNode {
    return this.cluster.host(name).running!.store!;
  }

  start(names: string, listed: string = "abc"): void {
    const peers = Object.fromEntries(this.hosts(listed).map(({ name, address }) => [name, address]));
    for (const host of this.hosts(names).filter(({ isUp }) => !isUp)) {
      host.autopilot = { peers, options: this.#options };
      host.isSpare = false;
      this.#sinceMs.set(host.name, this.#nowMs);
      this.cluster.start(host);
    }
  }

  kill(names: string): void {
    for (const host of this.hosts(names)) this.cluster.crash(host, false);
  }

  wipe(names: string): void {
    for (const host of this.hosts(names)) this.cluster.wipe(host);
  }

  async leave(names: string): Promise<void> {
    for (const name of names) {
      this.dismissed.add(this.node(name).raft.member);
      void this.node(name).close({ leave: true });
    }
    await this.until(() => this.hosts(names).every(({ isUp }) => !isUp));
  }

  /** The committed voters and learners, such as `abc+d`. Members that are down are in upper case. */
  get members(): string {
    const {
      voters = [],
      outgoing = [],
      learners = [],
    } = this.simulation.history.configuration?.configuration ?? {};
    const names = (list: Configuration["voters"]): string =>
      list
        .map(({ id }) => id)
        .sort()
        .map((id) => (this.#isUp(id) ? nodeIdOf(id) : nodeIdOf(id).toUpperCase()))
        .join("");
    return names([...voters, ...outgoing]) + (learners.length > 0 ? `+${names(learners)}` : "");
  }

  #isUp(id: MemberId): boolean {
    const { isUp, member } = this.cluster.host(nodeIdOf(id));
    return isUp && member?.member === id;
  }

  async run(durationMs: number, isDone: () => boolean = () => false): Promise<boolean> {
    const { world, history } = this.simulation;
    const result = await sim.runFor({ world, history }, durationMs, () => {
      for (const host of this.cluster.hosts) this.#check(host);
      return isDone();
    });
    sim.assertNoViolation(this.simulation);
    return result;
  }

  async until(isDone: () => boolean): Promise<void> {
    for (let waitedMs = 0; !isDone(); waitedMs += 50) {
      if (waitedMs > 30_000) {
        const states = this.cluster.hosts.map(({ running, stopReason }) => {
          const { member, role, membership, warnings } = running?.raft.status() ?? {};
          return stopReason ?? JSON.stringify({ member, role, membership, warnings });
        });
        expect.fail(`Timed out with the members ${this.members}.\n${states.join("\n")}`);
      }
      await this.run(50);
    }
  }

  /** Waits until `members` matches the pattern, and all running nodes have a place in the cluster. */
  reaches(pattern: string): Promise<void> {
    const wanted = new RegExp(`^${pattern.replace("+", "\\+")}$`);
    const hasPlace = ({ running }: sim.SimulatedHost): boolean => {
      const { membership, leader } = running?.raft.status() ?? {};
      return membership === "client" || (membership !== "none" && leader !== undefined);
    };
    return this.until(() => wanted.test(this.members) && this.cluster.up().every(hasPlace));
  }

  async result<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    void Promise.allSettled([promise]).then(() => {
      isSettled = true;
    });
    await this.until(() => isSettled);
    return promise;
  }

  /** Starts a write through the node's own client. */
  async write(name: string): Promise<void> {
    const serial = ++this.#writes;
    const key = `key/${serial}`;
    (this.simulation.workload as sim.StoreWorkload).oracle.begins(key, serial);
    try {
      await this.node(name).kv.put(key, serial);
      this.acknowledged.push(key);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
    }
  }

  async expectWrites(name: string): Promise<void> {
    const wanted = [...this.acknowledged];
    const { entries } = await this.result(this.node(name).kv.list({ prefix: "key/" }, { timeoutMs: 10_000 }));
    expect(wanted).not.toEqual([]);
    expect(entries.map(({ key }) => key)).toEqual(expect.arrayContaining(wanted));
  }

  #check({ log, member }: sim.SimulatedHost): void {
    if (log?.lifecycle.kind !== "initialized") return;
    if (this.clusterIds.add(log.lifecycle.bootstrap.clusterId).size > 1)
      expect.fail("A second cluster was bootstrapped.");
    const state = member?.state;
    if (state?.leaderState === undefined) return;
    const before = this.#configurations.get(state.leaderState);
    const after = configurationOf(state.log);
    if (before === after) return;
    this.#configurations.set(state.leaderState, after);
    for (const { id } of membersOf(before ?? after)) {
      if (isMember(after, id) || this.dismissed.has(id)) continue;
      this.evicted.add(id);
      if (this.#isUp(id)) this.#expectUnreachable(state, id);
    }
  }

  /** Checks both the responses that the leader has received and the true state of the network. */
  #expectUnreachable({ options, leaderState, nowMs }: RaftState, id: MemberId): void {
    const { paths } = this.simulation.world;
    const [from, to] = [nodeIdOf(options.self), nodeIdOf(id)];
    const message = `${from} evicted the reachable member ${id}`;
    expect(nowMs - (leaderState?.peers.get(id)?.lastResponseMs ?? nowMs), message).toBeGreaterThanOrEqual(
      deadAfterMs,
    );
    if (!paths.isIntact(from, to) || !paths.isIntact(to, from)) return;
    const sinceMs = Math.max(...[to, from + to, to + from].map((key) => this.#sinceMs.get(key) ?? 0));
    expect(this.#nowMs - sinceMs, message).toBeLessThan(reconnectMs);
  }
}
