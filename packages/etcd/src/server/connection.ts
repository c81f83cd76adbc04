/** Limits how much of the node's CPU time and memory one TCP connection can use. */
import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Caller, WorkQueue } from "@quorate/raft";
import type { Services } from "../services/services.ts";

/** The resource usage of all connections together. */
export interface Usage {
  /** Calls in progress. */
  calls: number;
  /** Bytes of requests that have not been answered yet. */
  bytes: number;
  /** The calls that have not authenticated, oldest first. */
  readonly anonymous: Set<{ evict(): void }>;
}

export interface ConnectionPorts {
  readonly socket: Socket;
  readonly services: Services;
  readonly usage: Usage;
  identify(headers: {
    token?: string | undefined;
    host?: string | undefined;
    origin?: string | undefined;
  }): Caller;
  /**
   * Prevents the listener from closing this socket to make room for a new connection. Returns false if too many sockets
   * are protected already.
   */
  protect(): boolean;
}

const maxPipelinedRequests = 32;

export class Connection {
  readonly ports: ConnectionPorts;
  /** The queue for decoding requests and encoding keep-alive responses. This work must not wait for large reads. */
  readonly input: WorkQueue;
  /** The queue for reading the store. It pauses while the client has too many unread responses. */
  readonly work: WorkQueue;
  readonly output: WorkQueue;
  /** Callbacks that each run once, when the connection can send responses again. */
  readonly waiting: Set<() => void> = new Set();
  readonly calls: Set<{ close(): void }> = new Set();
  /** The number of responses that have been encoded but not yet fully written to the client. */
  writing = 0;
  #httpRequests = 0;
  #unsentBytes = 0;
  #writtenBytes = 0;

  constructor(ports: ConnectionPorts) {
    const { node, logger } = ports.services.backend;
    const failed = (error: unknown): void => {
      logger.error({ err: error }, "Failed to serve an etcd client.");
      this.disconnect("internal error");
    };
    this.ports = ports;
    ports.socket.once("close", () => {
      for (const call of this.calls) call.close();
    });
    this.input = node.scheduler.queue("io", failed);
    this.work = node.scheduler.queue("client", failed);
    this.output = node.scheduler.queue("client", failed);
  }

  /** Counts an HTTP/1.1 request. Disconnects and returns false if too many earlier requests are unanswered. */
  admitRequest(response: ServerResponse): boolean {
    this.#httpRequests += 1;
    response.once("finish", () => {
      this.#httpRequests -= 1;
    });
    if (this.#httpRequests > maxPipelinedRequests) this.disconnect("too many pipelined requests");
    return !this.ports.socket.destroyed;
  }

  get hasRoom(): boolean {
    return this.ports.services.backend.unsent.hasRoom(this.#unsentBytes, 0);
  }

  /** Adjusts the count of unsent bytes. `bytes` is negative when a response has been sent or discarded. */
  addUnsent(bytes: number): void {
    const { unsent } = this.ports.services.backend;
    this.#unsentBytes += bytes;
    if (this.#unsentBytes === 0 || this.ports.socket.destroyed) unsent.forget(this);
    else {
      unsent.track(this, this.#unsentBytes);
      unsent.startPolling();
    }
    if (bytes < 0) this.poll();
    else if (!this.hasRoom) this.work.pause();
  }

  poll(): void {
    const { socket, services } = this.ports;
    // While responses are being written, record progress only after another 16 KiB has been written to the socket.
    // Small amounts of output must not count as progress. Replies to HTTP/2 pings would otherwise hide the fact that
    // the client has stopped reading its responses.
    if (this.writing === 0 || socket.bytesWritten > this.#writtenBytes + 16_384) {
      this.#writtenBytes = socket.bytesWritten;
      services.backend.unsent.progressed(this);
    }
    if (!this.hasRoom) return;
    this.work.resume();
    for (const wake of [...this.waiting]) if (this.waiting.delete(wake)) wake();
  }

  disconnect(reason: string): void {
    this.ports.services.backend.logger.debug({ reason }, "Closing the connection of an etcd client.");
    this.ports.socket.destroy();
  }
}
