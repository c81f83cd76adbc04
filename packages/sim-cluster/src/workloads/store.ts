/** The workload of the store layer: clients of keys and leases, and the optional features, beside a reference store. */

import { hashState, type StoreState } from "@quorate/kv/machine";
import { type CommandResult, decodeBatch, type EntryResult } from "@quorate/protocol";
import type { Entry } from "@quorate/raft";
import type { SimulatedCluster } from "../cluster/cluster.ts";
import type { SimulatedHost } from "../cluster/host.ts";
import { Features } from "./features/features.ts";
import { KeyClients } from "./kv/clients.ts";
import { LeaseClients } from "./lease/clients.ts";
import { NodeClocks } from "./nodeClocks.ts";
import { type ClientOperation, isLeaseOperation, type WorkloadName } from "./operation.ts";
import { ReferenceStore } from "./referenceStore.ts";
import type { OperationStream, Workload, WorkloadStats } from "./workload.ts";

/**
 * The mean time between lease operations. It is much longer than the time between reads and writes, because the effect
 * of a lease operation can take a whole TTL to appear.
 */
const meanLeaseGapMs = 120;
const meanNodeCallGapMs = 20;

/** See `Profile`. */
interface StoreSettings {
  readonly readShare: number;
  readonly leaseClients?: number;
  readonly nodeClients?: boolean;
  readonly workloads?: readonly WorkloadName[];
}

export class StoreWorkload implements Workload {
  readonly keys: KeyClients;
  readonly leases: LeaseClients;
  readonly stats: WorkloadStats;
  readonly streams: OperationStream[];
  readonly #cluster: SimulatedCluster;
  readonly #reference: ReferenceStore;
  readonly #clocks = new NodeClocks();
  readonly #features: Features;

  constructor(
    cluster: SimulatedCluster,
    { readShare, leaseClients = 0, nodeClients, workloads = [] }: StoreSettings,
  ) {
    this.#reference = new ReferenceStore(cluster.checks.history);
    this.#features = new Features(cluster, this.#clocks, this.#reference.store);
    this.streams = workloads.map((name) => this.#features.stream(name));
    if (leaseClients > 0) {
      this.streams.push({ name: "lease", meanGapMs: meanLeaseGapMs, generate: () => this.leases.generate() });
    }
    if (nodeClients) this.streams.push(nodeCalls(cluster));
    this.leases = new LeaseClients(cluster, this.#clocks, leaseClients, (name, client, key, fence) => {
      void this.keys.send(name, client, { kind: "put", key, fence });
    });
    this.#cluster = cluster;
    this.keys = new KeyClients(cluster, readShare);
    this.stats = this.keys.stats;
    cluster.checks.application.onFirst = (entry, result, state) => {
      if (entry.kind !== "command") return;
      const { batched } = result as EntryResult;
      if (batched !== undefined) cluster.checks.history.probe("writes batched");
      for (const [at, data] of ((batched && decodeBatch(entry.data)) ?? [entry.data]).entries()) {
        this.#applied({ ...entry, data }, batched?.[at] ?? (result as CommandResult));
      }
      this.keys.oracle.revisionIs((state as StoreState).revision);
    };
  }

  #applied(entry: Entry, result: CommandResult): void {
    const { store } = this.#reference;
    const logged = this.#reference.apply(entry, result);
    this.keys.applied(entry, result);
    this.keys.oracle.revisionIs(store.revision, result.kind === "done" ? logged?.command : undefined);
    if (logged === undefined) return;
    this.leases.oracle.applied(logged, store);
    this.#features.applied(logged);
  }

  generate(): ClientOperation | undefined {
    return this.keys.generate();
  }

  perform(operation: ClientOperation): void {
    if (isLeaseOperation(operation)) this.leases.perform(operation);
    if ("action" in operation) this.#features.perform(operation, this.keys.clientAt(operation.client));
    this.keys.perform(operation);
  }

  finish(): ReadonlySet<WorkloadName> {
    return this.#features.finish();
  }

  afterEvent(): void {
    this.#clocks.afterEvent(this.#cluster);
    this.leases.oracle.afterEvent();
  }

  write(host: SimulatedHost, timeoutMs: number): Promise<boolean> {
    return this.keys.write(host, timeoutMs);
  }

  read(host: SimulatedHost, timeoutMs: number): Promise<boolean> {
    return this.keys.read(host, timeoutMs);
  }

  watchThrough(host: SimulatedHost): void {
    this.keys.watchThrough(host);
  }

  incompleteWatches(): string | undefined {
    return this.keys.incompleteWatches();
  }

  checkHistory(): number {
    return this.keys.checkHistory();
  }

  takesWrites(): boolean {
    return true;
  }

  checkFinalState(host: SimulatedHost): void {
    this.keys.checkFinalState(host);
    this.#cluster.checks.history.require(
      host.running?.digest() === hashState(this.#reference.store),
      "replica equality",
      () => `${host.name} ends in another state than a store that applied each command alone`,
    );
  }
}

function nodeCalls({ hosts, world }: SimulatedCluster): OperationStream {
  const random = world.random("node clients");
  const generate = (): ClientOperation => ({
    kind: random.pick(["read", "write"] as const),
    node: random.pick(hosts).name,
    timeoutMs: 300,
  });
  return { name: "node clients", meanGapMs: meanNodeCallGapMs, generate };
}
