/** Runs the middleware of the semaphore guide against callers that really hang up. */
import { addAbortListener, once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { type AddressInfo, connect, type Socket } from "node:net";
import { finished } from "node:stream";
import type { Semaphore } from "@quorate/client";
import { join } from "@quorate/node";
import Fastify from "fastify";
import { describe, expect, it, onTestFinished } from "vitest";
import { allCodeBlocks } from "./codeBlocks.ts";

type Middleware = (request: IncomingMessage, response: ServerResponse, next: () => void) => unknown;

const source = allCodeBlocks()
  .filter(({ place }) => place.includes("recipes.md"))
  .flatMap(({ text }) => /^function limit\(.*?^}$/ms.exec(text) ?? []);
const limit: (slots: Semaphore) => Middleware = new Function(
  "addAbortListener",
  "finished",
  `return ${source[0]}`,
)(addAbortListener, finished);

/** Each server answers `/`, and never answers another path. */
const servers = {
  "node:http": (limiter: Middleware) =>
    createServer((request, response) =>
      limiter(request, response, () => request.url === "/" && response.end()),
    ),
  async Fastify(limiter: Middleware) {
    const app = Fastify();
    app.addHook("onRequest", (request, reply, done) => void limiter(request.raw, reply.raw, done));
    await app
      .get("/", async () => "")
      .get("/*", () => new Promise(() => {}))
      .ready();
    return app.server;
  },
};

describe.each(Object.entries(servers))("the limiter in %s", (_, serverWith) => {
  async function start(timeoutMs = 60_000) {
    const cluster = await join({ id: "a", isolation: "inline" });
    const slots = cluster.semaphore("slots", { capacity: 2 });
    const limiter = limit({ ...slots, acquire: (options) => slots.acquire({ ...options, timeoutMs }) });
    const late: Promise<unknown>[] = [];
    const server = await serverWith((request, response, next) => {
      if (request.url !== "/late") return limiter(request, response, next);
      // An earlier middleware takes so long that the caller has already left.
      return late.push(once(response, "close").then(() => limiter(request, response, next)));
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    onTestFinished(async () => {
      server.close().closeAllConnections();
      await cluster.close();
    });
    const { port } = server.address() as AddressInfo;
    return {
      late,
      status: async () => (await fetch(`http://127.0.0.1:${port}`)).status,
      send(...paths: string[]): Socket {
        const socket = connect(port, "127.0.0.1");
        onTestFinished(() => void socket.destroy());
        socket.write(paths.map((path) => `GET ${path} HTTP/1.1\r\nHost: test\r\n\r\n`).join(""));
        return socket;
      },
      until: (holders: number, waiting: number) =>
        expect
          .poll(async () => (await cluster.lease.get("slots")) ?? { holders: 0, waiting: 0 }, {
            timeout: 5_000,
          })
          .toMatchObject({ holders, waiting }),
    };
  }

  it("frees the permits of callers that hang up while they are served or wait", async () => {
    const { send, until, status } = await start();
    const served = [send("/slow"), send("/slow")];
    await until(2, 0);
    const waiting = send("/slow");
    await until(2, 1);
    waiting.destroy();
    await until(2, 0);
    served[0]?.destroy();
    served[1]?.resetAndDestroy();
    await until(0, 0);
    for (let n = 0; n < 3; n += 1) expect(await status()).toBe(200);
    await until(0, 0);
  });

  it("answers 429 if no permit becomes free", async () => {
    const { send, until, status } = await start(1_000);
    send("/slow", "/slow");
    await until(2, 0);
    expect(await status()).toBe(429);
  });

  it("frees the permits of pipelined requests", async () => {
    const { send, until } = await start();
    const socket = send("/slow", "/slow", "/slow");
    await until(2, 1);
    socket.destroy();
    await until(0, 0);
  });

  it("keeps no permit for a caller that left before the limiter ran", async () => {
    const { send, until, late } = await start();
    const socket = send("/late");
    await expect.poll(() => late).toHaveLength(1);
    socket.destroy();
    await Promise.all(late);
    await until(0, 0);
  });
});
