/** One call, over gRPC or JSON. Decodes its requests, passes them to the services in order, and sends the responses. */
import type { Readable } from "node:stream";
import { type Caller, type Cancel, type Steps, scheduled, Wakeup, type WorkQueue } from "@quorate/base";
import type { Account } from "../backend.ts";
import { codes, EtcdError, etcdError, toEtcdError } from "../errors.ts";
import type { Call, Handler } from "../services/call.ts";
import { type Codec, maxMessageBytes, overheadOf, sizeOf } from "../wire/fields.ts";
import { isStream, type Method, methods, type RequestOf, type ResponseOf } from "../wire/schema.ts";
import type { Charge } from "./charge.ts";
import type { Connection } from "./connection.ts";
import { Requests } from "./requests.ts";

/** The part of a call that is specific to gRPC or to the JSON gateway. */
export interface Channel {
  readonly codec: Codec;
  readonly method: Method;
  readonly caller: Caller;
  readonly requiresLeader: boolean;
  write(message: Buffer, written: () => void): void;
  /** Called once, after the last message was written. The channel must then call `Exchange.close`. */
  end(error: EtcdError | undefined): void;
}

/** A stream is paused as long as its client has at least this many bytes of unread responses. */
const windowBytes = 262_144;
/** A request up to this size is accepted even if memory is short or the caller has not authenticated. */
const smallRequestBytes = 4_096;
/**
 * The size limit of one request on a stream. The limit is small, because a watch keeps parts of its request in memory.
 * The limit still allows two base64-encoded keys of the maximum length.
 */
const maxStreamRequestBytes = 16_384;
/** The maximum total size of the requests that are queued on one call. */
const maxBacklogBytes = 4 * maxMessageBytes;
const receiveTimeoutMs = 30_000;
const largeRequestBytes = 32_768;
/**
 * The large requests of each account, oldest first. While the account is busy, only the first one may upload.
 * Interleaved uploads could otherwise fill the account before any of them is complete.
 */
const uploads = new WeakMap<Account, Set<Exchange>>();

export class Exchange implements Call<Method> {
  readonly caller: Caller;
  readonly connection: Connection;
  readonly requiresLeader: boolean;
  readonly queue: WorkQueue;
  isEnded = false;
  readonly #charge: Charge;
  readonly #channel: Channel;
  readonly #unlist: Cancel;
  readonly #requests = new Requests(() => this.#limitWait());
  #handler: Handler<Method> | undefined;
  readonly #isPublic: boolean;
  #isClosed = false;
  #isHandling = false;
  #isStatusSent = false;
  #writing = 0;
  #error: EtcdError | undefined;
  #resumeUpload: (() => void) | undefined;
  #releaseBytes: Cancel | undefined;
  #unsentBytes = 0;
  #isBlocked = false;
  readonly #unblocked = new Wakeup();
  #cancelTimeout: Cancel | undefined;

  constructor(connection: Connection, charge: Charge, channel: Channel) {
    charge.isCall = true;
    this.#charge = charge;
    this.connection = connection;
    this.#channel = channel;
    this.caller = channel.caller;
    this.requiresLeader = channel.requiresLeader;
    this.#isPublic = connection.ports.services.isPublic(channel.method, channel.caller);
    this.queue = connection.work;
    this.#unlist = connection.calls.add(this);
  }

  /** Serves the call and never rejects. `split` yields each request of `body` together with its size on the wire. */
  async run(body: Readable, split: (requests: Requests) => AsyncIterable<[Buffer, number]>): Promise<void> {
    const { method } = this.#channel;
    // A paused body would buffer chunks that the node cannot count. Take each chunk before it is buffered instead. If
    // `push` returns false, Node.js stops the sender until `_read` is called.
    const push = body.push.bind(body);
    body.push = (chunk: Buffer | null) => {
      if (chunk === null) return push(null);
      this.#received(chunk.length);
      if (this.#requests.bytes > maxBacklogBytes) this.end(etcdError("tooManyRequests"));
      if (!this.isEnded) this.#requests.add(chunk);
      if (this.isEnded || this.#mayUpload()) return true;
      this.#resumeUpload = () => body.destroyed || body._read(0);
      return false;
    };
    while (body.readableLength > 0) body.push(body.read());
    body.on("end", () => this.#requests.end()).resume();
    // Node.js keeps a closed stream until a full garbage collection (see `InFlightMap`), but must not keep the call.
    body.on("close", () => Object.assign(body, { push }));
    try {
      const handler = await this.#open();
      // The suspended loop keeps the last request in memory, so it stays counted until the next one replaces it.
      let keptBytes = 0;
      for await (const [bytes, wireBytes] of split(this.#requests)) {
        this.#cancelTimeout?.();
        if (this.isEnded) return;
        if (isStream(method) && bytes.length > maxStreamRequestBytes) throw etcdError("tooLarge");
        this.#isHandling = true;
        const overhead = await this.#handle(handler, bytes);
        if (this.isEnded) return;
        this.#isHandling = false;
        this.#received(-Math.min(keptBytes + overhead, this.#charge.bytes));
        keptBytes = wireBytes;
      }
      if (!this.isEnded) handler.finish();
    } catch (error) {
      if (this.connection.ports.socket.destroyed) this.close();
      else this.end(error);
    } finally {
      this.#isHandling = false;
      this.#release();
    }
  }

  /** Returns the memory that was charged for the decoded form of the request. */
  async #handle(handler: Handler<Method>, bytes: Buffer): Promise<number> {
    const { codec, method } = this.#channel;
    let overhead = 0;
    const request = await scheduled(this.connection.input, () => {
      if (this.isEnded) return undefined;
      const decoded = codec.decode(methods[method][1], bytes);
      overhead = overheadOf(decoded);
      this.#received(overhead);
      return this.isEnded ? undefined : decoded;
    });
    // Wait once for space in the send buffer, and then continue even if the buffer is full again. If this code waited
    // repeatedly, a watch that is catching up could refill the buffer every time, and this request would never run.
    if (!this.isEnded && !this.awaitRoom()) await this.#unblocked.wait();
    if (!this.isEnded) await handler.handle(request as RequestOf<Method>);
    return overhead;
  }

  async #open(): Promise<Handler<Method>> {
    const { services, attribute } = this.connection.ports;
    const { limits } = services.backend;
    const { method } = this.#channel;
    if (this.connection.calls.size > limits.maxRequestsPerConnection) throw etcdError("tooManyRequests");
    this.#handler = await services.open(method, this);
    const { guard } = this.#handler;
    if (this.isEnded) {
      this.#handler.close();
    } else if (guard !== undefined && !(attribute(guard) && this.#charge.moveTo(guard.account))) {
      throw etcdError("tooManyRequests");
    }
    this.#received(0); // Applies the limit to the bytes that arrived earlier.
    if (!this.isEnded && this.#mayUpload()) this.#resumeUpload?.();
    return this.#handler;
  }

  #limitWait(): void {
    if (isStream(this.#channel.method)) return;
    const { clock } = this.connection.ports.services.backend;
    this.#cancelTimeout ??= clock.after(receiveTimeoutMs, () => this.end(etcdError("timedOut")));
  }

  /** Counts bytes as they arrive, so that the memory limits also apply to incomplete requests. */
  #received(bytes: number): void {
    if (this.isEnded) return;
    const charge = this.#charge;
    charge.addBytes(bytes);
    this.#releaseBytes?.();
    // The buffer of `Requests` can be twice as large as its contents.
    this.#releaseBytes = charge.account ? undefined : this.connection.ports.hold(2 * charge.bytes);
    if (bytes < 0 || charge.bytes <= smallRequestBytes) return;
    if (this.#isPublic) this.end(etcdError("tooLarge"));
    else if (charge.account?.refusal("etcdBytes") !== undefined) this.end(etcdError("tooManyRequests"));
  }

  #mayUpload(): boolean {
    const account = this.#handler?.guard?.account;
    if (this.#charge.bytes <= largeRequestBytes || isStream(this.#channel.method)) return true;
    // Until the caller has authenticated, the upload could get its connection evicted.
    if (account === undefined) return false;
    const line = uploads.get(account) ?? new Set();
    uploads.set(account, line.add(this));
    return !account.isBusy("etcdBytes") || line.values().next().value === this;
  }

  awaitRoom(): boolean {
    if (this.#unsentBytes >= windowBytes) this.#isBlocked = true;
    else if (this.connection.hasRoom) return true;
    else this.connection.waiting.add(this.#wake);
    return false;
  }

  readonly #wake = (): void => {
    this.#isBlocked = false;
    this.#unblocked.wake();
    if (!this.isEnded) this.#handler?.resume?.();
  };

  send(response: ResponseOf<Method>, bytes: number = sizeOf(response)): void {
    if (this.isEnded) return;
    const { input, output } = this.connection;
    this.#unsentBytes += bytes;
    this.connection.addUnsent(bytes);
    (this.#channel.method === "LeaseKeepAlive" ? input : output).run(this.#write(response, bytes));
  }

  *#write(response: ResponseOf<Method>, bytes: number): Steps {
    const steps = this.#channel.codec.encode(methods[this.#channel.method][2], response);
    while (!this.#isClosed) {
      const next = steps.next();
      if (next.done) {
        this.#addWriting(1);
        return this.#channel.write(next.value, () => this.#written(bytes));
      }
      yield;
    }
  }

  #addWriting(count: number): void {
    this.#writing += count;
    this.connection.writing += count;
  }

  #written(bytes: number): void {
    if (this.#isClosed) return;
    this.#addWriting(-1);
    this.#unsentBytes -= bytes;
    this.connection.addUnsent(-bytes);
    if (this.#isBlocked && this.#unsentBytes < windowBytes / 2) this.#wake();
    this.#endIfWritten();
  }

  end(error?: unknown): void {
    if (this.isEnded) return;
    this.#error = error === undefined ? undefined : toEtcdError(error);
    if (this.#error?.code === codes.internal && !(error instanceof EtcdError)) {
      this.connection.ports.services.backend.logger.error({ err: error }, "Failed to serve an etcd request.");
    }
    this.#stop();
    this.#endIfWritten();
  }

  #endIfWritten(): void {
    if (!this.isEnded || this.#isClosed || this.#isStatusSent || this.#unsentBytes > 0) return;
    this.#isStatusSent = true;
    this.#channel.end(this.#error);
  }

  #stop(): void {
    this.isEnded = true;
    this.#cancelTimeout?.();
    this.#handler?.close();
    this.#requests.discard();
    this.connection.waiting.delete(this.#wake);
    this.#unblocked.wake();
    this.#resumeUpload?.();
    this.#release();
  }

  /** Releases the call's resources. Also called when the client disconnects. Idempotent. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (!this.isEnded) this.#stop();
    this.#addWriting(-this.#writing);
    this.connection.addUnsent(-this.#unsentBytes);
    this.#release();
  }

  /**
   * Removes the call from its account. A cancelled request remains in the account until its handler finishes,
   * because the request stays in memory until the leader responds.
   */
  #release(): void {
    if (!this.isEnded || this.#isHandling) return;
    this.#releaseBytes?.();
    this.#releaseBytes = undefined;
    this.#charge.addBytes(-this.#charge.bytes);
    const line = this.#handler?.guard && uploads.get(this.#handler.guard.account);
    for (const next of line?.delete(this) ? line : []) {
      if (!next.#mayUpload()) break;
      next.#resumeUpload?.();
    }
    if (!this.#isClosed) return;
    this.#unlist();
    this.#charge.release();
  }
}
