/**
 * Checks one watch against the log. After the watch starts, it must deliver every write to the watched keys exactly
 * once and in order, unless it reports a compaction.
 */
import type { History } from "../../invariants/history.ts";
import type { StoreOracle } from "./oracle.ts";

export class WatchChecker {
  readonly #history: History;
  readonly #oracle: StoreOracle;
  readonly client: string;
  /** The watched key, or undefined for all keys. */
  readonly key: string | undefined;
  /** The revision up to which all events were delivered. Undefined until the watch starts. */
  #last: number | undefined;

  constructor(history: History, oracle: StoreOracle, client: string, key: string | undefined) {
    this.#history = history;
    this.#oracle = oracle;
    this.client = client;
    this.key = key;
  }

  /**
   * Called when the watch starts. The watch delivers the events after `revision`. `observedBefore` is the highest
   * revision that any client had observed before the watch was requested.
   */
  began(revision: number, observedBefore: number): void {
    this.#require(
      revision >= observedBefore && revision <= this.#oracle.revision,
      () =>
        `starts after revision ${revision}, but revision ${observedBefore} was observed before the request`,
    );
    this.#last = revision;
  }

  delivered(key: string, revision: number, serial: unknown): void {
    const written = this.#oracle.writeAt(revision);
    this.#require(
      written?.key === key && written.serial === serial,
      () =>
        `delivers write ${String(serial)} to ${key} at revision ${revision}, but that revision has ` +
        `${written === undefined ? "no write" : `write ${written.serial} to ${written.key}`}`,
    );
    const last = this.#last ?? revision;
    this.#require(revision > last, () => `delivers revision ${revision} after ${last}`);
    this.#requireNothingBetween(last, revision - 1);
    this.#last = revision;
  }

  progressed(revision: number): void {
    const last = this.#last ?? revision;
    this.#require(
      revision >= last && revision <= this.#oracle.revision,
      () => `reports progress to revision ${revision} after ${last}`,
    );
    this.#requireNothingBetween(last, revision);
    this.#last = revision;
  }

  /** Called when the watch ends because of compaction. */
  compacted(oldestRevision: number): void {
    const last = this.#last ?? oldestRevision;
    this.#history.probe("watch compacted");
    this.#require(
      oldestRevision > last && oldestRevision <= this.#oracle.revision,
      () => `reports that revisions below ${oldestRevision} were compacted, but had delivered up to ${last}`,
    );
    this.#last = undefined;
  }

  get description(): string {
    const upTo = this.#last === undefined ? "not started" : `at revision ${this.#last}`;
    return `${this.client}'s watch of ${this.key ?? "all keys"} (${upTo}, store at ${this.#oracle.revision})`;
  }

  /** True if the watch has started and has delivered every write. */
  get isComplete(): boolean {
    return this.#last !== undefined && this.#firstBetween(this.#last, this.#oracle.revision) === undefined;
  }

  #requireNothingBetween(after: number, upTo: number): void {
    const missing = this.#firstBetween(after, upTo);
    this.#require(missing === undefined, () => `skips revision ${missing} after ${after}`);
  }

  #firstBetween(after: number, upTo: number): number | undefined {
    for (let revision = Math.max(after, this.#oracle.firstRevision) + 1; revision <= upTo; revision += 1) {
      const written = this.#oracle.writeAt(revision);
      if (written !== undefined && (this.key ?? written.key) === written.key) return revision;
    }
    return undefined;
  }

  #require(holds: boolean, message: () => string): void {
    this.#history.require(
      holds,
      "complete watches",
      () => `${this.client}'s watch of ${this.key ?? "all keys"} ${message()}`,
    );
  }
}
