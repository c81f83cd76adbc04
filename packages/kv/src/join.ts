import { holdProcess } from "@quorate/client/internal";
import {
  guardLogger,
  type Logger,
  type LogStore,
  type NodeId,
  type Random,
  systemClock,
  systemRandom,
} from "@quorate/raft";
import { openDirectory } from "@quorate/storage";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles, openLog } from "@quorate/storage/internal";
import { websocketNetwork } from "@quorate/transport";
import { assembleNode, type NodeCluster } from "./assembleNode.ts";
import { NodeRoutes } from "./http/routes.ts";
import { type JoinOptions, resolveJoinOptions } from "./options.ts";

/**
 * Starts a node in this process and returns a client for its cluster. Without other options,
 * `join({ id: "a" })` creates an in-memory single-node cluster, which is useful in tests.
 *
 * Resolves once this node is running, even if its peers are not. Requests wait for a leader until they time
 * out.
 *
 * Rejects with `INVALID_OPTIONS`, `ADDRESS_IN_USE`, `DIRECTORY_IN_USE`, `WRONG_DIRECTORY`, `DATA_LOST` or
 * `STORAGE_FAILED`. If the listen address is not available yet, waits up to 30 s and then rejects with
 * `UNAVAILABLE`.
 */
export async function join(options: JoinOptions): Promise<NodeCluster> {
  const { node, nodeId, dataDir, allowedHosts } = resolveJoinOptions(options);
  const logger = guardLogger(options.logger);
  const { clock = systemClock(), random = systemRandom() } = options;
  const { secret, tls } = options;
  const routes = new NodeRoutes();
  const network =
    options.network ??
    websocketNetwork({
      logger,
      allowedHosts,
      routes: (request) => routes.handle(request),
      ...(secret === undefined ? {} : { secret }),
      ...(tls === undefined ? {} : { tls }),
    });
  const log = await openStorage(dataDir, nodeId, random, logger);
  const assembled = await assembleNode({ log, network, clock, random, logger, hold: holdProcess }, node);
  routes.open({ ...assembled, clock });
  return assembled;
}

function openStorage(
  dataDir: string | undefined,
  nodeId: NodeId,
  random: Random,
  logger: Logger,
): Promise<LogStore> {
  if (dataDir !== undefined) return openDirectory(dataDir, { nodeId, random, logger });
  return openLog({
    batches: new MemoryBatchStore(),
    slots: new MemorySlotFile(),
    snapshots: new MemorySnapshotFiles(),
    nodeId,
    random,
    logger,
    location: "memory",
    mayCreate: true,
  });
}
