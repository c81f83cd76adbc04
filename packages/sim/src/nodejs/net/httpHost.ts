/** Serves a function from `Request` to `Response` with the HTTP server of Node.js. */
import { once } from "node:events";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { errorCode, invalidArgument, showValue } from "@quorate/base";
import type { Context } from "../runtime/context.ts";
import { ExternalCall } from "../runtime/externalCall.ts";
import { otherProtocolRemedy } from "./endpoint.ts";
import { headersOf } from "./fetch.ts";
import type { VirtualSocket } from "./virtualSocket.ts";

/**
 * Answers the HTTP requests to one host. It may use timers and real I/O. `Response.error()` resets the connection, and
 * an error fails the run.
 */
export type HttpHost = (request: Request) => Response | Promise<Response>;

/** The name of the context in which the function of the host `name` runs. */
export function hostContextName(name: string): string {
  return `The host "${name}"`;
}

/** Returns a server that never listens. The virtual network hands it a connection through its `connection` event. */
export function createHostServer(test: Context, name: string, host: HttpHost, client: VirtualSocket): Server {
  const { run } = test;
  const subject = hostContextName(name);
  const serve = async (incoming: IncomingMessage, body: Buffer, outgoing: ServerResponse): Promise<void> => {
    const { method = "GET", url = "/" } = incoming;
    const origin = url.startsWith("/")
      ? `${"encrypted" in client.socket ? "https" : "http"}://${incoming.headers.host ?? name}`
      : "";
    const hasBody = body.length > 0 && method !== "GET" && method !== "HEAD";
    const headers = headersOf(incoming);
    for (const header of hopHeaders) headers.delete(header);
    const response = await host(new Request(origin + url, { method, headers, body: hasBody ? body : null }));
    if (typeof response?.arrayBuffer !== "function") {
      throw invalidArgument(
        `${subject} must return a Response for ${method} ${url}, but returned ${showValue(response)}.`,
      );
    }
    if (response.type === "error") incoming.socket.resetAndDestroy();
    else await send(response, outgoing);
  };
  // Without a timeout, an idle connection stays open until the client closes it.
  const server = createServer({ keepAliveTimeout: 0 }, (incoming, outgoing) => {
    const chunks: Buffer[] = [];
    incoming.on("data", (chunk) => chunks.push(chunk));
    incoming.on("end", () =>
      new ExternalCall(test, subject, false)
        .call(() => serve(incoming, Buffer.concat(chunks), outgoing))
        .catch((error: unknown) => run.fail(error)),
    );
  });
  // The parser fails in this way on the first bytes of another protocol.
  return server.on("clientError", (error, socket) => {
    if (errorCode(error) === "HPE_INVALID_METHOD") {
      run.refuse(
        `${subject} got a request that is not HTTP`,
        `For a database, make the host postgres() or redis(). ${otherProtocolRemedy}`,
        client.site,
      );
    }
    socket.destroy();
  });
}

/** These concern one connection, so `fetch` refuses to pass them on (RFC 9110 §7.6.1). */
const hopHeaders = ["connection", "keep-alive", "transfer-encoding", "expect"];

/** Writes the body as it is produced, so that a host can stream. */
async function send(response: Response, outgoing: ServerResponse): Promise<void> {
  // A response with a URL comes from `fetch`, which has decoded its body.
  const stale = response.url === "" ? [] : [...hopHeaders, "content-encoding", "content-length"];
  const headers = [...response.headers].filter(([name]) => !stale.includes(name));
  outgoing.writeHead(response.status, response.statusText || undefined, headers.flat()).flushHeaders();
  for await (const chunk of response.body ?? []) {
    if (outgoing.destroyed) return;
    // After real I/O, virtual time stands still, so nothing would drain.
    if (!outgoing.write(chunk) && response.url === "") await once(outgoing, "drain");
  }
  outgoing.end();
}
