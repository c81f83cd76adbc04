/**
 * Leader priorities: a leader transfers leadership to a reachable, up-to-date voter with a higher priority.
 *
 * Elections ignore priorities, so a preferred node that is down causes no delay. If it keeps losing
 * leadership, transfers to it back off.
 */
import { configurationOf, isVoter, type MemberId, type RaftState } from "../core/index.ts";
import { QuorateError } from "../errors.ts";
import type { Cancel, Clock } from "../ports/index.ts";

export interface PriorityPorts {
  readonly clock: Clock;
  /** This node's priority. */
  readonly priority: number;
  /** Returns the peer's priority, or undefined if it is not connected. */
  priorityOf(peer: MemberId): number | undefined;
  /** Returns undefined unless the core is running. */
  state(): RaftState | undefined;
  transfer(target: MemberId): Promise<unknown>;
}

/** Gives a new leader time to settle, and a restarted node time to read its clients' requests. */
const firstWaitMs = 2_000;
const longestWaitMs = 300_000;
/** The back-off resets after this long without a priority transfer. */
const backoffResetMs = 900_000;
/** Maximum lag of a target in entries, because writes are blocked while it catches up. */
const maxLag = 1_024;

export class PriorityTransfer {
  readonly #ports: PriorityPorts;
  #waitMs = firstWaitMs;
  #handedOverMs = Number.NEGATIVE_INFINITY;
  /** The target of the last transfer. The back-off ends when it is no longer a voter. */
  #lastTarget: MemberId | undefined;
  #cancelWait: Cancel | undefined;

  constructor(ports: PriorityPorts) {
    this.#ports = ports;
  }

  /** Called when the role, the links or the membership change, because a preferred voter may be available now. */
  check(): void {
    if (!this.#leads()) {
      this.stop();
      return;
    }
    this.#resetObsoleteBackoff();
    if (this.#cancelWait !== undefined || this.#isMostPreferred()) return;
    const { clock } = this.#ports;
    if (clock.nowMs() - this.#handedOverMs >= backoffResetMs) this.#waitMs = firstWaitMs;
    this.#cancelWait = clock.after(this.#waitMs, () => {
      this.#cancelWait = undefined;
      void this.#tryTransfer();
    });
  }

  stop(): void {
    this.#cancelWait?.();
    this.#cancelWait = undefined;
  }

  #resetObsoleteBackoff(): void {
    const state = this.#ports.state();
    if (state === undefined || this.#lastTarget === undefined) return;
    if (isVoter(configurationOf(state.log), this.#lastTarget)) return;
    this.#lastTarget = undefined;
    this.#waitMs = firstWaitMs;
    this.stop();
  }

  async #tryTransfer(): Promise<void> {
    const target = this.#target();
    if (target !== undefined) {
      this.#waitMs = Math.min(this.#waitMs * 2, longestWaitMs);
      this.#lastTarget = target;
      this.#handedOverMs = this.#ports.clock.nowMs();
      try {
        await this.#ports.transfer(target);
      } catch (error) {
        // A failed transfer is retried after the back-off.
        if (!(error instanceof QuorateError)) throw error;
      }
    }
    this.check();
  }

  #leads(): boolean {
    return this.#ports.state()?.role === "leader";
  }

  /** Returns true if no connected voter has a higher priority, in which case no timer is needed. */
  #isMostPreferred(): boolean {
    return this.#preferred().length === 0;
  }

  /** Returns the connected voters with a higher priority, highest first. Ties keep the configuration's order. */
  #preferred(): readonly MemberId[] {
    const state = this.#ports.state();
    if (state === undefined) return [];
    const { priority, priorityOf } = this.#ports;
    return configurationOf(state.log)
      .voters.map(({ id }) => ({ id, theirs: id === state.options.self ? 0 : (priorityOf(id) ?? 0) }))
      .filter(({ theirs }) => theirs > priority)
      .sort((one, other) => other.theirs - one.theirs)
      .map(({ id }) => id);
  }

  #target(): MemberId | undefined {
    const state = this.#ports.state();
    const { leaderState } = state ?? {};
    if (state === undefined || leaderState === undefined || leaderState.transfer !== undefined)
      return undefined;
    return this.#preferred().find((id) => {
      const peer = leaderState.peers.get(id);
      if (peer === undefined || state.log.lastIndex - peer.match > maxLag) return false;
      return state.nowMs - peer.lastContactMs < state.options.electionTimeoutMinMs;
    });
  }
}
