/**
 * Limits the file descriptors that incoming connections use, and the memory that unauthenticated connections use.
 *
 * Half of the process's descriptor limit is divided among the listeners in the process. The other half is reserved for
 * storage, outgoing connections and the application. Unauthenticated connections may use any free descriptors in the
 * listener's share, but they are evicted (closed) when a new connection needs a descriptor. If the listener refused the
 * new connection instead, idle unauthenticated sockets could prevent peers from connecting. They are also evicted if
 * their estimated memory exceeds `maxAnonymousBytes`.
 */
import { readFileSync } from "node:fs";
import type { Socket } from "node:net";
import { maxIncomingPeers } from "../limits.ts";

const maxLongPolls = 256;
const reservedHandshakes = 1_024;
const maxAnonymousBytes = 16 * 1_048_576;

interface Entry {
  readonly socket: Socket;
  /** The estimated memory that the connection holds. */
  bytes: number;
}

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
  readonly #socketBytes: number;
  /** TCP sockets by address. A TLS socket has the same key as the TCP socket that it wraps. */
  readonly #sockets = new Map<string, Entry>();
  /** The sockets that may be evicted, grouped by remote address. Each set has the oldest socket first. */
  readonly #evictable = new Map<string | undefined, Set<Entry>>();
  #evictableBytes = 0;

  constructor(maxConnections: number, isSecure: boolean) {
    this.#maxConnections = maxConnections;
    // The socket, its parser and incomplete headers. TLS adds its state and buffers.
    this.#socketBytes = isSecure ? 98_304 : 32_768;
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
    for (const entries of this.#evictable.values()) for (const { socket } of entries) socket.destroy();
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
    const entry = { socket, bytes: this.#socketBytes };
    this.#sockets.get(key)?.socket.destroy();
    this.#sockets.set(key, entry);
    socket.once("close", () => this.#remove(entry));
    this.#update(entry, true);
  }

  /** Protects an authenticated TCP or TLS socket from eviction until the returned function is called. */
  protect(socket: Socket): () => void {
    const entry = this.#sockets.get(keyOf(socket));
    if (entry === undefined) return () => {};
    this.#update(entry, false);
    return () => this.#update(entry, !entry.socket.destroyed);
  }

  /**
   * Adds `bytes` to the memory of a TCP or TLS socket until the returned function is called. Unless the socket is
   * protected, this may evict other sockets or the socket itself.
   */
  hold(socket: Socket, bytes: number): () => void {
    const entry = this.#sockets.get(keyOf(socket));
    if (entry === undefined) return () => {};
    this.#update(entry, this.#isEvictable(entry), bytes);
    return () => this.#update(entry, this.#isEvictable(entry), -bytes);
  }

  /**
   * Finds the remote address whose evictable sockets hold the most memory, and evicts the oldest of those sockets. As a
   * result, a host that floods the listener displaces only its own sockets.
   */
  #evict(): void {
    let oldest: Entry | undefined;
    let mostBytes = 0;
    for (const entries of this.#evictable.values()) {
      let bytes = 0;
      for (const entry of entries) bytes += entry.bytes;
      if (bytes > mostBytes) [oldest] = entries;
      mostBytes = Math.max(mostBytes, bytes);
    }
    if (oldest === undefined) return;
    oldest.socket.destroy();
    this.#remove(oldest);
  }

  #remove(entry: Entry): void {
    const key = keyOf(entry.socket);
    if (this.#sockets.get(key) === entry) this.#sockets.delete(key);
    this.#update(entry, false);
  }

  #isEvictable(entry: Entry): boolean {
    return this.#evictable.get(entry.socket.remoteAddress)?.has(entry) === true;
  }

  #update(entry: Entry, isEvictable: boolean, addedBytes = 0): void {
    const { remoteAddress } = entry.socket;
    const entries = this.#evictable.get(remoteAddress) ?? new Set();
    if (entries.has(entry)) this.#evictableBytes -= entry.bytes;
    entry.bytes += addedBytes;
    if (isEvictable) entries.add(entry);
    else entries.delete(entry);
    if (entries.size > 0) this.#evictable.set(remoteAddress, entries);
    else this.#evictable.delete(remoteAddress);
    if (!isEvictable) return;
    this.#evictableBytes += entry.bytes;
    while (this.#evictableBytes > maxAnonymousBytes) this.#evict();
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
