/**
 * Runs the key clock, which measures the TTLs of keys (see `machine/mvcc/keyTimers.ts`). The leader writes the clock's
 * current value (a reading) to the Raft log. A reading starts new timers, expires keys, and saves the clock's progress
 * for the next leader. A reading also carries the wall clock, which ends the delays of messages. If nothing has a timer
 * or a delay, the leader writes no readings.
 */

import { type Clock, type Logger, QuorateError, sleep, Timer } from "@quorate/base";
import { type ByteString, type CommandResult, encodeProposal } from "@quorate/protocol";
import type { RaftNode } from "@quorate/raft";
import {
  downMsOf,
  firstDueMs,
  hasTimerBacklog,
  outageReading,
  type StoreState,
} from "../../machine/index.ts";
import { nextRecordMs } from "./sessionTracker.ts";
import { proposeOwn, type TermScope } from "./termScope.ts";

export interface KeyExpirerPorts {
  readonly node: Pick<RaftNode<CommandResult>, "hasRecentRead" | "propose" | "quorumTime">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly store: Pick<StoreState, "keyTimers" | "queues" | "revision" | "version">;
}

/**
 * The minimum time between readings. It does not apply if the last reading processed only some of the timers that were
 * ready to start or to expire.
 */
const resolutionMs = 50;
/**
 * A message's timer may wait for its start for this share of its length, up to `minRecordMs`. A busy queue always has
 * such a timer, and most of them end with an ack long before they are due.
 */
const messageDelayShare = 0.02;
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
/** Longer than the time between two turns of an idle node. */
const minPauseMs = 3_000;

/**
 * Counts the outage that preceded this term, and resolves once the keys that expired in it are deleted, or the term has
 * ended. All entries of earlier terms must be applied.
 */
export async function countOutage(ports: KeyExpirerPorts, scope: TermScope): Promise<void> {
  const { node, clock, store } = ports;
  let isDone = store.version < 2 || store.keyTimers.byKey.size === 0;
  while (!isDone && !scope.ended) {
    const outcome = await proposeOwn(ports, outageReading(store, scope.leaderTerm, node.quorumTime()));
    if (outcome === "applied") isDone = !hasTimerBacklog(store, store.revision);
    else await sleep(clock, resolutionMs, scope);
  }
}

/** Times are values of `clock.bootMs()`. */
export class KeyExpirer {
  readonly #ports: KeyExpirerPorts;
  readonly #scope: TermScope;
  readonly #startMs: number;
  /** The key clock is `bootMs` plus this offset. */
  readonly #offsetMs: number;
  /** The time of the most recent reading. */
  #lastMs: number;
  /** The wall clock at the most recent reading. */
  #lastWallMs = 0;
  /** The store's revision at the most recent reading. */
  #lastRevision: number;
  /** The longest time after that reading until the next one, for the timers that were set up to `revision`. */
  #startWithin = { ms: minRecordMs, revision: 0 };
  /** How many entries the next reading gets. See `maxEntries`. */
  #entries = 1;
  /** The key clock and the revision at the end of a pause. */
  #resumed: { readonly clockMs: number; readonly revision: number } | undefined;
  /** When `isCatchingUp` was last read. */
  #checkedMs: number;
  #hasFailed = false;
  #isProposing = false;
  readonly #timer: Timer;

  /** All entries of earlier terms must be applied. */
  constructor(ports: KeyExpirerPorts, scope: TermScope) {
    this.#ports = ports;
    this.#timer = new Timer(ports.clock, scope);
    this.#scope = scope;
    this.#startMs = ports.clock.bootMs();
    this.#offsetMs = ports.store.keyTimers.clockMs - this.#startMs;
    this.#lastMs = this.#startMs;
    this.#checkedMs = this.#startMs;
    this.#lastRevision = ports.store.revision;
    this.schedule();
  }

  /**
   * True from a pause that this leader has outlived until the keys that expired in it are deleted. Must be read in each
   * turn of the node, so that a gap shows the pause. A leader that is only slow must not delay its reads further.
   */
  get isCatchingUp(): boolean {
    const { node, clock, store } = this.#ports;
    const nowMs = clock.bootMs();
    if (nowMs - this.#checkedMs >= minPauseMs && !node.hasRecentRead) {
      this.#resumed = { clockMs: nowMs + this.#offsetMs, revision: store.revision };
    }
    this.#checkedMs = nowMs;
    const resumed = this.#resumed;
    if (resumed !== undefined && !hasTimerBacklog(store, resumed.revision, resumed.clockMs)) {
      this.#resumed = undefined;
    }
    return this.#resumed !== undefined;
  }

  /** Schedules the next reading. Must be called after each applied entry. */
  schedule(): void {
    if (this.#scope.ended || this.#isProposing) return;
    const { clock, store } = this.#ports;
    const checkMs = store.queues.delayed.size > 0 ? clock.bootMs() + wallCheckMs : Infinity;
    const dueMs = Math.min(checkMs, this.#nextReadingMs());
    this.#timer.setBy(dueMs, Math.max(1, dueMs - clock.bootMs()), () => {
      if (this.#nextReadingMs() <= clock.bootMs()) void this.#propose();
      else this.schedule();
    });
  }

  /** Returns the time until `key` is due, or undefined if it has no timer. */
  remainingMs(key: ByteString): number | undefined {
    const { keyTimers } = this.#ports.store;
    const timer = keyTimers.byKey.get(key);
    if (timer === undefined) return undefined;
    const { dueMs, expiry } = timer;
    if (dueMs === 0) return expiry.ttlMs;
    const leftMs = Math.ceil(
      dueMs - downMsOf(keyTimers, timer) - (this.#ports.clock.bootMs() + this.#offsetMs),
    );
    // A deadline is rounded up, which must not turn a TTL of 60 s into 61 s.
    return Math.max(0, Math.min(expiry.ttlMs, leftMs));
  }

  /** Returns true if the last reading was applied, and left timers that were ready to start or to expire. */
  #isBehind(): boolean {
    const { store } = this.#ports;
    const isDelayOver = (store.queues.delayed.minKey()?.atMs ?? Infinity) <= this.#lastWallMs;
    return !this.#hasFailed && (isDelayOver || hasTimerBacklog(store, this.#lastRevision));
  }

  #nextReadingMs(): number {
    const { clock, store } = this.#ports;
    const timersMs = this.#nextForTimersMs();
    const first = store.queues.delayed.minKey();
    if (first === undefined) return timersMs;
    const delayEndMs = clock.bootMs() + first.atMs - clock.wallMs();
    return Math.min(timersMs, Math.max(this.#lastMs + resolutionMs, delayEndMs));
  }

  #nextForTimersMs(): number {
    const startMs = this.#startMs;
    const lastMs = this.#lastMs;
    const { keyTimers, version } = this.#ports.store;
    const { clockMs, wallMs } = keyTimers;
    const dueMs = firstDueMs(keyTimers);
    if (this.#isBehind()) return lastMs;
    const pendingMs = lastMs + Math.max(resolutionMs, this.#startWithinMs());
    if (!Number.isFinite(dueMs)) return pendingMs;
    // The version was just raised, and an outage counts only from a reading that has a time.
    if (version >= 2 && wallMs === 0) return lastMs + resolutionMs;
    const intervalMs = Math.min(maxRecordMs, Math.max(minRecordMs, (dueMs - clockMs) / 10));
    const recordMs = Math.min(lastMs + intervalMs, nextRecordMs(startMs, lastMs));
    return Math.max(lastMs + resolutionMs, Math.min(pendingMs, recordMs, dueMs - this.#offsetMs + 1));
  }

  /** Returns how soon after the last reading a timer needs the next one in order to start. Visits each timer once. */
  #startWithinMs(): number {
    const { revision, keyTimers } = this.#ports.store;
    const { pending } = keyTimers;
    if (pending.size === 0) return Infinity;
    if (this.#hasFailed) return 0;
    const known = this.#startWithin;
    let timer = pending.maxKey();
    while (timer !== undefined && timer.revision > known.revision && known.ms > resolutionMs) {
      known.ms = Math.min(known.ms, "id" in timer ? timer.ttlMs * messageDelayShare : 0);
      timer = pending.nextLowerKey(timer);
    }
    known.revision = revision;
    return known.ms;
  }

  async #propose(): Promise<void> {
    const { node, clock, logger, store } = this.#ports;
    const { leaderTerm } = this.#scope;
    const { revision } = store;
    this.#lastMs = clock.bootMs();
    this.#lastWallMs = clock.wallMs();
    this.#lastRevision = revision;
    this.#startWithin = { ms: minRecordMs, revision };
    this.#isProposing = true;
    const clockMs = Math.max(store.keyTimers.clockMs, Math.floor(this.#lastMs + this.#offsetMs));
    const time = store.version >= 2 ? node.quorumTime() : undefined;
    // The key clock has counted the outage, but the timers that had not started need it too.
    const downUntilMs = this.isCatchingUp ? time?.earliestMs : undefined;
    const command = {
      kind: "advanceKeyClock",
      leaderTerm,
      clockMs,
      revision,
      wallMs: time?.latestMs,
      downUntilMs,
    } as const;
    const proposal = encodeProposal({
      origin: { kind: "anonymous" },
      command,
      timeMs: this.#lastWallMs,
    });
    try {
      await Promise.all(Array.from({ length: this.#entries }, () => node.propose(proposal)));
      this.#hasFailed = false;
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      this.#hasFailed = true;
      logger.debug({ err: error }, "Failed to advance the key clock. Retrying.");
    }
    this.#entries = this.#isBehind() ? maxEntries : Math.ceil(this.#entries / 2);
    this.#isProposing = false;
    this.schedule();
  }
}
