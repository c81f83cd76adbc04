/**
 * `quorate cluster` supervises local node processes. To save time, it starts the nodes before it loads the module that
 * prints their events.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { holdingTimers } from "@quorate/base";
import type { ParsedOptions } from "../optionTable.ts";
import { serverStderr, serverStdout } from "../serverOutput.ts";
import { lockDataDir, resolveClusterData } from "./dataDirectory.ts";
import type { SupervisorEvent } from "./events.ts";
import { expectFreePorts } from "./freePorts.ts";
import { type NodeSpec, startNodeProcess } from "./nodeProcess.ts";
import { type ClusterOptions, clusterOptions, defaultNodeCount, nodeSpecs } from "./options.ts";
import { Supervisor } from "./supervisor.ts";

/**
 * Under pnpm, one Ctrl-C delivers SIGINT twice: once from the terminal and once from pnpm. Signals within this interval
 * count as one.
 */
const sameSignalMs = 250;

export async function runCluster(_: unknown, given: ParsedOptions): Promise<number> {
  const options = clusterOptions(given);
  const dataDir = options.dataDir ?? mkdtempSync(join(tmpdir(), "quorate-"));
  try {
    const data = await resolveClusterData(
      dataDir,
      options.nodes ?? (options.dataDir ? undefined : defaultNodeCount),
    );
    const lock = lockDataDir(dataDir);
    try {
      const { etcdBasePort } = options;
      const specs = nodeSpecs(
        data,
        options.basePort,
        dataDir,
        options.logLevel,
        options.minRevision,
        etcdBasePort,
      );
      await expectFreePorts(
        specs.map((_, index) => options.basePort + index),
        lock.wasStale,
      );
      if (etcdBasePort !== undefined) {
        await expectFreePorts(
          specs.map((_, index) => etcdBasePort + index),
          lock.wasStale,
          "--etcd-base-port",
        );
      }
      return await supervise(specs, dataDir, options);
    } finally {
      lock.release();
    }
  } finally {
    if (options.dataDir === undefined) rmSync(dataDir, { recursive: true, force: true });
  }
}

async function supervise(
  specs: readonly NodeSpec[],
  dataDir: string,
  options: ClusterOptions,
): Promise<number> {
  let report: ((event: SupervisorEvent) => void) | undefined;
  const waiting: SupervisorEvent[] = [];
  const supervisor = new Supervisor({
    nodes: specs,
    dataDir,
    startNode: startNodeProcess,
    clock: { nowMs: () => performance.now(), after: holdingTimers.after },
    report: (event) => (report === undefined ? waiting.push(event) : report(event)),
  });
  supervisor.start();
  stopOnSignals(supervisor);
  report = await openReporter(options);
  for (const event of waiting) report(event);
  return await supervisor.finished;
}

async function openReporter(options: ClusterOptions): Promise<(event: SupervisorEvent) => void> {
  const { jsonReporter, lineReporter, liveTable, outWriter } = await import("./reporters.ts");
  if (options.json) return jsonReporter(serverStdout, serverStderr);
  const isLive = process.stdout.isTTY === true;
  const terminal = {
    write: (text: string) => serverStdout.write(text),
    get columns() {
      return process.stdout.columns;
    },
    get rows() {
      return process.stdout.rows;
    },
  };
  const out = isLive ? liveTable(terminal) : outWriter(serverStdout, serverStderr);
  return lineReporter(out, {
    cwd: process.cwd(),
    basePort: options.basePort,
    etcdBasePort: options.etcdBasePort,
  });
}

/**
 * The first signal stops the nodes gracefully, and a second signal kills them. SIGHUP never counts as a second signal,
 * because closing a terminal sends SIGHUP more than once.
 */
function stopOnSignals(supervisor: Supervisor): void {
  let firstMs: number | undefined;
  const onSignal = (signal: NodeJS.Signals): void => {
    const nowMs = performance.now();
    if (firstMs === undefined) {
      firstMs = nowMs;
      void supervisor.stop();
    } else if (signal !== "SIGHUP" && nowMs - firstMs > sameSignalMs) supervisor.forceStop();
  };
  const signals = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
  for (const signal of signals) process.on(signal, onSignal);
}
