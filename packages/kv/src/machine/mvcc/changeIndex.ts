/**
 * Searches the history by key. Consecutive changes are grouped into runs at several levels. A run at the lowest level
 * has 64 changes, and a run at each higher level spans eight runs of the level below. Each run starts at a multiple of
 * its length. The summary of a run is a sorted list of the keys that the run changes. For any revision, the later
 * changes consist of O(log n) whole runs, plus fewer than 128 single changes. Searching a run that has a summary takes
 * one binary search.
 *
 * Readers build the summaries, so writes do no extra work. The first read of a run only scans it. The second read
 * builds summaries for the lowest-level runs inside that run. Each later read merges existing summaries to build the
 * summaries of the next level. No result depends on which summaries exist.
 */
import type { Steps } from "@quorate/base/pure";
import { type ByteString, isInRange, type KeyRange } from "@quorate/protocol";
import { lowerBound } from "../orderedMap.ts";
import { type Change, changeAt, firstAfter, type History, shortestRun } from "./history.ts";
import type { PairRecord } from "./pairRecord.ts";

interface Summary {
  /** The keys that the summarized changes affect, in sorted order. */
  readonly keys: readonly ByteString[];
  /** `sums[n]` is the number of creations minus the number of deletions, counting only the first `n` keys. */
  readonly sums: Int32Array;
}

interface SummarySlot {
  summary?: Summary;
  /** Any reader may advance the generator that builds the summary, so a cancelled read does not stop the others. */
  building?: Steps<Summary>;
}

/**
 * The summaries by the last change and the length of their run, so that compaction frees them. Copies of the state can
 * share a summary, because copies that share a change also share all earlier changes.
 */
const slots = new WeakMap<Change, Map<number, SummarySlot>>();

const fanOut = 8;
const mergedPerStep = 1_024;

/** Yields the changes that a search must examine, in short runs and oldest first. Undefined ends a step of work. */
type Search = Generator<readonly Change[] | undefined, void>;
/** Returns true if the summary is not enough, and the search must look inside the run. */
type Enters = (summary: Summary) => boolean;

/** Finds the first change of `key` after `revision`. Returns the pair that this change replaced, if any. */
export function* replacedAfter(
  history: History,
  key: ByteString,
  revision: number,
): Steps<PairRecord | undefined> {
  for (const changes of searchAfter(history, revision, ({ keys }) => keys[lowerBound(keys, key)] === key)) {
    if (changes === undefined) yield;
    const change = changes?.find((each) => each.key === key);
    if (change !== undefined) return change.before;
  }
  return undefined;
}

/** Returns the number of keys in the range now, minus the number of keys in the range at `revision`. */
export function* growthAfter(history: History, range: KeyRange, revision: number): Steps<number> {
  let growth = 0;
  const enters: Enters = ({ keys, sums }) => {
    const from = lowerBound(keys, range.from);
    const to = range.to === "" ? keys.length : lowerBound(keys, range.to);
    if (from < to) growth += (sums[to] as number) - (sums[from] as number);
    return false;
  };
  for (const changes of searchAfter(history, revision, enters)) {
    if (changes === undefined) yield;
    for (const change of changes ?? []) if (isInRange(change.key, range)) growth += growthOf(change);
  }
  return growth;
}

/** Yields the runs after `revision` that may change a key in `scope.range`, which may shrink during the search. */
export function searchRange(history: History, scope: { readonly range: KeyRange }, revision: number): Search {
  return searchAfter(history, revision, ({ keys }) => {
    const first = keys[lowerBound(keys, scope.range.from)];
    return first !== undefined && isInRange(first, scope.range);
  });
}

/** Searches the changes after `revision`. It ends a step only if a run has no summary yet. */
function* searchAfter(history: History, revision: number, enters: Enters): Search {
  for (let first = firstAfter(history, revision); first < history.end; ) {
    const left = history.end - first;
    let length = Math.min(left, shortestRun - (first % shortestRun));
    while (length >= shortestRun && first % (length * fanOut) === 0 && length * fanOut <= left) {
      length *= fanOut;
    }
    yield* searchRun(history, first, length, enters);
    first += length;
  }
}

function* searchRun(history: History, first: number, length: number, enters: Enters): Search {
  const summary = length < shortestRun ? undefined : yield* summaryOf(history, first, length);
  if (summary !== undefined && !enters(summary)) return;
  if (length <= shortestRun) yield changesOf(history, first, length);
  else for (const part of partsOf(first, length)) yield* searchRun(history, part, length / fanOut, enters);
}

function changesOf(history: History, first: number, length: number): Change[] {
  const changes: Change[] = [];
  for (let at = first; at < first + length; at += 1) changes.push(changeAt(history, at));
  return changes;
}

function partsOf(first: number, length: number): number[] {
  return Array.from({ length: fanOut }, (_, at) => first + (at * length) / fanOut);
}

function slotOf(history: History, first: number, length: number): { slot: SummarySlot; isNew: boolean } {
  const last = changeAt(history, first + length - 1);
  const byLength = slots.get(last) ?? new Map<number, SummarySlot>();
  const slot = byLength.get(length) ?? {};
  const isNew = !byLength.has(length);
  if (isNew) slots.set(last, byLength.set(length, slot));
  return { slot, isNew };
}

function* summaryOf(
  history: History,
  first: number,
  length: number,
): Generator<undefined, Summary | undefined> {
  const { slot, isNew } = slotOf(history, first, length);
  if (slot.summary !== undefined) return slot.summary;
  if (isNew || length === shortestRun) {
    if (!isNew) slot.summary = summarize(history, first);
    yield;
    return slot.summary;
  }
  const parts = partsOf(first, length).map((part) => slotOf(history, part, length / fanOut).slot.summary);
  if (!parts.every((part) => part !== undefined)) return undefined;
  slot.building ??= mergeAll(parts);
  while (slot.summary === undefined) {
    const step = slot.building.next();
    if (step.done) slot.summary = step.value;
    yield;
  }
  return slot.summary;
}

function summarize(history: History, first: number): Summary {
  const growths = new Map<ByteString, number>();
  for (const change of changesOf(history, first, shortestRun)) {
    growths.set(change.key, (growths.get(change.key) ?? 0) + growthOf(change));
  }
  const keys = [...growths.keys()].sort();
  const sums = new Int32Array(keys.length + 1);
  for (const [at, key] of keys.entries()) sums[at + 1] = (sums[at] as number) + (growths.get(key) as number);
  return { keys, sums };
}

function* mergeAll(parts: Summary[]): Steps<Summary> {
  while (parts.length > 1) parts.push(yield* merge(parts.shift() as Summary, parts.shift() as Summary));
  return parts[0] as Summary;
}

function* merge(a: Summary, b: Summary): Steps<Summary> {
  const keys: ByteString[] = [];
  const sums = new Int32Array(a.keys.length + b.keys.length + 1);
  for (let inA = 0, inB = 0; inA < a.keys.length || inB < b.keys.length; ) {
    const ofA = a.keys[inA];
    const ofB = b.keys[inB];
    const key = ofA === undefined || (ofB !== undefined && ofB < ofA) ? ofB : ofA;
    inA += Number(key === ofA);
    inB += Number(key === ofB);
    keys.push(key as ByteString);
    sums[keys.length] = (a.sums[inA] as number) + (b.sums[inB] as number);
    if (keys.length % mergedPerStep === 0) yield;
  }
  return { keys, sums: sums.slice(0, keys.length + 1) };
}

function growthOf({ before, after }: Change): number {
  return Number(after !== undefined) - Number(before !== undefined);
}
