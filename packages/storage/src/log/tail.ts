/**
 * Caches the positions of the most recent entries. A position consists of an entry's index, term and chain value (a
 * running checksum of the log up to that entry).
 *
 * An append needs the last position. A truncation needs the position just before the first removed entry, and that
 * position is almost always recent. Older positions are read from the store, so memory use does not grow with the log.
 */
import { invariant } from "@quorate/base";
import { asIndex, asTerm, type Index } from "@quorate/raft";
import type { Position } from "../stateRecord.ts";

const keptPositions = 8192;

export class Tail {
  /** The log index of element 0 in the parallel arrays `terms` and `chains`. */
  private first: number;
  private terms: number[];
  private chains: number[];

  constructor(start: Position) {
    this.first = start.index;
    this.terms = [start.term];
    this.chains = [start.chain];
  }

  get last(): Position {
    const at = this.terms.length - 1;
    return { index: asIndex(this.first + at), term: asTerm(this.terms[at]!), chain: this.chains[at]! };
  }

  /** Returns undefined if the position is not cached. */
  at(index: Index): Position | undefined {
    const at = index - this.first;
    if (at < 0 || at >= this.terms.length) return undefined;
    return { index, term: asTerm(this.terms[at]!), chain: this.chains[at]! };
  }

  push(position: Position): void {
    const expected = this.first + this.terms.length;
    invariant(position.index === expected, "positions are consecutive", { expected, index: position.index });
    this.terms.push(position.term);
    this.chains.push(position.chain);
    if (this.terms.length > 2 * keptPositions) this.forget(this.terms.length - keptPositions);
  }

  /** Replaces the whole cache with `position`. */
  restart(position: Position): void {
    this.first = position.index;
    this.terms = [position.term];
    this.chains = [position.chain];
  }

  /** Makes `position` the last position. This also works if `position` is not in the cache. */
  cutTo(position: Position): void {
    const before = position.index - this.first;
    if (before < 0 || before > this.terms.length) {
      this.restart(position);
      return;
    }
    this.terms.length = before;
    this.chains.length = before;
    this.terms.push(position.term);
    this.chains.push(position.chain);
  }

  private forget(count: number): void {
    this.first += count;
    this.terms = this.terms.slice(count);
    this.chains = this.chains.slice(count);
  }
}
