/**
 * Requests that wait for a lease or a session's leases to change. Only the affected requests are woken, so a
 * thousand waiters for one lease cost nothing until their turn.
 *
 * A response reflects local state and may be stale. This is safe, because a client acts on it with a command
 * that the state machine validates.
 */
import type { ByteString } from "@quorate/client/protocol";
import type { Cancel, Clock, Steps, WorkQueue } from "@quorate/raft";
import type { Applied } from "../machine/index.ts";
import { LeaderMonitor, leaderCheckMs } from "./leaderless.ts";

/** Why a wait ended. */
export type WaitEnd = "changed" | "timedOut" | "leadershipLost" | "leaderless";

export class LeaseWaits {
  readonly #clock: Clock;
  readonly #bySession: WaitList<number>;
  readonly #byLease: WaitList<ByteString>;
  readonly #leaderMonitor: LeaderMonitor;
  #cancelCheck: Cancel | undefined;

  constructor(clock: Clock, queue: WorkQueue, hasLeader: () => boolean) {
    this.#clock = clock;
    this.#leaderMonitor = new LeaderMonitor(hasLeader);
    this.#bySession = new WaitList(clock, queue);
    this.#byLease = new WaitList(clock, queue);
  }

  get size(): number {
    return this.#bySession.size + this.#byLease.size;
  }

  /** Calls `end` once, unless the wait is cancelled first. */
  forSession(session: number, timeoutMs: number, end: (reason: WaitEnd) => void): Cancel {
    return this.#bySession.add(session, timeoutMs, end);
  }

  forLease(name: ByteString, timeoutMs: number, end: (reason: WaitEnd) => void): Cancel {
    this.#scheduleCheck();
    return this.#byLease.add(name, timeoutMs, end);
  }

  #scheduleCheck(): void {
    this.#cancelCheck ??= this.#clock.after(leaderCheckMs, () => {
      this.#cancelCheck = undefined;
      if (this.#leaderMonitor.hasTimedOut()) this.#byLease.endAll("leaderless");
      if (this.#byLease.size > 0) this.#scheduleCheck();
    });
  }

  applied({ leases, sessions }: Applied): void {
    for (const session of sessions) this.#bySession.end(session, "changed");
    for (const name of leases) this.#byLease.end(name, "changed");
  }

  /** Wakes all waits, because a snapshot may have changed anything. */
  restored(): void {
    this.#bySession.endAll("changed");
    this.#byLease.endAll("changed");
  }

  /** Ends the session waits, so that their clients move to the new leader. */
  leadershipLost(): void {
    this.#bySession.endAll("leadershipLost");
  }

  stop(): void {
    this.#cancelCheck?.();
    this.#bySession.clear();
    this.#byLease.clear();
  }
}

interface Wait {
  readonly end: (reason: WaitEnd) => void;
  readonly cancelTimer: Cancel;
}

class WaitList<Subject> {
  readonly #clock: Clock;
  readonly #waits: Map<Subject, Set<Wait>> = new Map();
  readonly #queue: WorkQueue;

  constructor(clock: Clock, queue: WorkQueue) {
    this.#queue = queue;
    this.#clock = clock;
  }

  get size(): number {
    let size = 0;
    for (const waits of this.#waits.values()) size += waits.size;
    return size;
  }

  add(subject: Subject, timeoutMs: number, end: Wait["end"]): Cancel {
    let isOver = false;
    const remove = (): void => {
      isOver = true;
      wait.cancelTimer();
      const waits = this.#waits.get(subject);
      waits?.delete(wait);
      if (waits?.size === 0) this.#waits.delete(subject);
    };
    const cancelTimer = this.#clock.after(timeoutMs, () => this.#queue.add(() => wait.end("timedOut")));
    const wait: Wait = {
      cancelTimer,
      end(reason) {
        if (isOver) return;
        remove();
        end(reason);
      },
    };
    const waits = this.#waits.get(subject) ?? new Set();
    this.#waits.set(subject, waits.add(wait));
    return remove;
  }

  end(subject: Subject, reason: WaitEnd): void {
    const waits = this.#waits.get(subject);
    if (waits === undefined) return;
    this.#waits.delete(subject);
    this.#queue.run(endEach([waits], reason));
  }

  endAll(reason: WaitEnd): void {
    const all = [...this.#waits.values()];
    this.#waits.clear();
    this.#queue.run(endEach(all, reason));
  }

  clear(): void {
    for (const waits of this.#waits.values()) for (const wait of waits) wait.cancelTimer();
    this.#waits.clear();
  }
}

function* endEach(groups: readonly ReadonlySet<Wait>[], reason: WaitEnd): Steps {
  for (const waits of groups) for (const wait of waits) yield wait.end(reason);
}
