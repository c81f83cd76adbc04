/** The JSON gateway, `/version`, `/metrics` and the health checks, over HTTP/1.1 and HTTP/2. */

import { type IncomingMessage, STATUS_CODES } from "node:http";
import type { Readable, Writable } from "node:stream";
import { type Caller, scheduled } from "@quorate/base";
import { notReadyText } from "@quorate/protocol";
import { codes, EtcdError } from "../errors.ts";
import { etcdVersion } from "../services/cluster.ts";
import { JsonSplitter, json, jsonLines } from "../wire/json.ts";
import { isStream, type Method, methods } from "../wire/schema.ts";
import type { Charge } from "./charge.ts";
import type { Connection } from "./connection.ts";
import { Exchange } from "./exchange.ts";

type Request = Pick<IncomingMessage, "method" | "url" | "headers">;

/** What the responses of HTTP/1.1 and HTTP/2 have in common. */
interface Response extends Writable {
  statusCode: number;
  readonly headersSent: boolean;
  setHeader(name: string, value: string): unknown;
}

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

export function serveHttp(
  connection: Connection,
  charge: Charge,
  request: Request,
  body: Readable,
  response: Response,
): void {
  body.resume();
  const [url = "", query] = (request.url ?? "").split("?");
  // The lease methods also have older paths under kv/.
  const path = /^\/v3(?:beta)?\/(?:kv\/(?=lease\/))?(.*)$/.exec(url)?.[1];
  const method = methodsByPath.get(path);
  const { services, socket, hostPolicy } = connection.ports;
  const { node, recordRefusal } = services.backend;
  const refusal = hostPolicy(request.headers);
  if (refusal !== undefined) {
    recordRefusal({ kind: "anonymous", address: socket.remoteAddress }, refusal.reason);
    respondError(response, new EtcdError(codes.permissionDenied, refusal.reason));
  } else if (url === "/metrics" && request.method === "GET") {
    serveMetrics(connection, request, response).catch(connection.failed);
  } else if (url === "/version") {
    respond(response, 200, { etcdserver: etcdVersion, etcdcluster: etcdVersion.replace(/\d+$/, "0") });
  } else if (url === "/health") {
    // Liveness probes set this parameter, so that the lack of a leader does not cause the node to be restarted.
    const isLiveness = new URLSearchParams(query).get("serializable") === "true";
    const reason = isLiveness ? undefined : notReadyText(node.status().notReadyReason);
    respond(response, reason === undefined ? 200 : 503, { health: String(reason === undefined), reason });
  } else if (url === "/livez" || url === "/readyz") {
    const reason = url === "/livez" ? undefined : notReadyText(node.status().notReadyReason);
    respondText(response, reason === undefined ? 200 : 503, "text/plain", `${reason ?? "ok"}\n`);
  } else if (path === undefined) {
    respondError(response, new EtcdError(codes.notFound, "Not Found"));
  } else if (method === undefined) {
    respondError(response, new EtcdError(codes.unimplemented, "Not Implemented"));
  } else if (request.method === "POST") {
    serveMethod(connection, charge, method, request, body, response);
  } else {
    response.setHeader("allow", "POST");
    respondError(response, new EtcdError(codes.unimplemented, "Method Not Allowed"), 405);
  }
}

function callerOf({ ports }: Connection, { headers }: Request): Caller {
  const { authorization, host, origin } = headers;
  return ports.identify({ token: authorization ?? headers["grpc-metadata-token"]?.toString(), host, origin });
}

async function serveMetrics(connection: Connection, request: Request, response: Response): Promise<void> {
  const { routes, services, socket, attribute } = connection.ports;
  const sender = callerOf(connection, request);
  // As on the native port, every local account may read the metrics of a node without credentials.
  const isOtherAccount = sender.kind === "anonymous" && sender.reason !== undefined;
  const caller: Caller = isOtherAccount ? { kind: "open", address: sender.address } : sender;
  const closed = new AbortController();
  // A pipelined response does not close with its connection, but a call does.
  const close = (): void => closed.abort();
  closed.signal.addEventListener("abort", connection.calls.add({ close }));
  response.once("close", close);
  const result = routes({
    method: "GET",
    headers: request.headers,
    path: "/metrics",
    query: new URLSearchParams(),
    caller,
    signal: closed.signal,
    disconnect: () => void (closed.signal.aborted || socket.destroy()),
    authenticated() {
      const guard = services.backend.authenticate(caller);
      if (!("code" in guard)) attribute(guard);
    },
  });
  const answer = await (result !== undefined && "queued" in result ? result.queued : result);
  if (answer !== undefined) respondText(response, answer.status, answer.contentType, answer.body);
}

function respondText(response: Response, status: number, contentType: string, text: string): void {
  response.statusCode = status;
  response.setHeader("content-type", contentType);
  response.end(text);
}

function respond(response: Response, status: number, body: object): void {
  respondText(response, status, "application/json", JSON.stringify(body));
}

function respondError(
  response: Response,
  { code, message }: EtcdError,
  status: number = statuses[code] ?? 500,
): void {
  respond(response, status, { error: message, message, code });
}

function serveMethod(
  connection: Connection,
  charge: Charge,
  method: Method,
  request: Request,
  body: Readable,
  response: Response,
): void {
  response.setHeader("content-type", "application/json");
  const exchange = new Exchange(connection, charge, {
    codec: isStream(method) ? jsonLines : json,
    method,
    caller: callerOf(connection, request),
    requiresLeader: request.headers["grpc-metadata-hasleader"] === "true",
    write(message, written) {
      // Send each message in one write, because some clients parse each HTTP chunk as one message.
      if (isStream(method)) response.write(message, written);
      else response.end(message, written);
    },
    end(error) {
      if (error === undefined) response.end();
      else if (isStream(method)) endStream(response, error);
      else respondError(response, error);
    },
  });
  response.once("close", () => exchange.close());
  void exchange.run(body, (requests) => requestsOf(requests.chunks(), method, connection, exchange));
}

function endStream(response: Response, { code, message }: EtcdError): void {
  const status = statuses[code] ?? 500;
  if (!response.headersSent) response.statusCode = status;
  const error = { grpc_code: code, http_code: status, message, http_status: STATUS_CODES[status] };
  response.end(`${JSON.stringify({ error })}\n`);
}

async function* requestsOf(
  chunks: AsyncIterable<Buffer>,
  method: Method,
  { input }: Connection,
  exchange: Exchange,
): AsyncGenerator<[Buffer, number]> {
  const splitter = new JsonSplitter();
  for await (const chunk of chunks) {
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
