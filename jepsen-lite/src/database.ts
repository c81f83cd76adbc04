/** The interface between the runner and the system under test. */
import type { Workload } from "./workload.ts";

/** All ports are on 127.0.0.1. */
export interface NodeAddress {
  readonly id: string;
  /** The port on which the node listens for its peers. */
  readonly port: number;
  /** The port of the proxy in front of `port`. The node must advertise the proxy's port. */
  readonly proxyPort: number;
  /** The port of the etcd API. The proxy also forwards JSON gateway requests to it. */
  readonly clientPort: number;
  readonly dataDir: string;
}

/** How to start a Quorate node. Other databases ignore these settings. */
export interface NodeSettings {
  /** The directory that contains the build: this repository, or a mutated copy. */
  readonly root: string;
  /** Runs the node in an application that calls `join()` instead of running `quorate node`. */
  readonly embedded: boolean;
  /** If true, the node joins a running cluster. Otherwise, it bootstraps a new cluster with the other members. */
  readonly joins: boolean;
  /** The upper end of the election timeout range. */
  readonly electionTimeoutMs: number;
}

export interface NodeStatus {
  readonly isLeader: boolean;
  readonly term: number;
  /** True if the node knows a leader and takes part in the cluster. */
  readonly ready: boolean;
}

export interface Database<Client = unknown> {
  /** The programs that must be installed, each with the name of its Debian package. */
  readonly requires?: Readonly<Record<string, string>>;
  readonly workloads: Readonly<Record<string, Workload<Client>>>;
  /** Returns true if this nemesis applies. Default: only the portable ones do. */
  supports?(nemesis: string): boolean;
  /** Returns the command line that starts or restarts `node` as one of `members`. */
  command(node: NodeAddress, members: readonly NodeAddress[], settings: NodeSettings): readonly string[];
  /** Returns the id of the node that sent this HTTP request head to a proxy, or undefined for a client. */
  caller(head: string, members: readonly NodeAddress[]): string | undefined;
  /** Opens a client. Each worker receives the nodes in a different order. */
  connect(nodes: readonly NodeAddress[]): Promise<Client>;
  /** Queries one node without its proxy. Rejects if the node does not respond. */
  status(node: NodeAddress, signal: AbortSignal): Promise<NodeStatus>;
  /** Hashes the data of one node. */
  hash(
    node: NodeAddress,
    workloads: readonly string[],
  ): Promise<{ readonly revision: number; readonly hash: string }>;
}
