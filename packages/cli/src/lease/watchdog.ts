/**
 * The watchdog process of `quorate lock` and `quorate schedule run`. It kills the command's process group when the
 * most recently received deadline passes. The command therefore does not outlive the lease, even if the lease holder is
 * killed, stopped or blocked.
 *
 * The watchdog itself starts the command, so the deadline is already being enforced when the command starts. The
 * watchdog writes no output, because a write could block.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { constants } from "node:os";
import { forwardedSignals } from "./interruption.ts";
import { signalGroup, waitUntilEmpty } from "./processGroup.ts";
import {
  type CommandResult,
  type Deadline,
  deadlineAfter,
  type GuardedCommand,
  msUntil,
  type WatchdogEvent,
  type WatchdogRequest,
} from "./watchdogProtocol.ts";

/** The file descriptors on which the parent passes its standard input, output and error to the watchdog. */
const commandStdio = [4, 5, 6];
/** Timers stop while the machine is suspended, so the deadline is checked at least this often. */
const maxCheckIntervalMs = 250;
const noticeAfterMs = 1_000;

let killAt: Deadline;
let groupId: number | undefined;
let timer: NodeJS.Timeout | undefined;
let hasExpired = false;

function checkDeadline(): void {
  clearTimeout(timer);
  const remainingMs = msUntil(killAt);
  if (remainingMs > 0) {
    // Use setImmediate, so that a new deadline that is already in the pipe is read before the check.
    timer = setTimeout(() => setImmediate(checkDeadline), Math.min(remainingMs, maxCheckIntervalMs));
    return;
  }
  hasExpired = true;
  if (groupId !== undefined) signalGroup(groupId, "SIGKILL");
}

async function run({
  argv: [program, ...args],
  environment,
  graceMs,
}: GuardedCommand): Promise<CommandResult> {
  if (msUntil(killAt) <= 0 || !process.connected) return { kind: "lost" };
  let child: ChildProcess;
  try {
    child = spawn(program, args, { stdio: commandStdio, detached: true, env: environment });
    await once(child, "spawn");
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const isMissing = code === "ENOENT" || code === "ERR_INVALID_ARG_VALUE";
    return { kind: "notStarted", code: isMissing ? 127 : 126, message };
  }
  const pid = child.pid as number;
  groupId = pid;
  void send({ kind: "started", groupId });
  process.once("disconnect", () => {
    signalGroup(pid, "SIGTERM");
    killAt = deadlineAfter(() => Math.min(graceMs, msUntil(killAt)));
    checkDeadline();
  });
  const [code, signal] = (await once(child, "exit")) as [number | null, NodeJS.Signals];
  setTimeout(() => void send({ kind: "waitingForGroup" }), noticeAfterMs);
  await waitUntilEmpty(pid);
  groupId = undefined;
  return hasExpired ? { kind: "lost" } : { kind: "exited", code: code ?? 128 + constants.signals[signal] };
}

/** Ignores errors, because sending fails only if the parent has exited. The "disconnect" listener handles that case. */
function send(event: WatchdogEvent): Promise<void> {
  return new Promise((resolve) => process.send?.(event, undefined, {}, () => resolve()));
}

// Change the process title, so that the watchdog survives if someone kills every process named "node" or "quorate".
process.title = "lease-watchdog";
// Ignore these signals. A service manager sends them to every process of the service, but the watchdog must keep
// running. The parent process forwards them to the command.
for (const signal of forwardedSignals) process.on(signal, () => {});
process.on("message", (request: WatchdogRequest) => {
  killAt = request.killAt;
  setImmediate(checkDeadline);
  if (request.command === undefined) return;
  void run(request.command)
    .then(send)
    .then(() => process.exit());
});
void send({ kind: "ready" });
