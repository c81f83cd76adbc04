/**
 * The leader's timers for unclaimed grants, delayed breaks, revocations, lock delays and the grace period. A
 * timer takes effect by proposing a command. The commands of due timers are proposed one batch at a time, so that they
 * do not delay writes.
 *
 * The first time that the leader changes while a timer is running, the new leader starts that timer again from zero. It
 * also begins to record the remaining time in the log, so that later leaders can resume the timer from that record. A
 * timer therefore restarts at most once, no matter how often the leader changes. If the leader does not change, no such
 * records are written.
 *
 * If a grant is revoked or preempted, it ends when the session's TTL has elapsed. The TTL is measured from the last
 * keep-alive that preceded the revocation. Later keep-alives do not extend the lease, and their responses tell the
 * holder about the revocation. The holder's own deadline passes first, because the holder counts from the time it sent
 * the keep-alive. A timer's command carries the Raft term and the lease term, so it cannot affect another grant.
 */

import { type Clock, type Logger, Timer, type WorkQueue } from "@quorate/base";
import {
  type ByteString,
  type Command,
  type CommandResult,
  type LeaseDue,
  maxBatchedItems,
  type TimerProgress,
} from "@quorate/protocol";
import type { RaftNode } from "@quorate/raft";
import { type Acquisition, canGrant, type LeaseState, type StoreState } from "../../machine/index.ts";
import { nextRecordMs } from "./sessionTracker.ts";
import { proposeOwn, type TermScope } from "./termScope.ts";

export interface LeaseTimersPorts {
  readonly node: Pick<RaftNode<CommandResult>, "propose" | "scheduler">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly store: Pick<StoreState, "sessions" | "leases" | "graceMs" | "version">;
  /**
   * Returns the time (`clock.bootMs()`) of the session's last keep-alive. If there was none in this Raft term, returns
   * the time at which the term began.
   */
  readonly lastSeenMs: (session: number) => number;
}

export interface LeaseTimersOptions {
  /** How long a waiter that was granted a lease may take to claim it. */
  readonly claimWindowMs: number;
  /** The delay before a failed proposal is retried. */
  readonly retryMs: number;
}

interface LeaseTimer extends LeaseDue {
  dueMs: number;
  /** When to record the timer's progress next. Infinity if the timer started in this Raft term. */
  recordMs: number;
}

type NeededTimer = Pick<LeaseTimer, "what" | "term" | "dueMs">;

const leasesPerStep = 4_096;

export class LeaseTimers {
  readonly #ports: LeaseTimersPorts;
  readonly #options: LeaseTimersOptions;
  readonly #queue: WorkQueue;
  /**
   * The timers by lease name. A lease has at most one timer per grant, and one for its lock delay or its next grant.
   */
  readonly #timers: Map<ByteString, readonly LeaseTimer[]> = new Map();
  readonly #scope: TermScope;
  readonly #timeout: Timer;
  /** True while a batch is proposed but not yet applied. */
  #isProposing = false;
  /** The end of the grace period, or Infinity if there is none. */
  #graceEndMs: number = Infinity;
  #graceRecordMs = 0;
  readonly #termStartMs: number;

  constructor(ports: LeaseTimersPorts, options: LeaseTimersOptions, scope: TermScope) {
    this.#ports = ports;
    this.#timeout = new Timer(ports.clock, scope);
    this.#options = options;
    this.#queue = ports.node.scheduler.queue("node");
    this.#scope = scope;
    const { graceMs } = this.#ports.store;
    const nowMs = this.#ports.clock.bootMs();
    const recordMs = nextRecordMs(nowMs, nowMs);
    this.#termStartMs = nowMs;
    this.#updateAll(recordMs);
    if (graceMs === 0) return;
    this.#graceEndMs = nowMs + graceMs;
    this.#graceRecordMs = recordMs;
    this.#armBy(Math.min(recordMs, this.#graceEndMs));
  }

  get timers(): number {
    return [...this.#all()].length;
  }

  *#all(): Generator<LeaseTimer> {
    for (const timers of this.#timers.values()) yield* timers;
  }

  /** Must be called synchronously after each applied entry, with the names of the leases that it changed. */
  applied(changed: ReadonlySet<ByteString>): void {
    if (changed.size > 0) this.#update(changed);
    if (this.#graceEndMs === Infinity || this.#ports.store.graceMs > 0) return;
    this.#graceEndMs = Infinity;
    this.#updateAll(Infinity);
  }

  /**
   * Updates the timers of all leases in several steps. The method `applied` handles leases that change in the meantime.
   */
  #updateAll(recordMs: number, from?: ByteString): void {
    if (this.#scope.ended) return;
    const { clock, store } = this.#ports;
    const nowMs = clock.bootMs();
    let scanned = 0;
    for (const [name, lease] of store.leases.entries(from)) {
      if (scanned >= leasesPerStep) {
        this.#queue.add(() => this.#updateAll(recordMs, name));
        return;
      }
      scanned += Math.max(1, lease.grants.length);
      this.#updateTimers(lease, nowMs, recordMs);
    }
  }

  #update(names: Iterable<ByteString>): void {
    const nowMs = this.#ports.clock.bootMs();
    for (const name of names) {
      const lease = this.#ports.store.leases.get(name);
      if (lease === undefined) this.#timers.delete(name);
      else this.#updateTimers(lease, nowMs, Infinity);
    }
  }

  #updateTimers(lease: LeaseState, nowMs: number, recordMs: number): void {
    const { name } = lease;
    const needed = this.#neededBy(lease, nowMs);
    if (needed.length === 0) {
      this.#timers.delete(name);
      return;
    }
    const running = new Map(this.#timers.get(name)?.map((timer) => [keyOf(timer), timer]));
    const recorded = new Map(lease.timers.map((timer) => [keyOf(timer), timer.remainingMs]));
    const timers = needed.map((next): LeaseTimer => {
      const before = running.get(keyOf(next));
      // An unrelated change must not restart a running timer. A second `breakLease` command may shorten the timer, but
      // never extends it.
      if (before !== undefined && (next.what !== "revoke" || before.dueMs <= next.dueMs)) return before;
      const remainingMs = recorded.get(keyOf(next)) ?? Infinity;
      const dueMs = Math.min(next.dueMs, nowMs + remainingMs);
      this.#armBy(Math.min(dueMs, recordMs));
      return { ...next, name, dueMs, recordMs };
    });
    this.#timers.set(name, timers);
  }

  /**
   * Returns the timers that the lease needs. A grant of several leases has one timer, which belongs to the first of
   * those leases.
   */
  #neededBy(lease: LeaseState, nowMs: number): readonly NeededTimer[] {
    const { name, term, grants, delayMs } = lease;
    if (delayMs > 0) return [{ what: "endDelay", term, dueMs: nowMs + delayMs }];
    const needed: NeededTimer[] = this.#awaitsGrant(lease) ? [{ what: "grant", term, dueMs: nowMs }] : [];
    for (const grant of grants) {
      const timer = grant.names[0] === name ? this.#timerOf(grant, nowMs) : undefined;
      if (timer !== undefined && timer.dueMs < Infinity) needed.push(timer);
    }
    return needed;
  }

  #timerOf(grant: Acquisition, nowMs: number): NeededTimer | undefined {
    const { term, breakAfterMs } = grant;
    if (!grant.claimed) return { what: "passOn", term, dueMs: nowMs + this.#options.claimWindowMs };
    if (grant.ending !== "none") {
      const ttlMs = this.#ports.store.sessions.get(grant.session)?.ttlMs ?? 0;
      return { what: "finish", term, dueMs: this.#ports.lastSeenMs(grant.session) + ttlMs };
    }
    return breakAfterMs === undefined ? undefined : { what: "revoke", term, dueMs: nowMs + breakAfterMs };
  }

  /**
   * Returns whether the first waiter can get the lease now. That is possible only just after the grace period, or when
   * a shared lease has room for more holders. In all other cases, the entry that frees a lease also grants it.
   */
  #awaitsGrant({ name, queue: [first] }: LeaseState): boolean {
    const { store } = this.#ports;
    if (first === undefined || first.names[0] !== name) return false;
    return canGrant(store, first);
  }

  /**
   * All timers share one timeout. This method ensures that the timeout fires no later than `dueMs`. The timeout may
   * fire when no timer is due, which is harmless.
   */
  #armBy(dueMs: number): void {
    this.#timeout.setBy(dueMs, Math.max(1, dueMs - this.#ports.clock.bootMs()), () => {
      // Before running the timers, handle any claims that arrived while this process was paused.
      this.#ports.clock.defer(() => this.#queue.add(() => this.#run()));
    });
  }

  #run(): void {
    const { clock } = this.#ports;
    const { leaderTerm } = this.#scope;
    if (this.#scope.ended || this.#isProposing) return;
    const nowMs = clock.bootMs();
    const due: LeaseDue[] = [];
    let nextMs = this.#endGraceBy(leaderTerm, nowMs);
    let names = 0;
    for (const timer of this.#all()) {
      if (names >= maxBatchedItems) break;
      const { what, name, term, dueMs } = timer;
      if (dueMs <= nowMs) {
        // Count every lease name of the grant towards the batch limit, because the timer affects them all.
        names += this.#ports.store.leases.get(name)?.grants[0]?.names.length ?? 1;
        // The command requires a positive lease term, even for a lease that was never granted.
        due.push({ what, name, term: Math.max(1, term) });
        // Schedule a retry. If the command is applied, the lease changes and this timer is removed.
        timer.dueMs = nowMs + this.#options.retryMs;
        timer.recordMs = Infinity;
      }
      nextMs = Math.min(nextMs, dueMs, timer.recordMs);
    }
    if (due.length > 0) {
      const [{ what, name, term } = { what: "", name: "", term: 0 }] = due;
      const fields = { leases: due.length, what, name, term };
      const isRoutine = due.every((timer) => timer.what === "grant");
      this.#proposeBatch(
        { kind: "leasesDue", leaderTerm, due },
        fields,
        isRoutine ? undefined : "Lease timers expired.",
      );
      return;
    }
    const timers = this.#takeProgress(nowMs);
    if (timers.length > 0) this.#proposeBatch({ kind: "recordTimers", leaderTerm, timers });
    else this.#armBy(nextMs);
  }

  /** Returns one batch of timers whose progress must be recorded now. Call this method only if no timer is due. */
  #takeProgress(nowMs: number): TimerProgress[] {
    const progress: TimerProgress[] = [];
    for (const timer of this.#all()) {
      const { what, name, term, dueMs, recordMs } = timer;
      if (recordMs > nowMs) continue;
      timer.recordMs = nextRecordMs(this.#termStartMs, nowMs);
      progress.push({ what, name, term, remainingMs: Math.ceil(dueMs - nowMs) });
      if (progress.length === maxBatchedItems) break;
    }
    return progress;
  }

  #proposeBatch(command: Command, fields?: Readonly<Record<string, unknown>>, done?: string): void {
    this.#isProposing = true;
    void this.#propose(command, fields, done).then(() => {
      this.#isProposing = false;
      this.#armBy(this.#ports.clock.bootMs());
    });
  }

  /**
   * Ends the grace period if its end is due. Otherwise records the remaining time if a progress record is due. Returns
   * the time of the next check.
   */
  #endGraceBy(leaderTerm: number, nowMs: number): number {
    const { graceMs } = this.#ports.store;
    if (graceMs === 0) return Infinity;
    if (nowMs < this.#graceEndMs) {
      if (nowMs >= this.#graceRecordMs) {
        const remainingMs = Math.ceil(this.#graceEndMs - nowMs);
        this.#graceRecordMs = nextRecordMs(this.#termStartMs, nowMs);
        void this.#propose({ kind: "recordGrace", leaderTerm, remainingMs });
      }
      return Math.min(this.#graceEndMs, this.#graceRecordMs);
    }
    void this.#propose(
      { kind: "endGrace", leaderTerm },
      { graceMs },
      "The grace period has ended. Leases can now be granted.",
    );
    this.#graceEndMs = nowMs + this.#options.retryMs;
    return this.#graceEndMs;
  }

  /** A failed proposal is retried when its timer next fires. */
  async #propose(
    command: Command,
    fields: Readonly<Record<string, unknown>> = {},
    done?: string,
  ): Promise<void> {
    const outcome = await proposeOwn(this.#ports, command, this.#ports.clock.wallMs());
    if (outcome === "applied" && done !== undefined) this.#ports.logger.info(fields, done);
  }
}

function keyOf({ what, term }: Pick<LeaseTimer, "what" | "term">): string {
  return what + term;
}
