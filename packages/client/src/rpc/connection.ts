/**
 * A multiplexed connection to one node. Requests that are made in the same turn of the event loop are sent in one
 * frame.
 *
 * Every request ends as answered, unsent or unanswered, and the caller decides whether to retry. A node that is slow to
 * respond sends announcements in the meantime. The client therefore sends nothing more while it waits, and takes a
 * silent connection for dead.
 */

import {
  type Cancel,
  type Channel,
  type Clock,
  type CloseCode,
  InFlightMap,
  type Network,
} from "@quorate/base";
import {
  type Announcement,
  longPollKinds,
  maxRequestTimeoutMs,
  type Request,
  type RequestBody,
  type ResponseBody,
} from "@quorate/protocol";
import {
  announcementIn,
  clientHello,
  readResponses,
  requestBytes,
  requestFrames,
  validateServerHello,
} from "@quorate/transport/client";
import type { CallContext } from "./context.ts";

export type Attempt =
  | { readonly kind: "answered"; readonly body: ResponseBody }
  /** The request never left this process. */
  | { readonly kind: "unsent"; readonly reason: string }
  /** The request may have arrived, but the connection was lost or the call was cancelled. */
  | { readonly kind: "unanswered"; readonly reason: string };

export interface ConnectionLimits {
  readonly maxRequests: number;
  readonly maxBufferedBytes: number;
  readonly dialTimeoutMs: number;
  /**
   * If a response is expected and nothing arrives for this long, the connection is closed. The time is at least four
   * round trips, and four times `Connection.recentWaitMs`.
   */
  readonly silenceMs: number;
  /** Replaces `silenceMs` while the node is a leader that has missed the election of its successor. */
  readonly deposedSilenceMs: number;
  /** If a connection has only streams and long polls, it is probed after this much silence. */
  readonly streamQuietMs: number;
}

export const connectionLimits: ConnectionLimits = {
  maxRequests: 4_096,
  maxBufferedBytes: 64 * 1024 * 1024,
  dialTimeoutMs: 1_000,
  silenceMs: 1_000,
  deposedSilenceMs: 100,
  streamQuietMs: 4_000,
};

export interface ConnectionPorts {
  readonly network: Network;
  readonly clock: Clock;
  /** Set if a broken connection may end the client's sessions. See `failureDetector`. */
  readonly clientId?: string | undefined;
}

/** Callbacks for a response stream. After `lost` has been called, neither callback is called again. */
export interface Stream {
  readonly received: (body: ResponseBody) => void;
  readonly lost: (reason: string) => void;
}

export type OpenedStream =
  | { readonly kind: "open"; readonly credit: (consumedBytes: number) => void; readonly close: () => void }
  /** The request never left this process. */
  | { readonly kind: "unsent"; readonly reason: string };

interface Pending {
  readonly finish: (attempt: Attempt) => void;
}

/** Long polls are cheap, so a connection allows up to `longPollFactor * maxRequests` of them. */
const longPollFactor = 8;
const maxRecentWaitMs = 1_000;

/**
 * Connects to `endpoint`, through the node at `relay` if `relay` is given. Rejects like `Network.dial`. If the server's
 * hello is invalid, returns a closed connection.
 */
export async function dialNode(
  ports: ConnectionPorts,
  endpoint: string,
  limits: ConnectionLimits,
  signal: AbortSignal,
  relay?: string,
): Promise<Connection> {
  const greeting = {
    ...clientHello(),
    ...(relay && { relay: endpoint }),
    ...(ports.clientId && { "client-id": ports.clientId }),
  };
  const startMs = ports.clock.nowMs();
  const { channel, hello } = await ports.network.dial(relay ?? endpoint, greeting, {
    signal,
    timeoutMs: limits.dialTimeoutMs,
  });
  const negotiated = validateServerHello(hello);
  const connection = new Connection(ports.clock, endpoint, channel, limits, ports.clock.nowMs() - startMs);
  connection.clusterId = hello.cluster ?? "";
  connection.announcement = announcementIn(hello);
  if (relay === undefined) connection.directTo = hello.node;
  if (typeof negotiated === "string")
    connection.close("REFUSED", `${endpoint} is incompatible: ${negotiated}`);
  return connection;
}

export class Connection {
  readonly endpoint: string;
  /**
   * The id of the node's cluster, or "" until the node reports one. A running node never moves to another cluster, so
   * the id is valid for every request on this connection.
   */
  clusterId = "";
  /** The id of the node, unless the connection goes through a relay. */
  directTo: string | undefined;
  /** The leader that the node has last reported, in its hello or since. */
  announcement: Announcement = { kind: "announcement", term: 0, leader: "" };
  /**
   * How long the node has lately taken to send anything. A connection to a busy node stays open for longer, because
   * reconnecting would add to that node's load.
   */
  recentWaitMs = 0;
  readonly #clock: Clock;
  readonly #channel: Channel;
  readonly #limits: ConnectionLimits;
  readonly #pending: InFlightMap<number, Pending> = new InFlightMap();
  readonly #streams: Map<number, Stream> = new Map();
  readonly #closeListeners: Set<() => void> = new Set();
  /** The number of pending requests that are not long polls. */
  #due = 0;
  #outgoing: Request[] = [];
  #outgoingBytes = 0;
  #flushDeferred = false;
  #nextId = 1;
  #closeReason: string | undefined;
  #announcementListener: (() => void) | undefined;
  /** See `depose`. */
  #successorTerm = 0;
  #lastReceivedMs = 0;
  /** An upper bound: the shortest time that the handshake or a request has taken. */
  #roundTripMs: number;
  /** Set after the first timeout, to the wait until then. */
  #overdueMs: number | undefined;
  /** True if a call has given up and nothing has arrived since. The next request then continues that silence. */
  #isAbandoned = false;
  #cancelIdleTimer: Cancel | undefined;

  constructor(clock: Clock, endpoint: string, channel: Channel, limits: ConnectionLimits, dialMs = 0) {
    this.#roundTripMs = dialMs;
    this.endpoint = endpoint;
    this.#clock = clock;
    this.#channel = channel;
    this.#limits = limits;
    channel.open({
      frame: (bytes) => this.#receive(bytes),
      progress: () => this.#recordActivity(),
      closed: (_cause, reason) => this.#end(reason),
    });
  }

  get closeReason(): string | undefined {
    return this.#closeReason;
  }

  /** The number of pending requests and open streams. */
  get requestsInFlight(): number {
    return this.#pending.size + this.#streams.size;
  }

  /** Calls `fn` once when the connection ends. */
  onClosed(fn: () => void): void {
    if (this.#closeReason === undefined) this.#closeListeners.add(fn);
    else fn();
  }

  /** Calls `fn` each time `announcement` changes. */
  onAnnouncement(fn: () => void): void {
    this.#announcementListener = fn;
  }

  /**
   * Records that another node has become the leader in `term`. A paused leader keeps its connection open, so the
   * connection is closed unless the node soon announces that term too.
   */
  depose(term: number): void {
    this.#successorTerm = term;
    if (this.#due === 0) this.#recordActivity();
    // The node's announcement may have arrived together with that of its successor.
    this.#clock.defer(() => this.#checkIdle());
  }

  request(body: RequestBody, context: CallContext): Promise<Attempt> {
    if (this.#closeReason !== undefined) {
      return Promise.resolve({ kind: "unsent", reason: this.#closeReason });
    }
    const bytes = requestBytes(body);
    const { maxRequests, maxBufferedBytes } = this.#limits;
    const isFull =
      (longPollKinds.has(body.kind)
        ? this.#pending.size - this.#due >= longPollFactor * maxRequests
        : this.#due >= maxRequests) ||
      this.#channel.bufferedBytes + this.#outgoingBytes + bytes > maxBufferedBytes;
    if (isFull) {
      const reason = `${this.endpoint} has too many requests in flight on this connection`;
      return Promise.resolve({ kind: "unsent", reason });
    }
    return this.#enqueue(body, bytes, context);
  }

  /** Sends a request that returns a stream of responses. */
  openStream(body: RequestBody, stream: Stream): OpenedStream {
    if (this.#closeReason !== undefined) return { kind: "unsent", reason: this.#closeReason };
    const id = this.#nextId++;
    if (this.#pending.size + this.#streams.size === 0) this.#recordActivity();
    this.#streams.set(id, stream);
    this.#post({ id, timeoutMs: 1, body });
    this.#armIdleTimer();
    return {
      kind: "open",
      credit: (consumedBytes) => this.#notify({ kind: "watchCredit", watch: id, consumedBytes }),
      close: () => {
        if (this.#streams.delete(id)) this.#notify({ kind: "unwatch", watch: id });
      },
    };
  }

  /** Sends a request that has no response. */
  #notify(body: RequestBody): void {
    if (this.#closeReason === undefined) this.#post({ id: this.#nextId++, timeoutMs: 1, body });
  }

  #post(request: Request): void {
    this.#outgoing.push(request);
    this.#outgoingBytes += requestBytes(request.body);
    this.#deferFlush();
  }

  close(code: CloseCode, reason: string): void {
    if (this.#closeReason !== undefined) return;
    this.#end(reason);
    this.#channel.close(code, reason);
  }

  #enqueue(body: RequestBody, bytes: number, context: CallContext): Promise<Attempt> {
    const id = this.#nextId++;
    // A delayed response to a long poll does not indicate a stalled node.
    const due = longPollKinds.has(body.kind) ? 0 : 1;
    const startMs = 4 * this.#roundTripMs > this.#limits.deposedSilenceMs ? this.#clock.nowMs() : undefined;
    return new Promise((resolve) => {
      let cancelEnd: Cancel | undefined;
      let isOver = false;
      const finish = (attempt: Attempt): void => {
        isOver = true;
        if (startMs !== undefined && attempt.kind === "answered")
          this.#roundTripMs = Math.min(this.#roundTripMs, this.#clock.nowMs() - startMs);
        if (this.#pending.delete(id)) this.#due -= due;
        if (due > 0 && attempt.kind === "unanswered") this.#isAbandoned = true;
        cancelEnd?.();
        resolve(attempt);
      };
      if (this.#due === 0) {
        if (!this.#isAbandoned) this.#recordActivity();
        this.#disarmIdleTimer();
      }
      this.#pending.set(id, { finish });
      this.#due += due;
      this.#outgoing.push({ id, timeoutMs: Math.min(context.remainingMs, maxRequestTimeoutMs), body });
      this.#outgoingBytes += bytes;
      cancelEnd = context.onEnd(() => {
        const attempt = this.#cancel(id);
        // Unless the node is told, it keeps an aborted long poll until the timeout and counts it towards its limits.
        if (due === 0 && attempt.kind === "unanswered" && context.ended?.kind === "aborted")
          this.#notify({ kind: "unwatch", watch: id });
        finish(attempt);
      });
      if (isOver) return;
      this.#deferFlush();
      this.#armIdleTimer();
    });
  }

  /** Cancels a request, and removes it from the send queue if it is still there. */
  #cancel(id: number): Attempt {
    const at = this.#outgoing.findIndex((request) => request.id === id);
    if (at < 0) return { kind: "unanswered", reason: `${this.endpoint} did not respond in time` };
    const [request] = this.#outgoing.splice(at, 1);
    if (request !== undefined) this.#outgoingBytes -= requestBytes(request.body);
    return { kind: "unsent", reason: `the request to ${this.endpoint} was cancelled before it was sent` };
  }

  #deferFlush(): void {
    if (this.#flushDeferred) return;
    this.#flushDeferred = true;
    this.#clock.defer(() => {
      this.#flushDeferred = false;
      this.flush();
    });
  }

  /** Sends the queued requests without waiting for the end of the turn. */
  flush(): void {
    if (this.#closeReason !== undefined) return;
    const requests = this.#outgoing;
    this.#outgoing = [];
    this.#outgoingBytes = 0;
    for (const frame of requestFrames(requests)) this.#channel.send(frame);
  }

  #receive(bytes: Uint8Array): void {
    if (this.#closeReason !== undefined) return;
    if (this.#due > 0) this.#recordWait();
    this.#recordActivity();
    const responses = readResponses(bytes);
    if (responses === undefined) {
      this.close("PROTOCOL_ERROR", `${this.endpoint} sent a malformed frame`);
      return;
    }
    for (const { id, body } of responses) {
      const pending = this.#pending.get(id);
      if (pending !== undefined) pending.finish({ kind: "answered", body });
      else if (body.kind === "announcement") this.#announced(body);
      else if (body.kind === "watchProgress")
        for (const stream of [...this.#streams.values()]) stream.received(body);
      else this.#streams.get(id)?.received(body);
    }
  }

  #announced(announcement: Announcement): void {
    const { term, leader } = this.announcement;
    this.announcement = announcement;
    if (announcement.term !== term || announcement.leader !== leader) this.#announcementListener?.();
  }

  /** The time since the last activity, or 0 if the idle timer is so late that this process must have stalled. */
  get #waitedMs(): number {
    const quietMs = this.#clock.nowMs() - this.#lastReceivedMs;
    return quietMs > 2 * this.#quietLimitMs ? 0 : quietMs;
  }

  #recordWait(): void {
    const waitedMs = this.#waitedMs + (this.#overdueMs ?? 0);
    this.recentWaitMs = Math.min(maxRecentWaitMs, Math.max(waitedMs, this.recentWaitMs / 2));
  }

  #recordActivity(): void {
    this.#lastReceivedMs = this.#clock.nowMs();
    this.#overdueMs = undefined;
    this.#isAbandoned = false;
  }

  /** Keeps one timer running while requests or streams are open. */
  #armIdleTimer(): void {
    if (this.#cancelIdleTimer !== undefined || this.requestsInFlight === 0) return;
    const quietMs = this.#clock.nowMs() - this.#lastReceivedMs;
    this.#cancelIdleTimer = this.#clock.after(Math.max(1, this.#quietLimitMs - quietMs), () => {
      // Data may have arrived while this process was stalled. Defer the check until the event loop's poll phase has
      // read that data.
      this.#clock.defer(() => this.#checkIdle());
    });
  }

  #disarmIdleTimer(): void {
    this.#cancelIdleTimer?.();
    this.#cancelIdleTimer = undefined;
  }

  get #isDeposed(): boolean {
    return this.announcement.term < this.#successorTerm;
  }

  get #silenceMs(): number {
    const { silenceMs, deposedSilenceMs } = this.#limits;
    const limitMs = this.#isDeposed ? deposedSilenceMs : Math.max(silenceMs, 4 * this.recentWaitMs);
    return Math.ceil(Math.max(limitMs, 4 * this.#roundTripMs));
  }

  /** How long the node may be silent before `#timeOut` runs. */
  get #quietLimitMs(): number {
    if (this.#isDeposed) return this.#silenceMs;
    return this.#due > 0 || this.#overdueMs !== undefined ? this.#silenceMs / 2 : this.#limits.streamQuietMs;
  }

  #checkIdle(): void {
    this.#disarmIdleTimer();
    if (this.#closeReason !== undefined || this.requestsInFlight === 0) return;
    if (this.#clock.nowMs() - this.#lastReceivedMs >= this.#quietLimitMs) this.#timeOut();
    this.#armIdleTimer();
  }

  /**
   * The first timeout only starts the second. It may be due to a pause of this process, before which the request had
   * not even been sent, or to a pause of the host, which has paused the node too.
   */
  #timeOut(): void {
    if (this.#overdueMs !== undefined || this.#isDeposed) {
      const successor = this.#isDeposed ? `, and another node leads in term ${this.#successorTerm}` : "";
      const reason = `${this.endpoint} did not respond for ${this.#silenceMs} ms${successor}`;
      this.recentWaitMs = maxRecentWaitMs;
      this.close("TIMED_OUT", reason);
      return;
    }
    this.#overdueMs = this.#waitedMs;
    this.#lastReceivedMs = this.#clock.nowMs();
    if (this.#due === 0) this.#post({ id: 0, timeoutMs: 1_000, body: { kind: "status" } });
  }

  #end(reason: string): void {
    if (this.#closeReason !== undefined) return;
    this.#closeReason = reason;
    this.#disarmIdleTimer();
    const unsent = new Set(this.#outgoing.map((request) => request.id));
    this.#outgoing = [];
    this.#outgoingBytes = 0;
    for (const [id, pending] of [...this.#pending]) {
      pending.finish({ kind: unsent.has(id) ? "unsent" : "unanswered", reason });
    }
    const streams = [...this.#streams.values()];
    this.#streams.clear();
    for (const stream of streams) stream.lost(reason);
    const listeners = [...this.#closeListeners];
    this.#closeListeners.clear();
    for (const listener of listeners) listener();
  }
}
