/** What a section of a snapshot consists of. `sections` lists them. */
import type { Field } from "@quorate/base/pure";
import type { StoreState } from "../state/store.ts";

/** One kind of record. A section without records is omitted, and that part of the state is restored as empty. */
export interface Section<Item> {
  /** A unique number from 1 to 255, which never changes its meaning. */
  readonly tag: number;
  /** A record must not exceed a few megabytes, so give the items of an unbounded list their own section. */
  readonly record: Field<Item>;
  /** Lists the records in an order that is the same on all nodes. */
  list(view: StoreState): Iterable<Item>;
  /** The records for `writeContent`, if some of them are available as the bytes that `record` would write. */
  stored?(view: StoreState): Iterable<Item | Uint8Array>;
  /** The records for `writeBackup`, if those of `list` contain something that must stay in the cluster. */
  exported?(view: StoreState): Iterable<Item>;
  /** The records for `hashState`, if they differ from those of `list`. */
  hashed?(state: StoreState): Iterable<Item>;
  /** Starts restoring into `state`, which already contains the earlier sections. Throws if a record is invalid. */
  restore(state: StoreState): Restoration<Item>;
}

export interface Restoration<Item> {
  add(item: Item): void;
  /** Called after the last record. */
  end?(): void;
}

export function malformed(what: string): Error {
  return new Error(`The content of the snapshot is malformed: ${what}.`);
}

export function check(holds: boolean, problem: string): asserts holds {
  if (!holds) throw malformed(problem);
}

/** Checks that the parts of a row agree on the type of its records, and then erases that type. */
export function section<Item>(row: Section<Item>): Section<unknown> {
  return row as Section<unknown>;
}

/** The `restore` of a section whose records are restored one at a time. */
export function each<Item>(add: (state: StoreState, item: Item) => void): Section<Item>["restore"] {
  return (state) => ({ add: (item) => add(state, item) });
}
