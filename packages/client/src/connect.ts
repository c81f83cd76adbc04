import {
  type Clock,
  guardLogger,
  type Logger,
  type Network,
  type Random,
  systemClock,
  systemRandom,
} from "@quorate/raft";
import { type TlsOptions, websocketNetwork } from "@quorate/transport";
import { type ClientOptions, resolveClientOptions } from "./clientOptions.ts";
import type { Cluster } from "./cluster.ts";
import { createCluster } from "./createCluster.ts";
import { holdProcess } from "./holdProcess.ts";
import { checkOptions } from "./optionNames.ts";

export interface ConnectOptions extends ClientOptions {
  /** The cluster's shared secret, if it has one. */
  readonly secret?: string;
  /** TLS settings for `wss://` endpoints, such as a private certificate authority. */
  readonly tls?: TlsOptions;
  /** A pino-compatible logger. By default, nothing is logged. */
  readonly logger?: Logger;
  /** For tests. `network`, `clock` and `random` replace the system implementations. */
  readonly network?: Network;
  readonly clock?: Clock;
  readonly random?: Random;
}

/**
 * Creates a client. Connections are opened lazily, so an unreachable cluster is reported by the first
 * request.
 *
 * Call `close()` or use `await using` to end the client's session. Throws `INVALID_OPTIONS`.
 */
export function connect(options: ConnectOptions): Cluster {
  const { secret, tls } = checkOptions("connect", options);
  const logger = guardLogger(options.logger);
  const resolved = resolveClientOptions(options);
  const network =
    options.network ??
    websocketNetwork({
      logger,
      ...(secret === undefined ? {} : { secret }),
      ...(tls === undefined ? {} : { tls }),
    });
  const { clock = systemClock(), random = systemRandom() } = options;
  return createCluster({ network, clock, random, logger, hold: holdProcess }, resolved);
}
