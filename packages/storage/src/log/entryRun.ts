import { type BatchOperation, type Entry, invariant } from "@quorate/raft";
import { encodeEntry } from "./entryRecord.ts";
import { entryKey } from "./keys.ts";
import type { Position } from "./stateRecord.ts";

/** Encodes entries as the batch consumes them, so a large batch is neither built at once nor held twice. */
export class EntryEncoder {
  /** The positions of the entries encoded so far. */
  readonly positions: Position[] = [];
  private readonly entries: readonly Entry[];
  private end: Position;

  constructor(after: Position, entries: readonly Entry[]) {
    let { index } = after;
    for (const entry of entries) {
      invariant(entry.index === index + 1, "entries are consecutive", { after: index, index: entry.index });
      index = entry.index;
    }
    this.end = after;
    this.entries = entries;
  }

  /** The position of the last encoded entry. */
  get last(): Position {
    return this.end;
  }

  /** Call this only once. */
  *operations(): Generator<BatchOperation, void> {
    for (const entry of this.entries) {
      const { index, term } = entry;
      const { bytes, chain } = encodeEntry(entry, this.end.chain);
      this.end = { index, term, chain };
      this.positions.push(this.end);
      yield { kind: "put", key: entryKey(index), value: bytes };
    }
  }
}
