import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { holdingTimers } from "@quorate/base";
import type { SupervisorEvent } from "../cluster/events.ts";
import { freePortBlock } from "../cluster/freePorts.ts";
import { startNodeProcess } from "../cluster/nodeProcess.ts";
import { nodeSpecs } from "../cluster/options.ts";
import { Supervisor } from "../cluster/supervisor.ts";
import { CommandFailure, exitCodes } from "../errors.ts";
import { within } from "./within.ts";

const nodeCount = 3;
const readyMs = 30_000;

export interface LocalCluster {
  readonly endpoints: readonly string[];
  stop(): Promise<void>;
}

/** Starts three node processes on free ports. `stop` also deletes their temporary data directory. */
export async function startLocalCluster(): Promise<LocalCluster> {
  const dataDir = mkdtempSync(join(tmpdir(), "quorate-demo-"));
  const basePort = await freePortBlock(nodeCount);
  let emit = (_event: SupervisorEvent): void => {};
  const ready = new Promise<readonly string[]>((resolve, reject) => {
    emit = (event) => {
      if (event.kind === "ready") resolve(event.endpoints);
      if (event.kind === "failed") reject(new CommandFailure(exitCodes.failed, event.message));
    };
  });
  const supervisor = new Supervisor({
    nodes: nodeSpecs({ count: nodeCount, members: [] }, basePort, dataDir, "error").map((node) => ({
      ...node,
      args: [...node.args, "--small-revisions"],
    })),
    dataDir,
    startNode: startNodeProcess,
    clock: { nowMs: () => performance.now(), after: holdingTimers.after },
    report: (event) => emit(event),
  });
  const stop = async (): Promise<void> => {
    await supervisor.stop();
    await supervisor.finished;
    rmSync(dataDir, { recursive: true, force: true });
  };
  supervisor.start();
  try {
    return { endpoints: await within("the cluster to start", ready, readyMs), stop };
  } catch (error) {
    await stop();
    throw error;
  }
}
