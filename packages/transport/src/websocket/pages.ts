/**
 * The listener's plain HTTP responses: configured routes, authentication challenges, refusals and errors.
 * Responses are small, and a route may long-poll.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import { challengeHeader, headerOf } from "./helloHeaders.ts";
import type { HostPolicy } from "./hostPolicy.ts";
import type { ResolvedOptions } from "./options.ts";
import { type Challenges, isEqual } from "./secret.ts";
import type { SocketBudget } from "./socketBudget.ts";

export interface PageRequest {
  /** The path without the query, such as `/metrics`. */
  readonly path: string;
  readonly query: URLSearchParams;
  /** True if the request has the shared secret (`authorization: Bearer …`), or no secret is required. */
  readonly isTrusted: boolean;
  /** Aborted when the response closes. */
  readonly signal: AbortSignal;
  /** Closes the connection and discards what the client has not read. */
  readonly disconnect: () => void;
}

export interface Page {
  readonly status: number;
  readonly contentType: string;
  readonly body: string;
}

/**
 * Returns undefined if no route matches. A promise counts as a long poll. A `queued` response does not,
 * because it waits only for CPU time. A rejection is logged and causes a 500 response.
 */
export type Pages = (
  request: PageRequest,
) => Page | Promise<Page> | { readonly queued: Promise<Page> } | undefined;

const text = "text/plain; charset=utf-8";

export class PlainAnswers {
  readonly #options: ResolvedOptions;
  readonly #challenges: Challenges;
  readonly #budget: SocketBudget;
  readonly #hostPolicy: HostPolicy;
  #longPolls = 0;

  constructor(
    options: ResolvedOptions,
    challenges: Challenges,
    budget: SocketBudget,
    hostPolicy: HostPolicy,
  ) {
    this.#options = options;
    this.#challenges = challenges;
    this.#budget = budget;
    this.#hostPolicy = hostPolicy;
  }

  /** Never rejects. */
  async answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    // A pipelined request has no socket yet. Serving it would let one connection start any number of requests.
    if (response.socket === null) {
      queueMicrotask(() => request.socket.destroy()); // The previous response is written first, if it is ready.
      return;
    }
    try {
      response.setHeader("connection", "close");
      end(response, await this.#route(request, response));
    } catch (error) {
      this.#options.logger.error({ err: error }, "An HTTP handler failed.");
      if (response.headersSent) response.destroy();
      else end(response, sentence(500, "Internal error. See the log of this node."));
    }
  }

  #route(request: IncomingMessage, response: ServerResponse): Page | Promise<Page> {
    const { secret, pages } = this.#options;
    const refusal = this.#hostPolicy(request.headers);
    if (refusal !== undefined) return sentence(403, refusal.reason);
    if (secret !== undefined && headerOf(request.headers, challengeHeader) !== undefined) {
      if (response.shouldKeepAlive) response.setHeader("connection", "keep-alive");
      response.setHeader(challengeHeader, this.#challenges.give(performance.now()));
      return sentence(401, "Authenticate with the shared secret.");
    }
    const url = URL.parse(request.url ?? "/", "http://node");
    if (url === null) return sentence(400, "The request target is not a valid URL.");
    if (url.pathname === "/") {
      response.setHeader("upgrade", "websocket");
      return sentence(426, "This is a Quorate node. Connect with WebSocket.");
    }
    if (request.method !== "GET" && request.method !== "HEAD") {
      return sentence(405, "Method not allowed. Use GET or HEAD.");
    }
    const gone = new AbortController();
    response.once("close", () => gone.abort());
    const isTrusted = secret === undefined || isEqual(`Bearer ${secret}`, request.headers.authorization);
    const page = pages?.({
      path: url.pathname,
      query: url.searchParams,
      isTrusted,
      signal: gone.signal,
      disconnect: () => void response.destroy(),
    });
    if (page !== undefined && "queued" in page) return page.queued;
    if (page instanceof Promise && isTrusted) return this.#longPoll(request, page);
    return page ?? sentence(404, "Not found.");
  }

  /** Only requests that wait count towards the limit, so long polls cannot make a health check fail. */
  async #longPoll(request: IncomingMessage, page: Promise<Page>): Promise<Page> {
    const { longPolls } = this.#budget.limits;
    if (this.#longPolls >= longPolls) {
      page.catch(() => {}); // The end of the response aborts the handler.
      return sentence(503, `This node has reached its limit of ${longPolls} waiting HTTP requests.`);
    }
    const unprotect = this.#budget.protect(request.socket);
    this.#longPolls += 1;
    try {
      return await page;
    } finally {
      this.#longPolls -= 1;
      unprotect();
    }
  }
}

function sentence(status: number, words: string): Page {
  return { status, contentType: text, body: `${words}\n` };
}

function end(response: ServerResponse, { status, contentType, body }: Page): void {
  if (response.destroyed) return;
  response.writeHead(status, { "content-type": contentType, "cache-control": "no-store" }).end(body);
}
