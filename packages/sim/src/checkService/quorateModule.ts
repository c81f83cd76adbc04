/** The `quorate` package as an entry file sees it: `connect()` and `join()` reach the simulated cluster. */
import { errorCodes, isUrl, QuorateError } from "@quorate/base";
import { parseOptions } from "@quorate/base/options";
import * as client from "@quorate/client";
import {
  type ClientOptions,
  checkOptionsIn,
  clientOptions,
  type ResolvedClientOptions,
  resolveClientOptions,
  resolveMachine,
  withClientVariables,
} from "@quorate/client/internal";
import type { JoinOptions, NodeCluster } from "@quorate/node";
import { joinOptions, withEnvironment } from "@quorate/node/internal/environment";
import { addressOf, connectClient, type SimulatedHost } from "@quorate/sim-cluster";
import type { Runtime } from "../nodejs/runtime/runtime.ts";
import type { VirtualWorld } from "../virtualCluster/virtualWorld.ts";

/** What the options of `join()` determine about a simulated node. */
export type NodeSettings = Pick<SimulatedHost, "clientOptions" | "machines" | "timeouts">;

export interface ClusterAccess {
  readonly runtime: Runtime;
  readonly world: VirtualWorld;
  /** The test's values for the options that the service omits. */
  readonly defaults: Partial<ClientOptions> | undefined;
  import(url: unknown): Promise<{ readonly default: client.AnyMachineDefinition }>;
  onClient(options: Omit<ResolvedClientOptions, "endpoints">): void;
  /** Throws unless the process has a node with these settings. */
  requireNode(settings: NodeSettings): void;
}

/** Ignoring these would change what the service observes. The options that only deploy a node have no effect. */
const unsupported = ["network", "clock", "random", "learner", "memory", "minRevision"];

export function quorateModule(access: ClusterAccess): object {
  let hasJoined = false;
  return {
    ...client,
    errorCodes,
    QuorateError,
    connect: (options: client.ConnectEnvironmentOptions) => connect(access, options),
    async join(options: JoinOptions) {
      const { name, run } = access.runtime;
      if (hasJoined) throw run.refuse(`${name} called join() twice`, "A replica has one node. Use shared().");
      hasJoined = true;
      return join(access, options);
    },
  };
}

function clientOptionsOf(
  { defaults, onClient, runtime, world }: ClusterAccess,
  given: object,
): ResolvedClientOptions {
  const refused = unsupported.find((name) => Reflect.get(given, name));
  if (refused !== undefined) {
    throw runtime.run.refuse(
      `${runtime.name} set the option ${refused}`,
      "The simulated cluster does not support it. Omit it in this test.",
    );
  }
  const set = Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined));
  const options = resolveClientOptions({ ...defaults, ...set, endpoints: world.nodes.map(addressOf) });
  onClient(options);
  return options;
}

function connect(access: ClusterAccess, options: client.ConnectEnvironmentOptions): client.Cluster {
  const { env, ...rest } = { ...options };
  const { runtime, world } = access;
  const given = env === undefined ? options : withClientVariables(env, rest);
  checkOptionsIn(clientOptions, "connect", given);
  const setup = { ...clientOptionsOf(access, given), witnesses: world.nodes };
  return world.processes.addClient(runtime.process, () =>
    connectClient(runtime.run.world, runtime.process, setup),
  );
}

async function join(access: ClusterAccess, options: JoinOptions): Promise<NodeCluster> {
  const { runtime, world } = access;
  const given = withEnvironment(options);
  const parsed = parseOptions(joinOptions, given, "join()");
  const { electionTimeoutMs, heartbeatMs, peers = {}, priority, seeds } = parsed;
  const { endpoints: _, ...clientOptions } = clientOptionsOf(access, given);
  const machines: client.AnyMachineDefinition[] = [];
  for (const each of parsed.machines ?? []) {
    machines.push(
      resolveMachine(typeof each === "string" || isUrl(each) ? (await access.import(each)).default : each),
    );
  }
  const timing = {
    heartbeatMs,
    electionTimeoutMinMs: electionTimeoutMs.min,
    electionTimeoutMaxMs: electionTimeoutMs.max,
  };
  const hasTiming = (given.heartbeatMs ?? given.electionTimeoutMs) !== undefined;
  access.requireNode({ clientOptions, machines, timeouts: { priority, ...(hasTiming && timing) } });
  if (world.nodes.length > 1 && seeds === undefined && Object.keys(peers).every((id) => id === parsed.id)) {
    throw runtime.run.refuse(
      `${runtime.name} called join() without peers`,
      "Each replica would form a cluster of its own. Pass the peers through env, or set replicas to 1.",
    );
  }
  return world.node(runtime.name);
}
