/**
 * Watches share their connection's response writer. If it is full, they pause and later catch up from the
 * history.
 */
import type { ResponseBody, WatchRequest } from "@quorate/client/protocol";
import { QuorateError, type Steps, type WorkQueue } from "@quorate/raft";
import type { ResponseWriter } from "../connections/responseWriter.ts";
import type { ServedWatch, WatchSink } from "./servedWatch.ts";
import type { WatchService } from "./watchService.ts";

export interface ConnectionWatchesPorts {
  readonly service: WatchService;
  readonly queue: WorkQueue;
  readonly writer: ResponseWriter;
}

export class ConnectionWatches implements WatchSink {
  readonly #ports: ConnectionWatchesPorts;
  readonly #watches: Map<number, ServedWatch> = new Map();
  #isResumeDue = false;
  #progress = 0;

  constructor(ports: ConnectionWatchesPorts) {
    this.#ports = ports;
  }

  get size(): number {
    return this.#watches.size;
  }

  has(id: number): boolean {
    return this.#watches.has(id);
  }

  begin(id: number, request: WatchRequest): void {
    const { service } = this.#ports;
    const { maxWatchesPerConnection, maxWatches } = service.limits;
    if (this.#watches.size >= maxWatchesPerConnection || service.size >= maxWatches) {
      const message =
        this.#watches.size >= maxWatchesPerConnection
          ? `This connection has reached its limit of ${maxWatchesPerConnection} watches. Close some first.`
          : `This node has reached its limit of ${maxWatches} watches. Try again, or use another node.`;
      this.send(id, service.failed(new QuorateError("OVERLOADED", message, { retryable: true })));
      return;
    }
    const watch = service.begin(id, request, this);
    if (watch.state !== "ended") this.#watches.set(id, watch);
  }

  end(id: number): void {
    const watch = this.#watches.get(id);
    this.#watches.delete(id);
    if (watch !== undefined) this.#ports.service.remove(watch);
  }

  /** Applies a flow control credit. Returns a message if the credit violates the protocol. */
  credit(id: number, consumedBytes: number): string | undefined {
    const watch = this.#watches.get(id);
    if (watch === undefined) return undefined; // The watch has already ended.
    if (!watch.consumed(consumedBytes)) {
      return `invalid credit of ${consumedBytes} consumed bytes for watch ${id}`;
    }
    this.#ports.service.resume(watch);
    return undefined;
  }

  /** Reports progress up to `revision`, unless a watch is behind or the revision was already reported. */
  sendProgress(revision: number): void {
    if (revision <= this.#progress) return;
    for (const { state } of this.#watches.values()) if (state === "behind") return;
    this.#progress = revision;
    if (this.#watches.size > 0) this.#ports.writer.send(0, { kind: "watchProgress", revision });
  }

  endAll(): void {
    this.#ports.queue.run(this.#endEach());
  }

  *#endEach(): Steps {
    for (const id of this.#watches.keys()) yield this.end(id);
  }

  send(watch: number, body: ResponseBody): void {
    this.#ports.writer.send(watch, body);
  }

  ended({ id }: ServedWatch): void {
    this.#watches.delete(id);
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
    for (const watch of this.#watches.values()) yield this.#ports.service.resume(watch);
  }
}
