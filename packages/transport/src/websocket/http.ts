/**
 * The listener's plain HTTP responses: configured routes, authentication challenges, refusals and errors.
 * Responses are small. A route may delay its response to implement long polling.
 */

import { IncomingMessage, type Server, type ServerResponse, STATUS_CODES } from "node:http";
import type { Duplex } from "node:stream";
import { types } from "node:util";
import { type Caller, type Logger, microtask, type Refusal } from "@quorate/base";
import { asText } from "../codec/fields.ts";
import { maxReasonLength } from "../limits.ts";
import type { AccountPolicy } from "./accountPolicy.ts";
import { authenticate } from "./authentication.ts";
import type { CredentialStore } from "./credentials.ts";
import { type Challenges, challengeHeader, headerOf, refusalHeader } from "./handshake.ts";
import { type HostPolicy, isSameOrigin } from "./hostPolicy.ts";
import type { SocketBudget } from "./socketBudget.ts";

export interface HttpRequest {
  /**
   * The request's method. HEAD is reported as GET. A cross-origin POST is rejected unless `sharedOrigins` allows it.
   * Request bodies are ignored.
   */
  readonly method: "GET" | "POST";
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  /** The path without the query, such as `/metrics`. */
  readonly path: string;
  readonly query: URLSearchParams;
  /**
   * The sender of the request. If the caller sent a token, the route must verify the token. The route must reject an
   * invalid token synchronously.
   */
  readonly caller: Caller;
  /** How many requests can wait for a response on this listener, if it has such a limit. */
  readonly maxLongPolls?: number;
  /** Aborted when the response closes. */
  readonly signal: AbortSignal;
  /** Closes the connection and discards any response data that the client has not read. */
  readonly disconnect: () => void;
  /** Reports that the route has accepted the caller's credential. The listener then does not evict the connection. */
  readonly authenticated: () => void;
}

export interface HttpResponse {
  readonly status: number;
  readonly contentType: string;
  readonly body: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/**
 * Handles a request. Returns undefined if no route matches. If the result is a promise, the request counts towards the
 * limit on long polls. A promise that is wrapped in `{ queued }` does not count, because such a request waits only for
 * CPU time. If either kind of promise rejects, the listener logs the error and responds with status 500.
 */
export type HttpRoutes = (
  request: HttpRequest,
) => HttpResponse | Promise<HttpResponse> | { readonly queued: Promise<HttpResponse> } | undefined;

/** Returns true if pages of `origin` may request `path` under the same rules as same-origin pages. */
export type SharedOrigins = (origin: string, path: string) => boolean;

interface HttpOptions {
  readonly sharedOrigins?: SharedOrigins | undefined;
  readonly credentials: CredentialStore;
  readonly routes?: HttpRoutes | undefined;
  readonly denied: (caller: Caller, reason: string) => void;
  readonly logger: Logger;
}

interface Policies {
  readonly host: HostPolicy;
  readonly account: AccountPolicy | undefined;
}

/** Monitoring usually runs under an account of its own, so the account policy does not apply to these paths. */
const monitoringPaths: ReadonlySet<string | undefined> = new Set(["/healthz", "/readyz", "/metrics"]);
const textContentType = "text/plain; charset=utf-8";
/** Node.js drops further headers from a request, but still obeys them. */
const maxHeadersCount = 128;

/**
 * A request to the native port. One read can hold 10,000 chunks of a body, and parsing them would block the node. A
 * request that may be chunked therefore poses as an upgrade, which makes Node.js stop parsing after the headers.
 * An offer of another protocol than WebSocket, such as HTTP/2, is ignored (RFC 9110 §7.8).
 */
export class UnchunkedRequest extends IncomingMessage {
  declare private isUpgrade: boolean;

  get upgrade(): boolean {
    const isSwitch = this.method === "CONNECT" || /\bwebsocket\b/i.test(this.headers.upgrade ?? "");
    return (this.isUpgrade && isSwitch) || mayBeChunked(this);
  }

  set upgrade(isUpgrade: boolean) {
    this.isUpgrade = isUpgrade;
  }
}

export function mayBeChunked({ rawHeaders, headers }: IncomingMessage): boolean {
  return rawHeaders.length >= 2 * maxHeadersCount || headers["transfer-encoding"] !== undefined;
}

/**
 * Passes the requests of `server` to `handle`. Closes a connection that has more than `maxUnanswered` requests whose
 * responses have not been written, because pipelining would let one connection start any number of requests.
 */
export function serveRequests(
  server: Server,
  maxUnanswered: number,
  handle: (request: IncomingMessage, response: ServerResponse) => void,
): void {
  const unanswered = new WeakMap<Duplex, Set<ServerResponse>>();
  const admit = (request: IncomingMessage, response: ServerResponse, refusal?: number): void => {
    const { socket, httpVersion, headers } = request;
    const responses = (unanswered.get(socket) ?? new Set()).add(response);
    unanswered.set(socket, responses);
    response.once("finish", () => responses.delete(response));
    const status = httpVersion === "1.1" && headers.host === undefined ? 400 : refusal;
    // No handler counts the memory of a refusal, so it must not wait behind other responses.
    if (responses.size > (status === undefined ? maxUnanswered : 1)) stopParsing(socket);
    else if (status === undefined) handle(request, response);
    else response.writeHead(status, { connection: "close" }).end();
  };
  // By default, Node.js itself answers a missing Host and an unknown Expect header, so they would not be counted.
  Object.assign(server, { requireHostHeader: false, maxHeadersCount });
  server.on("request", admit).on("checkExpectation", (request, response) => admit(request, response, 417));
}

/**
 * Closes a connection. Node.js would still parse the rest of the current read, which can hold thousands of requests. It
 * has no public way to stop that, so the parser's callback is replaced with one that reports an error.
 */
function stopParsing(socket: Duplex & { parser?: { onIncoming: () => number } }): void {
  if (socket.parser) socket.parser.onIncoming = () => -1;
  microtask(() => socket.destroy()); // The previous response is written first, if it is ready.
}

export class HttpHandler {
  readonly #options: HttpOptions;
  readonly #challenges: Challenges;
  readonly #budget: SocketBudget;
  readonly #policies: Policies;
  #longPolls = 0;
  #protectedResponses = 0;

  constructor(options: HttpOptions, challenges: Challenges, budget: SocketBudget, policies: Policies) {
    this.#options = options;
    this.#challenges = challenges;
    this.#budget = budget;
    this.#policies = policies;
  }

  /** Never rejects. */
  async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    request.resume(); // Discards the body.
    try {
      response.setHeader("connection", "close");
      const url = URL.parse(request.url ?? "/", "http://node");
      let restriction: string | undefined;
      if (this.#policies.account !== undefined && !monitoringPaths.has(url?.pathname)) {
        restriction = await this.#policies.account(request.socket);
        // A route relies on the `close` event of the response, which may be over.
        if (request.socket.destroyed) return;
      }
      const result = await this.#route(request, response, url, restriction);
      // Until the client reads the body, the socket holds one copy of it, and TLS holds another.
      response.once("close", this.#budget.hold(request.socket, 2 * result.body.length));
      end(response, result);
    } catch (error) {
      this.#options.logger.error({ err: error }, "An HTTP handler failed.");
      if (response.headersSent) response.destroy();
      else end(response, textResponse(500, "Internal error. See the log of this node."));
    }
  }

  #route(
    request: IncomingMessage,
    response: ServerResponse,
    url: URL | null,
    restriction: string | undefined,
  ): HttpResponse | Promise<HttpResponse> {
    const { credentials, routes } = this.#options;
    const isShared = url !== null && this.#share(request, response, url.pathname);
    const refusal = this.#policies.host(request.headers);
    if (refusal !== undefined) return this.#deny(request, refusal.reason);
    if (credentials.current.secrets.length > 0 && headerOf(request.headers, challengeHeader) !== undefined) {
      if (response.shouldKeepAlive) response.setHeader("connection", "keep-alive");
      response.setHeader(challengeHeader, this.#challenges.issue(performance.now()));
      return textResponse(401, "Authenticate with the peer secret.");
    }
    if (url === null) return textResponse(400, "The request target is not a valid URL.");
    if (url.pathname === "/") {
      response.setHeader("upgrade", "websocket");
      return textResponse(426, "This is a Quorate node. Connect with WebSocket.");
    }
    const method = request.method === "HEAD" ? "GET" : request.method;
    if (method === "OPTIONS" && isShared) return textResponse(200, "ok");
    if (method !== "GET" && method !== "POST") return textResponse(405, "Method not allowed.");
    if (method === "POST" && !isSameOrigin(request.headers)) {
      return this.#deny(request, "Cross-origin requests are not allowed.");
    }
    const closed = new AbortController();
    response.once("close", () => closed.abort());
    const { caller, trustAnchors } = authenticate(request, credentials.current, { restriction });
    const disconnect = (): void => void response.destroy();
    response.once("close", credentials.onRevoked(trustAnchors, disconnect));
    let isAuthenticated = false;
    const result = routes?.({
      method,
      headers: request.headers,
      path: url.pathname,
      query: url.searchParams,
      caller,
      maxLongPolls: this.#budget.limits.longPolls,
      signal: closed.signal,
      disconnect,
      authenticated() {
        isAuthenticated = true;
      },
    });
    if (types.isPromise(result) && caller.kind !== "anonymous") return this.#longPoll(response, result);
    // These responses use the descriptors that are reserved for handshakes, so they may take at most half of them.
    if (isAuthenticated && this.#protectedResponses < this.#budget.limits.longPolls / 2) {
      this.#protectedResponses += 1;
      this.#budget.protect(request.socket);
      response.once("close", () => this.#protectedResponses--);
    }
    if (result !== undefined && "queued" in result) return result.queued;
    return result ?? textResponse(404, "Not found.");
  }

  /** If `sharedOrigins` allows the origin, adds the CORS headers and marks the request as same-origin. */
  #share({ headers }: IncomingMessage, response: ServerResponse, path: string): boolean {
    if (headers.origin === undefined || !this.#options.sharedOrigins?.(headers.origin, path)) return false;
    response.setHeader("access-control-allow-origin", headers.origin);
    response.setHeader("access-control-allow-credentials", "true");
    response.setHeader("access-control-allow-headers", "authorization, x-requested-with");
    response.setHeader("access-control-max-age", "600");
    headers.origin = undefined;
    return true;
  }

  #deny(request: IncomingMessage, reason: string): HttpResponse {
    this.#options.denied(authenticate(request, this.#options.credentials.current).caller, reason);
    return textResponse(403, reason);
  }

  /**
   * Counts a long poll until its response has been written. The limit does not apply to requests that are
   * answered immediately, so reaching the limit cannot make a health check fail.
   */
  #longPoll(response: ServerResponse, result: Promise<HttpResponse>): HttpResponse | Promise<HttpResponse> {
    const { longPolls } = this.#budget.limits;
    if (this.#longPolls >= longPolls) {
      result.catch(() => {}); // Ending the response aborts the route, so `result` may reject.
      return textResponse(503, `This node has reached its limit of ${longPolls} waiting HTTP requests.`);
    }
    this.#longPolls += 1;
    this.#budget.protect(response.req.socket);
    response.once("close", () => this.#longPolls--);
    return result;
  }
}

function textResponse(status: number, message: string): HttpResponse {
  return { status, contentType: textContentType, body: `${message}\n` };
}

function end(response: ServerResponse, { status, contentType, body, headers }: HttpResponse): void {
  if (response.destroyed) return;
  response
    .writeHead(status, {
      "content-type": contentType,
      "cache-control": "no-store",
      "x-content-type-options": "nosniff",
      ...headers,
    })
    .end(body);
}

/** Writes a complete response to a socket that the HTTP server has released, and closes the socket. */
export function respondAndClose(
  socket: Duplex,
  status: number,
  message: string,
  headers: Readonly<Record<string, string>> = {},
): void {
  // Handle errors such as a connection reset here, because the HTTP server has removed its own error listener.
  socket.on("error", () => socket.destroy());
  if (!socket.writable) {
    socket.destroy();
    return;
  }
  const body = `${asText(message, maxReasonLength)}\n`;
  const head = Object.entries({
    connection: "close",
    "content-type": "text/plain; charset=utf-8",
    "content-length": String(body.length),
    ...headers,
  }).map(([name, value]) => `${name}: ${value}\r\n`);
  socket.once("finish", () => socket.destroy());
  socket.end(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${head.join("")}\r\n${body}`);
}

/** Sends a refusal in the format that `readRefusal` parses. */
export function refuse(
  socket: Duplex,
  status: number,
  refusal: Refusal,
  headers: Readonly<Record<string, string>> = {},
): void {
  respondAndClose(socket, status, refusal.reason, { ...headers, [refusalHeader]: asText(refusal.code, 64) });
}
