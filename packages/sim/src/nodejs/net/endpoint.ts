/** The interface between a virtual connection and the code at its ends. */
import type { CallSite } from "../../story/callSites.ts";
import type { Context } from "../runtime/context.ts";

/** Takes what one end of a connection sends. */
export interface Endpoint {
  write(bytes: Buffer): void;
  /** The sender will write no more, as after a FIN segment. */
  end(): void;
  /** The connection is gone, as after an RST segment. */
  reset(): void;
  /** Of a client: the line of its last write, which a refusal names. */
  lastSite?(): CallSite | undefined;
}

export interface RequestSummary {
  /** A few words that are the same for all requests of one line of code, such as `UPDATE outbox`. */
  readonly name: string;
  /** Distinguishes the lines of code that share `name`. It contains no values. Faults are aimed at each shape. */
  readonly shape: string;
  /** The request with its values, for the story. */
  readonly text: string;
  /** The table of an SQL statement. */
  readonly table?: string | undefined;
  /** True if no response is expected. */
  readonly isOneWay?: boolean;
}

export interface ResponseSummary {
  /** Follows the text of the request in the story, as in `returns 2 rows`. It may be "". */
  readonly text: string;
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
  reader(): ProtocolReader;
  /**
   * Returns the server's end of a new connection, whose methods are called in events of the simulator, outside any
   * context. The server may call `client` in an event, or while it holds virtual time. `test` is the test's context.
   */
  accept(client: Endpoint, test: Context): Endpoint;
}

/** The acceptor of each public object that a test can use as a host, other than a function. */
export const acceptors: WeakMap<object, Acceptor> = new WeakMap();

export const otherProtocolRemedy: string =
  "If the protocol is neither HTTP nor PostgreSQL's, as with Redis or SMTP, replace its client with a fake through " +
  "the option modules.";
