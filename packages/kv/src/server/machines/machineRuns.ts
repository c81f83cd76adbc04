/** Connects the application-defined machines that this node can run to the log and to the scheduler. */
import type { Clock, Steps, WorkQueue } from "@quorate/base";
import { decodeProposal, peekCommandKind } from "@quorate/protocol";
import type { Entry } from "@quorate/raft";
import type { StoreState } from "../../machine/index.ts";
import { MachineRun } from "./machineRun.ts";

/** The log waits for a machine that is behind by this many times `imageIntervalBytes`. */
const maxLagIntervals = 4;

export class MachineRuns {
  readonly #store: StoreState;
  readonly #runs = new Map<string, MachineRun>();
  #createQueue: (() => WorkQueue) | undefined;
  #clock: Pick<Clock, "after"> | undefined;
  #takeSnapshot: (() => void) | undefined;
  #isStopped = false;

  constructor(store: StoreState, halted: () => void) {
    this.#store = store;
    for (const [name, code] of store.machineCode) {
      let queue: WorkQueue | undefined;
      const repeat = (step: () => boolean): void => {
        queue ??= this.#createQueue?.();
        if (queue === undefined) while (step());
        else queue.repeat(() => !this.#isStopped && step());
      };
      const after = (delayMs: number, fn: () => void) => this.#clock?.after(delayMs, fn);
      const takeSnapshot = () => this.#takeSnapshot?.();
      this.#runs.set(name, new MachineRun({ store, repeat, after, halted, takeSnapshot }, name, code));
    }
  }

  /** Gives each machine a queue. Without one, a machine does all its work at once. */
  start(createQueue: () => WorkQueue, clock: Pick<Clock, "after">, takeSnapshot?: () => void): void {
    this.#takeSnapshot = takeSnapshot;
    this.#clock = clock;
    this.#createQueue = createQueue;
  }

  stop(): void {
    this.#isStopped = true;
    this.#clock = undefined;
    for (const run of this.#runs.values()) run.stop();
  }

  /** Returns undefined if this node has no version of the machine. */
  get(name: string): MachineRun | undefined {
    return this.#runs.get(name);
  }

  /** Resolves when each machine has run the commands that are stored now, or cannot run them. */
  caughtUp(): Promise<unknown> {
    return Promise.all([...this.#runs.values()].map((run) => run.caughtUp()));
  }

  restored(): void {
    for (const run of this.#runs.values()) run.restored();
  }

  /** The image of a small state is complete when this returns. That of a large state follows later. */
  takeImages(): void {
    for (const run of this.#runs.values()) if (!run.isTakingImage) void run.takeImage();
  }

  /** Returns the work that a machine must do before the entry is applied. */
  prepare({ kind, data }: Entry): Steps | undefined {
    if (this.#runs.size === 0 || kind !== "command") return undefined;
    const commandKind = peekCommandKind(data);
    if (commandKind === "machineCommand") return this.#limitLag();
    const decoded = commandKind === "machineImage" ? decodeProposal(data) : undefined;
    if (decoded?.kind !== "proposal" || decoded.proposal.command.kind !== "machineImage") return undefined;
    // The image replaces commands, whose results the sessions still need.
    const { name, offset } = decoded.proposal.command;
    return this.get(name)?.runTo(offset);
  }

  *#limitLag(): Steps {
    const { machines, thresholds } = this.#store;
    for (const [name, { offset, base }] of machines) {
      const needed = offset - maxLagIntervals * thresholds.imageIntervalBytes;
      if (needed > base.offset) yield* this.get(name)?.runTo(needed) ?? [];
    }
  }
}
