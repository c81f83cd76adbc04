/** One call, over gRPC or JSON. Decodes its requests, passes them to the services in order, and sends the responses. */
import type { Readable } from "node:stream";
import { type Caller, type Cancel, type Steps, scheduled, type WorkQueue } from "@quorate/raft";
import type { Account } from "../backend.ts";
import { codes, EtcdError, etcdError, toEtcdError } from "../errors.ts";
import type { Call, Handler } from "../services/call.ts";
import { type Codec, maxMessageBytes, sizeOf } from "../wire/fields.ts";
import { isStream, type Method, methods, type RequestOf, type ResponseOf } from "../wire/schema.ts";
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

export class Exchange implements Call<Method> {
  readonly caller: Caller;
  readonly requiresLeader: boolean;
  readonly queue: WorkQueue;
  isEnded = false;
  readonly #connection: Connection;
  readonly #channel: Channel;
  readonly #requests = new Requests();
  #handler: Handler<Method> | undefined;
  #isPublic = true;
  /** The account that pays for the call. Without one, the call counts towards the memory of an anonymous connection. */
  #account: Account | undefined;
  #isClosed = false;
  #isHandling = false;
  #isStatusSent = false;
  #writing = 0;
  #error: EtcdError | undefined;
  #receivedBytes = 0;
  #releaseBytes: Cancel | undefined;
  #unsentBytes = 0;
  #isBlocked = false;
  #resumeReading: (() => void) | undefined;
  #cancelTimeout: Cancel | undefined;

  constructor(connection: Connection, channel: Channel) {
    this.#connection = connection;
    this.#channel = channel;
    this.caller = channel.caller;
    this.requiresLeader = channel.requiresLeader;
    this.queue = connection.work;
    connection.calls.add(this);
  }

  /** Serves the call and never rejects. `split` yields each request of `body` together with its size on the wire. */
  async run(body: Readable, split: (requests: Requests) => AsyncIterable<[Buffer, number]>): Promise<void> {
    const { codec, method } = this.#channel;
    // The body is never paused, because Node.js would then buffer incoming data that the node cannot count towards its
    // memory limits.
    body.on("end", () => this.#requests.end());
    body.on("data", (chunk: Buffer) => {
      this.#received(chunk.length);
      if (this.#requests.bytes > maxBacklogBytes) this.end(etcdError("tooManyRequests"));
      if (!this.isEnded) this.#requests.add(chunk);
    });
    try {
      const handler = await this.#open();
      for await (const [bytes, wireBytes] of split(this.#requests)) {
        this.#cancelTimeout?.();
        if (this.isEnded) return;
        if (isStream(method) && bytes.length > maxStreamRequestBytes) throw etcdError("tooLarge");
        this.#isHandling = true;
        const request = await scheduled(this.#connection.input, () =>
          codec.decode(methods[method][1], bytes),
        );
        // Wait once for space in the send buffer, and then continue even if the buffer is full again. If this code
        // waited repeatedly, a watch that is catching up could refill the buffer every time, and this request would
        // never run.
        if (!this.isEnded && !this.awaitRoom()) {
          await new Promise<void>((resolve) => {
            this.#resumeReading = resolve;
          });
        }
        if (this.isEnded) return;
        await handler.handle(request as RequestOf<Method>);
        if (this.isEnded) return;
        this.#isHandling = false;
        this.#received(-Math.min(wireBytes, this.#receivedBytes));
      }
      if (!this.isEnded) handler.finish();
    } catch (error) {
      if (this.#connection.ports.socket.destroyed) this.close();
      else this.end(error);
    } finally {
      this.#isHandling = false;
      this.#release();
    }
  }

  async #open(): Promise<Handler<Method>> {
    const { services, attribute } = this.#connection.ports;
    const { clock, limits, nodeAccount } = services.backend;
    const { method } = this.#channel;
    if (
      nodeAccount.refusal("etcdCalls") !== undefined ||
      this.#connection.calls.size > limits.maxRequestsPerConnection
    )
      throw etcdError("tooManyRequests");
    if (!isStream(method))
      this.#cancelTimeout = clock.after(receiveTimeoutMs, () => this.end(etcdError("timedOut")));
    this.#isPublic = services.isPublic(method, this.caller);
    // Until its caller is known, the call counts as a call of the connection's owner.
    this.#chargeTo(this.#connection.account);
    this.#handler = await services.open(method, this);
    const { guard } = this.#handler;
    if (this.isEnded) this.#handler.close();
    else {
      if (guard !== undefined && !attribute(guard)) throw etcdError("tooManyRequests");
      const { account } = this.#connection;
      this.#chargeTo(undefined);
      const isRefused = account?.refusal("etcdCalls") !== undefined;
      this.#chargeTo(account);
      if (isRefused) throw etcdError("tooManyRequests");
      this.#received(0); // Applies the limit to the bytes that arrived earlier.
    }
    return this.#handler;
  }

  #chargeTo(account: Account | undefined): void {
    this.#account?.add("etcdCalls", -1);
    this.#account?.add("etcdBytes", -this.#receivedBytes);
    this.#account = account;
    account?.add("etcdCalls", 1);
    account?.add("etcdBytes", this.#receivedBytes);
  }

  /** Counts bytes as they arrive, so that the memory limits also apply to incomplete requests. */
  #received(bytes: number): void {
    if (this.isEnded) return;
    const { hold } = this.#connection.ports;
    this.#receivedBytes += bytes;
    this.#releaseBytes?.();
    // The buffer of `Requests` can be twice as large as its contents.
    this.#releaseBytes = this.#account === undefined ? hold(2 * this.#receivedBytes) : undefined;
    this.#account?.add("etcdBytes", bytes);
    if (bytes < 0 || this.#receivedBytes <= smallRequestBytes) return;
    if (this.#isPublic) this.end(etcdError("tooLarge"));
    else if (this.#account?.refusal("etcdBytes") !== undefined) this.end(etcdError("tooManyRequests"));
  }

  awaitRoom(): boolean {
    if (this.#unsentBytes >= windowBytes) this.#isBlocked = true;
    else if (this.#connection.hasRoom) return true;
    else this.#connection.waiting.add(this.#wake);
    return false;
  }

  readonly #wake = (): void => {
    this.#isBlocked = false;
    this.#resumeReading?.();
    if (!this.isEnded) this.#handler?.resume?.();
  };

  send(response: ResponseOf<Method>): void {
    if (this.isEnded) return;
    const bytes = sizeOf(response);
    const { input, output } = this.#connection;
    this.#unsentBytes += bytes;
    this.#connection.addUnsent(bytes);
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
    this.#connection.writing += count;
  }

  #written(bytes: number): void {
    if (this.#isClosed) return;
    this.#addWriting(-1);
    this.#unsentBytes -= bytes;
    this.#connection.addUnsent(-bytes);
    if (this.#isBlocked && this.#unsentBytes < windowBytes / 2) this.#wake();
    this.#endIfWritten();
  }

  end(error?: unknown): void {
    if (this.isEnded) return;
    this.#error = error === undefined ? undefined : toEtcdError(error);
    if (this.#error?.code === codes.internal && !(error instanceof EtcdError))
      this.#connection.ports.services.backend.logger.error(
        { err: error },
        "Failed to serve an etcd request.",
      );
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
    this.#connection.waiting.delete(this.#wake);
    this.#resumeReading?.();
  }

  /** Releases the call's resources. Also called when the client disconnects. Idempotent. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (!this.isEnded) this.#stop();
    this.#addWriting(-this.#writing);
    this.#connection.addUnsent(-this.#unsentBytes);
    this.#release();
  }

  /**
   * Removes the call from its account. A cancelled request remains in the account until its handler finishes,
   * because the request stays in memory until the leader responds.
   */
  #release(): void {
    if (!this.#isClosed || this.#isHandling || !this.#connection.calls.delete(this)) return;
    this.#releaseBytes?.();
    this.#chargeTo(undefined);
  }
}
