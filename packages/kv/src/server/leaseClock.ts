/**
 * The leader's timers for unclaimed grants, delayed breaks, revocations, lock delays and the grace period. A
 * timer takes effect by proposing a command. Due timers are proposed one batch at a time, so that they do not
 * delay writes.
 *
 * A leader records the progress of the timers that it inherited, and its successor resumes from there. So a
 * timer restarts at most once however often leaders change, and a stable cluster writes nothing extra.
 *
 * A revoked or preempted grant ends one TTL after the last keep-alive whose response may not have reported
 * that. By then the holder's own deadline has passed, because the holder counts from the send time. Each
 * command carries the leader term and the lease term, so it cannot affect another grant.
 */
import {
  type ByteString,
  type Command,
  type CommandResult,
  type DueKind,
  encodeProposal,
  type LeaseDue,
  maxBatchedItems,
  type TimerProgress,
} from "@quorate/client/protocol";
import {
  type Cancel,
  type Clock,
  type Logger,
  QuorateError,
  type RaftNode,
  type WorkQueue,
} from "@quorate/raft";
import { isItsTurn, type LeaseState, type StoreState } from "../machine/index.ts";
import { nextMarkMs } from "./office.ts";

export interface LeaseClockPorts {
  readonly node: Pick<RaftNode<CommandResult>, "propose" | "scheduler">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly store: Pick<StoreState, "sessions" | "leases" | "graceMs" | "version">;
  /** Returns the time of the session's last keep-alive in this term, or else the start of the term, in `bootMs`. */
  readonly heardMs: (session: number) => number;
}

export interface LeaseClockOptions {
  /** How long a waiter that was granted a lease may take to claim it. */
  readonly claimWindowMs: number;
  /** The delay before a failed proposal is retried. */
  readonly retryMs: number;
}

interface Timer extends LeaseDue {
  readonly dueMs: number;
  /** When to record its progress next. Infinity if it started in this term. */
  readonly markMs: number;
}

const lookedAtOnce = 4_096;

export class LeaseClock {
  readonly #ports: LeaseClockPorts;
  readonly #options: LeaseClockOptions;
  readonly #queue: WorkQueue;
  readonly #timers: Map<ByteString, Timer> = new Map();
  /** Undefined if this node is not the leader. */
  #office: number | undefined;
  #cancel: Cancel | undefined;
  #armedMs: number = Number.POSITIVE_INFINITY;
  /** The batch that is proposed but not yet applied. */
  #portion: Command | undefined;
  /** The end of the grace period, or Infinity if there is none. */
  #graceEndMs: number = Number.POSITIVE_INFINITY;
  #graceMarkMs = 0;
  #termStartMs = 0;

  constructor(ports: LeaseClockPorts, options: LeaseClockOptions) {
    this.#ports = ports;
    this.#options = options;
    this.#queue = ports.node.scheduler.queue("node");
  }

  get timers(): number {
    return this.#timers.size;
  }

  begin(office: number): void {
    this.end();
    this.#office = office;
    const { graceMs } = this.#ports.store;
    const nowMs = this.#ports.clock.bootMs();
    const markMs = nextMarkMs(nowMs, nowMs);
    this.#termStartMs = nowMs;
    this.#lookAtAll(office, markMs);
    if (graceMs === 0) return;
    this.#graceEndMs = nowMs + graceMs;
    this.#graceMarkMs = markMs;
    this.#armBy(Math.min(markMs, this.#graceEndMs));
  }

  /** Must be called synchronously after each applied entry. */
  applied(): void {
    const office = this.#office;
    const isOver = this.#graceEndMs < Number.POSITIVE_INFINITY && this.#ports.store.graceMs === 0;
    if (office === undefined || !isOver) return;
    this.#graceEndMs = Number.POSITIVE_INFINITY;
    this.#lookAtAll(office, Number.POSITIVE_INFINITY);
  }

  /** Updates the timers of all leases in several steps. `changed` handles leases that change in the meantime. */
  #lookAtAll(office: number, markMs: number, from?: ByteString): void {
    if (office !== this.#office) return;
    const { clock, store } = this.#ports;
    const nowMs = clock.bootMs();
    let looked = 0;
    for (const [name, lease] of store.leases.entries(from)) {
      if (looked >= lookedAtOnce) {
        this.#queue.add(() => this.#lookAtAll(office, markMs, name));
        return;
      }
      looked += 1;
      this.#look(lease, nowMs, markMs);
    }
  }

  end(): void {
    this.#office = undefined;
    this.#portion = undefined;
    this.#timers.clear();
    this.#cancel?.();
    this.#cancel = undefined;
    this.#armedMs = Number.POSITIVE_INFINITY;
    this.#graceEndMs = Number.POSITIVE_INFINITY;
  }

  /** Updates the timers of the leases that an entry changed. */
  changed(names: Iterable<ByteString>): void {
    if (this.#office === undefined) return;
    const nowMs = this.#ports.clock.bootMs();
    for (const name of names) {
      const lease = this.#ports.store.leases.get(name);
      if (lease === undefined) this.#timers.delete(name);
      else this.#look(lease, nowMs, Number.POSITIVE_INFINITY);
    }
  }

  #look(lease: LeaseState, nowMs: number, markMs: number): void {
    const { name, term, timer } = lease;
    const next = this.#nextOf(lease, nowMs);
    const before = this.#timers.get(name);
    if (next === undefined || next.dueMs === Number.POSITIVE_INFINITY) this.#timers.delete(name);
    // An unrelated change must not restart a running timer. A second break may shorten it, but never extends
    // it.
    else if (
      before?.what !== next.what ||
      before.term !== lease.term ||
      (next.what === "revoke" && next.dueMs < before.dueMs)
    ) {
      const isResumed = timer?.what === next.what && timer.term === term;
      const dueMs = isResumed ? Math.min(next.dueMs, nowMs + timer.remainingMs) : next.dueMs;
      this.#timers.set(name, { what: next.what, name, term, dueMs, markMs });
      this.#armBy(Math.min(dueMs, markMs));
    }
  }

  /** Returns the lease's timer, if it needs one. A grant of several names has one timer, on its first name. */
  #nextOf(lease: LeaseState, nowMs: number): { what: DueKind; dueMs: number } | undefined {
    const { name, grant, delayMs } = lease;
    if (grant === undefined) {
      if (delayMs > 0) return { what: "endDelay", dueMs: nowMs + delayMs };
      return this.#isLeftUngranted(lease) ? { what: "grant", dueMs: nowMs } : undefined;
    }
    if (grant.names[0] !== name) return undefined;
    if (!grant.claimed) return { what: "passOn", dueMs: nowMs + this.#options.claimWindowMs };
    if (grant.ending !== "none") {
      const ttlMs = this.#ports.store.sessions.get(grant.session)?.ttlMs ?? 0;
      return { what: "finish", dueMs: this.#ports.heardMs(grant.session) + ttlMs };
    }
    return grant.breakAfterMs === undefined
      ? undefined
      : { what: "revoke", dueMs: nowMs + grant.breakAfterMs };
  }

  /** True only just after the grace period. In all other cases, the entry that frees a lease also grants it. */
  #isLeftUngranted({ name, queue: [first] }: LeaseState): boolean {
    const { store } = this.#ports;
    if (first === undefined || first.names[0] !== name) return false;
    return isItsTurn(store, first);
  }

  /** All timers share one clock timeout. It does no harm if it fires when nothing is due. */
  #armBy(dueMs: number): void {
    if (dueMs >= this.#armedMs) return;
    this.#cancel?.();
    this.#armedMs = dueMs;
    const delayMs = Math.max(1, dueMs - this.#ports.clock.bootMs());
    this.#cancel = this.#ports.clock.after(delayMs, () => {
      this.#cancel = undefined;
      // First process any claims that arrived while this process was paused.
      this.#ports.clock.defer(() => this.#queue.add(() => this.#run()));
    });
  }

  #run(): void {
    this.#armedMs = Number.POSITIVE_INFINITY;
    const { clock } = this.#ports;
    const office = this.#office;
    if (office === undefined || this.#portion !== undefined) return;
    const nowMs = clock.bootMs();
    const due: LeaseDue[] = [];
    let nextMs = this.#endGraceBy(office, nowMs);
    let names = 0;
    for (const timer of this.#timers.values()) {
      if (names >= maxBatchedItems) break;
      const { what, name, term, dueMs } = timer;
      if (dueMs <= nowMs) {
        // The timer of a grant affects all of its names.
        names += this.#ports.store.leases.get(name)?.grant?.names.length ?? 1;
        // The command requires a positive term, even for a lease that was never granted.
        due.push({ what, name, term: Math.max(1, term) });
        // Schedule a retry. If the command is applied, the lease changes and this timer is removed.
        this.#timers.set(name, {
          ...timer,
          dueMs: nowMs + this.#options.retryMs,
          markMs: Number.POSITIVE_INFINITY,
        });
      }
      nextMs = Math.min(nextMs, dueMs, timer.markMs);
    }
    if (due.length > 0) {
      const [{ what, name, term } = { what: "", name: "", term: 0 }] = due;
      const facts = { leases: due.length, what, name, term };
      this.#proposeBatch({ kind: "leasesDue", office, due }, facts, "Lease timers expired.");
      return;
    }
    const timers = this.#takeProgress(nowMs);
    if (timers.length > 0)
      this.#proposeBatch({ kind: "markTimers", office, timers }, { leases: timers.length });
    else this.#armBy(nextMs);
  }

  /** Returns one batch of timers whose progress is to be recorded now. No timer may be due. */
  #takeProgress(nowMs: number): TimerProgress[] {
    const progress: TimerProgress[] = [];
    for (const timer of this.#timers.values()) {
      const { what, name, term, dueMs, markMs } = timer;
      if (markMs > nowMs) continue;
      this.#timers.set(name, { ...timer, markMs: nextMarkMs(this.#termStartMs, nowMs) });
      progress.push({ what, name, term, remainingMs: Math.ceil(dueMs - nowMs) });
      if (progress.length === maxBatchedItems) break;
    }
    return progress;
  }

  #proposeBatch(command: Command, facts: Readonly<Record<string, unknown>>, done?: string): void {
    this.#portion = command;
    void this.#propose(command, facts, done).then(() => {
      if (this.#portion !== command) return;
      this.#portion = undefined;
      this.#armBy(this.#ports.clock.bootMs());
    });
  }

  /** Checkpoints or ends the grace period if that is due. Returns the time of the next check. */
  #endGraceBy(office: number, nowMs: number): number {
    const { graceMs } = this.#ports.store;
    if (graceMs === 0) return Number.POSITIVE_INFINITY;
    if (nowMs < this.#graceEndMs) {
      if (nowMs >= this.#graceMarkMs) {
        const remainingMs = Math.ceil(this.#graceEndMs - nowMs);
        this.#graceMarkMs = nextMarkMs(this.#termStartMs, nowMs);
        void this.#propose({ kind: "markGrace", office, remainingMs }, { remainingMs });
      }
      return Math.min(this.#graceEndMs, this.#graceMarkMs);
    }
    void this.#propose({ kind: "endGrace", office }, { graceMs }, "The grace period has ended. Leases can now be granted.");
    this.#graceEndMs = nowMs + this.#options.retryMs;
    return this.#graceEndMs;
  }

  /** A failed proposal is retried when its timer next fires. */
  #propose(command: Command, facts: Readonly<Record<string, unknown>>, done?: string): Promise<void> {
    const { node, logger } = this.#ports;
    return node.propose(encodeProposal({ origin: { kind: "anonymous" }, command })).then(
      () => {
        if (done !== undefined) logger.info(facts, done);
      },
      (error: unknown) => {
        if (!(error instanceof QuorateError)) throw error;
        logger.debug({ ...facts, code: error.code }, "Failed to propose a lease timer command. Retrying.");
      },
    );
  }
}
