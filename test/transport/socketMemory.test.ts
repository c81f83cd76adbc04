/** The memory that sockets hold: before authentication, in an incomplete frame, and while they close. */
import { EventEmitter, once } from "node:events";
import { type AddressInfo, connect, type Socket } from "node:net";
import { connect as connectTls, createServer } from "node:tls";
import type { Channel } from "@quorate/base";
import { afterEach, describe, expect, it } from "vitest";
import { limitHandshakes } from "../../packages/transport/src/websocket/handshakeQueue.ts";
import { SocketBudget } from "../../packages/transport/src/websocket/socketBudget.ts";
import { authority, certificate, key } from "./certificates.ts";
import { deadline, until } from "./harness.ts";
import { closeAll, closeCode, closeOf, listen, open, rawConnection } from "./tcp.ts";

afterEach(closeAll);

describe("the socket budget", () => {
  let port = 0;
  function add(budget: SocketBudget, remoteAddress: string): Socket {
    const destroy = (): void => void Object.assign(socket, { destroyed: true });
    const fields = { remoteAddress, remotePort: port++, destroyed: false, destroy };
    const socket = Object.assign(new EventEmitter(), fields) as unknown as Socket;
    budget.add(socket);
    return socket;
  }
  const alive = (sockets: Socket[]): number => sockets.filter(({ destroyed }) => !destroyed).length;

  it.each([0, 100_000])(
    "lets new sockets outlive idle ones at many addresses that hold %i bytes",
    (bytes) => {
      const budget = new SocketBudget(5_000, true);
      const idle = Array.from({ length: bytes === 0 ? 4_400 : 200 }, (_, index) =>
        add(budget, `host ${index}`),
      );
      for (const socket of idle) budget.hold(socket, bytes);
      const newcomers = Array.from({ length: 20 }, () => add(budget, "client"));
      for (const socket of newcomers) budget.hold(socket, 150_000);
      expect([alive(newcomers), idle[0]?.destroyed]).toEqual([20, true]);
    },
  );

  it("admits all clients at once, and makes a flood displace itself", () => {
    const budget = new SocketBudget(5_000, true);
    const other = add(budget, "other");
    const flood = Array.from({ length: 4_500 }, () => add(budget, "flood"));
    expect([other.destroyed, alive(flood)]).toEqual([false, 4_095 + 170]);
  });
});

// Other systems have only one loopback address.
it.runIf(process.platform === "linux")(
  "delays a host's further TLS handshakes, but not those of others",
  async () => {
    const server = createServer({ cert: certificate, key }, (socket) => socket.on("error", () => {}).end());
    limitHandshakes(server, 600_000, 2);
    await once(server.listen(0, "127.0.0.1"), "listening");
    open.push(() => server.close());
    const { port } = server.address() as AddressInfo;
    const from = async (localAddress: string): Promise<Socket> => {
      const socket = connect({ port, host: "127.0.0.1", localAddress }).on("error", () => {});
      open.push(() => socket.destroy());
      await once(server, "connection");
      return socket;
    };
    const order: string[] = [];
    /** Returns when the server has seen the first input. */
    const begin = async (address: string, send: (socket: Socket) => unknown): Promise<Socket> => {
      const accepted = once(server, "connection");
      const socket = await from(address);
      const [far] = await accepted;
      send(socket);
      await until(() => far.bytesRead > 0 && far.listenerCount("readable") === 0, "the input");
      return socket;
    };
    const stall = () => begin("127.0.0.2", (socket) => socket.resume().write(Buffer.of(22)));
    const handshake = (address: string) =>
      begin(address, (socket) =>
        connectTls({ socket, host: "127.0.0.1", ca: authority })
          .on("error", () => {})
          .on("secureConnect", () => order.push(address)),
      );
    const silent = await from("127.0.0.2");
    const oldest = await stall();
    const stalled = await stall();
    const evicted = closeOf(oldest);
    await handshake("127.0.0.2");
    await handshake("127.0.0.3");
    await deadline(evicted);
    await until(() => order.length === 2, "both handshakes");
    expect([order, stalled.destroyed || silent.destroyed]).toEqual([["127.0.0.3", "127.0.0.2"], false]);
  },
);

describe("a channel that is read on demand", () => {
  const frame = (first: number, length: number): Buffer =>
    Buffer.concat([Buffer.of(first, 0x80 | length, 0, 0, 0, 0), Buffer.alloc(length)]);
  const pong = frame(0x8a, 0);
  /** The header of a message of 1 MiB. */
  const header = Buffer.from("82ff000000000010000000000000", "hex");

  async function start() {
    const state = { reads: [] as number[], isClosed: false, channel: undefined as Channel | undefined };
    const opened = (channel: Channel): void => {
      state.channel = channel;
      channel.open({
        readable: (read) => void setImmediate(() => state.reads.push(read())),
        frame: () => {},
        closed: () => Object.assign(state, { isClosed: true }),
      });
    };
    const { port } = await listen({ closeTimeoutMs: 600_000 }, undefined, () => ({
      kind: "accept",
      hello: {},
      opened,
    }));
    const raw = await rawConnection(port);
    const send = async (...parts: Buffer[]): Promise<number | undefined> => {
      const count = state.reads.length;
      raw.socket.write(Buffer.concat(parts));
      await until(() => state.reads.length > count, "a read");
      return state.reads.at(-1);
    };
    return { state, send, ...raw };
  }

  it("counts every read that a fragment keeps in memory, but no keep-alives", async () => {
    const { send } = await start();
    expect([await send(pong, pong), await send(frame(0x89, 20))]).toEqual([0, 0]);
    expect(await send(frame(0x02, 1), ...Array(1_000).fill(pong))).toBe(6_007);
    expect(await send(frame(0x00, 1))).toBe(6_007 + 512);
  });

  it("limits the fragments of a message", async () => {
    const { send, received, closed } = await start();
    await send(frame(0x02, 1), ...Array(512).fill(frame(0x00, 1)));
    await deadline(closed);
    expect(closeCode(received().subarray(-4))).toBe(1_008);
  });

  it("frees a large incomplete frame when it is closed", async () => {
    const { state, socket } = await start();
    socket.write(Buffer.concat([header], 200_000));
    await until(() => (state.reads.at(-1) ?? 0) >= 200_000, "the input");
    state.channel?.close("UNUSED", "done");
    await until(() => state.isClosed, "the close");
  });

  it("discards large input while it is closing", async () => {
    const { state, socket } = await start();
    state.channel?.close("UNUSED", "done");
    // If the message were parsed, the close frame after it would end the connection.
    socket.write(Buffer.concat([Buffer.concat([header], header.length + 2 ** 20), frame(0x88, 0)]));
    await until(
      () => socket.readableEnded || (state.reads.at(-1) ?? 0) > header.length + 2 ** 20,
      "the input",
    );
    expect(socket.readableEnded).toBe(false);
  });
});
