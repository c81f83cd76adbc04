/** A simulated cluster with two replicas of a service, whose clocks jump by two weeks after each round of work. */
import { type Cluster, prometheusText } from "@quorate/client";
import type { AssembledNode } from "@quorate/node/internal";
import { connectClient, healthyProfile, openStage, runFor, type Stage } from "@quorate/sim-cluster";
import { expect } from "vitest";
import { NodeMetrics } from "../../packages/node/src/http/metrics.ts";
import { type Collection, measureCollections } from "./collections.ts";
import { dayMs, startService, uses, visit } from "./workload.ts";

export interface Deployment {
  readonly nodes: number;
  readonly sessionTtlMs: number;
  readonly jumpsPerRound: number;
  /** If true, each round has a new leader, and a partition that ends the session of the connected replica. */
  readonly hasFaults: boolean;
}

export interface Measurement {
  readonly storeBytes: number;
  /** The metric series of all nodes and replicas. */
  readonly series: readonly string[];
  readonly collections: ReadonlyMap<string, Collection>;
  readonly raftTerm: number;
  readonly leaseNames: number;
  /** How often each kind of long-lived work has been called, and how many sessions were lost. */
  readonly counts: Readonly<Record<string, number>>;
}

/** These limits and the `thresholds` below are scaled down, so that the cluster reaches them before year five. */
export const scaled = { snapshotEntries: 5_000, compactionTailEntries: 500, historyRevisions: 2_000 };

export class AgedCluster {
  round = 0;
  readonly #deployment: Deployment;
  readonly #stage: Stage;
  readonly #counts: Record<string, number> = {};
  readonly #nodes: AssembledNode[] = [];
  readonly #metrics: NodeMetrics[] = [];
  /** The first replica embeds a node, and the second is connected. */
  readonly #replicas: Cluster[] = [];

  constructor(deployment: Deployment) {
    const { snapshotEntries, compactionTailEntries } = scaled;
    // Slow heartbeats make the run cheaper.
    const timing = { heartbeatMs: 500, electionTimeoutMinMs: 1_500, electionTimeoutMaxMs: 3_000 };
    const options = { ...timing, snapshotEntries, compactionTailEntries, snapshotGrowthPercent: 0 };
    const profile = {
      ...healthyProfile,
      options,
      thresholds: { historyPageChanges: 16, checkIntervalEntries: 256 },
    };
    this.#deployment = deployment;
    this.#stage = openStage({ seed: 1, nodes: deployment.nodes }, profile);
  }

  async start(): Promise<void> {
    const { cluster } = this.#stage;
    const { sessionTtlMs } = this.#deployment;
    for (const host of cluster.hosts) host.clientOptions = { ...host.clientOptions, sessionTtlMs };
    cluster.startAll();
    await runFor(this.#stage, 10_000);
    for (const host of cluster.hosts) {
      const node = host.running!.store!;
      this.#nodes.push(node);
      this.#metrics.push(new NodeMetrics({ ...node, clock: host.process!.clock }, node.alarms));
    }
    this.#replicas.push(this.#nodes[0]!, this.#connect("replica"));
    const count = (work: string): void => {
      this.#counts[work] = (this.#counts[work] ?? 0) + 1;
    };
    await this.#run("limit", this.#nodes[0]!.setLimits({ historyRevisions: scaled.historyRevisions }));
    for (const replica of this.#replicas) await this.#run("start", startService(replica, count));
  }

  async age(rounds: number): Promise<void> {
    const { jumpsPerRound, hasFaults } = this.#deployment;
    for (const end = this.round + rounds; this.round < end; this.round += 1) {
      await this.#work(`round${String(this.round).padStart(3, "0")}`);
      if (hasFaults) await this.#injectFaults();
      for (let jump = 0; jump < jumpsPerRound; jump += 1) {
        for (const { clock } of this.#stage.world.processes) clock.bump((14 * dayMs) / jumpsPerRound);
        await runFor(this.#stage, 10_000 / jumpsPerRound);
      }
    }
  }

  async measure(): Promise<Measurement> {
    await runFor(this.#stage, 120_000);
    const { cluster, world } = this.#stage;
    const { host, raft } = this.#nodes[0]!;
    const texts = [
      ...this.#metrics.map(scrape),
      ...this.#replicas.map((each) => prometheusText(each.metrics())),
    ];
    // The simulator wraps the logs. A timer may be all that keeps a loop alive.
    const roots = [
      this.#nodes,
      this.#replicas,
      this.#metrics,
      cluster.hosts.map(({ log }) => log),
      world.scheduler,
    ];
    const records = cluster.hosts.map(({ member }) => member!);
    const isProduct = (file: string): boolean => /\/packages\/(?!sim)[^/]+\/src\//.test(file);
    return {
      storeBytes: host.store.bytes + host.store.leaseBytes,
      series: texts.flatMap((text) => text.match(/^\w.*(?= )/gm) ?? []),
      raftTerm: raft.status().term,
      leaseNames: host.store.leases.size,
      counts: { ...this.#counts },
      collections: await measureCollections(roots, records, isProduct),
    };
  }

  async #work(round: string): Promise<void> {
    const { world } = this.#stage;
    const [a, b] = this.round % 2 === 0 ? this.#replicas : this.#replicas.toReversed();
    const started = Object.entries(uses).map(([use, run]) => [use, run(a!, b!, `${round}-${use}`)] as const);
    for (const [use, work] of started) await this.#run(use, work);
    for (const end of ["closes", "dies"]) {
      // Otherwise the replicas would share a listener with the visitor, and keep it in memory after its death.
      process.removeAllListeners("uncaughtExceptionMonitor");
      const visitor = this.#connect("visitor");
      await this.#run("visit", visit(visitor, `${round}-${end}`));
      if (end === "closes") await this.#run("close", visitor.close());
      const ended = [...world.processes].at(-1)!;
      ended.kill();
      world.network.processEnded(ended, false);
      // The simulator drops the timers of a dead process only when they are due.
      ended.clock.bump(366 * dayMs);
    }
  }

  async #injectFaults(): Promise<void> {
    const { cluster, world } = this.#stage;
    await this.#run("transfer", this.#nodes[0]!.transferLeadership());
    for (const { name } of cluster.hosts) world.paths.cut("replica", name, world.scheduler.nowMs);
    await runFor(this.#stage, this.#deployment.sessionTtlMs + 5_000);
    world.paths.healAll();
    await runFor(this.#stage, 5_000);
  }

  #connect(name: string): Cluster {
    const { cluster, world } = this.#stage;
    const endpoints = cluster.hosts.map(({ address }) => address);
    return connectClient(world, world.process(name), { ...cluster.hosts[0]!.clientOptions, endpoints });
  }

  async #run(what: string, work: Promise<unknown>): Promise<void> {
    let isSettled = false;
    void Promise.allSettled([work]).then(() => {
      isSettled = true;
    });
    await runFor(this.#stage, 300_000, () => isSettled);
    expect(this.#stage.history.violations).toEqual([]);
    expect(isSettled, `"${what}" ends in round ${this.round}`).toBe(true);
    await work;
  }
}

function scrape(metrics: NodeMetrics): string {
  for (const steps = metrics.text(); ; ) {
    const { done, value } = steps.next();
    if (done) return value;
  }
}
