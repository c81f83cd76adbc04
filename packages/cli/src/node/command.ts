/**
 * `quorate node` runs a node until a signal arrives, the supervisor exits or a fault occurs. The library
 * itself never exits the process.
 */

import { type Logger, sleep, systemClock } from "@quorate/base";
import type { NodeCluster, NodeStatus } from "@quorate/node";
import { dedicateProcess } from "@quorate/node/internal/tuning";
import { errorMessage, exitCodeOf, exitCodes, quorateError } from "../errors.ts";
import type { ParsedOptions } from "../optionTable.ts";
import { dashboardUrl, flushAndExit } from "../serverOutput.ts";
import { nodeLogger } from "./logger.ts";
import { type NodeOptions, nodeOptions } from "./options.ts";
import { type NodeSummary, reportStatus, type SupervisorLink, supervisorLink } from "./supervisorLink.ts";

/**
 * During shutdown, the process exits after this time even if the node has not closed. Such an exit loses no
 * acknowledged data.
 */
const closeTimeoutMs = 2_500;
/** If the node leaves or may hand its vote to a spare, `close()` tries for up to this long with its default limit. */
const departureMs = 7_000;
const clock = systemClock();
/** Nodes must exit within two seconds after their supervisor exits. */
const orphanedCloseTimeoutMs = 600;

type StopReason =
  | { readonly kind: "stop"; readonly why: string; readonly withinMs: number }
  | { readonly kind: "fault"; readonly error: unknown };

export async function runNode(_: unknown, given: ParsedOptions): Promise<number> {
  dedicateProcess();
  const link = supervisorLink();
  try {
    const stop = stopRequested(link);
    const options = await nodeOptions(given);
    return await runUntilStopped(options, stop, link);
  } catch (error) {
    // Rethrow, so that usage errors are printed as they are for other commands.
    await link?.send({ kind: "failed", code: "INVALID_ARGUMENT", message: errorMessage(error) });
    throw error;
  }
}

async function runUntilStopped(
  options: NodeOptions,
  stop: Promise<StopReason>,
  link: SupervisorLink | undefined,
): Promise<number> {
  const logger = nodeLogger(options.logLevel, options.id);
  let reason: StopReason | undefined;
  try {
    logger.info({ listen: options.listen, dataDir: options.dataDir, processId: process.pid }, "starting");
    const starting = openNode(options, logger);
    const first = await Promise.race([starting, stop]);
    if ("kind" in first) {
      await closeWithin(starting, first, logger, options);
      return exitCodes.done;
    }
    if (options.ui !== false) logger.info({}, `Dashboard: ${dashboardUrl(first.node.address)}`);
    reason = await Promise.race([stop, faultOf(first), ...serve(first, link)]);
    await closeWithin(starting, reason, logger, options);
    return exitCodes.done;
  } catch (error) {
    // A running node has already logged its own fault. Report such a fault only if there is a supervisor to inform.
    if (reason?.kind !== "fault" || link !== undefined) await reportFailure(error, logger, link);
    return exitCodeOf(error);
  }
}

function stopRequested(link: SupervisorLink | undefined): Promise<StopReason> {
  return new Promise((resolve) => {
    let isStopping = false;
    for (const signal of ["SIGTERM", "SIGINT", "SIGHUP"] as const) {
      process.on(signal, () => {
        // A second signal forces an exit. SIGHUP is exempt, because it can arrive twice when the terminal closes: once
        // from the shell and once from the kernel.
        if (isStopping && signal !== "SIGHUP") void flushAndExit();
        isStopping = true;
        resolve({ kind: "stop", why: signal, withinMs: closeTimeoutMs });
      });
    }
    void link?.gone.then(() => {
      // Exit even if the shutdown hangs.
      setTimeout(() => process.exit(exitCodes.done), orphanedCloseTimeoutMs + 250).unref();
      resolve({ kind: "stop", why: "the supervisor exited", withinMs: orphanedCloseTimeoutMs });
    });
  });
}

async function openNode(options: NodeOptions, logger: Logger): Promise<NodeCluster> {
  const { logLevel, leaveOnStop, ...given } = options;
  const { join } = await import("@quorate/node");
  // A previous process may still hold the data directory. If it is stopping, it exits within `closeTimeoutMs`.
  return join({ ui: true, directoryWaitMs: 2 * closeTimeoutMs, ...given, isolation: "inline", logger });
}

/**
 * Resolves only if the node closes because of a fault. The node closes cleanly only after a stop request, and the
 * caller handles that request separately.
 */
function faultOf(cluster: NodeCluster): Promise<StopReason> {
  return cluster.node.closed.then(
    () => new Promise<StopReason>(() => {}),
    (error: unknown) => ({ kind: "fault", error }),
  );
}

/**
 * Starts reporting to the supervisor, if there is one. The returned promise resolves only if the node fails before it
 * is ready.
 */
function serve(cluster: NodeCluster, link: SupervisorLink | undefined): readonly Promise<StopReason>[] {
  if (link === undefined) return [];
  const pollNow = reportStatus(link, () => summarize(cluster.node.status()), Date.now, systemClock());
  return [reportReady(cluster, link, pollNow)];
}

async function reportReady(
  cluster: NodeCluster,
  link: SupervisorLink,
  pollNow: () => void,
): Promise<StopReason> {
  try {
    await cluster.node.waitUntilReady();
  } catch {
    // The wait fails only if the node has closed.
    return faultOf(cluster);
  }
  pollNow();
  await link.send({ kind: "ready" });
  return new Promise<StopReason>(() => {});
}

export function summarize(status: NodeStatus): NodeSummary {
  const { clusterId = null, role, raftTerm, leader = null, commitIndex, appliedIndex, warnings } = status;
  return { clusterId, role, raftTerm, leader, commitIndex, appliedIndex, warnings };
}

/** Sends the failure to the supervisor, or logs it if there is no supervisor. */
async function reportFailure(
  error: unknown,
  logger: Logger,
  link: SupervisorLink | undefined,
): Promise<void> {
  const code = quorateError(error)?.code;
  const message = errorMessage(error, "node");
  if (link === undefined) logger.error({ code, err: error }, message);
  else await link.send({ kind: "failed", code: code ?? "FAILED", message });
}

/** Closes the node, even if the node is still starting. Stops waiting when the timeout expires. */
async function closeWithin(
  cluster: Promise<NodeCluster>,
  reason: StopReason,
  logger: Logger,
  { leaveOnStop: leave }: NodeOptions,
): Promise<void> {
  if (reason.kind === "fault") throw reason.error;
  logger.info({ why: reason.why }, "stopping");
  let departs = leave;
  const closing = cluster.then((opened) => {
    departs ||= opened.node.status().learners.length > 0;
    return opened.close({ leave });
  });
  const late = sleep(clock, reason.withinMs).then(() => sleep(clock, departs ? departureMs : 0));
  await Promise.race([closing, late]);
}
