/**
 * Every name that the simulator uses and that Node.js does not document. Any release may change one.
 *
 * The simulator keeps Node.js's own streams, HTTP parser and agents, and replaces only the native layer below them.
 * That layer has no public interface. `test/sim/privateNames.test.ts` compares each name with the running Node.js, and
 * checks that no other file uses one.
 */

import type { Agent, ClientRequest } from "node:http";
import type { AddressInfo, Server, Socket } from "node:net";
import { propertiesOf } from "@quorate/base";
import { realProcess } from "./real.ts";

const net = realProcess.getBuiltinModule("node:net");

// Asynchronous resources

/** What a resource of `node:async_hooks` does. `cryptoJob` runs in the thread pool, unless it is synchronous. */
export type ResourceKind =
  | "timer"
  | "immediate"
  | "noIo"
  | "file"
  | "network"
  | "process"
  | "cryptoJob"
  | "addon"
  | "other";

/** Node.js documents that these types can change. */
const resourceTypes: readonly (readonly [RegExp, ResourceKind])[] = [
  // The HTTP types belong to the parser, which only reads what a socket gives it.
  [/^(TickObject|HTTPINCOMINGMESSAGE|HTTPCLIENTREQUEST)$/, "noIo"],
  [/^Timeout$/, "timer"],
  [/^Immediate$/, "immediate"],
  [/^FS/, "file"],
  [/^(TCP|UDP|PIPE|GETADDR|GETNAME|QUERY|HTTP)/, "network"],
  [/^(PROCESS|WORKER)/, "process"],
  [/REQUEST$/, "cryptoJob"],
  // The other types of Node.js itself are in capitals.
  [/[a-z]/, "addon"],
];

export function resourceKindOf(type: string): ResourceKind {
  // This is called for every promise.
  return type === "PROMISE"
    ? "noIo"
    : (resourceTypes.find(([pattern]) => pattern.test(type))?.[1] ?? "other");
}

/** The internal modules that start a resource on behalf of their caller, as a stack frame names them. */
export const internalFiles = {
  webCrypto: "node:internal/crypto/webcrypto",
  blob: "node:internal/blob",
} as const;

/** True if a job of `node:crypto` will call back. Node.js sets the callback after it has created the resource. */
export function callsBack(job: { readonly ondone?: unknown }): boolean {
  return Boolean(job.ondone);
}

/** True if a real timer has fired for the last time, or was cleared. */
export function hasEnded(timer: NodeJS.Timeout): boolean {
  return Reflect.get(timer, "_destroyed");
}

// node:events

/** Returns the class of the emitter that has thrown `error`, because its `error` event had no listener. */
export function emitterOf(error: unknown): string | undefined {
  const properties = propertiesOf(error);
  const symbols = Object.getOwnPropertySymbols(properties);
  const key = symbols.find(({ description }) => description === "kEnhanceStackBeforeInspector");
  const report = key && (properties[key] as () => string).call(error);
  return /^Emitted 'error' event on (\S+) instance/m.exec(report ?? "")?.[1];
}

// node:zlib

/** The native part of a compression stream. One of the arguments of `init` is the callback of every `write`. */
export interface ZlibHandle {
  init(...given: unknown[]): unknown;
  /** Compresses in the thread pool. */
  write(...given: unknown[]): unknown;
  /** Takes the same arguments as `write`, and does not call back. */
  writeSync(...given: unknown[]): unknown;
}

export function zlibHandleOf(stream: object): ZlibHandle {
  return Reflect.get(stream, "_handle");
}

// node:net

/** The options of `connect` or `listen` that the simulator reads. */
export interface Target {
  readonly host?: string;
  readonly port?: number | string;
  readonly path?: string;
  readonly socket?: Socket;
  readonly timeout?: number;
}

/** Converts the arguments of `connect` or `listen` to options and a callback. */
export function normalizeArguments(given: readonly unknown[]): readonly [Target, (() => void) | null] {
  // `net.connect` passes its arguments on to `socket.connect` as one array, which is already converted.
  return Reflect.get(net, "_normalizeArgs")(Array.isArray(given[0]) ? given[0] : given);
}

/** True if a socket has a real connection, or is opening one. */
export function hasHandle(socket: Socket): boolean {
  return Boolean(Reflect.get(socket, "_handle"));
}

/** Makes a destroyed socket usable again, as its real `connect` does. */
export function revive(socket: Socket): void {
  Reflect.get(socket, "_undestroy").call(socket);
}

/** Sets what `address()`, `localPort`, `remoteAddress` and the like return. They would otherwise ask the handle. */
export function setAddresses(socket: Socket, local: AddressInfo, remote: AddressInfo): void {
  Object.assign(socket, { _peername: remote, _getsockname: () => local });
}

/** Returns the delay in whole seconds that `setKeepAlive` or an option has stored, if keep-alive is on. */
export function keepAliveOf(socket: Socket): number | undefined {
  const symbols = Object.getOwnPropertySymbols(socket);
  const read = (name: string) =>
    Reflect.get(socket, symbols.find((each) => each.description === name) ?? name);
  return read("kSetKeepAlive") ? read("kSetKeepAliveInitialDelay") : undefined;
}

/** What a server needs of the native object that listens. */
export interface ListeningHandle {
  readonly address: AddressInfo;
  ref(): void;
  unref(): void;
  close(): void;
}

/** Makes `server` count as listening. Its `address`, `ref`, `unref` and `close` then go to `handle`. */
export function setListeningHandle(server: Server, { address, ...methods }: ListeningHandle): void {
  const getsockname = (result: object): number => {
    Object.assign(result, address);
    return 0;
  };
  Object.assign(server, { _handle: { ...methods, getsockname } });
}

/** Does what `node:net` does with an accepted socket. `server.close()` waits until the count is 0 again. */
export function addConnection(server: Server, socket: Socket): void {
  Reflect.set(server, "_connections", Reflect.get(server, "_connections") + 1);
  Object.assign(socket, { server, _server: server, allowHalfOpen: Reflect.get(server, "allowHalfOpen") });
  socket.setKeepAlive(Reflect.get(server, "keepAlive"), 1_000 * Reflect.get(server, "keepAliveInitialDelay"));
}

// node:http

/** The undocumented methods that the simulator replaces. */
export const replacedMethods = {
  /** Of `http.Agent`: `(request, options)` finds a socket for a request. */
  addRequest: "addRequest",
  /** Of `http.ServerResponse`: `(statusLine, headers)` formats the head of a response. */
  storeHeader: "_storeHeader",
  /** Of `ChildProcess`: every asynchronous function of `node:child_process` calls it. */
  spawn: "spawn",
} as const;

/** Returns the options with which a new agent behaves as `agent` does. */
export function optionsOf(agent: Agent): object {
  return { ...Reflect.get(agent, "options"), maxSockets: agent.maxSockets };
}

/** Hands a request to another agent than the one that it has chosen. */
export function sendThrough(agent: Agent, request: ClientRequest, options: object): unknown {
  Object.assign(request, { agent });
  return Reflect.get(agent, replacedMethods.addRequest).call(agent, request, options);
}

/** Returns the listener with which an HTTP server creates its list of connections, and a timer that expires them. */
export function connectionTrackerOf(server: Server): (() => void) | undefined {
  const listeners = server.listeners("listening") as (() => void)[];
  return listeners.find(({ name }) => name === "setupConnectionsTracking");
}

/** Returns the timer that `connectionTrackerOf(server)` has started. */
export function expiryTimerOf(server: Server): NodeJS.Timeout | undefined {
  const symbols = Object.getOwnPropertySymbols(server);
  const key = symbols.find((each) => /connectionsCheckingInterval/i.test(String(each)));
  return key && Reflect.get(server, key);
}

/** Frees the HTTP parser of a socket, if it has one. The parser is native, and keeps the socket in memory. */
export function freeParser(socket: Socket): void {
  const parser = Reflect.get(socket, "parser");
  parser?.remove?.();
  parser?.close?.();
  Reflect.set(socket, "parser", null);
}

// node:module

/** Returns a copy of the table in which packages such as ts-node register a loader, under its name in `Module`. */
export function copyLoaderTable(module: object): object {
  return { _extensions: { ...Reflect.get(module, "_extensions") } };
}
