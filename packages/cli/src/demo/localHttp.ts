/** A minimal JSON server and client for HTTP on 127.0.0.1. */
import { createServer, type IncomingMessage } from "node:http";

export interface JsonResponse {
  readonly status: number;
  readonly body: unknown;
}

export interface LocalService {
  readonly url: string;
  close(): Promise<void>;
}

const maxBodyLength = 10_000;

/** Serves JSON requests. If the handler throws, the response has status 500. */
export async function serveJson(
  answer: (path: string, body: unknown, headers: IncomingMessage["headers"]) => Promise<JsonResponse>,
): Promise<LocalService> {
  const server = createServer((request, response) => {
    void respond(request)
      .then(({ status, body }) => {
        response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
      })
      .catch(() => response.destroy());
  });

  async function respond(request: IncomingMessage): Promise<JsonResponse> {
    const { host, origin } = request.headers;
    if (host !== `127.0.0.1:${port}` || origin !== undefined) {
      return { status: 403, body: { error: { message: "Requests from web pages are not allowed." } } };
    }
    let status = 400;
    try {
      const body = await bodyOf(request);
      status = 500;
      return await answer(request.url ?? "/", body, request.headers);
    } catch (error) {
      return { status, body: { error: { message: String(error) } } };
    }
  }

  await new Promise<void>((resolve, reject) => {
    server.on("error", reject).listen(0, "127.0.0.1", resolve);
  });
  const { port } = server.address() as { port: number };
  return {
    url: `http://127.0.0.1:${port}`,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

async function bodyOf(request: IncomingMessage): Promise<unknown> {
  let text = "";
  for await (const chunk of request.setEncoding("utf8")) {
    text += chunk;
    if (text.length > maxBodyLength) throw new Error(`The body has more than ${maxBodyLength} characters.`);
  }
  return JSON.parse(text);
}

/** Rejects if the service is unreachable. */
export async function postJson(
  url: string,
  body: unknown,
  headers: Readonly<Record<string, string>> = {},
): Promise<JsonResponse> {
  const answer = await fetch(url, {
    method: "POST",
    headers: { "content-type": "application/json", ...headers },
    body: JSON.stringify(body),
  });
  return { status: answer.status, body: await answer.json() };
}
