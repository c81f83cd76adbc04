/**
 * Caches the points of the most recent entries. A point consists of an entry's index, term and chain value (a
 * running checksum of the log up to that entry).
 *
 * An append needs the last point. A truncation needs the point just before the first removed entry, and that
 * point is almost always recent. Older points are read from the store, so memory use does not grow with the log.
 */
import { invariant } from "@quorate/base";
import { asIndex, asTerm, type Index } from "@quorate/raft";
import type { LogPoint } from "../stateRecord.ts";

const keptPoints = 8192;

export class Tail {
  /** The log index of element 0 in the parallel arrays `terms` and `chains`. */
  #first: number;
  #terms: number[];
  #chains: number[];

  constructor(start: LogPoint) {
    this.#first = start.index;
    this.#terms = [start.term];
    this.#chains = [start.chain];
  }

  get last(): LogPoint {
    const at = this.#terms.length - 1;
    return { index: asIndex(this.#first + at), term: asTerm(this.#terms[at]!), chain: this.#chains[at]! };
  }

  /** Returns undefined if the point is not cached. */
  at(index: Index): LogPoint | undefined {
    const at = index - this.#first;
    if (at < 0 || at >= this.#terms.length) return undefined;
    return { index, term: asTerm(this.#terms[at]!), chain: this.#chains[at]! };
  }

  push(point: LogPoint): void {
    const expected = this.#first + this.#terms.length;
    invariant(point.index === expected, "points are consecutive", { expected, index: point.index });
    this.#terms.push(point.term);
    this.#chains.push(point.chain);
    if (this.#terms.length > 2 * keptPoints) this.#forget(this.#terms.length - keptPoints);
  }

  /** Replaces the whole cache with `point`. */
  restart(point: LogPoint): void {
    this.#first = point.index;
    this.#terms = [point.term];
    this.#chains = [point.chain];
  }

  /** Makes `point` the last point. This also works if `point` is not in the cache. */
  cutTo(point: LogPoint): void {
    const before = point.index - this.#first;
    if (before < 0 || before > this.#terms.length) {
      this.restart(point);
      return;
    }
    this.#terms.length = before;
    this.#chains.length = before;
    this.#terms.push(point.term);
    this.#chains.push(point.chain);
  }

  #forget(count: number): void {
    this.#first += count;
    this.#terms = this.#terms.slice(count);
    this.#chains = this.#chains.slice(count);
  }
}
