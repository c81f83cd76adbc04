/**
 * Delivers changes to a node's watches: each revision in order, complete and exactly once.
 *
 * Live watches receive each revision after it is applied. A watch is behind if it starts in the past or was
 * blocked by flow control. All watches that are behind share one scan of the history, called a walk, even if thousands
 * of them reconnect at once. Live delivery and the walk both run on the node's scheduler, and each step serves one
 * watch for each of a few small revisions. Any watch may be added or removed between two steps.
 *
 * A watch never goes backwards. If its start revision is ahead of this node, the watch waits for the node to catch up.
 */
import type { Scheduler, Steps, WorkQueue } from "@quorate/base";
import {
  changeBytes,
  type KeyRange,
  maxChangesBytes,
  maxChangesInResponse,
  pairOverheadBytes,
  passes,
  type ResponseBody,
  type WatchedChange,
  type WatchFilter,
  type WatchRequest,
  watchWindowBytes,
} from "@quorate/protocol";
import {
  type Change,
  pairOf,
  type RevisionRecord,
  recordAfter,
  recordsAfter,
  type StoreState,
} from "../../machine/index.ts";
import { type Account, unitsOf } from "../access/accounts.ts";
import { candidatesOf, type Selector, wantedAtOnce, wantedOf } from "./selection.ts";
import { WatchIndex } from "./watchIndex.ts";

export interface WatchHubPorts {
  readonly scheduler: Scheduler;
  /** Returns the current state, which changes completely when a snapshot is installed. */
  readonly store: () => StoreState;
}

/** A group of watches that receive revisions together. */
interface Walk {
  readonly watches: WatchIndex<ServedWatch>;
  /** The last revision whose delivery has started. */
  at: number;
}

/** Maximum size of the revisions buffered for live watches. Above it, further revisions are read from the history. */
const maxBufferedBytes = 4_194_304;
/** Live delivery counts as lagging if it is more than this many revisions behind the store. */
const maxLiveLag = 1_024;
/**
 * If live delivery is lagging and a revision affects more than this many watches, those watches switch to reading the
 * history. The remaining live watches can then catch up.
 */
const largeGroup = 64;
/** The walk looks up this many changes at a time. */
const changesPerLookup = 64;
/** The walk goes on to the next revision in the same step, unless the step has sent this many bytes. */
const stepBytes = 8_192;

export class WatchHub {
  /** Live watches have received everything up to this revision. */
  deliveredRevision: number;
  readonly #ports: WatchHubPorts;
  readonly #liveQueue: WorkQueue;
  readonly #walkQueue: WorkQueue;
  readonly #live: Walk;
  readonly #behind: Walk = { watches: new WatchIndex(), at: 0 };
  /** Unblocked watches that wait for the next scan of the history. */
  readonly #waiting: Set<ServedWatch> = new Set();
  /** Watches that are blocked by flow control. */
  readonly #parked: Set<ServedWatch> = new Set();
  #appliedRevision: number;
  #bufferedBytes = 0;
  #liveReadsHistory = false;
  #isWalking = false;

  constructor(ports: WatchHubPorts, owner?: Account) {
    const { revision } = ports.store();
    this.#ports = ports;
    this.#liveQueue = ports.scheduler.queue("node", undefined, () => owner);
    this.#walkQueue = ports.scheduler.queue("node", undefined, () => owner);
    this.#live = { watches: new WatchIndex(), at: revision };
    this.#appliedRevision = revision;
    this.deliveredRevision = revision;
  }

  /** The number of active watches. */
  get size(): number {
    return this.#live.watches.size + this.#behind.watches.size + this.#waiting.size + this.#parked.size;
  }

  /**
   * Must be called after each applied entry, before the next one. All hubs get the same `shared` object, so that they
   * read a large revision only once.
   */
  applied(shared: { record?: RevisionRecord | undefined; bytes?: number }): void {
    const { revision, history } = this.#ports.store();
    const previous = this.#appliedRevision;
    this.#appliedRevision = revision;
    if (revision === previous || this.#liveReadsHistory) return;
    if (this.#live.watches.size === 0 && this.#bufferedBytes === 0) {
      this.#live.at = revision;
      this.deliveredRevision = revision;
    } else if (this.#bufferedBytes > maxBufferedBytes) this.replaced();
    else {
      // Buffer the record now, because it may be compacted before it is delivered.
      shared.record ??= recordAfter(history, previous) ?? { revision, parts: [] };
      shared.bytes ??= recordBytes(shared.record);
      this.#bufferedBytes += shared.bytes;
      this.#liveQueue.run(this.#deliverBuffered(shared.record, shared.bytes));
    }
  }

  /** Switches live delivery to reading revisions from the history. Must be called after a snapshot is installed. */
  replaced(): void {
    this.#appliedRevision = this.#ports.store().revision;
    if (this.#liveReadsHistory) return;
    this.#liveReadsHistory = true;
    this.#liveQueue.run(this.#catchUpLive());
  }

  /** Starts a watch at `watch.next`, which must be at least 1. */
  begin(watch: ServedWatch): void {
    const { oldestRevision } = this.#ports.store().history;
    watch.headroom = this.#headroomOf(watch);
    if (watch.next > oldestRevision) {
      watch.sink.send(watch.id, { kind: "watching", revision: watch.next - 1 });
    }
    this.#activate(watch);
  }

  /** Resumes a blocked watch if flow control allows it to send again. */
  resume(watch: ServedWatch): void {
    if (!this.#parked.has(watch) || !watch.hasRoom) return;
    this.#parked.delete(watch);
    this.#activate(watch);
  }

  /**
   * Ends the blocked watches whose next revision has been compacted or soon will be. If a watch ends before the
   * compaction, its client can still resume without missing a change. Called periodically. A watch that is far behind
   * but catching up is not ended.
   */
  *endSlow(): Steps {
    for (const watch of [...this.#parked]) {
      yield;
      if (!this.#parked.has(watch)) continue;
      const { revision, history } = this.#ports.store();
      const { oldestRevision } = history;
      const headroom = this.#headroomOf(watch);
      const isFallingBehind = headroom < watch.headroom;
      watch.headroom = headroom;
      if (watch.next <= oldestRevision) this.end(watch, { kind: "compacted", oldestRevision });
      else if (isFallingBehind && headroom < (revision - oldestRevision) / 4) {
        this.end(watch, { kind: "overflowed", revision: watch.next });
      }
    }
  }

  remove(watch: ServedWatch): void {
    watch.close();
    this.#live.watches.remove(watch);
    this.#behind.watches.remove(watch);
    this.#waiting.delete(watch);
    this.#parked.delete(watch);
  }

  end(watch: ServedWatch, body: ResponseBody): void {
    this.remove(watch);
    watch.end(body);
  }

  *endAll(body: ResponseBody): Steps {
    for (const watch of this.#all()) if (watch.state !== "ended") yield this.end(watch, body);
  }

  stop(): void {
    for (const watch of this.#all()) this.remove(watch);
  }

  #all(): ServedWatch[] {
    return [...this.#live.watches, ...this.#behind.watches, ...this.#waiting, ...this.#parked];
  }

  #activate(watch: ServedWatch): void {
    const { oldestRevision } = this.#ports.store().history;
    if (watch.next <= oldestRevision) {
      this.end(watch, { kind: "compacted", oldestRevision });
    } else if (watch.next > this.#live.at) {
      watch.state = "live";
      this.#live.watches.add(watch);
    } else {
      watch.state = "behind";
      this.#waiting.add(watch);
      if (this.#isWalking) return;
      this.#isWalking = true;
      this.#walkQueue.run(this.#catchUpWaiting());
    }
  }

  *#deliverBuffered(record: RevisionRecord, bytes: number): Steps {
    yield* this.#deliver([record], this.#live);
    this.#bufferedBytes -= bytes;
  }

  *#catchUpLive(): Steps {
    yield* this.#readHistory(this.#live);
    this.deliveredRevision = this.#live.at;
    this.#liveReadsHistory = false;
  }

  *#catchUpWaiting(): Steps {
    const walk = this.#behind;
    while (this.#waiting.size > 0) {
      walk.at = Infinity;
      for (const watch of this.#waiting) {
        this.#waiting.delete(watch);
        walk.watches.add(watch);
        walk.at = Math.min(walk.at, watch.next - 1);
        yield;
      }
      // The store may advance between two steps, so read the history again before making each watch live.
      for (const watch of walk.watches) {
        yield* this.#readHistory(walk);
        if (!walk.watches.has(watch)) continue;
        walk.watches.remove(watch);
        watch.next = Math.max(watch.next, walk.at + 1);
        yield this.#activate(watch);
      }
    }
    this.#isWalking = false;
  }

  /** Delivers revisions from the history. When the generator returns, `walk` is at the store's current revision. */
  *#readHistory(walk: Walk): Steps {
    while (walk.watches.size > 0) {
      const { history, revision } = this.#ports.store();
      // After its slowest watch has been blocked, the walk need not visit the revisions that the others already have.
      if (walk === this.#behind && walk.watches.size <= changesPerLookup) {
        walk.at = Math.max(walk.at, Math.min(revision, ...Array.from(walk.watches, ({ next }) => next - 1)));
      }
      if (history.oldestRevision > walk.at) {
        yield* this.#dropCompacted(walk, history.oldestRevision);
        continue;
      }
      const records = recordsAfter(history, walk.at, changesPerLookup);
      if (records.length === 0) break;
      yield* this.#deliver(records, walk);
      yield;
    }
    walk.at = this.#ports.store().revision;
  }

  /** Ends the watches whose next revision is no longer in the history. */
  *#dropCompacted(walk: Walk, oldestRevision: number): Steps {
    walk.at = oldestRevision;
    for (const watch of walk.watches) {
      if (watch.next <= oldestRevision) this.end(watch, { kind: "compacted", oldestRevision });
      yield;
    }
  }

  *#deliver(records: readonly RevisionRecord[], walk: Walk): Steps {
    const { watches } = walk;
    const isLive = walk === this.#live;
    let room = stepBytes;
    for (const { revision, parts } of records) {
      if (room <= 0) {
        yield;
        room = stepBytes;
      }
      walk.at = revision;
      const candidates = candidatesOf(parts, watches);
      const demotes =
        isLive && candidates.length > largeGroup && this.#appliedRevision - revision > maxLiveLag;
      const selectors: Selector[] = [];
      // Even a watch that is skipped takes a little time.
      room -= candidates.length;
      let served = 0;
      for (const watch of candidates) {
        if (revision < watch.next) continue;
        if (served++ > 0) yield;
        const few = wantedAtOnce(parts, watch);
        const wanted = few ?? (yield* wantedOf(parts, selectors, watch, () => watches.has(watch)));
        const { sentBytes } = watch;
        while (wanted.length > 0 && watch.next <= revision && watches.has(watch)) {
          if (demotes || !watch.hasRoom || !watch.deliver(revision, wanted)) {
            this.#park(watch, watches, revision);
            if (demotes) this.resume(watch);
          } else if (watch.next === revision) {
            yield;
          }
        }
        room -= few === undefined ? stepBytes : watch.sentBytes - sentBytes;
      }
      if (isLive) this.deliveredRevision = revision;
    }
  }

  #park(watch: ServedWatch, watches: WatchIndex<ServedWatch>, revision: number): void {
    watches.remove(watch);
    watch.next = revision;
    if (watch.state === "live") watch.headroom = this.#headroomOf(watch);
    watch.state = "behind";
    this.#parked.add(watch);
  }

  #headroomOf({ next }: ServedWatch): number {
    return next - this.#ports.store().history.oldestRevision;
  }
}

/**
 * Estimates the memory that a buffered record uses, including the task that delivers it. Stops counting once the record
 * fills the buffer.
 */
function recordBytes({ parts }: RevisionRecord): number {
  let bytes = 512;
  for (const changes of parts) {
    if (bytes > maxBufferedBytes) break;
    for (const { key, before, after } of changes) {
      bytes += pairOverheadBytes + key.length + (before?.value.length ?? 0) + (after?.value.length ?? 0);
    }
  }
  return bytes;
}

/** The connection that receives a watch's responses. */
export interface WatchSink {
  /**
   * Returns true if a response of size `bytes` may be sent now. If this method returns false, the sink resumes its
   * watches when the connection has room again.
   */
  awaitRoom(bytes: number): boolean;
  send(watch: number, body: ResponseBody): void;
  /** Called after the watch's last response. */
  ended(watch: ServedWatch): void;
}

/**
 * The server side of one watch: its filter, next revision and flow control window.
 *
 *     starting ─► live ◄─► behind          live: receives each revision as it is applied
 *                  └── both ─► ended       behind: waits for room, or catches up from the history
 *
 * A watch has no queue. Undelivered changes are read from the history, and the watch fails if they have been
 * compacted.
 */
export class ServedWatch {
  readonly id: number;
  readonly range: KeyRange;
  readonly sink: WatchSink;
  readonly account: Account;
  /** Undefined until the watch has started. */
  hub: WatchHub | undefined;
  state: "starting" | "live" | "behind" | "ended" = "starting";
  /**
   * The lowest revision that the watch may still have to deliver. Revisions that do not affect a live watch do not
   * advance this field.
   */
  next: number;
  /**
   * The distance from the oldest revision in the history to `next`, as of the last check. The distance shrinks if the
   * client reads too slowly.
   */
  headroom = 0;
  sentBytes = 0;
  readonly #filter: WatchFilter;
  readonly #previous: boolean;
  /** The number of changes in revision `next` that have been sent. */
  #sentOfNext = 0;
  #consumedBytes = 0;

  constructor(
    id: number,
    { range, from, filter, previous }: WatchRequest,
    sink: WatchSink,
    account: Account,
  ) {
    this.id = id;
    this.range = range;
    this.next = from;
    this.sink = sink;
    this.#filter = filter;
    this.#previous = previous;
    this.account = account;
    this.#count(1);
  }

  /**
   * True if flow control allows the watch to send. The window does not apply to a partly sent revision. A client
   * consumes only whole revisions, so it could not free any space in the window until it had received the rest.
   */
  get hasRoom(): boolean {
    const isOpen = this.#sentOfNext > 0 || this.sentBytes - this.#consumedBytes < watchWindowBytes;
    return isOpen && this.sink.awaitRoom(0);
  }

  /**
   * Records the total bytes that the client has consumed. Returns false if the total decreases or exceeds the
   * bytes sent.
   */
  consumed(bytes: number): boolean {
    if (bytes > this.sentBytes || bytes < this.#consumedBytes) return false;
    this.#consumedBytes = bytes;
    return true;
  }

  wants(change: Change): boolean {
    return passes(this.#filter, change.after === undefined);
  }

  /** Sends the next part of a revision, and advances `next` after the last part. Returns false if there is no room. */
  deliver(revision: number, changes: readonly Change[]): boolean {
    const part: WatchedChange[] = [];
    let partBytes = 0;
    for (let at = this.#sentOfNext; at < changes.length && part.length < maxChangesInResponse; at += 1) {
      const { key, before, after } = changes[at] as Change;
      const previous = this.#previous ? before && pairOf(before) : undefined;
      const change = { key, pair: after && pairOf(after), previous };
      const bytes = changeBytes(change);
      if (part.length > 0 && partBytes + bytes > maxChangesBytes) break;
      part.push(change);
      partBytes += bytes;
    }
    if (!this.sink.awaitRoom(partBytes)) return false;
    const more = this.#sentOfNext + part.length < changes.length;
    this.#sentOfNext = more ? this.#sentOfNext + part.length : 0;
    this.next = more ? revision : revision + 1;
    this.sentBytes += partBytes;
    this.sink.send(this.id, { kind: "changed", revision, changes: part, more });
    return true;
  }

  #count(sign: 1 | -1): void {
    this.account.add("watches", sign * unitsOf(this.range.from.length + this.range.to.length));
  }

  /** Ends the watch without a response. Idempotent. */
  close(): void {
    if (this.state !== "ended") this.#count(-1);
    this.state = "ended";
  }

  end(body: ResponseBody): void {
    this.close();
    this.sink.send(this.id, body);
    this.sink.ended(this);
  }
}
