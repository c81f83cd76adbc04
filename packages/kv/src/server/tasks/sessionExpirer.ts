/**
 * Expires idle sessions. Runs only on the leader. A new leader gives each session a full TTL from the start
 * of its Raft term, minus the idle time that is recorded in the log.
 *
 *     keep-alive arrives          confirm leadership, then renew the session from the arrival time
 *     idle for 0.4 TTL            record the idle time, so that the next leader need not wait for it again
 *     idle for a full TTL         confirm leadership, wait one heartbeat, read pending input, propose the expiry
 *
 * If the previous Raft term was short, this term may be short too. The leader then records idle time at short
 * intervals, for every session that has not been renewed in this term.
 *
 * Only two things count as activity: the opening of a session, and its keep-alives. Other commands do not count,
 * because a command may be a delayed duplicate from a client that has since stopped. Three rules keep expiry safe:
 *
 * - If a progress record of a session is applied or in flight, the session's next renewal must be written to the log.
 * - Once an expiry is proposed, no keep-alive of that session is confirmed unless the expiry has definitely
 *   failed.
 * - Expiries and progress records carry the Raft term, so they have no effect in a later term.
 *
 * `sessionTracker.ts` makes the decisions. This file only sets timers, checks the quorum and proposes.
 */

import { type Cancel, type Clock, type Logger, type WorkQueue, yieldTurn } from "@quorate/base";
import type { Command, CommandResult, SessionRef } from "@quorate/protocol";
import type { RaftNode, ReadPoint } from "@quorate/raft";
import { effectiveTtlMs, type SessionState, type StoreState } from "../../machine/index.ts";
import { weightOf } from "../costs/weights.ts";
import type { ExpiryAction, KeepAlive, KeepAliveResult, ProposalOutcome } from "./sessionTracker.ts";
import * as rules from "./sessionTracker.ts";
import { proposeOwn, type TermScope, tryReadIndex } from "./termScope.ts";

export interface SessionExpirerPorts {
  readonly node: Pick<RaftNode<CommandResult>, "propose" | "readIndex" | "scheduler">;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The live state. */
  readonly store: Pick<StoreState, "sessions">;
}

export interface SessionExpirerOptions {
  readonly heartbeatMs: number;
  /** If this process pauses for longer than this, the node may have lost its leadership. */
  readonly electionTimeoutMinMs: number;
  /** The maximum number of sessions in one log entry. */
  readonly maxSessionsPerBatch: number;
  /** The maximum number of batches that have been proposed but not yet applied. */
  readonly maxBatchesInFlight: number;
}

type SessionEntry = readonly [number, SessionState];
type Due = Record<ExpiryAction, SessionRef[]>;
type PendingKeepAlive = KeepAlive & { readonly end: (result: KeepAliveResult) => void };

const sessionsPerStep = 1_024;

export class SessionExpirer {
  readonly #queue: WorkQueue;
  readonly #ports: SessionExpirerPorts;
  readonly #options: SessionExpirerOptions;
  readonly #tracker: rules.SessionTracker;
  /** Keep-alives whose renewals will be proposed to the Raft log in this turn of the event loop. */
  readonly #renewing: PendingKeepAlive[] = [];
  #cancelTimer: Cancel | undefined;
  /** When the timer is due. */
  #dueMs: number = Infinity;
  #isSweeping = false;
  #isPruning = false;
  /** A delay that is shared by concurrent batches of expiries. */
  #sleeping: Promise<boolean> | undefined;

  constructor(
    ports: SessionExpirerPorts,
    options: SessionExpirerOptions,
    scope: TermScope,
    previousTermMs: number,
  ) {
    this.#ports = ports;
    this.#options = options;
    this.#queue = ports.node.scheduler.queue("node");
    this.#tracker = rules.createTracker(scope.leaderTerm, previousTermMs);
    scope.onEnd(() => {
      this.#tracker.hasEnded = true;
      this.#cancelTimer?.();
    });
  }

  /** Starts to count idle time. `point` is a read index of this term. */
  start(point: ReadPoint): void {
    const { clock, store } = this.#ports;
    if (rules.beginCounting(this.#tracker, point, store.sessions.entries(), clock.bootMs())) {
      this.#armEarliest();
    }
  }

  /** The number of tracked sessions. */
  get tracked(): number {
    return this.#tracker.lastSeenMs.size;
  }

  /** Returns the time of the session's last activity, in `bootMs`. No confirmed keep-alive arrived after that time. */
  lastSeenMs(session: number): number {
    return rules.idleSinceMs(this.#tracker, session);
  }

  /**
   * Returns how much time is left before the session can expire. Returns -1 if the session has ended, and undefined if
   * this node is not the leader.
   */
  remainingMs(session: number, point: ReadPoint): number | undefined {
    if (!rules.isConfirmedBy(this.#tracker, point)) return undefined;
    const found = this.#session(session);
    if (found === undefined) return -1;
    const ttlMs = effectiveTtlMs(found);
    const leftMs = rules.expiryMs(this.#tracker, session, ttlMs) - this.#ports.clock.bootMs();
    return Math.max(0, Math.floor(Math.min(leftMs, ttlMs - found.idleMs, Number.MAX_SAFE_INTEGER)));
  }

  /** Like `remainingMs`, but returns times in `bootMs`, so that the results of several calls can be compared. */
  expiriesMs(sessions: readonly number[], point: ReadPoint): number[] | undefined {
    if (!rules.isConfirmedBy(this.#tracker, point)) return undefined;
    return sessions.map((session) => {
      const found = this.#session(session);
      if (found === undefined) return -1;
      const expiryMs = rules.expiryMs(this.#tracker, session, effectiveTtlMs(found));
      return Math.max(0, Math.floor(Math.min(expiryMs, Number.MAX_SAFE_INTEGER)));
    });
  }

  /** Called when an entry opens a session. */
  opened(session: number): void {
    const state = this.#session(session);
    if (state === undefined) return;
    const nowMs = this.#ports.clock.bootMs();
    this.#tracker.lastSeenMs.set(session, nowMs);
    // Closed sessions are normally pruned when the timer fires. Prune early if they fill most of the map.
    if (this.#tracker.lastSeenMs.size > 2 * this.#ports.store.sessions.size + 64) this.#pruneEnded();
    const firstMs = rules.recordMs(this.#tracker, session, effectiveTtlMs(state));
    if (this.#tracker.sinceMs !== undefined && firstMs < this.#dueMs) this.#arm(firstMs);
  }

  /**
   * Registers a keep-alive. Call the returned function once, with the read point, or with undefined if the
   * quorum check failed. `respond` then receives the result.
   */
  keepAlive(
    session: number,
    respond: (result: KeepAliveResult) => void,
  ): (point: ReadPoint | undefined) => void {
    rules.countKeepAlive(this.#tracker, session, 1);
    const end = (result: KeepAliveResult): void => {
      rules.countKeepAlive(this.#tracker, session, -1);
      respond(result);
    };
    const keepAlive = { session, arrivedMs: this.#ports.clock.bootMs(), end };
    return (point) => {
      const result = rules.decideKeepAlive(this.#tracker, this.#ports.store.sessions, keepAlive, point);
      if (result === "log") this.#logRenewal(keepAlive);
      else end(result);
    };
  }

  /**
   * The batch form of `keepAlive`. Calling the returned function gives a list of the sessions that must be renewed
   * individually. A session is listed if its renewal could not be confirmed, or if the client's version of its lease
   * set is outdated. The result is undefined if leadership was not confirmed.
   */
  keepAlives(
    sessions: readonly number[],
    versions: readonly number[],
  ): (point: ReadPoint | undefined) => readonly number[] | undefined {
    const arrivedMs = this.#ports.clock.bootMs();
    for (const session of sessions) rules.countKeepAlive(this.#tracker, session, 1);
    return (point) => {
      for (const session of sessions) rules.countKeepAlive(this.#tracker, session, -1);
      const batch = { sessions, versions, arrivedMs };
      return rules.decideKeepAlives(this.#tracker, this.#ports.store.sessions, batch, point);
    };
  }

  /** Renews a session through the log. Renewals that are requested in the same turn are batched. */
  #logRenewal(keepAlive: PendingKeepAlive): void {
    const isFirst = this.#renewing.length === 0;
    this.#renewing.push(keepAlive);
    if (!isFirst) return;
    this.#ports.clock.defer(() => {
      const renewing = this.#renewing.splice(0);
      const sessions = [...new Set(renewing.map((one) => one.session))];
      const batches = splitIntoBatches(sessions, this.#options.maxSessionsPerBatch, () => 0);
      const proposals = batches.map((batch) => this.#propose({ kind: "renewSessions", sessions: batch }));
      void Promise.all(proposals).then((outcomes) => {
        for (const one of renewing) {
          one.end(rules.decideLoggedKeepAlive(this.#tracker, this.#ports.store.sessions, one, outcomes));
        }
      });
    });
  }

  #session(session: number): SessionState | undefined {
    return this.#ports.store.sessions.get(session);
  }

  /**
   * Waits for `delayMs`. Resolves to false if leadership was lost, or if the wait took so long that the
   * process must have been paused.
   */
  #sleep(delayMs: number): Promise<boolean> {
    const { clock } = this.#ports;
    const startMs = clock.bootMs();
    return new Promise((resolve) => {
      const cancel = clock.after(delayMs, () => {
        this.#cancelTimer = undefined;
        // Let the event loop poll first, so that keep-alives that have already arrived are counted.
        clock.defer(() => resolve(clock.bootMs() - startMs - delayMs < this.#options.electionTimeoutMinMs));
      });
      this.#cancelTimer = () => {
        cancel();
        resolve(false);
      };
    });
  }

  #pruneEnded(): void {
    if (this.#isPruning) return;
    this.#isPruning = true;
    const known = [...this.#tracker.lastSeenMs.keys()];
    this.#queue.repeat(() => {
      for (const session of known.splice(-sessionsPerStep)) {
        if (this.#session(session) === undefined) rules.forget(this.#tracker, session);
      }
      this.#isPruning = known.length > 0;
      return this.#isPruning;
    });
  }

  /** Visits all sessions, one batch per scheduler step. Calls `done` in the last step. */
  #scan(visit: (batch: readonly SessionEntry[]) => void, done: () => void): void {
    let from = 0;
    this.#queue.repeat(() => {
      const batch = this.#ports.store.sessions.getRange(from, Number.MAX_SAFE_INTEGER, true, sessionsPerStep);
      visit(batch);
      from = (batch.at(-1)?.[0] ?? 0) + 1;
      if (batch.length >= sessionsPerStep) return true;
      done();
      return false;
    });
  }

  #armEarliest(): void {
    this.#pruneEnded();
    const soonMs = this.#ports.clock.bootMs() + this.#options.heartbeatMs;
    this.#isSweeping = true;
    this.#dueMs = Infinity;
    this.#scan(
      (batch) => {
        for (const [session, state] of batch) {
          if (this.#tracker.expiring.has(session)) continue;
          const ttlMs = effectiveTtlMs(state);
          const nextMs = Math.min(
            rules.expiryMs(this.#tracker, session, ttlMs),
            rules.recordMs(this.#tracker, session, ttlMs),
          );
          this.#dueMs = Math.min(
            this.#dueMs,
            rules.hasPendingKeepAlive(this.#tracker, session) ? Math.max(soonMs, nextMs) : nextMs,
          );
        }
      },
      () => {
        this.#isSweeping = false;
        this.#arm(this.#dueMs);
      },
    );
  }

  #arm(dueMs: number): void {
    // Record the due time even during a scan, because a session may change after the scan has passed it.
    this.#dueMs = Math.min(this.#dueMs, dueMs);
    if (this.#isSweeping || this.#tracker.hasEnded) return;
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    this.#dueMs = dueMs;
    if (dueMs === Infinity) return;
    const delayMs = Math.max(1, dueMs - this.#ports.clock.bootMs());
    this.#cancelTimer = this.#ports.clock.after(delayMs, () => {
      this.#cancelTimer = undefined;
      void this.#sweep();
    });
  }

  async #sweep(): Promise<void> {
    this.#isSweeping = true;
    while (!this.#tracker.hasEnded) {
      const { expired, idle } = await this.#due();
      if (expired.length + idle.length === 0) break;
      // Wait before expiring sessions. After a process pause, an active session can appear idle because its keep-alives
      // have not been read yet.
      const isConfirmed = rules.isConfirmedBy(this.#tracker, await tryReadIndex(this.#ports));
      const isSteady = !this.#tracker.hasEnded && (await this.#sleep(this.#options.heartbeatMs));
      if (isConfirmed && isSteady) await this.#proposeDue();
    }
    this.#isSweeping = false;
    if (!this.#tracker.hasEnded) this.#armEarliest();
  }

  /**
   * Proposes the due expiries and progress records a few batches at a time, so that they do not delay writes.
   * If a session becomes due after the scan, the next call handles it.
   */
  async #proposeDue(): Promise<void> {
    const { maxSessionsPerBatch: batchSize, maxBatchesInFlight: inFlight } = this.#options;
    const { expired, idle } = await this.#due();
    if (this.#tracker.hasEnded) return;
    const expiries = splitIntoBatches(expired, batchSize, ({ session }) => weightOf(this.#session(session)));
    const records = splitIntoBatches(idle, batchSize, () => 0);
    const batches = Array.from({ length: Math.max(expiries.length, records.length) }, (_, at): Due => {
      return { expired: expiries[at] ?? [], idle: records[at] ?? [] };
    });
    batches.reverse();
    await Promise.all(Array.from({ length: inFlight }, () => this.#proposeBatches(batches)));
  }

  /**
   * Proposes batches in sequence until one fails. If a batch took long enough to suggest a process pause, this method
   * waits for pending keep-alives before it continues. Under overload every batch is slow, so stopping after a slow
   * batch would leave most sessions unexpired.
   */
  async #proposeBatches(batches: Due[]): Promise<void> {
    const { clock } = this.#ports;
    for (let due = batches.pop(); due !== undefined; due = batches.pop()) {
      const startMs = clock.bootMs();
      const outcomes = await Promise.all([
        this.#proposeAction("expired", due.expired),
        this.#proposeAction("idle", due.idle),
      ]);
      await yieldTurn(clock);
      const isSteady = clock.bootMs() - startMs < this.#options.electionTimeoutMinMs;
      const canContinue = !this.#tracker.hasEnded && outcomes.every((isApplied) => isApplied);
      if (!canContinue || !(isSteady || (await this.#sharedSleep()))) batches.length = 0;
    }
  }

  /** Waits for one heartbeat interval. Concurrent callers share the wait. */
  #sharedSleep(): Promise<boolean> {
    this.#sleeping ??= this.#sleep(this.#options.heartbeatMs).finally(() => {
      this.#sleeping = undefined;
    });
    return this.#sleeping;
  }

  #due(): Promise<Due> {
    const nowMs = this.#ports.clock.bootMs();
    const due: Due = { expired: [], idle: [] };
    const visit = (batch: readonly SessionEntry[]): void => {
      for (const [session, state] of batch) {
        const action = rules.dueAction(this.#tracker, session, state, nowMs);
        if (action !== undefined) due[action].push({ session, renewals: state.renewals });
      }
    };
    return new Promise((resolve) => this.#scan(visit, () => resolve(due)));
  }

  /** Resolves to false if a command was proposed and not applied. */
  async #proposeAction(action: ExpiryAction, batch: SessionRef[]): Promise<boolean> {
    const { clock, logger } = this.#ports;
    const command = rules.startAction(
      this.#tracker,
      this.#ports.store.sessions,
      { action, batch },
      clock.bootMs(),
    );
    if (command === undefined) return true;
    const outcome = await this.#propose(command);
    rules.finishAction(this.#tracker, this.#ports.store.sessions, { command, outcome }, clock.bootMs());
    if (outcome === "applied" && action === "expired") {
      logger.info({ sessions: command.sessions.length, term: this.#tracker.term }, "Expired idle sessions.");
    }
    return outcome === "applied";
  }

  #propose(command: Command): Promise<ProposalOutcome> {
    return proposeOwn(this.#ports, command, this.#ports.clock.wallMs());
  }
}

// If many sessions expire at once, they are split into batches, and each batch becomes one log entry. The cost of an
// entry depends on the number of keys and leases that it removes. That number is the batch's weight. Each batch has a
// limit on its weight as well as on its number of sessions.

/**
 * The weight limit of a batch. A session with a higher weight gets its own batch. All nodes apply a batch at the same
 * time and in one step, so its leases must not take much longer than the scheduler's budget.
 */
const maxBatchWeight = 512;

/** Splits `items` into batches of at most `limit` items, preserving their order. */
export function splitIntoBatches<Item>(
  items: readonly Item[],
  limit: number,
  weightOf: (item: Item) => number,
): Item[][] {
  const batches: Item[][] = [];
  let batch: Item[] = [];
  let weight = 0;
  for (const item of items) {
    const more = weightOf(item);
    if (batch.length >= limit || (batch.length > 0 && weight + more > maxBatchWeight)) {
      batches.push(batch);
      batch = [];
      weight = 0;
    }
    batch.push(item);
    weight += more;
  }
  if (batch.length > 0) batches.push(batch);
  return batches;
}
