/**
 * Serves HTTP/2 and HTTP/1.1 on one port. Uses the same credentials and connection limit as the native port, which
 * serves peers and Quorate clients.
 */

import { once } from "node:events";
import { createServer as createHttpServer } from "node:http";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import { createServer as createTlsServer, Server as TlsServer } from "node:tls";
import { type Caller, type Cancel, holdingTimers, type Logger, sleep, timers } from "@quorate/base";
import { revokedDrainMs } from "@quorate/protocol";
import {
  type AccountPolicy,
  type Address,
  accountPolicy,
  authenticate,
  type CredentialStore,
  formatAddress,
  type HostPolicy,
  type HttpRoutes,
  hostPolicy,
  limitHandshakes,
  listenError,
  SocketBudget,
  serveRequests,
} from "@quorate/transport/internal";
import type { Guard } from "../backend.ts";
import type { Services } from "../services/services.ts";
import type { Charge } from "./charge.ts";
import { type CallerHeaders, Connection, type ConnectionPorts, maxPipelinedRequests } from "./connection.ts";
import { serveHttp } from "./gateway.ts";
import { serveHttp2 } from "./grpc.ts";
import { PacedSocket, Pacer } from "./pacing.ts";

export interface ListenerOptions {
  readonly address: Address;
  readonly credentials: CredentialStore;
  readonly insecure: boolean | undefined;
  readonly allowedHosts: readonly string[];
  readonly maxConnections: number;
  /** The HTTP routes of the native port. Only `/metrics` is served. */
  readonly routes: HttpRoutes;
  readonly logger: Logger;
}

const handshakeTimeoutMs = 10_000;
const http2Preface = "PRI";
/** How long `close` waits before it disconnects the clients, so that the final status of each call can be sent. */
const drainMs = 20;
/** The most memory that input takes in a socket's buffer, the HTTP/2 header tables and an incomplete header block. */
const maxInputBytes = 131_072;

export class EtcdListener {
  readonly #options: ListenerOptions;
  readonly #server: Server;
  readonly #pacer = new Pacer();
  // Idle connections stay open, as in etcd. `SocketBudget` evicts unauthenticated connections if there are too many.
  readonly #http = createHttpServer({ keepAliveTimeout: 0, requestTimeout: 0 });
  readonly #budget: SocketBudget;
  readonly #connections = new Map<Duplex, Connection>();
  readonly #unpaid = new Set<Charge>();
  readonly #hostPolicy: HostPolicy;
  readonly #accountPolicy: AccountPolicy | undefined;
  #services: Services | undefined;
  #stopReloading: Cancel | undefined;

  constructor(options: ListenerOptions) {
    const { address, credentials } = options;
    this.#options = options;
    this.#budget = new SocketBudget(options.maxConnections, address.secure);
    const tcp = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 };
    const tls = {
      ...credentials.current.pem,
      handshakeTimeout: handshakeTimeoutMs,
      requestCert: credentials.current.verifiesCallers,
      rejectUnauthorized: false,
      ALPNProtocols: ["h2", "http/1.1"],
    };
    this.#server = address.secure
      ? createTlsServer({ ...tcp, ...tls }, (socket) => this.#accept(socket, socket.alpnProtocol === "h2"))
      : createServer(tcp, (socket) => this.#detectProtocol(socket));
    if (this.#server instanceof TlsServer) limitHandshakes(this.#server, handshakeTimeoutMs);
    this.#server.on("connection", (socket) => this.#budget.add(socket));
    this.#server.on("tlsClientError", (_error, socket: Socket) => socket.destroy());
    this.#hostPolicy = hostPolicy(address, options);
    this.#accountPolicy = credentials.current.verifiesCallers ? undefined : accountPolicy(address, options);
    serveRequests(this.#http, maxPipelinedRequests, (request, response) => {
      const connection = this.#connections.get(request.socket);
      if (connection === undefined || connection.ports.socket.destroyed) return;
      const headers = { ":path": request.url, raw: request.rawHeaders };
      const charge = connection.holdRequest(headers, response, () =>
        connection.disconnect("unread responses"),
      );
      serveHttp(connection, charge, request, request, response);
    });
  }

  /** Returns the bound port. Rejects with `IN_USE`, `UNAVAILABLE` or `INVALID_ARGUMENT`. */
  async listen(): Promise<number> {
    const { address, credentials, logger } = this.#options;
    const server = this.#server.listen({ host: address.host, port: address.port, exclusive: true });
    await once(server, "listening").catch((error) => {
      throw listenError(formatAddress(address).replace("ws", "http"), error);
    });
    server.on("error", (err) => logger.warn({ err }, "Error on the etcd listening socket."));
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
    if (this.#connections.size > 0) await sleep(holdingTimers, drainMs);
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

  #accept(socket: Socket, isHttp2: boolean): void {
    if (this.#accountPolicy === undefined) this.#open(socket, isHttp2, undefined);
    else void this.#accountPolicy(socket).then((restriction) => this.#open(socket, isHttp2, restriction));
  }

  /** `restriction` is the result of the account policy. */
  #open(socket: Socket, isHttp2: boolean, restriction: string | undefined): void {
    if (this.#services === undefined || socket.destroyed) {
      socket.destroy();
      return;
    }
    let inputBytes = 0;
    socket.on("readable", () => {
      const added = Math.min(maxInputBytes, 2 * socket.bytesRead) - inputBytes;
      inputBytes += added;
      if (added > 0) this.#budget.hold(socket, added);
    });
    const connection: Connection = new Connection({
      socket,
      services: this.#services,
      identify: this.#identifier(socket, restriction),
      hostPolicy: this.#hostPolicy,
      routes: this.#options.routes,
      unpaid: this.#unpaid,
      attribute: (guard) => this.#attribute(connection, guard),
      hold: (bytes) => this.#budget.hold(socket, bytes),
    });
    const paced: PacedSocket = new PacedSocket(socket, this.#pacer, () => {
      if (isHttp2) serveHttp2(connection, paced);
      else this.#http.emit("connection", paced);
    });
    this.#connections.set(paced, connection);
    socket.once("close", () => {
      this.#connections.delete(paced);
      connection.owner?.release();
    });
  }

  /**
   * Returns a function that identifies the caller on `socket`. The function caches its last result, because checking a
   * certificate takes longer than serving most calls.
   */
  #identifier(socket: Socket, restriction: string | undefined): ConnectionPorts["identify"] {
    let last: (CallerHeaders & { credentials: unknown; caller: Caller }) | undefined;
    return ({ token, host, origin }) => {
      const credentials = this.#options.credentials.current;
      if (
        last?.credentials === credentials &&
        last.token === token &&
        last.host === host &&
        last.origin === origin
      ) {
        return last.caller;
      }
      // Ignore Basic authentication, as etcd does. Clients that also support etcd's v2 API send their password that
      // way, and a password is not a token.
      const authorization =
        token && !/^Basic /i.test(token) ? token.replace(/^(Bearer )?/i, "Bearer ") : undefined;
      const headers = { authorization, host, origin };
      const { caller } = authenticate({ socket, headers }, credentials, { restriction });
      // If the native port requires client certificates, treat a caller without credentials as anonymous. This keeps
      // the caller from using a plaintext etcd port to bypass that requirement.
      const isAnonymous = caller.kind === "open" && credentials.verifiesCallers;
      last = {
        token,
        host,
        origin,
        credentials,
        caller: isAnonymous ? { ...caller, kind: "anonymous" } : caller,
      };
      return last.caller;
    };
  }

  /**
   * Attributes a connection to the caller that has just authenticated on it. The connection is not evicted while it has
   * an owner, and closes if the owner's credential is revoked. Returns false if the limit on connections is reached.
   */
  #attribute(connection: Connection, guard: Guard): boolean {
    const { owner, ports } = connection;
    if (owner !== undefined && owner.guard.principal?.id === guard.principal?.id) return true;
    if (ports.socket.destroyed) return false;
    const { account } = guard;
    const { channels } = this.#budget.limits;
    if (owner === undefined && account.total("etcdConnections") >= channels) return false;
    if (connection.account !== account && account.refusal("etcdConnections", channels) !== undefined) {
      return false;
    }
    owner?.release();
    const unprotect = this.#budget.protect(ports.socket);
    const stopListening = guard.onRevoked(() => {
      if (guard.lacks("user") === undefined) return;
      connection.owner?.release();
      unprotect();
      const close = (): void =>
        void (connection.owner ?? connection.disconnect("the credential was revoked"));
      timers.setTimeout(close, revokedDrainMs).unref();
    });
    const release = (): void => {
      stopListening();
      connection.owner = undefined;
      account.add("etcdConnections", -1);
    };
    connection.owner = { guard, release };
    account.add("etcdConnections", 1);
    for (const charge of connection.charges) if (charge.account === undefined) charge.moveTo(account);
    return true;
  }
}
