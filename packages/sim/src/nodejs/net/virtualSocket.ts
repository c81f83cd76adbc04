/** Makes a `net.Socket` one end of a virtual connection. Node.js's own streams, HTTP parser and agents run on top. */

import { AsyncResource } from "node:async_hooks";
import type { AddressInfo, Socket } from "node:net";
import { Duplex } from "node:stream";
import type { Cancel } from "@quorate/base";
import { asyncSites, type CallSite, currentSite } from "../../story/callSites.ts";
import { keepAliveOf, setAddresses } from "../privateNames.ts";
import { type Context, currentContext } from "../runtime/context.ts";
import { Runtime } from "../runtime/runtime.ts";
import { type Endpoint, linuxTcp, type TcpTimeouts } from "./endpoint.ts";

/** A writer that has written this much in one event must wait, so that an endless stream lets time pass. */
const sendBufferBytes = 1 << 20;
const drainMs = 10;
/** libuv reads at most this much at once. */
const maxReadBytes = 65_536;
/** libuv sends 10 keep-alive probes, 1 s apart. */
const probingMs = 10_000;

const sharingRemedy =
  "Create the client, pool or agent inside the replica. Create the test's own inside state(), or use db.query().";

export const virtualSockets: WeakMap<object, VirtualSocket> = new WeakMap();

/** Returns an error with the fields and the message that Node.js gives a failed system call. */
export function systemError(syscall: string, code: string, subject: string = ""): Error {
  return Object.assign(new Error(`${syscall} ${code} ${subject}`.trimEnd()), { code, syscall });
}

export function addressInfo(address: string, port: number): AddressInfo {
  return { address, family: address.includes(":") ? "IPv6" : "IPv4", port };
}

export interface Addresses {
  readonly local: AddressInfo;
  readonly remote: AddressInfo;
}

export class VirtualSocket implements Endpoint {
  readonly socket: Socket;
  readonly owner: Context;
  /** The application's line that last connected or wrote. */
  site: CallSite;
  isClosed = false;
  readonly #runtime: Runtime | undefined;
  /** Carries the application's own `AsyncLocalStorage` to the events of the socket. */
  readonly #scope = new AsyncResource("VirtualSocket");
  /** Undefined until the connection is established. */
  #peer: Endpoint | undefined;
  /** Each deferred callback takes the oldest event, so the order holds even if a pause reorders the callbacks. */
  readonly #inbox: (() => void)[] = [];
  /** The writes of the current event, which leave as one segment. */
  readonly #outbox: Buffer[] = [];
  #bufferedBytes = 0;
  /** What follows the bytes of the outbox. */
  #farewell: "end" | "reset" | undefined;
  #isFlushDue = false;
  #endWait: Cancel | undefined;
  #cancelTimeout: Cancel | undefined;

  /** Must be called in the context `owner`. */
  constructor(owner: Context, socket: Socket, site: CallSite, { local, remote }: Addresses) {
    this.socket = socket;
    this.owner = owner;
    this.site = site;
    this.#runtime = owner instanceof Runtime ? owner : undefined;
    virtualSockets.set(socket, this);
    // The application already has this object, so its methods are replaced on the instance.
    Object.assign(socket, this.#methods());
    setAddresses(socket, local, remote);
    // The real getter is true for every socket without a handle.
    Object.defineProperty(socket, "pending", { get: () => socket.connecting, configurable: true });
    this.#runtime?.onEnd.add(this.#close);
    this.#setRef(true);
    this.restartTimeout();
    owner.usedVirtualTimer?.();
  }

  /** Sends what was written so far, and all later writes, to `peer`. */
  attach(peer: Endpoint): void {
    this.#peer = peer;
    this.#scheduleFlush();
  }

  write(bytes: Buffer): void {
    // A kernel answers data for a closed socket with a reset.
    if (this.isClosed) {
      this.#peer?.reset();
    } else {
      for (let at = 0; at < bytes.length; at += maxReadBytes) {
        this.deliver(() => this.socket.push(bytes.subarray(at, at + maxReadBytes)));
      }
    }
  }

  end(): void {
    this.deliver(() => {
      this.socket.push(null);
      // A stream emits `end` only after a read. Node.js does the same when it receives a FIN.
      this.socket.read(0);
    });
  }

  reset(code: string = "ECONNRESET"): void {
    this.deliver(() => this.socket.destroy(systemError("read", code)));
  }

  tcpTimeouts(): TcpTimeouts {
    const seconds = keepAliveOf(this.socket) ?? Infinity;
    const idleMs = 1_000 * seconds || linuxTcp.idleMs;
    return { keepAliveMs: idleMs + probingMs, unacknowledgedMs: linuxTcp.retriesMs };
  }

  /** Runs `event` in the owner's event loop, after the earlier events of this socket. */
  deliver(event: () => void): void {
    this.#inbox.push(event);
    this.owner.clock.defer(() =>
      this.#dispatch(() => {
        this.restartTimeout();
        this.#inbox.shift()?.();
      }),
    );
  }

  /** Implements `socket.setTimeout`, which any activity restarts. */
  restartTimeout(): void {
    const { owner, socket } = this;
    this.#cancelTimeout?.();
    if (socket.timeout && !this.isClosed) {
      this.#cancelTimeout = owner.clock.after(socket.timeout, () =>
        this.#dispatch(() => socket.emit("timeout")),
      );
    }
  }

  #dispatch(event: () => void): void {
    // A driver sends its first query when the answer to its handshake arrives.
    asyncSites.set(this.#scope, this.site);
    this.owner.dispatch(() => this.isClosed || this.#scope.runInAsyncScope(event));
  }

  /** Returns the methods that would use the native handle. Those with an underscore are the API of `node:stream`. */
  #methods(): Partial<Socket> {
    const { socket } = this;
    const { _destroy: destroy } = Object.getPrototypeOf(socket) as Socket;
    return {
      write: (...given: unknown[]) => {
        this.#checkUser();
        return Reflect.apply(Duplex.prototype.write, socket, given);
      },
      _read() {},
      _write: (chunk, encoding, done) => socket._writev?.([{ chunk, encoding }], done),
      _writev: (parts, done) =>
        this.#send(Buffer.concat(parts.map(({ chunk, encoding }) => Buffer.from(chunk, encoding))), done),
      _final: (done) => {
        this.#farewell = "end";
        this.#scheduleFlush();
        done();
      },
      _destroy: (error, done) => {
        this.#close();
        destroy.call(socket, error, done);
      },
      resetAndDestroy: () => {
        this.#farewell = "reset";
        return socket.destroy();
      },
      ref: () => this.#setRef(true),
      unref: () => this.#setRef(false),
    };
  }

  /** Fails the run if code writes to the socket of another process, which real processes could not do. */
  #checkUser(): void {
    const { owner } = this;
    const user = currentContext() ?? owner;
    const isOtherRun = user.run !== owner.run;
    if (user === owner || !(isOtherRun || user instanceof Runtime || this.#runtime)) return;
    const opener = isOtherRun ? "an earlier run" : `another process, ${owner.name},`;
    user.run.refuse(`${user.name} used a socket that ${opener} had opened`, sharingRemedy);
  }

  #send(bytes: Buffer, done: () => void): void {
    if (this.isClosed) return;
    if (bytes.length > 0) {
      if (this.#outbox.length === 0 && this.#runtime) this.site = currentSite();
      this.#outbox.push(bytes);
      this.#scheduleFlush();
    }
    this.#bufferedBytes += bytes.length;
    this.restartTimeout();
    if (this.#bufferedBytes < sendBufferBytes) done();
    else this.owner.clock.after(drainMs, () => this.#dispatch(done));
  }

  /** The kernel sends what a process has written, even if the process exits in the same event. */
  #scheduleFlush(): void {
    const peer = this.#peer;
    if (peer === undefined || this.#isFlushDue) return;
    this.#isFlushDue = true;
    this.owner.run.world.scheduler.schedule(0, undefined, () => {
      const farewell = this.#farewell;
      this.#isFlushDue = false;
      this.#bufferedBytes = 0;
      if (this.#outbox.length > 0) peer.write(Buffer.concat(this.#outbox.splice(0)));
      if (farewell !== undefined) peer[farewell]();
    });
  }

  #setRef(hasRef: boolean): Socket {
    this.#endWait?.();
    this.#endWait = hasRef && !this.isClosed ? this.owner.wait() : undefined;
    return this.socket;
  }

  /** Called when the socket is destroyed, and when its process ends. The kernel then closes the connection. */
  readonly #close = (): void => {
    this.isClosed = true;
    this.#farewell ??= "end";
    if (this.#peer === undefined) this.#outbox.length = 0;
    this.#runtime?.onEnd.delete(this.#close);
    this.#setRef(false);
    this.restartTimeout();
    this.#scheduleFlush();
  };
}
