import type { Cancel, Clock, Steps, WorkQueue } from "@quorate/base";
import { type ByteString, prefixRange } from "@quorate/protocol";
import type { LocalStatus } from "@quorate/raft";
import type { Applied } from "../../machine/index.ts";
import { RecentLeaseChanges } from "../watches/leaseChanges.ts";
import { IntervalTree } from "../watches/watchIndex.ts";

/** Why a wait ended. */
export type WaitEnd = "changed" | "timedOut" | "leadershipLost" | "notCurrent";

/**
 * Holds the requests that wait for a change to a lease, to the leases of a session or to an application's machine. A
 * change wakes only the requests that it affects. Even if a lease has a thousand waiters, granting it to one waiter
 * does not wake the others.
 *
 * A response reflects local state and may be stale. This is safe, because a client acts on a response by sending a
 * command, which the state machine validates against the current state.
 *
 * A wait must not be answered between two commands of one entry, because they share the log index that the client waits
 * from next. The scheduler ensures this: it applies an entry in one step, and ends the waits in later steps.
 */
export class LeaseWaits {
  readonly recent: RecentLeaseChanges;
  readonly #queue: WorkQueue;
  readonly #bySession: WaitList<number>;
  readonly #byLease: WaitList<ByteString>;
  readonly #byPrefix: WaitList<ByteString>;
  readonly #byMachine: WaitList<string>;
  /** The prefixes in `#byPrefix`. */
  readonly #prefixes: IntervalTree<ByteString> = new IntervalTree();

  constructor(clock: Clock, queue: WorkQueue, status: () => LocalStatus) {
    this.recent = new RecentLeaseChanges(() => status().appliedIndex);
    this.#queue = queue;
    this.#bySession = new WaitList(clock, queue);
    this.#byLease = new WaitList(clock, queue);
    this.#byMachine = new WaitList(clock, queue);
    this.#byPrefix = new WaitList(clock, queue, (prefix) =>
      this.#prefixes.remove(prefixRange(prefix), prefix),
    );
  }

  get size(): number {
    return this.#bySession.size + this.#byLease.size + this.#byPrefix.size + this.#byMachine.size;
  }

  /** Calls `end` once, unless the wait is cancelled first. */
  forSession(session: number, timeoutMs: number, end: (reason: WaitEnd) => void): Cancel {
    return this.#bySession.add(session, timeoutMs, end);
  }

  forLease(name: ByteString, timeoutMs: number, end: (reason: WaitEnd) => void): Cancel {
    return this.#byLease.add(name, timeoutMs, end);
  }

  forPrefix(prefix: ByteString, timeoutMs: number, end: (reason: WaitEnd) => void): Cancel {
    this.#prefixes.add(prefixRange(prefix), prefix);
    return this.#byPrefix.add(prefix, timeoutMs, end);
  }

  forMachine(name: string, timeoutMs: number, end: (reason: WaitEnd) => void): Cancel {
    return this.#byMachine.add(name, timeoutMs, end);
  }

  applied({ leases, sessions, machine }: Applied, index: number): void {
    if (machine !== undefined) this.#byMachine.end(machine, "changed");
    if (sessions.size + leases.size === 0) return;
    for (const session of sessions) this.#bySession.end(session, "changed");
    for (const name of leases) this.#byLease.end(name, "changed");
    this.recent.record(index, leases);
    if (!this.#byPrefix.isEmpty) this.#queue.run(this.#wakePrefixes(leases));
  }

  *#wakePrefixes(names: Iterable<ByteString>): Steps {
    for (const name of names) {
      const found: ByteString[] = [];
      this.#prefixes.visit(name, (prefix) => found.push(prefix));
      for (const prefix of found) this.#byPrefix.end(prefix, "changed");
      yield;
    }
  }

  /** Wakes all waiting requests, because a snapshot may have changed anything. */
  restored(): void {
    this.recent.clear();
    this.#bySession.endAll("changed");
    this.#byLease.endAll("changed");
    this.#byPrefix.endAll("changed");
    this.#byMachine.endAll("changed");
  }

  /** Ends the requests that wait for a session to change, so that their clients move to the new leader. */
  leadershipLost(): void {
    this.#bySession.endAll("leadershipLost");
  }

  /** Ends the requests that any node can serve, so that their clients move to one that is current. */
  fellBehind(): void {
    for (const list of [this.#byLease, this.#byPrefix, this.#byMachine]) list.endAll("notCurrent");
  }

  stop(): void {
    this.#bySession.clear();
    this.#byLease.clear();
    this.#byPrefix.clear();
    this.#byMachine.clear();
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
  readonly #emptied: ((subject: Subject) => void) | undefined;

  /** `emptied` is called when no request waits for a subject any longer. */
  constructor(clock: Clock, queue: WorkQueue, emptied?: (subject: Subject) => void) {
    this.#queue = queue;
    this.#clock = clock;
    this.#emptied = emptied;
  }

  get isEmpty(): boolean {
    return this.#waits.size === 0;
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
      if (!this.#waits.has(subject)) this.#emptied?.(subject);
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
