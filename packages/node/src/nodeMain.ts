/** The entry point of the worker thread or child process that runs an isolated node. */
import { setTimeout as sleep } from "node:timers/promises";
import { parentPort, Worker } from "node:worker_threads";
import type { LogFields, Logger } from "@quorate/base";
import type { ClusterMetrics } from "@quorate/client/internal";
import type { AssembledNode } from "./assembleNode.ts";
import { encode, Link, type Message } from "./isolation/link.ts";
import type { HostMethods, NodeMethods } from "./isolation/methods.ts";
import { dedicateProcess } from "./isolation/tuning.ts";
import { catchStrayErrorsOfThread } from "./machineCode/strayErrors.ts";
import { runNode } from "./runNode.ts";

/** Limits the wait for the host (the application), so that the node can stop even if the host hangs. */
const stopClientTimeoutMs = 2_000;
/** How long a child process outlives its host, to notice the death and to report it. */
const linger = { stepMs: 20, maxMs: 450 };

let running: AssembledNode;
let hostMetrics: ClusterMetrics | undefined;
let isStatusDue = true;
let droppedLogs = 0;

const methods: NodeMethods = {
  async start(options) {
    const logger = { debug: log("debug"), info: log("info"), warn: log("warn"), error: log("error") };
    if (options.machines?.length) catchStrayErrorsOfThread();
    running = await runNode({ ...options, logger }, { stopClient, metrics: () => hostMetrics });
    const { node, local } = running;
    local.observeStatus((change) => change !== "time" && statusChanged());
    link.beforePost = sendStatus;
    void node.closed
      .then(() => undefined, encode)
      .then(async (error) => {
        await link.drain();
        notifyStatus();
        link.notify("stopped", error);
      });
    return { id: node.id, address: node.address, etcdUrl: node.etcdUrl, client: local.options };
  },
  accept(id, hello) {
    const result = running.local.accept(hello);
    if (result.kind === "refuse") return result;
    result.opened(link.channel(id));
    return { kind: "accept", hello: result.hello };
  },
  metrics(metrics) {
    hostMetrics = metrics;
    // The host calls this method each second, so the fields that change with time need no message that wakes it.
    isStatusDue = true;
  },
  setJobState: (state) => running.local.setJobState(state),
  close: (departure) => running.local.close(departure),
};

const link = new Link<HostMethods>((batch) => {
  if (parentPort !== null) parentPort.postMessage(batch);
  else process.send?.(batch, (error: Error | null) => error && void exit());
}, methods);

function stopClient(reason: string, hasFailed: boolean): Promise<void> {
  return Promise.race([link.call("stopClient", reason, hasFailed), sleep(stopClientTimeoutMs)]);
}

/** Adds the status to the next batch, so that it reaches the host with the first response that follows the change. */
function statusChanged(): void {
  isStatusDue = true;
  link.flush();
}

function sendStatus(): void {
  if (link.isCongested) return;
  if (droppedLogs > 0) {
    link.notify("log", "warn", [], `Dropped ${droppedLogs} log messages while the application was blocked.`);
    droppedLogs = 0;
  }
  if (isStatusDue) notifyStatus();
  isStatusDue = false;
}

function notifyStatus(): void {
  link.notify("status", { ...running.local.status() });
}

function log(level: keyof Logger): (fields: LogFields, message: string) => void {
  return (fields, message) => {
    if (link.isCongested) {
      droppedLogs += 1;
    } else {
      link.notify(
        "log",
        level,
        Object.entries(fields).map(([name, value]) => [name, encode(value)]),
        message,
      );
    }
  };
}

/**
 * Ends this process after its witness has ended the sessions of the dead host. Uses SIGKILL, because `process.exit`
 * would hang if the disk does not respond. The data directory stays valid no matter when the process is killed.
 */
async function exit(): Promise<void> {
  running?.local.setJobState("closed");
  const endMs = performance.now() + linger.maxMs;
  for (let idleSteps = 0; idleSteps < 3 && performance.now() < endMs; ) {
    await sleep(linger.stepMs);
    if (!running?.server.witness?.pendingReports) idleSteps += 1;
  }
  process.kill(process.pid, "SIGKILL");
}

if (parentPort === null) {
  dedicateProcess();
  // Ignore these signals. systemd and PM2 send them to every process of a service, but the node must keep running until
  // the host stops it.
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT", "SIGUSR2"]) process.on(signal, () => {});
  // The operating system closes the IPC channel when the host exits, even after a crash.
  process.on("disconnect", exit);
  if (!process.connected) void exit();
  // A node that is stuck in a loop misses the `disconnect` event, so a second thread checks whether the parent process
  // is gone. Windows keeps reporting the id of a dead parent.
  const check =
    process.platform === "win32" ? `process.kill(${process.ppid}, 0)` : `process.ppid === ${process.ppid}`;
  const watchdog = `setInterval(() => { try { if (${check}) return } catch {} setTimeout(() => process.kill(process.pid, "SIGKILL"), ${linger.maxMs}) }, 500)`;
  new Worker(watchdog, { eval: true });
}
(parentPort ?? process).on("message", (batch: Message[]) => link.receive(batch));
