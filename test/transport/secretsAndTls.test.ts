import { ConnectionRefusedError } from "@quorate/base";
import { websocketNetwork } from "@quorate/transport";
import { afterEach, describe, expect, it } from "vitest";
import { authority, certificate, key, otherAuthority } from "./certificates.ts";
import { until } from "./harness.ts";
import {
  closeAll,
  dialled,
  dialOptions,
  failure,
  listen,
  overTcp,
  secret,
  server,
  tcpProxy,
  WebSocketKey,
} from "./tcp.ts";

afterEach(closeAll);

describe("a peer secret", () => {
  it("is verified before the hello reaches the node", async () => {
    const { network, listener, helloCount, accepted } = await listen({ secret });
    const near = await dialled(network, listener.address);
    near.channel.send(Uint8Array.of(5));
    await until(() => accepted[0]?.frames.length === 1, "a frame");
    for (const [other, code] of [
      [websocketNetwork(), "UNAUTHENTICATED"],
      [websocketNetwork({ secret: `${secret}!` }), "SECRET"],
    ] as const) {
      const error = await failure(other.dial(listener.address, {}, dialOptions));
      expect(error).toBeInstanceOf(ConnectionRefusedError);
      expect((error as ConnectionRefusedError).refusal.code).toBe(code);
    }
    expect(helloCount()).toBe(1);
  });

  it("is required of the listener too", async () => {
    const { listener } = await listen();
    const error = await failure(websocketNetwork({ secret }).dial(listener.address, {}, dialOptions));
    expect(error.code).toBe("UNAUTHENTICATED");
    expect(error.message).toContain("does not use a peer secret");
  });

  it("cannot be proven by echoing the dialler's proof", async () => {
    const impostor = await server((socket) => {
      socket.on("data", (data) => {
        const text = data.toString();
        const proof = /x-quorate--proof: (\w+)/i.exec(text)?.[1];
        if (proof === undefined) {
          socket.write(
            `HTTP/1.1 401 No\r\nx-quorate--challenge: ${"0".repeat(32)}\r\ncontent-length: 0\r\n\r\n`,
          );
          return;
        }
        const accept = new WebSocketKey(text).accept();
        socket.write(
          "HTTP/1.1 101 OK\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
            `Sec-WebSocket-Accept: ${accept}\r\n` +
            `x-quorate--proof: ${proof}\r\n\r\n`,
        );
      });
    });
    const error = await failure(
      websocketNetwork({ secret }).dial(`ws://127.0.0.1:${impostor}`, {}, dialOptions),
    );
    expect(error.message).toContain("failed to prove that it knows the peer secret");
  });

  it("cannot be proven by replaying a proof, or by using it with another hello", async () => {
    const { network, listener, port, helloCount } = await listen({ secret });
    const captured: string[] = [];
    const proxy = await tcpProxy(port, (data) => captured.push(data.toString("latin1")));
    await dialled(network, `ws://127.0.0.1:${proxy.port}`);
    const request = captured.find((text) => text.includes("x-quorate--proof")) ?? "";
    expect(helloCount()).toBe(1);
    expect(await overTcp(port, request)).toMatch(/^HTTP\/1.1 401 .*already used/s);

    // A fresh proof with a modified hello.
    captured.splice(0);
    const forger = await tcpProxy(port, (data) => {
      const text = data.toString("latin1");
      if (!text.includes("x-quorate--proof")) return undefined;
      return Buffer.from(text.replace("x-quorate-role: test", "x-quorate-role: peer"), "latin1");
    });
    const error = await failure(network.dial(`ws://127.0.0.1:${forger.port}`, { role: "test" }, dialOptions));
    expect(error).toBeInstanceOf(ConnectionRefusedError);
    expect(helloCount()).toBe(1);
    await dialled(network, listener.address);
  });
});

describe("TLS", () => {
  const tls = { cert: certificate, key, ca: authority };

  it("carries frames with and without a secret", async () => {
    for (const options of [
      { tls, insecure: true },
      { tls, secret },
    ]) {
      const { listener, accepted } = await listen(options, "wss://127.0.0.1:0");
      expect(listener.address).toMatch(/^wss:/);
      const withCa = { ...options, tls: { ca: authority } };
      const near = await dialled(websocketNetwork(withCa), listener.address);
      near.channel.send(new Uint8Array(100_000));
      await until(() => accepted[0]?.frames[0]?.length === 100_000, "the frame");
    }
  });

  it("rejects a listener with an untrusted certificate", async () => {
    const { listener, helloCount } = await listen({ tls }, "wss://127.0.0.1:0");
    for (const options of [{}, { tls: { ca: otherAuthority } }]) {
      const error = await failure(websocketNetwork(options).dial(listener.address, {}, dialOptions));
      expect(error.code).toBe("UNAVAILABLE");
      expect(error.message).toContain("configure the cluster's CA certificate");
    }
    const plain = listener.address.replace("wss:", "ws:");
    expect((await failure(websocketNetwork().dial(plain, {}, dialOptions))).code).toBe("UNAVAILABLE");
    expect(helloCount()).toBe(0);
  });

  it("rejects a dialler without a certificate if one is required", async () => {
    const mutual = { tls };
    const { listener, helloCount } = await listen(mutual, "wss://127.0.0.1:0");
    await failure(websocketNetwork({ tls: { ca: authority } }).dial(listener.address, {}, dialOptions));
    expect(helloCount()).toBe(0);
    await dialled(websocketNetwork(mutual), listener.address);
    expect(helloCount()).toBe(1);
  });
});
