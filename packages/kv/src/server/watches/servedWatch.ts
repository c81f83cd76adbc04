/**
 * The server side of one watch: its filter, position and flow control window.
 *
 *     starting ─► live ◄─► behind          live: receives each revision as it is applied
 *                  └── both ─► ended       behind: waits for room, or catches up from the history
 *
 * A watch has no queue. Undelivered changes are read from the history, and the watch fails if they have been
 * compacted.
 */
import {
  changeBytes,
  type KeyRange,
  maxChangesBytes,
  maxChangesInResponse,
  passes,
  type ResponseBody,
  type WatchedChange,
  type WatchFilter,
  type WatchRequest,
  watchWindowBytes,
} from "@quorate/client/protocol";
import type { PairChange } from "../../machine/index.ts";

/** The connection that receives a watch's responses. */
export interface WatchSink {
  /** Returns true if a response of `bytes` may be sent now. Otherwise the sink resumes its watches later. */
  awaitRoom(bytes: number): boolean;
  send(watch: number, body: ResponseBody): void;
  /** Called after the watch's last response. */
  ended(watch: ServedWatch): void;
}

export class ServedWatch {
  readonly id: number;
  readonly range: KeyRange;
  readonly sink: WatchSink;
  state: "starting" | "live" | "behind" | "ended" = "starting";
  /** All lower revisions have been delivered. For a live watch, this is only a lower bound. */
  next: number;
  /** The distance from the oldest revision to `next` at the last check. It shrinks if the client is too slow. */
  headroom = 0;
  readonly #filter: WatchFilter;
  readonly #previous: boolean;
  /** The number of changes of revision `next` that were sent before the connection filled up. */
  #sentOfNext = 0;
  #sentBytes = 0;
  #consumedBytes = 0;

  constructor(id: number, { range, from, filter, previous }: WatchRequest, sink: WatchSink) {
    this.id = id;
    this.range = range;
    this.next = from;
    this.sink = sink;
    this.#filter = filter;
    this.#previous = previous;
  }

  /** A partly sent revision ignores the window, because clients consume only whole revisions. */
  get hasRoom(): boolean {
    const isOpen = this.#sentOfNext > 0 || this.#sentBytes - this.#consumedBytes < watchWindowBytes;
    return isOpen && this.sink.awaitRoom(0);
  }

  /**
   * Records the total bytes that the client has consumed. Returns false if the total decreases or exceeds the
   * bytes sent.
   */
  consumed(bytes: number): boolean {
    if (bytes > this.#sentBytes || bytes < this.#consumedBytes) return false;
    this.#consumedBytes = bytes;
    return true;
  }

  wants(change: PairChange): boolean {
    return passes(this.#filter, change.after === undefined);
  }

  /**
   * Sends the changes of one revision, in several parts if necessary. Returns false if the connection is
   * full. Another call with the same revision then resumes after the last part sent.
   */
  deliver(revision: number, changes: readonly PairChange[]): boolean {
    this.next = revision;
    let part: WatchedChange[] = [];
    let partBytes = 0;
    for (let at = this.#sentOfNext; at < changes.length; at += 1) {
      const { key, before, after } = changes[at] as PairChange;
      const change = { key, pair: after, previous: this.#previous ? before : undefined };
      const bytes = changeBytes(change);
      if (part.length > 0 && (partBytes + bytes > maxChangesBytes || part.length >= maxChangesInResponse)) {
        if (!this.sink.awaitRoom(partBytes)) return false;
        this.#send({ kind: "changed", revision, changes: part, more: true }, partBytes);
        this.#sentOfNext = at;
        part = [];
        partBytes = 0;
      }
      part.push(change);
      partBytes += bytes;
    }
    if (!this.sink.awaitRoom(partBytes)) return false;
    this.#send({ kind: "changed", revision, changes: part, more: false }, partBytes);
    this.#sentOfNext = 0;
    this.next = revision + 1;
    return true;
  }

  #send(body: ResponseBody, bytes: number): void {
    this.#sentBytes += bytes;
    this.sink.send(this.id, body);
  }

  end(body: ResponseBody): void {
    this.state = "ended";
    this.sink.send(this.id, body);
    this.sink.ended(this);
  }
}
