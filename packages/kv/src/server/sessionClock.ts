/**
 * Expires idle sessions. Runs only on the leader. A new leader gives each session a full TTL from the start
 * of its term, minus the idle time that is checkpointed in the log.
 *
 *     keep-alive arrives          confirm leadership, then renew the session from the arrival time
 *     idle for 0.4 TTL            checkpoint the idle time, so that the next leader need not wait for it again
 *     idle after a short term     checkpoint at short intervals, because this term may be short too
 *     idle for a full TTL         confirm leadership, wait one heartbeat, read pending input, propose the expiry
 *
 * Only opening a session and keep-alives count as activity, because a command may be a delayed duplicate.
 * Three rules keep expiry safe:
 *
 * - If a session has a checkpoint, applied or in flight, its renewal is confirmed only through the log.
 * - Once an expiry is proposed, no keep-alive of that session is confirmed unless the expiry has definitely
 *   failed.
 * - Expiries and checkpoints carry the leader term, so they have no effect in a later term.
 */
import { type Command, type CommandResult, encodeProposal, type SessionAt } from "@quorate/client/protocol";
import {
  type Clock,
  type Logger,
  type NodeEvent,
  QuorateError,
  type RaftNode,
  type ReadPoint,
  type WorkQueue,
} from "@quorate/raft";
import { effectiveTtlMs, type SessionState, type StoreState } from "../machine/index.ts";
import { portionsOf, weightOf } from "./expiryPortions.ts";
import { type Due, isAnyone, type Lateness, Office, type Verdict } from "./office.ts";

export interface SessionClockPorts {
  readonly node: RaftNode<CommandResult>;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The live state. */
  readonly store: Pick<StoreState, "sessions">;
  /** Called once this node is the leader and has applied all entries of earlier terms. */
  readonly onOffice?: (term: number) => void;
  readonly onOfficeLost?: () => void;
}

export interface SessionClockOptions {
  readonly heartbeatMs: number;
  /** A longer pause of this process may have cost the node its leadership. */
  readonly electionTimeoutMinMs: number;
  /** Sessions per entry. */
  readonly maxExpiriesAtOnce: number;
  /** Batches that are proposed but not yet applied. */
  readonly maxExpiriesUnderWay: number;
}

type SessionEntry = readonly [number, SessionState];

const sessionsPerStep = 1_024;

export class SessionClock {
  readonly #queue: WorkQueue;
  readonly #ports: SessionClockPorts;
  readonly #options: SessionClockOptions;
  readonly #stopObserving: () => void;
  #office: Office | undefined;
  #isForgetting = false;
  /** The term whose leader this node currently knows, and since when. */
  #ledTerm: { readonly term: number; readonly sinceMs: number } | undefined;
  /** How long this node knew the previous leader. It starts at 0, so that a crash loop counts as unstable. */
  #previousTermMs = 0;

  constructor(ports: SessionClockPorts, options: SessionClockOptions) {
    this.#ports = ports;
    this.#options = options;
    this.#queue = ports.node.scheduler.queue("node");
    this.#stopObserving = ports.node.observe((event) => this.#observed(event));
    const { role, term, leader } = ports.node.status();
    this.#measureTerm(leader === undefined ? undefined : term);
    if (role === "leader") this.#takeOffice(term);
  }

  get isInOffice(): boolean {
    return this.#office !== undefined;
  }

  /** The number of tracked sessions. 0 unless this node is the leader. */
  get tracked(): number {
    return this.#office?.heardMs.size ?? 0;
  }

  /** Returns the latest time, in `bootMs`, from which a confirmed keep-alive of the session can count. */
  heardMs(session: number): number {
    return this.#office?.silentSinceMs(session) ?? Number.POSITIVE_INFINITY;
  }

  stop(): void {
    this.#stopObserving();
    this.#leaveOffice();
  }

  /** Called when an entry opens a session. */
  opened(session: number): void {
    const office = this.#office;
    const state = this.#session(session);
    if (office === undefined || state === undefined) return;
    const nowMs = this.#ports.clock.bootMs();
    office.heardMs.set(session, nowMs);
    // Closed sessions are normally pruned when the timer fires. Prune early if they fill most of the map.
    if (office.heardMs.size > 2 * this.#ports.store.sessions.size + 64) this.#forgetEnded(office);
    const firstMs = office.markMs(session, effectiveTtlMs(state));
    if (office.sinceMs !== undefined && firstMs < office.dueMs) this.#arm(office, firstMs);
  }

  /**
   * Registers a keep-alive. Call the returned function once, with the read point, or with undefined if the
   * quorum check failed. The callback then receives the result.
   */
  keepAlive(session: number, answer: (verdict: Verdict) => void): (point: ReadPoint | undefined) => void {
    const office = this.#office;
    if (office === undefined) return () => answer("notLeader");
    const arrivedMs = this.#ports.clock.bootMs();
    office.arrive(session);
    const end = (verdict: Verdict): void => {
      office.judged(session);
      answer(verdict);
    };
    return (point) => {
      if (point === undefined) end("notNow");
      else this.#judge(office, session, arrivedMs, point, end);
    };
  }

  /**
   * The batch form of `keepAlive`. The returned function returns the sessions that must renew individually,
   * because they could not be confirmed or their version differs. It returns undefined if leadership was not
   * confirmed.
   */
  keepAlives(
    sessions: readonly number[],
    versions: readonly number[],
  ): (point: ReadPoint | undefined) => readonly number[] | undefined {
    const office = this.#office;
    if (office === undefined) return () => undefined;
    const arrivedMs = this.#ports.clock.bootMs();
    for (const session of sessions) office.arrive(session);
    return (point) => {
      for (const session of sessions) office.judged(session);
      if (!this.#isConfirmedBy(office, point)) return undefined;
      return sessions.filter((session, at) => {
        const found = this.#session(session);
        if (found === undefined || found.version !== versions[at]) return true;
        if (!office.confirms(session, found)) return true;
        office.hear(session, arrivedMs);
        return false;
      });
    };
  }

  #isConfirmedBy(office: Office, point: ReadPoint | undefined): boolean {
    return office === this.#office && point?.asLeader === true && point.term === office.term;
  }

  #judge(
    office: Office,
    session: number,
    arrivedMs: number,
    point: ReadPoint,
    end: (verdict: Verdict) => void,
  ): void {
    const found = this.#session(session);
    if (!this.#isConfirmedBy(office, point)) end("notLeader");
    else if (office.expiring.has(session)) end("notNow");
    else if (found === undefined) {
      office.forget(session);
      end("ended");
    } else if (!office.confirms(session, found)) {
      this.#logRenewal(office, session, arrivedMs, end);
    } else {
      office.hear(session, arrivedMs);
      end("alive");
    }
  }

  /** Renews a session through the log. Renewals of the same turn are batched. */
  #logRenewal(office: Office, session: number, arrivedMs: number, end: (verdict: Verdict) => void): void {
    const isFirst = office.renewing.length === 0;
    office.renewing.push({ session, arrivedMs, end });
    if (!isFirst) return;
    this.#ports.clock.defer(() => {
      const renewing = office.renewing.splice(0);
      const sessions = [...new Set(renewing.map((one) => one.session))];
      const portions: Promise<boolean>[] = [];
      for (let from = 0; from < sessions.length; from += this.#options.maxExpiriesAtOnce) {
        const some = sessions.slice(from, from + this.#options.maxExpiriesAtOnce);
        portions.push(this.#propose({ kind: "renewSessions", sessions: some }));
      }
      void Promise.all(portions).then((outcomes) => {
        const isLogged = outcomes.every((isApplied) => isApplied) && office === this.#office;
        for (const one of renewing) one.end(isLogged ? this.#renewed(office, one) : "notNow");
      });
    });
  }

  #renewed(office: Office, { session, arrivedMs }: { session: number; arrivedMs: number }): Verdict {
    if (this.#session(session) === undefined) return "ended";
    office.hear(session, arrivedMs);
    return "alive";
  }

  #session(session: number): SessionState | undefined {
    return this.#ports.store.sessions.get(session);
  }

  #observed(event: NodeEvent): void {
    if (event.kind !== "roleChanged") return;
    this.#measureTerm(event.leader === undefined ? undefined : event.term);
    if (event.role === "leader" && this.#office?.term === event.term) return;
    this.#leaveOffice();
    if (event.role === "leader") this.#takeOffice(event.term);
  }

  /** `term` is undefined if no leader is known. Time without a leader belongs to no term. */
  #measureTerm(term: number | undefined): void {
    if (term === this.#ledTerm?.term) return;
    const nowMs = this.#ports.clock.nowMs();
    if (this.#ledTerm !== undefined) this.#previousTermMs = nowMs - this.#ledTerm.sinceMs;
    this.#ledTerm = term === undefined ? undefined : { term, sinceMs: nowMs };
  }

  #takeOffice(term: number): void {
    const office = new Office(term, this.#previousTermMs);
    this.#office = office;
    void this.#settleIn(office);
  }

  #leaveOffice(): void {
    if (this.#office === undefined) return;
    this.#office.cancelTimer?.();
    this.#office = undefined;
    this.#ports.onOfficeLost?.();
  }

  /** Waits for a read index in this term, which proves leadership and that all earlier entries are applied. */
  async #settleIn(office: Office): Promise<void> {
    while (this.#office === office) {
      if (await this.#isConfirmed(office)) {
        office.begin(this.#ports.clock.bootMs(), this.#ports.store.sessions.entries());
        this.#armEarliest(office);
        this.#ports.onOffice?.(office.term);
        return;
      }
      if (this.#office === office) await this.#pass(office, this.#options.heartbeatMs);
    }
  }

  async #isConfirmed(office: Office): Promise<boolean> {
    try {
      const point = await this.#ports.node.readIndex();
      return this.#office === office && point.asLeader && point.term === office.term;
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      this.#ports.logger.debug(
        { term: office.term, code: error.code },
        "Could not confirm leadership.",
      );
      return false;
    }
  }

  /**
   * Waits for `delayMs`. Resolves to false if leadership was lost, or if the wait took so long that the
   * process must have been paused.
   */
  #pass(office: Office, delayMs: number): Promise<boolean> {
    const { clock } = this.#ports;
    const startMs = clock.bootMs();
    return new Promise((resolve) => {
      const cancel = clock.after(delayMs, () => {
        office.cancelTimer = undefined;
        // Let the event loop poll first, so that keep-alives that have already arrived are counted.
        clock.defer(() => resolve(clock.bootMs() - startMs - delayMs < this.#options.electionTimeoutMinMs));
      });
      office.cancelTimer = () => {
        cancel();
        resolve(false);
      };
    });
  }

  #forgetEnded(office: Office): void {
    if (this.#isForgetting) return;
    this.#isForgetting = true;
    const known = [...office.heardMs.keys()];
    this.#queue.repeat(() => {
      for (const session of known.splice(-sessionsPerStep)) {
        if (this.#session(session) === undefined) office.forget(session);
      }
      this.#isForgetting = known.length > 0;
      return this.#isForgetting;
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

  #armEarliest(office: Office): void {
    this.#forgetEnded(office);
    const soonMs = this.#ports.clock.bootMs() + this.#options.heartbeatMs;
    office.isSweeping = true;
    office.dueMs = Number.POSITIVE_INFINITY;
    this.#scan(
      (batch) => {
        for (const [session, state] of batch) {
          if (office.expiring.has(session)) continue;
          const ttlMs = effectiveTtlMs(state);
          const nextMs = Math.min(office.expiryMs(session, ttlMs), office.markMs(session, ttlMs));
          office.dueMs = Math.min(
            office.dueMs,
            office.isAwaited(session) ? Math.max(soonMs, nextMs) : nextMs,
          );
        }
      },
      () => {
        office.isSweeping = false;
        this.#arm(office, office.dueMs);
      },
    );
  }

  #arm(office: Office, dueMs: number): void {
    // A session may change after a scan has passed it.
    office.dueMs = Math.min(office.dueMs, dueMs);
    if (office.isSweeping || this.#office !== office) return;
    office.cancelTimer?.();
    office.cancelTimer = undefined;
    office.dueMs = dueMs;
    if (dueMs === Number.POSITIVE_INFINITY) return;
    const delayMs = Math.max(1, dueMs - this.#ports.clock.bootMs());
    office.cancelTimer = this.#ports.clock.after(delayMs, () => {
      office.cancelTimer = undefined;
      void this.#sweep(office);
    });
  }

  async #sweep(office: Office): Promise<void> {
    office.isSweeping = true;
    while (this.#office === office && isAnyone(await this.#due(office))) {
      // After a process pause, the clock has jumped and keep-alives may still be unread.
      const isConfirmed = await this.#isConfirmed(office);
      const isSteady = this.#office === office && (await this.#pass(office, this.#options.heartbeatMs));
      if (isConfirmed && isSteady) await this.#endDue(office);
    }
    office.isSweeping = false;
    if (this.#office === office) this.#armEarliest(office);
  }

  /**
   * Proposes the due expiries and checkpoints a few batches at a time, so that they do not delay writes.
   * Sessions that become due after the scan wait for the next sweep.
   */
  async #endDue(office: Office): Promise<void> {
    const { maxExpiriesAtOnce: most, maxExpiriesUnderWay: underWay } = this.#options;
    const { expired, silent } = await this.#due(office);
    if (this.#office !== office) return;
    const ends = portionsOf(expired, most, ({ session }) => weightOf(this.#session(session)));
    const marks = portionsOf(silent, most, () => 0);
    const portions = Array.from({ length: Math.max(ends.length, marks.length) }, (_, at): Due => {
      return { expired: ends[at] ?? [], silent: marks[at] ?? [] };
    });
    portions.reverse();
    await Promise.all(Array.from({ length: underWay }, () => this.#endPortions(office, portions)));
  }

  /**
   * Proposes batches in sequence until one fails. If a batch took long enough to suggest a process pause,
   * waits for pending keep-alives and then continues. Stopping instead would starve expiry under overload,
   * when every batch is slow.
   */
  async #endPortions(office: Office, portions: Due[]): Promise<void> {
    const { clock } = this.#ports;
    for (let due = portions.pop(); due !== undefined; due = portions.pop()) {
      const startMs = clock.bootMs();
      const outcomes = await Promise.all([
        this.#expire(office, this.#stillDue(office, "expired", due.expired)),
        this.#mark(office, this.#stillDue(office, "silent", due.silent)),
      ]);
      await new Promise<void>((resolve) => clock.defer(resolve));
      const isSteady = clock.bootMs() - startMs < this.#options.electionTimeoutMinMs;
      const mayGoOn = this.#office === office && outcomes.every((isApplied) => isApplied);
      if (!mayGoOn || !(isSteady || (await this.#passOnce(office)))) portions.length = 0;
    }
  }

  /** Waits for one heartbeat interval. Concurrent callers share the wait. */
  #passOnce(office: Office): Promise<boolean> {
    office.passing ??= this.#pass(office, this.#options.heartbeatMs).finally(() => {
      office.passing = undefined;
    });
    return office.passing;
  }

  #due(office: Office): Promise<Due> {
    const nowMs = this.#ports.clock.bootMs();
    const due: Record<keyof Due, SessionAt[]> = { expired: [], silent: [] };
    const visit = (batch: readonly SessionEntry[]): void => {
      const { expired, silent } = office.due(batch, nowMs);
      due.expired.push(...expired);
      due.silent.push(...silent);
    };
    return new Promise((resolve) => this.#scan(visit, () => resolve(due)));
  }

  /** Keep-alives may have arrived while the previous batch was in flight. */
  #stillDue(office: Office, lateness: Lateness, some: readonly SessionAt[]): SessionAt[] {
    const nowMs = this.#ports.clock.bootMs();
    return some.filter(({ session, renewals }) => {
      const state = this.#session(session);
      return state?.renewals === renewals && office.latenessOf(session, state, nowMs) === lateness;
    });
  }

  async #expire(office: Office, sessions: readonly SessionAt[]): Promise<boolean> {
    if (sessions.length === 0) return true;
    const { logger } = this.#ports;
    for (const { session } of sessions) office.expiring.add(session);
    const outcome = await this.#outcomeOf({ kind: "expireSessions", office: office.term, sessions });
    // An unknown outcome means that leadership was lost. The sessions stay in `expiring` until the tracker is
    // discarded.
    if (outcome === "unknown") return false;
    for (const { session } of sessions) {
      office.expiring.delete(session);
      if (outcome !== "applied") continue;
      if (this.#session(session) === undefined) office.forget(session);
      else office.hear(session, this.#ports.clock.bootMs()); // A renewal reached the log first.
    }
    if (outcome === "none") return false;
    logger.info({ sessions: sessions.length, term: office.term }, "Expired idle sessions.");
    return true;
  }

  async #mark(office: Office, sessions: readonly SessionAt[]): Promise<boolean> {
    if (sessions.length === 0) return true;
    const nowMs = this.#ports.clock.bootMs();
    for (const { session } of sessions) office.marking.add(session);
    const idle = sessions.map((one) => ({ ...one, silentMs: office.idleMs(one.session, nowMs) }));
    const outcome = await this.#outcomeOf({ kind: "markSilence", office: office.term, sessions: idle });
    if (outcome === "unknown") return false;
    for (const { session } of sessions) {
      office.marking.delete(session);
      if (outcome === "applied") office.markedMs.set(session, nowMs);
    }
    return outcome === "applied";
  }

  async #propose(command: Command): Promise<boolean> {
    return (await this.#outcomeOf(command)) === "applied";
  }

  async #outcomeOf(command: Command): Promise<"applied" | "none" | "unknown"> {
    try {
      await this.#ports.node.propose(encodeProposal({ origin: { kind: "anonymous" }, command }));
      return "applied";
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      return error.outcome;
    }
  }
}
