import { invalidArgument, QuorateError } from "@quorate/base";
import { boolean, number, optionSet, parseOptions } from "@quorate/base/options";
import type { Event, MemberId, PeerMessage, RaftState } from "@quorate/raft";
import type { SimulatedCluster } from "./cluster/cluster.ts";
import type { World } from "./environment/world.ts";
import type { History } from "./invariants/history.ts";
import { describeMessage } from "./invariants/traceFormat.ts";
import { Narrator } from "./story.ts";
import {
  type IntervalKind,
  intervalColumns,
  intervalKinds,
  messageColumns,
  messageKinds,
  type OperationKind,
  type Outcome,
  operationColumns,
  operationKinds,
  outcomes,
  type RecordedFault,
  type RecordedLine,
  type RecordedStep,
  type RunRecording,
  roles,
  type StateColumn,
  stateColumns,
  type Table,
} from "./viewer/browser/recording.ts";

/** A recording with this number of events produces about 10 MB of HTML. */
const defaultMaxEvents = 200_000;

export interface RecorderOptions {
  /** The maximum number of events to keep. Must be at least 100. Default: 200,000. */
  readonly maxEvents?: number;
  /** If false, the messages between nodes are left out, which makes recording much cheaper. Default: true. */
  readonly messages?: boolean;
}

const recorderOptions = optionSet<RecorderOptions>({ maxEvents: number(100), messages: boolean });

type StateRow = Record<StateColumn, number>;

/**
 * Records a run for the viewer, without changing the run's trace hash.
 *
 *   const recorder = new RunRecorder();
 *   await simulate({ seed, nodes, recorder });
 *   await writeFile("run.html", renderPage(recorder.recording()));
 *
 * If the recording exceeds `maxEvents`, its older half is dropped. The newest events matter most, because a violation
 * ends the run.
 */
export interface RunRecorder {
  /** Returns what was recorded. Throws `INVALID_STATE` if no run has used this recorder. */
  recording(): RunRecording;
}

/** Adds the methods that the simulator calls. */
export class Recorder implements RunRecorder {
  /** The steps of the application, if the run has one. */
  steps: readonly RecordedStep[] | undefined;
  story: RunRecording["story"];
  narrator: Narrator | undefined;
  readonly #maxEvents: number;
  readonly #hasMessages: boolean;
  #run: Recordable | undefined;
  #nodes: readonly string[] = [];
  #spares = 0;
  readonly #strings: Strings;
  readonly #states = new Rows(stateColumns);
  readonly #messages = new Rows(messageColumns);
  readonly #intervals = new Rows(intervalColumns);
  readonly #operations = new Rows(operationColumns);
  readonly #faults: RecordedFault[] = [];
  readonly #pending = new PendingMessages();
  /** The most recent state row of each running node. */
  readonly #latest = new Map<number, StateRow>();
  /** Rows of the intervals that have not ended. */
  readonly #open = new Map<string, number>();
  #cutBeforeMs: number | undefined;
  /** Each node's state at `cutBeforeMs`, the time before which events have been dropped. */
  readonly #atCut = new Map<number, StateRow>();

  constructor(options: RecorderOptions = {}) {
    const { maxEvents = defaultMaxEvents, messages = true } = parseOptions(
      recorderOptions,
      options,
      "RunRecorder",
    );
    this.#maxEvents = maxEvents;
    this.#hasMessages = messages;
    this.#strings = new Strings(maxEvents);
  }

  /** Attaches the recorder to a run. Call this method once, before the first event. */
  attach(run: Recordable): void {
    if (this.#run !== undefined) {
      throw invalidArgument("A recorder can record only one run. Create another one.");
    }
    this.#run = run;
    this.narrator = new Narrator(run);
    this.#nodes = run.cluster.hosts.map((host) => host.name);
    this.#spares = run.cluster.hosts.filter((host) => host.isSpare).length;
    run.world.trace.observer = this;
  }

  stepped(node: string, state: RaftState, event?: Event): void {
    this.narrator?.stepped(node, state, event);
    if (this.#hasMessages && event?.kind === "received") this.#arrived(event.from, node, event.message);
    const at = this.#nodeAt(node);
    const row: StateRow = {
      atMs: this.#nowMs,
      node: at,
      role: roles.indexOf(state.role),
      term: state.currentTerm,
      vote: state.vote === undefined ? -1 : this.#nodeAt(state.vote),
      commit: state.commitIndex,
      applied: state.appliedIndex,
      last: state.log.lastIndex,
      durable: state.disk.durableIndex,
    };
    const before = this.#latest.get(at);
    if (before !== undefined && isEqual(before, row)) return;
    this.#latest.set(at, row);
    this.#states.add(row);
    this.#bound();
  }

  sent(from: MemberId, to: MemberId, message: PeerMessage): void {
    this.narrator?.sent(from, to, message);
    const kind = this.#hasMessages ? kindOf(message) : -1;
    if (kind < 0) return;
    const detail = describeMessage(message);
    const row = this.#messages.add({
      sentMs: this.#nowMs,
      arrivedMs: -1,
      from: this.#nodeAt(from),
      to: this.#nodeAt(to),
      kind,
      term: "term" in message ? message.term : 0,
      detail: this.#strings.intern(detail),
    });
    this.#pending.sent(pathAnd(from, to, detail), row);
    this.#bound();
  }

  began(kind: IntervalKind, node: string, other?: string): void {
    this.narrator?.began(kind, node);
    const key = `${kind} ${node} ${other ?? ""}`;
    if (![node, other ?? node].every((name) => this.#nodes.includes(name))) return;
    if (kind === "down") this.#latest.delete(this.#nodeAt(node));
    if (this.#open.has(key) || this.#intervals.length >= this.#maxEvents) return;
    const row = this.#intervals.add({
      startMs: this.#nowMs,
      endMs: -1,
      kind: intervalKinds.indexOf(kind),
      node: this.#nodeAt(node),
      other: other === undefined ? -1 : this.#nodeAt(other),
    });
    this.#open.set(key, row);
  }

  ended(kind: IntervalKind, node: string, other?: string): void {
    this.narrator?.ended(kind, node);
    const key = `${kind} ${node} ${other ?? ""}`;
    const row = this.#open.get(key);
    if (row === undefined) return;
    this.#open.delete(key);
    this.#intervals.set(row, "endMs", this.#nowMs);
  }

  faulted(fault: Omit<RecordedFault, "atMs">): void {
    this.#faults.push({ atMs: this.#nowMs, ...fault });
    this.narrator?.faulted(fault);
  }

  told(kind: RecordedLine["kind"], text: string): void {
    this.narrator?.told(kind, text);
  }

  operated(client: string, kind: OperationKind, detail: string): (outcome: Outcome) => void {
    const row = this.#operations.add({
      startMs: this.#nowMs,
      endMs: -1,
      client: this.#strings.intern(client),
      kind: operationKinds.indexOf(kind),
      outcome: outcomes.indexOf("open"),
      detail: this.#strings.intern(detail),
    });
    this.#bound();
    const ended = this.narrator?.operated(client);
    return (outcome) => {
      ended?.(outcome);
      this.#operations.set(row, "endMs", this.#nowMs);
      this.#operations.set(row, "outcome", outcomes.indexOf(outcome));
    };
  }

  /** Returns the recording so far. */
  recording(): RunRecording {
    const run = this.#run;
    if (run === undefined) {
      throw new QuorateError("INVALID_STATE", "Nothing was recorded. Pass the recorder to a run first.");
    }
    return {
      version: 1,
      seed: run.world.seed,
      endMs: this.#nowMs,
      events: run.world.events,
      spares: this.#spares,
      nodes: this.steps && run.cluster.hosts.every(({ starts }) => starts === 0) ? [] : this.#nodes,
      strings: [...this.#strings.values],
      states: this.#statesSinceCut(),
      messages: this.#messages.table(),
      intervals: this.#intervals.table(),
      operations: this.#operations.table(),
      ...(this.steps && { steps: [...this.steps] }),
      ...(this.story && { story: this.story }),
      lines: this.#sinceCut(this.narrator?.lines ?? []).map(({ calls: _, ...line }) => line),
      faults: this.#sinceCut(this.#faults),
      violations: run.history.violations
        .slice(0, this.#maxEvents)
        .map(({ cause: _, ...violation }) => violation),
      ...(this.#cutBeforeMs === undefined ? {} : { cutBeforeMs: this.#cutBeforeMs }),
    };
  }

  get #nowMs(): number {
    return this.#run?.world.scheduler.nowMs ?? 0;
  }

  #arrived(from: string, to: string, message: PeerMessage): void {
    const detail = describeMessage(message);
    const found = this.#pending.arrived(pathAnd(from, to, detail));
    if (found === undefined) return;
    if (!found.isRepeated) {
      this.#messages.set(found.row, "arrivedMs", this.#nowMs);
      return;
    }
    if (kindOf(message) < 0) return;
    // Rows must stay ordered by send time, and this row is appended only now. The duplicate therefore uses its arrival
    // time as its send time.
    this.#messages.add({
      sentMs: this.#nowMs,
      arrivedMs: this.#nowMs,
      from: this.#nodeAt(from),
      to: this.#nodeAt(to),
      kind: kindOf(message),
      term: "term" in message ? message.term : 0,
      detail: this.#strings.intern(`${detail} (repeated by the network)`),
    });
  }

  #sinceCut<Item extends { readonly atMs: number }>(items: readonly Item[]): Item[] {
    return items.filter(({ atMs }) => atMs >= (this.#cutBeforeMs ?? 0)).slice(-this.#maxEvents);
  }

  #statesSinceCut(): Table<StateColumn> {
    const table = this.#states.table();
    for (const column of stateColumns) {
      table[column].unshift(...[...this.#atCut.values()].map((row) => row[column]));
    }
    return table;
  }

  #nodeAt(member: string): number {
    return this.#nodes.indexOf(nodeOf(member));
  }

  /** Drops the older half of the retained time range if there are too many rows. */
  #bound(): void {
    const states = this.#states;
    const messages = this.#messages;
    const operations = this.#operations;
    if (states.length + messages.length + operations.length <= this.#maxEvents) return;
    const fromMs = this.#cutBeforeMs ?? 0;
    const cutMs = fromMs + (this.#nowMs - fromMs) / 2;
    this.#cutBeforeMs = cutMs;
    for (const row of states.rowsBefore("atMs", cutMs)) this.#atCut.set(row.node, { ...row, atMs: cutMs });
    states.dropBefore("atMs", cutMs);
    messages.dropBefore("sentMs", cutMs);
    operations.dropBefore("startMs", cutMs);
  }
}

function kindOf(message: PeerMessage): number {
  return (messageKinds as readonly string[]).indexOf(message.kind);
}

/** Shortens `n1.9f86d081884c7d65` to `n1`. */
function nodeOf(member: string): string {
  return member.split(".", 1)[0] as string;
}

function pathAnd(from: string, to: string, detail: string): string {
  return `${nodeOf(from)}>${nodeOf(to)} ${detail}`;
}

function isEqual(one: StateRow, other: StateRow): boolean {
  return stateColumns.every((column) => column === "atMs" || one[column] === other[column]);
}

export const RunRecorder = Recorder as new (options?: RecorderOptions) => RunRecorder;

/** The parts of a `Stage` that a recorder needs. */
export interface Recordable {
  readonly world: World;
  readonly cluster: SimulatedCluster;
  readonly history: History;
}

/** A table of numeric columns. Rows are appended at the end and dropped from the front. Row ids are stable. */
class Rows<Column extends string> {
  readonly #names: readonly Column[];
  #columns: Record<Column, number[]>;
  /** How many rows were dropped from the front. */
  #dropped = 0;

  constructor(names: readonly Column[]) {
    this.#names = names;
    this.#columns = Object.fromEntries(names.map((name) => [name, []])) as unknown as Record<
      Column,
      number[]
    >;
  }

  get length(): number {
    return this.#columns[this.#names[0] as Column].length;
  }

  /** Appends a row and returns its id. */
  add(row: Readonly<Record<Column, number>>): number {
    for (const name of this.#names) this.#columns[name].push(row[name]);
    return this.#dropped + this.length - 1;
  }

  /** Sets one cell. Does nothing if the row was dropped. */
  set(row: number, column: Column, value: number): void {
    const at = row - this.#dropped;
    if (at >= 0) this.#columns[column][at] = value;
  }

  /** Returns the rows in which `column` is below `value`. The column must be ascending. */
  rowsBefore(column: Column, value: number): Record<Column, number>[] {
    const found: Record<Column, number>[] = [];
    for (let at = 0; at < this.length && (this.#columns[column][at] as number) < value; at += 1) {
      found.push(this.#rowAt(at));
    }
    return found;
  }

  /** Drops the rows in which `column` is below `value`. The column must be ascending. */
  dropBefore(column: Column, value: number): void {
    const found = this.#columns[column].findIndex((one) => one >= value);
    const count = found < 0 ? this.length : found;
    for (const name of this.#names) this.#columns[name] = this.#columns[name].slice(count);
    this.#dropped += count;
  }

  #rowAt(at: number): Record<Column, number> {
    return Object.fromEntries(this.#names.map((name) => [name, this.#columns[name][at] as number])) as Record<
      Column,
      number
    >;
  }

  /** Returns a copy of the columns. */
  table(): Record<Column, number[]> {
    return Object.fromEntries(
      this.#names.map((name) => [name, [...this.#columns[name]]]),
    ) as unknown as Record<Column, number[]>;
  }
}

/** Interns strings. When the table is full, new strings map to `…`. */
export class Strings {
  readonly values: string[] = ["…"];
  readonly #places = new Map<string, number>();
  readonly #limit: number;

  constructor(limit: number) {
    this.#limit = limit;
  }

  intern(value: string): number {
    const known = this.#places.get(value);
    if (known !== undefined) return known;
    if (this.values.length >= this.#limit) return 0;
    this.values.push(value);
    this.#places.set(value, this.values.length - 1);
    return this.values.length - 1;
  }
}

/** The maximum number of pending messages that have the same path and description. */
const maxPendingPerKey = 64;
/** The maximum number of combinations of path and description that are tracked. */
const maxKeys = 50_000;

interface Waiting {
  readonly rows: number[];
  newest: number;
}

/**
 * The network carries only bytes, so an arriving message is not the same object as the message that was sent. The two
 * are therefore matched by path and description. If several pending messages match, the oldest is used. If there is no
 * pending match, the message is a duplicate. Only the newest messages are tracked.
 */
class PendingMessages {
  readonly #waiting = new Map<string, Waiting>();

  sent(key: string, row: number): void {
    const known = this.#waiting.get(key);
    if (known === undefined) {
      if (this.#waiting.size >= maxKeys) this.#waiting.delete(this.#waiting.keys().next().value as string);
      this.#waiting.set(key, { rows: [row], newest: row });
      return;
    }
    if (known.rows.length >= maxPendingPerKey) known.rows.shift();
    known.rows.push(row);
    known.newest = row;
  }

  /** Returns the row of the matching sent message, or undefined if there is none. */
  arrived(key: string): { readonly row: number; readonly isRepeated: boolean } | undefined {
    const known = this.#waiting.get(key);
    if (known === undefined) return undefined;
    const row = known.rows.shift();
    return row === undefined ? { row: known.newest, isRepeated: true } : { row, isRepeated: false };
  }
}
