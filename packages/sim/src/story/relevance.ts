/**
 * Chooses the steps that explain a failure. A condition does not say which calls have broken it, so the choice rests on
 * what coordination bugs have in common: work is interrupted, is done twice, overlaps other work, or takes a new path.
 */
import {
  type Activity,
  firstOfEach,
  grouped,
  maxGapMs,
  maxRepeats,
  type Survey,
  surveyOf,
} from "./activities.ts";
import { type Access, sharingKey, writesTo } from "./rows.ts";
import {
  byOrder,
  type Facts,
  isExit,
  isRejected,
  isSameCall,
  lineOf,
  methodOf,
  type Step,
  shapeOf,
  topicOf,
  valuesOf,
} from "./step.ts";

/** What is known about a failure besides its steps. */
export interface Clues {
  /** The last steps caused the failure. */
  readonly isSudden: boolean;
  readonly boundariesMs: readonly number[];
  /** The queries of the condition that failed. */
  readonly examined: readonly Access[];
}

/** Steps that are told together or not at all. */
type Group = readonly Facts[];

const maxChosen = 30;
const maxUnabridged = 12;
const maxFaults = 10;
/** How many faults, exits and notes are told with their circumstances. */
const maxExplained = 3;
/** How many activities around a moment are searched for a race. */
const maxCandidates = 12;
/** How many writes to the rows of one activity, or of the condition, are told. */
const maxRowWrites = 4;

/** Returns the most relevant steps, in the order of `told`. */
export function relevantSteps(told: readonly Step[], clues: Clues): readonly Step[] {
  if (told.length <= maxUnabridged) return told;
  const chosen = new Set<Facts>();
  for (const group of groupsOf(surveyOf(told), clues)) {
    const added = group.filter((step) => !chosen.has(step));
    if (chosen.size + added.length <= maxChosen) for (const step of added) chosen.add(step);
  }
  return told.filter((step) => chosen.has(step));
}

/** Yields the most relevant group first. */
function* groupsOf(survey: Survey, clues: Clues): Generator<Group> {
  const { steps } = survey;
  const { boundariesMs, isSudden } = clues;
  const faults = steps.filter(({ kind }) => kind === "fault").slice(-maxFaults);
  const recentFaults = faults.slice(-maxExplained);
  const notes = steps.filter(({ kind, subkind }) => kind === "note" && subkind !== "stuck");
  const stuckNotes = steps.filter(({ subkind }) => subkind === "stuck");
  const interrupted = recentFaults.flatMap((fault) => interruptedBy(survey, fault));
  const latest = isSudden
    ? atEnd(survey, faults.length === 0)
    : boundariesMs.toReversed().flatMap((atMs) => raceNear(survey, atMs));
  const suspects = [...latest, ...interrupted];
  const withLease = ({ calls, first }: Activity): Group => [...leaseBefore(survey, first), ...calls];

  yield faults;
  yield notes.slice(-1);
  yield* firstOfEach(stuckNotes, topicOf).map((note) => [note]);
  for (const fault of recentFaults) {
    const later = notes.filter(({ order, process }) => process === fault.process && order > fault.order);
    yield [...leaseBefore(survey, fault), ...later.slice(0, 1)];
  }
  yield* causesOf(survey, clues);
  yield writesAround(survey, isSudden ? latest.slice(0, 2) : interrupted.slice(0, 3));
  yield* suspects.map(withLease);
  for (const exit of steps.filter(isExit).slice(0, maxExplained)) yield leadingTo(survey, exit);
  yield* recentFaults.flatMap((fault) => changedBy(survey, fault, suspects)).map(withLease);
  if (!isSudden) yield repeatedCall(survey, suspects);
  const distinctNotes = firstOfEach(notes.toReversed(), topicOf);
  yield distinctNotes.filter(({ site }) => site !== "").slice(0, maxExplained);
  const sinceOrder = recentFaults[0]?.order ?? 0;
  yield steps.filter(({ kind, order }) => kind === "lease" && order > sinceOrder).slice(0, 1);
}

/** Yields the writes to what the condition has read, and the last rejected call with those that it has met. */
function* causesOf({ steps, writes }: Survey, { examined, isSudden }: Clues): Generator<Group> {
  const reads = isSudden ? examined : [...examined, ...readsThroughService(steps)];
  yield reads.flatMap((access) => writesTo(access, writes, true)).slice(-maxRowWrites);
  const rejected = steps.findLast(isRejected);
  if (rejected !== undefined) {
    const winner = steps.findLast(
      (step) => step.outcome === "ok" && step.order < rejected.order && isSameCall(step, rejected),
    );
    if (winner !== undefined && winner.process !== rejected.process) yield [winner, rejected];
  }
  // A write that has run only a few times, such as that of a migration, says more than the routine ones.
  const tables = new Set([...reads, rejected].map((each) => each?.table));
  const related = writes.filter(({ table }) => tables.has(table));
  const rareLines = grouped(related, lineOf).filter(({ length }) => length <= maxRepeats);
  yield* rareLines.slice(0, 2);
}

/** The condition has read through the service if an answer directly precedes the verdict. */
function readsThroughService(steps: readonly Facts[]): readonly Access[] {
  const answer = steps.at(-2);
  if (answer?.subkind !== "inbound") return [];
  return steps
    .filter(({ process, startMs }) => process === answer.process && startMs >= answer.startMs)
    .flatMap((step) => (step.table ? { table: step.table, text: valuesOf(step) } : []));
}

/** Returns the nearest writes of other work to the rows that the activities have used. */
function writesAround({ writes }: Survey, activities: readonly Activity[]): Group {
  const own = activities.flatMap(({ calls }) => calls);
  const others = writes.filter((step) => !own.includes(step));
  const found = own.flatMap(({ atMs, call = "", table }) => {
    const related = table === undefined ? [] : writesTo({ table, text: call }, others);
    return related.map((write) => ({ write, distanceMs: Math.abs(write.atMs - atMs) }));
  });
  found.sort((one, other) => one.distanceMs - other.distanceMs);
  return [...new Set(found.map(({ write }) => write))].slice(0, maxRowWrites);
}

/** A process loses what it has only in memory, which came from its last work. */
function leadingTo({ activities, steps, work }: Survey, exit: Facts): Group {
  const isBefore = ({ order, process }: Facts): boolean => process === exit.process && order < exit.order;
  const beginsBefore = ({ first }: Activity): boolean => isBefore(first);
  const last = work.findLast(beginsBefore) ?? activities.findLast(beginsBefore);
  const signals = steps.filter((step) => step.subkind === "sigterm" && isBefore(step));
  return [...(last?.calls ?? []), ...signals.slice(-1), exit];
}

/** A service that is stuck ends with the call that it keeps repeating. */
function repeatedCall({ activities, work }: Survey, suspects: readonly Activity[]): Group {
  const suspectCalls = suspects.flatMap(({ calls }) => calls);
  const last = activities.findLast(({ first }) => suspectCalls.some((step) => isSameCall(step, first)));
  return last?.calls.length === 1 && !work.includes(last) ? last.calls : [];
}

function leaseBefore({ steps }: Survey, { order, process }: Facts): Group {
  return steps
    .filter((step) => step.kind === "lease" && step.process === process && step.order < order)
    .slice(-1);
}

function byDistance(activities: readonly Activity[], atMs: number): readonly Activity[] {
  const distance = ({ first, last }: Activity): number => Math.max(0, first.startMs - atMs, atMs - last.atMs);
  return activities.toSorted((one, other) => distance(one) - distance(other));
}

/** Returns another activity that has made one of the same calls, if there is one. */
function twinOf({ duplicates }: Survey, activity: Activity): readonly Activity[] {
  const group = duplicates.find((each) => each.includes(activity)) ?? [];
  const others = group.filter((each) => each !== activity);
  return byDistance(others, activity.first.atMs).slice(0, 1);
}

function overlapping({ work }: Survey, activity: Activity): readonly Activity[] {
  const { first, last } = activity;
  return work.filter(
    (each) => each !== activity && each.first.startMs < last.atMs && each.last.atMs > first.startMs,
  );
}

/** Returns `activity`, and the work that it may have conflicted with. */
function withRivals(survey: Survey, activity: Activity): readonly Activity[] {
  const twin = twinOf(survey, activity);
  const concurrent = overlapping(survey, activity);
  const isTwinConcurrent = twin.some((each) => concurrent.includes(each));
  return [activity, ...twin, ...(isTwinConcurrent ? [] : concurrent.slice(-1))];
}

/** Returns the last activities. If no fault explains the failure, they are the only clue, so it returns more. */
function atEnd(survey: Survey, isOnlyClue: boolean): readonly Activity[] {
  const byEnd = survey.activities.toSorted((one, other) => byOrder(other.last, one.last));
  const [last] = byEnd;
  if (last === undefined) return [];
  // A condition may notice the damage only at the next event.
  const lastWork = byEnd.find((each) => survey.work.includes(each)) ?? last;
  const rivals = [...new Set([last, ...withRivals(survey, lastWork)])];
  const ofOtherProcess = byEnd.filter(({ process }) => process !== last.process).slice(0, 1);
  if (isOnlyClue) return [...rivals, ...ofOtherProcess, ...byEnd.slice(0, 3)];
  return rivals.length > 1 ? rivals : [...rivals, ...ofOtherProcess];
}

/** The bug is most likely a race in the last work that the failure needs. */
function raceNear(survey: Survey, atMs: number): readonly Activity[] {
  const near = byDistance(survey.work, atMs).slice(0, maxCandidates);
  const races = near.filter((each) => overlapping(survey, each).length > 0);
  const doubled = races.filter((each) => twinOf(survey, each).length > 0);
  const [longest] = doubled.sort((one, other) => other.calls.length - one.calls.length);
  const race = longest ?? races[0];
  if (race !== undefined) return [...near.slice(0, 1), race].flatMap((each) => withRivals(survey, each));
  return [...near.slice(0, 2).flatMap((each) => withRivals(survey, each)), ...survey.novel.slice(-2)];
}

/** Returns what the process was doing, how it went on, who repeated that work, and what others did meanwhile. */
function interruptedBy(survey: Survey, fault: Facts): readonly Activity[] {
  const { order, process, startMs } = fault;
  const own = survey.activities.filter((each) => process === "" || each.process === process);
  const isTelling = ({ first }: Activity): boolean =>
    !survey.background.has(first) || Math.abs(first.startMs - startMs) <= maxGapMs;
  const candidates = own.some(isTelling) ? own.filter(isTelling) : own;
  const before = candidates.findLast(({ first }) => first.order < order);
  const after = candidates.find(({ last }) => last.order > order);
  // A late request takes effect after later ones.
  const isLate = (step: Facts): boolean => step.startMs <= startMs && step.order > order;
  const late = own.findLast(({ calls }) => calls.some(isLate));
  const hit = [late, before, after].filter((each) => each !== undefined);

  const twins = hit.flatMap((each) => twinOf(survey, each));
  const failed = after?.calls.find(({ outcome }) => outcome !== "ok");
  const isRetry = (step: Facts): boolean =>
    failed !== undefined && isSameCall(step, failed) && step.outcome === "ok" && step.order > order;
  const repeats = twins.length > 0 ? twins : own.filter(({ calls }) => calls.some(isRetry)).slice(0, 1);

  const untilOrder = (late ?? after)?.last.order ?? Infinity;
  const meanwhile = survey.work.filter(({ last }) => last.order > order && last.order < untilOrder);
  const rivals = interfering(hit, meanwhile);
  const isExplained = rivals.length > 0 || twins.some((each) => meanwhile.includes(each));
  return [...hit, ...repeats, ...(isExplained ? rivals : meanwhile.slice(0, 1))];
}

/** For each activity of `hit`, returns the last of `others` that may have changed what it relies on. */
function interfering(hit: readonly Activity[], others: readonly Activity[]): readonly Activity[] {
  // Work that only makes the same calls, such as another read, has changed nothing.
  const methods = new Set(hit.flatMap(({ calls }) => calls.map(methodOf)));
  const differing = others.filter(({ calls }) => calls.some((step) => !methods.has(methodOf(step))));
  const callsOf = ({ calls }: Activity): string => calls.map(({ call }) => call).join(" ");
  return hit.flatMap((each) => sharingKey(callsOf(each), differing, callsOf).slice(-1));
}

/** Returns the first duplicate, the first handover and the first new paths after a fault. */
function changedBy(survey: Survey, fault: Facts, known: readonly Activity[]): readonly Activity[] {
  const isLater = ({ last }: Activity): boolean => last.order > fault.order;
  const pairs = [survey.duplicates, survey.handovers].flatMap(
    (groups) => groups.find((group) => group.some(isLater))?.slice(-2) ?? [],
  );
  const shown = new Set([...known, ...pairs].flatMap(({ calls }) => calls.map(shapeOf)));
  const isNew = ({ calls }: Activity): boolean => calls.some((step) => !shown.has(shapeOf(step)));
  return [...pairs, ...survey.novel.filter(isLater).filter(isNew).slice(0, 2)];
}
