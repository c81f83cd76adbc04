import type { Clock, Network } from "@quorate/base";
import { type ClientCluster, type ClusterOptions, createCluster } from "@quorate/client/internal";
import { onBehalfOf } from "@quorate/transport/links";
import type { SimulatedProcess } from "../environment/process.ts";
import type { World } from "../environment/world.ts";
import { traceLogger } from "./nodeFactory.ts";

export interface ClientSetup extends ClusterOptions {
  /** Default: the name of the process. */
  readonly host?: string;
  /** The nodes that can see the death of the process. Default: none. */
  readonly witnesses?: readonly string[];
  /** Called for each new connection. Without a token, the client has full access. */
  readonly token?: (() => string) | undefined;
  /** Intercepts the client's connections. */
  readonly wrap?: (network: Network) => Network;
}

export interface SimulatedClient extends ClientCluster {
  /** The clock of the client's process. */
  readonly processClock: Clock;
}

/** Creates a production client in a simulated process. */
export function connectClient(world: World, process: SimulatedProcess, setup: ClientSetup): SimulatedClient {
  const { name, clock } = process;
  const { host = name, witnesses = [], token, wrap = (network) => network, ...options } = setup;
  const count = world.addClientHost(host) + 1;
  world.clientHosts.set(host, count);
  const port = world.network.portOf(process, host);
  const network = wrap({
    dial: (...given) => (token ? onBehalfOf(port, { kind: "token", token: token() }) : port).dial(...given),
    listen: port.listen,
  });
  const random = world.random(`client ${host} ${count}`);
  const lifeline = (): string => world.network.lifelines.open(process, witnesses);
  const client = createCluster(
    { network, clock, random, logger: traceLogger(world, name), holder: name, lifeline },
    options,
  );
  return Object.assign(client, { processClock: clock });
}
