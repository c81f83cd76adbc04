/**
 * Reports a leader that cannot commit. Reads need only heartbeats, so every node can be current while the disks of a
 * majority hang and all writes time out.
 */

import type { WarningCondition } from "@quorate/base";
import { nodeIdOf, type RaftState } from "../../core/index.ts";
import { currentLimitMs } from "./readProbe.ts";

/** The monitor counts checks instead of time, so that a pause of the process raises no alarm. */
const checksPerLimit = 5;

export class CommitMonitor {
  readonly #state: RaftState;
  readonly #limitMs: number;
  #nextCheckMs = -Infinity;
  /** The end of the log at each recent check as the leader, newest first. */
  #lastIndexes: readonly number[] = [];
  #isStalled = false;

  constructor(state: RaftState) {
    this.#state = state;
    this.#limitMs = currentLimitMs(state.options.electionTimeoutMaxMs);
  }

  get warning(): WarningCondition | undefined {
    if (!this.#isStalled) return undefined;
    return { code: "WRITES_STALLED", leader: nodeIdOf(this.#state.options.self), limitMs: this.#limitMs };
  }

  turnEnded(nowMs: number): void {
    if (nowMs < this.#nextCheckMs) return;
    this.#nextCheckMs = nowMs + this.#limitMs / checksPerLimit;
    const { role, commitIndex, log } = this.#state;
    this.#lastIndexes =
      role === "leader" ? [log.lastIndex, ...this.#lastIndexes.slice(0, checksPerLimit)] : [];
    this.#isStalled = commitIndex < (this.#lastIndexes[checksPerLimit] ?? 0);
  }
}
