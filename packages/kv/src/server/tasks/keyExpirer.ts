/**
 * Runs the key clock, which measures the TTLs of keys (see `machine/mvcc/keyTimers.ts`). The leader writes the clock's
 * current value (a reading) to the Raft log. A reading starts new timers, expires keys, and saves the clock's progress
 * for the next leader. A reading also carries the wall clock, which ends the delays of messages. If nothing has a timer
 * or a delay, the leader writes no readings.
 */

import { type Cancel, type Clock, type Logger, QuorateError } from "@quorate/base";
import { type CommandResult, encodeProposal } from "@quorate/protocol";
import type { RaftNode } from "@quorate/raft";
import type { StoreState } from "../../machine/index.ts";
import { nextRecordMs } from "./sessionTracker.ts";

export interface KeyExpirerPorts {
  readonly node: Pick<RaftNode<CommandResult>, "propose">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly store: Pick<StoreState, "keyTimers" | "queues" | "revision">;
}

/** The expirer's state during one Raft term. Times are values of `clock.bootMs()`. */
interface Leadership {
  readonly leaderTerm: number;
  readonly startMs: number;
  /** The key clock is `bootMs` plus this offset. */
  readonly offsetMs: number;
  /** The time of the most recent reading. */
  lastMs: number;
  /** The wall clock at the most recent reading. */
  lastWallMs: number;
  /** The store's revision at the most recent reading. */
  lastRevision: number;
  /** How many entries the next reading gets. See `maxEntries`. */
  entries: number;
  hasFailed: boolean;
  isProposing: boolean;
  timer: { readonly dueMs: number; readonly cancel: Cancel } | undefined;
}

/**
 * The minimum time between readings. It does not apply if the last reading processed only some of the timers that were
 * ready to start or to expire.
 */
const resolutionMs = 50;
/**
 * The lower bound of the progress record interval. A long-lived leader writes the key clock to the log once per
 * interval. The interval is normally a tenth of the time until the next key expires.
 */
const minRecordMs = 1_000;
/** The upper bound of the progress record interval. */
const maxRecordMs = 60_000;
/**
 * One entry handles a limited number of timers. If work remains, the next reading is therefore written this many times
 * in a row. Together, these entries handle more keys than the writes that fit in `maxWriteWeight`. Further writes wait
 * behind them in the log, so writers cannot outpace expiry.
 */
const maxEntries = 32;

/** How often the leader looks at the wall clock while a message is delayed, because that clock can jump. */
const wallCheckMs = 1_000;

export class KeyExpirer {
  readonly #ports: KeyExpirerPorts;
  #leadership: Leadership | undefined;

  constructor(ports: KeyExpirerPorts) {
    this.#ports = ports;
  }

  /** Call this method only after all entries of earlier terms are applied. */
  begin(leaderTerm: number): void {
    this.end();
    const { clock, store } = this.#ports;
    const startMs = clock.bootMs();
    this.#leadership = {
      leaderTerm,
      startMs,
      offsetMs: store.keyTimers.clockMs - startMs,
      lastMs: startMs,
      lastWallMs: 0,
      lastRevision: store.revision,
      entries: 1,
      hasFailed: false,
      isProposing: false,
      timer: undefined,
    };
    this.schedule();
  }

  end(): void {
    this.#leadership?.timer?.cancel();
    this.#leadership = undefined;
  }

  /** Schedules the next reading. Must be called after each applied entry. */
  schedule(): void {
    const leadership = this.#leadership;
    if (leadership === undefined || leadership.isProposing) return;
    const { clock, store } = this.#ports;
    const checkMs = store.queues.delayed.size > 0 ? clock.bootMs() + wallCheckMs : Number.POSITIVE_INFINITY;
    const dueMs = Math.min(checkMs, this.#nextReadingMs(leadership));
    if (dueMs >= (leadership.timer?.dueMs ?? Number.POSITIVE_INFINITY)) return;
    leadership.timer?.cancel();
    const cancel = clock.after(Math.max(1, dueMs - clock.bootMs()), () => {
      leadership.timer = undefined;
      if (this.#nextReadingMs(leadership) <= clock.bootMs()) void this.#propose(leadership);
      else this.schedule();
    });
    leadership.timer = { dueMs, cancel };
  }

  /** Returns true if the last reading was applied, and left timers that were ready to start or to expire. */
  #isBehind({ lastRevision, lastWallMs, hasFailed }: Leadership): boolean {
    const { pending, running, clockMs } = this.#ports.store.keyTimers;
    const canStart = (pending.minKey()?.revision ?? Infinity) <= lastRevision;
    const isDelayOver = (this.#ports.store.queues.delayed.minKey()?.atMs ?? Infinity) <= lastWallMs;
    return !hasFailed && (canStart || isDelayOver || (running.minKey()?.dueMs ?? Infinity) <= clockMs);
  }

  #nextReadingMs(leadership: Leadership): number {
    const { clock, store } = this.#ports;
    const timersMs = this.#nextForTimersMs(leadership);
    const first = store.queues.delayed.minKey();
    if (first === undefined) return timersMs;
    const delayEndMs = clock.bootMs() + first.atMs - clock.wallMs();
    return Math.min(timersMs, Math.max(leadership.lastMs + resolutionMs, delayEndMs));
  }

  #nextForTimersMs(leadership: Leadership): number {
    const { startMs, offsetMs, lastMs } = leadership;
    const { pending, running, clockMs } = this.#ports.store.keyTimers;
    const dueMs = running.minKey()?.dueMs ?? Number.POSITIVE_INFINITY;
    if (this.#isBehind(leadership)) return lastMs;
    if (pending.size > 0) return lastMs + resolutionMs;
    if (!Number.isFinite(dueMs)) return dueMs;
    const intervalMs = Math.min(maxRecordMs, Math.max(minRecordMs, (dueMs - clockMs) / 10));
    const recordMs = Math.min(lastMs + intervalMs, nextRecordMs(startMs, lastMs));
    return Math.max(lastMs + resolutionMs, Math.min(recordMs, dueMs - offsetMs + 1));
  }

  async #propose(leadership: Leadership): Promise<void> {
    const { node, clock, logger, store } = this.#ports;
    const { leaderTerm, offsetMs, entries } = leadership;
    const { revision } = store;
    leadership.lastMs = clock.bootMs();
    leadership.lastWallMs = clock.wallMs();
    leadership.lastRevision = revision;
    leadership.isProposing = true;
    const clockMs = Math.max(store.keyTimers.clockMs, Math.floor(leadership.lastMs + offsetMs));
    const command = { kind: "advanceKeyClock", leaderTerm, clockMs, revision } as const;
    const proposal = encodeProposal({
      origin: { kind: "anonymous" },
      command,
      timeMs: leadership.lastWallMs,
    });
    try {
      await Promise.all(Array.from({ length: entries }, () => node.propose(proposal)));
      leadership.hasFailed = false;
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      leadership.hasFailed = true;
      logger.debug({ code: error.code }, "Failed to advance the key clock. Retrying.");
    }
    leadership.entries = this.#isBehind(leadership) ? maxEntries : Math.ceil(entries / 2);
    leadership.isProposing = false;
    this.schedule();
  }
}
