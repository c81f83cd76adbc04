/**
 * Limits the file descriptors that incoming connections use.
 *
 * Half of the process's descriptor limit is divided among the listeners in the process. The other half is reserved for
 * storage, outgoing connections and the application. Unauthenticated connections may use any free descriptors in the
 * listener's share, but they are evicted (closed) when a new connection needs a descriptor. If the listener refused the
 * new connection instead, idle unauthenticated sockets could prevent peers from connecting.
 */
import { readFileSync } from "node:fs";
import type { Socket } from "node:net";
import { maxIncomingPeers } from "../limits.ts";

const maxLongPolls = 256;
const reservedHandshakes = 1_024;

interface SocketLimits {
  readonly sockets: number;
  /** The limit on WebSocket connections. */
  readonly channels: number;
  /** The part of `channels` that clients may use. The rest is reserved for peers. */
  readonly clientChannels: number;
  readonly longPolls: number;
}

const activeBudgets = new Set<SocketBudget>();
let descriptorLimit: number | undefined;

export class SocketBudget {
  readonly #maxConnections: number;
  /** TCP sockets by address. A TLS socket has the same key as the TCP socket that it wraps. */
  readonly #sockets = new Map<string, Socket>();
  /** The sockets that may be evicted, grouped by remote address. Each set has the oldest socket first. */
  readonly #evictable = new Map<string | undefined, Set<Socket>>();

  constructor(maxConnections: number) {
    this.#maxConnections = maxConnections;
    descriptorLimit ??= readDescriptorLimit();
  }

  /** Claims this listener's share of the descriptors until `close` is called. */
  open(): void {
    activeBudgets.add(this);
  }

  close(): void {
    activeBudgets.delete(this);
    this.evictAll();
  }

  /** Destroys all unprotected sockets, including those in a TLS handshake. */
  evictAll(): void {
    for (const sockets of this.#evictable.values()) for (const socket of sockets) socket.destroy();
  }

  get limits(): SocketLimits {
    const share = Math.floor((descriptorLimit ?? Number.POSITIVE_INFINITY) / 2 / activeBudgets.size);
    const handshakes = Math.min(reservedHandshakes, Math.ceil(share / 8));
    const longPolls = Math.min(maxLongPolls, Math.ceil(share / 8));
    const peers = Math.min(maxIncomingPeers, Math.ceil(share / 8));
    const rest = share - handshakes - longPolls;
    const channels = Math.min(this.#maxConnections, rest);
    const clientChannels = Math.min(channels, rest - peers);
    return { sockets: channels + longPolls + handshakes, channels, clientChannels, longPolls };
  }

  /** Tracks a new TCP socket. If the budget is used up, evicts another socket first. */
  add(socket: Socket): void {
    if (socket.remoteAddress === undefined) {
      socket.destroy(); // It was reset before it was accepted.
      return;
    }
    if (this.#sockets.size >= this.limits.sockets) this.#evict();
    const key = keyOf(socket);
    this.#sockets.get(key)?.destroy();
    this.#sockets.set(key, socket);
    this.#setEvictable(socket, true);
    socket.once("close", () => this.#remove(socket));
  }

  /** Protects an authenticated TCP or TLS socket from eviction until the returned function is called. */
  protect(socket: Socket): () => void {
    const tcp = this.#sockets.get(keyOf(socket));
    if (tcp === undefined) return () => {};
    this.#setEvictable(tcp, false);
    return () => this.#setEvictable(tcp, !tcp.destroyed);
  }

  /**
   * Finds the remote address that has the most evictable sockets, and evicts the oldest of those sockets. As a result,
   * a host that floods the listener displaces only its own sockets.
   */
  #evict(): void {
    let largest = new Set<Socket>();
    for (const sockets of this.#evictable.values()) if (sockets.size > largest.size) largest = sockets;
    const [oldest] = largest;
    if (oldest === undefined) return;
    this.#remove(oldest);
    oldest.destroy();
  }

  #remove(socket: Socket): void {
    const key = keyOf(socket);
    if (this.#sockets.get(key) === socket) this.#sockets.delete(key);
    this.#setEvictable(socket, false);
  }

  #setEvictable(socket: Socket, isEvictable: boolean): void {
    const sockets = this.#evictable.get(socket.remoteAddress) ?? new Set();
    if (isEvictable) sockets.add(socket);
    else sockets.delete(socket);
    if (sockets.size > 0) this.#evictable.set(socket.remoteAddress, sockets);
    else this.#evictable.delete(socket.remoteAddress);
  }
}

/** Caches each socket's key, because a closed socket no longer reports its local address. */
const keys = new WeakMap<Socket, string>();

function keyOf(socket: Socket): string {
  const key = keys.get(socket) ?? `${socket.remoteAddress} ${socket.remotePort} ${socket.localAddress}`;
  keys.set(socket, key);
  return key;
}

/** Returns the soft limit on open files, or infinity if the platform has none. */
function readDescriptorLimit(): number {
  let limit: unknown;
  try {
    limit = /^Max open files +(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))?.[1];
  } catch {
    // The diagnostic report is much slower, but it does not need procfs.
    const report = process.report.getReport() as { userLimits?: Record<string, { soft: unknown }> };
    limit = report.userLimits?.open_files?.soft;
  }
  return Number(limit) || Number.POSITIVE_INFINITY;
}
