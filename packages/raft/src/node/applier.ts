/**
 * Applies committed entries to the state machine, once each and in order. Each entry is applied in its own scheduler
 * step. The scheduler can yield to the event loop between steps, so a backlog cannot delay heartbeats. Entries that are
 * not cached are read from the log store.
 */
import { asIndex, type Entry, type Index } from "../core/types.ts";
import type { WorkQueue } from "./scheduler.ts";

export interface ApplierPorts {
  /** Returns cached entries, or undefined if they must be read from the log store. */
  cached(from: Index, to: Index, maxBytes: number): readonly Entry[] | undefined;
  read(from: Index, to: Index, maxBytes: number): Promise<readonly Entry[]>;
  /** See `StateMachine.prepare`. */
  prepare?(entry: Entry): Iterator<void, void> | undefined;
  apply(entry: Entry): void;
  /** Called after each entry. */
  applied(upTo: Index): void;
  readonly queue: WorkQueue;
  failed(error: unknown): void;
}

const batchBytes = 1_048_576;
const batchEntries = 2_000;

export class Applier {
  readonly #ports: ApplierPorts;
  #appliedIndex: Index;
  #target: Index;
  #running = false;
  #held = false;
  #stopped = false;

  constructor(lastIncluded: Index, ports: ApplierPorts) {
    this.#ports = ports;
    this.#appliedIndex = lastIncluded;
    this.#target = lastIncluded;
  }

  get appliedIndex(): Index {
    return this.#appliedIndex;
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
    this.#ports.queue.repeat(() => {
      const entry = entries[at];
      // A snapshot may have replaced these entries since they were read.
      const isCurrent = !this.#stopped && !this.#held && this.#appliedIndex === before + at;
      if (entry !== undefined && isCurrent) {
        preparation = this.#apply(entry, preparation);
        if (preparation !== undefined) return true;
        at += 1;
        if (at < entries.length) return true;
      }
      this.#continue();
      return false;
    });
  }

  /** Returns the entry's preparation if it needs another step. */
  #apply(entry: Entry, started: Iterator<void, void> | undefined): Iterator<void, void> | undefined {
    try {
      const preparation = started ?? this.#ports.prepare?.(entry);
      if (preparation !== undefined && !preparation.next().done) return preparation;
      this.#ports.apply(entry);
      this.#appliedIndex = entry.index;
      this.#ports.applied(entry.index);
    } catch (error) {
      this.#fail(error);
    }
    return undefined;
  }

  #fail(error: unknown): void {
    this.#stopped = true;
    this.#ports.failed(error);
  }
}
