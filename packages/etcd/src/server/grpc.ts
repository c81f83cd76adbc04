/** The gRPC server. Every method is registered as a stream of bytes, so that decoding runs on the node's scheduler. */
import type { ServerHttp2Stream } from "node:http2";
import type { Socket } from "node:net";
import { Server, ServerCredentials, type ServerDuplexStream } from "@grpc/grpc-js";
import { codes, EtcdError } from "../errors.ts";
import { maxMessageBytes } from "../wire/fields.ts";
import { protobuf } from "../wire/protobuf.ts";
import { type Method, methods } from "../wire/schema.ts";
import type { Connection } from "./connection.ts";
import { Exchange } from "./exchange.ts";

type GrpcCall = ServerDuplexStream<Buffer, Buffer>;

/**
 * The socket property that holds its `Connection`. A map keyed by socket would not work, because HTTP/2 exposes only a
 * proxy of the socket. The proxy does forward properties.
 */
const owner = Symbol("connection");
const frameHeaderBytes = 5;
/** How long a client may keep its side of an ended call open. */
const lingerMs = 1_000;

export interface GrpcServer {
  accept(connection: Connection): void;
  close(): void;
}

export function grpcServer(): GrpcServer {
  const server = new Server({
    "grpc.max_receive_message_length": maxMessageBytes,
    "grpc.max_concurrent_streams": 8_192,
    "grpc.keepalive_time_ms": 60_000,
    "grpc.enable_channelz": 0,
  });
  const same = (bytes: Buffer): Buffer => bytes;
  for (const [method, [service]] of Object.entries(methods)) {
    const handler = (call: GrpcCall): void => serve(method as Method, call);
    server.register(`/etcdserverpb.${service}/${method}`, handler, same, same, "bidi");
  }
  // The listener has already done the TLS handshake.
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  return {
    accept: (connection) =>
      injector.injectConnection(Object.assign(connection.ports.socket, { [owner]: connection })),
    close: () => server.forceShutdown(),
  };
}

function serve(method: Method, call: GrpcCall): void {
  // grpc-js has no public way to learn the socket of a call, or the size of a message that is still arriving.
  const { stream, incomingEncoding } = (
    call as unknown as { call: { stream: ServerHttp2Stream; incomingEncoding: string } }
  ).call;
  const connection = (stream.session?.socket as (Socket & { [owner]?: Connection }) | undefined)?.[owner];
  if (connection === undefined) return;
  const header = (name: string): string | undefined => call.metadata.get(name)[0]?.toString();
  const exchange = new Exchange(connection, {
    codec: protobuf,
    method,
    caller: connection.ports.identify({ token: header("token") ?? header("authorization") }),
    requiresLeader: header("hasleader") === "true",
    write: (message, written) => void call.write(message, written),
    end(error) {
      if (error === undefined) call.end();
      else call.emit("error", { code: error.code, details: error.message.slice(0, 512) });
      if (stream.readableEnded) return;
      stream.removeAllListeners("data").resume();
      const timer = setTimeout(() => stream.close(), lingerMs).unref();
      stream.once("close", () => clearTimeout(timer));
    },
  });
  call.once("cancelled", () => exchange.close());
  stream.on("data", (chunk: Buffer) => exchange.received(chunk.length));
  if (incomingEncoding === "identity") void exchange.run(requestsOf(call));
  else exchange.end(new EtcdError(codes.unimplemented, "grpc: compressed requests are not supported"));
}

async function* requestsOf(call: GrpcCall): AsyncGenerator<[Buffer, number]> {
  for await (const message of call.iterator({ destroyOnReturn: false }))
    yield [message, frameHeaderBytes + message.length];
}
