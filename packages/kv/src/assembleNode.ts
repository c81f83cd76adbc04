/**
 * Builds a node from its ports: the log, the peer transport, the state machine, the client server, and a
 * local client that reaches the node without a socket.
 *
 *     client ─ loopback ─┐                      ┌─ peers
 *                        ├─ server ─ RaftNode ──┤
 *     other clients ─────┘     machine          └─ log
 *
 * `join()` passes real ports and the simulator passes simulated ones, so both run the same code.
 */

import type { Cluster } from "@quorate/client";
import {
  type ClientCluster,
  type ClusterOptions,
  createCluster,
  pauseFor,
  type ResolvedClientOptions,
} from "@quorate/client/internal";
import type { CommandResult } from "@quorate/protocol";
import {
  type Accept,
  type Caller,
  type Cancel,
  type Clock,
  type HandshakeResult,
  type Hello,
  type Listener,
  type Logger,
  type LogStore,
  memberId,
  type Network,
  type NodeStatus,
  QuorateError,
  type RaftNode,
  type Random,
  type StartOptions,
  type StateMachine,
  startNode,
  type TransferOptions,
  type TransferResult,
  type Transport,
} from "@quorate/raft";
import { createTransport, memoryNetwork, peerRole } from "@quorate/transport/links";
import type { MachineCode } from "./machine/index.ts";
import { checkNodeOptions, type NodeOptions } from "./options.ts";
import { defaultServerLimits } from "./server/limits.ts";
import { type ClientServer, createClientServer } from "./server/server.ts";
import { createMachineHost, type MachineHost } from "./server/stateMachine.ts";
import { commitIndexIn, type RemoteMembership, RemovalDetector } from "./server/tasks/removalDetector.ts";

export interface NodePorts {
  /** An open log. It is closed with the node, or if the node fails to start. */
  readonly log: LogStore;
  readonly network: Network;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** See `ClusterPorts`. */
  readonly hold?: () => Cancel;
  /** Stops the application's client, if that runs in another thread. The node still serves it meanwhile. */
  readonly stopClient?: ((reason: string) => Promise<void>) | undefined;
  /** Returns additional warnings for `status` and `health`. */
  readonly warnings?: () => readonly string[];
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
  /** Unless the node runs inline, this is its latest report. It reports with each response and every 50 ms. */
  status(): NodeStatus;
  /** Transfers leadership from this node to another. See `RaftNode.transferLeadership`. */
  transferLeadership(options?: TransferOptions): Promise<TransferResult>;
  /**
   * Resolves when the node is closed. Rejects with the cause if the node stops on its own, for example with
   * `REMOVED` if it is no longer a member, or `NODE_CRASHED` if its thread or process dies.
   */
  readonly closed: Promise<void>;
}

/** A cluster client with an embedded node. `close()` also stops the node. */
export interface NodeCluster extends Cluster {
  readonly node: NodeControl;
}

export interface AssembledNode extends NodeCluster {
  readonly raft: RaftNode<CommandResult>;
  readonly host: MachineHost;
  readonly server: ClientServer;
  readonly local: LocalEndpoint;
}

/** Lets a client in another thread take the place of the local client. */
interface LocalEndpoint {
  readonly options: ClusterOptions;
  accept(hello: Hello): HandshakeResult;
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
    const address =
      options.peers?.[options.id] ?? options.seeds?.advertise ?? listener?.address ?? inProcessAddress;
    const loopback = memoryNetwork({ defer: (fn) => ports.clock.defer(fn) });
    const local = await loopback.listen(address, (hello, caller) => acceptor.accept(hello, caller));
    const joins = await joinThroughSeeds(ports, options, address);
    return assemble(ports, options, {
      joins,
      acceptor,
      address,
      loopback,
      listeners: listener ? [local, listener] : [local],
    });
  } catch (error) {
    await listener?.close();
    await ports.log.close();
    throw error;
  }
}

const listenTimeoutMs = 30_000;
const listenRetryMs = 250;

/** Waits for the network to come up. Failing at once would exhaust a service manager's restart limit in seconds. */
async function listenWithRetry(
  { network, clock, logger, hold }: NodePorts,
  address: string,
  acceptor: Acceptor,
  signal: AbortSignal | undefined,
): Promise<Listener> {
  const deadlineMs = clock.nowMs() + listenTimeoutMs;
  for (let attempt = 0; signal?.aborted !== true; attempt += 1) {
    try {
      return await network.listen(address, (hello, caller) => acceptor.accept(hello, caller));
    } catch (error) {
      if (!(error instanceof QuorateError && error.retryable) || clock.nowMs() >= deadlineMs) throw error;
      if (attempt === 0) logger.warn({ address }, `${error.message} Retrying for ${listenTimeoutMs} ms.`);
    }
    const release = hold?.();
    await pauseFor(clock, listenRetryMs, signal);
    release?.();
  }
  throw new QuorateError("ABORTED", `Aborted while waiting to listen at ${address}.`, {
    cause: signal.reason,
  });
}

const joinTimeoutMs = 30_000;

/**
 * Sends a join request to the seeds and returns the cluster id. Returns undefined if the node has no seeds or
 * is already initialized.
 */
async function joinThroughSeeds(
  { network, clock, random, logger, log, hold }: NodePorts,
  { seeds, client, signal }: NodeOptions,
  address: string,
): Promise<string | undefined> {
  if (seeds === undefined || log.lifecycle.kind !== "uninitialized") return undefined;
  const ports = { network, clock, random, logger, ...(hold === undefined ? {} : { hold }) };
  const cluster = createCluster(ports, { ...client, session: false, endpoints: seeds.endpoints });
  const { nodeId, incarnation } = log.identity;
  const request = { member: memberId(nodeId, incarnation), endpoint: address, votes: seeds.votes };
  try {
    return (
      await cluster.requestJoin(request, {
        timeoutMs: joinTimeoutMs,
        ...(signal === undefined ? {} : { signal }),
      })
    ).clusterId;
  } finally {
    await cluster.close();
  }
}

interface Endpoints {
  readonly joins: string | undefined;
  readonly acceptor: Acceptor;
  readonly address: string;
  readonly loopback: Network;
  readonly listeners: readonly Listener[];
}

function assemble(ports: NodePorts, options: NodeOptions, listening: Endpoints): AssembledNode {
  const { clock, random, logger, network, log, observer, hold, wrap, stopClient } = ports;
  const { acceptor, address, loopback, joins, listeners } = listening;
  const { id, raft: raftOptions } = options;
  const peers = options.peers ?? { [id]: address };
  const host = createMachineHost(options.machineVersion, ports.machines);
  const transport = createTransport({ network, clock, random, logger });
  const raft = startNode({
    nodeId: id,
    peers,
    ...(joins === undefined ? {} : { joins }),
    address,
    log,
    transport: wrap?.transport(transport) ?? transport,
    machine: wrap?.machine(host) ?? host.machine,
    clock,
    random,
    options: raftOptions,
    turnBudgetMs: options.turnBudgetMs,
    logger,
    ...(observer === undefined ? {} : { observer }),
  });
  const server = createClientServer(
    { node: raft, host, clock, logger },
    {
      pid: options.pid,
      warnings: ports.warnings,
      minRevision: options.minRevision,
      address,
      configuredPeers: peers,
      ...raftOptions,
      limits: { ...defaultServerLimits, ...options.limits },
    },
  );
  acceptor.open((hello, caller) =>
    hello.role === peerRole ? transport.accept(hello) : server.accept(hello, caller),
  );
  const endpoints = endpointsOf(address, [...Object.values(peers), ...(options.seeds?.endpoints ?? [])]);
  const local: LocalEndpoint = {
    options: { ...options.client, endpoints, preferredEndpoint: address },
    accept: (hello) => acceptor.accept(hello, { kind: "peer" }),
  };
  const client = createCluster(
    { network: withLoopback(address, loopback, network), clock, random, logger, ...(hold && { hold }) },
    local.options,
  );
  const removal = (removed: (error: QuorateError) => void): RemovalDetector => {
    const known = endpoints.slice(1);
    return new RemovalDetector({
      node: raft,
      clock,
      logger,
      checkIntervalMs: removalCheckTimeouts * raftOptions.electionTimeoutMaxMs,
      graceMs: raftOptions.electionTimeoutMaxMs,
      queryMembers: (endpoints, signal) =>
        fetchMembership(
          ports,
          { ...options.client, endpoints: [...new Set([...known, ...endpoints])] },
          signal,
        ),
      removed,
    });
  };
  return createHandle({ id, address, raft, host, server, client, local, stopClient, removal, listeners });
}

/** The interval between removal checks, in election timeouts. */
const removalCheckTimeouts = 10;

async function fetchMembership(
  { network, clock, random, logger }: NodePorts,
  client: ResolvedClientOptions,
  signal: AbortSignal,
): Promise<RemoteMembership> {
  const cluster = createCluster({ network, clock, random, logger }, { ...client, session: false });
  try {
    const { nodes } = await cluster.status({ signal });
    const list = await cluster.members.list({ signal });
    return { list, commitIndex: commitIndexIn(list, nodes) };
  } finally {
    await cluster.close();
  }
}

/** Lists the local node first, because the client reaches it without a socket. */
function endpointsOf(address: string, others: readonly string[]): readonly string[] {
  return [...new Set([address, ...others])];
}

/** Routes connections to the local node's address through the in-memory network. */
export function withLoopback(address: string, loopback: Pick<Network, "dial">, network: Network): Network {
  return {
    dial: (to, hello, options) => (to === address ? loopback : network).dial(to, hello, options),
    listen: (at, accept) => network.listen(at, accept),
  };
}

interface Parts {
  readonly id: string;
  readonly address: string;
  readonly raft: RaftNode<CommandResult>;
  readonly host: MachineHost;
  readonly server: ClientServer;
  readonly client: ClientCluster;
  readonly local: LocalEndpoint;
  readonly stopClient: NodePorts["stopClient"];
  readonly removal: (removed: (error: QuorateError) => void) => RemovalDetector;
  readonly listeners: readonly Listener[];
}

function createHandle(parts: Parts): AssembledNode {
  const { raft, host, server, client, listeners } = parts;
  let closing: Promise<void> | undefined;
  let removed: QuorateError | undefined;
  const removal = parts.removal((error) => {
    removed = error;
    void close(stoppedMessage(error.message));
  });

  /**
   * The order matters. Leadership is transferred first, while the node can still redirect its clients. The
   * local client stops next, while the node still serves it. Then the server closes, so that remote clients
   * fail over immediately.
   */
  async function end(reason: string): Promise<void> {
    removal.stop();
    await raft.retire();
    await server.drain();
    if (parts.stopClient !== undefined) await parts.stopClient(reason);
    await client.stop(reason);
    server.close("this node is closing");
    await raft.close();
    await Promise.all(listeners.map((listener) => listener.close()));
  }
  const close = (reason: string): Promise<void> => {
    closing ??= end(reason);
    return closing;
  };

  const closed = raft.closed.then(
    async () => {
      await close("The node was closed.");
      if (removed !== undefined) throw removed;
    },
    async (error: unknown) => {
      server.close("this node stopped after an error");
      await close(stoppedMessage(error instanceof QuorateError ? error.message : String(error)));
      throw error;
    },
  );
  // Awaiting `closed` is optional, so it must not cause an unhandled rejection.
  closed.catch(() => {});

  const assembled: AssembledNode = {
    ...publicClient(client),
    local: parts.local,
    node: nodeControl(parts, closed),
    raft,
    host,
    server,
    close: () => close("This cluster object was closed."),
    [Symbol.asyncDispose]: () => assembled.close(),
  };
  return assembled;
}

export function publicClient({ stop, requestJoin, ...client }: ClientCluster): Cluster {
  return client;
}

function nodeControl({ id, address, raft }: Parts, closed: Promise<void>): NodeControl {
  return {
    id,
    address,
    // Return a copy, because the status contains the configuration object that Raft uses.
    status: () => structuredClone(raft.status()),
    transferLeadership: async (options) =>
      raft.transferLeadership(checkNodeOptions("node.transferLeadership", options)),
    closed,
  };
}

export function stoppedMessage(reason: string): string {
  return `The embedded node stopped: ${reason}`;
}

/** The listener opens before the node is ready. Until then, connections are rejected with `STARTING`. */
class Acceptor {
  #accept: Accept = () => ({
    kind: "refuse",
    code: "STARTING",
    reason: "This node is starting. Try again.",
  });

  open(accept: Accept): void {
    this.#accept = accept;
  }

  accept(hello: Hello, caller: Caller): HandshakeResult {
    return this.#accept(hello, caller);
  }
}
