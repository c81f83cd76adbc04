import { createServer } from "node:http";

export const isFixed = process.env.TWIN === "fixed";

/** Passes the parts of each path to `handle`, and answers with its result, or with 503 if it throws. */
export function serve(handle) {
  createServer((request, response) =>
    handle(...request.url.split("/").slice(1)).then(
      (result) => response.end(String(result)),
      (error) => response.writeHead(503).end(error.message),
    ),
  ).listen(process.env.PORT);
}
