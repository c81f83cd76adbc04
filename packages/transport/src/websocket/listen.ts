/**
 * The WebSocket listener and its HTTP server.
 *
 * The listener accepts or refuses a connection based only on its request headers and its local account. It checks the
 * credentials before it checks the hello. Until a connection is accepted, the listener parses only HTTP, within size
 * and time limits. The listener answers input that is not valid HTTP with a short error response.
 */
import { createServer, type IncomingMessage, type Server, type ServerOptions } from "node:http";
import { createServer as createSecureServer, Server as SecureServer } from "node:https";
import type { AddressInfo, Socket } from "node:net";
import type { Duplex } from "node:stream";
import {
  type Accept,
  type Cancel,
  type Channel,
  type Hello,
  invalidArgument,
  type Listener,
  type Refusal,
  type RefusalCode,
} from "@quorate/base";
import { WebSocketServer } from "ws";
import { peerRole } from "../codec/hello.ts";
import { type Address, formatAddress, listenError, parseAddress } from "../network/address.ts";
import { checkHello, validateHello } from "../network/helloFields.ts";
import { type AccountPolicy, accountPolicy } from "./accountPolicy.ts";
import { anonymousReason, authenticate, type Findings, validatePeer } from "./authentication.ts";
import { type KeepAlive, WebSocketChannel } from "./channel.ts";
import type { Credentials } from "./credentials.ts";
import {
  Challenges,
  challengeHeader,
  headerOf,
  headersToHello,
  helloToHeaders,
  nonceHeader,
  proofHeader,
  prove,
  provenSecret,
  refusalProofInput,
} from "./handshake.ts";
import { limitHandshakes } from "./handshakeQueue.ts";
import { type HostPolicy, hostPolicy } from "./hostPolicy.ts";
import {
  HttpHandler,
  mayBeChunked,
  refuse,
  respondAndClose,
  serveRequests,
  UnchunkedRequest,
} from "./http.ts";
import { type ResolvedOptions, socketSettings } from "./options.ts";
import { SocketBudget } from "./socketBudget.ts";

/**
 * A new connection makes the listener reload its credential files, because the caller may use credentials that were
 * just issued. This is the minimum time between two such reloads.
 */
const reloadIntervalMs = 50;

export async function listenWebSocket(
  address: string,
  accept: Accept,
  options: ResolvedOptions,
  keepAlive: KeepAlive,
): Promise<Listener> {
  const port = new WebSocketListener(parseAddress(address), accept, options, keepAlive);
  await port.listen();
  return port;
}

class WebSocketListener implements Listener {
  readonly #requestedAddress: Address;
  readonly #accept: Accept;
  readonly #options: ResolvedOptions;
  readonly #keepAlive: KeepAlive;
  readonly #server: Server;
  readonly #upgrader: WebSocketServer;
  readonly #responseHeaders = new WeakMap<IncomingMessage, Readonly<Record<string, string>>>();
  readonly #challenges = new Challenges();
  readonly #channels = new Set<WebSocketChannel>();
  readonly #budget: SocketBudget;
  readonly #hostPolicy: HostPolicy;
  readonly #accountPolicy: AccountPolicy | undefined;
  #address = "";
  #stopReloading: Cancel | undefined;
  #closed: Promise<void> | undefined;

  constructor(wanted: Address, accept: Accept, options: ResolvedOptions, keepAlive: KeepAlive) {
    this.#requestedAddress = wanted;
    this.#accept = accept;
    this.#options = options;
    this.#keepAlive = keepAlive;
    this.#server = makeServer(wanted, options);
    if (this.#server instanceof SecureServer) limitHandshakes(this.#server, options.handshakeTimeoutMs);
    this.#budget = new SocketBudget(options.maxConnections, wanted.secure);
    this.#hostPolicy = hostPolicy(wanted, options);
    this.#accountPolicy = accountPolicy(wanted, options);
    const policies = { host: this.#hostPolicy, account: this.#accountPolicy };
    const http = new HttpHandler(options, this.#challenges, this.#budget, policies);
    this.#server.prependListener("connection", () => options.credentials.reload(reloadIntervalMs));
    this.#server.on("connection", (socket) => this.#budget.add(socket));
    serveRequests(this.#server, 1, (request, response) => void http.handle(request, response));
    this.#server.on("upgrade", async (request, socket, head) => {
      try {
        if (mayBeChunked(request)) {
          respondAndClose(socket, 400, "Send fewer than 128 headers, and no chunked body.");
        } else {
          await this.#upgrade(request, socket, head);
        }
      } catch (error) {
        options.logger.error({ err: error }, "An upgrade handler failed.");
        respondAndClose(socket, 500, "Internal error. See the log of this node.");
      }
    });
    this.#server.on("connect", (_request, socket) =>
      respondAndClose(socket, 405, "CONNECT is not supported."),
    );
    this.#server.on("clientError", (error, socket) => this.#handleClientError(error, socket));
    this.#upgrader = new WebSocketServer({
      ...socketSettings(options),
      noServer: true,
      clientTracking: false,
    });
    this.#upgrader.on("headers", (headers, request) => {
      for (const [name, value] of Object.entries(this.#responseHeaders.get(request) ?? {})) {
        headers.push(`${name}: ${value}`);
      }
    });
  }

  get address(): string {
    return this.#address;
  }

  async listen(): Promise<void> {
    const { host, port } = this.#requestedAddress;
    this.#stopReloading = this.#options.credentials.onChange((previous) => this.#reloaded(previous));
    await new Promise<void>((resolve, reject) => {
      const fail = (error: NodeJS.ErrnoException): void => {
        this.#stopReloading?.();
        reject(listenError(formatAddress(this.#requestedAddress), error));
      };
      this.#server.once("error", fail);
      this.#server.listen({ host, port, exclusive: true }, () => {
        this.#server.off("error", fail);
        resolve();
      });
    });
    this.#budget.open();
    // An error on the listening socket, such as EMFILE in accept, does not affect open connections.
    this.#server.on("error", (error) => {
      this.#options.logger.warn({ err: error }, `Error on the listening socket at ${this.#address}.`);
    });
    const real = this.#server.address() as AddressInfo;
    this.#address = formatAddress({ ...this.#requestedAddress, port: real.port });
  }

  close(): Promise<void> {
    this.#closed ??= new Promise((resolve) => {
      this.#server.close(() => resolve());
      for (const channel of [...this.#channels]) channel.close("CLOSING", "the listener was closed");
      this.#server.closeAllConnections();
      this.#budget.close();
      this.#stopReloading?.();
    });
    return this.#closed;
  }

  #reloaded(previous: Credentials): void {
    if (!(this.#server instanceof SecureServer)) return;
    const { credentials } = this.#options;
    this.#server.setSecureContext(credentials.current.pem);
    // If a certificate authority was removed, close the sockets that are not authenticated yet. Their TLS handshakes
    // may have relied on that authority.
    if (!credentials.trusts(previous.authorities.map(({ fingerprint256 }) => fingerprint256))) {
      this.#budget.evictAll();
    }
  }

  async #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): Promise<void> {
    let restriction: string | undefined;
    if (this.#accountPolicy !== undefined) {
      socket.on("error", () => socket.destroy()); // The HTTP server has removed its own error listener.
      restriction = await this.#accountPolicy(request.socket);
      if (socket.destroyed) return;
    }
    const admission = this.#validate(request, restriction);
    if (admission.kind === "refuse") {
      const { code, reason } = admission.refusal;
      this.#options.logger.debug(
        { from: request.socket.remoteAddress, code },
        `Refused a connection: ${reason}`,
      );
      refuse(socket, admission.status, admission.refusal, admission.headers);
      return;
    }
    this.#responseHeaders.set(request, { ...helloToHeaders(admission.hello), ...admission.headers });
    this.#upgrader.handleUpgrade(request, socket, head, (webSocket) => {
      const channel = new WebSocketChannel(
        webSocket,
        socket as Socket,
        this.#keepAlive,
        this.#options.logger,
        () => {
          this.#channels.delete(channel);
          stopWatching();
        },
      );
      const stopWatching = this.#options.credentials.onRevoked(admission.trustAnchors, (reason) =>
        channel.close("REVOKED", reason),
      );
      this.#channels.add(channel);
      this.#budget.protect(request.socket);
      channel.guard(() => admission.opened(channel));
    });
  }

  /** `restriction` is the result of the account policy. */
  #validate(request: IncomingMessage, restriction: string | undefined): Admission {
    if (this.#closed !== undefined) return refused(503, "CLOSING", "This node is closing.");
    const refusal = this.#hostPolicy(request.headers);
    if (refusal !== undefined) return this.#deny(request, 403, refusal.code, refusal.reason);
    const hello = headersToHello(request.headers);
    const proofs = headerOf(request.headers, proofHeader);
    if (proofs === undefined) return this.#admit(request, hello, { restriction });
    const challenge = headerOf(request.headers, challengeHeader) ?? "";
    const proofInput = { challenge, nonce: headerOf(request.headers, nonceHeader) ?? "", hello };
    const secret = provenSecret(this.#options.credentials.current.secrets, proofInput, proofs);
    if (secret === undefined) return this.#deny(request, 401, "SECRET", "The peer secret is wrong.");
    if (!this.#challenges.use(challenge, performance.now())) {
      return this.#deny(
        request,
        401,
        "CHALLENGE",
        "The challenge has expired, was already used, or came from another node.",
      );
    }
    const admission = this.#admit(request, hello, { secret });
    const response =
      admission.kind === "accept"
        ? { ...proofInput, answer: admission.hello }
        : refusalProofInput(proofInput, admission.refusal.code);
    return { ...admission, headers: { [proofHeader]: prove(secret, response) } };
  }

  #admit(request: IncomingMessage, hello: Hello, findings: Findings): Admission {
    const authentication = authenticate(request, this.#options.credentials.current, findings);
    const { caller, trustAnchors } = authentication;
    if (caller.kind === "anonymous") {
      const reason = caller.reason ?? anonymousReason(request);
      this.#options.denied(caller, reason);
      return refused(401, "UNAUTHENTICATED", reason);
    }
    const notPeer = hello.role === peerRole ? validatePeer(authentication, hello.node) : undefined;
    if (notPeer !== undefined) return this.#deny(request, 403, "NOT_PEER", notPeer);
    const { channels, clientChannels } = this.#budget.limits;
    const limit = hello.role === peerRole ? channels : clientChannels;
    if (this.#channels.size >= limit) {
      const advice = limit < this.#options.maxConnections ? " Raise its open file limit to allow more." : "";
      return refused(503, "BUSY", `This node has reached its limit of ${limit} connections.${advice}`);
    }
    const fault = validateHello(hello);
    if (fault !== undefined) return refused(400, "HELLO", `Invalid hello: ${fault}.`);
    const answer = this.#accept(hello, caller, limit);
    if (answer.kind === "refuse") {
      return refused(answer.code === "UNAUTHENTICATED" ? 401 : 403, answer.code, answer.reason);
    }
    checkHello(answer.hello);
    return { ...answer, trustAnchors };
  }

  #deny(request: IncomingMessage, status: number, code: RefusalCode, reason: string): Admission {
    this.#options.denied(authenticate(request, this.#options.credentials.current).caller, reason);
    return refused(status, code, reason);
  }

  #handleClientError(error: NodeJS.ErrnoException, socket: Duplex): void {
    // Node.js reports the error again for each TLS record that it has already received.
    if (socket.destroyed) return;
    const { remoteAddress: from } = socket as Socket;
    const { code = "" } = error;
    this.#options.logger.debug({ from, code }, "Closed a connection that sent no valid HTTP request.");
    if (code === "ERR_HTTP_REQUEST_TIMEOUT") respondAndClose(socket, 408, "The handshake timed out.");
    else if (code === "HPE_HEADER_OVERFLOW") {
      respondAndClose(
        socket,
        431,
        `The URL and the headers have more than ${maxHeaderSize} bytes, which is the limit.`,
      );
    } else if (/^(HPE|ERR_HTTP)_/.test(code)) {
      respondAndClose(socket, 400, "This is a Quorate node. Connect with WebSocket.");
    } else socket.destroy(); // After a reset or a TLS error, no response can be delivered.
  }
}

const maxHeaderSize = 16 * 1024;

function makeServer({ secure }: Address, options: ResolvedOptions): Server {
  const { handshakeTimeoutMs } = options;
  const { certificate, pem, verifiesCallers } = options.credentials.current;
  const common: ServerOptions = {
    IncomingMessage: UnchunkedRequest,
    headersTimeout: handshakeTimeoutMs,
    requestTimeout: handshakeTimeoutMs,
    keepAliveTimeout: handshakeTimeoutMs,
    connectionsCheckingInterval: Math.max(10, Math.min(1_000, handshakeTimeoutMs / 4)),
    maxHeaderSize,
    noDelay: true,
  };
  if (!secure) return createServer(common);
  if (certificate === undefined) {
    throw invalidArgument("Listening at a wss:// address requires a TLS certificate and key.");
  }
  return createSecureServer({
    ...common,
    handshakeTimeout: handshakeTimeoutMs,
    ...pem,
    requestCert: verifiesCallers,
    // Allow connections without a valid certificate, because health probes and callers that use a token have no
    // certificate. `authenticate` later checks whether a certificate was verified.
    rejectUnauthorized: false,
  });
}

type Admission =
  | {
      readonly kind: "accept";
      readonly hello: Hello;
      readonly trustAnchors: readonly string[];
      readonly headers?: Readonly<Record<string, string>>;
      readonly opened: (channel: Channel) => void;
    }
  | {
      readonly kind: "refuse";
      readonly status: number;
      readonly refusal: Refusal;
      readonly headers?: Readonly<Record<string, string>>;
    };

function refused(status: number, code: RefusalCode, reason: string): Admission {
  return { kind: "refuse", status, refusal: { kind: "refuse", code, reason } };
}
