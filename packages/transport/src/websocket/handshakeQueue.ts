/**
 * Limits the TLS handshakes in progress. A few bytes of input can make OpenSSL hold 300 KiB until a handshake ends.
 *
 * At the limit, a connection waits if its address already has a handshake in progress, so a burst from one host is
 * delayed but not lost. Any other connection replaces the oldest handshake of the address that has the most.
 */
import type { Socket } from "node:net";
import type { Server } from "node:tls";
import { keyOf, readBufferOf } from "./socketBudget.ts";

/** Must be called before any `connection` listener is added to `server`. */
export function limitHandshakes(server: Server, timeoutMs: number, limit = 256): void {
  const [startTls] = server.listeners("connection");
  const running = new Map<string, Socket>();
  const waiting = new Set<Socket>();
  const start = (socket: Socket): void => {
    waiting.delete(socket);
    running.set(keyOf(socket), socket);
    startTls?.call(server, socket);
  };
  const finish = (socket: Socket): void => {
    if (waiting.delete(socket) || !running.delete(keyOf(socket))) return;
    const open = [...waiting].filter(({ destroyed }) => !destroyed);
    const next = open.find(({ remoteAddress }) => remoteAddress === socket.remoteAddress) ?? open[0];
    if (next !== undefined) start(next);
  };
  const admit = (socket: Socket): void => {
    if (socket.destroyed) return;
    waiting.add(socket.setTimeout(0).once("close", () => finish(socket)));
    if (running.size >= limit) {
      const counts = new Map<string | undefined, number>();
      for (const { remoteAddress } of running.values()) {
        counts.set(remoteAddress, (counts.get(remoteAddress) ?? 0) + 1);
      }
      if (counts.has(socket.remoteAddress)) return;
      const most = Math.max(...counts.values());
      const victim = [...running.values()].find(
        ({ remoteAddress }) => counts.get(remoteAddress) === most,
      ) as Socket;
      running.delete(keyOf(victim.destroy()));
    }
    start(socket);
  };
  server.removeAllListeners("connection");
  // A handshake starts with the first input, so idle sockets delay nobody. A waiting socket is not read any further.
  server.on("secureConnection", finish).on("connection", (socket: Socket) => {
    const destroy = (): void => void socket.destroy();
    readBufferOf(socket).highWaterMark = 0;
    socket
      .on("error", destroy)
      .setTimeout(timeoutMs, destroy)
      .once("readable", () => (socket.readableLength > 0 ? admit(socket) : destroy()));
  });
}
