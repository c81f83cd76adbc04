/**
 * Factories that start a node, its log store and its transport. The node, the log store and the transport are
 * production code. Their ports, such as the clock, disk, network and random source, are simulated. The only additions
 * are wrappers that report to the invariant checks.
 */

import { type Logger, type Network, type Random, sleep, withTimeout } from "@quorate/base";
import { defaultThresholds, hashState, type StoreThresholds } from "@quorate/kv/machine";
import { assembleNode, loadMachines, type NodePorts, resolveAutopilot } from "@quorate/node/internal";
import { startRaftOnly } from "@quorate/node/raftAdapter";
import {
  admission,
  type ConfigurationChange,
  type LogStore,
  type MachinePort,
  type Member,
  memberId,
  membersOf,
  nodeIdOf,
  type RaftNode,
  type RaftOptions,
} from "@quorate/raft";
import { openLog } from "@quorate/storage/internal";
import { createTransport } from "@quorate/transport/links";
import { SimulatedDirectory } from "../environment/disk/directory.ts";
import { openDirectory } from "../environment/disk/stores.ts";
import { addressOf, anyHost } from "../environment/network/network.ts";
import type { SimulatedProcess } from "../environment/process.ts";
import type { World } from "../environment/world.ts";
import { acceptError } from "../invariants/errors.ts";
import type { History, MemberHistory } from "../invariants/history.ts";
import type { NodeFactory, SimulatedCluster } from "./cluster.ts";
import type { JoinPlan, SimulatedHost } from "./host.ts";
import { withLateFrames } from "./lateFrames.ts";
import { listMachine } from "./listMachine.ts";

interface Ports {
  readonly log: LogStore;
  readonly member: MemberHistory;
  readonly network: Network;
  readonly random: Random;
  readonly logger: Logger;
}

/** Requests admission if the node has a join plan and is not yet a member. */
function joinOf(
  cluster: SimulatedCluster,
  host: SimulatedHost,
  process: SimulatedProcess,
  { log }: Ports,
): Promise<string> | undefined {
  if (host.joins === undefined || log.lifecycle.kind !== "uninitialized") return undefined;
  const { nodeId, incarnation } = log.identity;
  const member = { id: memberId(nodeId, incarnation), address: host.address };
  return admit(cluster, process, member, host.joins);
}

async function openLogIn(
  { checks, world }: SimulatedCluster,
  host: SimulatedHost,
  process: SimulatedProcess,
  directory: SimulatedDirectory,
): Promise<Pick<Ports, "log" | "random" | "logger">> {
  const run = `${host.name} start ${host.starts}${host.archives === 0 ? "" : ` archive ${host.archives}`}`;
  const random = world.random(`node ${run}`);
  const logger = traceLogger(world, host.name, checks.history);
  const disk = { scheduler: world.scheduler, trace: world.trace, random: world.random(`disk ${run}`) };
  const stores = host.mount?.() ?? openDirectory(disk, process, directory, host.diskProfile);
  return { log: await openLog({ ...stores, nodeId: host.name, random, logger }), random, logger };
}

/**
 * Gives the node a new directory. Like `replaceDirectory`, this function builds the new directory separately and then
 * installs it atomically.
 */
async function archiveDirectory(
  cluster: SimulatedCluster,
  host: SimulatedHost,
  process: SimulatedProcess,
): Promise<Ports> {
  host.archives += 1;
  const staging = new SimulatedDirectory(cluster.world.random(`staging ${host.name} ${host.archives}`));
  const { log } = await openLogIn(cluster, host, process, staging);
  await log.ruleOutBootstrap();
  await log.close();
  if (host.member !== undefined) cluster.checks.ended(host.member);
  host.directory.restore(staging.copy());
  host.damage = "none";
  cluster.checks.history.probe("removed node joins again");
  return openPorts(cluster, host, process);
}

function checkedPorts(
  { checks, world }: SimulatedCluster,
  host: SimulatedHost,
  { log, member }: Ports,
): Pick<NodePorts, "log" | "observer" | "wrap"> {
  return {
    log,
    observer: checks.observer(host.name, member),
    wrap: {
      machine: ({ machine, store }) => checks.machine(machine, member, () => hashState(store), store),
      transport: (transport) =>
        withLateFrames(world, host, member.member, checks.transport(transport, member)),
    },
  };
}

async function openPorts(
  cluster: SimulatedCluster,
  host: SimulatedHost,
  process: SimulatedProcess,
): Promise<Ports> {
  const { world, checks } = cluster;
  const { log, random, logger } = await openLogIn(cluster, host, process, host.directory);
  const member = cluster.opened(host, log);
  return {
    log: checks.log(log, member),
    member,
    network: world.network.portOf(process, host.name),
    random,
    logger,
  };
}

/** Starts a Raft node with a state machine but no client server. */
export async function startBare<Result>(
  cluster: SimulatedCluster,
  host: SimulatedHost,
  process: SimulatedProcess,
  options: RaftOptions,
  wrapped: (ports: Ports) => MachinePort<Result> | Promise<MachinePort<Result>>,
): Promise<{ raft: RaftNode<Result>; closed: Promise<void>; close: () => Promise<void> }> {
  const ports = await openPorts(cluster, host, process);
  const { log, member, network, random, logger } = ports;
  const machine = await wrapped(ports);
  const joins = await joinOf(cluster, host, process, ports);
  const { clock } = process;
  const transport = createTransport({ network, clock, random, logger });
  const raft = startRaftOnly<Result>({
    nodeId: host.name,
    peers: cluster.peersOf(host),
    joins,
    address: host.address,
    log,
    transport: withLateFrames(
      cluster.world,
      host,
      member.member,
      cluster.checks.transport(transport, member),
    ),
    machine,
    clock,
    random,
    options: { ...options, ...host.timeouts },
    logger,
    observer: cluster.checks.observer(host.name, member),
  });
  const listener = await network.listen(host.address, (hello) =>
    hello.role === "peer"
      ? transport.accept(hello)
      : { kind: "refuse", code: "ROLE", reason: "This node accepts only peer connections." },
  );
  return {
    raft,
    closed: raft.closed,
    async close() {
      await raft.close();
      await listener.close();
    },
  };
}

export function raftNodeFactory(options: RaftOptions): NodeFactory {
  return {
    async start(cluster, host, process) {
      const machine = listMachine();
      const bare = await startBare(cluster, host, process, options, ({ member }) =>
        cluster.checks.machine(machine, member, machine.digest),
      );
      return { ...bare, list: { raft: bare.raft, machine }, digest: machine.digest };
    },
  };
}

export function storeNodeFactory(
  options: RaftOptions,
  revisionFromClock: boolean,
  thresholds: Partial<StoreThresholds> = {},
): NodeFactory {
  return {
    detectsRemoval: true,
    async start(cluster, host, process) {
      const opened = await openPorts(cluster, host, process);
      // A node can request to join by itself, but only an operator can make it replace another node.
      if (host.joins?.replaces !== undefined) await joinOf(cluster, host, process, opened);
      const { lifelines } = cluster.world.network;
      const store = await assembleNode(
        {
          ...opened,
          ...checkedPorts(cluster, host, opened),
          clock: process.clock,
          lifeline: () => lifelines.open(process, [host.name]),
          lifelines: lifelines.portOf(process, host.name),
          machines: await loadMachines(host.machines, opened.logger, process.clock),
          archive: async () => checkedPorts(cluster, host, await archiveDirectory(cluster, host, process)),
        },
        {
          id: host.name,
          // A node cannot bind an address that does not lead to its host yet.
          listen: cluster.world.network.unresolved.has(host.name) ? addressOf(anyHost) : host.address,
          advertise: host.address,
          peers: host.joins === undefined ? cluster.peersOf(host) : undefined,
          ...(host.joins === undefined ? {} : { seeds: seedsOf(cluster, host, host.joins) }),
          autopilot: resolveAutopilot(host.autopilot?.options ?? false, true),
          raft: {
            heartbeatMs: 50,
            electionTimeoutMinMs: 150,
            electionTimeoutMaxMs: 300,
            ...options,
            ...host.timeouts,
          },
          client: host.clientOptions,
          pid: host.starts,
          supportedVersion: host.supportedVersion,
          revisionFromClock,
          thresholds: { ...defaultThresholds, ...thresholds },
          bootstrap: host.mayBootstrap,
          turnBudgetMs: host.isOverloaded ? 0 : undefined,
        },
      );
      return {
        get raft() {
          return store.raft;
        },
        store,
        closed: store.node.closed,
        digest: () => hashState(store.host.store),
        close: (given) => store.close(given),
      };
    },
  };
}

function seedsOf(
  { hosts }: SimulatedCluster,
  host: SimulatedHost,
  { votes }: JoinPlan,
): { readonly endpoints: readonly string[]; readonly votes: boolean } {
  return { endpoints: hosts.filter((other) => other !== host).map(({ address }) => address), votes };
}

/** Returns a logger that writes to the trace. A mismatch in a node's corruption check is reported to `history`. */
export function traceLogger(world: World, name: string, history?: History): Logger {
  const note = (fields: Readonly<Record<string, unknown>>, message: string): void => {
    world.trace.note(name, `“${message}”`);
    if ("digest" in fields) history?.fail("replica equality", `${name} fails a corruption check. ${message}`);
  };
  return { debug: () => {}, info: note, warn: note, error: note };
}

const retryIntervalMs = 100;
/** How long to wait for the leader's response. A leader that has crashed never responds. */
const requestTimeoutMs = 2_000;

/**
 * Asks the leader to add a member, as an operator would. This function is used if the joining node cannot send the
 * request itself. Retries until the member is added, then resolves with the cluster id. Rejects on a permanent error.
 * Never settles if the process dies.
 */
export async function admit(
  cluster: SimulatedCluster,
  process: SimulatedProcess,
  member: Member,
  plan: JoinPlan,
): Promise<string> {
  for (;;) {
    const clusterId = await requestAdmission(cluster, process, member, plan);
    if (clusterId !== undefined) return clusterId;
    await sleep(process.clock, retryIntervalMs);
  }
}

async function requestAdmission(
  cluster: SimulatedCluster,
  process: SimulatedProcess,
  member: Member,
  plan: JoinPlan,
): Promise<string | undefined> {
  const raft = cluster.leader()?.running?.raft;
  const status = raft?.status();
  const { configuration, clusterId } = status ?? {};
  if (raft === undefined || status === undefined || configuration === undefined) return undefined;
  const admitting = admission(configuration, member, plan.votes);
  // Wait for the configuration to commit. If its log entry were overwritten, the joining node would wait forever for
  // the members to contact it.
  if (admitting === undefined) return status.configurationIndex <= status.commitIndex ? clusterId : undefined;
  const replaced =
    admitting.kind === "add" && membersOf(configuration).find(({ id }) => nodeIdOf(id) === plan.replaces);
  const change: ConfigurationChange = replaced ? { kind: "replace", id: replaced.id, by: member } : admitting;
  const changed = raft.changeMembers([change]).then(
    () => clusterId,
    (error: unknown) => {
      if (!acceptError(cluster.checks.history, member.id, error, ["MEMBERSHIP_CHANGE_REJECTED"])) return;
      if (error.code === "MEMBERSHIP_CHANGE_REJECTED") cluster.checks.history.probe("change refused");
      if (error.code === "MEMBERSHIP_CHANGE_REJECTED" && !error.retryable) throw error;
      return undefined;
    },
  );
  return withTimeout(process.clock, requestTimeoutMs, changed);
}
