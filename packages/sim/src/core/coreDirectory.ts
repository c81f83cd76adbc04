/**
 * The durable state of one core: the `LogStore` contract without serialization.
 *
 * The directory outlives processes. A write is atomic and becomes durable at `finish`. Only `rot` loses
 * durable data, and it leaves a recovery target, as the real superblock does.
 */
import {
  asIndex,
  asTerm,
  type Boundary,
  type Configuration,
  type ConfigurationAt,
  decodeConfiguration,
  type Entry,
  type Floor,
  type Index,
  type MemberId,
  type Persist,
  type RestoredState,
  reachesFloor,
  type SnapshotHeader,
  type Term,
  type TermRun,
} from "@quorate/raft";
import type { Chance } from "../world/chance.ts";
import { CoreSnapshots } from "./coreSnapshots.ts";
import type { OnlyFields } from "./onlyFields.ts";

type Placed = "sequence" | "truncateFrom" | "entries" | "term" | "vote" | "floor";

const origin: Boundary = { index: asIndex(0), term: asTerm(0) };

export class CoreDirectory {
  readonly snapshots: CoreSnapshots = new CoreSnapshots();
  /** Called when a write begins. */
  onWrite: (() => void) | undefined;
  private readonly birth: Configuration;
  private readonly chance: Chance;
  private boot = 0;
  private term: Term = asTerm(0);
  private vote: MemberId | undefined;
  private floor: Floor | undefined;
  private boundary: Boundary = origin;
  /** Entry i is at position i - 1 - lastIncluded.index. */
  private entries: Entry[] = [];
  private writing: Persist | undefined;
  private installing: SnapshotHeader | undefined;

  constructor(birth: Configuration, chance: Chance) {
    this.birth = birth;
    this.chance = chance;
  }

  get hasWriteInFlight(): boolean {
    return this.writing !== undefined || this.installing !== undefined;
  }

  get isEmpty(): boolean {
    return this.batchCount === 0;
  }

  get batchCount(): number {
    return this.entries.length;
  }

  begin(persist: Persist): void {
    this.writing = persist;
    this.onWrite?.();
  }

  /** Makes the write in flight durable. */
  finish(): void {
    const { writing } = this;
    if (writing === undefined) return;
    this.writing = undefined;
    this.place(writing);
  }

  beginInstall(header: SnapshotHeader): void {
    this.installing = header;
    this.onWrite?.();
  }

  /** Starts the log at the received snapshot. Keeps later entries if the log matches the snapshot. */
  finishInstall(): void {
    const { installing } = this;
    if (installing === undefined) return;
    this.installing = undefined;
    this.snapshots.install();
    const { boundary } = installing;
    const isHeld = this.entryAt(boundary.index)?.term === boundary.term;
    if (isHeld) this.compact(boundary.index);
    else this.entries = [];
    this.boundary = boundary;
  }

  compact(upTo: Index): void {
    const last = this.entryAt(upTo);
    if (last === undefined) return;
    this.entries = this.entries.slice(upTo - this.boundary.index);
    this.boundary = { index: upTo, term: last.term };
  }

  /** Randomly keeps or loses the write in flight. */
  crash(): void {
    this.snapshots.crash(this.chance);
    if (!this.hasWriteInFlight) return;
    if (this.chance.happens(0.5)) {
      this.finish();
      this.finishInstall();
    } else {
      this.writing = undefined;
      this.installing = undefined;
    }
  }

  /** Loses all entries from position `from`, and records the former end of the log as the recovery target. */
  rot(from: number): void {
    const last = this.entries[this.entries.length - 1];
    if (last === undefined || from >= this.entries.length) return;
    const { floor } = this;
    if (floor === undefined || reachesFloor(floor, last.index, last.term)) {
      this.floor = { lastIndex: last.index, lastTerm: last.term };
    }
    this.entries.length = from;
  }

  /** Opens the directory. Discards a log that ends before the newest snapshot. */
  open(): RestoredState {
    this.boot += 1;
    this.snapshots.open();
    const snapshot = this.snapshots.kept[0]?.header;
    if (snapshot !== undefined && this.lastIndex < snapshot.boundary.index) {
      this.entries = [];
      this.boundary = snapshot.boundary;
      this.snapshots.keepOnly(snapshot);
    }
    const { term, vote, floor, boot, boundary, entries } = this;
    return {
      term,
      vote,
      floor,
      boundary,
      snapshot,
      lastIndex: asIndex(this.lastIndex),
      termRuns: termRuns(entries),
      configurations: this.configurations(snapshot),
      boot,
    };
  }

  get boundaryIndex(): Index {
    return this.boundary.index;
  }

  /** Returns entries `from` to `to` inclusive, up to `maxBytes` of data but at least one entry. */
  read(from: Index, to: Index, maxBytes: number): readonly Entry[] {
    const found: Entry[] = [];
    let bytes = 0;
    for (let index: number = from; index <= to; index += 1) {
      const entry = this.entryAt(index);
      if (entry === undefined) break;
      bytes += entry.data.length;
      if (found.length > 0 && bytes > maxBytes) break;
      found.push(entry);
    }
    return found;
  }

  private get lastIndex(): number {
    return this.boundary.index + this.entries.length;
  }

  private entryAt(index: number): Entry | undefined {
    return this.entries[index - 1 - this.boundary.index];
  }

  private place(persist: OnlyFields<Persist, Placed>): void {
    const { truncateFrom, entries, term, vote, floor } = persist;
    if (truncateFrom !== undefined) this.entries.length = truncateFrom - 1 - this.boundary.index;
    for (const entry of entries) this.entries.push(entry);
    this.term = term;
    this.vote = vote;
    this.floor = floor;
  }

  /** Returns the configuration of the snapshot (or the initial one), followed by all later ones. */
  private configurations(snapshot: SnapshotHeader | undefined): readonly ConfigurationAt[] {
    const first = snapshot?.configuration ?? { index: origin.index, configuration: this.birth };
    const after = this.entries.filter(({ index }) => index > (snapshot?.boundary.index ?? origin.index));
    return [first, ...configurations(after)];
  }
}

function termRuns(entries: readonly Entry[]): readonly TermRun[] {
  const runs: TermRun[] = [];
  let term = -1;
  for (const entry of entries) {
    if (entry.term === term) continue;
    term = entry.term;
    runs.push({ firstIndex: entry.index, term: entry.term });
  }
  return runs;
}

function configurations(entries: readonly Entry[]): readonly ConfigurationAt[] {
  const found: ConfigurationAt[] = [];
  for (const { kind, index, data } of entries) {
    if (kind !== "configuration") continue;
    const configuration = decodeConfiguration(data);
    if (configuration === undefined) throw new Error(`Entry ${index} is not a valid configuration`);
    found.push({ index, configuration });
  }
  return found;
}
