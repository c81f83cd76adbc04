/**
 * Builds a node from its ports. A node consists of the log, the peer transport, the state machine, the server for
 * clients, and a local client that reaches the node without a socket.
 *
 *     client ─ loopback ─┐                      ┌─ peers
 *                        ├─ server ─ RaftNode ──┤
 *     other clients ─────┘     machine          └─ log
 *
 * `join()` passes real ports and the simulator passes simulated ones, so both run the same code.
 */

import {
  type Accept,
  type Caller,
  type Cancel,
  type Clock,
  type HandshakeResult,
  type Hello,
  type Listener,
  type Logger,
  type Network,
  type Notice,
  notices,
  type Random,
} from "@quorate/base";
import type { Cluster, TransferResult } from "@quorate/client";
import {
  type ClientCluster,
  type ClusterOptions,
  type ClusterPorts,
  createCluster,
} from "@quorate/client/internal";
import {
  createClientServer,
  createMachineHost,
  defaultServerLimits,
  followingQuota,
  type Lifelines,
  type MachineHost,
  type WitnessPorts,
} from "@quorate/kv";
import type { MachineCode } from "@quorate/kv/machine";
import type { CommandResult, JobState } from "@quorate/protocol";
import {
  type LogStore,
  memberId,
  type NodeStatus,
  type StartOptions,
  type StateMachine,
  startNode,
  type TransferOptions,
  type Transport,
} from "@quorate/raft";
import {
  createTransport,
  linkSettingsFor,
  memoryNetwork,
  onBehalfOf,
  peerRole,
} from "@quorate/transport/links";
import { membershipService } from "./autopilot/requests.ts";
import { EmbeddedClient, type OwnNode } from "./embeddedClient.ts";
import { AlarmScan } from "./jobs/jobAlarms.ts";
import { NodeLifecycle, type Replica } from "./lifecycle.ts";
import { type CloseOptions, checkNodeOptions, type NodeOptions } from "./options.ts";
import { retryAtStartup } from "./startupRetry.ts";

export interface NodePorts {
  /** An open log. It is closed when the node closes or fails to start. */
  readonly log: LogStore;
  /**
   * Archives the closed log and opens an empty one. With the new log, the node can join a cluster but cannot bootstrap
   * a cluster (see `joinOnly`). Returns the ports that replace the node's previous ports. Autopilot requires this
   * function.
   */
  readonly renew?: (old: NodeStatus) => Promise<Pick<NodePorts, "log" | "observer" | "wrap">>;
  /** Called when the node rejoins its cluster. `replica` contains the new Raft node, state machine and server. */
  readonly renewed?: (replica: Replica) => void;
  readonly network: Network;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Keeps the process alive until the returned function is called. See `ClusterPorts`. */
  readonly hold?: () => Cancel;
  /** See `ClusterPorts`. */
  readonly holder?: string;
  readonly lifeline?: ClusterPorts["lifeline"];
  /** Makes the node a witness for the processes on its host. A closing node waits for `saved`. */
  readonly lifelines?: (Lifelines & { readonly saved?: Promise<void> }) | undefined;
  /**
   * Stops the application's client. Used if that client runs in another thread. The node keeps serving until the client
   * has stopped.
   */
  readonly stopClient?: ((reason: string, hasFailed: boolean) => Promise<void>) | undefined;
  /** The open etcd port, if any. It is closed when the node closes or fails to start. */
  readonly etcd?: { urlFor(address: string): string; close(): Promise<void> } | undefined;
  /** Returns additional warnings for `status` and `health`. */
  readonly warnings?: (quotaBytes: number) => readonly Notice[];
  readonly observer?: StartOptions<unknown>["observer"];
  /** The application-defined machines that this node runs, by name. */
  readonly machines?: ReadonlyMap<string, MachineCode>;
  /** Lets checkers intercept calls to the state machine and the transport. */
  readonly wrap?: {
    machine(host: MachineHost): StateMachine<CommandResult>;
    transport(transport: Transport): Transport;
  };
}

/** The embedded node. */
export interface NodeControl {
  readonly id: string;
  /** The advertised address, with the port that was actually bound. */
  readonly address: string;
  /** The advertised URL of the etcd API, if the `etcd` option is set. */
  readonly etcdUrl: string | undefined;
  /**
   * Returns the node's status. For a node in a worker or child process, the result is a cached copy, which is updated
   * every 50 ms and whenever the node responds to a call.
   */
  status(): NodeStatus;
  /** Transfers leadership from this node to another. See `RaftNode.transferLeadership`. */
  transferLeadership(options?: TransferOptions): Promise<TransferResult>;
  /**
   * Resolves when the node is closed. Rejects with the cause if the node stops on its own. For example, the error is
   * `REMOVED` if an operator removed the node, and `NODE_CRASHED` if its thread or process died.
   */
  readonly closed: Promise<void>;
}

/** A cluster client with an embedded node. `close()` also stops the node. */
export interface NodeCluster extends Cluster {
  readonly node: NodeControl;
  /**
   * Closes the client and stops the node. If the quorum needs the node, it stays while other members drain their jobs,
   * for at most 2 s beyond `timeoutMs`. Idempotent. Rejects only with `INVALID_ARGUMENT`.
   */
  close(options?: CloseOptions): Promise<void>;
}

/** `raft`, `host` and `server` are replaced if the node rejoins its cluster. */
export interface AssembledNode extends NodeCluster, Replica {
  readonly local: LocalEndpoint;
}

/** Lets a client in another thread take the place of the local client. */
interface LocalEndpoint extends OwnNode {
  readonly options: ClusterOptions;
  accept(hello: Hello): HandshakeResult;
  /** Returns a new client that has only the permissions of `caller`. Close that client before you close the node. */
  clientFor(caller: Caller): ClientCluster;
}

/** The placeholder address of a node without a listener. Only the local client uses it. */
const inProcessAddress = "ws://in-process:1";

export async function assembleNode(ports: NodePorts, options: NodeOptions): Promise<AssembledNode> {
  const acceptor = new Acceptor();
  let listener: Listener | undefined;
  try {
    if (options.listen !== undefined) {
      listener = await listenWithRetry(ports, options.listen, acceptor, options.signal);
    }
    const address = options.peers?.[options.id] ?? options.advertise ?? listener?.address ?? inProcessAddress;
    const loopback = memoryNetwork({ defer: (fn) => ports.clock.defer(fn) });
    const local = await loopback.listen(address, acceptor.accept);
    const joins = await joinThroughSeeds(ports, options, address);
    return assemble(ports, options, {
      joins,
      acceptor,
      application: {},
      address,
      loopback,
      listeners: listener ? [local, listener] : [local],
    });
  } catch (error) {
    await listener?.close();
    await ports.etcd?.close();
    await ports.log.close();
    throw error;
  }
}

const listenTimeoutMs = 30_000;

function listenWithRetry(
  ports: NodePorts,
  address: string,
  acceptor: Acceptor,
  signal: AbortSignal | undefined,
): Promise<Listener> {
  return retryAtStartup(ports, {
    goal: `listen at ${address}`,
    transient: "UNAVAILABLE",
    timeoutMs: listenTimeoutMs,
    signal,
    attempt: () => ports.network.listen(address, acceptor.accept),
  });
}

const joinTimeoutMs = 30_000;

/**
 * Sends a join request to the seeds and returns the cluster id. Returns undefined if the node has no seeds,
 * is already initialized or is not needed as a member.
 */
async function joinThroughSeeds(
  { network, clock, random, logger, log, hold }: NodePorts,
  { seeds, client, signal }: NodeOptions,
  address: string,
): Promise<string | undefined> {
  if (seeds === undefined || log.lifecycle.kind !== "uninitialized") return undefined;
  const ports = { network, clock, random, logger, hold };
  const cluster = createCluster(ports, { ...client, session: false, endpoints: seeds.endpoints });
  const { nodeId, incarnation } = log.identity;
  const request = { member: memberId(nodeId, incarnation), endpoint: address, votes: seeds.votes };
  try {
    const { clusterId, members } = await cluster.requestJoin(request, { timeoutMs: joinTimeoutMs, signal });
    return members.some(({ member }) => member === request.member) ? clusterId : undefined;
  } finally {
    await cluster.close();
  }
}

interface Endpoints {
  readonly joins: string | undefined;
  readonly acceptor: Acceptor;
  readonly application: { jobState?: JobState };
  readonly address: string;
  readonly loopback: Network;
  readonly listeners: readonly Listener[];
}

function createHost({ machines, log, logger }: NodePorts, options: NodeOptions): MachineHost {
  const host = createMachineHost(options.supportedVersion, machines, options.thresholds);
  // Without the record, an older release still stops, but only when it reaches the version in the log.
  const record = (): void => {
    if (host.store.version === 1) return;
    void log.requireVersion?.(host.store).catch((err: unknown) => {
      logger.warn({ err }, "Could not record the cluster version in the data directory.");
    });
  };
  host.observe({
    applied({ proposal }) {
      if (proposal?.command.kind === "raiseVersion") record();
    },
    restored: record,
  });
  return host;
}

function startReplica(
  ports: NodePorts,
  options: NodeOptions,
  { acceptor, address, application, joins, listeners }: Endpoints,
  witness: WitnessPorts | undefined,
): Replica {
  const { clock, random, logger, network, log, observer, wrap } = ports;
  const { id, raft: raftOptions, autopilot } = options;
  const peers = options.peers ?? { [id]: address };
  const host = createHost(ports, options);
  const mayBootstrap = options.seeds === undefined && Object.hasOwn(peers, id);
  const linkSettings = linkSettingsFor(raftOptions);
  const transport = createTransport({ network, clock, random, logger, linkSettings });
  const raft = startNode({
    nodeId: id,
    peers,
    joins,
    bootstrap: options.bootstrap,
    autoJoin: autopilot && {
      bootstrapDelayMs: mayBootstrap ? autopilot.bootstrapDelayMs : Number.POSITIVE_INFINITY,
    },
    address,
    isVolatile: options.isVolatile,
    isBound: options.listen === undefined || listeners.at(-1)?.address === address,
    log,
    transport: wrap?.transport(transport) ?? transport,
    machine: wrap?.machine(host) ?? host.machine,
    features: host.features,
    clock,
    random,
    options: raftOptions,
    turnBudgetMs: options.turnBudgetMs,
    logger,
    observer,
  });
  const membership = membershipService(
    { node: raft, host, clock, logger },
    {
      ...raftOptions,
      autopilot,
      configuredPeers: peers,
      mayBootstrap: mayBootstrap && options.bootstrap !== false,
    },
  );
  const alarms = new AlarmScan({ host, clock });
  const server: Replica["server"] = createClientServer(
    { node: raft, host, membership, witness, network, clock, logger },
    {
      pid: options.pid,
      isVolatile: options.isVolatile,
      warnings: () => [
        ...(ports.warnings?.(host.store.limits.quotaBytes) ?? []),
        ...notices("WITNESS_FULL", ...(server.witness?.warnings() ?? [])),
      ],
      jobState: () => application.jobState,
      listAlarms: (guard) => alarms.list(guard),
      minRevision: options.minRevision,
      revisionFromClock: options.revisionFromClock,
      address,
      configuredPeers: peers,
      ...raftOptions,
      limits: followingQuota({ ...defaultServerLimits, ...options.limits }, host.store),
    },
  );
  acceptor.open((hello, ...rest) =>
    hello.role === peerRole ? transport.accept(hello) : server.accept(hello, ...rest),
  );
  return { raft, host, server, alarms };
}

function localEndpoint(
  ports: NodePorts,
  { client, peers = {}, seeds }: NodeOptions,
  listening: Endpoints,
  lifecycle: () => NodeLifecycle,
): LocalEndpoint {
  const { acceptor, address, application } = listening;
  const endpoints = endpointsOf(address, [...Object.values(peers), ...(seeds?.endpoints ?? [])]);
  const options = { ...client, endpoints, preferredEndpoint: address };
  return {
    options,
    address,
    accept: (hello) => acceptor.accept(hello, { kind: "peer" }),
    clientFor: (caller) => createCluster(clientPorts(ports, listening, caller), options),
    status: () => lifecycle().replica.raft.status(),
    setJobState(state) {
      application.jobState = state;
    },
    close: (leave) => lifecycle().close("This cluster object was closed.", leave),
  };
}

function clientPorts(
  { clock, random, logger, network, hold, holder, lifeline }: NodePorts,
  { address, loopback }: Endpoints,
  caller: Caller,
): ClusterPorts {
  const limited = onBehalfOf(withLoopback(address, loopback, network), caller);
  return { network: limited, clock, random, logger, hold, holder, lifeline };
}

function assemble(ports: NodePorts, options: NodeOptions, listening: Endpoints): AssembledNode {
  const { clock, random, logger, network, renew, lifelines } = ports;
  const { address, listeners } = listening;
  const { id, peers = {}, seeds } = options;
  const local = localEndpoint(ports, options, listening, () => lifecycle);
  const embedded = new EmbeddedClient(clientPorts(ports, listening, { kind: "peer" }), local.options, local);
  const client = embedded.cluster;
  const witness: WitnessPorts | undefined = lifelines && {
    lifelines,
    submit: (proposal) => client.raw.request({ kind: "execute", proposal }),
  };
  const replica = startReplica(ports, options, listening, witness);
  const lifecycle: NodeLifecycle = new NodeLifecycle(
    {
      clock,
      logger,
      connect: (more, clusterId) =>
        createCluster(
          { network, clock, random, logger },
          {
            ...options.client,
            session: false,
            followUnrelatedCluster: false,
            clusterId,
            endpoints: [...new Set([...local.options.endpoints.slice(1), ...more])],
          },
        ),
      renew:
        options.autopilot &&
        renew &&
        (async (old) => {
          const changed = await renew(old);
          const empty = startReplica(
            { ...ports, ...changed },
            options,
            { ...listening, joins: undefined },
            witness,
          );
          ports.renewed?.(empty);
          return empty;
        }),
      async stopClient(reason, hasFailed) {
        if (ports.etcd !== undefined) await ports.etcd.close();
        if (ports.stopClient !== undefined) await ports.stopClient(reason, hasFailed);
        await client.stop(reason, hasFailed);
      },
      closeListeners: () => Promise.all([...listeners.map((listener) => listener.close()), lifelines?.saved]),
    },
    { ...options.client, ...options.raft, address, peers, votes: seeds?.votes ?? true },
    replica,
  );
  return {
    ...embedded.publicMethods(),
    local,
    node: nodeControl({ id, address, etcdUrl: ports.etcd?.urlFor(address) }, lifecycle),
    get raft() {
      return lifecycle.replica.raft;
    },
    get host() {
      return lifecycle.replica.host;
    },
    get server() {
      return lifecycle.replica.server;
    },
    get alarms() {
      return lifecycle.replica.alarms;
    },
  };
}

/** Lists the local node first, because the client reaches it without a socket. */
function endpointsOf(address: string, others: readonly string[]): readonly string[] {
  return [...new Set([address, ...others])];
}

/** Returns a network that uses `loopback` to dial the local node's address, and `network` for everything else. */
export function withLoopback(address: string, loopback: Pick<Network, "dial">, network: Network): Network {
  return {
    dial: (to, hello, options) => (to === address ? loopback : network).dial(to, hello, options),
    listen: (at, accept) => network.listen(at, accept),
  };
}

function nodeControl(
  names: Pick<NodeControl, "id" | "address" | "etcdUrl">,
  lifecycle: NodeLifecycle,
): NodeControl {
  return {
    ...names,
    // Return a copy, because the status contains the configuration object that Raft uses.
    status: () => structuredClone(lifecycle.replica.raft.status()),
    transferLeadership: async (options) =>
      lifecycle.replica.raft.transferLeadership(checkNodeOptions("node.transferLeadership", options)),
    closed: lifecycle.closed,
  };
}

/** The listener opens before the node is ready. Until the node is ready, connections are rejected with `STARTING`. */
class Acceptor {
  #accept: Accept = () => ({
    kind: "refuse",
    code: "STARTING",
    reason: "This node is starting. Try again.",
  });

  open(accept: Accept): void {
    this.#accept = accept;
  }

  readonly accept: Accept = (...attempt) => this.#accept(...attempt);
}
