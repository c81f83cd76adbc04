/**
 * gRPC over HTTP/2, as specified in https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md.
 *
 * This module does not use the server of `@grpc/grpc-js`, because that server cannot be kept within the node's resource
 * limits. That server allocates objects for every message as soon as the message arrives, does not report the bytes
 * that it buffers, and prints invalid headers to the host's stderr.
 */
import { type IncomingHttpHeaders, performServerHandshake, type ServerHttp2Stream } from "node:http2";
import type { Duplex } from "node:stream";
import { codes, EtcdError, etcdError } from "../errors.ts";
import { maxMessageBytes } from "../wire/fields.ts";
import { protobuf } from "../wire/protobuf.ts";
import { type Method, methods } from "../wire/schema.ts";
import { AuthorityEraser } from "./authority.ts";
import type { Connection } from "./connection.ts";
import { Exchange } from "./exchange.ts";

const methodsByPath = new Map<string | undefined, Method>(
  Object.entries(methods).map(([method, [service]]) => [
    `/${service === "Health" ? "grpc.health.v1" : "etcdserverpb"}.${service}/${method}`,
    method as Method,
  ]),
);
/** Each message starts with a compression flag and a 32-bit length. */
const prefixBytes = 5;
const windowBytes = 1_048_576;
/** The maximum total size of the requests that are queued on one stream. */
const maxBacklogBytes = 4 * maxMessageBytes;
const responseHeaders = { "content-type": "application/grpc", "grpc-accept-encoding": "identity" };
const unitsMs: Readonly<Record<string, number>> = { H: 3.6e6, M: 6e4, S: 1e3, m: 1, u: 1e-3, n: 1e-6 };
const maxTimerMs = 2 ** 31 - 1;
const closeCheckMs = 100;
const sessionOptions = {
  settings: { maxConcurrentStreams: 8_192, maxHeaderListSize: 16_384, initialWindowSize: windowBytes },
  // This limit is in megabytes. It is high because it also counts unsent responses, which the node limits separately.
  maxSessionMemory: 1_024,
  // Raise the limit on stream resets. By default, a client that cancels more than 33 calls per second must reconnect.
  // Node.js 20 ignores these two options.
  streamResetBurst: 1e6,
  streamResetRate: 1e6,
};

/**
 * Ignores a protocol error. Node.js closes the affected stream or session, and closing it releases the resources of its
 * calls.
 */
function ignore(): void {}

export function serveGrpc(connection: Connection, socket: Duplex): void {
  const authority = new AuthorityEraser();
  socket.prependListener("data", (chunk) => authority.erase(chunk));
  performServerHandshake(socket, sessionOptions)
    .on("error", ignore)
    .on("stream", (stream, headers) => route(connection, stream.on("error", ignore), headers))
    .setLocalWindowSize(windowBytes);
}

function route(connection: Connection, stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void {
  if (stream.closed || stream.destroyed) return;
  const { ":path": path, "content-type": type, "grpc-encoding": encoding = "identity" } = headers;
  const method = methodsByPath.get(path);
  const unimplemented = (message: string): void =>
    finish(stream, new EtcdError(codes.unimplemented, message));
  if (headers[":method"] !== "POST" || !type?.startsWith("application/grpc"))
    stream.respond({ ":status": 415 }, { endStream: true });
  else if (method === undefined) unimplemented(`unknown method ${path}${adviceFor(path)}`);
  else if (encoding !== "identity")
    unimplemented(`grpc: Decompressor is not installed for grpc-encoding "${encoding}"`);
  else serve(connection, method, stream, headers);
}

/** Names the command that replaces an unimplemented method, if there is one. */
function adviceFor(path = ""): string {
  const subject = /^\/etcdserverpb\.\w+\/(User|Role|Member|Snapshot)/.exec(path)?.[1];
  return subject === undefined ? "" : `: use "quorate ${subject.toLowerCase()}" instead`;
}

function serve(
  connection: Connection,
  method: Method,
  stream: ServerHttp2Stream,
  { token, authorization, hasleader, "grpc-timeout": timeout }: IncomingHttpHeaders,
): void {
  const requests = new Requests();
  const exchange = new Exchange(connection, {
    codec: protobuf,
    method,
    // Node.js joins the values of a repeated header. Like etcd, use the first token.
    caller: connection.ports.identify({ token: token?.toString().split(", ")[0] ?? authorization }),
    requiresLeader: hasleader?.includes("true") === true,
    write: (message, written) => write(stream, message, written),
    end: (error) => finish(stream, error),
  });
  const [, amount, unit = ""] = /^(\d+)(.)$/.exec(String(timeout)) ?? [];
  const timeoutMs = Number(amount) * (unitsMs[unit] ?? Number.NaN);
  const expire = (): void => exchange.end(new EtcdError(codes.deadlineExceeded, "context deadline exceeded"));
  const timer = timeoutMs <= maxTimerMs ? setTimeout(expire, timeoutMs) : undefined;
  // The stream is never paused, because Node.js would then buffer incoming data that the node cannot count towards its
  // memory limits.
  stream.on("data", (chunk: Buffer) => {
    exchange.received(chunk.length);
    if (requests.bytes > maxBacklogBytes) exchange.end(etcdError("tooManyRequests"));
    if (!exchange.isEnded) requests.add(chunk);
  });
  stream.on("end", () => requests.end());
  stream.on("close", () => {
    clearTimeout(timer);
    exchange.close();
    requests.end();
  });
  void exchange.run(requests);
}

function write(stream: ServerHttp2Stream, message: Buffer, written: () => void): void {
  if (stream.closed || stream.destroyed) return;
  if (!stream.headersSent) stream.respond(responseHeaders, { waitForTrailers: true });
  const prefix = Buffer.alloc(prefixBytes);
  prefix.writeUInt32BE(message.length, 1);
  stream.cork();
  stream.write(prefix);
  stream.write(message, written);
  stream.uncork();
}

/** Sends the status, and then closes the stream even if the client has not closed its side. */
function finish(stream: ServerHttp2Stream, error: EtcdError | undefined): void {
  if (stream.closed || stream.destroyed) return;
  const status = {
    "grpc-status": error?.code ?? 0,
    // Converting to a Buffer and back replaces lone surrogates, which would make `encodeURI` throw.
    ...(error && { "grpc-message": encodeURI(Buffer.from(error.message).toString("utf8", 0, 512)) }),
  };
  const close = (): void => {
    if (stream.readableEnded || stream.destroyed) return;
    // Reset the stream only after the status is sent. An earlier reset would discard a status that is still queued.
    if (stream.state.localClose) stream.close();
    else setTimeout(close, closeCheckMs).unref();
  };
  if (stream.headersSent) stream.once("wantTrailers", () => stream.sendTrailers(status)).end();
  else stream.respond({ ...responseHeaders, ...status }, { endStream: true });
  stream.resume();
  close();
}

/**
 * The unread requests of a stream. They share one buffer, so that many small frames or messages do not each add memory
 * overhead.
 */
class Requests {
  bytes = 0;
  #buffer: Buffer = Buffer.alloc(0);
  #start = 0;
  #isEnded = false;
  #wake: (() => void) | undefined;

  add(chunk: Buffer): void {
    if (this.#start + this.bytes + chunk.length > this.#buffer.length)
      this.#resize(2 * this.bytes + chunk.length);
    this.bytes += chunk.copy(this.#buffer, this.#start + this.bytes);
    this.#wake?.();
  }

  end(): void {
    this.#isEnded = true;
    this.#wake?.();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<[Buffer, number]> {
    for (let message = this.#take(); message !== undefined || !this.#isEnded; message = this.#take()) {
      if (message !== undefined) yield [message, prefixBytes + message.length];
      else {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
      }
    }
    if (this.bytes > 0) throw new EtcdError(codes.unknown, "unexpected EOF");
  }

  #take(): Buffer | undefined {
    if (this.bytes < prefixBytes) return undefined;
    const [flag, length] = [this.#buffer[this.#start], this.#buffer.readUInt32BE(this.#start + 1)];
    if (length > maxMessageBytes)
      throw new EtcdError(
        codes.resourceExhausted,
        `grpc: received message larger than max (${length} vs. ${maxMessageBytes})`,
      );
    if (flag !== 0) throw new EtcdError(codes.internal, `grpc: received unexpected payload format ${flag}`);
    if (this.bytes < prefixBytes + length) return undefined;
    this.#start += prefixBytes + length;
    this.bytes -= prefixBytes + length;
    const message = Buffer.from(this.#buffer.subarray(this.#start - length, this.#start));
    if (this.bytes < this.#buffer.length / 4) this.#resize(this.bytes);
    return message;
  }

  #resize(capacity: number): void {
    const buffer = Buffer.allocUnsafe(capacity);
    this.#buffer.copy(buffer, 0, this.#start, this.#start + this.bytes);
    this.#buffer = buffer;
    this.#start = 0;
  }
}
