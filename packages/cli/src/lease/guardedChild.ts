/**
 * Runs a command in its own process group while a lease is held, and forwards signals to the group. The group receives
 * SIGTERM when the lease is at risk, which means that the lease's deadline is at most `graceMs` away. The group
 * receives SIGKILL at the deadline.
 *
 * The deadline passes before the lease can be granted to another holder. Both this process and a watchdog process
 * enforce the deadline, in case either process is killed or stopped. If the whole machine is paused, only fencing with
 * `QUORATE_TERM` protects the resource.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { forwardedSignals } from "./interruption.ts";
import { signalGroup, waitUntilEmpty } from "./processGroup.ts";
import {
  type CommandResult,
  deadlineAfter,
  type GuardedCommand,
  type WatchdogEvent,
  type WatchdogRequest,
} from "./watchdogProtocol.ts";

/** The part of a lease that the guard uses. */
export interface GuardedLease {
  readonly term: number;
  /**
   * Returns the time until the deadline on the local clock, or 0 if the lease is lost. Each renewal increases the
   * remaining time.
   */
  remainingMs(): number;
  /** Aborts when the lease is lost. */
  readonly signal: AbortSignal;
  /**
   * Aborts when a handover is requested or the lease is revoked. When this signal aborts, the deadline stays the same.
   */
  readonly handoverSignal: AbortSignal;
}

/** SIGKILL is sent this long before the deadline, because timers can be late and a process takes time to exit. */
const killMs = 25;

/** The watchdog is sent the current deadline at least this often. */
const maxFeedIntervalMs = 250;

/** This path always refers to the compiled file, even if this module runs from its TypeScript source. */
const watchdogPath = fileURLToPath(new URL("../../dist/lease/watchdog.js", import.meta.url));

/**
 * Runs the command. Settles only when its process group is empty, so the caller may then release the lease.
 *
 * Rejects if the watchdog dies or fails to start. The command is killed in that case.
 */
export async function runGuarded(
  holding: GuardedLease,
  command: GuardedCommand,
  forwarded: readonly NodeJS.Signals[] = forwardedSignals,
): Promise<CommandResult> {
  const guard = new Guard(holding, command);
  for (const signal of forwarded) process.on(signal, guard.signal);
  process.on("SIGTSTP", guard.suspend);
  try {
    return await guard.run();
  } finally {
    for (const signal of forwarded) process.off(signal, guard.signal);
    process.off("SIGTSTP", guard.suspend);
  }
}

class Guard {
  readonly #holding: GuardedLease;
  readonly #command: GuardedCommand;
  /** Signals that arrived before the command started. */
  readonly #pendingSignals = new Set<NodeJS.Signals>();
  #groupId: number | undefined;
  #watch: DeadlineWatch | undefined;
  #result: CommandResult | undefined;

  constructor(holding: GuardedLease, command: GuardedCommand) {
    this.#holding = holding;
    this.#command = command;
  }

  async run(): Promise<CommandResult> {
    const watchdog = spawn(process.execPath, [watchdogPath], {
      stdio: ["ignore", "ignore", "ignore", "ipc", 0, 1, 2],
      // The watchdog gets its own POSIX session, so it does not receive signals sent to its parent's process group.
      detached: true,
      // Node.js 20 parses all CA certificates at startup if extra ones are set. The command gets its own environment.
      env: { ...process.env, NODE_OPTIONS: "", NODE_EXTRA_CA_CERTS: undefined },
    });
    watchdog.on("message", (event: WatchdogEvent) => this.#receive(watchdog, event));
    // Send SIGCONT regularly, in case something stops the watchdog with SIGSTOP. A stopped watchdog cannot report that
    // the command has exited.
    const resuming = setInterval(() => watchdog.kill("SIGCONT"), maxFeedIntervalMs);
    const [code, signal] = await once(watchdog, "close").finally(() => {
      clearInterval(resuming);
      this.#watch?.stop();
    });
    if (this.#result === undefined) {
      this.signal("SIGKILL");
      if (this.#groupId !== undefined) await waitUntilEmpty(this.#groupId);
      throw new Error(
        `The watchdog process ended unexpectedly (${signal ?? code}), so the command was stopped.`,
      );
    }
    const isLost = this.#watch?.hasActed === true || heldMs(this.#holding) <= 0;
    return this.#result.kind === "exited" && isLost ? { kind: "lost" } : this.#result;
  }

  readonly signal = (signal: NodeJS.Signals): void => {
    if (this.#groupId === undefined) {
      this.#pendingSignals.add(signal);
      return;
    }
    // Sending fails if the group belongs to another user, for example because the command uses sudo. In that case, only
    // fencing protects the resource.
    const error = signalGroup(this.#groupId, signal);
    if (error) {
      process.stderr.write(
        `quorate: Cannot send ${signal} (${error.message}). The command is still running.\n`,
      );
    }
  };

  /**
   * Ctrl-Z suspends both the command and this process. When this process is resumed, it resumes the command only if the
   * lease is still valid.
   */
  readonly suspend = (): void => {
    const groupId = this.#groupId;
    if (groupId !== undefined) signalGroup(groupId, "SIGSTOP");
    // This call returns only after this process has received SIGCONT.
    process.kill(process.pid, "SIGSTOP");
    if (groupId !== undefined && heldMs(this.#holding) > killMs) signalGroup(groupId, "SIGCONT");
  };

  #receive(watchdog: ChildProcess, event: WatchdogEvent): void {
    switch (event.kind) {
      case "ready":
        this.#feed(watchdog, { command: this.#command });
        break;
      case "started":
        this.#groupId = event.groupId;
        for (const signal of this.#pendingSignals) this.signal(signal);
        this.#watch = new DeadlineWatch(this.#holding, this.#command.graceMs, this.signal, () =>
          this.#feed(watchdog),
        );
        break;
      case "waitingForGroup":
        process.stderr.write(
          `quorate: The command exited. Holding the lease until process group ${this.#groupId} is empty.\n`,
        );
        break;
      default:
        this.#result = event;
        this.#groupId = undefined;
        this.#watch?.stop();
    }
  }

  #feed(watchdog: ChildProcess, request: Pick<WatchdogRequest, "command"> = {}): void {
    const killAt = deadlineAfter(() => heldMs(this.#holding) - killMs);
    // Ignore a send error, which means that the watchdog has exited. `run` handles the exit.
    watchdog.send({ ...request, killAt } satisfies WatchdogRequest, () => {});
  }
}

function heldMs(holding: GuardedLease): number {
  return holding.signal.aborted ? 0 : holding.remainingMs();
}

/** Rechecks the deadline periodically, because every renewal moves it. */
class DeadlineWatch {
  /** Whether the command was sent SIGTERM or SIGKILL. */
  hasActed = false;
  readonly #holding: GuardedLease;
  readonly #graceMs: number;
  readonly #act: (signal: "SIGTERM" | "SIGKILL") => void;
  readonly #feed: () => void;
  #timer: NodeJS.Timeout | undefined;
  /**
   * The deadline that applied when the lease first became at risk. Later renewals do not extend this deadline, because
   * the command is already stopping.
   */
  #killAtMs: number = Infinity;

  constructor(
    holding: GuardedLease,
    graceMs: number,
    act: (signal: "SIGTERM" | "SIGKILL") => void,
    feed: () => void,
  ) {
    this.#holding = holding;
    this.#graceMs = Math.max(graceMs, killMs);
    this.#act = act;
    this.#feed = feed;
    holding.signal.addEventListener("abort", this.#check);
    holding.handoverSignal.addEventListener("abort", this.#check);
    this.#check();
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#holding.signal.removeEventListener("abort", this.#check);
    this.#holding.handoverSignal.removeEventListener("abort", this.#check);
  }

  readonly #check = (): void => {
    clearTimeout(this.#timer);
    this.#feed();
    const nowMs = performance.now();
    const remainingMs = Math.min(heldMs(this.#holding), this.#killAtMs - nowMs);
    if (remainingMs <= killMs) {
      this.hasActed = true;
      this.#act("SIGKILL");
      return;
    }
    const isAtRisk = remainingMs <= this.#graceMs;
    if (isAtRisk) this.#killAtMs = Math.min(this.#killAtMs, nowMs + remainingMs);
    if ((isAtRisk || this.#holding.handoverSignal.aborted) && !this.hasActed) {
      this.hasActed = true;
      this.#act("SIGTERM");
    }
    const waitMs = Math.max(1, remainingMs - (isAtRisk ? killMs : this.#graceMs));
    this.#timer = setTimeout(this.#check, Math.min(waitMs, maxFeedIntervalMs));
  };
}
