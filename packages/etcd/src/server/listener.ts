/**
 * Serves gRPC and HTTP/1.1 on one port. Uses the same credentials and connection limit as the native port, which serves
 * peers and Quorate clients.
 */
import { once } from "node:events";
import { createServer as createHttpServer } from "node:http";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import { createServer as createTlsServer, Server as TlsServer } from "node:tls";
import type { Cancel, Logger } from "@quorate/raft";
import {
  type Address,
  authenticate,
  type CredentialStore,
  formatAddress,
  hostPolicy,
  listenError,
  SocketBudget,
} from "@quorate/transport/internal";
import { EtcdError } from "../errors.ts";
import type { Services } from "../services/services.ts";
import { Connection, type ConnectionPorts, type Usage } from "./connection.ts";
import { respondError, serveHttp } from "./gateway.ts";
import { serveGrpc } from "./grpc.ts";
import { PacedSocket, Pacer } from "./pacing.ts";

export interface ListenerOptions {
  readonly address: Address;
  readonly credentials: CredentialStore;
  readonly allowedHosts: readonly string[];
  readonly maxConnections: number;
  readonly logger: Logger;
}

const handshakeTimeoutMs = 10_000;
const http2Preface = "PRI";
/** How long `close` waits before it disconnects the clients, so that the final status of each call can be sent. */
const drainMs = 20;

export class EtcdListener {
  readonly #options: ListenerOptions;
  readonly #server: Server;
  readonly #pacer = new Pacer();
  // Idle connections stay open, as in etcd. `SocketBudget` evicts unauthenticated connections if there are too many.
  readonly #http = createHttpServer({ keepAliveTimeout: 0, requestTimeout: 0 });
  readonly #budget: SocketBudget;
  readonly #connections = new Map<Duplex, Connection>();
  readonly #protected = new Set<Socket>();
  readonly #usage: Usage = { calls: 0, bytes: 0, anonymous: new Set() };
  #services: Services | undefined;
  #stopReloading: Cancel | undefined;

  constructor(options: ListenerOptions) {
    const { address, credentials } = options;
    this.#options = options;
    this.#budget = new SocketBudget(options.maxConnections);
    const tcp = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 };
    const tls = {
      ...credentials.current.pem,
      handshakeTimeout: handshakeTimeoutMs,
      requestCert: credentials.current.verifiesCallers,
      rejectUnauthorized: false,
      // Prefer HTTP/1.1. A gRPC client offers only h2, so a client that offers both protocols is calling the JSON
      // gateway.
      ALPNProtocols: ["http/1.1", "h2"],
    };
    this.#server = address.secure
      ? createTlsServer({ ...tcp, ...tls }, (socket) => this.#accept(socket, socket.alpnProtocol === "h2"))
      : createServer(tcp, (socket) => this.#detectProtocol(socket));
    this.#server.on("connection", (socket) => this.#budget.add(socket));
    this.#server.on("tlsClientError", (_error, socket: Socket) => socket.destroy());
    const policy = hostPolicy(address, options);
    this.#http.on("request", (request, response) => {
      const connection = this.#connections.get(request.socket);
      if (!connection?.admitRequest(response)) return;
      const refusal = policy(request.headers);
      if (refusal === undefined) return serveHttp(connection, request, response);
      const { services, socket } = connection.ports;
      services.backend.recordRefusal({ kind: "anonymous", address: socket.remoteAddress }, refusal.reason);
      respondError(response, new EtcdError(7, refusal.reason));
    });
  }

  /** Returns the bound port. Rejects with `ADDRESS_IN_USE`, `UNAVAILABLE` or `INVALID_OPTIONS`. */
  async listen(): Promise<number> {
    const { address, credentials, logger } = this.#options;
    const server = this.#server.listen({ host: address.host, port: address.port, exclusive: true });
    await once(server, "listening").catch((error) => {
      throw listenError(formatAddress(address).replace("ws", "http"), error);
    });
    server.on("error", ({ message }) =>
      logger.warn({ error: message }, "Error on the etcd listening socket."),
    );
    this.#budget.open();
    const useCurrent = (): void =>
      void (server instanceof TlsServer && server.setSecureContext(credentials.current.pem));
    useCurrent();
    this.#stopReloading = credentials.onChange((previous) => {
      useCurrent();
      if (!credentials.trusts(previous.trustAnchors)) this.#disconnectAll();
    });
    return (server.address() as AddressInfo).port;
  }

  /** Starts to accept connections for `services`. Closes any previous services and their connections. */
  serve(services: Services): void {
    this.#services?.close();
    this.#disconnectAll();
    this.#services = services;
  }

  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.#services?.close();
    this.#services = undefined;
    this.#stopReloading?.();
    if (this.#connections.size > 0) await new Promise((resolve) => setTimeout(resolve, drainMs));
    this.#disconnectAll();
    this.#budget.close();
    await closed;
  }

  #disconnectAll(): void {
    for (const socket of this.#connections.keys()) socket.destroy();
    this.#budget.evictAll();
  }

  /** Without TLS, the first bytes of a connection are the only way to distinguish HTTP/2 from HTTP/1.1. */
  #detectProtocol(socket: Socket): void {
    const destroy = (): void => void socket.destroy();
    const peek = (): void => {
      const head = socket.read(http2Preface.length) as Buffer | null;
      if (head === null) return;
      socket.off("readable", peek).setTimeout(0, destroy).unshift(head);
      this.#accept(socket, head.toString() === http2Preface);
    };
    socket.on("error", destroy).on("readable", peek).setTimeout(handshakeTimeoutMs, destroy);
  }

  #accept(socket: Socket, isGrpc: boolean): void {
    if (this.#services === undefined || socket.destroyed) {
      socket.destroy();
      return;
    }
    const connection = new Connection({
      socket,
      services: this.#services,
      usage: this.#usage,
      identify: this.#identifier(socket),
      protect: () => this.#protect(socket),
    });
    const paced: Duplex = new PacedSocket(socket, this.#pacer, () => {
      if (isGrpc) serveGrpc(connection, paced);
      else this.#http.emit("connection", paced);
    });
    this.#connections.set(paced, connection);
    socket.once("close", () => {
      this.#connections.delete(paced);
      this.#protected.delete(socket);
    });
  }

  /**
   * Returns a function that identifies the caller on `socket`. The function caches its last result, because checking a
   * certificate takes longer than serving most calls.
   */
  #identifier(socket: Socket): ConnectionPorts["identify"] {
    let last:
      | { key: string; credentials: unknown; caller: ReturnType<ConnectionPorts["identify"]> }
      | undefined;
    return ({ token, host, origin }) => {
      const credentials = this.#options.credentials.current;
      const key = JSON.stringify([token, host, origin]);
      if (last?.key === key && last.credentials === credentials) return last.caller;
      // Ignore Basic authentication, as etcd does. Clients that also support etcd's v2 API send their password that
      // way, and a password is not a token.
      const authorization =
        token && !/^Basic /i.test(token) ? token.replace(/^(Bearer )?/i, "Bearer ") : undefined;
      const { caller } = authenticate({ socket, headers: { authorization, host, origin } }, credentials);
      // If the native port requires client certificates, treat a caller without credentials as anonymous. This keeps
      // the caller from using a plaintext etcd port to bypass that requirement.
      const isAnonymous = caller.kind === "open" && credentials.verifiesCallers;
      last = { key, credentials, caller: isAnonymous ? { ...caller, kind: "anonymous" } : caller };
      return last.caller;
    };
  }

  #protect(socket: Socket): boolean {
    if (this.#protected.has(socket)) return true;
    if (this.#protected.size >= this.#budget.limits.channels) return false;
    this.#protected.add(socket);
    this.#budget.protect(socket);
    return true;
  }
}
