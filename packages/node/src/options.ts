/**
 * The options of `join()`. Unsafe or conflicting options are rejected before any directory or port is opened.
 *
 * To add an option, add it to `JoinOptions` and to `joinOptions`. Its variable, flag and config field follow from
 * `setting`, and its row in the reference from its docstring. Add the variable to `knownVariables` too.
 */

import { invalidArgument, type Logger, listFormat, type TextFormat } from "@quorate/base";
import {
  abortSignal,
  boolean,
  dependingOn,
  durationSetting,
  filePath,
  integer,
  listOf,
  type OptionSet,
  oneOf,
  optionSet,
  type Parsed,
  recordOf,
  required,
  satisfying,
  setting,
  unchecked,
  withDefault,
} from "@quorate/base/options";
import type { StopOptions } from "@quorate/client";
import {
  checkOptionsIn,
  clientOptions,
  clientSettings,
  type OptionsByCall,
  type PortOptions,
  portOptions,
  type ResolvedClientOptions,
  resolveClientOptions,
  stopOptions,
} from "@quorate/client/internal";
import type { ServerLimits } from "@quorate/kv";
import type { StoreThresholds } from "@quorate/kv/machine";
import { maxStartRevision } from "@quorate/protocol";
import { isNodeId, maxVoters, type NodeId } from "@quorate/raft/types";
import type { CredentialOptions, TlsOptions } from "@quorate/transport";
import {
  allowedHosts,
  checkListenAddress,
  endpoint,
  listenAddress,
  parseAddress,
  tlsOptions,
} from "@quorate/transport/links";
import {
  type AutopilotOptions,
  type AutopilotSettings,
  autopilotOptions,
  resolveAutopilot,
} from "./autopilot/options.ts";
import { type EtcdOptions, type EtcdSettings, etcdOptions, resolveEtcd } from "./etcdOptions.ts";
import type { MachineSource } from "./machineCode/runner.ts";
import {
  type ResolvedTuning,
  resolveTuning,
  type TuningOptions,
  type TuningSettings,
  tuning,
} from "./raftAdapter/tuning.ts";

export type Isolation = "inline" | "worker" | "process";

export interface JoinOptions extends CredentialOptions, TuningOptions {
  /** The node's name, which must stay the same across restarts. It has 1 to 63 letters, digits, `-` or `_`. */
  readonly id: string;
  /**
   * Maps each node id to the node's address, for up to 64 nodes. Use the same list on every node. A node without data
   * joins the cluster of the listed nodes. If no cluster exists, the listed nodes bootstrap a new cluster as soon as
   * all of them are running. A node that is not listed requires `listen` and never bootstraps. Without this option,
   * `seeds` and `env`, the node forms a single-node cluster.
   */
  readonly peers?: Readonly<Record<string, string>>;
  /**
   * Makes the node join a running cluster through the members at these addresses. Use this option instead of `peers`. A
   * node whose data directory was wiped replaces the member that has the same id. It is safe to keep this option after
   * the node has joined.
   */
  readonly seeds?: readonly string[];
  /**
   * Declares that the node is a cluster of its own, as in development. With `env`, a new node requires this option,
   * `peers` or `seeds`, so that a lost variable cannot give each replica its own cluster.
   */
  readonly singleNode?: boolean | undefined;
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
  /**
   * The directory for the log and snapshots. A node that listens or has `env` requires this option or `memory`. Any
   * other node runs in memory without it.
   */
  readonly dataDir?: string;
  /**
   * How long to wait for `dataDir` if another node has it open, for example in a previous process that is still
   * stopping. `quorate node` waits 5 s. Default 10,000.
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
   * - `"inline"`: the calling thread. The default for a single node. Also used if an option such as `machines` cannot
   *   be copied to another thread.
   */
  readonly isolation?: Isolation | undefined;
  /**
   * Turns authentication off. Anyone who reaches the port then has full access, even from another account or machine.
   * If a peer secret is set, authentication stays on.
   */
  readonly insecure?: boolean;
  /**
   * Additional host names of this node, without ports. Applies only if the node requires neither a secret nor client
   * certificates. To prevent DNS rebinding, the node responds with HTTP 403 if the `Host` header of a request has an
   * unknown name. Loopback names and this node's own addresses are always allowed. `"*"` allows any name.
   */
  readonly allowedHosts?: readonly string[] | undefined;
  /** Serves the dashboard at `/ui` on the listen address. `quorate node` does so by default. Default: false. */
  readonly ui?: boolean | undefined;
  /**
   * Serves the etcd v3 API on a second port, with the node's `tls`, users and roles. Off the loopback interface, it
   * requires mutual TLS, a secret or `insecure`. Default: off.
   */
  readonly etcd?: EtcdOptions | undefined;
  /**
   * Aborts the startup while the node waits for its directory, for its listen address or for the `seeds`. The last
   * two waits take at most 30 s each. Has no effect once the node has started.
   */
  readonly signal?: AbortSignal | undefined;
  /** A pino-compatible logger. Default: no logging. */
  readonly logger?: Logger;
  /**
   * The leader raises the store revision to this value before the next write, so all new fencing tokens are
   * higher. Set this option on every node if tokens above the first revision are in use. The option has no
   * effect once the revision has reached this value. Must be an integer from 0 to 8e15. Default 0.
   */
  readonly minRevision?: number | undefined;
  /**
   * Makes a new cluster count its revisions and fencing tokens from 1. Otherwise they start at 100 for each
   * millisecond since 2026, and are therefore higher than the tokens of any earlier cluster. Set this option on every
   * node, and only for demonstrations. Default false.
   */
  readonly smallRevisions?: boolean | undefined;
  /**
   * The application-defined state machines that this node runs, at most 32. Each item is either a machine definition or
   * the URL of a module that has a definition as its default export. Functions cannot cross threads, so passing a
   * definition directly requires inline isolation.
   */
  readonly machines?: readonly MachineSource[];
  /** The timeout for requests of the returned client, including retries. Default 5,000. */
  readonly requestTimeoutMs?: number;
  /**
   * How long the client's session survives without keep-alives. Must be at least four times the maximum
   * election timeout (`electionTimeoutMs.max`). Default 15,000.
   */
  readonly sessionTtlMs?: number;
  /** What ends the sessions of the returned client if its process dies, as for `connect()`. Default witness. */
  readonly failureDetector?: "witness" | "connection" | "ttl" | undefined;
  /** Lets the returned client switch to an unrelated cluster, as for `connect()`. Default false. */
  readonly followUnrelatedCluster?: boolean | undefined;
}

export interface CloseOptions extends StopOptions {
  /**
   * Removes the node from the cluster first, unless it is the only member. If the removal does not succeed in time, the
   * node stops anyway, and `close()` rejects. If autopilot is on, the node joins again at its next start.
   * Default false.
   */
  readonly leave?: boolean | undefined;
}

/** The maximum number of nodes that a bootstrap message can list. */
const maxPeers = 64;

const nodeId = satisfying<string>(
  "1 to 63 letters, digits, - and _, starting with a letter or digit",
  (value) => typeof value === "string" && isNodeId(value),
);

const peersFormat: TextFormat = {
  expected: "a list such as a=host:port,b=host:port with distinct ids",
  parse(value) {
    const pairs = listFormat.parse(value)?.map((item) => item.split(/\s*=\s*/)) ?? [[]];
    const peers: object = Object.fromEntries(pairs);
    return pairs.every((pair) => pair.length === 2) && Object.keys(peers).length === pairs.length
      ? peers
      : undefined;
  },
};

const client = clientSettings.entries;
const autopilot = dependingOn<boolean | AutopilotOptions>((value) =>
  typeof value === "boolean" ? boolean : autopilotOptions,
);
const tls = optionSet<TlsOptions>({
  ...tlsOptions.entries,
  certFile: setting(filePath, "--tls-cert FILE", "certificate to present (default: QUORATE_TLS_CERT)"),
  keyFile: setting(filePath, "--tls-key FILE", "private key of the certificate (default: QUORATE_TLS_KEY)"),
  caFile: setting(
    filePath,
    "--tls-ca FILE",
    "CA of node and client certificates; turns on mutual TLS (default: QUORATE_TLS_CA)",
  ),
});

type Defaulted = "bootstrap" | "autopilot" | "directoryWaitMs" | keyof TuningOptions;

/** The options of `join()` with their defaults. They are plain data if the given options are. */
export type JoinSettings = Parsed<JoinOptions & PortOptions, Defaulted> & TuningSettings;

export const joinOptions: OptionSet<JoinOptions & PortOptions & { readonly env?: unknown }, Defaulted> =
  optionSet({
    id: setting(required(nodeId), "--id ID", "node ID"),
    peers: setting(
      { ...recordOf(listenAddress), format: peersFormat },
      "--peers LIST",
      "nodes to bootstrap with or to join: a=ws://host:port,b=...",
    ),
    seeds: setting(
      listOf(endpoint, 1, maxPeers),
      "--seeds ADDRESSES",
      "join a running cluster through these members",
    ),
    singleNode: setting(boolean),
    bootstrap: setting(
      withDefault(boolean, true),
      "--no-bootstrap",
      "never create a cluster; without data, wait for an existing one",
    ),
    learner: setting(boolean, "--learner", "join as a non-voting member"),
    listen: setting(
      listenAddress,
      "--listen ADDRESS",
      "ws://host:port or wss://host:port that the node listens on",
    ),
    advertise: setting(
      listenAddress,
      "--advertise ADDRESS",
      "address that other nodes connect to (default: from --peers, or --listen)",
    ),
    autopilot: setting(
      { ...withDefault(autopilot, true), format: boolean.format, entries: autopilotOptions.entries },
      "--no-autopilot",
      "turn autopilot off",
    ),
    dataDir: setting(filePath, "--data-dir DIR", "data directory"),
    directoryWaitMs: durationSetting(withDefault(integer(0), 10_000)),
    env: unchecked,
    memory: boolean,
    isolation: setting(oneOf(["worker", "process", "inline"])),
    secret: setting(unchecked),
    secretFile: setting(
      filePath,
      "--secret-file FILE",
      "peer secrets, one per line (default: QUORATE_SECRET_FILE, or use QUORATE_SECRET)",
    ),
    tls,
    insecure: setting(
      boolean,
      "--insecure",
      "admit anyone, also other accounts and machines (unless a peer secret is set)",
    ),
    allowedHosts: setting(
      allowedHosts,
      "--allowed-hosts NAMES",
      "this node's other host names, comma-separated (needed only if authentication is off)",
    ),
    ui: setting(boolean, "--no-ui", "do not serve the dashboard at /ui"),
    etcd: etcdOptions,
    signal: abortSignal,
    logger: unchecked,
    heartbeatMs: tuning.heartbeatMs,
    electionTimeoutMs: tuning.electionTimeoutMs,
    priority: tuning.priority,
    minRevision: setting(
      withDefault(integer(0, maxStartRevision), 0),
      "--min-revision N",
      "make new revisions and fencing tokens greater than N",
    ),
    smallRevisions: setting(
      boolean,
      "--small-revisions",
      "count a new cluster's revisions and fencing tokens from 1 (for development)",
    ),
    diskStallMs: tuning.diskStallMs,
    snapshots: tuning.snapshots,
    machines: unchecked,
    requestTimeoutMs: client.requestTimeoutMs,
    sessionTtlMs: client.sessionTtlMs,
    failureDetector: client.failureDetector,
    followUnrelatedCluster: client.followUnrelatedCluster,
    ...portOptions,
  });

export const nodeOptions: OptionsByCall = {
  join: joinOptions,
  "cluster.close": optionSet<CloseOptions>({ ...stopOptions.entries, leave: boolean }),
  "node.waitUntilReady": stopOptions,
};

/** Returns a frozen copy of the options, with their defaults. Throws `INVALID_ARGUMENT` if an option is invalid. */
export function checkNodeOptions<Options>(call: string, given: Options): Options {
  return checkOptionsIn({ ...clientOptions, ...nodeOptions }, call, given);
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

/** Rejects contradictory options, and derives the defaults that depend on other options. Addresses must be full. */
export function resolveJoinOptions(options: JoinSettings): ResolvedJoin {
  const { id, dataDir, memory } = options;
  const peers = resolvePeers(options);
  const isSingleNode = peers === undefined || Object.keys(peers).every((name) => name === id);
  if (memory && dataDir !== undefined) {
    throw invalidArgument(`memory and dataDir (${dataDir}) cannot be used together`);
  }
  const raft = resolveTuning(options);
  const seeds = resolveSeeds(options);
  const hasPeers = !isSingleNode || seeds !== undefined;
  if (options.singleNode && hasPeers) {
    throw invalidArgument("singleNode (QUORATE_SINGLE_NODE) cannot be used with other peers or with seeds");
  }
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
    bootstrap: options.bootstrap,
    autopilot: resolveAutopilot(options.autopilot, isPermanent, raft.electionTimeoutMaxMs),
    raft,
    client: resolveClient(options, raft.electionTimeoutMaxMs),
    ...(seeds === undefined ? {} : { seeds }),
    pid: process.pid,
    isVolatile: dataDir === undefined,
    minRevision: options.minRevision,
    revisionFromClock: !options.smallRevisions,
    signal: options.signal,
  };
  if (options.ui && listen === undefined) throw invalidArgument("ui requires a listen address");
  const advertised = [peers?.[id], advertise].filter((address) => address !== undefined);
  const allowedHosts = [
    ...(options.allowedHosts ?? []),
    ...advertised.map((address) => parseAddress(address).host),
  ];
  const isolation = resolveIsolation(options, hasPeers);
  const etcd = options.etcd === undefined ? undefined : resolveEtcd(options.etcd, options);
  return Object.freeze({
    node: Object.freeze(node),
    etcd,
    nodeId: id as NodeId,
    allowedHosts,
    dataDir,
    isolation,
    hasPeers,
  });
}

function resolveIsolation(options: JoinSettings, hasPeers: boolean): Isolation {
  // `logger` and `signal` need not be copied, because a worker or child process uses them through messages.
  const { isolation, logger, signal, ...copied } = options;
  // Check `network`, `clock` and `random` by name. `isCloneable` would accept them, because cloning a class instance
  // succeeds, although it drops the methods.
  const local = Object.entries(copied).find(
    ([name, value]) => ["network", "clock", "random"].includes(name) || !isCloneable(value),
  );
  if (local === undefined) return isolation ?? (hasPeers ? "worker" : "inline");
  if (isolation === undefined || isolation === "inline") return "inline";
  const remedy = local[0] === "machines" ? "Pass the URL of each machine's module" : "Remove it";
  throw invalidArgument(
    `${local[0]} cannot be copied to a ${isolation}. ${remedy}, or set isolation: "inline"`,
  );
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
    throw invalidArgument(
      `peers must include this node (${id}), but lists ${names.join(", ") || "no nodes"}${advice}`,
    );
  }
  const limit = autopilot === false ? maxVoters : maxPeers;
  if (names.length > limit) {
    throw invalidArgument(`peers lists ${names.length} nodes, but the limit is ${limit}`);
  }
  for (const [name, address] of Object.entries(given)) {
    if (!isNodeId(name)) throw invalidArgument(`peers contains the invalid node id ${JSON.stringify(name)}`);
    if (parseAddress(address).port === 0 && names.length > 1) {
      throw invalidArgument(
        `The address of node ${name} in peers (${address}) cannot use port 0, because other nodes must know the port`,
      );
    }
    const owner = ownerOf(address, given);
    if (owner !== name) {
      throw invalidArgument(`peers gives nodes ${owner} and ${name} the same address, ${address}`);
    }
  }
  return Object.freeze(given);
}

/** Returns the first node that has `address`. Host names ignore case. */
function ownerOf(address: string, peers: Readonly<Record<string, string>>): string | undefined {
  return Object.keys(peers).find((name) => peers[name]?.toLowerCase() === address.toLowerCase());
}

function resolveSeeds(options: JoinOptions): NodeOptions["seeds"] {
  const { id, seeds, learner, peers, listen } = options;
  if (seeds === undefined) {
    if (learner) {
      throw invalidArgument("learner requires seeds, because a learner can only join a running cluster");
    }
    return undefined;
  }
  if (peers !== undefined) {
    throw invalidArgument(
      "peers and seeds cannot be used together. Use seeds if autopilot is off or learner is set. Otherwise, use peers",
    );
  }
  if (listen === undefined) {
    throw invalidArgument(`seeds requires listen, so that the other members can reach node ${id}`);
  }
  if (parseAddress(listen).port === 0) {
    throw invalidArgument(
      `listen (${listen}) cannot use port 0 with seeds, because a member must keep its port across restarts`,
    );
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
  if (listen === undefined) throw invalidArgument("advertise requires listen");
  const address = advertise ?? listen;
  if (/^wss?:\/\/(0\.0\.0\.0|\[::\]):|:0$/.test(address)) {
    throw invalidArgument(
      `Other members cannot connect to ${address}. Set advertise to an address that they can reach`,
    );
  }
  const owner = ownerOf(address, peers) ?? id;
  if (owner !== id) {
    throw invalidArgument(
      `Node ${id} cannot use ${address}, because peers gives that address to node ${owner}`,
    );
  }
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
    throw invalidArgument(
      `listen (${listen}) cannot use port 0 with peers, because other nodes connect to ${peers[id] ?? "a fixed port"}`,
    );
  }
  checkListenAddress(listen, options);
  return listen;
}

function resolveClient(options: JoinOptions, electionTimeoutMaxMs: number): NodeOptions["client"] {
  const { endpoints: _, ...client } = resolveClientOptions({ ...options, endpoints: ["ws://in-process:1"] });
  const minTtlMs = 4 * electionTimeoutMaxMs;
  if (client.sessionTtlMs < minTtlMs) {
    throw invalidArgument(
      `sessionTtlMs (${client.sessionTtlMs}) must be at least ${minTtlMs}, four times electionTimeoutMs.max ` +
        `(${electionTimeoutMaxMs}), so that sessions survive a leader change`,
    );
  }
  return Object.freeze(client);
}

/** The validated options from which a node is assembled. */
export interface NodeOptions {
  readonly id: string;
  /** The listen address for peers and clients. If undefined, the node accepts no external connections. */
  readonly listen: string | undefined;
  /** Addresses by node id. If undefined, the node forms a single-node cluster at its bound address. */
  readonly peers: Readonly<Record<string, string>> | undefined;
  readonly raft: ResolvedTuning;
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
  /** Overrides the newest supported cluster version, for upgrade tests. */
  readonly supportedVersion?: number | undefined;
  readonly thresholds?: StoreThresholds;
  /** See `StartOptions.turnBudgetMs`. */
  readonly turnBudgetMs?: number | undefined;
  readonly limits?: Partial<ServerLimits>;
}

export function isCloneable(value: unknown): boolean {
  try {
    structuredClone(value);
    return true;
  } catch {
    return false;
  }
}
