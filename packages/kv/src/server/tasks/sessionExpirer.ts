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

import { type Cancel, type Clock, type Logger, QuorateError, type WorkQueue, yieldTurn } from "@quorate/base";
import { type Command, type CommandResult, encodeProposal, type SessionRef } from "@quorate/protocol";
import type { NodeEvent, RaftNode, ReadPoint } from "@quorate/raft";
import { effectiveTtlMs, type SessionState, type StoreState } from "../../machine/index.ts";
import { weightOf } from "../costs/weights.ts";
import type { ExpiryAction, KeepAlive, KeepAliveResult, ProposalOutcome } from "./sessionTracker.ts";
import * as rules from "./sessionTracker.ts";

export interface SessionExpirerPorts {
  readonly node: RaftNode<CommandResult>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The live state. */
  readonly store: Pick<StoreState, "sessions">;
  /** Called once this node is the leader and has applied all entries of earlier terms. */
  readonly onLeadership?: (term: number) => void;
  readonly onLeadershipLost?: () => void;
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

interface Leadership extends rules.SessionTracker {
  /** Keep-alives whose renewals will be proposed to the Raft log in this turn of the event loop. */
  readonly renewing: PendingKeepAlive[];
  cancelTimer?: Cancel | undefined;
  /** When the timer is due. */
  dueMs: number;
  isSweeping: boolean;
  /** A delay that is shared by concurrent batches of expiries. */
  sharedSleep?: Promise<boolean> | undefined;
}

const sessionsPerStep = 1_024;

export class SessionExpirer {
  readonly #queue: WorkQueue;
  readonly #ports: SessionExpirerPorts;
  readonly #options: SessionExpirerOptions;
  readonly #stopObserving: () => void;
  #tracker: Leadership | undefined;
  #isPruning = false;
  /** The current leader's Raft term, and the time at which this node learned of that leader. */
  #observedTerm: { readonly term: number; readonly sinceMs: number } | undefined;
  /**
   * How long the previous leader led, as seen by this node. The value starts at 0, so a restarted node assumes that the
   * previous term was short. Leadership therefore counts as unstable if nodes keep restarting.
   */
  #previousTermMs = 0;

  constructor(ports: SessionExpirerPorts, options: SessionExpirerOptions) {
    this.#ports = ports;
    this.#options = options;
    this.#queue = ports.node.scheduler.queue("node");
    this.#stopObserving = ports.node.observe((event) => this.#observed(event));
    const { role, term, leader } = ports.node.status();
    this.#measureTerm(leader === undefined ? undefined : term);
    if (role === "leader") this.#startTerm(term);
  }

  get isLeader(): boolean {
    return this.#tracker !== undefined;
  }

  /** The number of tracked sessions. 0 unless this node is the leader. */
  get tracked(): number {
    return this.#tracker?.lastSeenMs.size ?? 0;
  }

  /** Returns the time of the session's last activity, in `bootMs`. No confirmed keep-alive arrived after that time. */
  lastSeenMs(session: number): number {
    return this.#tracker === undefined ? Number.POSITIVE_INFINITY : rules.idleSinceMs(this.#tracker, session);
  }

  /**
   * Returns how much time is left before the session can expire. Returns -1 if the session has ended, and undefined if
   * this node is not the leader.
   */
  remainingMs(session: number, point: ReadPoint): number | undefined {
    const tracker = this.#tracker;
    if (tracker === undefined || !rules.isConfirmedBy(tracker, point)) return undefined;
    const found = this.#session(session);
    if (found === undefined) return -1;
    const ttlMs = effectiveTtlMs(found);
    const leftMs = rules.expiryMs(tracker, session, ttlMs) - this.#ports.clock.bootMs();
    return Math.max(0, Math.floor(Math.min(leftMs, ttlMs - found.idleMs, Number.MAX_SAFE_INTEGER)));
  }

  stop(): void {
    this.#stopObserving();
    this.#endTerm();
  }

  /** Called when an entry opens a session. */
  opened(session: number): void {
    const tracker = this.#tracker;
    const state = this.#session(session);
    if (tracker === undefined || state === undefined) return;
    const nowMs = this.#ports.clock.bootMs();
    tracker.lastSeenMs.set(session, nowMs);
    // Closed sessions are normally pruned when the timer fires. Prune early if they fill most of the map.
    if (tracker.lastSeenMs.size > 2 * this.#ports.store.sessions.size + 64) this.#pruneEnded(tracker);
    const firstMs = rules.recordMs(tracker, session, effectiveTtlMs(state));
    if (tracker.sinceMs !== undefined && firstMs < tracker.dueMs) this.#arm(tracker, firstMs);
  }

  /**
   * Registers a keep-alive. Call the returned function once, with the read point, or with undefined if the
   * quorum check failed. `respond` then receives the result.
   */
  keepAlive(
    session: number,
    respond: (result: KeepAliveResult) => void,
  ): (point: ReadPoint | undefined) => void {
    const tracker = this.#tracker;
    if (tracker === undefined) return () => respond("notLeader");
    rules.countKeepAlive(tracker, session, 1);
    const end = (result: KeepAliveResult): void => {
      rules.countKeepAlive(tracker, session, -1);
      respond(result);
    };
    const keepAlive = { session, arrivedMs: this.#ports.clock.bootMs(), end };
    return (point) => {
      const result = rules.decideKeepAlive(tracker, this.#ports.store.sessions, keepAlive, point);
      if (result === "log") this.#logRenewal(tracker, keepAlive);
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
    const tracker = this.#tracker;
    if (tracker === undefined) return () => undefined;
    const arrivedMs = this.#ports.clock.bootMs();
    for (const session of sessions) rules.countKeepAlive(tracker, session, 1);
    return (point) => {
      for (const session of sessions) rules.countKeepAlive(tracker, session, -1);
      const batch = { sessions, versions, arrivedMs };
      return rules.decideKeepAlives(tracker, this.#ports.store.sessions, batch, point);
    };
  }

  /** Renews a session through the log. Renewals that are requested in the same turn are batched. */
  #logRenewal(tracker: Leadership, keepAlive: PendingKeepAlive): void {
    const isFirst = tracker.renewing.length === 0;
    tracker.renewing.push(keepAlive);
    if (!isFirst) return;
    this.#ports.clock.defer(() => {
      const renewing = tracker.renewing.splice(0);
      const sessions = [...new Set(renewing.map((one) => one.session))];
      const batches = splitIntoBatches(sessions, this.#options.maxSessionsPerBatch, () => 0);
      const proposals = batches.map((batch) => this.#propose({ kind: "renewSessions", sessions: batch }));
      void Promise.all(proposals).then((outcomes) => {
        for (const one of renewing) {
          one.end(rules.decideLoggedKeepAlive(tracker, this.#ports.store.sessions, one, outcomes));
        }
      });
    });
  }

  #session(session: number): SessionState | undefined {
    return this.#ports.store.sessions.get(session);
  }

  #observed(event: NodeEvent): void {
    if (event.kind !== "roleChanged") return;
    this.#measureTerm(event.leader === undefined ? undefined : event.term);
    if (event.role === "leader" && this.#tracker?.term === event.term) return;
    this.#endTerm();
    if (event.role === "leader") this.#startTerm(event.term);
  }

  /** `term` is undefined if no leader is known. Time without a leader belongs to no term. */
  #measureTerm(term: number | undefined): void {
    if (term === this.#observedTerm?.term) return;
    const nowMs = this.#ports.clock.nowMs();
    if (this.#observedTerm !== undefined) this.#previousTermMs = nowMs - this.#observedTerm.sinceMs;
    this.#observedTerm = term === undefined ? undefined : { term, sinceMs: nowMs };
  }

  #startTerm(term: number): void {
    const tracker = rules.createTracker(term, this.#previousTermMs);
    this.#tracker = { ...tracker, renewing: [], dueMs: Number.POSITIVE_INFINITY, isSweeping: false };
    void this.#confirmTerm(this.#tracker);
  }

  #endTerm(): void {
    if (this.#tracker === undefined) return;
    this.#tracker.hasEnded = true;
    this.#tracker.cancelTimer?.();
    this.#tracker = undefined;
    this.#ports.onLeadershipLost?.();
  }

  /**
   * Waits for a read index in this term, which proves that this node is the leader and has applied all earlier entries.
   */
  async #confirmTerm(tracker: Leadership): Promise<void> {
    while (this.#tracker === tracker) {
      const point = await this.#readPoint(tracker);
      const { clock, store } = this.#ports;
      if (rules.beginCounting(tracker, point, store.sessions.entries(), clock.bootMs())) {
        this.#armEarliest(tracker);
        this.#ports.onLeadership?.(tracker.term);
        return;
      }
      if (this.#tracker === tracker) await this.#sleep(tracker, this.#options.heartbeatMs);
    }
  }

  async #readPoint(tracker: Leadership): Promise<ReadPoint | undefined> {
    try {
      return await this.#ports.node.readIndex();
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      this.#ports.logger.debug({ term: tracker.term, code: error.code }, "Could not confirm leadership.");
      return undefined;
    }
  }

  /**
   * Waits for `delayMs`. Resolves to false if leadership was lost, or if the wait took so long that the
   * process must have been paused.
   */
  #sleep(tracker: Leadership, delayMs: number): Promise<boolean> {
    const { clock } = this.#ports;
    const startMs = clock.bootMs();
    return new Promise((resolve) => {
      const cancel = clock.after(delayMs, () => {
        tracker.cancelTimer = undefined;
        // Let the event loop poll first, so that keep-alives that have already arrived are counted.
        clock.defer(() => resolve(clock.bootMs() - startMs - delayMs < this.#options.electionTimeoutMinMs));
      });
      tracker.cancelTimer = () => {
        cancel();
        resolve(false);
      };
    });
  }

  #pruneEnded(tracker: Leadership): void {
    if (this.#isPruning) return;
    this.#isPruning = true;
    const known = [...tracker.lastSeenMs.keys()];
    this.#queue.repeat(() => {
      for (const session of known.splice(-sessionsPerStep)) {
        if (this.#session(session) === undefined) rules.forget(tracker, session);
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

  #armEarliest(tracker: Leadership): void {
    this.#pruneEnded(tracker);
    const soonMs = this.#ports.clock.bootMs() + this.#options.heartbeatMs;
    tracker.isSweeping = true;
    tracker.dueMs = Number.POSITIVE_INFINITY;
    this.#scan(
      (batch) => {
        for (const [session, state] of batch) {
          if (tracker.expiring.has(session)) continue;
          const ttlMs = effectiveTtlMs(state);
          const nextMs = Math.min(
            rules.expiryMs(tracker, session, ttlMs),
            rules.recordMs(tracker, session, ttlMs),
          );
          tracker.dueMs = Math.min(
            tracker.dueMs,
            rules.hasPendingKeepAlive(tracker, session) ? Math.max(soonMs, nextMs) : nextMs,
          );
        }
      },
      () => {
        tracker.isSweeping = false;
        this.#arm(tracker, tracker.dueMs);
      },
    );
  }

  #arm(tracker: Leadership, dueMs: number): void {
    // Record the due time even during a scan, because a session may change after the scan has passed it.
    tracker.dueMs = Math.min(tracker.dueMs, dueMs);
    if (tracker.isSweeping || this.#tracker !== tracker) return;
    tracker.cancelTimer?.();
    tracker.cancelTimer = undefined;
    tracker.dueMs = dueMs;
    if (dueMs === Number.POSITIVE_INFINITY) return;
    const delayMs = Math.max(1, dueMs - this.#ports.clock.bootMs());
    tracker.cancelTimer = this.#ports.clock.after(delayMs, () => {
      tracker.cancelTimer = undefined;
      void this.#sweep(tracker);
    });
  }

  async #sweep(tracker: Leadership): Promise<void> {
    tracker.isSweeping = true;
    while (this.#tracker === tracker) {
      const { expired, idle } = await this.#due(tracker);
      if (expired.length + idle.length === 0) break;
      // Wait before expiring sessions. After a process pause, an active session can appear idle because its keep-alives
      // have not been read yet.
      const isConfirmed = rules.isConfirmedBy(tracker, await this.#readPoint(tracker));
      const isSteady = this.#tracker === tracker && (await this.#sleep(tracker, this.#options.heartbeatMs));
      if (isConfirmed && isSteady) await this.#proposeDue(tracker);
    }
    tracker.isSweeping = false;
    if (this.#tracker === tracker) this.#armEarliest(tracker);
  }

  /**
   * Proposes the due expiries and progress records a few batches at a time, so that they do not delay writes.
   * If a session becomes due after the scan, the next call handles it.
   */
  async #proposeDue(tracker: Leadership): Promise<void> {
    const { maxSessionsPerBatch: batchSize, maxBatchesInFlight: inFlight } = this.#options;
    const { expired, idle } = await this.#due(tracker);
    if (this.#tracker !== tracker) return;
    const expiries = splitIntoBatches(expired, batchSize, ({ session }) => weightOf(this.#session(session)));
    const records = splitIntoBatches(idle, batchSize, () => 0);
    const batches = Array.from({ length: Math.max(expiries.length, records.length) }, (_, at): Due => {
      return { expired: expiries[at] ?? [], idle: records[at] ?? [] };
    });
    batches.reverse();
    await Promise.all(Array.from({ length: inFlight }, () => this.#proposeBatches(tracker, batches)));
  }

  /**
   * Proposes batches in sequence until one fails. If a batch took long enough to suggest a process pause, this method
   * waits for pending keep-alives before it continues. Under overload every batch is slow, so stopping after a slow
   * batch would leave most sessions unexpired.
   */
  async #proposeBatches(tracker: Leadership, batches: Due[]): Promise<void> {
    const { clock } = this.#ports;
    for (let due = batches.pop(); due !== undefined; due = batches.pop()) {
      const startMs = clock.bootMs();
      const outcomes = await Promise.all([
        this.#proposeAction(tracker, "expired", due.expired),
        this.#proposeAction(tracker, "idle", due.idle),
      ]);
      await yieldTurn(clock);
      const isSteady = clock.bootMs() - startMs < this.#options.electionTimeoutMinMs;
      const canContinue = this.#tracker === tracker && outcomes.every((isApplied) => isApplied);
      if (!canContinue || !(isSteady || (await this.#sharedSleep(tracker)))) batches.length = 0;
    }
  }

  /** Waits for one heartbeat interval. Concurrent callers share the wait. */
  #sharedSleep(tracker: Leadership): Promise<boolean> {
    tracker.sharedSleep ??= this.#sleep(tracker, this.#options.heartbeatMs).finally(() => {
      tracker.sharedSleep = undefined;
    });
    return tracker.sharedSleep;
  }

  #due(tracker: Leadership): Promise<Due> {
    const nowMs = this.#ports.clock.bootMs();
    const due: Due = { expired: [], idle: [] };
    const visit = (batch: readonly SessionEntry[]): void => {
      for (const [session, state] of batch) {
        const action = rules.dueAction(tracker, session, state, nowMs);
        if (action !== undefined) due[action].push({ session, renewals: state.renewals });
      }
    };
    return new Promise((resolve) => this.#scan(visit, () => resolve(due)));
  }

  /** Resolves to false if a command was proposed and not applied. */
  async #proposeAction(tracker: Leadership, action: ExpiryAction, batch: SessionRef[]): Promise<boolean> {
    const { clock, logger } = this.#ports;
    const command = rules.startAction(tracker, this.#ports.store.sessions, { action, batch }, clock.bootMs());
    if (command === undefined) return true;
    const outcome = await this.#propose(command);
    rules.finishAction(tracker, this.#ports.store.sessions, { command, outcome }, clock.bootMs());
    if (outcome === "applied" && action === "expired") {
      logger.info({ sessions: command.sessions.length, term: tracker.term }, "Expired idle sessions.");
    }
    return outcome === "applied";
  }

  async #propose(command: Command): Promise<ProposalOutcome> {
    try {
      await this.#ports.node.propose(
        encodeProposal({ origin: { kind: "anonymous" }, command, timeMs: this.#ports.clock.wallMs() }),
      );
      return "applied";
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      return error.outcome;
    }
  }
}

// If many sessions expire at once, they are split into batches, and each batch becomes one log entry. The cost of an
// entry depends on the number of keys and leases that it removes. That number is the batch's weight. Each batch has a
// limit on its weight as well as on its number of sessions.

/** The weight limit of a batch. A session with a higher weight gets its own batch. */
export const maxBatchWeight = 2_048;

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
