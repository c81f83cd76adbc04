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
import { maxHttpRequests } from "@quorate/protocol";
import { maxIncomingPeers } from "../limits.ts";

const reservedHandshakes = 1_024;
const maxAnonymousBytes = 16 * 1_048_576;
/** A node has memory for this many clients per port. Sockets use the places of absent clients, so all can reconnect. */
const clientPlaces = 4_096;

interface TrackedSocket {
  readonly socket: Socket;
  /** The number of sockets that were accepted before this one. */
  readonly serial: number;
  /** The estimated memory that the connection holds in addition to that of an idle socket. */
  bytes: number;
  isEvictable: boolean;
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
let knownLimit: number | undefined;

/** Returns how many files this process may have open. */
export function descriptorLimit(): number {
  knownLimit ??= readDescriptorLimit();
  return knownLimit;
}

export class SocketBudget {
  readonly #maxConnections: number;
  readonly #descriptors: number = descriptorLimit();
  readonly #socketBytes: number;
  /** TCP sockets by address. A TLS socket has the same key as the TCP socket that it wraps. */
  readonly #sockets = new Map<string, TrackedSocket>();
  /** The sockets that may be evicted, grouped by remote address. */
  readonly #evictable = new Map<string | undefined, Set<TrackedSocket>>();
  #evictableBytes = 0;
  #evictableCount = 0;
  #accepted = 0;

  constructor(maxConnections: number, isSecure: boolean) {
    this.#maxConnections = maxConnections;
    // The socket, its parser and incomplete headers. TLS adds its state and buffers.
    this.#socketBytes = isSecure ? 98_304 : 32_768;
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
    for (const group of this.#evictable.values()) for (const { socket } of group) socket.destroy();
  }

  get limits(): SocketLimits {
    const share = Math.floor(this.#descriptors / 2 / activeBudgets.size);
    const handshakes = Math.min(reservedHandshakes, Math.ceil(share / 8));
    const longPolls = Math.min(maxHttpRequests, Math.ceil(share / 8));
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
    if (this.#sockets.size >= this.limits.sockets) this.#evict(this.#socketBytes);
    const key = keyOf(socket);
    const tracked = { socket, serial: this.#accepted++, bytes: 0, isEvictable: false };
    this.#sockets.get(key)?.socket.destroy();
    this.#sockets.set(key, tracked);
    socket.once("close", () => this.#remove(tracked));
    this.#update(tracked, true);
  }

  /** Protects an authenticated TCP or TLS socket from eviction until the returned function is called. */
  protect(socket: Socket): () => void {
    const tracked = this.#sockets.get(keyOf(socket));
    if (tracked === undefined) return () => {};
    this.#update(tracked, false);
    return () => this.#update(tracked, !tracked.socket.destroyed);
  }

  /**
   * Adds `bytes` to the memory of a TCP or TLS socket until the returned function is called. Unless the socket is
   * protected, this may evict other sockets or the socket itself.
   */
  hold(socket: Socket, bytes: number): () => void {
    const tracked = this.#sockets.get(keyOf(socket));
    if (tracked === undefined) return () => {};
    this.#update(tracked, tracked.isEvictable, bytes);
    return () => this.#update(tracked, tracked.isEvictable, -bytes);
  }

  /**
   * Evicts the heaviest socket of the heaviest remote address, so a host that floods the listener displaces its own
   * sockets. The weight is the memory times the square of the age, so new sockets outlive idle ones at many addresses.
   */
  #evict(socketBytes: number): void {
    const weigh = ({ bytes, serial }: TrackedSocket): number =>
      (socketBytes + bytes) * (this.#accepted - serial) ** 2;
    let heaviest: Iterable<TrackedSocket> = [];
    let most = 0;
    for (const group of this.#evictable.values()) {
      let weight = 0;
      for (const tracked of group) weight += weigh(tracked);
      if (weight > most) [heaviest, most] = [group, weight];
    }
    if (most === 0) return;
    const victim = [...heaviest].reduce((a, b) => (weigh(b) > weigh(a) ? b : a));
    victim.socket.destroy();
    this.#remove(victim);
  }

  #remove(tracked: TrackedSocket): void {
    const key = keyOf(tracked.socket);
    if (this.#sockets.get(key) === tracked) this.#sockets.delete(key);
    this.#update(tracked, false);
  }

  #update(tracked: TrackedSocket, isEvictable: boolean, addedBytes = 0): void {
    if (tracked.isEvictable) this.#evictableBytes -= tracked.bytes;
    tracked.bytes += addedBytes;
    if (!isEvictable && !tracked.isEvictable) return;
    this.#evictableCount += Number(isEvictable) - Number(tracked.isEvictable);
    tracked.isEvictable = isEvictable;
    const { remoteAddress } = tracked.socket;
    const group = this.#evictable.get(remoteAddress) ?? new Set();
    if (isEvictable) group.add(tracked);
    else group.delete(tracked);
    if (group.size > 0) this.#evictable.set(remoteAddress, group);
    else this.#evictable.delete(remoteAddress);
    if (!isEvictable) return;
    this.#evictableBytes += tracked.bytes;
    for (;;) {
      const unplaced = Math.max(0, Math.min(this.#evictableCount, this.#sockets.size - clientPlaces));
      if (this.#evictableBytes + unplaced * this.#socketBytes <= maxAnonymousBytes) return;
      this.#evict(unplaced > 0 ? this.#socketBytes : 0);
    }
  }
}

/** Caches each socket's key, because a closed socket no longer reports its local address. */
const keys = new WeakMap<Socket, string>();

export function keyOf(socket: Socket): string {
  const key = keys.get(socket) ?? `${socket.remoteAddress} ${socket.remotePort} ${socket.localAddress}`;
  keys.set(socket, key);
  return key;
}

/** Node.js has no public way to change how much input an existing socket buffers. */
export function readBufferOf(socket: Socket): { highWaterMark: number } {
  return (socket as Socket & { _readableState: { highWaterMark: number } })._readableState;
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
  return Number(limit) || Infinity;
}
