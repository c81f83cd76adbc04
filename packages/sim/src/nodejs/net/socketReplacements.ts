/**
 * Lists the built-in functions that lead to the virtual network.
 *
 * The replacements are at the lowest level that JavaScript can reach, so drivers, frameworks and `node:http` run
 * unchanged on top of them.
 */

import type { Agent, ServerResponse } from "node:http";
import type { Server, Socket } from "node:net";
import { timers } from "@quorate/base";
import {
  connectionTrackerOf,
  expiryTimerOf,
  hasHandle,
  normalizeArguments,
  optionsOf,
  replacedMethods,
  revive,
  sendThrough,
  type Target,
} from "../privateNames.ts";
import { realProcess } from "../real.ts";
import { type Context, inRealTime } from "../runtime/context.ts";
import {
  type Invocation,
  inProcess,
  type Replacement,
  type Replacements,
  realIo,
} from "../runtime/replacements.ts";
import { Runtime } from "../runtime/runtime.ts";
import { otherProtocolRemedy } from "./endpoint.ts";
import { virtualFetch } from "./fetch.ts";
import { balancerName, networks, secured, type VirtualNetwork } from "./virtualNetwork.ts";
import { virtualSockets } from "./virtualSocket.ts";

const dgram = realProcess.getBuiltinModule("node:dgram");
const dns = realProcess.getBuiltinModule("node:dns");
const http = realProcess.getBuiltinModule("node:http");
const https = realProcess.getBuiltinModule("node:https");
const net = realProcess.getBuiltinModule("node:net");
const os = realProcess.getBuiltinModule("node:os");
const tls = realProcess.getBuiltinModule("node:tls");

/** Each process has its own copies of the global agents. */
const agents = new WeakMap<Context, Map<unknown, Agent>>();

/** Returns undefined if the connection is real. A process is then refused, as for other real I/O. */
function networkFor(context: Context, { host, path, port }: Target): VirtualNetwork | undefined {
  const network = path ? undefined : networks.get(context.run);
  return network?.isVirtual(context, host || "localhost", Number(port)) ? network : undefined;
}

/** Every TCP client ends up in `Socket.prototype.connect`. */
const connect: Replacement = (call, ...given) => {
  const { context, self } = call;
  const socket = self as Socket;
  const [target, onConnect] = normalizeArguments(given);
  const network = networkFor(context, target);
  if (network === undefined) {
    realIo("network")(call);
    // `setIdleTimeout` has only stored a timeout that was set before the socket had a handle.
    return socket.timeout ? socket.setTimeout(socket.timeout) : socket;
  }
  if (socket.destroyed) revive(socket);
  if (onConnect) socket.once("connect", onConnect);
  network.connect(context, socket, target.host || "localhost", Number(target.port));
  return socket;
};

/** A socket without a handle is virtual, or `connect` starts its timer later. */
const setIdleTimeout: Replacement = ({ real, self }, timeout, onTimeout) => {
  const socket = self as Socket;
  if (hasHandle(socket)) return real();
  if (onTimeout) socket[timeout === 0 ? "off" : "once"]("timeout", onTimeout);
  virtualSockets.get(Object.assign(socket, { timeout }))?.restartTimeout();
  return socket;
};

/** Returns a plain virtual socket that looks like a `TLSSocket`, so a host needs no certificate. */
const connectSecurely: Replacement = ({ context, real }, ...given) => {
  const [first, onConnect] = normalizeArguments(given);
  // Unlike `net.connect`, `tls.connect` takes options after a port and a host.
  const target: Target = { ...first, ...given.findLast((each) => typeof each === "object") };
  if (target.socket ? !virtualSockets.has(target.socket) : !networkFor(context, target)) return real();
  const socket = Object.assign(
    target.socket ?? net.connect({ ...target, port: Number(target.port) }),
    secured,
  );
  const announce = (): boolean => socket.emit("secureConnect");
  if (onConnect) socket.once("secureConnect", onConnect);
  if (socket.connecting) socket.once("connect", announce);
  else process.nextTick(announce);
  return socket;
};

const listen = inProcess((runtime, call, ...given) => {
  const server = call.self as Server;
  const [{ host, path, port }, onListening] = normalizeArguments(given);
  const network = networks.get(runtime.run);
  const number = Number(port ?? 0);
  if (network === undefined || path) return realIo("network")(call);
  // Node.js throws the right error for an invalid call.
  if (server.listening || !(number >= 0 && number < 65_536)) return call.real();
  if (onListening) server.once("listening", onListening);
  const error = network.listen(runtime, server, host ?? "::", number);
  trackConnections(server);
  // Node.js emits both events after `listen` has returned.
  process.nextTick(() =>
    error ? server.emit("error", error) : server.listening && server.emit("listening"),
  );
  return server;
});

/** An HTTP server needs its list of connections to close them, but must not expire them by the real clock. */
function trackConnections(server: Server): void {
  const setUp = connectionTrackerOf(server);
  if (setUp === undefined) return;
  server.off("listening", setUp);
  inRealTime(() => setUp.call(server));
  timers.clearTimeout(expiryTimerOf(server));
}

/** Sends the requests of a global agent through a copy, so that processes do not share pooled connections. */
const addRequest: Replacement = ({ context, real, self }, request, options) => {
  const module = [http, https].find(({ globalAgent }) => globalAgent === self);
  if (module === undefined || !networkFor(context, { ...options, path: options.socketPath })) return real();
  const own = agents.get(context) ?? new Map<unknown, Agent>();
  // The balancer chooses a process for each connection, so the test opens one for each request.
  const agent =
    own.get(self) ?? new module.Agent(context instanceof Runtime ? optionsOf(module.globalAgent) : {});
  agents.set(context, own.set(self, agent));
  return sendThrough(agent, request, options);
};

/** Node.js takes the `Date` header from the real clock, and caches it with a real timer. */
const storeHeader: Replacement = ({ real, self }, statusLine, headers) => {
  const response = self as ServerResponse;
  if (!response.sendDate || /"date"/i.test(JSON.stringify(headers))) return real();
  response.sendDate = false;
  return real([`${statusLine}Date: ${new Date().toUTCString()}\r\n`, headers]);
};

/** Decides between `virtualFetch` and the built-in function. The test's own paths go to the balancer. */
const fetch: Replacement = (call, input, init) => {
  const { context } = call;
  const isRequest = typeof input?.url === "string";
  const text = String(isRequest ? input.url : input);
  const base = text.startsWith("/") && !(context instanceof Runtime) ? `http://${balancerName}` : undefined;
  const url = URL.canParse(text, base) ? new URL(text, base) : undefined;
  // The built-in function reports an invalid URL, and serves `data:` and `blob:` without a network.
  if (url === undefined || !/^https?:$/.test(url.protocol)) return inRealTime(call.real);
  const port = url.port || (url.protocol === "https:" ? 443 : 80);
  if (networkFor(context, { host: url.hostname, port })) return virtualFetch(isRequest ? input : url, init);
  // For a process, this fails the run. For a hook or a host, it stops virtual time.
  context.usedResource("network", {});
  // The connections and timers of the built-in function are shared with the code outside the run.
  return context.hasRealTimers ? inRealTime(call.real) : new Promise(() => {});
};

function addressOf({ context }: Invocation, host: string): string | undefined {
  return net.isIP(host) ? undefined : networkFor(context, { host })?.addressOf(host);
}

/** Some clients resolve a name themselves, and then connect to the address. */
const lookup: Replacement = (call, host, ...rest) => {
  const address = addressOf(call, host);
  if (address === undefined) return call.real();
  return process.nextTick(rest.at(-1), null, ...(rest[0]?.all ? [[{ address, family: 4 }]] : [address, 4]));
};

const lookupAsPromise: Replacement = async (call, host, options) => {
  const address = addressOf(call, host);
  if (address === undefined) return call.real();
  return options?.all ? [{ address, family: 4 }] : { address, family: 4 };
};

/** A replica that advertises its own address gets one that the other replicas can reach. */
const networkInterfaces = inProcess(({ name }, call) => {
  const of = (address: string | undefined, internal: boolean) => [
    {
      address,
      internal,
      family: "IPv4",
      netmask: "255.255.0.0",
      mac: "00:00:00:00:00:00",
      cidr: `${address}/16`,
    },
  ];
  return { lo: of("127.0.0.1", true), eth0: of(addressOf(call, name), false) };
});

/** These ask a name server, which the simulation does not have. */
const queries = Object.keys(dns).filter((name) => /^(resolve|reverse|lookupService)/.test(name));

const query: Replacement = (call, host) => {
  const { name, run } = call.context;
  if (call.context instanceof Runtime) {
    run.refuse(`${name} asked a name server for ${host}`, otherProtocolRemedy);
  }
  return realIo("network")(call);
};

export const socketReplacements: Replacements = [
  [[net.Socket.prototype], { connect, setTimeout: setIdleTimeout }],
  [[net.Server.prototype], { listen }],
  [[tls], { connect: connectSecurely }],
  [[http.Agent.prototype], { [replacedMethods.addRequest]: addRequest }],
  [[http.ServerResponse.prototype], { [replacedMethods.storeHeader]: storeHeader }],
  [[globalThis], { fetch }],
  [[dgram.Socket.prototype], { bind: realIo("network"), send: realIo("network") }],
  [
    [dns, dns.promises].flatMap((each) => [each, each.Resolver.prototype]),
    Object.fromEntries(queries.map((name) => [name, query])),
  ],
  [[dns], { lookup }],
  [[dns.promises], { lookup: lookupAsPromise }],
  [[os], { hostname: inProcess(({ name }) => name), networkInterfaces }],
];
