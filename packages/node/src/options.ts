/** The options of `join()`. Unsafe or conflicting options are rejected before any directory or port is opened. */

import {
  type Clock,
  type Logger,
  type Network,
  type OptionNames,
  QuorateError,
  type Random,
  rejectUnknownOptions,
} from "@quorate/base";
import {
  checkOptionsIn,
  clientOptions,
  type OptionsByCall,
  type ResolvedClientOptions,
  resolveClientOptions,
} from "@quorate/client/internal";
import type { ServerLimits } from "@quorate/kv";
import { maxStartRevision } from "@quorate/protocol";
import {
  isNodeId,
  maxPriority,
  maxVoters,
  type NodeId,
  type RaftOptions,
  type TransferOptions,
} from "@quorate/raft";
import type { CredentialOptions } from "@quorate/transport";
import { checkListenAddress, formatAddress, parseAddress } from "@quorate/transport/links";
import { type AutopilotOptions, type AutopilotSettings, resolveAutopilot } from "./autopilot/options.ts";
import { type EtcdOptions, type EtcdSettings, resolveEtcd } from "./etcdOptions.ts";
import type { MachineSource } from "./hosting/runner.ts";

export type Isolation = "inline" | "worker" | "process";

export interface JoinOptions extends CredentialOptions {
  /** The node's name, which must stay the same across restarts. It may contain letters, digits, `-` and `_`. */
  readonly id: string;
  /**
   * Maps each node id to the node's address, for up to 64 nodes. Use the same list on every node. A node without data
   * joins the cluster of the listed nodes. If no cluster exists, the listed nodes bootstrap a new cluster as soon as
   * all of them are running. A node that is not listed requires `listen` and never bootstraps. If this option is
   * omitted, the node forms a single-node cluster.
   */
  readonly peers?: Readonly<Record<string, string>>;
  /**
   * Makes the node join a running cluster through the members at these addresses. Use this option instead of `peers`. A
   * node whose data directory was wiped replaces the member that has the same id. It is safe to keep this option after
   * the node has joined.
   */
  readonly seeds?: readonly string[];
  /**
   * If false, a node without data waits for an existing cluster, and never takes part in creating one. Set this in
   * production after the first start, so that lost disks or a wrong `dataDir` cannot lead to a second cluster. Default
   * true.
   */
  readonly bootstrap?: boolean | undefined;
  /** Makes the node join as a learner, which replicates the log but does not vote. Requires `seeds`. */
  readonly learner?: boolean;
  /**
   * The listen address for peers and clients. Default: this node's address in `peers`. If `peers` is not set either,
   * the node does not listen.
   */
  readonly listen?: string;
  /**
   * The address at which members and clients reach this node, for example through a proxy or a
   * container's published port. Default: this node's address in `peers`, or else `listen`.
   */
  readonly advertise?: string;
  /**
   * Autopilot adds new nodes, maintains the target number of voters and removes dead members. If this option is false,
   * `peers` is used only to bootstrap the cluster. The membership then changes only through `seeds` and
   * `cluster.members`. Default true.
   */
  readonly autopilot?: boolean | AutopilotOptions | undefined;
  /** The directory for the log and snapshots. If this option is omitted, a single-node cluster runs in memory. */
  readonly dataDir?: string;
  /**
   * How long to wait for `dataDir` if another node has it open, for example in a previous process that is still
   * stopping. Default 10,000.
   */
  readonly directoryWaitMs?: number | undefined;
  /** Keeps all data in memory, for tests. In a multi-node cluster, such a node cannot be restarted. */
  readonly memory?: boolean;
  /**
   * Where the node runs. The client always runs in the calling thread.
   *
   * - `"worker"`: a worker thread. The node keeps running while the application's event loop is blocked. The default
   *   for a node with peers.
   * - `"process"`: a child process, which also has its own thread pool for disk writes.
   * - `"inline"`: the calling thread. The default for a single node. Also used if an option such as `network` cannot be
   *   copied to another thread.
   */
  readonly isolation?: Isolation | undefined;
  /**
   * Turns authentication off, even on a non-loopback address. Anyone who reaches the port then has full access.
   * If a peer secret is set, authentication stays on.
   */
  readonly insecure?: boolean;
  /**
   * Additional host names of this node, without ports. Applies only if the node requires neither a secret nor client
   * certificates. To prevent DNS rebinding, the node responds with HTTP 403 if the `Host` header of a request has an
   * unknown name. Loopback names and this node's own addresses are always allowed. `"*"` allows any name.
   */
  readonly allowedHosts?: readonly string[] | undefined;
  /** Serves the dashboard at `/ui` on the listen address. Default: false. */
  readonly ui?: boolean | undefined;
  /** Serves the etcd v3 API on a second port. Default: off. */
  readonly etcd?: EtcdOptions | undefined;
  /**
   * Aborts the startup while the node waits for its directory, for its listen address or for the `seeds`. Has no effect
   * once the node has started.
   */
  readonly signal?: AbortSignal | undefined;
  /** A pino-compatible logger. Default: no logging. */
  readonly logger?: Logger;
  /** The interval between the leader's heartbeats. Default 50. */
  readonly heartbeatMs?: number;
  /** Each election timeout is chosen at random from [min, max). Default 150 to 300. */
  readonly electionTimeoutMs?: { readonly min: number; readonly max: number };
  /**
   * The node's priority for leadership, from 1 to 100. The leader transfers leadership to a reachable, up-to-date node
   * of higher priority. Default 1.
   */
  readonly priority?: number;
  /**
   * The leader raises the store revision to this value before the next write, so all new fencing tokens are
   * higher. Set this option on every node if tokens above the Unix time in microseconds are in use. The option has no
   * effect once the revision has reached this value. Must be an integer from 0 to 8e15. Default 0.
   */
  readonly minRevision?: number | undefined;
  /**
   * Makes a new cluster count its revisions and fencing tokens from 1. Otherwise they start at the Unix time in
   * microseconds, and are therefore higher than the tokens of any earlier cluster. Set this option on every node, and
   * only for tests and development. Default: true without `dataDir`, and false with it.
   */
  readonly smallRevisions?: boolean | undefined;
  /**
   * If a disk write on the leader takes longer than this, leadership moves to a node that has persisted more log
   * entries. Default 2,000.
   */
  readonly diskStallMs?: number;
  /** Controls snapshots and log compaction. The defaults suit most applications. */
  readonly snapshots?: SnapshotOptions;
  /**
   * The application-defined state machines that this node runs. Each item is either a machine definition or the URL of
   * a module that has a definition as its default export. Functions cannot cross threads, so passing a definition
   * directly requires inline isolation.
   */
  readonly machines?: readonly MachineSource[];
  /** The timeout for requests of the returned client, including retries. Default 5,000. */
  readonly requestTimeoutMs?: number;
  /**
   * How long the client's session survives without keep-alives. Must be at least four times the maximum
   * election timeout (`electionTimeoutMs.max`). Default 15,000.
   */
  readonly sessionTtlMs?: number;
  /** Lets the returned client switch to an unrelated cluster, as for `connect()`. Default false. */
  readonly followUnrelatedCluster?: boolean | undefined;
  /** Replaces the WebSocket network, for tests. */
  readonly network?: Network;
  /** Replaces the system clock, for tests. */
  readonly clock?: Clock;
  /** Replaces the system's source of randomness, for tests. */
  readonly random?: Random;
}

export interface CloseOptions {
  /**
   * Removes the node from the cluster first, unless it is the only member. If the removal takes more than 5 s, the node
   * logs a warning and stops anyway. If autopilot is on, the node joins again at its next start. Default false.
   */
  readonly leave?: boolean | undefined;
}

/** The maximum number of nodes that a bootstrap message can list. */
const maxPeers = 64;

/** See the corresponding fields of `RaftOptions` for details. */
export interface SnapshotOptions {
  /** Takes a snapshot after this many log entries. Default 100,000. */
  readonly everyEntries?: number | undefined;
  /** Takes a snapshot after this many bytes of log entries. Default 64 MiB. */
  readonly everyBytes?: number | undefined;
  /** The number of entries that compaction keeps for slow followers. Default 10,000. */
  readonly trailingEntries?: number | undefined;
  /** The rate limit for sending a snapshot to a follower. Default 64 MiB per second. */
  readonly maxBytesPerSecond?: number | undefined;
}

export interface ResolvedJoin {
  readonly node: NodeOptions;
  readonly nodeId: NodeId;
  readonly isolation: Isolation;
  readonly hasPeers: boolean;
  readonly etcd: EtcdSettings | undefined;
  readonly allowedHosts: readonly string[];
  /** Undefined if the node runs in memory. */
  readonly dataDir: string | undefined;
}

export function resolveJoinOptions(options: JoinOptions): ResolvedJoin {
  const { id, dataDir, memory = false } = checkNodeOptions("join", options);
  if (typeof id !== "string" || !isNodeId(id)) {
    throw invalid(
      `Invalid node id ${JSON.stringify(id)}. Use 1 to 63 letters, digits, - and _, starting with a letter or digit`,
    );
  }
  const peers = resolvePeers(options);
  const isSingleNode = peers === undefined || Object.keys(peers).every((name) => name === id);
  checkDirectory(options);
  if (!isSingleNode && !memory && dataDir === undefined) {
    throw invalid(
      `Node ${id} requires dataDir because the cluster has ${Object.keys(peers ?? {}).length} nodes. ` +
        "In tests, set memory: true instead",
    );
  }
  const raft = resolveRaft(options);
  const seeds = resolveSeeds(options);
  const listen = resolveListen(id, options, peers);
  const isListed = peers !== undefined && Object.hasOwn(peers, id);
  const advertise = resolveAdvertise(
    options,
    listen,
    seeds !== undefined || (peers !== undefined && !isListed),
  );
  const isPermanent = dataDir !== undefined && listen !== undefined && parseAddress(listen).port !== 0;
  const node: NodeOptions = {
    id,
    listen,
    advertise,
    peers: isListed && advertise !== undefined ? { ...peers, [id]: advertise } : peers,
    bootstrap: resolveFlag(options, "bootstrap", true),
    autopilot: resolveAutopilot(options.autopilot ?? true, isPermanent, raft.electionTimeoutMaxMs),
    raft,
    client: resolveClient(options, raft.electionTimeoutMaxMs),
    ...(seeds === undefined ? {} : { seeds }),
    pid: process.pid,
    isVolatile: dataDir === undefined,
    minRevision: resolveMinRevision(options),
    revisionFromClock: !resolveFlag(options, "smallRevisions", dataDir === undefined),
    signal: options.signal,
  };
  const { allowedHosts: hosts = [] } = options;
  if (resolveFlag(options, "ui", false) && listen === undefined)
    throw invalid("ui requires a listen address");
  if (!Array.isArray(hosts)) throw invalid("allowedHosts must be an array");
  const advertised = [peers?.[id], advertise].filter((address) => address !== undefined);
  const allowedHosts = [...hosts, ...advertised.map((address) => parseAddress(address).host)];
  const hasPeers = !isSingleNode || seeds !== undefined;
  const isolation = resolveIsolation(options, hasPeers);
  const etcd = options.etcd === undefined ? undefined : resolveEtcd(options.etcd, options);
  return Object.freeze({
    node: Object.freeze(node),
    etcd,
    nodeId: id,
    allowedHosts,
    dataDir,
    isolation,
    hasPeers,
  });
}

function checkDirectory({ dataDir, memory, directoryWaitMs = 0 }: JoinOptions): void {
  if (!Number.isSafeInteger(directoryWaitMs) || directoryWaitMs < 0)
    throw invalid(`directoryWaitMs must be an integer of at least 0, but is ${directoryWaitMs}`);
  if (dataDir === undefined) return;
  if (typeof dataDir !== "string" || dataDir.trim() === "")
    throw invalid(`dataDir must be the path of a directory, but is ${JSON.stringify(dataDir)}`);
  if (memory) throw invalid(`memory and dataDir (${dataDir}) cannot be used together`);
}

function resolveFlag(
  options: JoinOptions,
  name: "bootstrap" | "smallRevisions" | "ui",
  byDefault: boolean,
): boolean {
  const { [name]: value = byDefault } = options;
  if (typeof value !== "boolean") throw invalid(`${name} must be true or false`);
  return value;
}

function resolveIsolation(options: JoinOptions, hasPeers: boolean): Isolation {
  // `logger` and `signal` need not be copied, because a worker or child process uses them through messages.
  const { isolation, logger, signal, ...copied } = checkNodeOptions("join", options);
  if (isolation !== undefined && !["inline", "worker", "process"].includes(isolation)) {
    throw invalid(`isolation must be "worker", "process" or "inline", but is ${String(isolation)}`);
  }
  // Check `network`, `clock` and `random` by name. `isCloneable` would accept them, because cloning a class instance
  // succeeds, although it drops the methods.
  const local = Object.entries(copied).find(
    ([name, value]) => ["network", "clock", "random"].includes(name) || !isCloneable(value),
  );
  if (local === undefined) return isolation ?? (hasPeers ? "worker" : "inline");
  if (isolation === undefined || isolation === "inline") return "inline";
  const remedy = local[0] === "machines" ? "Pass the URL of each machine's module" : "Remove it";
  throw invalid(`${local[0]} cannot be copied to a ${isolation}. ${remedy}, or set isolation: "inline"`);
}

function resolveMinRevision({ minRevision = 0 }: JoinOptions): number {
  if (Number.isInteger(minRevision) && minRevision >= 0 && minRevision <= maxStartRevision)
    return minRevision;
  throw invalid(`minRevision must be an integer from 0 to ${maxStartRevision}, but is ${minRevision}`);
}

function resolvePeers({
  id,
  peers: given,
  listen,
  autopilot,
}: JoinOptions): Readonly<Record<string, string>> | undefined {
  if (given === undefined) return undefined;
  const names = Object.keys(given);
  const canJoin = autopilot !== false && names.length > 0;
  if (!names.includes(id) && !(canJoin && listen !== undefined)) {
    const advice = canJoin ? ". To join as an additional node, set listen" : "";
    throw invalid(
      `peers must include this node (${id}), but lists ${names.join(", ") || "no nodes"}${advice}`,
    );
  }
  const limit = autopilot === false ? maxVoters : maxPeers;
  if (names.length > limit) throw invalid(`peers lists ${names.length} nodes, but the limit is ${limit}`);
  const peers: Record<string, string> = {};
  for (const [name, address] of Object.entries(given)) {
    if (!isNodeId(name)) throw invalid(`peers contains the invalid node id ${JSON.stringify(name)}`);
    const parsed = parseAddress(address);
    if (parsed.port === 0 && names.length > 1) {
      throw invalid(
        `The address of node ${name} in peers (${address}) cannot use port 0, because other nodes must know the port`,
      );
    }
    const duplicate = Object.entries(peers).find(([, other]) => other === formatAddress(parsed));
    if (duplicate !== undefined)
      throw invalid(`peers gives nodes ${duplicate[0]} and ${name} the same address, ${address}`);
    peers[name] = formatAddress(parsed);
  }
  return Object.freeze(peers);
}

function resolveSeeds(options: JoinOptions): NodeOptions["seeds"] {
  const { id, seeds, learner, peers, listen, dataDir, memory } = options;
  if (seeds === undefined) {
    if (learner) throw invalid("learner requires seeds, because a learner can only join a running cluster");
    return undefined;
  }
  if (peers !== undefined) {
    throw invalid(
      "peers and seeds cannot be used together. Use seeds if autopilot is off or learner is set. Otherwise, use peers",
    );
  }
  if (listen === undefined)
    throw invalid(`seeds requires listen, so that the other members can reach node ${id}`);
  if (parseAddress(listen).port === 0) {
    throw invalid(
      `listen (${listen}) cannot use port 0 with seeds, because a member must keep its port across restarts`,
    );
  }
  if (dataDir === undefined && memory !== true) {
    throw invalid(`Node ${id} requires dataDir to join a cluster`);
  }
  const { endpoints } = resolveClientOptions({ endpoints: seeds });
  return Object.freeze({ endpoints, votes: learner !== true });
}

/** A node that is not listed in `peers` must send its address when it joins. That address defaults to `listen`. */
function resolveAdvertise(
  { id, advertise, peers = {} }: JoinOptions,
  listen: string | undefined,
  onlyJoins: boolean,
): string | undefined {
  if (advertise === undefined && !onlyJoins) return undefined;
  if (listen === undefined) throw invalid("advertise requires listen");
  const address = formatAddress(parseAddress(advertise ?? listen));
  if (/^wss?:\/\/(0\.0\.0\.0|\[::\]):|:0$/.test(address)) {
    throw invalid(
      `Other members cannot connect to ${address}. Set advertise to an address that they can reach`,
    );
  }
  const [owner = id] =
    Object.entries(peers).find(([, other]) => formatAddress(parseAddress(other)) === address) ?? [];
  if (owner !== id)
    throw invalid(`Node ${id} cannot use ${address}, because peers gives that address to node ${owner}`);
  return address;
}

function resolveListen(
  id: string,
  options: JoinOptions,
  peers: Readonly<Record<string, string>> | undefined,
): string | undefined {
  const listen = options.listen ?? peers?.[id];
  if (listen === undefined) return undefined;
  const { port } = parseAddress(listen);
  if (port === 0 && peers !== undefined) {
    throw invalid(
      `listen (${listen}) cannot use port 0 with peers, because other nodes connect to ${peers[id] ?? "a fixed port"}`,
    );
  }
  checkListenAddress(listen, options);
  return listen;
}

function resolveRaft(options: JoinOptions): NodeOptions["raft"] {
  const { heartbeatMs = 50, electionTimeoutMs = { min: 150, max: 300 } } = options;
  const { min, max } = checkNestedOptions("electionTimeoutMs", electionTimeoutMs);
  const { priority = 1, diskStallMs = 2_000 } = options;
  for (const [name, value] of Object.entries({
    heartbeatMs,
    "electionTimeoutMs.min": min,
    "electionTimeoutMs.max": max,
    priority,
    diskStallMs,
  })) {
    if (!Number.isSafeInteger(value) || value < 1)
      throw invalid(`${name} must be a positive integer, but is ${value}`);
  }
  if (min >= max) {
    throw invalid(
      `electionTimeoutMs.min (${min}) must be less than electionTimeoutMs.max (${max}), ` +
        "because equal timeouts cause split votes",
    );
  }
  if (heartbeatMs * 2 > min) {
    throw invalid(
      `heartbeatMs (${heartbeatMs}) must be at most half of electionTimeoutMs.min (${min}). ` +
        "Otherwise one late heartbeat starts an election",
    );
  }
  if (priority > maxPriority) throw invalid(`priority must be from 1 to ${maxPriority}, but is ${priority}`);
  return Object.freeze({
    heartbeatMs,
    electionTimeoutMinMs: min,
    electionTimeoutMaxMs: max,
    priority,
    diskStallMs,
    ...resolveSnapshots(options.snapshots ?? {}),
  });
}

function resolveSnapshots(options: SnapshotOptions): RaftOptions {
  const names = {
    everyEntries: "snapshotEntries",
    everyBytes: "snapshotBytes",
    trailingEntries: "compactionTailEntries",
    maxBytesPerSecond: "maxSnapshotBytesPerSecond",
  } as const satisfies Record<keyof SnapshotOptions, keyof RaftOptions>;
  const resolved: Partial<Record<keyof RaftOptions, number>> = {};
  for (const [name, value] of Object.entries(checkNestedOptions("snapshots", options))) {
    if (value === undefined) continue;
    const minimum = name === "trailingEntries" ? 0 : 1;
    if (!Number.isSafeInteger(value) || value < minimum) {
      throw invalid(`snapshots.${name} must be an integer of at least ${minimum}, but is ${value}`);
    }
    resolved[names[name as keyof SnapshotOptions]] = value;
  }
  return resolved;
}

function resolveClient(options: JoinOptions, electionTimeoutMaxMs: number): NodeOptions["client"] {
  const { requestTimeoutMs, sessionTtlMs, followUnrelatedCluster } = options;
  const { endpoints: _, ...client } = resolveClientOptions({
    endpoints: ["ws://in-process:1"],
    followUnrelatedCluster,
    ...(requestTimeoutMs === undefined ? {} : { requestTimeoutMs }),
    ...(sessionTtlMs === undefined ? {} : { sessionTtlMs }),
  });
  const minTtlMs = 4 * electionTimeoutMaxMs;
  if (client.sessionTtlMs < minTtlMs) {
    throw invalid(
      `sessionTtlMs (${client.sessionTtlMs}) must be at least ${minTtlMs}, four times electionTimeoutMs.max ` +
        `(${electionTimeoutMaxMs}), so that sessions survive a leader change`,
    );
  }
  return Object.freeze(client);
}

function invalid(message: string): QuorateError {
  return new QuorateError("INVALID_OPTIONS", `${message}.`);
}

/** The validated options from which a node is assembled. */
export interface NodeOptions {
  readonly id: string;
  /** The listen address for peers and clients. If undefined, the node accepts no external connections. */
  readonly listen: string | undefined;
  /** Addresses by node id. If undefined, the node forms a single-node cluster at its bound address. */
  readonly peers: Readonly<Record<string, string>> | undefined;
  readonly raft: Required<
    Pick<RaftOptions, "heartbeatMs" | "electionTimeoutMinMs" | "electionTimeoutMaxMs">
  > &
    RaftOptions;
  readonly client: Omit<ResolvedClientOptions, "endpoints">;
  /** Members of a running cluster. An uninitialized node sends them a join request before it starts. */
  readonly seeds?: {
    readonly endpoints: readonly string[];
    readonly votes: boolean;
  };
  /** The address that this node advertises if `peers` does not list the node. Default: the bound address. */
  readonly advertise?: string | undefined;
  /** See `JoinOptions.bootstrap`. */
  readonly bootstrap?: boolean | undefined;
  /** If undefined, autopilot is off. */
  readonly autopilot?: AutopilotSettings | undefined;
  /** Aborts the waits during startup. */
  readonly signal?: AbortSignal | undefined;
  readonly pid: number;
  /** See `JoinOptions.minRevision`. */
  readonly minRevision?: number | undefined;
  /** Starts the revisions of a new cluster at the wall clock. See `JoinOptions.smallRevisions`. Default false. */
  readonly revisionFromClock?: boolean | undefined;
  /** True if the node has no data directory. Default false. */
  readonly isVolatile?: boolean | undefined;
  /** Overrides the newest supported state machine version, for upgrade tests. */
  readonly machineVersion?: number;
  /** See `StartOptions.turnBudgetMs`. */
  readonly turnBudgetMs?: number | undefined;
  readonly limits?: Partial<ServerLimits>;
}

const join: OptionNames<JoinOptions & { readonly env: unknown }> = {
  id: true,
  peers: true,
  seeds: true,
  bootstrap: true,
  learner: true,
  listen: true,
  advertise: true,
  autopilot: true,
  dataDir: true,
  directoryWaitMs: true,
  env: true,
  memory: true,
  isolation: true,
  secret: true,
  secretFile: true,
  tls: true,
  insecure: true,
  allowedHosts: true,
  ui: true,
  etcd: true,
  signal: true,
  logger: true,
  heartbeatMs: true,
  electionTimeoutMs: true,
  priority: true,
  minRevision: true,
  smallRevisions: true,
  diskStallMs: true,
  snapshots: true,
  machines: true,
  requestTimeoutMs: true,
  sessionTtlMs: true,
  followUnrelatedCluster: true,
  network: true,
  clock: true,
  random: true,
};
const snapshots: OptionNames<SnapshotOptions> = {
  everyEntries: true,
  everyBytes: true,
  trailingEntries: true,
  maxBytesPerSecond: true,
};
const electionTimeoutMs: OptionNames<NonNullable<JoinOptions["electionTimeoutMs"]>> = {
  min: true,
  max: true,
};
const close: OptionNames<CloseOptions> = { leave: true };
const transfer: OptionNames<TransferOptions> = { target: true, signal: true };

export const nodeOptions: OptionsByCall = {
  join,
  "cluster.close": close,
  "node.transferLeadership": transfer,
};
/** The nested options of `join()`. */
const nestedOptions: Readonly<Record<"snapshots" | "electionTimeoutMs", OptionsByCall[string]>> = {
  snapshots,
  electionTimeoutMs,
};

/** Returns a copy of the options. Throws `INVALID_OPTIONS` if `call` does not accept one of them. */
export function checkNodeOptions<Options>(call: string, given: Options): Options {
  return checkOptionsIn({ ...nodeOptions, ...clientOptions }, call, given);
}

export function checkNestedOptions<Options>(
  option: "snapshots" | "electionTimeoutMs",
  given: Options,
): Options {
  rejectUnknownOptions(given, { call: `${option} of join()`, names: nestedOptions[option] });
  return given;
}

export function isCloneable(value: unknown): boolean {
  try {
    structuredClone(value);
    return true;
  } catch {
    return false;
  }
}
