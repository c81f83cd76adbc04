/**
 * A read of a key range, inside or outside a transaction. The store applies the filters first, then the sort order, and
 * then the limit.
 */
import type { KeyRange } from "./types.ts";

/** The order of the items is part of the disk and wire formats, so add new items only at the end. */
export const sortTargets = ["version", "createRevision", "modRevision", "value"] as const;
/** The order of the items is part of the disk and wire formats, so add new items only at the end. */
export const revisionFilters = [
  "minModRevision",
  "maxModRevision",
  "minCreateRevision",
  "maxCreateRevision",
] as const;

/** Each revision filter is an inclusive bound and must be at least 1. */
export interface Selection extends Readonly<Partial<Record<(typeof revisionFilters)[number], number>>> {
  /** By default, the pairs are sorted by key. Pairs with an equal sort value are in ascending key order. */
  readonly sortBy?: (typeof sortTargets)[number];
}

export interface RangeQuery extends Selection {
  readonly range: KeyRange;
  /** The maximum number of pairs. If the limit is 0, the read returns only the number of keys. */
  readonly limit: number;
  readonly reverse: boolean;
  readonly keysOnly: boolean;
  /** The revision to read (at least 1). Default: the current state. */
  readonly revision?: number;
  /** Also returns the number of keys in the range, counted before the filters and the limit are applied. */
  readonly count?: boolean;
}

export const selectionLength: number = 1 + revisionFilters.length;

export function hasSelection(selection: Selection): boolean {
  return selection.sortBy !== undefined || revisionFilters.some((name) => selection[name] !== undefined);
}

/** Returns `selectionLength` integers. An omitted property is encoded as 0. */
export function selectionToNumbers(selection: Selection): number[] {
  const target = selection.sortBy === undefined ? 0 : 1 + sortTargets.indexOf(selection.sortBy);
  return [target, ...revisionFilters.map((name) => selection[name] ?? 0)];
}

/** Takes non-negative integers. Returns undefined if they do not encode a selection. */
export function selectionFromNumbers([target = 0, ...bounds]: readonly number[]): Selection | undefined {
  if (target > sortTargets.length || bounds.length !== revisionFilters.length) return undefined;
  const sortBy = sortTargets[target - 1];
  const filters = revisionFilters.flatMap((name, at) => (bounds[at] ? [[name, bounds[at]]] : []));
  return { ...(sortBy && { sortBy }), ...Object.fromEntries(filters) };
}
