/**
 * A command that runs as long as a lease is held: started in a process group of its own, given the signals that this
 * process is given, asked to end when the lease is in danger and killed at its deadline, with all that it started.
 *
 * The deadline is earlier than any grant to another holder. Both this process and a watchdog process enforce it, so
 * either of them can be killed or stopped. If the whole machine is paused, only fencing with `QUORATE_TERM` helps.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { passedOn } from "./interruption.ts";
import { signalGroup, waitUntilEmpty } from "./processGroup.ts";
import {
  deadlineAfter,
  type Ending,
  type GuardedCommand,
  type WatchdogEvent,
  type WatchdogRequest,
} from "./watchdogProtocol.ts";

/** What the command needs of the lease. */
export interface Holding {
  readonly term: number;
  /** Until the deadline, by this process's clock; grows with each renewal; 0 where it is lost. */
  remainingMs(): number;
  /** Aborts when it is lost. */
  readonly signal: AbortSignal;
  /** Aborts when somebody asks for it, or it was broken: it is to be given back, and no time is set. */
  readonly handoverSignal: AbortSignal;
}

/** The kill is sent so long before the deadline: a timer may be late, and a process takes a moment to go. */
const killMs = 25;

/** The longest time between two deadlines that are sent to the watchdog. */
const maxFeedIntervalMs = 250;

/** The compiled file, also if this module runs from its source. */
const watchdogPath = fileURLToPath(new URL("../../dist/lease/watchdog.js", import.meta.url));

/**
 * Runs the command. Settles only when its process group is empty, so the caller may then release the lease.
 *
 * Rejects if the watchdog cannot start or dies. The command is killed in that case.
 */
export async function runGuarded(holding: Holding, command: GuardedCommand): Promise<Ending> {
  const guard = new Guard(holding, command);
  for (const signal of passedOn) process.on(signal, guard.signal);
  process.on("SIGTSTP", guard.suspend);
  try {
    return await guard.run();
  } finally {
    for (const signal of passedOn) process.off(signal, guard.signal);
    process.off("SIGTSTP", guard.suspend);
  }
}

class Guard {
  readonly #holding: Holding;
  readonly #command: GuardedCommand;
  /** Signals that arrived before the command started. */
  readonly #pendingSignals = new Set<NodeJS.Signals>();
  #groupId: number | undefined;
  #watch: DeadlineWatch | undefined;
  #ending: Ending | undefined;

  constructor(holding: Holding, command: GuardedCommand) {
    this.#holding = holding;
    this.#command = command;
  }

  async run(): Promise<Ending> {
    const watchdog = spawn(process.execPath, [watchdogPath], {
      stdio: ["ignore", "ignore", "ignore", "ipc", 0, 1, 2],
      // In its own session, it does not receive signals that are sent to this process group.
      detached: true,
      env: { ...process.env, NODE_OPTIONS: "" },
    });
    watchdog.on("message", (event: WatchdogEvent) => this.#receive(watchdog, event));
    // A stopped watchdog would never report the end of the command.
    const resuming = setInterval(() => watchdog.kill("SIGCONT"), maxFeedIntervalMs);
    const [code, signal] = await once(watchdog, "close").finally(() => {
      clearInterval(resuming);
      this.#watch?.stop();
    });
    if (this.#ending === undefined) {
      this.signal("SIGKILL");
      if (this.#groupId !== undefined) await waitUntilEmpty(this.#groupId);
      throw new Error(
        `The watchdog process ended unexpectedly (${signal ?? code}), so the command was stopped.`,
      );
    }
    const isLost = this.#watch?.hasActed === true || heldMs(this.#holding) <= 0;
    return this.#ending.kind === "exited" && isLost ? { kind: "lost" } : this.#ending;
  }

  readonly signal = (signal: NodeJS.Signals): void => {
    if (this.#groupId === undefined) {
      this.#pendingSignals.add(signal);
      return;
    }
    // The group may belong to another user (sudo). Then only fencing protects what it does.
    const error = signalGroup(this.#groupId, signal);
    if (error)
      process.stderr.write(`quorate: The command cannot be sent ${signal} (${error.message}) and goes on.\n`);
  };

  /** Ctrl-Z suspends the command with this process. The command continues only if the lease is still valid. */
  readonly suspend = (): void => {
    const groupId = this.#groupId;
    if (groupId !== undefined) signalGroup(groupId, "SIGSTOP");
    // This call returns after SIGCONT.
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
        this.#ending = event;
        this.#groupId = undefined;
        this.#watch?.stop();
    }
  }

  #feed(watchdog: ChildProcess, request: Pick<WatchdogRequest, "command"> = {}): void {
    const killAt = deadlineAfter(() => heldMs(this.#holding) - killMs);
    // An error means that the watchdog is gone, which `run` handles.
    watchdog.send({ ...request, killAt } satisfies WatchdogRequest, () => {});
  }
}

function heldMs(holding: Holding): number {
  return holding.signal.aborted ? 0 : holding.remainingMs();
}

/** Looks at the deadline again whenever it could have come near, since every renewal moves it. */
class DeadlineWatch {
  /** Whether the command was told to end. */
  hasActed = false;
  readonly #holding: Holding;
  readonly #graceMs: number;
  readonly #act: (signal: "SIGTERM" | "SIGKILL") => void;
  readonly #feed: () => void;
  #timer: NodeJS.Timeout | undefined;
  /** Once asked to end, it has until the deadline as it was: no renewal takes that back, for it may be half ended. */
  #killAtMs: number = Number.POSITIVE_INFINITY;

  constructor(
    holding: Holding,
    graceMs: number,
    act: (signal: "SIGTERM" | "SIGKILL") => void,
    feed: () => void,
  ) {
    this.#holding = holding;
    this.#graceMs = Math.max(graceMs, killMs);
    this.#act = act;
    this.#feed = feed;
    holding.signal.addEventListener("abort", this.#look);
    holding.handoverSignal.addEventListener("abort", this.#look);
    this.#look();
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#holding.signal.removeEventListener("abort", this.#look);
    this.#holding.handoverSignal.removeEventListener("abort", this.#look);
  }

  readonly #look = (): void => {
    clearTimeout(this.#timer);
    this.#feed();
    const nowMs = performance.now();
    const remainingMs = Math.min(heldMs(this.#holding), this.#killAtMs - nowMs);
    if (remainingMs <= killMs) {
      this.hasActed = true;
      this.#act("SIGKILL");
      return;
    }
    const isInDanger = remainingMs <= this.#graceMs;
    if (isInDanger) this.#killAtMs = Math.min(this.#killAtMs, nowMs + remainingMs);
    if ((isInDanger || this.#holding.handoverSignal.aborted) && !this.hasActed) {
      this.hasActed = true;
      this.#act("SIGTERM");
    }
    const waitMs = Math.max(1, remainingMs - (isInDanger ? killMs : this.#graceMs));
    this.#timer = setTimeout(this.#look, Math.min(waitMs, maxFeedIntervalMs));
  };
}
