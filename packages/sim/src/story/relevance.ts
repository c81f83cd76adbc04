/**
 * Chooses the steps that explain a failure. A condition does not say which calls have broken it, so the choice rests on
 * what coordination bugs have in common: work is interrupted, is done twice, overlaps other work, or takes a new path.
 */
import type { RecordedStep } from "@quorate/sim-cluster";
import { type Access, dates, sharingKey, writesTo } from "./rows.ts";

/**
 * Refines the kind of the steps that a check looks for, so that no check depends on the wording of a story.
 *
 * - `inbound` is a request from the test that the process answers.
 * - `write` is an SQL statement that has changed a row.
 * - `sigterm` asks the process to stop.
 * - `exit` ends the process with code 0, or by a signal that it does not handle.
 * - `failure` ends the process with an uncaught error, or with another code.
 * - `stuck` tells what a silent connection still blocks when the run fails.
 */
export type Subkind = "inbound" | "write" | "sigterm" | "exit" | "failure" | "stuck";

export type Step = { -readonly [Key in keyof RecordedStep]: RecordedStep[Key] } & {
  /** When the step took effect, as far as that is known. */
  atMs: number;
  /** Orders the steps by the time of their effect. */
  order: number;
  /** The text of a call without its result. */
  call?: string;
  subkind?: Subkind;
  /** The table of an SQL statement. */
  table?: string;
  /** See `ResponseSummary.ids`. */
  ids?: string;
};

/** Calls of one process that follow each other closely, such as those of one request or of one round of a loop. */
interface Activity {
  readonly process: string;
  readonly calls: readonly Step[];
  readonly first: Step;
  readonly last: Step;
  /** The calls and their results, without dates. */
  readonly text: string;
  /** The same for all activities that take one path through the code. */
  readonly path: string;
}

const maxChosen = 30;
const maxUnabridged = 12;
/** How many activities around a moment are searched for a race. */
const maxCandidates = 12;
const maxConcurrent = 50;
const maxGapMs = 100;
const maxActivityCalls = 10;
/** What happens more often than this with the same values is routine, such as an idle poll. */
const maxRepeats = 5;
/** How many writes to the rows of one activity, or of the condition, are told. */
const maxRowWrites = 4;

/** Numbers and ids, but not a result that looks like an HTTP status or like "nothing". */
const values = /(?<![\w-])(?!(?<=(?:returns|with) )(?:0|[2-5][0-2]\d)\b)(?:[\w-]*\d[\w-]*|[\w-]{20,})/g;

/** Returns the text without its values, the name of the process, and the elements of lists. */
function shapeOf({ process, text }: Pick<Step, "process" | "text">): string {
  return text
    .replace(/[\w-]+/g, (word) => (word === process ? "#" : word))
    .replace(values, "#")
    .replace(/\[[^\]]+?(\]|…(?= |$))/g, "[#]");
}

function undated({ text }: Step): string {
  return text.replace(dates, "");
}

function lineOf({ call = "", process, site }: Step): string {
  return `${site} ${shapeOf({ process, text: call })}`;
}

function methodOf({ call = "" }: Step): string {
  return call.replace(/[( ].*/s, "");
}

function callsOf({ calls }: Activity): string {
  return calls.map(({ call }) => call).join(" ");
}

export function byOrder(one: Step, other: Step): number {
  return one.order - other.order;
}

function isCall({ kind, outcome }: Step): boolean {
  return kind === "remote" || (kind === "call" && outcome !== "open");
}

function grouped<T>(
  items: readonly T[],
  keyOf: (item: T) => string,
): ReadonlyMap<string, readonly [T, ...T[]]> {
  const groups = new Map<string, [T, ...T[]]>();
  for (const item of items) {
    const key = keyOf(item);
    if (groups.has(key)) groups.get(key)?.push(item);
    else groups.set(key, [item]);
  }
  return groups;
}

function firstOfEach<T>(items: readonly T[], keyOf: (item: T) => string): readonly T[] {
  return [...grouped(items, keyOf).values()].map(([first]) => first);
}

/** A process can do several things at once, so each call continues the activity that ended closest to it. */
function activitiesOf(steps: readonly Step[]): readonly Activity[] {
  const drafts: { readonly process: string; readonly lines: Map<string, Step>; endMs: number }[] = [];
  for (const step of steps) {
    const { atMs, process, startMs } = step;
    const line = lineOf(step);
    // The response to a request follows the calls that the request has caused.
    const gapMs = (endMs: number): number => Math.min(Math.abs(startMs - endMs), Math.abs(atMs - endMs));
    const [draft = { process, lines: new Map<string, Step>(), endMs: 0 }] = drafts
      .slice(-maxConcurrent)
      .filter((each) => each.process === process && gapMs(each.endMs) <= maxGapMs)
      .filter(({ lines }) => !lines.has(line) && lines.size < maxActivityCalls)
      .sort((one, other) => gapMs(one.endMs) - gapMs(other.endMs));
    if (draft.lines.size === 0) drafts.push(draft);
    draft.lines.set(line, step);
    draft.endMs = Math.max(atMs, step.endMs);
  }
  return drafts.map(({ lines }) => {
    const calls = [...lines.values()];
    const [first, last] = [calls[0], calls.at(-1)] as [Step, Step];
    return {
      process: first.process,
      calls,
      first,
      last,
      text: calls.map(undated).join(),
      path: calls.map(shapeOf).join(),
    };
  });
}

/** Returns the calls of lines that mostly run alone and always say the same, such as a heartbeat. */
function backgroundOf(calls: readonly Step[]): ReadonlySet<Step> {
  const alone = new Set(activitiesOf(calls).flatMap(({ first, last }) => (first === last ? [first] : [])));
  const lines = [
    ...grouped(
      calls.filter(({ outcome }) => outcome === "ok"),
      lineOf,
    ).values(),
  ].filter(
    (line) =>
      grouped(line, undated).size === 1 &&
      line.filter((step) => alone.has(step)).length > Math.max(maxRepeats, line.length / 2),
  );
  return new Set(lines.flat());
}

function nearest(activities: readonly Activity[], atMs: number): readonly Activity[] {
  const distance = ({ first, last }: Activity): number => Math.max(0, first.startMs - atMs, atMs - last.atMs);
  return activities.toSorted((one, other) => distance(one) - distance(other));
}

/** What is known about a failure besides its steps. */
export interface Clues {
  /** The last steps caused the failure. */
  readonly isSudden: boolean;
  readonly boundariesMs: readonly number[];
  /** The queries of the condition that failed. */
  readonly examined: readonly Access[];
}

/** Returns the most relevant steps, in the order of `told`. */
export function relevantSteps(told: readonly Step[], clues: Clues): readonly Step[] {
  if (told.length <= maxUnabridged) return told;
  const chosen = new Set<Step>();
  for (const group of new Relevance(told).groups(clues)) {
    const added = group.filter((step) => !chosen.has(step));
    if (chosen.size + added.length <= maxChosen) for (const step of added) chosen.add(step);
  }
  return told.filter((step) => chosen.has(step));
}

class Relevance {
  readonly #told: readonly Step[];
  readonly #writes: readonly Step[];
  readonly #background: ReadonlySet<Step>;
  readonly #all: readonly Activity[];
  /** The activities that are not routine. */
  readonly #work: readonly Activity[];
  /** The activities in which a line runs, or gets a kind of result, for the first time. */
  readonly #novel: readonly Activity[];
  /** The activities that share a call with its values. The more varied the values of its line, the earlier. */
  readonly #duplicates: readonly (readonly Activity[])[];
  /** For each path that one process at a time keeps taking, the activities around a change of that process. */
  readonly #handovers: readonly (readonly Activity[])[];

  constructor(told: readonly Step[]) {
    this.#told = told;
    this.#writes = told.filter(({ subkind }) => subkind === "write");
    const steps = told.filter(isCall);
    const background = backgroundOf(steps);
    this.#background = background;
    const foreground = activitiesOf(steps.filter((step) => !background.has(step)));
    this.#all = [...foreground, ...activitiesOf([...background].sort(byOrder))].sort((one, other) =>
      byOrder(one.first, other.first),
    );
    const byText = grouped(this.#all, ({ text }) => text);
    const limit = Math.max(maxRepeats, new Set(this.#all.map(({ process }) => process)).size);
    const work = this.#all.filter(({ text }) => Number(byText.get(text)?.length) <= limit);
    this.#work = work.length > 0 ? work : firstOfEach(this.#all, ({ text }) => text);
    const firsts = new Set(firstOfEach(steps, shapeOf));
    this.#novel = foreground.filter(({ calls }) => calls.some((step) => firsts.has(step)));
    this.#handovers = [...grouped(this.#all, ({ path }) => path).values()].flatMap((same) => {
      const changes = same.flatMap((each, at) =>
        at > 0 && each.process !== same[at - 1]?.process ? [same.slice(at - 1, at + 1)] : [],
      );
      return changes.length * maxRepeats < same.length ? changes : [];
    });
    const calls = this.#all.flatMap((activity) => activity.calls.map((step) => ({ activity, step })));
    this.#duplicates = [...grouped(calls, ({ step }) => lineOf(step)).values()]
      .map((line) => ({
        line,
        same: [...grouped(line, ({ step }) => String(step.call).replace(dates, "")).values()],
      }))
      .sort((one, other) => other.same.length / other.line.length - one.same.length / one.line.length)
      .flatMap(({ same }) => same.filter(({ length }) => length > 1 && length <= limit))
      .map((same) => same.map(({ activity }) => activity));
  }

  /** Yields groups of steps, the most relevant first. A group is told completely or not at all. */
  *groups({ boundariesMs, examined, isSudden }: Clues): Generator<readonly Step[]> {
    const told = this.#told;
    const faults = told.filter(({ kind }) => kind === "fault").slice(-10);
    const notes = told.filter(({ kind, subkind }) => kind === "note" && subkind !== "stuck");
    const recent = faults.slice(-3);
    yield faults;
    yield notes.slice(-1);
    const stuckNotes = told.filter(({ subkind }) => subkind === "stuck");
    yield* firstOfEach(stuckNotes, shapeOf).map((step) => [step]);
    for (const fault of recent) {
      const end = notes.filter(({ order, process }) => process === fault.process && order > fault.order);
      yield [...this.#leaseBefore(fault), ...end.slice(0, 1)];
    }
    const interrupted = recent.flatMap((fault) => this.#interruptedBy(fault));
    const latest = isSudden ? this.#atEnd(faults.length === 0) : this.#atBoundaries(boundariesMs);
    const activities = [...latest, ...interrupted];
    yield* this.#causes(examined, isSudden);
    yield this.#writesAround(isSudden ? latest.slice(0, 2) : interrupted.slice(0, 3));
    const stepsOf = ({ calls, first }: Activity): readonly Step[] => [...this.#leaseBefore(first), ...calls];
    yield* activities.map(stepsOf);
    yield* this.#beforeExits();
    yield* recent.flatMap((fault) => this.#changedBy(fault, activities)).map(stepsOf);
    // A service that is stuck ends with the call that it keeps repeating.
    const stuck = this.#all.findLast(({ first }) =>
      activities.some(({ calls }) => calls.some(({ call }) => call === first.call)),
    );
    if (!isSudden && stuck?.calls.length === 1 && !this.#work.includes(stuck)) yield stuck.calls;
    yield firstOfEach(notes.toReversed(), shapeOf)
      .filter(({ site }) => site !== "")
      .slice(0, 3);
    yield told.filter(({ kind, order }) => kind === "lease" && order > (recent[0]?.order ?? 0)).slice(0, 1);
  }

  /** Yields the writes to what the condition has read, and the last rejected call with those that it has met. */
  *#causes(examined: readonly Access[], isSudden: boolean): Generator<readonly Step[]> {
    const told = this.#told;
    // The condition has read through the service if an answer directly precedes the verdict.
    const answer = !isSudden && told.at(-2)?.subkind === "inbound" ? told.at(-2) : undefined;
    const asked = told.filter((step) => step.process === answer?.process && step.startMs >= answer.startMs);
    const reads = examined.concat(asked.flatMap(({ table, text }) => (table ? { table, text } : [])));
    yield reads.flatMap((access) => writesTo(access, this.#writes, true)).slice(-maxRowWrites);
    const failed = told.findLast((step) => step.outcome === "failed" && / throws (?!ECONN)/.test(step.text));
    const same = told.filter(({ call, order }) => failed && call === failed.call && order < failed.order);
    const winner = same.findLast(({ outcome }) => outcome === "ok");
    if (failed && winner && winner.process !== failed.process) yield [winner, failed];
    // A write that has run only a few times, such as that of a migration, says more than the routine ones.
    const writes = this.#writes.filter(({ table }) =>
      [...reads, failed].some((each) => each?.table === table),
    );
    yield* [...grouped(writes, lineOf).values()].filter((all) => all.length <= maxRepeats).slice(0, 2);
  }

  /** Returns the nearest writes of other work to the rows that the activities have used. */
  #writesAround(activities: readonly Activity[]): readonly Step[] {
    const own = activities.flatMap(({ calls }) => calls);
    const others = this.#writes.filter((step) => !own.includes(step));
    const found = own.flatMap(({ atMs, call = "", table }) =>
      (table === undefined ? [] : writesTo({ table, text: call }, others)).map((write) => ({
        write,
        distanceMs: Math.abs(write.atMs - atMs),
      })),
    );
    found.sort((one, other) => one.distanceMs - other.distanceMs);
    return [...new Set(found.map(({ write }) => write))].slice(0, maxRowWrites);
  }

  #leaseBefore({ order, process }: Step): readonly Step[] {
    return this.#told
      .filter((step) => step.kind === "lease" && step.process === process && step.order < order)
      .slice(-1);
  }

  /** Returns another activity that has made one of the same calls, if there is one. */
  #twinOf(activity: Activity): readonly Activity[] {
    const others = this.#duplicates
      .find((group) => group.includes(activity))
      ?.filter((each) => each !== activity);
    return nearest(others ?? [], activity.first.atMs).slice(0, 1);
  }

  #overlapping(activity: Activity): readonly Activity[] {
    const { first, last } = activity;
    return this.#work.filter(
      (each) => each !== activity && each.first.startMs < last.atMs && each.last.atMs > first.startMs,
    );
  }

  /** Returns `activity`, and the work that it may have conflicted with. */
  #withRivals(activity: Activity): readonly Activity[] {
    const twin = this.#twinOf(activity);
    const overlapping = this.#overlapping(activity);
    return [
      activity,
      ...twin,
      ...(twin.some((each) => overlapping.includes(each)) ? [] : overlapping.slice(-1)),
    ];
  }

  #atEnd(isOnlyClue: boolean): readonly Activity[] {
    const byEnd = this.#all.toSorted((one, other) => byOrder(other.last, one.last));
    const [last] = byEnd;
    if (last === undefined) return [];
    // A condition may notice the damage only at the next event.
    const lastWork = byEnd.find((each) => this.#work.includes(each)) ?? last;
    const rivals = [...new Set([last, ...this.#withRivals(lastWork)])];
    if (rivals.length > 1 && !isOnlyClue) return rivals;
    const other = byEnd.filter(({ process }) => process !== last.process).slice(0, 1);
    return [...rivals, ...other, ...(isOnlyClue ? byEnd.slice(0, 3) : [])];
  }

  /** The bug is most likely a race in the last work that the failure needs. */
  #atBoundaries(boundariesMs: readonly number[]): readonly Activity[] {
    return boundariesMs.toReversed().flatMap((atMs) => {
      const near = nearest(this.#work, atMs).slice(0, maxCandidates);
      const races = near.filter((each) => this.#overlapping(each).length > 0);
      const doubled = races.filter((each) => this.#twinOf(each).length > 0);
      const [race = races[0]] = doubled.sort((one, other) => other.calls.length - one.calls.length);
      if (race !== undefined) return [...near.slice(0, 1), race].flatMap((each) => this.#withRivals(each));
      return [...near.slice(0, 2).flatMap((each) => this.#withRivals(each)), ...this.#novel.slice(-2)];
    });
  }

  /** Returns what the process was doing, how it went on, who repeated that work, and what others did meanwhile. */
  #interruptedBy({ order, process, startMs }: Step): readonly Activity[] {
    const own = this.#all.filter((each) => process === "" || each.process === process);
    const telling = own.filter(
      ({ first }) => !this.#background.has(first) || Math.abs(first.startMs - startMs) <= maxGapMs,
    );
    const candidates = telling.length > 0 ? telling : own;
    const before = candidates.findLast(({ first }) => first.order < order);
    const after = candidates.find(({ last }) => last.order > order);
    // A late request takes effect after later ones.
    const late = own.findLast(({ calls }) =>
      calls.some((step) => step.startMs <= startMs && step.order > order),
    );
    const hit = [late, before, after].filter((each) => each !== undefined);
    const twins = hit.flatMap((each) => this.#twinOf(each));
    const failed = after?.calls.find(({ outcome }) => outcome !== "ok");
    const isRetry = (step: Step): boolean =>
      step.call === failed?.call && step.outcome === "ok" && step.order > order;
    const retry = twins.length > 0 ? [] : own.filter(({ calls }) => calls.some(isRetry)).slice(0, 1);
    const untilOrder = (late ?? after)?.last.order ?? Infinity;
    const meanwhile = this.#work.filter(({ last }) => last.order > order && last.order < untilOrder);
    // Work that only makes the same calls, such as another read, has not changed what the process relies on.
    const methods = new Set(hit.flatMap(({ calls }) => calls.map(methodOf)));
    const differing = meanwhile.filter(({ calls }) => calls.some((step) => !methods.has(methodOf(step))));
    const rivals = hit.flatMap((each) => sharingKey(callsOf(each), differing, callsOf).slice(-1));
    const isExplained = rivals.length > 0 || twins.some((each) => meanwhile.includes(each));
    return [...hit, ...twins, ...retry, ...rivals, ...(isExplained ? [] : meanwhile.slice(0, 1))];
  }

  /** Returns the first duplicate, the first handover and the first new paths after a fault. */
  #changedBy({ order }: Step, known: readonly Activity[]): readonly Activity[] {
    const isLater = ({ last }: Activity): boolean => last.order > order;
    const pairs = [this.#duplicates, this.#handovers].flatMap(
      (groups) => groups.find((group) => group.some(isLater))?.slice(-2) ?? [],
    );
    const shown = new Set([...known, ...pairs].flatMap(({ calls }) => calls.map(shapeOf)));
    const novel = this.#novel.filter(
      (each) => isLater(each) && each.calls.some((step) => !shown.has(shapeOf(step))),
    );
    return [...pairs, ...novel.slice(0, 2)];
  }

  /** A process loses what it has only in memory, which came from its last work. */
  *#beforeExits(): Generator<readonly Step[]> {
    const exits = this.#told.filter(({ subkind }) => subkind === "exit" || subkind === "failure");
    for (const exit of exits.slice(0, 3)) {
      const isBefore = ({ first, process }: Activity): boolean =>
        process === exit.process && first.order < exit.order;
      const last = this.#work.findLast(isBefore) ?? this.#all.findLast(isBefore);
      const signal = this.#told.filter(
        ({ order, process, subkind }) =>
          process === exit.process && order < exit.order && subkind === "sigterm",
      );
      yield [...(last?.calls ?? []), ...signal.slice(-1), exit];
    }
  }
}
