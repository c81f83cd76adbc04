import { guardLogger, invalidArgument, type Network, systemClock, systemRandom } from "@quorate/base";
import type { Fence } from "@quorate/client-base";
import { type WebSocketNetwork, websocketNetwork } from "@quorate/transport/websocket";
import type { Cluster, ConnectEnvironmentOptions, ConnectOptions } from "./api/cluster.ts";
import { type ClientCluster, createCluster, publicClient } from "./client.ts";
import { withClientVariables } from "./environment.ts";
import { processHolder } from "./lease/options.ts";
import { checkOptions, type PortOptions, resolveClientOptions } from "./options.ts";
import { holdProcess } from "./rpc/context.ts";
import { processLifeline } from "./session/lifeline.ts";

/**
 * Creates a client. Connections are opened lazily, so an unreachable cluster is reported by the first
 * request.
 *
 * Call `close()` to end the client's session. A script can use `await using` instead. Throws `INVALID_ARGUMENT` if an
 * option is invalid, if `env` has an unknown, empty or malformed `QUORATE_*` variable, or if an endpoint needs
 * `allowPlaintextToken`.
 *
 * @example
 * ```js
 * import { connect } from "quorate";
 *
 * // To start these nodes, run `npx quorate cluster`.
 * const endpoints = ["ws://127.0.0.1:7101", "ws://127.0.0.1:7102", "ws://127.0.0.1:7103"];
 * const cluster = connect({ endpoints });
 * const visit = await cluster.kv.increment("visits");
 * console.log(`This is visit ${visit}.`);
 * await cluster.close();
 * ```
 */
export function connect(given: ConnectOptions | ConnectEnvironmentOptions): Cluster {
  return publicClient(openClient(given));
}

/** Like `connect`, for the packages of Quorate, which need the whole client. See `ClusterOptions.fence`. */
export function openClient(given: ConnectOptions | ConnectEnvironmentOptions, fence?: Fence): ClientCluster {
  const options: ConnectOptions & PortOptions = withEnvironment(given);
  const { secret, secretFile, token, tokenFile, allowPlaintextToken, tls } = checkOptions("connect", options);
  const logger = guardLogger(options.logger);
  const resolved = resolveClientOptions(options);
  const expectsTls = resolved.endpoints.every((endpoint) => endpoint.startsWith("wss:"));
  const network: Network & Partial<WebSocketNetwork> =
    options.network ??
    websocketNetwork({ logger, secret, secretFile, token, tokenFile, allowPlaintextToken, tls, expectsTls });
  for (const endpoint of resolved.endpoints) network.checkTokenAddress?.(endpoint);
  const { clock = systemClock(), random = systemRandom() } = options;
  return createCluster(
    {
      network,
      clock,
      random,
      logger,
      hold: holdProcess,
      holder: processHolder(),
      lifeline: processLifeline,
      warnsOfForgottenLeases: true,
      warnings: () => network.credentials?.warnings(clock.wallMs()) ?? [],
    },
    { ...resolved, fence },
  );
}

/** Replaces the `env` option with options read from the variables in `env`. */
function withEnvironment(options: Partial<ConnectEnvironmentOptions>): ConnectOptions {
  if (options?.env === undefined) return options as ConnectOptions;
  const { env, ...given } = options;
  const { endpoints, ...rest } = withClientVariables(env, given);
  if (endpoints !== undefined) return { ...rest, endpoints };
  throw invalidArgument("Set either the endpoints option or the QUORATE_ENDPOINTS variable");
}
