/**
 * Starts, restarts and stops the node processes of a local cluster. The supervisor must never restart a node after a
 * storage fault. It must not leave any node running when it exits.
 */

import { backoffMs, type Clock, deferred, Wakeup, withTimeout } from "@quorate/base";
import type { ProcessAction } from "@quorate/node/internal/supervision";
import { exitCodes } from "../errors.ts";
import type { NodeMessage, NodeSummary } from "../node/supervisorLink.ts";
import type { NodeView, SupervisorEvent } from "./events.ts";
import type { NodeProcess, NodeSpec, StartNode } from "./nodeProcess.ts";

/** How long to wait for one node to stop before stopping the next. */
const turnMs = 1_000;
/** The time limit for a shutdown. When it has passed, the supervisor kills any node that is still running. */
const stopDeadlineMs = 3_000;
/** How long to wait for a killed node to exit. A process that is blocked in the kernel may never exit. */
const killTimeoutMs = 2_000;
/** The reports that arrive from nodes within this interval are combined into one status event. */
const gatherMs = 100;
/** How long to wait for the remaining nodes after a majority is ready. */
const readyGraceMs = 2_000;

export interface SupervisorOptions {
  readonly nodes: readonly NodeSpec[];
  readonly dataDir: string;
  readonly startNode: StartNode;
  readonly clock: Pick<Clock, "nowMs" | "after">;
  readonly report: (event: SupervisorEvent) => void;
}

export class Supervisor {
  /** Resolves with the exit code once no node is left. */
  readonly finished: Promise<number>;
  readonly #options: SupervisorOptions;
  readonly #slots: readonly Slot[];
  readonly #finished = deferred<number>();
  #stopping = false;
  #ready = false;
  #graceStarted = false;
  #statusScheduled = false;
  #leader: { id: string; raftTerm: number } | undefined;
  readonly #exits = new Wakeup();

  constructor(options: SupervisorOptions) {
    this.#options = options;
    this.#slots = options.nodes.map((spec) => newSlot(spec));
    this.finished = this.#finished.promise;
  }

  /** Starts every node. No event is reported synchronously. */
  start(): void {
    for (const slot of this.#slots) this.#startNode(slot);
    queueMicrotask(() => {
      const nodes = this.#slots.map(({ spec, process }) => startedNode(spec, process));
      this.#options.report({ kind: "starting", nodes, dataDir: this.#options.dataDir });
    });
  }

  /** Stops the nodes. The leader stops last, to avoid an election. */
  async stop(): Promise<void> {
    if (this.#stopping) return;
    this.#stopping = true;
    this.#options.report({ kind: "stopping" });
    for (const slot of this.#slots) slot.cancelRestart();
    for (const slot of this.#slots) resume(slot);
    const cancelDeadline = this.#options.clock.after(stopDeadlineMs, () => this.#killAll());
    const isLeader = (slot: Slot): number => (slot.spec.id === this.#leader?.id ? 1 : 0);
    for (const slot of [...this.#slots].sort((one, other) => isLeader(one) - isLeader(other))) {
      slot.process?.kill("SIGTERM");
      await this.#exitOf([slot], turnMs);
    }
    const hasStopped = await this.#exitOf(this.#slots, stopDeadlineMs + killTimeoutMs);
    cancelDeadline();
    for (const { spec, process } of this.#slots) {
      if (process === undefined) continue;
      const line = `Process ${process.pid} did not exit after SIGKILL. Its disk may not be responding.`;
      this.#options.report({ kind: "log", id: spec.id, line });
    }
    this.#options.report({ kind: "stopped" });
    this.#finished.resolve(hasStopped ? exitCodes.done : exitCodes.failed);
  }

  /** Kills every node. Acknowledged data is not lost. */
  forceStop(): void {
    void this.stop();
    this.#killAll();
  }

  #killAll(): void {
    for (const slot of this.#slots) slot.process?.kill("SIGKILL");
  }

  /** Resolves to true when the nodes have exited, or to false after the timeout. */
  async #exitOf(slots: readonly Slot[], timeoutMs: number): Promise<boolean> {
    const exited = async (): Promise<true> => {
      while (slots.some((slot) => slot.process !== undefined)) await this.#exits.wait();
      return true;
    };
    return (await withTimeout(this.#options.clock, timeoutMs, exited())) ?? false;
  }

  #startNode(slot: Slot): void {
    slot.phase = "running";
    slot.isReady = false;
    slot.summary = undefined;
    slot.lastLogLine = undefined;
    slot.startedMs = this.#options.clock.nowMs();
    slot.process = this.#options.startNode(slot.spec.args, {
      message: (message) => this.#received(slot, message),
      line: (line) => {
        slot.lastLogLine = line;
        this.#options.report({ kind: "log", id: slot.spec.id, line });
      },
      exited: (code, signal) => this.#exited(slot, code, signal),
    });
    this.#sendStates();
  }

  #sendStates(): void {
    const states = Object.fromEntries(
      this.#slots.map(({ spec, phase, isIsolated, summary }) => [spec.id, { phase, isIsolated, summary }]),
    );
    for (const { phase, process } of this.#slots) if (phase === "running") process?.send(states);
  }

  /**
   * Applies an action from the dashboard. A killed node stays down until the user restarts it. The last running node
   * cannot be paused or killed, because no node would be left to serve the dashboard.
   */
  #control(id: string, action: ProcessAction): void {
    const slot = this.#slots.find(({ spec }) => spec.id === id);
    if (slot === undefined || slot.phase === "failed" || this.#stopping) return;
    const isLast = !this.#slots.some((other) => other !== slot && other.phase === "running");
    if (action === "isolate" || action === "reconnect") slot.isIsolated = action === "isolate";
    else if (action === "resume") resume(slot);
    else if (action === "pause" && slot.phase === "running" && !isLast) {
      slot.phase = "paused";
      slot.process?.kill("SIGSTOP");
    } else if (action === "kill" && !isLast) {
      slot.cancelRestart();
      slot.phase = "stopped";
      slot.process?.kill("SIGKILL");
    } else if (action === "restart" && slot.phase !== "restarting") {
      resume(slot);
      slot.phase = "restarting";
      slot.attempt = 0;
      if (slot.process === undefined) this.#replace(slot, null);
      else slot.process.kill("SIGTERM");
    }
    this.#sendStates();
  }

  #received(slot: Slot, message: NodeMessage): void {
    switch (message.kind) {
      case "status":
        this.#reportWarnings(slot, message.summary);
        slot.summary = message.summary;
        this.#reportLeader(message.summary);
        if (this.#slots.some(({ isIsolated }) => isIsolated)) this.#sendStates();
        break;
      case "control":
        this.#control(message.node, message.action);
        break;
      case "ready":
        slot.isReady = true;
        break;
      case "failed":
        slot.failure = message;
        break;
      default:
        // Ignore an unknown message. It cannot come from Quorate, because the node runs the same version as the
        // supervisor.
        return;
    }
    this.#scheduleStatus();
    this.#considerReady();
  }

  #reportWarnings(slot: Slot, summary: NodeSummary): void {
    const known = slot.summary?.warnings.map(({ message }) => message) ?? [];
    for (const { code, message } of summary.warnings) {
      if (!known.includes(message)) {
        this.#options.report({ kind: "warning", id: slot.spec.id, code, message });
      }
    }
  }

  #reportLeader({ leader, raftTerm }: NodeSummary): void {
    if (leader === null || (this.#leader !== undefined && raftTerm <= this.#leader.raftTerm)) return;
    this.#leader = { id: leader, raftTerm };
    if (this.#ready) this.#options.report({ kind: "leader", id: leader, raftTerm });
  }

  #considerReady(): void {
    if (this.#ready || this.#stopping || this.#leader === undefined) return;
    const serving = this.#slots.filter((slot) => slot.isReady).length;
    if (serving * 2 <= this.#slots.length) return;
    const awaited = this.#slots.filter((slot) => slot.phase !== "failed").length;
    if (serving === awaited) this.#becomeReady(this.#leader);
    else if (!this.#graceStarted) {
      this.#graceStarted = true;
      this.#options.clock.after(readyGraceMs, () => {
        if (!this.#ready && !this.#stopping && this.#leader !== undefined) this.#becomeReady(this.#leader);
      });
    }
  }

  #becomeReady(leader: { id: string; raftTerm: number }): void {
    this.#ready = true;
    this.#options.report({
      kind: "ready",
      endpoints: this.#slots.map((slot) => slot.spec.endpoint),
      nodes: this.#slots.map(({ spec, process }) => startedNode(spec, process)),
      dataDir: this.#options.dataDir,
      clusterId: this.#slots.find((slot) => slot.isReady)?.summary?.clusterId ?? null,
      leader: leader.id,
      raftTerm: leader.raftTerm,
    });
  }

  #scheduleStatus(): void {
    if (this.#statusScheduled || this.#stopping) return;
    this.#statusScheduled = true;
    this.#options.clock.after(gatherMs, () => {
      this.#statusScheduled = false;
      if (!this.#stopping) this.#options.report({ kind: "status", nodes: nodeViews(this.#slots) });
    });
  }

  #exited(slot: Slot, code: number | null, signal: string | null): void {
    const pid = slot.process?.pid ?? null;
    const message = slot.failure?.message ?? slot.lastLogLine ?? null;
    const staysDown = slot.phase === "stopped";
    slot.process = undefined;
    slot.isReady = false;
    slot.phase = "stopped";
    this.#options.report({ kind: "exit", id: slot.spec.id, pid, code, signal, message });
    if (!this.#stopping && !staysDown) this.#replace(slot, code);
    this.#sendStates();
    slot.failure = undefined;
    this.#scheduleStatus();
    this.#exits.wake();
  }

  /** Restarts a crashed node with backoff, unless the failure is permanent. */
  #replace(slot: Slot, code: number | null): void {
    if (isPermanentFailure(code, slot.failure?.code)) {
      this.#giveUp(slot, code);
      return;
    }
    const isStable = this.#options.clock.nowMs() - slot.startedMs >= stableAfterMs;
    slot.attempt = isStable ? 1 : slot.attempt + 1;
    slot.phase = "restarting";
    slot.cancelRestart = this.#options.clock.after(restartDelayMs(slot.attempt), () => {
      this.#startNode(slot);
      const { pid } = startedNode(slot.spec, slot.process);
      this.#options.report({ kind: "restart", id: slot.spec.id, pid, attempt: slot.attempt });
    });
  }

  #giveUp(slot: Slot, code: number | null): void {
    slot.phase = "failed";
    slot.exitCode = code ?? exitCodes.failed;
    const message = slot.failure?.message ?? slot.lastLogLine ?? `The process exited with code ${code}.`;
    const left = this.#slots.filter(({ phase }) => phase !== "failed");
    this.#options.report({ kind: "failed", id: slot.spec.id, message, nodesLeft: left.length });
    if (left.length > 0) {
      this.#considerReady();
      return;
    }
    this.#stopping = true;
    const hasFault = this.#slots.some(({ exitCode }) => exitCode === exitCodes.storageFault);
    this.#options.report({ kind: "stopped" });
    this.#finished.resolve(hasFault ? exitCodes.storageFault : exitCodes.failed);
  }
}

/** Returns true if a restart would fail in the same way. */
function isPermanentFailure(exitCode: number | null, errorCode: string | undefined): boolean {
  if (exitCode === exitCodes.storageFault || exitCode === exitCodes.usage) return true;
  return errorCode === "WRONG_DIRECTORY" || errorCode === "REMOVED";
}

function resume(slot: Slot): void {
  if (slot.phase !== "paused") return;
  slot.phase = "running";
  slot.process?.kill("SIGCONT");
}

function newSlot(spec: NodeSpec): Slot {
  return {
    spec,
    phase: "running",
    isIsolated: false,
    process: undefined,
    isReady: false,
    summary: undefined,
    failure: undefined,
    lastLogLine: undefined,
    startedMs: 0,
    attempt: 0,
    exitCode: undefined,
    cancelRestart: () => {},
  };
}

function startedNode(
  { id, endpoint }: NodeSpec,
  process: NodeProcess | undefined,
): { id: string; pid: number | null; endpoint: string } {
  return { id, pid: process?.pid ?? null, endpoint };
}

export interface Slot {
  readonly spec: NodeSpec;
  phase: "running" | "paused" | "restarting" | "stopped" | "failed";
  /** Whether the node is partitioned from all other nodes. A restart does not change this. */
  isIsolated: boolean;
  /** Undefined while the node is not running. */
  process: NodeProcess | undefined;
  /** Whether this process has served a linearizable read. */
  isReady: boolean;
  summary: NodeSummary | undefined;
  failure: Extract<NodeMessage, { kind: "failed" }> | undefined;
  /** The last line of standard error. */
  lastLogLine: string | undefined;
  startedMs: number;
  /** The number of restarts since the backoff was reset. */
  attempt: number;
  /** The node's exit code. It is set only if the node will not be restarted. */
  exitCode: number | undefined;
  cancelRestart: () => void;
}

function nodeViews(slots: readonly Slot[]): readonly NodeView[] {
  const committed = Math.max(0, ...slots.map(({ summary }) => summary?.commitIndex ?? 0));
  return slots.map(({ spec, phase, process, summary }) => {
    const isKnown = phase === "running" && summary !== undefined;
    return {
      id: spec.id,
      pid: process?.pid ?? null,
      endpoint: spec.endpoint,
      role: phase === "running" ? (summary?.role ?? "starting") : phase,
      raftTerm: isKnown ? summary.raftTerm : null,
      commitIndex: isKnown ? summary.commitIndex : null,
      appliedIndex: isKnown ? summary.appliedIndex : null,
      lag: isKnown ? Math.max(0, committed - summary.appliedIndex) : null,
    };
  });
}

const firstDelayMs = 100;
const delayMaxMs = 5_000;

/** The restart backoff resets after a node has run for this long. */
export const stableAfterMs = 10_000;

/** Exponential backoff. `attempt` starts at 1. */
export function restartDelayMs(attempt: number): number {
  return backoffMs(undefined, { firstMs: firstDelayMs, capMs: delayMaxMs }, attempt - 1);
}
