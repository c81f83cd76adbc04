/** Limits how much of the node's CPU time and memory one TCP connection can use. */
import type { EventEmitter } from "node:events";
import type { IncomingHttpHeaders } from "node:http";
import type { Socket } from "node:net";
import { type Caller, type Cancel, InFlightList, type WorkQueue } from "@quorate/base";
import type { HostPolicy, HttpRoutes } from "@quorate/transport/internal";
import type { Account, Guard } from "../backend.ts";
import type { Services } from "../services/services.ts";
import { Charge } from "./charge.ts";

export interface CallerHeaders {
  readonly token?: string | undefined;
  readonly host?: string | undefined;
  readonly origin?: string | undefined;
}

export interface ConnectionPorts {
  readonly socket: Socket;
  readonly services: Services;
  readonly hostPolicy: HostPolicy;
  /** The HTTP routes of the native port. */
  readonly routes: HttpRoutes;
  /** The requests of all connections that their accounts have no room for, oldest first. */
  readonly unpaid: Set<Charge>;
  identify(headers: CallerHeaders): Caller;
  /** Makes the caller the owner of the connection. Returns false if the node or the user has too many connections. */
  attribute(guard: Guard): boolean;
  /** See `SocketBudget.hold`. */
  hold(bytes: number): Cancel;
}

export const maxPipelinedRequests = 32;
/** The estimated memory of a request and its small response, without the headers and the body. */
const requestBytes = 24_576;

export class Connection {
  readonly ports: ConnectionPorts;
  /** The queue for decoding requests and encoding keep-alive responses. This work must not wait for large reads. */
  readonly input: WorkQueue;
  /** The queue for reading the store. It pauses while the client has too many unread responses. */
  readonly work: WorkQueue;
  readonly output: WorkQueue;
  /** Callbacks that each run once, when the connection can send responses again. */
  readonly waiting: Set<() => void> = new Set();
  readonly calls: InFlightList<{ close(): void }> = new InFlightList();
  /** The number of responses that have been encoded but not yet fully written to the client. */
  writing = 0;
  /** The number of open HTTP/2 streams that do not use gRPC. */
  gatewayStreams = 0;
  /** The caller that authenticated last. A connection without an owner is anonymous, and may be evicted. */
  owner: { readonly guard: Guard; release(): void } | undefined;
  readonly charges: InFlightList<Charge> = new InFlightList();
  #unsentBytes = 0;
  #writtenBytes = 0;

  constructor(ports: ConnectionPorts) {
    const { node } = ports.services.backend;
    this.ports = ports;
    ports.socket.once("close", () => {
      for (const call of this.calls) call.close();
      for (const charge of this.charges) if (!charge.isCall) charge.release();
    });
    const ownerOf = (): Account | undefined => this.owner?.guard.principal && this.account;
    this.input = node.scheduler.queue("io", this.failed, ownerOf);
    this.work = node.scheduler.queue("client", this.failed, ownerOf);
    this.output = node.scheduler.queue("client", this.failed, ownerOf);
  }

  readonly failed = (error: unknown): void => {
    this.ports.services.backend.logger.error({ err: error }, "Failed to serve an etcd client.");
    this.disconnect("internal error");
  };

  /** Counts the memory of a request until `response` closes. The owner pays until the caller is known. */
  holdRequest(headers: IncomingHttpHeaders, response: EventEmitter, discard: () => void): Charge {
    let bytes = 0;
    // HTTP/2 also adds 32 bytes for each header.
    for (const name in headers) bytes += name.length + String(headers[name]).length + 32;
    const charge = new Charge(bytes, this.charges, this.ports.unpaid, discard);
    charge.moveTo(this.account);
    const unhold = this.ports.hold(requestBytes + 2 * bytes);
    response.on("close", () => {
      unhold();
      if (!charge.isCall) charge.release();
    });
    return charge;
  }

  get account(): Account | undefined {
    return this.owner?.guard.account;
  }

  get hasRoom(): boolean {
    return this.ports.services.backend.unsent.hasRoom(this.#unsentBytes, 0, this.account);
  }

  /** Adjusts the count of unsent bytes. `bytes` is negative when a response has been sent or discarded. */
  addUnsent(bytes: number): void {
    const { unsent } = this.ports.services.backend;
    this.#unsentBytes += bytes;
    // Responses to anonymous callers must not use up the bound that authenticated clients share.
    if (this.#unsentBytes === 0 || this.owner === undefined || this.ports.socket.destroyed) {
      unsent.forget(this);
    } else {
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
