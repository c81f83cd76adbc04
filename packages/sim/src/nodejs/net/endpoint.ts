/** The interface between a virtual connection and the code at its ends. */
import { cached, invalidArgument } from "@quorate/base";
import type { CallSite } from "../../story/callSites.ts";
import type { Result } from "../../story/step.ts";
import { type Context, currentContext } from "../runtime/context.ts";
import type { Run } from "../runtime/run.ts";

/** How long the kernel at one end bears a silent connection. */
export interface TcpTimeouts {
  /** Applies while the other end has acknowledged all data. It is Infinity without keep-alive. */
  readonly keepAliveMs: number;
  readonly unacknowledgedMs: number;
}

/** The defaults of Linux. `retriesMs` results from `tcp_retries2`. See tcp(7). */
export const linuxTcp = { idleMs: 7_200_000, intervalMs: 75_000, probes: 9, retriesMs: 924_600 } as const;

/** Takes what one end of a connection sends. */
export interface Endpoint {
  write(bytes: Buffer): void;
  /** The sender will write no more, as after a FIN segment. */
  end(): void;
  /** The connection is gone, as after an RST segment, or because one of `tcpTimeouts` has passed. */
  reset(code?: "ETIMEDOUT"): void;
  /** Called when the connection goes silent. By default, this end waits for ever. */
  tcpTimeouts?(): TcpTimeouts;
  /** Names what a server holds for this connection that can block others, such as "its transaction". */
  locks?(): string | undefined;
  /** Of a server: true if it counts this connection as a subscriber. */
  isSubscriber?(): boolean;
  /** Of a client: true if it belongs to the test, and not to a process. */
  readonly isTest?: boolean;
  /** Of a client: the line of its last request, which a refusal names. */
  lastSite?(): CallSite | undefined;
}

export interface RequestSummary {
  /** A few words that are the same for all requests of one line of code, such as `UPDATE outbox`. */
  readonly name: string;
  /** Distinguishes the lines of code that share `name`. It contains no values. Faults are aimed at each shape. */
  readonly shape: string;
  /** The request with its values, for the story. */
  readonly text: string;
  /** Set if the protocol is unknown: the data and their destination, without the words of `text`. */
  readonly bytes?: string;
  /** The table of an SQL statement. */
  readonly table?: string | undefined;
  /** True if no response is expected. */
  readonly isOneWay?: boolean;
}

export interface ResponseSummary {
  /** Undefined if the story shows only the request. */
  readonly result: Result | undefined;
  readonly isFailure: boolean;
  /** True if the request has changed a row. */
  readonly isWrite?: boolean;
  /** The values of a response that may have ids of the server, which differ from run to run. */
  readonly ids?: string;
}

/** Reads along on one connection. Each call gets all bytes that one end has written in one event. */
export interface ProtocolReader {
  /** Returns undefined unless the bytes begin a request that the story shows, and at which faults are aimed. */
  request(bytes: Buffer): RequestSummary | undefined;
  /** Returns undefined unless the bytes answer the last request. */
  response(bytes: Buffer): ResponseSummary | undefined;
}

/** A server outside the simulated processes. */
export interface Acceptor {
  /** Called once for each connection. */
  reader(run: Run): ProtocolReader;
  /**
   * Returns the server's end of a new connection, whose methods are called in events of the simulator, outside any
   * context. The server may call `client` in an event, or while it holds virtual time. `test` is the test's context.
   */
  accept(client: Endpoint, test: Context): Endpoint;
  /** Called when an outage begins. The server loses what it does not write to its disk. */
  restart?(run: Run): void;
}

/** The acceptor of each public object that a test can use as a host, other than a function. */
export const acceptors: WeakMap<object, Acceptor> = new WeakMap();

/** One such object serves all runs of a search, and each run has its own server. */
export function oncePerRun<T>(create: (run: Run) => T): (run: Run) => T {
  const created = new WeakMap<Run, T>();
  return (run) => cached(created, run, () => create(run));
}

export function requireRun(method: string): Run {
  const run = currentContext()?.run;
  if (run !== undefined) return run;
  throw invalidArgument(
    `The database exists only during a run. Call ${method} in setup, load, a condition or the callback of ` +
      "virtualCluster, and not in teardown or world.outside().",
  );
}

export const otherProtocolRemedy: string =
  "For another protocol, such as SMTP, replace its client with a fake through the option modules.";
