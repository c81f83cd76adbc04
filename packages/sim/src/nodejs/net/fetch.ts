/**
 * Implements `fetch` with `node:http`. The built-in function cannot be used, because all code in the thread shares its
 * connections and its timer.
 */
import { request as httpRequest, type IncomingMessage } from "node:http";
import { request as httpsRequest } from "node:https";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { createBrotliDecompress, createUnzip } from "node:zlib";
import { onAbort, propertiesOf } from "@quorate/base";

/** The `headersTimeout` and `bodyTimeout` of the built-in function, and its delay of TCP keep-alive. */
const idleTimeoutMs = 300_000;
const keepAliveDelayMs = 60_000;
/** Fetch Standard §4.4. */
const maxRedirects = 20;
const redirectStatuses = [301, 302, 303, 307, 308];
const emptyStatuses = [204, 205, 304];
const decoders = new Map([
  ["gzip", createUnzip],
  ["deflate", createUnzip],
  ["br", createBrotliDecompress],
]);

/** One request. Each redirect leads to another. */
interface Attempt {
  readonly url: URL;
  readonly method: string;
  readonly headers: Headers;
  readonly body: Buffer | ReadableStream | undefined;
}

export function headersOf({ headersDistinct }: IncomingMessage): Headers {
  const headers = new Headers();
  for (const [name, values = []] of Object.entries(headersDistinct)) {
    for (const value of values) headers.append(name, value);
  }
  return headers;
}

export async function virtualFetch(input: URL | Request, init?: RequestInit): Promise<Response> {
  // The real class validates the arguments, and encodes the body.
  const request = new Request(input, init);
  // The signal of a `Request` stops following the caller's when the request is garbage-collected.
  const signal = init?.signal ?? ("signal" in input ? input.signal : request.signal);
  try {
    // Any other body is read first, so that it has a length and can be sent again after a redirect.
    const isStream = Symbol.asyncIterator in propertiesOf(init?.body);
    const body = request.body && (isStream ? request.body : Buffer.from(await request.arrayBuffer()));
    const { headers, method, redirect } = request;
    let attempt: Attempt = { url: new URL(request.url), method, headers, body: body ?? undefined };
    for (let redirects = 0; redirects <= maxRedirects; redirects += 1) {
      const incoming = await send(attempt, signal);
      const next = redirect === "manual" ? undefined : redirected(attempt, incoming);
      if (next === undefined) return responseOf(attempt, incoming, redirects > 0, signal);
      incoming.destroy();
      if (redirect === "error") throw new Error("unexpected redirect");
      attempt = next;
    }
    throw new Error("redirect count exceeded");
  } catch (cause) {
    throw failureOf("fetch failed", cause, signal);
  }
}

/** Returns the error of the built-in function, whose codes the lists of retry libraries contain. */
function failureOf(message: string, error: unknown, signal: AbortSignal): unknown {
  if (signal.aborted) return signal.reason;
  const { code, syscall } = propertiesOf(error);
  const closed = Object.assign(new Error("other side closed"), {
    name: "SocketError",
    code: "UND_ERR_SOCKET",
  });
  // `node:http` reports an early FIN as ECONNRESET without a system call. The built-in function has its own code.
  return new TypeError(message, { cause: code === "ECONNRESET" && syscall === undefined ? closed : error });
}

/** Resolves with the head of the response. */
function send({ body, headers, method, url }: Attempt, signal: AbortSignal): Promise<IncomingMessage> {
  signal.throwIfAborted();
  const length = Buffer.isBuffer(body) && { "content-length": body.length };
  const outgoing = (url.protocol === "https:" ? httpsRequest : httpRequest)(url, {
    method,
    headers: {
      accept: "*/*",
      "user-agent": "node",
      ...Object.fromEntries(headers),
      host: url.host,
      ...length,
    },
    timeout: idleTimeoutMs,
  });
  return new Promise((resolve, reject) => {
    const timedOut = () =>
      Object.assign(new Error("Headers Timeout Error"), { code: "UND_ERR_HEADERS_TIMEOUT" });
    outgoing.on("response", resolve).on("error", reject);
    outgoing.on("socket", (socket) => socket.setKeepAlive(true, keepAliveDelayMs));
    outgoing.on("timeout", () => outgoing.destroy(timedOut()));
    outgoing.on(
      "close",
      onAbort(signal, () => outgoing.destroy()),
    );
    if (body === undefined || Buffer.isBuffer(body)) outgoing.end(body);
    else pipeline(Readable.from(body), outgoing).catch(reject);
  });
}

/** Fetch Standard §4.4. */
function redirected(
  attempt: Attempt,
  { headers: { location }, statusCode = 0 }: IncomingMessage,
): Attempt | undefined {
  if (location === undefined || !redirectStatuses.includes(statusCode)) return undefined;
  const url = new URL(location, attempt.url);
  const headers = new Headers(attempt.headers);
  if (url.origin !== attempt.url.origin) for (const name of ["authorization", "cookie"]) headers.delete(name);
  const becomesGet =
    statusCode === 303 ? attempt.method !== "HEAD" : statusCode < 303 && attempt.method === "POST";
  if (!becomesGet) return { ...attempt, url, headers };
  for (const name of ["content-type", "content-length", "content-encoding"]) headers.delete(name);
  return { url, headers, method: "GET", body: undefined };
}

function responseOf(
  { method, url }: Attempt,
  incoming: IncomingMessage,
  isRedirected: boolean,
  signal: AbortSignal,
): Response {
  const { statusCode: status = 0, statusMessage: statusText = "" } = incoming;
  const body = method === "HEAD" || emptyStatuses.includes(status) ? null : bodyOf(incoming, signal);
  // The agent can use the connection again only after the response has been read.
  if (body === null) incoming.resume();
  const response = new Response(body, { status, statusText, headers: headersOf(incoming) });
  // The constructor cannot set these properties.
  return Object.defineProperties(response, {
    url: { value: url.href },
    redirected: { value: isRedirected },
    type: { value: "basic" },
  });
}

/** Reads ahead, so that a small body frees its connection even if nobody reads it. */
function bodyOf(incoming: IncomingMessage, signal: AbortSignal): ReadableStream {
  const decode = decoders.get(incoming.headers["content-encoding"] ?? "");
  const chunks = (async function* () {
    try {
      yield* decode === undefined ? incoming : incoming.compose<Readable>(decode());
    } catch (cause) {
      throw failureOf("terminated", cause, signal);
    }
  })();
  return new ReadableStream(
    {
      async pull(controller) {
        const { done, value } = await chunks.next();
        if (done) controller.close();
        else controller.enqueue(new Uint8Array(value));
      },
      cancel: () => void incoming.destroy(),
    },
    { highWaterMark: 64 },
  );
}
