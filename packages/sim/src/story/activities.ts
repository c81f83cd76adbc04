/** Groups the calls of a run into activities, and finds those that stand out. */
import { byOrder, contentOf, type Facts, isCall, lineOf, shapeOf, withoutDates } from "./step.ts";

/** Calls of one process that follow each other closely, such as those of one request or of one round of a loop. */
export interface Activity {
  readonly process: string;
  readonly calls: readonly Facts[];
  readonly first: Facts;
  readonly last: Facts;
}

/** What the processes have done in a run. */
export interface Survey {
  readonly steps: readonly Facts[];
  readonly writes: readonly Facts[];
  /** The calls of lines that mostly run alone and always say the same, such as a heartbeat. */
  readonly background: ReadonlySet<Facts>;
  readonly activities: readonly Activity[];
  /** The activities that are not routine. */
  readonly work: readonly Activity[];
  /** The activities in which a line runs, or gets a kind of result, for the first time. */
  readonly novel: readonly Activity[];
  /** The activities that share a call with its values. The more varied the values of its line, the earlier. */
  readonly duplicates: readonly (readonly Activity[])[];
  /** For each path that one process at a time keeps taking, the activities around a change of that process. */
  readonly handovers: readonly (readonly Activity[])[];
}

/** The longest time between two calls of one activity. */
export const maxGapMs = 100;
/** What happens more often than this with the same values is routine, such as an idle poll. */
export const maxRepeats = 5;
const maxConcurrent = 50;
const maxActivityCalls = 10;

export function grouped<T>(
  items: readonly T[],
  keyOf: (item: T) => string,
): readonly (readonly [T, ...T[]])[] {
  const groups = new Map<string, [T, ...T[]]>();
  for (const item of items) {
    const key = keyOf(item);
    if (groups.has(key)) groups.get(key)?.push(item);
    else groups.set(key, [item]);
  }
  return [...groups.values()];
}

export function firstOfEach<T>(items: readonly T[], keyOf: (item: T) => string): readonly T[] {
  return grouped(items, keyOf).map(([first]) => first);
}

export function surveyOf(steps: readonly Facts[]): Survey {
  const calls = steps.filter(isCall);
  const background = backgroundOf(calls);
  const foreground = activitiesOf(calls.filter((step) => !background.has(step)));
  const activities = [...foreground, ...activitiesOf([...background].sort(byOrder))];
  activities.sort((one, other) => byOrder(one.first, other.first));
  // What each process does once is not routine.
  const repeatLimit = Math.max(maxRepeats, new Set(activities.map(({ process }) => process)).size);
  const firstCalls = new Set(firstOfEach(calls, shapeOf));
  return {
    steps,
    writes: steps.filter(({ isWrite }) => isWrite),
    background,
    activities,
    work: workOf(activities, repeatLimit),
    novel: foreground.filter((each) => each.calls.some((step) => firstCalls.has(step))),
    duplicates: duplicatesOf(activities, repeatLimit),
    handovers: handoversOf(activities),
  };
}

/** An activity that may get more calls. It has at most one call of each line. */
interface Draft {
  readonly first: Facts;
  readonly lines: Map<string, Facts>;
  last: Facts;
}

/** The response to a request follows the calls that the request has caused, so the end of `step` counts too. */
function gapMs({ last }: Draft, step: Facts): number {
  const endMs = Math.max(last.atMs, last.endMs);
  return Math.min(Math.abs(step.startMs - endMs), Math.abs(step.atMs - endMs));
}

/** A process can do several things at once, so each call continues the activity that ended closest to it. */
function activitiesOf(calls: readonly Facts[]): readonly Activity[] {
  const drafts: Draft[] = [];
  for (const step of calls) {
    const line = lineOf(step);
    const [closest] = drafts
      .slice(-maxConcurrent)
      .filter((draft) => draft.first.process === step.process && gapMs(draft, step) <= maxGapMs)
      .filter(({ lines }) => !lines.has(line) && lines.size < maxActivityCalls)
      .sort((one, other) => gapMs(one, step) - gapMs(other, step));
    if (closest === undefined) drafts.push({ first: step, lines: new Map([[line, step]]), last: step });
    else {
      closest.lines.set(line, step);
      closest.last = step;
    }
  }
  return drafts.map(({ first, last, lines }) => ({
    process: first.process,
    calls: [...lines.values()],
    first,
    last,
  }));
}

function backgroundOf(calls: readonly Facts[]): ReadonlySet<Facts> {
  const alone = new Set(activitiesOf(calls).flatMap(({ first, last }) => (first === last ? [first] : [])));
  const isConstant = (line: readonly Facts[]): boolean => grouped(line, contentOf).length === 1;
  const isMostlyAlone = (line: readonly Facts[]): boolean =>
    line.filter((step) => alone.has(step)).length > Math.max(maxRepeats, line.length / 2);
  const succeeded = calls.filter(({ outcome }) => outcome === "ok");
  return new Set(grouped(succeeded, lineOf).filter(isConstant).filter(isMostlyAlone).flat());
}

/** If everything is routine, the first of each routine counts as work. */
function workOf(activities: readonly Activity[], repeatLimit: number): readonly Activity[] {
  const groups = grouped(activities, ({ calls }) => calls.map(contentOf).join());
  const rare = new Set(groups.filter(({ length }) => length <= repeatLimit).flat());
  return rare.size > 0 ? activities.filter((each) => rare.has(each)) : groups.map(([first]) => first);
}

function duplicatesOf(activities: readonly Activity[], repeatLimit: number): Survey["duplicates"] {
  const calls = activities.flatMap((activity) => activity.calls.map((step) => ({ activity, step })));
  const lines = grouped(calls, ({ step }) => lineOf(step)).map((line) => {
    const equals = grouped(line, ({ step }) => withoutDates(step.call ?? ""));
    return { equals, variety: equals.length / line.length };
  });
  return lines
    .sort((one, other) => other.variety - one.variety)
    .flatMap(({ equals }) => equals.filter(({ length }) => length > 1 && length <= repeatLimit))
    .map((equal) => equal.map(({ activity }) => activity));
}

function handoversOf(activities: readonly Activity[]): Survey["handovers"] {
  const paths = grouped(activities, ({ calls }) => calls.map(shapeOf).join());
  return paths.flatMap((path) => {
    const changes = path.flatMap((each, at) =>
      at > 0 && each.process !== path[at - 1]?.process ? [path.slice(at - 1, at + 1)] : [],
    );
    const isRare = changes.length * maxRepeats < path.length;
    return isRare ? changes : [];
  });
}
