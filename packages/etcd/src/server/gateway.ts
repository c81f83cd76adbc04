/** The JSON gateway, `/version` and the health checks, over HTTP/1.1. */
import { type IncomingMessage, type ServerResponse, STATUS_CODES } from "node:http";
import { scheduled } from "@quorate/raft";
import { codes, EtcdError } from "../errors.ts";
import { etcdVersion } from "../services/cluster.ts";
import { JsonSplitter, json } from "../wire/json.ts";
import { isStream, type Method, methods } from "../wire/schema.ts";
import type { Connection } from "./connection.ts";
import { Exchange } from "./exchange.ts";

const methodsByPath = new Map<string | undefined, Method>(
  Object.entries(methods).map(([method, [, , , path]]) => [path, method as Method]),
);
/** HTTP statuses by gRPC code. */
const statuses: Readonly<Record<number, number>> = {
  3: 400,
  5: 404,
  7: 403,
  8: 429,
  9: 400,
  11: 400,
  12: 501,
  14: 503,
  16: 401,
};

export function serveHttp(connection: Connection, request: IncomingMessage, response: ServerResponse): void {
  const [url = "", query] = (request.url ?? "").split("?");
  // The lease methods also have older paths under kv/.
  const path = /^\/v3(?:beta)?\/(?:kv\/(?=lease\/))?(.*)$/.exec(url)?.[1];
  const method = methodsByPath.get(path);
  const { node } = connection.ports.services.backend;
  if (url === "/version")
    respond(response, 200, { etcdserver: etcdVersion, etcdcluster: etcdVersion.replace(/\d+$/, "0") });
  else if (url === "/health") {
    // Liveness probes set this parameter, so that the lack of a leader does not cause the node to be restarted.
    const isLiveness = new URLSearchParams(query).get("serializable") === "true";
    const reason = isLiveness ? undefined : node.status().notReadyReason;
    respond(response, reason === undefined ? 200 : 503, { health: String(reason === undefined), reason });
  } else if (url === "/livez" || url === "/readyz") {
    const reason = url === "/livez" ? undefined : node.status().notReadyReason;
    response
      .writeHead(reason === undefined ? 200 : 503, { "content-type": "text/plain" })
      .end(`${reason ?? "ok"}\n`);
  } else if (path === undefined) respondError(response, new EtcdError(codes.notFound, "Not Found"));
  else if (method === undefined)
    respondError(response, new EtcdError(codes.unimplemented, "Not Implemented"));
  else if (request.method === "POST") serveMethod(connection, method, request, response);
  else
    respondError(
      response.setHeader("allow", "POST"),
      new EtcdError(codes.unimplemented, "Method Not Allowed"),
      405,
    );
}

function respond(response: ServerResponse, status: number, body: object): void {
  response.statusCode = status;
  response.setHeader("content-type", "application/json").end(JSON.stringify(body));
}

export function respondError(
  response: ServerResponse,
  { code, message }: EtcdError,
  status: number = statuses[code] ?? 500,
): void {
  respond(response, status, { error: message, message, code });
}

function serveMethod(
  connection: Connection,
  method: Method,
  request: IncomingMessage,
  response: ServerResponse,
): void {
  const { authorization, host, origin } = request.headers;
  response.setHeader("content-type", "application/json");
  const exchange = new Exchange(connection, {
    codec: json,
    method,
    caller: connection.ports.identify({
      token: authorization ?? request.headers["grpc-metadata-token"]?.toString(),
      host,
      origin,
    }),
    requiresLeader: request.headers["grpc-metadata-hasleader"] === "true",
    write(message, written) {
      // Send each message in one write, because some clients parse each HTTP chunk as one message.
      if (isStream(method))
        response.write(Buffer.concat([Buffer.from('{"result":'), message, Buffer.from("}\n")]), written);
      else response.end(message, written);
    },
    end(error) {
      if (error === undefined) response.end();
      else if (isStream(method)) endStream(response, error);
      else respondError(response, error);
    },
  });
  response.once("close", () => exchange.close());
  void exchange.run(requestsOf(request, method, connection, exchange)).then(() => request.resume());
}

function endStream(response: ServerResponse, { code, message }: EtcdError): void {
  const status = statuses[code] ?? 500;
  if (!response.headersSent) response.statusCode = status;
  const error = { grpc_code: code, http_code: status, message, http_status: STATUS_CODES[status] };
  response.end(`${JSON.stringify({ error })}\n`);
}

async function* requestsOf(
  request: IncomingMessage,
  method: Method,
  { input }: Connection,
  exchange: Exchange,
): AsyncGenerator<[Buffer, number]> {
  const splitter = new JsonSplitter();
  for await (const chunk of request.iterator({ destroyOnReturn: false })) {
    exchange.received(chunk.length);
    const documents = splitter.split(chunk);
    for (;;) {
      if (exchange.isEnded) return;
      const next = await scheduled(input, () => documents.next());
      if (next.done) break;
      yield [next.value, next.value.length];
    }
  }
  if (splitter.isIncomplete) throw new EtcdError(codes.invalidArgument, "unexpected EOF");
  // A unary call gets here only if its body is empty.
  if (!isStream(method)) yield [Buffer.from("{}"), 0];
}
