import { resolve } from "node:path";
import { guardLogger, isUrl, type Logger, QuorateError, systemClock, systemRandom } from "@quorate/base";
import { holdProcess, processHolder, processLifeline } from "@quorate/client/internal";
import { withFullAddresses } from "@quorate/transport/links";
import type { NodeCluster } from "./assembleNode.ts";
import { withClaim } from "./claims.ts";
import {
  type EnvironmentOptions,
  rejectLostPeers,
  rejectLostSettings,
  withEnvironment,
} from "./environment.ts";
import { runIsolated } from "./isolation/host.ts";
import { isDedicatedProcess } from "./isolation/tuning.ts";
import { createLifelineFile, deleteLifelineFile } from "./lifelineFiles.ts";
import { networkOf } from "./network.ts";
import {
  checkNodeOptions,
  type JoinOptions,
  type JoinSettings,
  type ResolvedJoin,
  resolveJoinOptions,
} from "./options.ts";

/** Implements `join()`. The `quorate` package documents it, and loads this module on the first call. */
export async function join(given: JoinOptions | EnvironmentOptions): Promise<NodeCluster> {
  if (process.versions.bun !== undefined) {
    throw new QuorateError(
      "UNSUPPORTED_VERSION",
      "A node cannot run on Bun. Run it on Node.js, and use connect() on Bun.",
    );
  }
  const merged = withEnvironment(given) as JoinOptions;
  const options = withCloneableMachines(withFullAddresses(checkNodeOptions("join", merged)) as JoinSettings);
  const readsVariables = merged !== given;
  const resolved = resolveJoinOptions(options);
  rejectLostSettings(merged, readsVariables, process.env);
  await rejectLostPeers(merged, readsVariables, options.dataDir);
  // A custom network has its own addresses.
  const address = options.network === undefined ? resolved.node.listen : undefined;
  const { dataDir } = resolved;
  const logger = guardLogger(options.logger);
  let lifelineFile: string | undefined;
  // The file stays if the node fails, because the application is then likely to exit with open sessions. It is deleted
  // before `close()` resolves, because some programs cannot copy a directory that contains a socket.
  const onClosed = (): void => {
    if (lifelineFile !== undefined) deleteLifelineFile(lifelineFile, logger);
  };
  const cluster = await withClaim(dataDir, address, () => start(options, resolved, logger, onClosed));
  if (dataDir !== undefined && options.failureDetector !== "ttl" && !isDedicatedProcess()) {
    lifelineFile = await createLifelineFile(resolve(dataDir), logger);
  }
  return cluster;
}

async function start(
  options: JoinSettings,
  { isolation, node }: ResolvedJoin,
  logger: Logger,
  onClosed: () => void,
): Promise<NodeCluster> {
  // Only the thread that runs the server loads it.
  if (isolation === "inline") {
    const { runNode } = await import("./runNode.ts");
    const { local, raft, host, server, alarms, ...cluster } = await runNode(options, { onClosed });
    return cluster;
  }
  const network = networkOf(options, { logger });
  const ports = {
    network,
    clock: systemClock(),
    random: systemRandom(),
    logger,
    hold: holdProcess,
    holder: processHolder(),
    lifeline: processLifeline,
    warnsOfForgottenLeases: true,
    onClosed,
  };
  return runIsolated({ ...options, isolation }, ports, node.listen !== undefined);
}

/** Converts the URL objects in `machines` to strings, because a URL object cannot be copied to another thread. */
function withCloneableMachines(options: JoinSettings): JoinSettings {
  if (!Array.isArray(options.machines)) return options;
  return { ...options, machines: options.machines.map((each) => (isUrl(each) ? each.href : each)) };
}
