import { guardLogger, systemClock, systemRandom } from "@quorate/base";
import { websocketNetwork } from "@quorate/transport/websocket";
import type { Cluster, ConnectOptions } from "./api/cluster.ts";
import { createCluster } from "./client.ts";
import { processHolder } from "./lease/options.ts";
import { checkOptions, resolveClientOptions } from "./options.ts";
import { holdProcess } from "./rpc/context.ts";

/**
 * Creates a client. Connections are opened lazily, so an unreachable cluster is reported by the first
 * request.
 *
 * Call `close()` or use `await using` to end the client's session. Throws `INVALID_OPTIONS` if an option is invalid.
 */
export function connect(options: ConnectOptions): Cluster {
  const { secret, secretFile, token, tokenFile, tls } = checkOptions("connect", options);
  const logger = guardLogger(options.logger);
  const resolved = resolveClientOptions(options);
  const expectsTls = resolved.endpoints.every((endpoint) => endpoint.startsWith("wss:"));
  const network =
    options.network ?? websocketNetwork({ logger, secret, secretFile, token, tokenFile, tls, expectsTls });
  const { clock = systemClock(), random = systemRandom() } = options;
  return createCluster(
    { network, clock, random, logger, hold: holdProcess, holder: processHolder() },
    resolved,
  );
}
