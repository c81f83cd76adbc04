/** The open connections of a client, at most one for each endpoint, and the dials that open them. */

import {
  ConnectionRefusedError,
  errorText,
  type Logger,
  QuorateError,
  sleep,
  withTimeout,
} from "@quorate/base";
import type { Connection, ConnectionPorts } from "./connection.ts";
import { Dialer, type DialerOptions } from "./dialer.ts";
import type { EndpointSet } from "./endpointSet.ts";

export interface PoolPorts extends ConnectionPorts {
  readonly logger: Logger;
}

/** The time limit of a handshake or a status request. A connection that stays silent closes much sooner. */
export const slowStepMs = 30_000;
/**
 * How a client with a `clientId` redials. A node waits only 500 ms, and may learn of the break at any time until its
 * keep-alive times out.
 */
const redial = { delayMs: 100, timeoutMs: 300, forMs: 8_000 };

export class ConnectionPool {
  readonly dialer: Dialer;
  readonly #ports: PoolPorts;
  readonly #options: DialerOptions;
  readonly #endpoints: EndpointSet;
  readonly #opened: (connection: Connection) => void;
  readonly #open: Map<string, Connection> = new Map();
  readonly #dialing: Map<string, Promise<Connection>> = new Map();
  /** The one dial to each endpoint that may take `slowStepMs`. */
  readonly #slowDials: Map<string, Promise<Connection>> = new Map();
  readonly #redialUntilMs: Map<string, number> = new Map();
  readonly #dials = new AbortController();
  #lastClosed: Connection | undefined;

  /** The pool records the result of each dial in `endpoints`, and passes each connection that it keeps to `opened`. */
  constructor(
    ports: PoolPorts,
    options: DialerOptions,
    endpoints: EndpointSet,
    opened: (connection: Connection) => void,
  ) {
    this.#ports = ports;
    this.#options = options;
    this.#endpoints = endpoints;
    this.#opened = opened;
    this.dialer = new Dialer(ports, options, endpoints);
  }

  get open(): ReadonlyMap<string, Connection> {
    return this.#open;
  }

  close(): void {
    this.#dials.abort();
    for (const connection of [...this.#open.values()]) connection.close("CLOSING", "the client closed");
  }

  /** Returns the open connection, or dials. Concurrent calls share one dial. */
  connect(endpoint: string): Promise<Connection> {
    const open = this.#open.get(endpoint);
    if (open !== undefined) return Promise.resolve(open);
    const dialing = this.#dialing.get(endpoint);
    if (dialing !== undefined) return dialing;
    const dial = this.#hedgedDial(endpoint).finally(() => this.#dialing.delete(endpoint));
    this.#dialing.set(endpoint, dial);
    return dial;
  }

  /** A dial that gets no response may be lost or only slow. The first one therefore continues beside its retries. */
  async #hedgedDial(endpoint: string): Promise<Connection> {
    const { dialTimeoutMs } = this.#options.limits;
    const earlier = this.#slowDials.get(endpoint);
    if (earlier !== undefined) return Promise.race([earlier, this.#dial(endpoint, dialTimeoutMs)]);
    const dial = this.#dial(endpoint, slowStepMs).finally(() => this.#slowDials.delete(endpoint));
    this.#slowDials.set(endpoint, dial);
    const connection = await withTimeout(this.#ports.clock, dialTimeoutMs, dial);
    if (connection !== undefined) return connection;
    const reason = `no response within ${dialTimeoutMs} ms`;
    this.#endpoints.record(endpoint, reason);
    throw new QuorateError("UNAVAILABLE", `${endpoint}: ${reason}`, { retryable: true });
  }

  async #dial(endpoint: string, timeoutMs: number): Promise<Connection> {
    const { signal } = this.#dials;
    try {
      const connection = await this.dialer.dial(endpoint, signal, timeoutMs);
      if (signal.aborted) connection.close("CLOSING", "the client closed");
      const open = this.#open.get(endpoint);
      if (open === undefined) this.#adopt(connection);
      else connection.close("REPLACED", "another connection opened first");
      return open ?? connection;
    } catch (error) {
      const refusal = error instanceof ConnectionRefusedError && !error.retryable ? error : undefined;
      const reason = error instanceof ConnectionRefusedError ? error.refusal.reason : errorText(error);
      if (!signal.aborted && !this.#open.has(endpoint)) this.#endpoints.record(endpoint, reason, refusal);
      throw error;
    }
  }

  /** Dials at short intervals until the endpoint is connected, or for `redial.forMs`. Never rejects. */
  async redial(endpoint: string): Promise<void> {
    const isRunning = this.#redialUntilMs.has(endpoint);
    this.#redialUntilMs.set(endpoint, this.#ports.clock.nowMs() + redial.forMs);
    if (isRunning) return;
    while (await sleep(this.#ports.clock, redial.delayMs, this.#dials.signal)) {
      if (this.#open.has(endpoint) || this.#ports.clock.nowMs() > Number(this.#redialUntilMs.get(endpoint))) {
        break;
      }
      // `#dial` records the failure.
      await Promise.allSettled([this.#dial(endpoint, redial.timeoutMs)]);
    }
    this.#redialUntilMs.delete(endpoint);
  }

  #adopt(connection: Connection): void {
    const { endpoint } = connection;
    // Otherwise the clients of a busy node would give up one connection after the other.
    if (this.#lastClosed?.endpoint === endpoint) {
      connection.silence.recentWaitMs = this.#lastClosed.silence.recentWaitMs;
    }
    this.#open.set(endpoint, connection);
    this.#endpoints.record(endpoint, "connected");
    connection.onClosed(() => {
      this.#open.delete(endpoint);
      this.#lastClosed = connection;
      this.#endpoints.record(endpoint, connection.closeReason ?? "closed");
      this.#ports.logger.debug(
        { endpoint, reason: connection.closeReason },
        "A connection to a node closed.",
      );
    });
    this.#opened(connection);
  }
}
