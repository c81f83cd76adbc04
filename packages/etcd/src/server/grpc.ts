/**
 * gRPC over HTTP/2, as specified in https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md. Other
 * HTTP/2 requests are passed to the gateway.
 *
 * This module does not use the server of `@grpc/grpc-js`, because that server cannot be kept within the node's resource
 * limits. That server allocates objects for every message as soon as the message arrives, does not report the bytes
 * that it buffers, and prints invalid headers to the host's stderr.
 */

import {
  constants,
  Http2ServerResponse,
  type IncomingHttpHeaders,
  performServerHandshake,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from "node:http2";
import { type Caller, nextTick, timers } from "@quorate/base";
import { codes, EtcdError } from "../errors.ts";
import { type Codec, stepBytes } from "../wire/fields.ts";
import { protobuf } from "../wire/protobuf.ts";
import { type Method, methods } from "../wire/schema.ts";
import type { Charge } from "./charge.ts";
import { type Connection, maxPipelinedRequests } from "./connection.ts";
import { type Channel, Exchange } from "./exchange.ts";
import { serveHttp } from "./gateway.ts";
import { HeaderFilter } from "./headerFilter.ts";
import { type PacedSocket, sliceBytes } from "./pacing.ts";
import { prefixBytes } from "./requests.ts";

const methodsByPath = new Map<string | undefined, Method>(
  Object.entries(methods).map(([method, [service]]) => [
    `/${service === "Health" ? "grpc.health.v1" : "etcdserverpb"}.${service}/${method}`,
    method as Method,
  ]),
);
const windowBytes = 1_048_576;
/** What a client can send on a stream whose upload is paused. */
const streamWindowBytes = 131_072;
const maxHeaderBytes = 16_384;
const responseHeaders = { "content-type": "application/grpc", "grpc-accept-encoding": "identity" };
const unitsMs: Readonly<Record<string, number>> = { H: 3.6e6, M: 6e4, S: 1e3, m: 1, u: 1e-3, n: 1e-6 };
const maxTimerMs = 2 ** 31 - 1;
const closeCheckMs = 100;
const sessionOptions = {
  settings: {
    maxConcurrentStreams: 8_192,
    maxHeaderListSize: maxHeaderBytes,
    initialWindowSize: streamWindowBytes,
  },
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

export function serveHttp2(connection: Connection, socket: PacedSocket): void {
  const filter = new HeaderFilter();
  socket.measureSlice = (input) => filter.apply(input, sliceBytes);
  const session = performServerHandshake(socket, sessionOptions);
  closeOutsideParser(session);
  session
    .on("error", ignore)
    .on("stream", (stream, headers) => route(connection, stream.on("error", ignore), headers))
    .setLocalWindowSize(windowBytes);
}

/**
 * Node.js can corrupt its heap if it resets a stream while it parses input (CVE-2026-56848). It does that if a request
 * arrives after `close`, and if its parser calls `destroy`. A client can cause both calls, such as with GOAWAY.
 *
 * This function replaces both methods. A closing session serves new requests, and ends when it has no streams.
 */
function closeOutsideParser(session: ServerHttp2Session): void {
  const destroy = session.destroy.bind(session);
  let streams = 0;
  let isClosing = false;
  const endIfIdle = (): void => void (isClosing && streams === 0 && destroy());
  session.destroy = (error, code) => nextTick(() => destroy(error, code));
  session.close = () => {
    if (!isClosing) timers.setImmediate(endIfIdle);
    isClosing = true;
  };
  const closed = (): void => {
    streams -= 1;
    endIfIdle();
  };
  session.on("stream", (stream) => {
    streams += 1;
    stream.on("close", closed);
  });
}

function route(connection: Connection, stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void {
  if (stream.closed || stream.destroyed) return;
  const charge = connection.holdRequest(headers, stream, () =>
    stream.close(constants.NGHTTP2_REFUSED_STREAM),
  );
  // Node.js applies `maxHeaderListSize` only after the client has acknowledged the setting.
  if (charge.headerBytes > maxHeaderBytes) {
    stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    return;
  }
  const { ":path": path, "content-type": type, "grpc-encoding": encoding = "identity" } = headers;
  const method = methodsByPath.get(path);
  const unimplemented = (message: string): void =>
    finish(stream, new EtcdError(codes.unimplemented, message));
  if (headers[":method"] !== "POST" || !type?.startsWith("application/grpc")) {
    serveGateway(connection, charge, stream, headers);
  } else if (method === undefined) {
    unimplemented(`unknown method ${path}${adviceFor(path)}`);
  } else if (encoding !== "identity") {
    unimplemented(`grpc: Decompressor is not installed for grpc-encoding "${encoding}"`);
  } else {
    serve(connection, charge, method, stream, headers);
  }
}

function serveGateway(
  connection: Connection,
  charge: Charge,
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
): void {
  // Calls have their own limits. Other responses stay in memory too, if the client does not read them.
  if (connection.gatewayStreams >= connection.calls.size + maxPipelinedRequests) {
    stream.close(constants.NGHTTP2_REFUSED_STREAM);
    return;
  }
  connection.gatewayStreams += 1;
  stream.once("close", () => connection.gatewayStreams--).once("finish", () => closeWhenSent(stream));
  // The host is unknown, because `HeaderFilter` has overwritten it. Every origin therefore counts as foreign. DNS
  // rebinding is no risk, because browsers use HTTP/2 only with a certificate for the host.
  const { ":method": method, ":path": url } = headers;
  const request = { method, url, headers: { ...headers, host: undefined } };
  serveHttp(connection, charge, request, stream, new Http2ServerResponse(stream));
}

/** Names the command that replaces an unimplemented method, if there is one. */
function adviceFor(path = ""): string {
  const subject = /^\/etcdserverpb\.\w+\/(User|Role|Member|Snapshot)/.exec(path)?.[1];
  return subject === undefined ? "" : `: use "quorate ${subject.toLowerCase()}" instead`;
}

function serve(
  connection: Connection,
  charge: Charge,
  method: Method,
  stream: ServerHttp2Stream,
  { token, authorization, hasleader, "grpc-timeout": timeout }: IncomingHttpHeaders,
): void {
  // Node.js joins the values of a repeated header. Like etcd, use the first token.
  const caller = connection.ports.identify({ token: token?.toString().split(", ")[0] ?? authorization });
  const channel = new GrpcChannel(stream, method, caller, hasleader?.includes("true") === true);
  const exchange = new Exchange(connection, charge, channel);
  const [, amount, unit = ""] = /^(\d+)(.)$/.exec(String(timeout)) ?? [];
  const timeoutMs = Number(amount) * (unitsMs[unit] ?? Number.NaN);
  const expire = (): void => exchange.end(new EtcdError(codes.deadlineExceeded, "context deadline exceeded"));
  const timer = timeoutMs <= maxTimerMs ? timers.setTimeout(expire, timeoutMs) : undefined;
  stream.on("close", () => {
    timers.clearTimeout(timer);
    exchange.close();
    // The listeners would keep the call in memory (see `Exchange.run`). Node.js's own one would slow their removal.
    stream.removeAllListeners("removeListener").removeAllListeners().on("error", ignore);
  });
  void exchange.run(stream, (requests) => requests.messages());
}

/** A class, for the reason given in `handlers.ts`. */
class GrpcChannel implements Channel {
  readonly codec: Codec = protobuf;
  readonly method: Method;
  readonly caller: Caller;
  readonly requiresLeader: boolean;
  readonly #stream: ServerHttp2Stream;

  constructor(stream: ServerHttp2Stream, method: Method, caller: Caller, requiresLeader: boolean) {
    this.#stream = stream;
    this.method = method;
    this.caller = caller;
    this.requiresLeader = requiresLeader;
  }

  write(message: Buffer, written: () => void): void {
    const stream = this.#stream;
    if (stream.closed || stream.destroyed) return;
    if (!stream.headersSent) stream.respond(responseHeaders, { waitForTrailers: true, endStream: false });
    // Node.js allocates memory for each part that it passes to the socket, which takes longer than a small copy.
    const copied = message.length < stepBytes ? message.length : 0;
    const start = Buffer.allocUnsafe(prefixBytes + copied);
    start.writeUInt32BE(message.length, start.writeUInt8(0));
    message.copy(start, prefixBytes);
    if (copied === message.length) return void stream.write(start, written);
    stream.cork();
    stream.write(start);
    stream.write(message, written);
    stream.uncork();
  }

  end(error: EtcdError | undefined): void {
    finish(this.#stream, error);
  }
}

/** Sends the status, and then closes the stream even if the client has not closed its side. */
function finish(stream: ServerHttp2Stream, error: EtcdError | undefined): void {
  if (stream.closed || stream.destroyed) return;
  const status = {
    "grpc-status": error?.code ?? 0,
    // Converting to a Buffer and back replaces lone surrogates, which would make `encodeURI` throw.
    "grpc-message": error && encodeURI(Buffer.from(error.message).toString("utf8", 0, 512)),
  };
  if (stream.headersSent) stream.on("wantTrailers", () => stream.sendTrailers(status)).end();
  else stream.respond({ ...responseHeaders, ...status }, { endStream: true });
  stream.resume();
  closeWhenSent(stream);
}

/** Resets the stream only after the response is sent. An earlier reset would discard a status that is still queued. */
function closeWhenSent(stream: ServerHttp2Stream): void {
  if (stream.readableEnded || stream.destroyed) return;
  if (stream.state.localClose) stream.close();
  else timers.setTimeout(closeWhenSent, closeCheckMs, stream).unref();
}
