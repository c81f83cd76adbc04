/**
 * The watches of one stream. Events are not queued for a slow watch. Instead, the watch catches up from the store's
 * history, and is canceled if that history has been compacted.
 */

import { AbortScope, type Steps, scheduled, Timer } from "@quorate/base";
import { idKey, mayRead, type ResponseBody, type WatchedChange } from "@quorate/protocol";
import type { BackendWatch } from "../backend.ts";
import { etcdError } from "../errors.ts";
import { sizeOf } from "../wire/fields.ts";
import type { Decoded, Message } from "../wire/schema.ts";
import type { Call, Handler } from "./call.ts";
import type { Context } from "./context.ts";
import { keyValueOf, rangeOf } from "./kv.ts";

interface Part {
  readonly events: Message<"Event">[];
  bytes: number;
}

interface Watch {
  readonly id: bigint;
  readonly source: BackendWatch;
  readonly notifies: boolean;
  readonly fragments: boolean;
  /** False if the client set both the NOPUT and the NODELETE filter. */
  readonly wantsEvents: boolean;
  isIdle: boolean;
  /** The events of a revision whose last part has not arrived yet, in one part for each response. */
  readonly parts: Part[];
  partsBytes: number;
}

/** The `watch_id` of a response that does not belong to a particular watch. */
const noWatch = -1n;
const notifyIntervalMs = 5_000;
const progressRetryMs = 20;
const memoryRetryMs = 100;
const maxProgressDue = 1_024;
const maxCompactedIds = 1_024;
/** Held events do not count as unsent bytes yet, so only small revisions are held, and only a few on each stream. */
const maxHeldRevisionBytes = 4_096;
const maxHeldBytes = 131_072;
/** The `sizeOf` of a response without its events. */
const envelopeBytes = 128;
/** The `sizeOf` of an event without its keys and values. */
const eventBytes = 64;

export class WatchStream implements Handler<"Watch"> {
  readonly #context: Context;
  readonly #call: Call<"Watch">;
  readonly #watches = new Map<string, Watch>();
  /**
   * The ids of watches that ended because of compaction. As in etcd, such an id cannot be reused until the client
   * cancels the watch.
   */
  readonly #compacted = new Set<string>();
  #nextId = 0n;
  /** For each unanswered progress request, the store's revision when the request arrived. */
  readonly #progressDue: number[] = [];
  /** As in etcd, a watch that catches up gets several revisions in one response. They wait here for at most a turn. */
  readonly #held = new Map<Watch, Part & { revision: number }>();
  #heldBytes = 0;
  #isResuming = false;
  readonly #scope: AbortScope = new AbortScope();
  readonly #retryTimer: Timer;
  readonly #notifyTimer: Timer;
  readonly #resumeTimer: Timer;

  constructor(context: Context, call: Call<"Watch">) {
    this.#context = context;
    this.#call = call;
    this.#retryTimer = new Timer(context.backend.clock, this.#scope);
    this.#notifyTimer = new Timer(context.backend.clock, this.#scope);
    this.#resumeTimer = new Timer(context.backend.clock, this.#scope);
  }

  async handle({ create_request, cancel_request, progress_request }: Decoded<"WatchRequest">): Promise<void> {
    if (create_request !== undefined) await this.#create(create_request);
    else if (cancel_request !== undefined) this.#cancel(cancel_request.watch_id);
    else if (progress_request !== undefined && this.#progressDue.length < maxProgressDue) {
      this.#progressDue.push(this.#context.backend.store.revision);
      await scheduled(this.#call.queue, () => this.#answerProgress(progressRetryMs));
    }
  }

  /** Watches continue after the client has closed its side of the stream. */
  finish(): void {}

  resume(): void {
    if (this.#isResuming) return;
    this.#isResuming = true;
    this.#call.queue.run(this.#resumeEach());
  }

  close(): void {
    this.#scope.abort();
    this.#context.backend.node.scheduler.queue("node").run(this.#removeEach());
  }

  *#resumeEach(): Steps {
    this.#isResuming = false;
    for (const { source } of this.#watches.values()) yield source.resume();
  }

  *#removeEach(): Steps {
    for (const { source } of this.#watches.values()) yield source.remove();
  }

  async #create(request: Decoded<"WatchCreateRequest">): Promise<void> {
    const { backend, guard } = this.#context;
    const { watch_id: chosen, range_end, start_revision, filters } = request;
    const key = request.key || "\0";
    const range = rangeOf({ key, range_end });
    const refuse = (cancel_reason: string): void =>
      this.#send({ watch_id: noWatch, created: true, canceled: true, cancel_reason });
    if (!(await this.#context.permits("watch", [mayRead(range)]))) {
      return refuse(`rpc error: code = PermissionDenied desc = ${etcdError("permissionDenied").message}`);
    }
    if (this.#call.isEnded) return;
    if (range_end !== "" && range_end !== "\0" && key >= range_end) {
      return refuse("mvcc: watcher range is empty");
    }
    if (chosen !== 0n && this.#isTaken(chosen)) {
      return refuse("mvcc: duplicate watch ID provided on the WatchStream");
    }
    if (
      this.#watches.size >= backend.limits.maxWatchesPerConnection ||
      guard.account.refusal("watches") !== undefined
    ) {
      return refuse(etcdError("tooManyRequests").message);
    }
    while (chosen === 0n && this.#isTaken(this.#nextId)) this.#nextId += 1n;
    const id = chosen === 0n ? this.#nextId++ : chosen;
    const noPut = filters.includes("NOPUT");
    const noDelete = filters.includes("NODELETE");
    const from = start_revision === 0 ? backend.store.revision + 1 : Math.max(1, start_revision);
    const source = backend.watch(
      {
        kind: "watch",
        range,
        from,
        filter: noPut ? "deletes" : noDelete ? "puts" : "all",
        previous: request.prev_kv,
      },
      {
        awaitRoom: (bytes) => watch.parts.length > 0 || this.#awaitRoom(bytes),
        send: (body) => this.#received(watch, body),
      },
      guard.account,
    );
    const { progress_notify: notifies, fragment: fragments } = request;
    const wantsEvents = !(noPut && noDelete);
    const watch: Watch = {
      id,
      source,
      notifies,
      fragments,
      wantsEvents,
      isIdle: true,
      parts: [],
      partsBytes: 0,
    };
    this.#watches.set(idKey(id), watch);
    this.#send({ watch_id: id, created: true });
    source.start();
    if (notifies) this.#armNotify();
  }

  #isTaken(id: bigint): boolean {
    return id === noWatch || this.#watches.has(idKey(id)) || this.#compacted.has(idKey(id));
  }

  #cancel(id: bigint): void {
    this.#watches.get(idKey(id))?.source.remove();
    if (this.#watches.delete(idKey(id)) || this.#compacted.delete(idKey(id))) {
      this.#send({ watch_id: id, canceled: true });
    }
  }

  /** A large revision also waits for the node's memory, because many streams may receive it at the same time. */
  #awaitRoom(bytes: number): boolean {
    const { backend, guard } = this.#context;
    if (this.#call.isEnded || !this.#call.awaitRoom()) return false;
    if (backend.unsent.hasRoom(0, bytes, guard.account)) return true;
    this.#resumeTimer.set(memoryRetryMs, () => this.resume());
    return false;
  }

  #received(watch: Watch, body: ResponseBody): void {
    if (body.kind === "compacted") this.#endCompacted(watch, body.oldestRevision);
    if (body.kind !== "changed" || !watch.wantsEvents) return;
    const { revision, changes, more } = body;
    const events = changes.map((change) => this.#eventOf(change, revision));
    const bytes = events.reduce((sum, { kv, prev_kv }) => sum + eventBytes + sizeOf(kv) + sizeOf(prev_kv), 0);
    const part = watch.fragments ? undefined : watch.parts[0];
    if (part === undefined) watch.parts.push({ events, bytes });
    else {
      part.events.push(...events);
      part.bytes += bytes;
    }
    if (more || watch.partsBytes > 0) watch.partsBytes += bytes;
    const { maxBytes } = this.#context.shared.largeReads;
    if (watch.partsBytes > maxBytes) {
      this.#endCompacted(watch, revision, `The events of revision ${revision} exceed ${maxBytes} bytes.`);
    } else if (!more) {
      this.#sendRevision(watch, revision);
    }
  }

  /**
   * Sends one response, unless the client asked for fragments. A client that does not expect fragments would treat the
   * first part as the whole revision. Clients also expect no other response between two fragments.
   */
  #sendRevision(watch: Watch, revision: number): void {
    const parts = watch.parts.splice(0);
    watch.partsBytes = 0;
    watch.isIdle = false;
    const [first] = parts;
    if (parts.length === 1 && first && first.bytes <= maxHeldRevisionBytes && !watch.source.isLive) {
      this.#hold(watch, revision, first);
      return;
    }
    this.#sendHeld();
    for (const part of parts) this.#sendEvents(watch, revision, part, part !== parts.at(-1));
  }

  #hold(watch: Watch, revision: number, { events, bytes }: Part): void {
    if (this.#held.size === 0) this.#context.backend.clock.defer(() => this.#sendHeld());
    const held = this.#held.get(watch) ?? { events: [], bytes: 0, revision };
    held.events.push(...events);
    held.bytes += bytes;
    held.revision = revision;
    this.#held.set(watch, held);
    this.#heldBytes += bytes;
    if (this.#heldBytes >= maxHeldBytes) this.#sendHeld();
  }

  #sendHeld(): void {
    if (this.#held.size === 0) return;
    const held = [...this.#held];
    this.#held.clear();
    this.#heldBytes = 0;
    for (const [watch, part] of held) this.#sendEvents(watch, part.revision, part, false);
  }

  #sendEvents({ id }: Watch, revision: number, { events, bytes }: Part, fragment: boolean): void {
    const header = this.#context.header(revision);
    this.#call.send({ header, watch_id: id, events, fragment }, envelopeBytes + bytes);
  }

  /** Tells the client that it cannot get the events up to `revision`. The client must read the keys again. */
  #endCompacted({ id, source }: Watch, revision: number, cancel_reason = ""): void {
    source.remove();
    this.#watches.delete(idKey(id));
    if (this.#compacted.size < maxCompactedIds) this.#compacted.add(idKey(id));
    // Send revision 0 in the header. If the header had the current revision, a client might resume from that revision
    // and silently skip events.
    this.#send({ watch_id: id, canceled: true, compact_revision: revision + 1, cancel_reason }, 0);
  }

  #eventOf({ key, pair, previous }: WatchedChange, revision: number): Message<"Event"> {
    const prev_kv = previous && keyValueOf(previous);
    if (pair === undefined) return { type: "DELETE", kv: { key, mod_revision: revision }, prev_kv };
    return { kv: keyValueOf(pair), prev_kv };
  }

  /** Returns true if the watch has caught up, and the next revision that it expects is at most `revision + 1`. */
  #isAt({ source }: Watch, revision: number): boolean {
    return source.isLive && source.next - 1 <= revision;
  }

  /**
   * Answers pending progress requests once every watch has caught up. Kubernetes uses these responses to decide when
   * its cache is recent enough for a consistent read.
   */
  #answerProgress(retryMs: number): void {
    if (this.#call.isEnded) return;
    const { watches } = this.#context.backend;
    const revision = watches.deliveredRevision(this.#context.guard.account);
    if ([...this.#watches.values()].every((watch) => this.#isAt(watch, revision))) {
      for (; (this.#progressDue[0] ?? Infinity) <= revision; this.#progressDue.shift()) {
        this.#send({ watch_id: noWatch }, revision);
      }
    }
    if (this.#progressDue.length === 0) return;
    // Increase the delay with each retry, because a watch that starts at a future revision can postpone the response
    // indefinitely.
    this.#retryTimer.set(retryMs, () =>
      this.#call.queue.add(() => this.#answerProgress(Math.min(1.5 * retryMs, notifyIntervalMs))),
    );
  }

  #armNotify(): void {
    if (this.#call.isEnded) return;
    this.#notifyTimer.setOnce(notifyIntervalMs, () => this.#call.queue.run(this.#notifyIdle()));
  }

  *#notifyIdle(): Steps {
    for (const watch of this.#watches.values()) {
      const revision = this.#context.backend.watches.deliveredRevision(this.#context.guard.account);
      if (watch.notifies && watch.isIdle && this.#isAt(watch, revision) && this.#call.awaitRoom()) {
        this.#send({ watch_id: watch.id }, revision);
      }
      watch.isIdle = true;
      yield;
    }
    this.#notifyTimer.clear();
    this.#armNotify();
  }

  #send(response: Message<"WatchResponse">, revision?: number): void {
    this.#sendHeld();
    this.#call.send({ header: this.#context.header(revision), ...response });
  }
}
