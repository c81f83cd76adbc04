/** Runs a node on the real disk, network and clock. Only the node's own thread loads this module. */

import { rm } from "node:fs/promises";
import { resolve } from "node:path";
import { guardLogger, type Logger, type Notice, type Random, systemClock, systemRandom } from "@quorate/base";
import { type ClusterMetrics, holdProcess, processHolder, processLifeline } from "@quorate/client/internal";
import { latestClusterVersion, warningOf } from "@quorate/protocol";
import { incarnationOf, type LocalStatus, type LogStore } from "@quorate/raft";
import { openDirectory, openStorage } from "@quorate/storage";
import { archivePath, replaceDirectory } from "@quorate/storage/internal";
import { type AssembledNode, assembleNode, type NodePorts } from "./assembleNode.ts";
import { RejoinArchives } from "./autopilot/archives.ts";
import { withdrawUrl } from "./etcd/memberUrl.ts";
import type { EtcdPort, EtcdPorts } from "./etcd/port.ts";
import { DelayMonitor } from "./isolation/delayMonitor.ts";
import { isDedicatedProcess, memoryLimitBytes, neededMemoryBytes } from "./isolation/tuning.ts";
import type { NodeParts } from "./lifecycle.ts";
import { openLifelines } from "./lifelines.ts";
import { loadMachines } from "./machineCode/runner.ts";
import { networkOf } from "./network.ts";
import { type JoinOptions, type JoinSettings, type ResolvedJoin, resolveJoinOptions } from "./options.ts";
import { NodeRoutes } from "./routes.ts";
import { retryAtStartup } from "./startupRetry.ts";

/** The application's side. An inline node needs only `onClosed`. */
interface Host extends Pick<NodePorts, "stopClient" | "onClosed"> {
  metrics?(): ClusterMetrics | undefined;
}

/** Starts a node in this thread. */
export async function runNode(options: JoinSettings, host?: Host): Promise<AssembledNode> {
  const resolved = resolveJoinOptions(options);
  const { node, nodeId, dataDir, allowedHosts } = resolved;
  const logger = guardLogger(options.logger);
  const delays = delayMonitor(resolved);
  const { clock = delays.clock, random = systemRandom() } = options;
  const routes = new NodeRoutes();
  const network = networkOf(options, {
    logger,
    allowedHosts,
    sharedOrigins: (origin, path) => routes.isShared(origin, path),
    denied: (caller, reason) => routes.audit?.refused(caller, reason),
    routes: (request) => routes.handle(request),
  });
  const machines = await loadMachines(options.machines ?? [], logger, clock, longPauseMs(node));
  const log = await retryAtStartup(
    { clock, logger, hold: holdProcess },
    {
      goal: `open ${dataDir ?? "the log"}`,
      transient: "IN_USE",
      timeoutMs: options.directoryWaitMs,
      signal: options.signal,
      attempt: () => openStorage(dataDir, { nodeId, random, logger, supportedVersion: latestClusterVersion }),
    },
  );
  const lifelines = await openLifelines(logger, dataDir);
  const archives = new RejoinArchives(dataDir, logger);
  await archives.refresh();
  const shared = { clock, random, logger, credentials: network.credentials, allowedHosts };
  const etcd = await openEtcd(resolved, options, { ...shared, routes: (each) => routes.handle(each) }, log);
  const openRoutes = (parts: NodeParts): void => {
    if (etcd === undefined) withdrawUrl(assembled, { ...parts }, shared);
    else etcd.serve(assembled, parts);
    routes.open({
      ...assembled,
      ...parts,
      credentialStatus: network.credentialStatus,
      clock,
      delays,
      ui: options.ui,
      metrics: () => host?.metrics?.() ?? assembled.metrics(),
    });
  };
  const memory = memoryLimitBytes();
  const ports = { log, network, clock, random, logger, machines, etcd, lifelines, hold: holdProcess };
  const assembled = await assembleNode(
    {
      ...ports,
      holder: processHolder(),
      archive: async (old) => ({
        log: await archiveDirectory(resolved, old, random, logger).finally(() => archives.refresh()),
      }),
      replaced: openRoutes,
      stopClient: host?.stopClient,
      onClosed: host?.onClosed,
      lifeline: processLifeline,
      warnsOfForgottenLeases: true,
      warnings: (quota) => [
        ...delays.warnings(),
        ...archives.warnings(),
        ...memoryWarnings(quota, memory),
        ...(network.credentials?.warnings(clock.wallMs()) ?? []),
      ],
    },
    node,
  );
  openRoutes(assembled);
  if (dataDir !== undefined) logBootstrap(assembled, log, resolve(dataDir), logger);
  // Do not monitor delays if the node has a custom network, clock or random source. The monitor's warnings recommend
  // isolation, which such a node cannot use.
  if ((options.network ?? options.clock ?? options.random) === undefined) delays.start();
  const stop = (): void => delays.stop();
  assembled.node.closed.then(stop, stop);
  return assembled;
}

/** Warns before the store fills, because all replicas hold the same data and would be killed together. */
function memoryWarnings(quotaBytes: number, limitBytes: number): Notice[] {
  const neededBytes = neededMemoryBytes(quotaBytes);
  return neededBytes <= limitBytes
    ? []
    : [warningOf({ code: "MEMORY_LOW", quotaBytes, neededBytes, limitBytes })];
}

/** Names the directory, because an unexpected bootstrap often means that `dataDir` points to the wrong place. */
function logBootstrap({ raft }: NodeParts, log: LogStore, dataDir: string, logger: Logger): void {
  if (log.lifecycle.kind !== "uninitialized") return;
  raft.observe(({ kind }) => {
    if (kind !== "initialized" || log.lifecycle.kind !== "initialized") return;
    const { clusterId, configuration } = log.lifecycle.bootstrap;
    if (!configuration.voters.some(({ id }) => id === raft.member)) return;
    logger.info({ clusterId, dataDir }, `Bootstrapped the new cluster ${clusterId} in ${dataDir}.`);
  });
}

/** Opens the TCP port of the etcd API, if one is configured. Closes `log` if the port cannot be opened. */
async function openEtcd(
  { etcd }: ResolvedJoin,
  options: JoinOptions,
  ports: EtcdPorts,
  log: LogStore,
): Promise<EtcdPort | undefined> {
  if (etcd === undefined) return undefined;
  try {
    const { openEtcdPort } = await import("./etcd/port.ts");
    return await openEtcdPort(etcd, options, ports);
  } catch (error) {
    await log.close();
    throw error;
  }
}

/** Returns the length of a pause that can cause an election. */
function longPauseMs({ raft }: ResolvedJoin["node"]): number {
  return Math.max(100, raft.electionTimeoutMinMs - raft.heartbeatMs);
}

function delayMonitor({ isolation, hasPeers, dataDir, node }: ResolvedJoin): DelayMonitor {
  const isShared = !isDedicatedProcess();
  return new DelayMonitor(systemClock(), {
    shared: {
      eventLoop: isShared && isolation === "inline" && hasPeers,
      threadPool: isShared && dataDir !== undefined,
    },
    thresholdMs: longPauseMs(node),
  });
}

/**
 * See `NodePorts.archive`. The data directory is replaced atomically, so a crash never leaves an empty directory from
 * which the node could bootstrap a new cluster.
 */
async function archiveDirectory(
  { dataDir, nodeId }: ResolvedJoin,
  old: LocalStatus,
  random: Random,
  logger: Logger,
): Promise<LogStore> {
  if (dataDir !== undefined) {
    const archiveId = `rejoin-${incarnationOf(old.member)}`;
    await replaceDirectory(dataDir, { archiveId }, async (staging) => {
      const log = await openDirectory(staging, { nodeId, random });
      await log.ruleOutBootstrap().finally(() => log.close());
    });
    const archive = archivePath(dataDir, archiveId);
    // Each new leader that cannot reach a node may add and remove it once, and the node never receives anything.
    if (old.term === 0 && old.lastIndex === 0) {
      await rm(archive, { recursive: true }).catch((err) =>
        logger.warn({ err }, `Cannot delete ${archive}.`),
      );
    } else {
      logger.warn({}, `Moved the old data to ${archive}. You can delete it.`);
    }
  }
  const log = await openStorage(dataDir, { nodeId, random, logger });
  if (dataDir === undefined) await log.ruleOutBootstrap();
  return log;
}
