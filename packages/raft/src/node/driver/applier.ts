/**
 * Applies committed entries to the state machine, once each and in order. Each entry is applied in its own scheduler
 * step. The scheduler can yield to the event loop between steps, so a backlog cannot delay heartbeats. Entries that are
 * not cached are read from the log store.
 */
import { isThenable, type WorkQueue } from "@quorate/base";
import { asIndex, type Entry, type Index } from "../../core/types.ts";

export interface ApplierPorts<Result> {
  /** Returns cached entries, or undefined if they must be read from the log store. */
  cached(from: Index, to: Index, maxBytes: number): readonly Entry[] | undefined;
  read(from: Index, to: Index, maxBytes: number): Promise<readonly Entry[]>;
  /** See `StateMachine.prepare`. */
  prepare?(entry: Entry): Iterator<void, void> | undefined;
  /** If this returns a promise, the next entry waits for it. */
  apply(entry: Entry): Result | Promise<Result>;
  finished?(entry: Entry, result: Result): void;
  /** Called after the promise of an entry has resolved, before the next entry. */
  awaited?(): void;
  /** Called after each entry. */
  applied(upTo: Index): void;
  readonly queue: WorkQueue;
  failed(error: unknown): void;
}

const batchBytes = 1_048_576;
const batchEntries = 2_000;

export class Applier<Result> {
  readonly #ports: ApplierPorts<Result>;
  #appliedIndex: Index;
  #target: Index;
  #running = false;
  #isWaiting = false;
  #steppingIndex: Index | undefined;
  #held = false;
  #stopped = false;

  constructor(lastIncluded: Index, ports: ApplierPorts<Result>) {
    this.#ports = ports;
    this.#appliedIndex = lastIncluded;
    this.#target = lastIncluded;
  }

  get appliedIndex(): Index {
    return this.#appliedIndex;
  }

  /** True while an entry is half applied, because its promise is pending. */
  get isWaiting(): boolean {
    return this.#isWaiting;
  }

  /** The entry that is being applied in several steps, if there is one. */
  get steppingIndex(): Index | undefined {
    return this.#steppingIndex;
  }

  advance(commitIndex: Index): void {
    this.#target = commitIndex;
    if (!this.#running) this.#continue();
  }

  /** Stops applying entries until `resumeAt` is called, so that a snapshot can be installed. */
  hold(): void {
    this.#held = true;
  }

  resumeAt(lastIncluded: Index): void {
    this.#held = false;
    this.#appliedIndex = lastIncluded;
    this.#ports.applied(lastIncluded);
    if (!this.#running) this.#continue();
  }

  stop(): void {
    this.#stopped = true;
  }

  #continue(): void {
    this.#running = false;
    if (this.#stopped || this.#held || this.#appliedIndex >= this.#target) return;
    const from = asIndex(this.#appliedIndex + 1);
    const before = this.#appliedIndex;
    const to = asIndex(Math.min(this.#target, this.#appliedIndex + batchEntries));
    const cached = this.#ports.cached(from, to, batchBytes);
    this.#running = true;
    if (cached !== undefined) {
      this.#take(cached, before);
      return;
    }
    this.#ports.read(from, to, batchBytes).then(
      (entries) => this.#take(entries, before),
      (error: unknown) => this.#fail(error),
    );
  }

  #take(entries: readonly Entry[], before: Index): void {
    let at = 0;
    let preparation: Iterator<void, void> | undefined;
    const step = (): boolean => {
      const entry = entries[at];
      // A snapshot may have replaced these entries since they were read.
      const isCurrent = !this.#stopped && !this.#held && this.#appliedIndex === before + at;
      this.#steppingIndex = undefined;
      if (entry !== undefined && isCurrent) {
        preparation = this.#apply(entry, preparation, step);
        if (preparation !== undefined) {
          this.#steppingIndex = entry.index;
          return true;
        }
        at += 1;
        if (this.#isWaiting) return false;
        if (at < entries.length) return true;
      }
      this.#continue();
      return false;
    };
    this.#ports.queue.repeat(step);
  }

  /** Returns the entry's preparation if it needs another step. Queues `next` after an asynchronous entry. */
  #apply(
    entry: Entry,
    started: Iterator<void, void> | undefined,
    next: () => boolean,
  ): Iterator<void, void> | undefined {
    try {
      const preparation = started ?? this.#ports.prepare?.(entry);
      if (preparation !== undefined && !preparation.next().done) return preparation;
      const result = this.#ports.apply(entry);
      if (isThenable(result)) this.#await(entry, result, next).catch((error: unknown) => this.#fail(error));
      else this.#finish(entry, result);
    } catch (error) {
      this.#fail(error);
    }
    return undefined;
  }

  async #await(entry: Entry, pending: PromiseLike<Result>, next: () => boolean): Promise<void> {
    this.#isWaiting = true;
    const result = await pending;
    if (this.#stopped) return;
    this.#isWaiting = false;
    // A snapshot may have been restored between the end of the machine's call and this point.
    if (entry.index > this.#appliedIndex) this.#finish(entry, result);
    this.#ports.awaited?.();
    this.#ports.queue.repeat(next);
  }

  #finish(entry: Entry, result: Result): void {
    this.#ports.finished?.(entry, result);
    this.#appliedIndex = entry.index;
    this.#ports.applied(entry.index);
  }

  #fail(error: unknown): void {
    this.#stopped = true;
    this.#ports.failed(error);
  }
}
