/** Indexes a recording for lookups by node and time. The index is built once, when the page opens. */
import {
  type IntervalKind,
  intervalKinds,
  type MessageColumn,
  messageKinds,
  type OperationColumn,
  type RecordedLine,
  type RecordedStep,
  type RunRecording,
  roles,
  type StateColumn,
  type Table,
} from "./recording.ts";

export const groups = ["append", "vote", "preVote", "read", "heartbeat"] as const;
export type MessageGroup = (typeof groups)[number];

/** An event that the cursor can step to. `row` is an index into the table that stores events of this `kind`. */
export interface RunEvent {
  readonly atMs: number;
  readonly kind:
    | "state"
    | "sent"
    | "arrived"
    | "called"
    | "returned"
    | "began"
    | "ended"
    | "step"
    | "mark"
    | "violation";
  readonly row: number;
}

export interface Span {
  readonly row: number;
  readonly startMs: number;
  readonly endMs: number;
}

/** A period in which the same network paths are cut. Overlapping faults divide each other into several periods. */
export interface Partition {
  readonly startMs: number;
  readonly endMs: number;
  readonly label: string;
  /**
   * Each node's side of the partition. Side 0 is the largest. All values are -1 if the cut paths do not split the
   * cluster.
   */
  readonly sides: readonly number[];
  readonly touched: readonly boolean[];
}

/** A line of the story, or a fault that has none. The timeline shows it if it has a label. */
export interface Mark extends RecordedLine {
  readonly label: string | undefined;
}

/** A fault that degrades a node without stopping it. */
export interface Impairment extends Span {
  readonly label: string;
}

/** A step with its row. If the step did not end, `endMs` is the end of the run. */
export type PlacedStep = RecordedStep & Span;

export interface ReplicaLane {
  readonly name: string;
  /** The distance from the first replica's lane, in lines. */
  readonly offset: number;
  /** The height of the lane with its margins, in lines. */
  readonly size: number;
  /** The steps on each line of the lane, ordered by start time. */
  readonly lines: readonly (readonly PlacedStep[])[];
}

export class RunIndex {
  readonly recording: RunRecording;
  /** For each node, its row numbers in the `states` table, in time order. */
  readonly statesOf: readonly (readonly number[])[];
  readonly downs: readonly (readonly Span[])[];
  readonly pauses: readonly (readonly Span[])[];
  /** Each node's impairments, ordered by start time. */
  readonly impairments: readonly (readonly Impairment[])[];
  readonly partitions: readonly Partition[];
  /** Starts with the `lines` of the recording. */
  readonly marks: readonly Mark[];
  readonly replicas: readonly ReplicaLane[];
  /** The steps that explain the failure, each with the time of its effect. */
  readonly story: readonly (PlacedStep & { readonly atMs: number })[];
  /** For each client operation, the line on which the timeline draws it. */
  readonly operationLines: readonly number[];
  readonly lineCount: number;
  readonly longestFlightMs: number;
  readonly usualFlightMs: number;
  readonly events: readonly RunEvent[];
  /** For each row of the `states` table, whether the node's role, term or vote changed in that row. */
  readonly isTransition: readonly boolean[];

  constructor(recording: RunRecording) {
    this.recording = recording;
    const rowsOf: number[][] = recording.nodes.map(() => []);
    recording.states.node.forEach((node, row) => {
      rowsOf[node]?.push(row);
    });
    this.statesOf = rowsOf;
    this.downs = recording.nodes.map((_, node) => spansOf(recording, "down", node));
    this.pauses = recording.nodes.map((_, node) => spansOf(recording, "paused", node));
    this.impairments = recording.nodes.map((_, node) => impairmentsOf(recording, node));
    this.partitions = partitionsOf(recording);
    this.marks = marksOf(recording);
    this.replicas = replicasOf(recording);
    this.story = (recording.story ?? []).map(({ atMs, row }) => ({ ...placed(recording, row), atMs }));
    const lines = linesOf(recording);
    this.operationLines = lines.lineOf;
    this.lineCount = lines.count;
    const flights = flightsOf(recording);
    this.longestFlightMs = flights[flights.length - 1] ?? 0;
    this.usualFlightMs = flights[flights.length >> 1] ?? 1;
    this.isTransition = transitionsOf(recording.states, rowsOf);
    this.events = eventsOf(this);
  }

  /** Returns the node's state row at `ms`, or undefined if the node is down or has no state yet. */
  stateAt(node: number, ms: number): number | undefined {
    const rows = this.statesOf[node] ?? [];
    const { atMs } = this.recording.states;
    const row = rows[lastAtOrBefore(rows.length, (at) => atMs[rows[at] as number] as number, ms)];
    if (row === undefined) return undefined;
    const isGone = (this.downs[node] ?? []).some(
      (span) => span.startMs <= ms && span.startMs >= (atMs[row] as number) && atMs[row] !== ms,
    );
    return isGone ? undefined : row;
  }

  /** Returns the time of the node's first crash between `fromMs` and `untilMs`, or `untilMs` if there is none. */
  endsAt(node: number, fromMs: number, untilMs: number): number {
    const down = (this.downs[node] ?? []).find(({ startMs }) => startMs >= fromMs && startMs < untilMs);
    return down?.startMs ?? untilMs;
  }

  /** Returns the reason why a node has no state at `ms`. */
  absence(node: number, ms: number): "down" | "spare" | "starting" {
    if (this.isDuring(this.downs[node], ms)) return "down";
    const { nodes, spares } = this.recording;
    const hasRun = (this.downs[node] ?? []).some(({ startMs }) => startMs <= ms);
    return node >= nodes.length - spares && !hasRun ? "spare" : "starting";
  }

  isDuring(spans: readonly Span[] | undefined, ms: number): boolean {
    return (spans ?? []).some((span) => span.startMs <= ms && ms < span.endMs);
  }

  state(row: number, column: StateColumn): number {
    return this.recording.states[column][row] as number;
  }

  message(row: number, column: MessageColumn): number {
    return this.recording.messages[column][row] as number;
  }

  operation(row: number, column: OperationColumn): number {
    return this.recording.operations[column][row] as number;
  }

  name(node: number): string {
    return this.recording.nodes[node] ?? "–";
  }

  roleAt(row: number): (typeof roles)[number] {
    return roles[this.state(row, "role")] ?? "follower";
  }

  groupOf(message: number): MessageGroup {
    return groupOfKind(this.message(message, "kind"));
  }
}

const impairmentLabels: Readonly<Record<Exclude<IntervalKind, "down" | "paused" | "cut">, string>> = {
  clogged: "clogged",
  noClients: "no clients",
  starved: "CPU starved",
  fullDisk: "disk full",
};

export function groupOfKind(kind: number): MessageGroup {
  const name = messageKinds[kind] ?? "heartbeat";
  if (name.startsWith("append")) return "append";
  if (name.startsWith("preVote")) return "preVote";
  if (name.startsWith("vote")) return "vote";
  return name.startsWith("read") ? "read" : "heartbeat";
}

/** Returns the last index whose value is at most `wanted`, or -1. Values must be ascending. */
export function lastAtOrBefore(length: number, valueAt: (at: number) => number, wanted: number): number {
  let low = 0;
  let high = length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (valueAt(middle) <= wanted) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

function spansOf({ intervals, endMs }: RunRecording, kind: IntervalKind, node: number): Span[] {
  const wanted = intervalKinds.indexOf(kind);
  return intervals.startMs.flatMap((startMs, row) => {
    if (intervals.kind[row] !== wanted || intervals.node[row] !== node) return [];
    const ended = intervals.endMs[row] as number;
    return [{ row, startMs, endMs: ended < 0 ? endMs : ended }];
  });
}

function impairmentsOf(recording: RunRecording, node: number): Impairment[] {
  const { intervals, nodes } = recording;
  const impairments = Object.entries(impairmentLabels).flatMap(([kind, label]) =>
    spansOf(recording, kind as IntervalKind, node).map((span) => {
      const other = nodes[intervals.other[span.row] as number];
      return { ...span, label: other === undefined ? label : `→ ${other} ${label}` };
    }),
  );
  return impairments.sort((one, another) => one.startMs - another.startMs);
}

function marksOf({ faults, lines }: RunRecording): Mark[] {
  const untold = new Map(faults.map((fault) => [`${fault.atMs} ${fault.message}`, fault]));
  const marks = lines.map((line) => {
    const key = `${line.atMs} ${line.text}`;
    // The lanes already show elections, crashes and healings.
    const isInLanes = line.kind === "raft" || / heals$| is down/.test(line.text);
    const label = untold.get(key)?.label ?? (isInLanes ? undefined : line.text.split(/:| with /)[0]);
    untold.delete(key);
    return { ...line, label };
  });
  for (const { atMs, label, message } of untold.values()) {
    marks.push({ atMs, kind: "fault", text: message, label });
  }
  return marks;
}

function partitionsOf({ intervals, endMs, nodes }: RunRecording): Partition[] {
  const changes = new Map<number, number[]>();
  const cut = intervalKinds.indexOf("cut");
  intervals.startMs.forEach((startMs, row) => {
    if (intervals.kind[row] !== cut) return;
    const ended = intervals.endMs[row] as number;
    for (const ms of [startMs, ended < 0 ? endMs : ended]) changes.set(ms, [...(changes.get(ms) ?? []), row]);
  });
  const times = [...changes.keys()].sort((one, other) => one - other);
  const active = new Set<number>();
  return times.flatMap((startMs, at) => {
    for (const row of changes.get(startMs) ?? []) if (!active.delete(row)) active.add(row);
    const until = times[at + 1];
    if (until === undefined || active.size === 0) return [];
    const cuts = [...active].map((row) => [intervals.node[row], intervals.other[row]] as [number, number]);
    const sides = sidesOf(nodes.length, cuts);
    const touched = nodes.map((_, node) => cuts.some((pair) => pair.includes(node)));
    const isSplit = sides.some((side) => side > 0);
    const label = isSplit
      ? formatSides(nodes, sides)
      : cuts.map(([from, to]) => `${nodes[from]}↛${nodes[to]}`).join(" ");
    return [{ startMs, endMs: until, label, sides: isSplit ? sides : sides.map(() => -1), touched }];
  });
}

/**
 * Groups nodes that are connected in both directions, directly or indirectly. Returns each node's group number. The
 * largest group has the number 0.
 */
function sidesOf(count: number, cuts: readonly (readonly [number, number])[]): number[] {
  const isCut = new Set(cuts.map(([from, to]) => from * count + to));
  const side = Array.from({ length: count }, (_, node) => node);
  for (let from = 0; from < count; from += 1) {
    for (let to = 0; to < count; to += 1) {
      if (isCut.has(from * count + to) || isCut.has(to * count + from)) continue;
      const kept = side[from];
      const gone = side[to];
      side.forEach((one, node) => {
        if (one === gone) side[node] = kept as number;
      });
    }
  }
  const sizes = new Map<number, number>();
  for (const one of side) sizes.set(one, (sizes.get(one) ?? 0) + 1);
  const ranked = [...sizes].sort((one, other) => other[1] - one[1]).map(([name]) => name);
  return side.map((one) => ranked.indexOf(one));
}

function formatSides(nodes: readonly string[], sides: readonly number[]): string {
  return [...new Set(sides)]
    .map((side) => nodes.filter((_, node) => sides[node] === side).join(" "))
    .join(" ∣ ");
}

/** Assigns each operation to the first line that is free when the operation begins. */
function linesOf({ operations, endMs }: RunRecording): { readonly lineOf: number[]; readonly count: number } {
  const most = 9;
  const freeAt: number[] = [];
  const lineOf = operations.startMs.map((startMs, row) => {
    const ended = operations.endMs[row] as number;
    let line = freeAt.findIndex((free) => free <= startMs);
    if (line < 0) line = Math.min(freeAt.length, most);
    freeAt[line] = ended < 0 ? Math.min(endMs, startMs + 500) : ended;
    return line;
  });
  return { lineOf, count: freeAt.length };
}

/** Each section of a lane has its own lines, so that a long step cannot cover a short call. */
const sectionOfKind = { paused: 0, down: 0, fault: 1, lease: 2, call: 4, remote: 4, note: 5 } as const;
const longCallSection = 3;
const longCallMs = 1_000;
/** If more steps of a section overlap, they share its last line. */
const maxSectionLines = 3;

function placed({ steps, endMs }: RunRecording, row: number): PlacedStep {
  const step = steps?.[row] as RecordedStep;
  return { ...step, row, endMs: step.endMs < 0 ? endMs : step.endMs };
}

function replicasOf(recording: RunRecording): ReplicaLane[] {
  const sectionsOf = new Map<string, PlacedStep[][][]>();
  recording.steps?.forEach((recorded, row) => {
    if (recorded.process === "") return;
    const step = placed(recording, row);
    const isLongCall = step.outcome !== undefined && step.endMs - step.startMs >= longCallMs;
    const section = isLongCall ? longCallSection : sectionOfKind[step.kind];
    const sections = sectionsOf.get(step.process) ?? [];
    sectionsOf.set(step.process, sections);
    sections[section] ??= [];
    const lines = sections[section];
    const line = lines.find((one) => (one.at(-1)?.endMs ?? 0) <= step.startMs) ?? lines[maxSectionLines - 1];
    if (line === undefined) lines.push([step]);
    else line.push(step);
  });
  let offset = 0;
  return [...sectionsOf]
    .sort(([one], [other]) => one.localeCompare(other, "en", { numeric: true }))
    .map(([name, sections]) => {
      const lines = sections.flat();
      const replica = { name, offset, size: lines.length + 0.5, lines };
      offset += replica.size;
      return replica;
    });
}

function flightsOf({ messages }: RunRecording): number[] {
  return messages.sentMs
    .flatMap((sentMs, row) => {
      const arrivedMs = messages.arrivedMs[row] as number;
      return arrivedMs < 0 ? [] : [arrivedMs - sentMs];
    })
    .sort((one, other) => one - other);
}

function transitionsOf(states: Table<StateColumn>, rowsOf: readonly (readonly number[])[]): boolean[] {
  const isTransition = states.atMs.map(() => true);
  for (const rows of rowsOf) {
    rows.forEach((row, at) => {
      const before = rows[at - 1];
      if (before === undefined) return;
      isTransition[row] = (["role", "term", "vote"] as const).some(
        (column) => states[column][row] !== states[column][before],
      );
    });
  }
  return isTransition;
}

/** The order of simultaneous events: causes come before their effects. */
const causes: readonly RunEvent["kind"][] = [
  "mark",
  "began",
  "ended",
  "called",
  "arrived",
  "state",
  "sent",
  "returned",
  "step",
  "violation",
];

function eventsOf({ recording, isTransition, marks }: RunIndex): RunEvent[] {
  const { states, messages, operations, intervals, violations } = recording;
  const events: RunEvent[] = [];
  const add = (kind: RunEvent["kind"], atMs: number | undefined, row: number): void => {
    if (atMs !== undefined && atMs >= 0) events.push({ atMs, kind, row });
  };
  states.atMs.forEach((atMs, row) => {
    if (isTransition[row]) add("state", atMs, row);
  });
  messages.sentMs.forEach((atMs, row) => {
    add("sent", atMs, row);
    add("arrived", messages.arrivedMs[row], row);
  });
  operations.startMs.forEach((atMs, row) => {
    add("called", atMs, row);
    add("returned", operations.endMs[row], row);
  });
  // One fault can begin or end many intervals at once, but it is one step.
  const steppedMs = new Set(
    marks.filter(({ kind }) => kind === "fault" || kind === "phase").map(({ atMs }) => atMs),
  );
  const addOnce = (kind: "began" | "ended", atMs: number, row: number): void => {
    if (!steppedMs.has(atMs)) add(kind, atMs, row);
    steppedMs.add(atMs);
  };
  intervals.startMs.forEach((atMs, row) => {
    addOnce("began", atMs, row);
    addOnce("ended", intervals.endMs[row] as number, row);
  });
  recording.steps?.forEach(({ process, startMs }, row) => {
    if (process !== "") add("step", startMs, row);
  });
  marks.forEach(({ atMs }, row) => {
    add("mark", atMs, row);
  });
  violations.forEach(({ atMs }, row) => {
    add("violation", atMs, row);
  });
  const rank = (event: RunEvent): number => causes.indexOf(event.kind);
  return events.sort((one, other) => one.atMs - other.atMs || rank(one) - rank(other));
}
