import { createServer } from "node:http";

/** Passes the path of each request to `handle`, and answers with the status that it returns, or 200. */
export function serve(handle) {
  createServer(async (request, response) => {
    const status = await handle(request.url.slice(1)).catch(() => 503);
    response.writeHead(status ?? 200).end();
  }).listen(process.env.PORT);
}
