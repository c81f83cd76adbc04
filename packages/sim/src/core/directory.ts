import {
  asIndex,
  asTerm,
  type Configuration,
  type ConfigurationAt,
  decodeConfiguration,
  type Entry,
  type Index,
  type LastIncluded,
  type MemberId,
  type Persist,
  type RecoveryTarget,
  type RestoredState,
  reachesRecoveryTarget,
  type SnapshotHeader,
  type Term,
  type TermRun,
} from "@quorate/raft";
import type { OnlyFields } from "../invariants/traceFormat.ts";
import { hashBytes } from "../world/hash.ts";
import type { DeterministicRandom } from "../world/random.ts";

type Placed = "sequence" | "truncateFrom" | "entries" | "term" | "vote" | "recoveryTarget";

const origin: LastIncluded = { index: asIndex(0), term: asTerm(0) };

/**
 * The durable state of one core: the `LogStore` contract without serialization.
 *
 * The directory outlives processes. A write is atomic and becomes durable at `finish`. Only `rot` loses durable data.
 * Like the real log store, `rot` then records a recovery target: the log position that the node must regain before it
 * can vote.
 */
export class CoreDirectory {
  readonly snapshots: CoreSnapshots = new CoreSnapshots();
  /** Called when a write begins. */
  onWrite: (() => void) | undefined;
  private readonly bootstrap: Configuration;
  private readonly random: DeterministicRandom;
  private bootCount = 0;
  private term: Term = asTerm(0);
  private vote: MemberId | undefined;
  private recoveryTarget: RecoveryTarget | undefined;
  private lastIncluded: LastIncluded = origin;
  /** Entry i is at position i - 1 - lastIncluded.index. */
  private entries: Entry[] = [];
  private writing: Persist | undefined;
  private installing: SnapshotHeader | undefined;

  constructor(bootstrap: Configuration, random: DeterministicRandom) {
    this.bootstrap = bootstrap;
    this.random = random;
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

  /**
   * Installs the received snapshot, and discards the log entries that it covers. Keeps later entries if the log matches
   * the snapshot.
   */
  finishInstall(): void {
    const { installing } = this;
    if (installing === undefined) return;
    this.installing = undefined;
    this.snapshots.install();
    const { lastIncluded } = installing;
    const isHeld = this.entryAt(lastIncluded.index)?.term === lastIncluded.term;
    if (isHeld) this.compact(lastIncluded.index);
    else this.entries = [];
    this.lastIncluded = lastIncluded;
  }

  compact(upTo: Index): void {
    const last = this.entryAt(upTo);
    if (last === undefined) return;
    this.entries = this.entries.slice(upTo - this.lastIncluded.index);
    this.lastIncluded = { index: upTo, term: last.term };
  }

  /** Randomly keeps or loses the write in flight. */
  crash(): void {
    this.snapshots.crash(this.random);
    if (!this.hasWriteInFlight) return;
    if (this.random.happens(0.5)) {
      this.finish();
      this.finishInstall();
    } else {
      this.writing = undefined;
      this.installing = undefined;
    }
  }

  /** Deletes all entries from position `from` onwards, and records the former end of the log as the recovery target. */
  rot(from: number): void {
    const last = this.entries[this.entries.length - 1];
    if (last === undefined || from >= this.entries.length) return;
    const { recoveryTarget } = this;
    if (recoveryTarget === undefined || reachesRecoveryTarget(recoveryTarget, last.index, last.term)) {
      this.recoveryTarget = { lastIndex: last.index, lastTerm: last.term };
    }
    this.entries.length = from;
  }

  /** Opens the directory. If the log ends before the newest snapshot's last entry, discards the log. */
  open(): RestoredState {
    this.bootCount += 1;
    this.snapshots.open();
    const snapshot = this.snapshots.kept[0]?.header;
    if (snapshot !== undefined && this.lastIndex < snapshot.lastIncluded.index) {
      this.entries = [];
      this.lastIncluded = snapshot.lastIncluded;
      this.snapshots.keepOnly(snapshot);
    }
    const { term, vote, recoveryTarget, bootCount, lastIncluded, entries } = this;
    return {
      term,
      vote,
      recoveryTarget,
      lastIncluded,
      snapshot,
      lastIndex: asIndex(this.lastIndex),
      termRuns: termRuns(entries),
      configurations: this.configurations(snapshot),
      bootCount,
    };
  }

  get lastIncludedIndex(): Index {
    return this.lastIncluded.index;
  }

  /** Returns the entries `from` to `to` inclusive. Stops at `maxBytes` of data, but always includes the first entry. */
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
    return this.lastIncluded.index + this.entries.length;
  }

  private entryAt(index: number): Entry | undefined {
    return this.entries[index - 1 - this.lastIncluded.index];
  }

  private place(persist: OnlyFields<Persist, Placed>): void {
    const { truncateFrom, entries, term, vote, recoveryTarget } = persist;
    if (truncateFrom !== undefined) this.entries.length = truncateFrom - 1 - this.lastIncluded.index;
    for (const entry of entries) this.entries.push(entry);
    this.term = term;
    this.vote = vote;
    this.recoveryTarget = recoveryTarget;
  }

  /**
   * Returns the snapshot's configuration, followed by all later configurations. If there is no snapshot, the list
   * starts with the bootstrap configuration.
   */
  private configurations(snapshot: SnapshotHeader | undefined): readonly ConfigurationAt[] {
    const first = snapshot?.configuration ?? { index: origin.index, configuration: this.bootstrap };
    const after = this.entries.filter(({ index }) => index > (snapshot?.lastIncluded.index ?? origin.index));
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

export interface KeptSnapshot {
  readonly header: SnapshotHeader;
  readonly content: Uint8Array;
}

interface Incoming {
  readonly header: SnapshotHeader;
  content: Uint8Array;
  /** True once the snapshot is verified and durable. */
  isIntact: boolean;
}

export function checksumOf(content: Uint8Array): number {
  return hashBytes(17, content) >>> 0;
}

function isSameSnapshot(one: SnapshotHeader, other: SnapshotHeader): boolean {
  const { lastIncluded, bytes, checksum } = other;
  return one.lastIncluded.index === lastIncluded.index && one.bytes === bytes && one.checksum === checksum;
}

function isGood({ header, content }: KeptSnapshot): boolean {
  return content.length === header.bytes && checksumOf(content) === header.checksum;
}

/**
 * A synchronous version of `SnapshotStore`. A finished snapshot survives crashes, but a partly received one
 * may be truncated.
 */
export class CoreSnapshots {
  /** Newest first. */
  kept: readonly KeptSnapshot[] = [];
  private incoming: Incoming | undefined;

  /** The highest index up to which the log may be compacted. */
  get compactableTo(): SnapshotHeader["lastIncluded"]["index"] | undefined {
    return this.kept[1]?.header.lastIncluded.index;
  }

  /** Discards corrupt snapshots. */
  open(): void {
    this.kept = this.kept.filter(isGood);
  }

  keep(snapshot: KeptSnapshot): void {
    const older = this.kept.find(
      ({ header }) => header.lastIncluded.index < snapshot.header.lastIncluded.index,
    );
    this.kept = older === undefined ? [snapshot] : [snapshot, older];
  }

  /** Discards all other snapshots, because the log no longer has the entries that follow them. */
  keepOnly(header: SnapshotHeader): void {
    this.kept = this.kept.filter((one) => one.header === header);
  }

  /** Returns undefined if the snapshot was discarded. */
  read(header: SnapshotHeader, offset: number, bytes: number): Uint8Array | undefined {
    const found = this.kept.find((one) => isSameSnapshot(one.header, header));
    return found?.content.slice(offset, offset + bytes);
  }

  /** Appends the chunk if it starts where the received data ends. Returns the number of bytes received so far. */
  receive(header: SnapshotHeader, offset: number, data: Uint8Array): number {
    if (this.incoming === undefined || !isSameSnapshot(this.incoming.header, header)) {
      this.incoming = { header, content: new Uint8Array(0), isIntact: false };
    }
    const { incoming } = this;
    if (offset === incoming.content.length) {
      const content = new Uint8Array(offset + data.length);
      content.set(incoming.content);
      content.set(data, offset);
      incoming.content = content;
    }
    return incoming.content.length;
  }

  /**
   * Returns true if the snapshot is complete and valid. Discards a corrupt snapshot, so that the leader sends it again.
   */
  isIntact(header: SnapshotHeader): boolean {
    const { incoming } = this;
    if (incoming === undefined || incoming.content.length < header.bytes) return false;
    incoming.isIntact = isGood(incoming);
    if (!incoming.isIntact) this.incoming = undefined;
    return incoming.isIntact;
  }

  /** Replaces all snapshots with the received one. */
  install(): SnapshotHeader {
    const { incoming } = this;
    if (!incoming?.isIntact) throw new Error("There is no received snapshot to install");
    this.incoming = undefined;
    this.kept = [incoming];
    return incoming.header;
  }

  crash(random: DeterministicRandom): void {
    const { incoming } = this;
    if (incoming !== undefined && !incoming.isIntact && random.happens(0.5)) {
      incoming.content = incoming.content.slice(0, random.below(incoming.content.length + 1));
    }
  }

  rotNewest(at: number): void {
    const [newest, ...rest] = this.kept;
    if (newest === undefined || newest.content.length === 0) return;
    const content = newest.content.slice();
    const place = at % content.length;
    content[place] = (content[place] as number) ^ 1;
    this.kept = [{ header: newest.header, content }, ...rest];
  }
}
