/** The names, addresses and listeners that the sockets of one run can reach. */

import { AsyncResource } from "node:async_hooks";
import { type Server, Socket } from "node:net";
import { type Cancel, invalidArgument, showValue } from "@quorate/base";
import { currentSite } from "../../story/callSites.ts";
import { addConnection, freeParser, setListeningHandle } from "../privateNames.ts";
import { type Context, contexts, inRealTime } from "../runtime/context.ts";
import { ExternalCall } from "../runtime/externalCall.ts";
import type { Run } from "../runtime/run.ts";
import { Runtime } from "../runtime/runtime.ts";
import type { Service } from "../runtime/service.ts";
import { Connection, type Destination } from "./connection.ts";
import { acceptors, type Endpoint, otherProtocolRemedy } from "./endpoint.ts";
import { createHostServer, type HttpHost, hostContextName } from "./httpHost.ts";
import { HttpReader } from "./httpReader.ts";
import { type Addresses, addressInfo, systemError, VirtualSocket } from "./virtualSocket.ts";

/** The host name of the balancer. */
export const balancerName = "service";
const loopback = /^(localhost|127\.\d+\.\d+\.\d+|0\.0\.0\.0|::1?)$/;
const firstEphemeralPort = 32_768;
const defaultPorts = [80, 443];

/** The properties by which libraries recognize a `TLSSocket`. Nothing is encrypted. */
export const secured: object = {
  encrypted: true,
  authorized: true,
  alpnProtocol: false,
  getPeerCertificate: () => ({}),
  getProtocol: () => "TLSv1.3",
};

interface Listener {
  readonly runtime: Runtime;
  readonly server: Server;
  readonly port: number;
  /** Carries the application's own `AsyncLocalStorage` from `listen` to the connections. */
  readonly scope: AsyncResource;
}

/** `Run` belongs to a lower layer, so it has no field for its network. */
export const networks: WeakMap<Run, VirtualNetwork> = new WeakMap();

/** Gives all spellings of a host one name. */
function normalized(host: string): string {
  const name = host.toLowerCase().replace(/^\[(.*)\]$/, "$1");
  return loopback.test(name) ? "localhost" : name;
}

export class VirtualNetwork {
  /** True once any code has listened or tried to connect. */
  isUsed = false;
  /** True once the test has tried to connect to a process. */
  hasLoad = false;
  /** The port to which the balancer sends the requests for each process that has ever listened. */
  readonly mainPorts: Map<string, number> = new Map();
  /** The connections that are open or silent. */
  readonly connections: Set<Connection> = new Set();
  readonly #test: Context;
  readonly #services: ReadonlyMap<object, Service>;
  readonly #processNames: () => readonly string[];
  /** Keyed by `name` or `name:port`. */
  readonly #hosts = new Map<string, object>();
  readonly #listeners = new Set<Listener>();
  /** The ports on which any process has ever listened. */
  readonly #usedPorts = new Set<number>();
  readonly #namesByAddress = new Map<string, string>();
  readonly #sockets = new Set<Socket>();
  #lastPort = 0;

  constructor(test: Context, services: ReadonlyMap<object, Service>, processNames: () => readonly string[]) {
    this.#test = test;
    this.#services = services;
    this.#processNames = processNames;
    networks.set(test.run, this);
    // Node.js begins to load its own `fetch` here. In a process that ends, the loading would never finish.
    inRealTime(() => new Headers());
  }

  addHost(key: string, host: object): void {
    const [, name, port = ""] = /^([\w.-]+|\[[\da-f:]+\])(:\d+)?$/i.exec(key) ?? [];
    if (name === undefined) {
      throw invalidArgument(`A host must be named like "db" or "db:5432", but is named ${showValue(key)}.`);
    }
    if (typeof host !== "function" && !acceptors.has(host)) {
      throw invalidArgument(
        `The host "${key}" must be a function from Request to Response, postgres() or redis(), but is ${showValue(host)}.`,
      );
    }
    this.#hosts.set(normalized(name) + port, host);
  }

  /** Returns true if `context` reaches `host` in the simulation. Only hooks, hosts and remote objects can leave it. */
  isVirtual(context: Context, host: string, port?: number): boolean {
    if (!(context instanceof ExternalCall)) return true;
    const name = this.#nameOf(host);
    // A host that calls its own name forwards the request to the real server.
    return context.name !== hostContextName(name) && port !== undefined && this.#isKnown(context, name, port);
  }

  /** Returns the address of `host`. Each name has one, so that `connect` can report an unknown one with its port. */
  addressOf(host: string): string {
    const name = this.#nameOf(host);
    if (name === "localhost") return "127.0.0.1";
    for (const [address, known] of this.#namesByAddress) if (known === name) return address;
    const number = this.#namesByAddress.size + 1;
    // RFC 2544 reserves this range for tests.
    const address = `198.18.${number >> 8}.${number & 255}`;
    this.#namesByAddress.set(address, name);
    return address;
  }

  /** Gives `server` a handle, through which its own methods, such as `close`, work. Returns the error, if any. */
  listen(runtime: Runtime, server: Server, host: string, wanted: number): Error | undefined {
    const port = wanted || this.#ephemeralPort();
    if (this.#listenerOf(runtime.name, port)) return systemError("listen", "EADDRINUSE", `${host}:${port}`);
    const listener = { runtime, server, port, scope: new AsyncResource("VirtualServer") };
    // A listener keeps its process alive, unless it is unreferenced.
    let endWait: Cancel | undefined = runtime.wait();
    const handle = {
      address: addressInfo(host === "localhost" ? "127.0.0.1" : host, port),
      ref(): void {
        endWait ??= runtime.wait();
      },
      unref(): void {
        endWait?.();
        endWait = undefined;
      },
      close: (): void => {
        this.#listeners.delete(listener);
        handle.unref();
      },
    };
    const isFirst = ![...this.#listeners].some((each) => each.runtime === runtime);
    if (isFirst || port === Number(process.env.PORT)) this.mainPorts.set(runtime.name, port);
    this.isUsed = true;
    this.#listeners.add(listener);
    this.#usedPorts.add(port);
    runtime.onEnd.add(handle.close);
    setListeningHandle(server, handle);
    return undefined;
  }

  /** Turns `socket` into a virtual one, and starts its handshake. Fails the run if the host is unknown. */
  connect(context: Context, socket: Socket, host: string, port: number): void {
    const name = this.#nameOf(host);
    const site = currentSite();
    const local = addressInfo(
      this.addressOf(name === "localhost" ? name : context.name),
      this.#ephemeralPort(),
    );
    const remote = addressInfo(this.addressOf(name), port);
    const client = new VirtualSocket(context, this.#track(socket), site, { local, remote });
    this.isUsed = true;
    Object.assign(socket, { connecting: true });
    if (!this.#isKnown(context, name, port)) {
      const key = name === "localhost" ? `${name}:${port}` : name;
      const remedy = `Add "${key}" to the hosts, as a function from Request to Response, postgres() or redis(). ${otherProtocolRemedy}`;
      context.run.refuse(`${context.name} connected to the unknown host ${name}:${port}`, remedy, site);
      return;
    }
    const destination = this.#route(client, name, { local: remote, remote: local });
    const connection = new Connection(client, `${name}:${port}`, destination, this.#services);
    this.connections.add(connection);
    socket.once("close", () => connection.isSilent || this.connections.delete(connection));
    connection.open();
  }

  /** Frees the HTTP parsers of the open sockets. Each would keep its process in memory for ever. */
  close(): void {
    for (const socket of this.#sockets) freeParser(socket);
    this.#sockets.clear();
  }

  #track(socket: Socket): Socket {
    this.#sockets.add(socket);
    return socket.once("close", () => this.#sockets.delete(socket));
  }

  #ephemeralPort(): number {
    return firstEphemeralPort + (this.#lastPort++ % firstEphemeralPort);
  }

  /** Also accepts an address that `addressOf` has returned. */
  #nameOf(host: string): string {
    return this.#namesByAddress.get(host) ?? normalized(host);
  }

  /** Returns the test's host for this name and port. On `localhost`, a port of the service comes first. */
  #hostOf(name: string, port: number): object | undefined {
    const isOwnPort = name === "localhost" && this.#usedPorts.has(port);
    return isOwnPort ? undefined : (this.#hosts.get(`${name}:${port}`) ?? this.#hosts.get(name));
  }

  /** A connection to a known host may still be refused, as while a replica restarts. */
  #isKnown(context: Context, name: string, port: number): boolean {
    if (this.#hostOf(name, port) !== undefined || name === balancerName) return true;
    if (name !== "localhost") return this.#processNames().map(normalized).includes(name);
    if (context === this.#test || this.#usedPorts.has(port)) return true;
    return context instanceof Runtime && port === Number(process.env.PORT);
  }

  #listenerOf(name: string, port: number): Listener | undefined {
    return [...this.#listeners].find(
      (each) => normalized(each.runtime.name) === normalized(name) && each.port === port,
    );
  }

  /** `addresses` are those of the server's end. */
  #route(sender: VirtualSocket, name: string, addresses: Addresses): Destination {
    const test = this.#test;
    const { port } = addresses.local;
    const object = this.#hostOf(name, port);
    if (object === undefined) return this.#routeToProcess(sender.owner, name, addresses);
    const acceptor = acceptors.get(object);
    if (acceptor) {
      return { object, reader: acceptor.reader(test.run), accept: (client) => acceptor.accept(client, test) };
    }
    const accept = (client: Endpoint): Endpoint => {
      const server = createHostServer(test, name, object as HttpHost, sender);
      const accepted = this.#accept(test, client, addresses);
      server.emit("connection", accepted.socket);
      return accepted;
    };
    return { object, reader: new HttpReader(name), accept: (client) => contexts.run(test, accept, client) };
  }

  #routeToProcess(owner: Context, name: string, addresses: Addresses): Destination {
    const { run } = owner;
    const { port } = addresses.local;
    const isProcess = owner instanceof Runtime;
    const isBalanced = name === balancerName || (name === "localhost" && !isProcess);
    const listener = isBalanced
      ? this.#balance(port)
      : this.#listenerOf(name === "localhost" ? owner.name : name, port);
    this.hasLoad ||= !isProcess;
    if (isProcess && listener && listener.runtime !== owner) run.hasPeerTraffic = true;
    const accept = (client: Endpoint): Endpoint | undefined => {
      if (listener === undefined || !this.#listeners.has(listener)) return undefined;
      const accepted = listener.scope.runInAsyncScope(() =>
        this.#accept(listener.runtime, client, addresses),
      );
      accepted.deliver(() => {
        // The server may have closed while the connection waited for a paused process.
        if (this.#listeners.has(listener)) announce(listener.server, accepted.socket);
        else accepted.socket.resetAndDestroy();
      });
      return accepted;
    };
    return {
      object: listener ?? this,
      process: listener?.runtime,
      reader: new HttpReader(isProcess ? name : ""),
      accept,
    };
  }

  /** Chooses a random process that listens. Ports 80 and 443 lead to the main port of each process. */
  #balance(port: number): Listener | undefined {
    const isMain = defaultPorts.includes(port);
    if (!isMain && !this.#usedPorts.has(port) && this.#usedPorts.size > 0) {
      this.#test.run.story.note(
        "",
        `no replica listens on port ${port}, only on ${[...this.#usedPorts].join(", ")}`,
      );
    }
    const ready = [...this.#listeners].filter(
      (each) => each.port === (isMain ? this.mainPorts.get(each.runtime.name) : port),
    );
    return ready[Math.floor(this.#test.run.random("balancer").fraction() * ready.length)];
  }

  /** Creates the server's end of a connection. */
  #accept(owner: Context, client: Endpoint, addresses: Addresses): VirtualSocket {
    const socket = this.#track(new Socket({ allowHalfOpen: true }));
    const accepted = new VirtualSocket(owner, socket, { place: "", path: "" }, addresses);
    accepted.attach(client);
    return accepted;
  }
}

/** Hands an accepted socket to its server. A TLS server gets it as if the handshake were over. */
function announce(server: Server, socket: Socket): void {
  addConnection(server, socket);
  if ("setSecureContext" in server) server.emit("secureConnection", Object.assign(socket, secured));
  else server.emit("connection", socket);
}
