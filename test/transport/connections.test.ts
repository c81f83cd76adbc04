import { once } from "node:events";
import { connect } from "node:net";
import type { Channel } from "@quorate/base";
import { checkListenAddress, websocketNetwork } from "@quorate/transport";
import { pack } from "@quorate/transport/internal";
import { afterEach, describe, expect, it, onTestFinished } from "vitest";
import { certificate, key } from "./certificates.ts";
import { deadline, until } from "./harness.ts";
import {
  closeAll,
  closeOf,
  dialled,
  dialOptions,
  failure,
  listen,
  never,
  open,
  rawConnection,
  secret,
  server,
  tcpProxy,
} from "./tcp.ts";

afterEach(closeAll);

describe("a connection", () => {
  it("reports a remote close after a FIN or RST", async () => {
    const { port, accepted } = await listen();
    for (const end of ["end", "resetAndDestroy"] as const) {
      const { socket } = await rawConnection(port);
      socket[end]();
      const count = end === "end" ? 1 : 2;
      await until(() => accepted[count - 1]?.ends.length === 1, `the end by ${end}`);
      expect(accepted[count - 1]?.ends[0]?.cause).toBe("remote");
    }
  });

  it("reports a remote close to the dialler if the listener's socket is destroyed", async () => {
    const proxy = await tcpProxy((await listen()).port);
    const near = await dialled(websocketNetwork(), `ws://127.0.0.1:${proxy.port}`);
    proxy.cut();
    await until(() => near.ends.length === 1, "the end");
    expect(near.ends[0]?.cause).toBe("remote");
  });

  it("fails if the remote side stops responding, but not if it is only idle", async () => {
    const { port, accepted, listener } = await listen({ pingIntervalMs: 30 });
    const quiet = await dialled(websocketNetwork({ pingIntervalMs: 30 }), listener.address);
    const proxy = await tcpProxy(port);
    const near = await dialled(websocketNetwork({ pingIntervalMs: 30 }), `ws://127.0.0.1:${proxy.port}`);
    proxy.freeze();
    await until(
      () => near.ends.length === 1 && accepted[1]?.ends.length === 1,
      "the end of a silent connection",
    );
    expect(near.ends[0]).toEqual({ cause: "failed", reason: "keep-alive timed out" });
    expect(accepted[1]?.ends[0]?.cause).toBe("failed");
    expect(quiet.ends).toEqual([]);
    expect(accepted[0]?.ends).toEqual([]);
  });

  it("closes even if the remote side never completes the closing handshake", async () => {
    const { port, accepted } = await listen({ closeTimeoutMs: 50 });
    const { closed } = await rawConnection(port);
    accepted[0]?.channel.close("UNUSED", "enough");
    await until(() => accepted[0]?.ends.length === 1, "our end");
    expect(accepted[0]?.ends).toEqual([{ cause: "local", reason: "enough" }]);
    await deadline(closed);
  });

  it.each([
    ["UNUSED: no: more", "UNUSED", "no: more"],
    ["going away: restart", "UNSPECIFIED", "going away: restart"],
    ["", "UNSPECIFIED", "closed with code 1001"],
    [undefined, "BROKEN", "closed with code 1006"],
  ])("reports the close frame %j as %s", async (text, code, reason) => {
    const ends: unknown[] = [];
    const listener = await websocketNetwork().listen("ws://127.0.0.1:0", () => ({
      kind: "accept",
      hello: {},
      opened: (channel) => channel.open({ frame: () => {}, closed: (...end) => void ends.push(end) }),
    }));
    onTestFinished(() => listener.close());
    const { socket } = await rawConnection(Number(new URL(listener.address).port));
    // A close frame with a mask of zeros and the status 1001 (RFC 6455 §5.5.1).
    if (text !== undefined) {
      socket.write(Buffer.from([0x88, 0x82 + text.length, 0, 0, 0, 0, 3, 0xe9, ...Buffer.from(text)]));
    }
    socket.end();
    await until(() => ends.length === 1, "the end");
    expect(ends).toEqual([["remote", reason, code]]);
  });

  it("truncates and sanitizes the close reason", async () => {
    const { network, listener, accepted } = await listen();
    const near = await dialled(network, listener.address);
    near.channel.close("UNUSED", "ö".repeat(300));
    await until(() => accepted[0]?.ends.length === 1, "the end");
    expect(accepted[0]?.ends[0]).toEqual({ cause: "remote", reason: "?".repeat(120 - "UNUSED: ".length) });
  });
});

describe("dialling", () => {
  it("times out if the server accepts the socket but never responds", async () => {
    const silentPort = await server(() => {});
    const error = await failure(
      websocketNetwork().dial(`ws://127.0.0.1:${silentPort}`, {}, { ...dialOptions, timeoutMs: 50 }),
    );
    expect(error.code).toBe("UNAVAILABLE");
    expect(error.message).toContain("no response within 50 ms");
  });

  it("can be aborted before and during the attempt", async () => {
    const silentPort = await server(() => {});
    for (const options of [{}, { secret }]) {
      const abort = new AbortController();
      const dialling = failure(
        websocketNetwork(options).dial(
          `ws://127.0.0.1:${silentPort}`,
          {},
          { ...dialOptions, signal: abort.signal },
        ),
      );
      abort.abort();
      expect((await deadline(dialling)).code).toBe("ABORTED");
      const late = websocketNetwork(options).dial(
        `ws://127.0.0.1:${silentPort}`,
        {},
        { ...dialOptions, signal: abort.signal },
      );
      expect((await deadline(failure(late))).code).toBe("ABORTED");
    }
  });

  it("distinguishes another kind of server from a node that refuses", async () => {
    const web = await server((socket) => socket.end(`HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nhi`));
    const error = await failure(websocketNetwork().dial(`ws://127.0.0.1:${web}`, {}, dialOptions));
    expect(error.code).toBe("UNAVAILABLE");
    expect(error.message).toContain("HTTP 200");
    const smtpPort = await server((socket) => socket.end("220 mail.example ESMTP\r\n"));
    expect((await failure(websocketNetwork().dial(`ws://127.0.0.1:${smtpPort}`, {}, dialOptions))).code).toBe(
      "UNAVAILABLE",
    );
  });

  it("does not follow redirects", async () => {
    const target = await listen();
    const elsewhere = await server((socket) =>
      socket.end(`HTTP/1.1 302 Found\r\nlocation: ${target.listener.address}\r\ncontent-length: 0\r\n\r\n`),
    );
    expect(
      (await failure(websocketNetwork().dial(`ws://127.0.0.1:${elsewhere}`, {}, dialOptions))).message,
    ).toContain("HTTP 302");
    expect(target.helloCount()).toBe(0);
  });

  it("rejects a malformed address", async () => {
    for (const address of [
      "",
      "a:1",
      "http://a:1",
      "ws://a",
      "ws://a:99999",
      "ws://u:p@a:1",
      "ws://a:1/path",
      "ws://a:1?q",
    ]) {
      expect((await failure(websocketNetwork().dial(address, {}, dialOptions))).code, address).toBe(
        "INVALID_ARGUMENT",
      );
    }
  });
});

describe("listening", () => {
  it("on a port in use fails with an error that names the address", async () => {
    const port = await server(() => {});
    const error = await failure(websocketNetwork().listen(`ws://127.0.0.1:${port}`, () => never));
    expect(error.code).toBe("IN_USE");
    expect(error.message).toContain(`ws://127.0.0.1:${port}`);
  });

  it("at an address that this machine does not have fails with a retryable error", async () => {
    const error = await failure(websocketNetwork().listen("ws://192.0.2.1:0", () => never));
    expect(error).toMatchObject({ code: "UNAVAILABLE", retryable: true });
  });

  it("stops even while handshakes are incomplete", async () => {
    const { listener, port } = await listen();
    const socket = connect(port, "127.0.0.1");
    socket.on("error", () => {});
    await once(socket, "connect");
    socket.write("GET / HTTP/1.1\r\n");
    const closed = closeOf(socket);
    await deadline(listener.close());
    await deadline(closed);
    await deadline(listener.close());
  });

  it("on a non-loopback address requires mutual TLS, a secret or the insecure option", () => {
    const tls = { cert: certificate, key };
    for (const address of ["ws://127.0.0.1:1", "ws://127.8.9.1:1", "ws://localhost:1", "ws://[::1]:1"]) {
      checkListenAddress(address, {});
    }
    for (const address of [
      "ws://0.0.0.0:1",
      "ws://[::]:1",
      "ws://10.0.0.1:1",
      "ws://example.org:1",
      "ws://127.evil.org:1",
    ]) {
      expect(() => checkListenAddress(address, {}), address).toThrow(/reached from other machines/);
      expect(() => checkListenAddress(address, { tls }), address).toThrow(/reached from other machines/);
      checkListenAddress(address, { secret });
      checkListenAddress(address, { insecure: true });
      const secure = address.replace("ws:", "wss:");
      const mutual = { tls: { ...tls, caFile: "ca.crt" } };
      expect(() => checkListenAddress(secure, { tls }), address).toThrow(/reached from other machines/);
      expect(() => checkListenAddress(address, mutual), address).toThrow(/reached from other machines/);
      checkListenAddress(secure, mutual);
    }
    expect(() => checkListenAddress("wss://10.0.0.1:1", { secret })).toThrow(/certificate/);
  });

  it("with invalid options fails", () => {
    expect(() => websocketNetwork({ secret: "short" })).toThrow(/5 characters, but needs at least 16/);
    expect(() => websocketNetwork({ maxFrameBytes: 2 ** 30 })).toThrow(/^maxFrameBytes .* is 1073741824/);
    expect(() => websocketNetwork({ tls: { cert: certificate } })).toThrow(/must be set together/);
    expect(() => websocketNetwork({ tls: { ca: "" } })).toThrow(/no PEM certificate/);
  });
});

describe("frames that wait for a slow reader", () => {
  it("are counted in bufferedBytes, and are not overwritten by later frames", async () => {
    const network = websocketNetwork();
    let far: Channel | undefined;
    const listener = await network.listen("ws://127.0.0.1:0", () => ({
      kind: "accept",
      hello: {},
      opened: (channel) => {
        far = channel; // Not opened, so nothing is read.
      },
    }));
    open.push(() => listener.close());
    const { channel: near } = await network.dial(listener.address, {}, dialOptions);
    await until(() => far !== undefined, "the accepted channel");
    for (const [sender, receiver] of [
      [far as Channel, near],
      [near, far as Channel],
    ] as const) {
      const count = 10_000;
      for (let i = 0; i < count; i += 1) sender.send(frameOf(i));
      expect(sender.bufferedBytes).toBeGreaterThan(1_000_000);
      let arrived = 0;
      receiver.open({
        frame(bytes) {
          const expected = frameOf(arrived);
          if (Buffer.compare(bytes, expected) !== 0) {
            throw new Error(`frame ${arrived} has changed on its way`);
          }
          arrived += 1;
        },
        closed() {},
      });
      await until(() => arrived === count, "all frames");
      expect(sender.bufferedBytes).toBe(0);
    }
  });
});

/** Returns a distinct frame of about 1 KiB, in a slab that it shares with other frames. */
function frameOf(number: number): Uint8Array {
  return pack([number, new Uint8Array(1_000 + (number % 50)).fill(number % 251)]);
}
