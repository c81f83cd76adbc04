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
  Timer,
} from "@quorate/base";
import {
  type Announcement,
  type Request,
  type RequestBody,
  type ResponseBody,
  requestSpecs,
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
import { LagDetector } from "./lag.ts";
import { SilenceDetector, type SilenceLimits } from "./silence.ts";

export type Attempt =
  | { readonly kind: "answered"; readonly body: ResponseBody }
  /** The request never left this process. */
  | { readonly kind: "unsent"; readonly reason: string }
  /** The request may have arrived, but the connection was lost or the call was cancelled. */
  | { readonly kind: "unanswered"; readonly reason: string };

export interface ConnectionLimits extends SilenceLimits {
  readonly maxRequests: number;
  readonly maxBufferedBytes: number;
  readonly dialTimeoutMs: number;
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
  connection.seesOtherCluster = hello["other-cluster"] !== undefined;
  if (relay === undefined) connection.directTo = hello.node;
  if (typeof negotiated === "string") {
    connection.close("REFUSED", `${endpoint} is incompatible: ${negotiated}`);
  }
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
  /** What the node has last reported, in its hello or since. */
  announcement: Announcement = announcementIn({});
  /** True if the node had the warning `OTHER_CLUSTER` at the handshake. */
  seesOtherCluster = false;
  /** True if this client has closed the connection because the node was silent. */
  hasTimedOut = false;
  readonly silence: SilenceDetector;
  readonly lag: LagDetector;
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
  #announcementListener: ((before: Announcement) => void) | undefined;
  readonly #idleTimer: Timer;

  constructor(clock: Clock, endpoint: string, channel: Channel, limits: ConnectionLimits, dialMs = 0) {
    this.endpoint = endpoint;
    this.#clock = clock;
    this.#idleTimer = new Timer(clock);
    this.#channel = channel;
    this.#limits = limits;
    this.silence = new SilenceDetector(
      { clock, isResponseDue: () => this.#due > 0, announcedTerm: () => this.announcement.term },
      limits,
      dialMs,
    );
    this.lag = new LagDetector(clock, () => this.#probe());
    channel.open({
      frame: (bytes) => this.#receive(bytes),
      progress: () => this.silence.restart(),
      closed: (_cause, reason) => this.#end(reason),
    });
  }

  get closeReason(): string | undefined {
    return this.#closeReason;
  }

  /** The cluster version. It never falls, so an outdated one is only too low. */
  get version(): number {
    return this.announcement.version ?? 1;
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
  onAnnouncement(fn: (before: Announcement) => void): void {
    this.#announcementListener = fn;
  }

  /**
   * Records that another node has become the leader in `term`. A paused leader keeps its connection open, so the
   * connection is closed unless the node soon announces that term too.
   */
  depose(term: number): void {
    this.silence.depose(term);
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
      (requestSpecs[body.kind].class === "longPoll"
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
    if (this.#pending.size + this.#streams.size === 0) this.silence.restart();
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
    const due = requestSpecs[body.kind].class === "longPoll" ? 0 : 1;
    const startMs = this.silence.requestStarted();
    return new Promise((resolve) => {
      let cancelEnd: Cancel | undefined;
      let isOver = false;
      const finish = (attempt: Attempt): void => {
        isOver = true;
        if (startMs !== undefined && attempt.kind === "answered") this.silence.requestAnswered(startMs);
        if (this.#pending.delete(id)) this.#due -= due;
        if (due > 0 && attempt.kind === "unanswered") this.silence.requestAbandoned();
        cancelEnd?.();
        resolve(attempt);
      };
      if (this.#due === 0) this.#idleTimer.clear();
      this.#pending.set(id, { finish });
      this.#due += due;
      this.#outgoing.push({ id, timeoutMs: context.remainingMs, body });
      this.#outgoingBytes += bytes;
      cancelEnd = context.onEnd(() => {
        const attempt = this.#cancel(id);
        // Unless the node is told, it keeps an aborted long poll until the timeout and counts it towards its limits.
        if (due === 0 && attempt.kind === "unanswered" && context.ended?.kind === "aborted") {
          this.#notify({ kind: "unwatch", watch: id });
        }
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
    this.silence.frameReceived();
    const responses = readResponses(bytes);
    if (responses === undefined) {
      this.close("PROTOCOL_ERROR", `${this.endpoint} sent a malformed frame`);
      return;
    }
    for (const { id, body } of responses) {
      const pending = this.#pending.get(id);
      if (pending !== undefined) {
        pending.finish({ kind: "answered", body });
      } else if (body.kind === "announcement") {
        this.#announced(body);
      } else if (body.kind === "watchProgress") {
        for (const stream of [...this.#streams.values()]) stream.received(body);
      } else if (id === 0) {
        this.lag.probeAnswered(body.kind === "status" ? body.status.revision : undefined);
      } else {
        this.#streams.get(id)?.received(body);
      }
    }
  }

  #announced(announcement: Announcement): void {
    const before = this.announcement;
    this.announcement = announcement;
    const fields = ["term", "leader", "configuration", "notCurrent"] as const;
    if (fields.some((field) => announcement[field] !== before[field])) this.#announcementListener?.(before);
  }

  /** Keeps one timer running while requests or streams are open. */
  #armIdleTimer(): void {
    if (this.#idleTimer.isSet || this.requestsInFlight === 0) return;
    this.#idleTimer.setOnce(Math.max(1, this.silence.remainingMs), () => {
      // Data may have arrived while this process was stalled. Defer the check until the event loop's poll phase has
      // read that data.
      this.#clock.defer(() => this.#checkIdle());
    });
  }

  #checkIdle(): void {
    this.#idleTimer.clear();
    if (this.#closeReason !== undefined || this.requestsInFlight === 0) return;
    const verdict = this.silence.check();
    this.hasTimedOut = verdict.kind === "dead";
    if (verdict.kind === "dead") this.close("TIMED_OUT", `${this.endpoint} ${verdict.reason}`);
    else if (verdict.kind === "overdue" && this.#due === 0) this.#probe();
    this.#armIdleTimer();
  }

  #probe(): void {
    this.#post({ id: 0, timeoutMs: 1_000, body: { kind: "status" } });
  }

  #end(reason: string): void {
    if (this.#closeReason !== undefined) return;
    this.#closeReason = reason;
    this.#idleTimer.clear();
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
