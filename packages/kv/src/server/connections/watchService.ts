/**
 * Starts watches and sends periodic progress notifications. Only a node that is current serves watches, because to a
 * client, a node that gets no changes looks the same as an idle store.
 */

import { type Clock, QuorateError, type Steps, Timer, type WorkQueue } from "@quorate/base";
import { idKey, type ResponseBody, type WatchRequest } from "@quorate/protocol";
import { notCurrent, type RaftNode } from "@quorate/raft";
import type { Account } from "../access/accounts.ts";
import type { ReadBatch } from "../handlers/reads.ts";
import type { ServerLimits } from "../limits.ts";
import { ServedWatch, type WatchHubPorts, type WatchSink } from "../watches/hub.ts";
import { WatchHubs } from "../watches/hubs.ts";
import type { ResponseWriter } from "./responseWriter.ts";

export interface WatchServicePorts extends Pick<WatchHubPorts, "store"> {
  readonly node: Pick<RaftNode<unknown>, "scheduler" | "isCurrent">;
  readonly clock: Clock;
  readonly reads: ReadBatch;
  readonly limits: ServerLimits;
  readonly failed: (error: QuorateError) => ResponseBody;
}

const roundMs = 1_000;

export class WatchService {
  readonly hubs: WatchHubs;
  readonly #ports: WatchServicePorts;
  readonly #connections: Set<ConnectionWatches> = new Set();
  readonly #starting: Set<ServedWatch> = new Set();
  readonly #queue: WorkQueue;
  readonly #roundTimer: Timer;

  constructor(ports: WatchServicePorts) {
    this.#ports = ports;
    this.#roundTimer = new Timer(ports.clock);
    this.hubs = new WatchHubs({ store: ports.store, scheduler: ports.node.scheduler });
    this.#queue = ports.node.scheduler.queue("node");
  }

  get limits(): ServerLimits {
    return this.#ports.limits;
  }

  get size(): number {
    return this.hubs.size + this.#starting.size;
  }

  failed(error: QuorateError): ResponseBody {
    return this.#ports.failed(error);
  }

  join(connection: ConnectionWatches): void {
    this.#connections.add(connection);
  }

  leave(connection: ConnectionWatches): void {
    connection.endAll();
    this.#connections.delete(connection);
  }

  /**
   * A watch without a start revision first waits for a read index, so that it starts after all acknowledged
   * writes. While the node is not current, every watch waits, because the history may be incomplete.
   */
  begin(id: number, request: WatchRequest, sink: WatchSink, account: Account): ServedWatch {
    const watch = new ServedWatch(id, request, sink, account);
    this.#armRound();
    if (request.from > 0 && this.#ports.node.isCurrent) {
      this.hubs.begin(watch);
      return watch;
    }
    this.#starting.add(watch);
    this.#ports.reads.add(
      () =>
        this.#queue.add(() => {
          if (!this.#starting.delete(watch)) return;
          if (!this.#ports.node.isCurrent) return watch.end(this.#ports.failed(notCurrent()));
          if (request.from === 0) watch.next = this.#ports.store().revision + 1;
          this.hubs.begin(watch);
        }),
      (error) =>
        this.#queue.add(() => {
          if (this.#starting.delete(watch)) watch.end(this.#ports.failed(error));
        }),
    );
    return watch;
  }

  remove(watch: ServedWatch): void {
    this.#starting.delete(watch);
    watch.close();
    watch.hub?.remove(watch);
  }

  /** Ends all watches, which their clients then resume on another node. */
  fellBehind(): void {
    this.#queue.run(this.#endAll());
  }

  stop(): void {
    this.#roundTimer.stop();
    this.#starting.clear();
    this.hubs.stop();
  }

  /** Schedules the next progress notification. */
  #armRound(): void {
    this.#roundTimer.setOnce(roundMs, () => this.#queue.run(this.#round()));
  }

  *#round(): Steps {
    yield* this.hubs.endSlow();
    for (const connection of this.#connections) yield connection.sendProgress();
    this.#roundTimer.clear();
    if (this.size > 0) this.#armRound();
  }

  *#endAll(): Steps {
    const failed = this.#ports.failed(notCurrent());
    for (const watch of [...this.#starting]) if (this.#starting.delete(watch)) yield watch.end(failed);
    yield* this.hubs.endAll(failed);
  }
}

export interface ConnectionWatchesPorts {
  readonly service: WatchService;
  readonly queue: WorkQueue;
  readonly writer: ResponseWriter;
  readonly account: Account;
}

/**
 * The watches of one connection. They share the connection's response writer. If the writer is full, the watches pause
 * and later catch up from the history.
 */
export class ConnectionWatches implements WatchSink {
  readonly #ports: ConnectionWatchesPorts;
  readonly #watches: Map<string, ServedWatch> = new Map();
  #isResumeDue = false;
  #progress = 0;

  constructor(ports: ConnectionWatchesPorts) {
    this.#ports = ports;
  }

  get size(): number {
    return this.#watches.size;
  }

  has(id: number): boolean {
    return this.#watches.size > 0 && this.#watches.has(idKey(id));
  }

  begin(id: number, request: WatchRequest): void {
    const { service, account } = this.#ports;
    const { maxWatchesPerConnection } = service.limits;
    const refusal =
      this.#watches.size >= maxWatchesPerConnection
        ? `This connection has reached its limit of ${maxWatchesPerConnection} watches.`
        : account.refusal("watches");
    if (refusal !== undefined) {
      const message = `${refusal} Close some first.`;
      this.send(id, service.failed(new QuorateError("OVERLOADED", message, { retryable: true })));
      return;
    }
    const watch = service.begin(id, request, this, account);
    if (watch.state !== "ended") this.#watches.set(idKey(id), watch);
  }

  end(id: number): void {
    const watch = this.#watches.get(idKey(id));
    this.#watches.delete(idKey(id));
    if (watch !== undefined) this.#ports.service.remove(watch);
  }

  /** Applies a flow control credit. Returns a message if the credit violates the protocol. */
  credit(id: number, consumedBytes: number): string | undefined {
    const watch = this.#watches.get(idKey(id));
    if (watch === undefined) return undefined; // The watch has already ended.
    if (!watch.consumed(consumedBytes)) {
      return `invalid credit of ${consumedBytes} consumed bytes for watch ${id}`;
    }
    watch.hub?.resume(watch);
    return undefined;
  }

  /**
   * Tells the client that its watches have been sent all changes up to some revision. Does nothing if a watch is
   * behind or if the revision was already reported.
   */
  sendProgress(): void {
    const revision = this.#ports.service.hubs.deliveredRevision(this.#ports.account);
    if (revision <= this.#progress) return;
    for (const { state } of this.#watches.values()) if (state === "behind") return;
    this.#progress = revision;
    if (this.#watches.size > 0) this.#ports.writer.send(0, { kind: "watchProgress", revision });
  }

  endAll(): void {
    this.#ports.queue.run(this.#endEach());
  }

  *#endEach(): Steps {
    for (const { id } of this.#watches.values()) yield this.end(id);
  }

  send(watch: number, body: ResponseBody): void {
    this.#ports.writer.send(watch, body);
  }

  ended({ id }: ServedWatch): void {
    this.#watches.delete(idKey(id));
  }

  awaitRoom(bytes: number): boolean {
    const { writer, queue } = this.#ports;
    if (writer.awaitRoom(bytes, queue)) return true;
    if (!this.#isResumeDue) {
      this.#isResumeDue = true;
      queue.run(this.#resumeEach());
    }
    return false;
  }

  *#resumeEach(): Steps {
    this.#isResumeDue = false;
    for (const watch of this.#watches.values()) yield watch.hub?.resume(watch);
  }
}
