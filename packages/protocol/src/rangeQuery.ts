/**
 * A read of a key range, inside or outside a transaction. The store applies the filters first, then the sort order, and
 * then the limit.
 */
import { boolean, type Fields, nonNegative, oneOf, optional, positive } from "@quorate/base/pure";
import { type KeyRange, keyRange } from "./types.ts";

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

/** A table that uses these fields must also check `limitProblem`. */
export const rangeQueryFields: Fields<RangeQuery> = {
  range: keyRange,
  limit: nonNegative,
  reverse: boolean,
  keysOnly: boolean,
  revision: optional(positive),
  count: optional(boolean),
  sortBy: optional(oneOf(sortTargets)),
  minModRevision: optional(positive),
  maxModRevision: optional(positive),
  minCreateRevision: optional(positive),
  maxCreateRevision: optional(positive),
};

/** Only a query that counts may have a limit of 0. */
export function limitProblem({ limit, count }: RangeQuery, max: number): string | undefined {
  const min = count ? 0 : 1;
  return limit >= min && limit <= max ? undefined : `a list's limit must be an integer from ${min} to ${max}`;
}

export function hasSelection(selection: Selection): boolean {
  return selection.sortBy !== undefined || revisionFilters.some((name) => selection[name] !== undefined);
}
