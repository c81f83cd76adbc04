/** Handler errors, Host and Origin checks, eviction and the challenge exchange, on real sockets. */
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { get } from "node:https";
import { connect, type Socket } from "node:net";
import { type WebSocketNetworkOptions, websocketNetwork } from "@quorate/transport";
import { afterEach, describe, expect, it } from "vitest";
import { parseAddress } from "../../packages/transport/src/network/address.ts";
import { Challenges } from "../../packages/transport/src/websocket/handshake.ts";
import { hostPolicy } from "../../packages/transport/src/websocket/hostPolicy.ts";
import { resolveOptions } from "../../packages/transport/src/websocket/options.ts";
import { authority, certificate, key } from "./certificates.ts";
import { deadline, recordingLogger, until } from "./harness.ts";
import {
  closeAll,
  closeOf,
  dialled,
  dialOptions,
  failure,
  listen,
  never,
  open,
  overTcp,
  secret,
  server,
  upgradeRequest,
} from "./tcp.ts";

afterEach(closeAll);

const tls = { cert: certificate, key, ca: authority };
const ok = { status: 200, contentType: "text/plain", body: "ok" };

function fail(): never {
  throw new Error("private detail");
}

async function statusOf(port: number, request: string): Promise<number> {
  const socket = connect(port, "127.0.0.1");
  socket.write(request);
  const [data] = await deadline(once(socket, "data"));
  socket.destroy();
  return Number(String(data).split(" ")[1]);
}

describe("a handler that throws", () => {
  it("causes a 500 response without details, and a log line", async () => {
    const { logger, lines } = recordingLogger();
    const { port } = await listen({ logger, routes: fail }, undefined, fail);
    for (const request of [upgradeRequest, "GET /x HTTP/1.0\r\n\r\n"]) {
      expect(await overTcp(port, request)).toMatch(/^HTTP\/1.1 500 (?!.*private)/s);
    }
    expect(lines.map(({ level }) => level)).toEqual(["error", "error"]);
  });

  it.each(["opened", "frame"])("in %s closes the connection", async (where) => {
    const { network, listener } = await listen({}, undefined, () => ({
      kind: "accept",
      hello: {},
      opened: (channel) => (where === "opened" ? fail() : channel.open({ frame: fail, closed: fail })),
    }));
    const near = await dialled(network, listener.address);
    near.channel.send(Uint8Array.of(1));
    await until(() => near.ends.length > 0, "the close");
    expect(near.ends).toEqual([{ cause: "remote", reason: "internal error" }]);
  });
});

describe("Host and Origin", () => {
  it.each<[string, boolean, WebSocketNetworkOptions?]>([
    ["127.0.0.1:1", true],
    ["LOCALHOST.:1", true],
    ["[::1]:1", true],
    ["other.example", false],
    ["127.0.0.1.other.example", false],
    ["other.example@localhost", false],
    ["0.0.0.0:1", false],
    ["db.example:80", true, { allowedHosts: ["DB.example"] }],
    ["x.db.example", false, { allowedHosts: ["db.example"] }],
    ["other.example", true, { allowedHosts: ["*"] }],
    ["localhost:1\r\nOrigin: http://localhost:1", true],
    ["localhost:1\r\nOrigin: http://localhost:2", false],
    ["localhost\r\nOrigin: null", false],
    ["localhost\r\nOrigin: https://other.example", false, { allowedHosts: ["*"] }],
  ])("%j is allowed: %s", async (host, isAllowed, options = {}) => {
    const { port } = await listen({ ...options, routes: () => ok });
    expect(await statusOf(port, `GET /x HTTP/1.1\r\nHost: ${host}\r\n\r\n`)).toBe(isAllowed ? 200 : 403);
    expect(await statusOf(port, upgradeRequest.replace("localhost", host))).toBe(isAllowed ? 101 : 403);
  });

  it("allow IP addresses on a public listener, and any name if credentials are required", () => {
    const check = (host: string, options = {}) =>
      hostPolicy(
        parseAddress("wss://0.0.0.0:1"),
        resolveOptions({ tls, insecure: true, ...options }),
      )({
        host,
      });
    expect(check("10.0.0.1:1")).toBeUndefined();
    expect(check("other.example")?.code).toBe("HOST");
    expect(check("other.example", { secret })).toBeUndefined();
    expect(check("other.example", { insecure: false })).toBeUndefined();
  });

  it.each(["db:1", "ws://db", "", "*.example"])("reject %j in allowedHosts", (host) => {
    expect(() => websocketNetwork({ allowedHosts: [host] })).toThrow(/^allowedHosts\[0\]/);
  });
});

describe("unauthenticated connections", () => {
  // Other systems have only one loopback address.
  it.runIf(process.platform === "linux")("displace only each other, and do not delay close()", async () => {
    let respond: (() => void) | undefined;
    const routes = () =>
      new Promise<typeof ok>((resolve) => {
        respond = () => resolve(ok);
      });
    const options = { tls, secret, routes, maxConnections: 2, handshakeTimeoutMs: 600_000 };
    const { network, listener, port } = await listen(options, "wss://127.0.0.1:0");
    const idle = async (localAddress: string): Promise<Socket> => {
      const socket = connect({ port, host: "127.0.0.1", localAddress }).on("error", () => {});
      open.push(() => socket.destroy());
      await once(socket, "connect");
      return socket;
    };
    const established = await dialled(network, listener.address);
    const headers = { authorization: `Bearer ${secret}` };
    const poll = once(get(`https://127.0.0.1:${port}/x`, { ca: authority, headers }), "response");
    await until(() => respond !== undefined, "the long poll");
    const otherHost = await idle("127.0.0.2");
    const oldest = await idle("127.0.0.1");
    for (let count = 0; count < 1_400 && !oldest.destroyed; count += 1) await idle("127.0.0.1");
    await until(() => oldest.destroyed, "the eviction");
    await dialled(network, listener.address);
    respond?.();
    expect((await poll)[0].statusCode).toBe(200);
    expect([established.ends, otherHost.destroyed]).toEqual([[], false]);
    await deadline(listener.close());
  });

  it("cannot start many requests by pipelining", async () => {
    let calls = 0;
    const { port } = await listen({
      insecure: true,
      routes: () =>
        new Promise(() => {
          calls += 1;
        }),
    });
    let parsed = 0;
    const count = (): void => void parsed++;
    subscribe("http.server.request.start", count);
    open.push(() => unsubscribe("http.server.request.start", count));
    await overTcp(port, "GET /x HTTP/1.1\r\nHost: localhost\r\n\r\n".repeat(300));
    expect([calls, parsed]).toEqual([1, 2]);
  });

  it.each([
    ["Host: localhost\r\nExpect: x\r\n", 417],
    ["Host: localhost\r\nExpect: 100-continue\r\n", 100],
    ["", 400],
  ])("cannot pipeline requests that Node.js would answer itself: %j", async (headers, status) => {
    const { port } = await listen({ routes: () => new Promise(() => {}), handshakeTimeoutMs: 600_000 });
    const request = `GET /x HTTP/1.1\r\n${headers}\r\n`;
    expect(await statusOf(port, request)).toBe(status);
    const socket = connect(port, "127.0.0.1").on("error", () => {});
    socket.write(`GET /x HTTP/1.0\r\nConnection: keep-alive\r\n\r\n${request}`);
    await deadline(closeOf(socket.resume()));
  });

  it.each(["GET", "POST"])("may offer HTTP/2 with a %s", async (method) => {
    const { port } = await listen({ routes: () => ok });
    const offer = "Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk\r\n";
    expect(await statusOf(port, `${method} /x HTTP/1.1\r\nHost: localhost\r\n${offer}\r\n`)).toBe(200);
  });

  it.each([0, 200])("cannot send a chunked body after %i other headers", async (count) => {
    const { port } = await listen({ routes: () => ok });
    const head = `POST /x HTTP/1.1\r\nHost: localhost\r\n${"a: b\r\n".repeat(count)}`;
    expect(await statusOf(port, `${head}Transfer-Encoding: chunked\r\n\r\n1\r\nx\r\n`)).toBe(400);
  });

  it("are evicted if they leave too many bytes unread, but an authenticated request is not", async () => {
    const large = { ...ok, body: "x".repeat(9_000_000) };
    const { port } = await listen({
      routes({ path, authenticated }) {
        if (path === "/private") authenticated();
        return { queued: Promise.resolve(large) };
      },
    });
    const read = (path: string) => fetch(`http://127.0.0.1:${port}${path}`).then((each) => each.text());
    await expect(read("/public")).rejects.toThrow();
    expect((await read("/private")).length).toBe(large.body.length);
  });
});

describe("the challenge exchange", () => {
  it.each(["ws", "wss"])("works through a round-robin TCP load balancer (%s)", async (scheme) => {
    const options = scheme === "wss" ? { secret, tls } : { secret };
    const nodes = await Promise.all([0, 1, 2].map(() => listen(options, `${scheme}://127.0.0.1:0`)));
    let turn = 0;
    const port = await server((front) => {
      const back = connect(nodes[turn++ % 3]?.port ?? 0, "127.0.0.1").on("error", () => {});
      front
        .on("close", () => back.destroy())
        .pipe(back)
        .pipe(front);
    });
    for (const { network } of nodes) await dialled(network, `${scheme}://127.0.0.1:${port}`);
    expect(nodes.map(({ accepted }) => accepted.length)).toEqual([1, 1, 1]);
  });

  it("accepts a challenge once, at its issuer and in time, however many others were issued", () => {
    const challenges = new Challenges();
    const first = challenges.issue(0);
    const second = challenges.issue(0);
    for (let count = 0; count < 5_000; count += 1) challenges.issue(0);
    expect(new Challenges().use(first, 0)).toBe(false);
    expect([0, 1, 9_999, 10_000].map((nowMs) => challenges.use(first, nowMs))).toEqual([
      true,
      false,
      false,
      false,
    ]);
    expect(challenges.use(second, 10_000)).toBe(false);
    expect(challenges.use(second.replace("0.", "9000."), 10_000)).toBe(false);
  });

  it("reports a refusal from a listener that knows the secret", async () => {
    const { network, listener } = await listen({ secret }, undefined, () => never);
    expect(await failure(network.dial(listener.address, {}, dialOptions))).toMatchObject({ refusal: never });
  });

  it.each([
    ["a proxy error", "503 Unavailable"],
    ["an unsolicited upgrade", "101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket"],
    [
      "a forged refusal",
      `403 No\r\nx-quorate--challenge: ${"0".repeat(32)}\r\nx-quorate--refusal: rolledBack`,
    ],
  ])("treats %s as a transient failure", async (_name, head) => {
    const port = await server((socket) =>
      socket.on("data", () => socket.write(`HTTP/1.1 ${head}\r\ncontent-length: 0\r\n\r\n`)),
    );
    const error = await failure(websocketNetwork({ secret }).dial(`ws://127.0.0.1:${port}`, {}, dialOptions));
    expect(error).toMatchObject({ code: "UNAVAILABLE", retryable: true });
  });
});
