/**
 * The log store of an open data directory. A small append is written to the journal alone. Every other write stores
 * one batch, which includes the journal's appends, and updates the superblock. Each read verifies checksums.
 *
 * Writes run one at a time. After a write fails, the store stops permanently, because it cannot know whether that write
 * reached the disk. Every later call rejects with the same error.
 */
import { errorText, invariant, type Logger, QuorateError } from "@quorate/base";
import {
  asIndex,
  type BatchOperation,
  type BootstrapRecord,
  type Configuration,
  type Entry,
  hasQuorum,
  type Identity,
  type Index,
  incarnationOf,
  type LastIncluded,
  type Lifecycle,
  type LogStore,
  type MemberId,
  nodeIdOf,
  type PeerWatermark,
  type Persist,
  type RestoredState,
  type RollbackReport,
  type SnapshotFiles,
  type SnapshotHeader,
} from "@quorate/raft";
import { equalBytes } from "../bytes.ts";
import type { StoredSnapshot } from "../snapshots/format.ts";
import { FileSnapshotStore, type SnapshotContext } from "../snapshots/snapshotStore.ts";
import {
  duplicateClusterMessage,
  type LogPoint,
  type Membership,
  type Ownership,
  ownershipOf,
  type StateRecord,
} from "../stateRecord.ts";
import { insertions, JournalWriter, withAppends } from "./journal.ts";
import {
  configurationOf,
  endRecordAt,
  pointAt,
  type Ranges,
  type ReadResult,
  readEntries,
  restoredState,
  scanLog,
} from "./read.ts";
import {
  bootstrapKey,
  deletions,
  encodeBootstrap,
  encodeRecord,
  encodeWatermarks,
  entryBytes,
  entryKey,
  maxWatermarks,
  peersKey,
  recordBytes,
  recordGroups,
} from "./records.ts";
import { type Stores, writeBatchAndSuperblock } from "./superblock.ts";
import type { Tail } from "./tail.ts";

/** The stores and their state after crash recovery. */
export interface RecoveredLog {
  readonly stores: Stores;
  /** The directory's path, for messages. */
  readonly location: string;
  /** The `StateRecord` that recovery wrote to disk. */
  readonly record: StateRecord;
  readonly tail: Tail;
  readonly recordEnds: Index[];
  readonly lifecycle: Lifecycle;
  readonly peerWatermarks: Map<MemberId, PeerWatermark>;
  readonly snapshots: SnapshotFiles;
  readonly kept: readonly StoredSnapshot[];
  readonly logger: Logger;
}

/** Records are deleted in batches, so that other writes can run in between. */
const deletesPerBatch = 512;

export class ChainedLog implements LogStore {
  readonly identity: Identity;
  readonly bootCount: number;
  readonly snapshots: FileSnapshotStore;
  readonly #stores: Stores;
  readonly #location: string;
  readonly #tail: Tail;
  /**
   * The index of the last entry in each record of the batch store, in ascending order. A record's key is the index of
   * its last entry, so the record can be deleted without being read.
   */
  readonly #recordEnds: Index[];
  readonly #watermarksByPeer: Map<MemberId, PeerWatermark>;
  readonly #logger: Logger;
  #journal: JournalWriter;
  #record: StateRecord;
  #currentLifecycle: Lifecycle;
  #failure: QuorateError | undefined;
  #lastStep: Promise<void> = Promise.resolve();
  #closing: Promise<void> | undefined;

  constructor(opened: RecoveredLog) {
    const { member, bootCount } = opened.record;
    this.identity = { nodeId: nodeIdOf(member), incarnation: incarnationOf(member) };
    this.bootCount = bootCount;
    this.#stores = opened.stores;
    this.#location = opened.location;
    this.#tail = opened.tail;
    this.#recordEnds = opened.recordEnds;
    this.#watermarksByPeer = opened.peerWatermarks;
    this.#logger = opened.logger;
    this.#journal = new JournalWriter(opened.stores.slots, opened.record);
    this.#record = opened.record;
    this.#currentLifecycle = opened.lifecycle;
    const { snapshots: files, location, logger, kept } = opened;
    const context: SnapshotContext = {
      files,
      location,
      logger,
      chainAt: (lastIncluded) => this.#chainAt(lastIncluded),
      logStart: () => this.#record.lastIncluded,
      membership: () => this.#membership(),
    };
    this.snapshots = new FileSnapshotStore(context, kept);
  }

  get sequence(): number {
    return this.#record.sequence;
  }

  get lifecycle(): Lifecycle {
    return this.#currentLifecycle;
  }

  get peerWatermarks(): ReadonlyMap<MemberId, PeerWatermark> {
    return this.#watermarksByPeer;
  }

  promise(coordinator: MemberId): Promise<void> {
    return this.#enqueue(async () => {
      const lifecycle = this.#currentLifecycle;
      if (lifecycle.kind !== "uninitialized") {
        throw this.#refused(`it already belongs to a cluster (${lifecycle.kind})`);
      }
      if (lifecycle.isJoinOnly) throw this.#refused("it can only join an existing cluster");
      if (lifecycle.promisedTo === coordinator) return;
      if (lifecycle.promisedTo !== undefined) throw this.#refused(promisedElsewhere(lifecycle.promisedTo));
      await this.#commit([], { promisedTo: coordinator });
      this.#currentLifecycle = { kind: "uninitialized", promisedTo: coordinator };
    });
  }

  ruleOutBootstrap(): Promise<void> {
    return this.#enqueue(async () => {
      const lifecycle = this.#currentLifecycle;
      if (lifecycle.kind !== "uninitialized" || lifecycle.isJoinOnly) return;
      await this.#commit([], { isJoinOnly: true });
      this.#currentLifecycle = { ...lifecycle, isJoinOnly: true };
    });
  }

  initialize(bootstrap: BootstrapRecord): Promise<RestoredState> {
    return this.#enqueue(async () => {
      const { bytes, genesis } = encodeBootstrap(bootstrap);
      const lifecycle = this.#currentLifecycle;
      const record = this.#record;
      const { membership } = record;
      if (lifecycle.kind === "initialized") {
        if (equalBytes(encodeBootstrap(lifecycle.bootstrap).bytes, bytes)) return lifecycle.restored;
        throw this.#refused(`it is already a member of cluster ${lifecycle.bootstrap.clusterId}`);
      }
      if (membership !== undefined && membership.genesis !== genesis) {
        throw this.#refused(
          `it was a member of cluster ${membership.clusterId}, which has a different bootstrap record`,
        );
      }
      const put: BatchOperation = { kind: "put", key: bootstrapKey, value: bytes };
      const start: LogPoint = { ...record.lastIncluded, chain: genesis };
      const initial = {
        membership: { clusterId: bootstrap.clusterId, genesis },
        firstVersion: bootstrap.firstVersion,
        lastIncluded: start,
        last: start,
        ...this.#soleVoterIn(bootstrap.configuration, undefined),
      };
      await this.#commit([put], membership === undefined ? initial : {});
      if (membership === undefined) this.#tail.cutTo(start);
      const restored = await this.#restore(bootstrap);
      this.#currentLifecycle = { kind: "initialized", bootstrap, restored };
      return restored;
    });
  }

  write(persist: Persist): Promise<void> {
    return this.#enqueue(async () => {
      invariant(
        this.#currentLifecycle.kind === "initialized",
        "the log is initialized before it is written to",
      );
      const { term, vote, recoveryTarget, truncateFrom, entries } = persist;
      if (isAppend(this.#record, persist) && this.#journal.hasRoomFor(recordBytes(entries))) {
        return this.#append(entries);
      }
      let obsolete: BatchOperation[] = [];
      let kept = this.#tail.last;
      if (truncateFrom !== undefined && truncateFrom <= kept.index) {
        await this.#checkpointNow();
        kept = await this.#pointOf(asIndex(truncateFrom - 1));
        obsolete = await this.#truncateAfter(kept);
      }
      const encoder = new EntryEncoder(kept, entries);
      const changed = entries.findLast(({ kind }) => kind === "configuration");
      const role = changed && this.#soleVoterIn(configurationOf(changed).configuration, recoveryTarget);
      const change = (): Partial<StateRecord> => ({
        term,
        vote,
        recoveryTarget,
        last: encoder.last,
        ...role,
      });
      await this.#commit(concat(obsolete, encoder.operations()), change);
      if (kept.index < this.#tail.last.index) this.#tail.cutTo(kept);
      for (const point of encoder.points) this.#tail.push(point);
      for (const end of encoder.recordEnds) this.#recordEnds.push(end);
    });
  }

  checkpoint(): Promise<void> {
    return this.#enqueue(() => this.#checkpointNow());
  }

  async read(from: Index, to: Index, maxBytes: number): Promise<readonly Entry[]> {
    this.#assertUsable();
    const early = await this.#readNow(from, to, maxBytes);
    if (early.kind === "entries") return early.entries;
    // The first read may have overlapped a truncation, which looks like corruption. Repeat the read at a time when no
    // write is in flight.
    return this.#enqueue(async () => {
      const settled = await this.#readNow(from, to, maxBytes);
      if (settled.kind === "entries") return settled.entries;
      throw this.#checksumFault(settled.fault);
    });
  }

  async compact(upTo: Index): Promise<void> {
    await this.#enqueue(async () => {
      const { index } = this.#record.lastIncluded;
      if (upTo <= index) return;
      const compactableTo = this.snapshots.compactableTo ?? index;
      invariant(upTo <= compactableTo, "compaction stops at the older of two snapshots", {
        upTo,
        compactableTo,
      });
      await this.#commit([], { lastIncluded: await this.#pointOf(upTo) });
    });
    await this.#deleteCompacted();
  }

  async install(header: SnapshotHeader): Promise<RestoredState> {
    const snapshot = this.snapshots.receivedOf(header);
    const { index } = header.lastIncluded;
    const restored = await this.#enqueue(async () => {
      const lifecycle = this.#currentLifecycle;
      invariant(lifecycle.kind === "initialized", "the log is initialized before a snapshot is installed");
      const { lastIncluded } = this.#record;
      invariant(index > lastIncluded.index, "an installed snapshot is newer than the compacted entries", {
        index,
      });
      await this.#checkpointNow();
      await this.#startAtSnapshot(header);
      this.snapshots.installed(snapshot);
      const state = await this.#restore(lifecycle.bootstrap);
      this.#currentLifecycle = { ...lifecycle, restored: state };
      return state;
    });
    await this.#deleteCompacted();
    return restored;
  }

  async recordPeer(peer: MemberId, watermark: PeerWatermark, mustPersist = false): Promise<void> {
    this.#assertUsable();
    const known = this.#watermarksByPeer.get(peer) ?? { runId: "", bootCount: 0, sequence: 0 };
    const raised: PeerWatermark = {
      runId: watermark.runId,
      bootCount: Math.max(known.bootCount, watermark.bootCount),
      sequence: Math.max(known.sequence, watermark.sequence),
    };
    this.#watermarksByPeer.delete(peer);
    this.#watermarksByPeer.set(peer, raised);
    for (const oldest of this.#watermarksByPeer.keys()) {
      if (this.#watermarksByPeer.size <= maxWatermarks) break;
      this.#watermarksByPeer.delete(oldest);
    }
    if (!mustPersist && raised.bootCount === known.bootCount && raised.runId === known.runId) return;
    await this.#enqueue(async () => {
      const { bytes, checksum } = encodeWatermarks(this.#watermarksByPeer);
      await this.#commit([{ kind: "put", key: peersKey, value: bytes }], { peersChecksum: checksum });
    });
  }

  get rollbackReport(): RollbackReport | undefined {
    return this.#record.rollbackReport;
  }

  setRollbackReport(rollbackReport: RollbackReport | undefined): Promise<void> {
    return this.#enqueue(() => this.#commit([], { rollbackReport }));
  }

  get isRestoring(): boolean {
    return this.#record.isRestoring === true;
  }

  setRestoring(isRestoring: boolean): Promise<void> {
    return this.#enqueue(() => this.#commit([], { isRestoring: isRestoring || undefined }));
  }

  markDuplicate(address: string): Promise<void> {
    return this.#enqueue(() => this.#commit([], { duplicateOf: address }));
  }

  duplicateMessage(address: string): string {
    return duplicateClusterMessage(address);
  }

  close(): Promise<void> {
    if (this.#closing !== undefined) return this.#closing;
    this.#lastStep = this.#lastStep.then(() => this.#finishWriting());
    this.#closing = this.#lastStep
      .then(() => this.snapshots.close())
      .finally(() => this.#stores.slots.close())
      .finally(() => this.#stores.batches.close());
    return this.#closing;
  }

  /** A failure of the last checkpoint is only logged, because the next start finds the entries in the journal. */
  async #finishWriting(): Promise<void> {
    const location = this.#location;
    if (this.#failure !== undefined) return;
    await this.#checkpointNow().catch((error: unknown) =>
      this.#logger.warn({ location, err: error }, errorText(error)),
    );
    this.#failure ??= new QuorateError("CLOSED", `The log in ${location} is closed.`);
  }

  /**
   * Atomically moves the start of the log to the snapshot. Keeps the entries after the snapshot only if the log
   * contains the snapshot's last entry.
   */
  async #startAtSnapshot({ lastIncluded, chain, configuration }: SnapshotHeader): Promise<void> {
    const record = this.#record;
    const start: LogPoint = { ...lastIncluded, chain };
    const before = record.last.index < start.index ? undefined : await this.#pointOf(start.index);
    const follows = before?.term === start.term;
    if (follows && before.chain !== chain) {
      throw this.#checksumFault(`entry ${start.index} does not match the snapshot's last entry`);
    }
    const obsolete = follows ? [] : deletions(this.#recordEnds.splice(this.#recordsUpTo(start.index)));
    const isNewTerm = start.term > record.term;
    await this.#commit(obsolete, {
      lastIncluded: start,
      last: follows ? record.last : start,
      term: isNewTerm ? start.term : record.term,
      vote: isNewTerm ? undefined : record.vote,
      ...(!follows && this.#soleVoterIn(configuration.configuration, record.recoveryTarget)),
    });
    if (!follows) this.#tail.restart(start);
  }

  /**
   * A recovering node receives old configurations again, so they do not count. A truncation needs no update, because
   * every leader that follows a sole voter has all of that voter's entries.
   */
  #soleVoterIn(
    configuration: Configuration,
    recoveryTarget: StateRecord["recoveryTarget"],
  ): Pick<StateRecord, "isSoleVoter"> {
    const isSole = hasQuorum(configuration, (id) => id === this.#record.member);
    return { isSoleVoter: (isSole && recoveryTarget === undefined) || undefined };
  }

  /** Returns the number of records that end at or before `index`. */
  #recordsUpTo(index: Index): number {
    return this.#recordEnds.findLastIndex((end) => end <= index) + 1;
  }

  /** Returns the operations that remove the entries after `kept`. The caller must commit these operations. */
  async #truncateAfter(kept: LogPoint): Promise<BatchOperation[]> {
    const removed = deletions(this.#recordEnds.splice(this.#recordsUpTo(kept.index)));
    if (kept.index === this.#record.lastIncluded.index || kept.index === this.#recordEnds.at(-1)) {
      return removed;
    }
    const shortened = await this.#guardRead(endRecordAt(this.#stores.batches, kept));
    if (shortened === undefined) throw this.#checksumFault(`entry ${kept.index} is missing or corrupt`);
    this.#recordEnds.push(kept.index);
    return [...removed, ...shortened];
  }

  /** Deletes the records that contain only compacted entries. */
  async #deleteCompacted(): Promise<void> {
    const ends = this.#recordEnds.splice(0, this.#recordsUpTo(this.#record.lastIncluded.index));
    for (let at = 0; at < ends.length; at += deletesPerBatch) {
      const some = ends.slice(at, at + deletesPerBatch);
      await this.#enqueue(() =>
        this.#guardWrite(
          this.#stores.batches.write(deletions(some)),
          `Removing entries up to ${some.at(-1)} from`,
        ),
      );
    }
    const last = ends.at(-1);
    if (last === undefined || this.#closing !== undefined) return;
    // Do not enqueue this step, because it takes long and later writes do not depend on it.
    const reclaimed = this.#stores.batches.reclaim?.(entryKey(asIndex(0)), entryKey(asIndex(last + 1)));
    if (reclaimed !== undefined) await this.#guardWrite(reclaimed, "Freeing space in");
  }

  async #chainAt({ index, term }: LastIncluded): Promise<number> {
    const point = await this.#enqueue(() => this.#pointOf(index));
    invariant(point.term === term, "the snapshot's last entry is in the log", { index, term });
    return point.chain;
  }

  #membership(): Membership & Ownership {
    const { membership } = this.#record;
    invariant(membership !== undefined, "only a member has snapshots");
    return { ...membership, ...ownershipOf(this.#record) };
  }

  /** Returns the records of the database and the journal. The result stays valid during a checkpoint. */
  #records(): Ranges {
    return withAppends(this.#stores.batches, this.#journal.appends);
  }

  #readNow(from: Index, to: Index, maxBytes: number): Promise<ReadResult> {
    if (from <= this.#record.lastIncluded.index) return Promise.resolve({ kind: "entries", entries: [] });
    const end = asIndex(Math.min(to, this.#tail.last.index));
    return this.#guardRead(readEntries(this.#records(), this.#tail, from, end, maxBytes));
  }

  async #restore(bootstrap: BootstrapRecord): Promise<RestoredState> {
    const { lastIncluded, last } = this.#record;
    const scan = await this.#guardRead(scanLog(this.#stores.batches, lastIncluded, last));
    if (scan.fault !== undefined) throw this.#checksumFault(scan.fault);
    return restoredState(this.#record, bootstrap, scan, this.snapshots.kept[0]);
  }

  /** `index` must be between `lastIncluded` and the end of the log, inclusive. */
  async #pointOf(index: Index): Promise<LogPoint> {
    const { lastIncluded, last } = this.#record;
    invariant(index >= lastIncluded.index && index <= last.index, "the entry is in the log", {
      index,
      lastIncluded,
    });
    if (index === lastIncluded.index) return lastIncluded;
    const point = await this.#guardRead(pointAt(this.#records(), this.#tail, index));
    if (point !== undefined) return point;
    throw this.#checksumFault(`entry ${index} is missing or corrupt`);
  }

  /** Stops the store permanently if the read fails, as `guardWrite` does for writes. */
  async #guardRead<T>(result: Promise<T>): Promise<T> {
    try {
      return await result;
    } catch (cause) {
      throw this.#fail(`Reading ${this.#location} failed (${errorText(cause)}).`, cause);
    }
  }

  async #checkpointNow(): Promise<void> {
    if (this.#journal.appends.length > 0) await this.#commit([], {});
  }

  /**
   * Writes the journal's appends and `operations` to the database, and begins a new generation. If `change` is a
   * function, it is called after `operations` has been consumed.
   */
  async #commit(
    operations: Iterable<BatchOperation>,
    change: Partial<StateRecord> | (() => Partial<StateRecord>),
  ): Promise<void> {
    const before = this.#record;
    const sequence = before.sequence + 1;
    const recordOf = (): StateRecord => ({
      ...before,
      ...(typeof change === "function" ? change() : change),
      sequence,
      generation: before.generation + 1,
    });
    const appends = this.#journal.merged();
    const written = writeBatchAndSuperblock(this.#stores, concat(insertions(appends), operations), recordOf);
    this.#record = await this.#guardWrite(written, `Write ${sequence} to`);
    for (const { last } of appends) this.#recordEnds.push(last.index);
    this.#journal = new JournalWriter(this.#stores.slots, this.#record);
  }

  async #append(entries: readonly Entry[]): Promise<void> {
    const { generation } = this.#record;
    const sequence = this.#record.sequence + 1;
    const encoder = new EntryEncoder(this.#tail.last, entries);
    const bytes = encoder.encode(entries);
    const { last } = encoder;
    const written = this.#journal.write({ generation, sequence, last, entries: bytes });
    await this.#guardWrite(written, `Write ${sequence} to`);
    this.#record = { ...this.#record, sequence, last };
    for (const point of encoder.points) this.#tail.push(point);
  }

  async #guardWrite<T>(result: Promise<T>, action: string): Promise<T> {
    try {
      return await result;
    } catch (cause) {
      throw this.#fail(
        `${action} ${this.#location} failed (${errorText(cause)}). The write was not ` +
          "acknowledged, but it may have reached the disk.",
        cause,
      );
    }
  }

  #fail(message: string, cause: unknown): QuorateError {
    const advice = "The node is stopping. Check for a full or failing disk, then restart the node.";
    this.#failure ??= new QuorateError("STORAGE_FAILED", `${message} ${advice}`, {
      outcome: "unknown",
      cause,
    });
    return this.#failure;
  }

  #checksumFault(fault: string): QuorateError {
    return this.#fail(`Checksum failure in ${this.#location}: ${fault}.`, undefined);
  }

  #refused(reason: string): QuorateError {
    return new QuorateError("CONFLICT", `Node ${this.identity.nodeId} rejected the bootstrap: ${reason}.`);
  }

  #assertUsable(): void {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#closing !== undefined) {
      throw new QuorateError("CLOSED", `The log in ${this.#location} is closed.`);
    }
  }

  /** Runs steps one at a time in call order. No step runs after a failure. */
  #enqueue<T>(step: () => Promise<T>): Promise<T> {
    const result = this.#lastStep.then(() => {
      if (this.#failure !== undefined) throw this.#failure;
      return step();
    });
    this.#lastStep = result.then(
      () => undefined,
      // Ignore the error here. The caller receives it through `result`, and a permanent error is also in `failure`.
      () => undefined,
    );
    return result;
  }
}

/** Returns true if the write only appends entries, and leaves the membership as it is. */
function isAppend(record: StateRecord, persist: Persist): boolean {
  const { term, vote, recoveryTarget, truncateFrom, entries } = persist;
  if (term !== record.term || vote !== record.vote || truncateFrom !== undefined) return false;
  if (recoveryTarget !== undefined || record.recoveryTarget !== undefined) return false;
  return entries.length > 0 && entries.every(({ kind }) => kind !== "configuration");
}

function* concat<T>(first: Iterable<T>, then: Iterable<T>): Generator<T, void> {
  yield* first;
  yield* then;
}

function promisedElsewhere(coordinator: MemberId): string {
  return (
    `it has already promised to join coordinator ${coordinator}. ` +
    "The node has no data yet, so you can delete its data directory to reset the node"
  );
}

/**
 * Encodes entries lazily, while the batch is being written, so that a large batch is not encoded in a single turn of
 * the event loop.
 */
class EntryEncoder {
  /** The points of the entries encoded so far. */
  readonly points: LogPoint[] = [];
  readonly recordEnds: Index[] = [];
  readonly #entries: readonly Entry[];
  #end: LogPoint;

  constructor(after: LogPoint, entries: readonly Entry[]) {
    let { index } = after;
    for (const entry of entries) {
      invariant(entry.index === index + 1, "entries are consecutive", { after: index, index: entry.index });
      index = entry.index;
    }
    this.#end = after;
    this.#entries = entries;
  }

  /** The point of the last encoded entry. */
  get last(): LogPoint {
    return this.#end;
  }

  /** Yields the operations that store the entries. Call this method only once. */
  *operations(): Generator<BatchOperation, void> {
    for (const group of recordGroups(this.#entries, entryBytes)) {
      const value = this.encode(group);
      yield { kind: "put", key: entryKey(this.#end.index), value };
    }
  }

  /** Encodes the next entries as one record. */
  encode(group: readonly Entry[]): Uint8Array {
    const { bytes, chains } = encodeRecord(group, this.#end.chain);
    group.forEach(({ index, term }, at) => {
      this.#end = { index, term, chain: chains[at]! };
      this.points.push(this.#end);
    });
    this.recordEnds.push(this.#end.index);
    return bytes;
  }
}
