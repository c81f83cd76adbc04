import { execFile } from "node:child_process";
import { createSocket } from "node:dgram";
import { lookup, Resolver } from "node:dns/promises";
import { once } from "node:events";
import { Agent, createServer, get, type RequestListener } from "node:http";
import https from "node:https";
import net, { type AddressInfo } from "node:net";
import os from "node:os";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { gzipSync } from "node:zlib";
import type { HttpHost, VirtualWorld } from "@quorate/sim";
import { describe, expect, it, onTestFinished } from "vitest";
import { inProcess, inWorld } from "./inWorld.ts";

async function serve(world: VirtualWorld, name: string, listener: RequestListener): Promise<void> {
  world.process(name, () => {
    const server = createServer(listener).listen(3000);
    process.on("SIGTERM", () => server.close());
  });
  await sleep(1);
}

/** Returns the body, or the code of the network's error. */
const answer = (url: string, init?: RequestInit): Promise<string> =>
  fetch(url, init)
    .then((response) => response.text())
    .catch((error) => error.cause?.code ?? error.name);

const withHost = <T>(host: HttpHost, main: (world: VirtualWorld) => Promise<T>): Promise<T> =>
  inProcess((_, world) => {
    world.host("api.example", host);
    return main(world);
  });

describe("a host", () => {
  it("gets the method, URL, headers and body of a request", () =>
    withHost(
      async (request) =>
        Response.json([request.method, request.url, request.headers.get("x-id"), await request.text()]),
      async () => {
        const init = { method: "PUT", headers: { "x-id": "7" }, body: "é" };
        const response = await fetch("https://api.example/a?b", init);
        expect(await response.json()).toEqual(["PUT", "https://api.example/a?b", "7", "é"]);
        expect(response.headers.get("date")).toContain("01 Jan 2030");
        const [incoming] = await once(https.get("https://api.example/c"), "response");
        expect(await text(incoming)).toContain("https://api.example/c");
      },
    ));

  it.each([
    ["lostRequest", "ECONNRESET", 0, 0],
    ["lostResponse", "ECONNRESET", 1, 0],
    ["outage", "ECONNREFUSED", 0, 0],
    ["lateRequest", "ok", 1, 3],
  ] as const)("is subject to the fault %s", async (fault, result, effects, seconds) => {
    let calls = 0;
    const host = () => {
      calls += 1;
      return new Response("ok");
    };
    await withHost(host, async (world) => {
      const startMs = Date.now();
      world.failRemote(host, fault, 3_000);
      expect(await answer("http://api.example/", { method: "POST", body: "1" })).toBe(result);
      expect([calls, Math.round((Date.now() - startMs) / 1_000)]).toEqual([effects, seconds]);
      await sleep(3_000);
      expect(await answer("http://api.example/")).toBe("ok");
    });
  });

  it("gets a late request whose sender has given up", async () => {
    const bodies: string[] = [];
    const host: HttpHost = async (request) => Response.json(bodies.push(await request.text()));
    await withHost(host, async (world) => {
      world.failRemote(host, "lateRequest", 3_000);
      const init = { method: "POST", body: "late", signal: AbortSignal.timeout(1_000) };
      expect([await answer("http://api.example/", init), bodies.length]).toEqual(["TimeoutError", 0]);
      await sleep(3_000);
    });
    expect(bodies).toEqual(["late"]);
  });

  it("resets its idle connections and its streams in an outage", () => {
    const host = () => new Response(new ReadableStream());
    return withHost(host, async (world) => {
      const idle = once(net.connect(80, "api.example"), "error");
      const response = await fetch("http://api.example/");
      world.failRemote(host, "outage", 1_000);
      await expect(response.text()).rejects.toThrow("terminated");
      expect(await idle).toMatchObject([{ code: "ECONNRESET" }]);
    });
  });

  it("gets a form with a file", () =>
    withHost(
      async (request) => new Response((await request.formData()).get("file")),
      async () => {
        const body = new FormData();
        body.set("file", new Blob(["content"]));
        expect(await answer("http://api.example/", { method: "POST", body })).toBe("content");
      },
    ));

  it("can redirect, compress, and reset the connection", () =>
    withHost(
      ({ method, url }) => {
        if (url.endsWith("/old")) return Response.redirect("http://api.example/new", 303);
        if (url.endsWith("/reset")) return Response.error();
        return new Response(gzipSync(method), { headers: { "content-encoding": "gzip" } });
      },
      async () => {
        expect(await answer("http://api.example/old", { method: "POST", body: "1" })).toBe("GET");
        expect((await fetch("http://api.example/old", { redirect: "manual" })).status).toBe(303);
        expect(await answer("http://api.example/reset")).toBe("ECONNRESET");
      },
    ));

  it.each<[string, () => unknown]>([
    ['The host "api.example" must return a Response for GET /', () => ({ isPaid: true })],
    ["In the host.", () => Promise.reject(new Error("In the host."))],
  ])("fails the run with: %s", (message, host) =>
    expect(withHost(host as HttpHost, () => answer("http://api.example/"))).rejects.toThrow(message),
  );

  it("refuses another protocol", () =>
    expect(
      withHost(Response.error, () => once(net.connect(6379, "api.example").end("*1\r\n"), "close")),
    ).rejects.toThrow(/not HTTP.*option modules/));

  it("is the only way to a real server", async () => {
    let requests = 0;
    const real = createServer((_, response) => response.end(`real ${++requests}`)).listen(0, "127.0.0.1");
    onTestFinished(() => void real.close());
    await once(real, "listening");
    const name = `localhost:${(real.address() as AddressInfo).port}`;
    await expect(inProcess(() => answer(`http://${name}/`))).rejects.toThrow(`Add "${name}" to the hosts`);
    const result = await inProcess((_, world) => {
      world.host(name, (request) => fetch(request));
      return answer(`http://${name}/`, { method: "POST", body: "1" });
    });
    expect(result).toBe("real 1");
  });
});

describe("a server in a process", () => {
  it("gets requests through the balancer while it listens", () =>
    inWorld(async (world) => {
      const names = async () => new Set(await Promise.all(Array.from({ length: 20 }, () => answer("/"))));
      for (const name of ["a", "b"]) await serve(world, name, (_, response) => response.end(os.hostname()));
      expect(await names()).toEqual(new Set(["a", "b"]));
      world.crash("a");
      expect(await names()).toEqual(new Set(["b"]));
      await world.stop("b");
      expect(await names()).toEqual(new Set(["ECONNREFUSED"]));
    }));

  it.each<[string, string, number, (world: VirtualWorld) => unknown]>([
    ["a crash", "UND_ERR_SOCKET", 0, (world) => world.crash("b")],
    ["a pause", "ok", 4, (world) => world.pause("b", 4_000)],
    ["a partition", "ok", 4, (world) => world.inject({ kind: "partition", groups: [["b"]], forMs: 4_000 })],
    ["a graceful stop", "ok", 1, (world) => world.stop("b")],
  ])("gives another process during %s the answer %s after %i s", (_, result, seconds, inject) =>
    inProcess(async (_context, world) => {
      await serve(world, "b", (_request, response) => setTimeout(() => response.end("ok"), 1_000));
      const startMs = Date.now();
      setTimeout(inject, 100, world);
      expect(await answer(`http://${(await lookup("b")).address}:3000/`)).toBe(result);
      expect(Math.round((Date.now() - startMs) / 1_000)).toBe(seconds);
    }),
  );

  it("keeps a connection alive for each client process, until it is idle or the server closes", () =>
    inProcess(async (_, world) => {
      await serve(world, "b", ({ socket }, response) => response.end(String(socket.remotePort)));
      const port = (afterMs: number) => sleep(afterMs).then(() => answer("http://b:3000/"));
      const first = await port(0);
      const other = await new Promise((resolve) => world.process("c", () => resolve(port(100))));
      expect(await port(100)).toBe(first);
      expect(new Set([first, other, await port(10_000)]).size).toBe(3);
      expect(await world.stop("b", { graceMs: 500 })).toEqual({ code: 0 });
    }));

  it("streams a request and a response", () =>
    inWorld(async (world) => {
      await serve(world, "a", (request, response) => request.pipe(response));
      async function* body() {
        for (const size of [1, 3 << 20]) yield await sleep(1_000, Buffer.alloc(size));
      }
      const startMs = Date.now();
      const response = await fetch("/", { method: "POST", body: body(), duplex: "half" });
      expect(Date.now() - startMs).toBeLessThan(1_100);
      expect((await response.arrayBuffer()).byteLength).toBe(1 + (3 << 20));
    }));

  it("gets a large body in several chunks", () =>
    inWorld(async (world) => {
      await serve(world, "a", (request, response) =>
        request.once("data", ({ length }) => response.end(`${length}`)),
      );
      expect(Number(await answer("/", { method: "POST", body: Buffer.alloc(200_000) }))).toBeLessThan(65_537);
    }));

  it("dies of an error in its handler", () =>
    inWorld(async (world) => {
      await serve(world, "a", () => JSON.parse("{"));
      expect(await answer("/")).toBe("UND_ERR_SOCKET");
      expect(world.exitOf("a")).toMatchObject({ code: 1, error: { name: "SyntaxError" } });
    }));

  it("loses the connection of the test if it never answers", () =>
    inWorld(async (world) => {
      await serve(world, "a", () => {});
      expect(await answer("/")).toBe("ECONNRESET");
      expect(Math.floor(world.nowMs / 1_000)).toBe(60);
    }));

  it("exchanges plain bytes in order, and owns its port", () =>
    inProcess(async () => {
      net.createServer((socket) => socket.pipe(socket)).listen(7);
      await expect(once(net.createServer().listen(7), "listening")).rejects.toThrow("EADDRINUSE");
      const socket = net.connect({ port: 7, timeout: 500 });
      await once(socket, "timeout");
      for (const digit of "0123456789") await sleep(1, socket.write(digit));
      expect(await text(socket.end())).toBe("0123456789");
    }));
});

it("fails the run if two processes share a socket", () =>
  expect(
    inWorld(async (world) => {
      const agent = new Agent({ keepAlive: true });
      world.host("api.example", () => new Response());
      for (const name of ["a", "b"]) {
        world.process(name, () => get("http://api.example/", { agent }, (response) => response.resume()));
        await sleep(500);
      }
    }),
  ).rejects.toThrow("b used a socket that another process, a, had opened"));

it("fails the run before it starts a DNS query", () =>
  expect(inProcess(() => new Resolver().resolve4("smtp.invalid"))).rejects.toThrow(
    /^a asked a name server for smtp\.invalid at sockets\.test\.ts:\d+\..*SMTP/,
  ));

it.each<[string, () => unknown]>([
  ["a Unix socket", () => net.connect("missing.sock")],
  ["a datagram", () => createSocket("udp4").unref().send("1", 9, "127.0.0.1")],
  ["a child process", () => execFile(process.execPath, ["-v"])],
])("fails the run before it starts %s", async (_, start) => {
  const started: unknown[] = [];
  await expect(inProcess(() => started.push(start()))).rejects.toThrow(/^a used/);
  expect(started).toEqual([]);
});
