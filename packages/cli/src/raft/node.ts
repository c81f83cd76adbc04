/** Connects a Raft node to WebSockets, LevelDB and the system's clock. */
import { guardLogger, invalidArgument, type Logger, systemClock, systemRandom } from "@quorate/base";
import {
  boolean,
  optionSet,
  parseOptions,
  recordOf,
  required,
  satisfying,
  text,
  unchecked,
  withMethods,
} from "@quorate/base/options";
import {
  isNodeId,
  type LogStore,
  type NodeId,
  type RaftOptions,
  type RaftRequests,
  type RaftStatus,
  type StateMachine,
  startNode as startOnPorts,
} from "@quorate/raft";
import { resolveRaftOptions } from "@quorate/raft/internal";
import { openStorage } from "@quorate/storage";
import { type CredentialOptions, createTransport, websocketNetwork } from "@quorate/transport";
import { checkListenAddress, parseAddress, tlsOptions } from "@quorate/transport/links";

export interface RaftNodeOptions<Result> extends CredentialOptions {
  /** The node's name, which must stay the same across restarts. It has 1 to 63 letters, digits, `-` or `_`. */
  readonly id: string;
  /** The address of every node, including this one. A new cluster starts once all of them are running. */
  readonly peers: Readonly<Record<string, string>>;
  /** A state machine in its initial state. The node restores it from the data directory. */
  readonly machine: StateMachine<Result>;
  /** The directory of the log and the snapshots. Required unless `memory` is true. */
  readonly dataDir?: string | undefined;
  /** Keeps the log in memory, for tests. After a restart, the node is no longer a member. */
  readonly memory?: boolean | undefined;
  /** The address to bind. Default: this node's address in `peers`. */
  readonly listen?: string | undefined;
  /** The id of a running cluster. A node without data waits to be added to it. `peers` then lists only this node. */
  readonly joins?: string | undefined;
  /** Turns authentication off, even on a non-loopback address, unless a secret is set. */
  readonly insecure?: boolean | undefined;
  /** Timeouts, limits and the frequency of snapshots. */
  readonly raft?: RaftOptions | undefined;
  /** A pino-compatible logger. Default: no logging. */
  readonly logger?: Logger | undefined;
}

export interface RaftNode<Result> extends RaftRequests<Result>, AsyncDisposable {
  status(): RaftStatus;
}

const nodeOptions = optionSet<RaftNodeOptions<unknown>>({
  id: required(
    satisfying<string>(
      "1 to 63 letters, digits, - and _, starting with a letter or digit",
      (value) => typeof value === "string" && isNodeId(value),
    ),
  ),
  peers: required(recordOf(text)),
  machine: required(withMethods("apply")),
  dataDir: satisfying("a path", (value) => typeof value === "string" && value !== ""),
  memory: boolean,
  listen: text,
  joins: text,
  secret: unchecked,
  secretFile: text,
  tls: tlsOptions,
  insecure: boolean,
  raft: unchecked,
  logger: unchecked,
});

/**
 * Starts a Raft node that replicates `machine`. Resolves once the node listens, even if its peers do not. Rejects with
 * `INVALID_ARGUMENT`, `IN_USE`, `UNAVAILABLE`, `WRONG_DIRECTORY`, `DATA_LOST` or `STORAGE_FAILED`.
 */
export async function startNode<Result>(options: RaftNodeOptions<Result>): Promise<RaftNode<Result>> {
  const parsed = parseOptions(nodeOptions, options, "startNode()") as RaftNodeOptions<Result>;
  const {
    id: nodeId,
    peers,
    machine,
    dataDir,
    memory = false,
    joins,
    secret,
    secretFile,
    tls,
    insecure,
  } = parsed;
  if (memory === (dataDir !== undefined)) throw invalidArgument("Set either dataDir or memory");
  const address = peers[nodeId];
  if (typeof address !== "string") throw invalidArgument(`peers must include this node (${nodeId})`);
  for (const each of Object.values(peers)) parseAddress(each);
  const { listen = address } = parsed;
  checkListenAddress(listen, parsed);
  const raft = resolveRaftOptions(parsed.raft);

  const [clock, random, logger] = [systemClock(), systemRandom(), guardLogger(parsed.logger)];
  const allowedHosts = [parseAddress(address).host];
  const network = websocketNetwork({ nodeId, secret, secretFile, tls, insecure, allowedHosts, logger });
  // A handshake takes up to five round trips, each of which can approach the election timeout.
  const linkSettings = { dialTimeoutMs: Math.max(2_000, 5 * raft.electionTimeoutMaxMs) };
  const transport = createTransport({ network, clock, random, logger, linkSettings });
  const listener = await network.listen(listen, (hello) => transport.accept(hello));
  let log: LogStore | undefined;
  try {
    log = await openStorage(dataDir, { nodeId: nodeId as NodeId, random, logger });
    const ports = { log, transport, machine, clock, random, logger };
    const node = startOnPorts({ ...ports, nodeId, peers, address, joins, isVolatile: memory, options: raft });
    const closed = node.closed.finally(() => listener.close());
    // Only `closed` reports a failure, and the application need not await it.
    const ended = closed.catch(() => {});
    const close = (): Promise<void> => node.close().finally(() => ended);
    return {
      member: node.member,
      propose: (data, given) => node.propose(data, given),
      readIndex: (given) => node.readIndex(given),
      changeMembers: (changes, given) => node.changeMembers(changes, given),
      transferLeadership: (given) => node.transferLeadership(given),
      status: () => node.status(),
      observe: (onEvent) => node.observe(onEvent),
      closed,
      close,
      [Symbol.asyncDispose]: close,
    };
  } catch (error) {
    await Promise.all([listener.close(), log?.close()]);
    throw error;
  }
}
