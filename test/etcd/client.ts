/** A raw etcd client for gRPC and JSON. It uses the schema of the npm package `etcd3`, which is independent of ours. */
import { request as httpRequest } from "node:http";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { type ChannelCredentials, Client, credentials, Metadata, type ServiceError } from "@grpc/grpc-js";
import protobuf from "protobufjs";

export type Protocol = "grpc" | "json";

export interface Pair {
  key: string;
  value?: string;
  mod_revision: string;
}

/** A response or an error, with base64 bytes and integers as strings. */
export interface Reply {
  [field: string]: unknown;
  header?: { revision?: string; member_id?: string };
  events?: { kv: Pair; prev_kv?: Pair }[];
  kvs?: Pair[];
}

export interface Stream {
  send(request: object): void;
  close(): void;
}

// With Vitest's export conditions, protobufjs gets the ES module of `long`, ignores it, and rounds 64-bit integers.
const long = createRequire(createRequire(import.meta.url).resolve("protobufjs"))("long");
protobuf.util.Long = long.default ?? long;
protobuf.configure();

const root = new protobuf.Root().loadSync(createRequire(import.meta.url).resolve("etcd3/proto/rpc.proto"), {
  keepCase: true,
});
root.resolveAll();

export function methodOf(name: string): protobuf.Method {
  const services = ["KV", "Watch", "Lease", "Cluster", "Maintenance", "Auth"].map((each) =>
    root.lookupService(each),
  );
  return services.flatMap(({ methods }) => methods[name] ?? [])[0] as protobuf.Method;
}

export const base64 = (bytes: string): string => Buffer.from(bytes, "latin1").toString("base64");

function grpcMethod(name: string): [string, (request: object) => Buffer, (bytes: Buffer) => Reply] {
  const method = methodOf(name);
  const input = method.resolvedRequestType as protobuf.Type;
  const output = method.resolvedResponseType as protobuf.Type;
  return [
    `/etcdserverpb.${method.parent?.name}/${name}`,
    (request) =>
      Buffer.isBuffer(request) ? request : (input.encode(input.fromObject(request)).finish() as Buffer),
    (bytes) => output.toObject(output.decode(bytes), { longs: String, bytes: String }),
  ];
}

export class RawClient {
  readonly url: string;
  readonly #grpc: Client;
  token: string | undefined;

  constructor(url: string, tls: ChannelCredentials = credentials.createInsecure()) {
    this.url = url;
    this.#grpc = new Client(new URL(url).host, tls, {
      "grpc.max_receive_message_length": -1,
      "grpc.enable_http_proxy": 0,
      "grpc.enable_retries": 0,
      "grpc.enable_channelz": 0,
      "grpc.use_local_subchannel_pool": 1,
    });
  }

  /** A `Buffer` is sent as it is. An error is returned as `{ code, message }`. */
  call(method: string, request: object = {}, protocol: Protocol = "grpc"): Promise<Reply> {
    return new Promise((resolve, reject) => {
      if (protocol === "grpc") {
        this.#grpc.makeUnaryRequest(...grpcMethod(method), request, this.#metadata(), (error, reply) =>
          resolve(reply ?? { code: error?.code, message: error?.details }),
        );
      } else {
        this.#post(method, request)
          .on("error", reject)
          .on("response", (response) =>
            resolve(text(response).then((body) => ({ status: response.statusCode, ...JSON.parse(body) }))),
          );
      }
    });
  }

  /** Over JSON, each request opens its own stream. */
  stream(method: string, receive: (reply: Reply) => void, protocol: Protocol = "grpc"): Stream {
    if (protocol === "grpc") {
      const call = this.#grpc.makeBidiStreamRequest(...grpcMethod(method), this.#metadata());
      call
        .on("data", receive)
        .on("error", ({ code, details }: ServiceError) => receive({ code, message: details }));
      return { send: (request) => void call.write(request), close: () => call.cancel() };
    }
    const closed = new AbortController();
    const failed = ({ message }: Error): void => receive({ code: 1, message });
    const parse = (line: string): void => {
      const { result, error } = JSON.parse(line);
      receive(result ?? { code: error.grpc_code, message: error.message });
    };
    return {
      send: (request) =>
        void this.#post(method, request, closed.signal)
          .on("error", failed)
          .on("response", (input) => createInterface({ input }).on("line", parse).on("error", failed)),
      close: () => closed.abort(),
    };
  }

  [Symbol.dispose](): void {
    this.#grpc.close();
  }

  #metadata(): Metadata {
    return Metadata.fromHttp2Headers(this.token === undefined ? {} : { token: this.token });
  }

  #post(method: string, request: object, signal?: AbortSignal): ReturnType<typeof httpRequest> {
    const url = this.url + methodOf(method).options?.["(google.api.http).post"];
    const headers = this.token === undefined ? {} : { authorization: this.token };
    return httpRequest(url, { method: "POST", headers, signal }).end(
      Buffer.isBuffer(request) ? request : JSON.stringify(request),
    );
  }
}
