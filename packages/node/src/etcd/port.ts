/** Opens the etcd port. This module and gRPC are loaded only if a node has the `etcd` option. */

import type { Clock, Logger, Random } from "@quorate/base";
import { holdProcess } from "@quorate/client/internal";
import { EtcdListener, Services } from "@quorate/etcd";
import { defaultServerLimits } from "@quorate/kv";
import { CredentialStore, formatAddress, type HttpRoutes, parseAddress } from "@quorate/transport/internal";
import type { AssembledNode } from "../assembleNode.ts";
import { type EtcdSettings, isWildcard } from "../etcdOptions.ts";
import type { NodeParts } from "../lifecycle.ts";
import type { JoinOptions } from "../options.ts";
import { retryAtStartup } from "../startupRetry.ts";
import { type EtcdBackend, etcdBackend } from "./backend.ts";

export interface EtcdPorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** The credentials of the node's main port, which serves peers and Quorate clients. */
  readonly credentials: CredentialStore | undefined;
  /** The allowed hosts of the node's main port. */
  readonly allowedHosts: readonly string[];
  /** The HTTP routes of the node's main port. */
  readonly routes: HttpRoutes;
}

export interface EtcdPort {
  /** Returns the etcd URL to advertise, given the node's main (`ws://` or `wss://`) address. */
  urlFor(address: string): string;
  /** Starts serving. Called again with the new `parts` if the node rejoins its cluster. */
  serve(node: AssembledNode, parts: NodeParts): void;
  close(): Promise<void>;
}

export async function openEtcdPort(
  { listen, advertise }: EtcdSettings,
  options: JoinOptions,
  ports: EtcdPorts,
): Promise<EtcdPort> {
  const { clock, logger, routes, credentials = new CredentialStore(options, logger) } = ports;
  const allowedHosts = [...ports.allowedHosts, (advertise ?? listen).host];
  const { maxConnections } = defaultServerLimits;
  const listener = new EtcdListener({
    address: listen,
    credentials,
    insecure: options.insecure,
    allowedHosts,
    maxConnections,
    routes,
    logger,
  });
  const port = await retryAtStartup(
    { clock, logger, hold: holdProcess },
    {
      goal: `listen at ${options.etcd?.listen}`,
      transient: "UNAVAILABLE",
      timeoutMs: 30_000,
      signal: options.signal,
      attempt: () => listener.listen(),
    },
  );
  const urlFor = (address: string): string => {
    const hasNativePort = (options.listen ?? options.peers) !== undefined;
    const { host } = isWildcard(listen) && hasNativePort ? parseAddress(address) : listen;
    return formatAddress(advertise ?? { ...listen, host, port }).replace("ws", "http");
  };
  let backend: EtcdBackend | undefined;
  return {
    urlFor,
    serve({ node, local }, parts) {
      void backend?.close();
      backend = etcdBackend(parts, { ...ports, local, clientUrl: urlFor(node.address) });
      listener.serve(new Services(backend));
      logger.info({}, `Serving the etcd API at ${backend.clientUrl}.`);
    },
    async close() {
      await listener.close();
      await backend?.close();
    },
  };
}
