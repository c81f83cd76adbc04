/** Connects a Raft node to WebSockets, LevelDB and the system's clock. */
import {
  emitWarning,
  errorText,
  guardLogger,
  invalidArgument,
  isBytes,
  type Logger,
  rejectUndefinedConditions,
  showValue,
  systemClock,
  systemRandom,
  within,
} from "@quorate/base";
import {
  abortSignal,
  boolean,
  callback,
  filePath,
  integer,
  optionSet,
  parseOptions,
  parseValue,
  recordOf,
  required,
  satisfying,
  text,
  unchecked,
  withMethods,
} from "@quorate/base/options";
import {
  MachineAdapter,
  resolveTuning,
  type StateMachine,
  startRaftOnly,
  type TuningOptions,
  type TuningSettings,
  throwIfStartAborted,
  tuning,
  worded,
} from "@quorate/node/raftAdapter";
import {
  type ChangeOptions,
  isMemberId,
  isNodeId,
  type LogStore,
  type Member,
  type MemberChange,
  type MemberId,
  type NodeId,
  type RaftNode as NodeOnPorts,
  type RaftRequests,
  type RaftStatus,
  type TransferOptions,
  type WaitOptions,
} from "@quorate/raft";
import { resolveRaftOptions } from "@quorate/raft/options";
import { openStorage } from "@quorate/storage";
import { type CredentialOptions, createTransport, websocketNetwork } from "@quorate/transport";
import {
  checkListenAddress,
  isClusterId,
  linkSettingsFor,
  listenAddress,
  parseAddress,
  peerRole,
  rejectUndefinedSecret,
  tlsOptions,
  withFullAddresses,
} from "@quorate/transport/links";

export interface RaftNodeOptions<Result> extends CredentialOptions, TuningOptions {
  /** The node's name, which must stay the same across restarts. It has 1 to 63 letters, digits, `-` or `_`. */
  readonly id: string;
  /** The address of every node, including this one. A new cluster starts once all of them are running. */
  readonly peers: Readonly<Record<string, string>>;
  /** The state machine. Unless it has `lastApplied`, it must be in its initial state. */
  readonly machine: StateMachine<Result>;
  /** The directory of the log and the snapshots. Required unless `memory` is true. */
  readonly dataDir?: string | undefined;
  /** Keeps the log in memory, for tests. After a restart, the node is no longer a member. */
  readonly memory?: boolean | undefined;
  /** The address to bind. Default: this node's address in `peers`. */
  readonly listen?: string | undefined;
  /** The id of a running cluster. A node without data waits to be added to it. `peers` then lists only this node. */
  readonly joins?: string | undefined;
  /** Admits anyone who reaches the port, even from another account or machine, unless a secret is set. */
  readonly insecure?: boolean | undefined;
  /** The size limit of a command, at most 15 MiB. `propose` rejects a larger one with `TOO_LARGE`. Default 2 MiB. */
  readonly maxCommandBytes?: number | undefined;
  /** A pino-compatible logger. Default: none. Stalls and failures then become process warnings. */
  readonly logger?: Logger | undefined;
  /** Cancels the start. Has no effect once the node has started. */
  readonly signal?: AbortSignal | undefined;
}

export interface RaftNode<Result> extends RaftRequests<Result, MemberChange>, AsyncDisposable {
  status(): RaftStatus;
}

const onlyPeers =
  "This is a node of quorate/raft, which serves only its peers. " +
  "To back it up, run this on its host: quorate snapshot save FILE --data-dir DIR";

const nodeOptions = optionSet<RaftNodeOptions<unknown>>({
  id: required(
    satisfying<string>(
      "1 to 63 letters, digits, - and _, starting with a letter or digit",
      (value) => typeof value === "string" && isNodeId(value),
    ),
  ),
  peers: required(recordOf(listenAddress)),
  machine: required(withMethods("apply")),
  dataDir: filePath,
  memory: boolean,
  listen: listenAddress,
  joins: satisfying("the id of a cluster", isClusterId),
  secret: unchecked,
  secretFile: filePath,
  tls: tlsOptions,
  insecure: boolean,
  ...tuning,
  // A command must fit in one frame.
  maxCommandBytes: integer(1, 15 * 1_048_576),
  logger: unchecked,
  signal: abortSignal,
});

type Settings<Result> = RaftNodeOptions<Result> & TuningSettings;

/**
 * Starts a Raft node that replicates `machine`. Resolves once the node listens, even if its peers do not. Rejects with
 * `INVALID_ARGUMENT`, `IN_USE`, `UNAVAILABLE`, `WRONG_DIRECTORY`, `UNSUPPORTED_VERSION`, `DATA_LOST`,
 * `STORAGE_FAILED`, `ABORTED` or `STATE_MACHINE_FAILED`.
 *
 * The only member of a cluster first contacts its other `peers` once, which can take 2 s, in case a backup was restored
 * on several nodes.
 */
export async function startNode<Result>(options: RaftNodeOptions<Result>): Promise<RaftNode<Result>> {
  const parsed = withFullAddresses(parseOptions(nodeOptions, options, "startNode()")) as Settings<Result>;
  rejectUndefinedSecret(options);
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
  if (memory === (dataDir !== undefined)) {
    throw invalidArgument(
      `dataDir is ${showValue(dataDir)} and memory is ${memory}. Set either dataDir or memory`,
    );
  }
  const address = peers[nodeId];
  if (typeof address !== "string") throw invalidArgument(`peers must include this node (${nodeId})`);
  const { listen = address, maxCommandBytes } = parsed;
  checkListenAddress(listen, parsed);
  const raft = resolveRaftOptions({ ...resolveTuning(parsed), ...(maxCommandBytes && { maxCommandBytes }) });

  const clock = systemClock();
  const random = systemRandom();
  const logger = guardLogger(parsed.logger);
  const warn = (message: string): void => {
    if (parsed.logger !== undefined) logger.warn({}, message);
    else emitWarning("QUORATE_CALLBACK_FAILED", `Node ${nodeId}: ${message}`);
  };
  let node: NodeOnPorts<Result> | undefined;
  const blocked = (): void => node && handOver(node, logger);
  const adapter = new MachineAdapter(machine, { clock, stallMs: raft.diskStallMs, warn, blocked });
  const allowedHosts = [parseAddress(address).host];
  const network = websocketNetwork({ nodeId, secret, secretFile, tls, insecure, allowedHosts, logger });
  const transport = createTransport({ network, clock, random, logger, linkSettings: linkSettingsFor(raft) });
  const listener = await network.listen(listen, (hello) =>
    hello.role === peerRole ? transport.accept(hello) : { kind: "refuse", code: "ROLE", reason: onlyPeers },
  );
  let log: LogStore | undefined;
  try {
    const storedIndex = async () => (await adapter.lastApplied(parsed.signal))?.index;
    log = await openStorage(dataDir, {
      nodeId: nodeId as NodeId,
      random,
      logger,
      storedIndex,
      isApplication: true,
    });
    await adapter.open(log, parsed.signal);
    const ports = { log, transport, machine: adapter.port, clock, random, logger };
    node = startRaftOnly({ ...ports, nodeId, peers, address, joins, isVolatile: memory, options: raft });
    await within(Promise.race([node.admitted, node.closed]), parsed.signal);
    throwIfStartAborted(parsed.signal);
    // With a logger, the node has already logged its failure.
    if (parsed.logger === undefined) {
      node.closed.catch((error) => warn(`${errorText(error)} The node stopped.`));
    }
    const closed = node.closed.finally(() => listener.close());
    return publicNode(node, adapter, closed);
  } catch (error) {
    // A node closes its log. If the node has failed, `error` is that failure.
    await Promise.allSettled([listener.close(), (node ?? log)?.close()]);
    throw error;
  }
}

/** A leader whose state machine hangs still sends heartbeats, so no follower would replace it. */
function handOver(node: NodeOnPorts<unknown>, logger: Logger): void {
  if (node.status().role !== "leader") return;
  node.transferLeadership().catch((error: unknown) => {
    logger.warn({ err: error }, "No other node took over from the stalled state machine.");
  });
}

/** Results and events are copies, because they contain objects that Raft uses, such as the configuration. */
function publicNode<Result>(
  node: NodeOnPorts<Result>,
  adapter: MachineAdapter<Result>,
  closed: Promise<void>,
): RaftNode<Result> {
  // The application need not await `closed`.
  const ended = closed.catch(() => {});
  const close = (): Promise<void> => node.close().finally(() => ended);
  return {
    member: node.member,
    async propose(data, given) {
      node.markUsed();
      return node.propose(copyOfCommand(data), parseOptions(waitOptions, given, "propose()"));
    },
    async readIndex(given) {
      node.markUsed();
      return node.readIndex(parseOptions(waitOptions, given, "readIndex()"));
    },
    async changeMembers(changes, given) {
      const names = { ifIndex: "the index of the configuration" };
      rejectUndefinedConditions(given, { call: "changeMembers()", names }, names);
      const copied = copyOfChanges(changes);
      return structuredClone(
        await node.changeMembers(copied, parseOptions(changeOptions, given, "changeMembers()")),
      );
    },
    transferLeadership: async (given) =>
      node.transferLeadership(parseOptions(transferOptions, given, "transferLeadership()")),
    snapshot: async (given) =>
      structuredClone(await node.snapshot(parseOptions(waitOptions, given, "snapshot()"))),
    status() {
      const status = worded(structuredClone(node.status()));
      const notReadyReason = status.notReadyReason ?? adapter.notReadyReason;
      return { ...status, notReadyReason, warnings: [...status.warnings, ...adapter.warnings] };
    },
    observe(onEvent) {
      parseValue(callback, onEvent, "The listener");
      return node.observe((event) => onEvent(structuredClone(event)));
    },
    closed,
    close,
    [Symbol.asyncDispose]: close,
  };
}

const waitOptions = optionSet<WaitOptions>({ signal: abortSignal });
const changeOptions = optionSet<ChangeOptions>({
  signal: abortSignal,
  ifIndex: satisfying("the index of a configuration", Number.isSafeInteger),
});
const transferOptions = optionSet<TransferOptions>({ signal: abortSignal, target: text });

/** The log keeps the bytes, so the caller must not be able to change them. */
function copyOfCommand(data: Uint8Array): Uint8Array {
  if (!isBytes(data)) throw invalidArgument(`A command must be a Uint8Array, but is ${showValue(data)}`);
  return new Uint8Array(data);
}

/** An invalid change would make a configuration entry that no node can decode. */
function copyOfChanges(changes: readonly MemberChange[]): MemberChange[] {
  if (!Array.isArray(changes)) {
    throw invalidArgument(`The changes must be an array, but are ${showValue(changes)}`);
  }
  return Array.from(changes, (change: MemberChange): MemberChange => {
    switch (change?.kind) {
      case "add":
        return {
          kind: "add",
          member: memberOf(change.member, "member"),
          promotes: parseValue(boolean, change.promotes, "promotes"),
        };
      case "promote":
      case "demote":
      case "remove":
        return { kind: change.kind, id: idOf(change.id) };
      case "replace":
        return { kind: "replace", id: idOf(change.id), by: memberOf(change.by, "by") };
      case "swap":
        return { kind: "swap", id: idOf(change.id), by: idOf(change.by) };
      case "move":
        return { kind: "move", ...memberOf(change, "change") };
      default:
        throw invalidArgument(
          "The kind of a change must be add, promote, demote, remove, replace, swap or move",
        );
    }
  });
}

function idOf(id: unknown): MemberId {
  if (typeof id === "string" && isMemberId(id)) return id;
  throw invalidArgument(`${showValue(id)} is not a member id. Use the member property of the node`);
}

function memberOf(member: Member | undefined, name: string): Member {
  const address = parseValue(text, member?.address, `${name}.address`) as string;
  parseAddress(address);
  return { id: idOf(member?.id), address };
}
