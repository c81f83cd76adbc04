/**
 * A client for the liveness checks. It runs in its own process and acquires one lease. It holds the lease until `crash`
 * or `leave` is called.
 */

import { QuorateError } from "@quorate/base";
import type { Cluster, Lease } from "@quorate/client";
import type { SimulatedCluster } from "../cluster/cluster.ts";
import type { SimulatedProcess } from "../environment/process.ts";
import { depart } from "./departure.ts";

export interface ConnectedClient {
  readonly name: string;
  readonly process: SimulatedProcess;
  readonly cluster: Cluster;
  readonly sessionTtlMs: number;
}

export class LeaseCandidate {
  readonly name: string;
  readonly ttlMs: number;
  readonly #client: ConnectedClient;
  readonly #cluster: SimulatedCluster;
  #lease: Lease | undefined;
  /** The error code, if the call to `acquire` failed. */
  #refusal: string | undefined;

  constructor(cluster: SimulatedCluster, client: ConnectedClient) {
    this.#cluster = cluster;
    this.#client = client;
    this.name = client.name;
    this.ttlMs = client.sessionTtlMs;
  }

  get isHolder(): boolean {
    return this.#lease !== undefined && this.#lease.remainingMs() > 0;
  }

  /** Describes how the lease was refused or lost. Undefined while the client waits for the lease or holds it. */
  get loss(): string | undefined {
    if (this.#refusal !== undefined) return this.#refusal;
    if (this.#lease === undefined || this.isHolder) return undefined;
    return `${this.#lease.status}, under term ${this.#lease.term}`;
  }

  /** Starts acquiring `lease` in the background. */
  request(lease: string, timeoutMs: number, ttlMs: number = this.ttlMs): void {
    void this.#acquire(lease, timeoutMs, ttlMs);
  }

  /** Returns true if the leader's store has this client in the queue of `lease`. */
  isQueued(lease: string): boolean {
    const leader = this.#cluster.leader();
    const { queue } = leader?.running?.store?.host.store.leases.get(lease) ?? {};
    return queue?.some(({ holder }) => holder === this.name) === true;
  }

  /** Returns true if there is a leader and its store no longer grants `lease` to this client. */
  hasExpired(lease: string): boolean {
    const state = this.#cluster.leader()?.running?.store?.host.store.leases.get(lease);
    return state !== undefined && state.grants[0]?.holder !== this.name;
  }

  /** Kills the client. If `isSilent` is true, the nodes do not see the client's connections close. */
  crash(isSilent: boolean): void {
    depart(this.#cluster, this.#client, "lease client", false, isSilent);
  }

  leave(): void {
    depart(this.#cluster, this.#client, "lease client", true, false);
  }

  async #acquire(lease: string, timeoutMs: number, ttlMs: number): Promise<void> {
    const { cluster } = this.#client;
    try {
      this.#lease = await cluster.lease.acquire(lease, { ttlMs, holder: this.name, timeoutMs });
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      this.#refusal = error.code;
    }
  }
}
