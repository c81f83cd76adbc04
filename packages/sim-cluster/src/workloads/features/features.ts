/** Runs the optional workloads of the store. Each has its own keys, and checks one invariant. */

import { resolveClientOptions } from "@quorate/client/internal";
import type { StoreState } from "@quorate/kv/machine";
import type { SimulatedClient } from "../../cluster/client.ts";
import type { SimulatedCluster } from "../../cluster/cluster.ts";
import { clientsHost } from "../../environment/network/network.ts";
import { createRandom, pickWeighted } from "../../environment/random.ts";
import { errorMessage } from "../../environment/trace.ts";
import { isExpected } from "../../invariants/errors.ts";
import type { InvariantName } from "../../invariants/names.ts";
import type { NodeClocks } from "../nodeClocks.ts";
import { actionWeights, type FeatureOperation, type WorkloadName } from "../operation.ts";
import type { LoggedCommand } from "../referenceStore.ts";
import { connectStoreClient } from "../storeClient.ts";
import { type OperationStream, outcomeOf } from "../workload.ts";
import { EtcdLeases } from "./etcdLeases.ts";
import { Expiry } from "./expiry.ts";
import type { Action, FeatureContext, Oracle } from "./feature.ts";
import { Machines } from "./machines.ts";
import { Order } from "./order.ts";
import { Queues } from "./queues.ts";
import { Ranges } from "./ranges.ts";
import { Users } from "./users.ts";

const features: Record<WorkloadName, readonly [new (context: FeatureContext) => Oracle, InvariantName]> = {
  ranges: [Ranges, "range reads"],
  expiry: [Expiry, "key expiry"],
  etcdLeases: [EtcdLeases, "etcd leases"],
  queues: [Queues, "queue delivery"],
  users: [Users, "access control"],
  machines: [Machines, "hosted machines"],
  order: [Order, "call order"],
};

const meanGapMs = 80;
const pollMs = 50;

export class Features {
  readonly #cluster: SimulatedCluster;
  readonly #clocks: NodeClocks;
  readonly #store: StoreState;
  readonly #started = new Map<WorkloadName, Oracle>();
  #clientsMade = 0;

  constructor(cluster: SimulatedCluster, clocks: NodeClocks, store: StoreState) {
    this.#cluster = cluster;
    this.#clocks = clocks;
    this.#store = store;
  }

  stream(kind: WorkloadName): OperationStream {
    this.#start(kind);
    const random = this.#cluster.world.random(`${kind} workload`);
    const generate = (): FeatureOperation => {
      const action = pickWeighted<string>(random, actionWeights[kind]) as string;
      return { kind, client: random.below(3), action, seed: random.uint32() };
    };
    return { name: kind, meanGapMs, generate };
  }

  perform(
    { kind, action, seed }: FeatureOperation,
    client: { name: string; cluster: SimulatedClient },
  ): void {
    const { checks, world } = this.#cluster;
    const feature = this.#start(kind);
    const what = `${kind} ${action}`;
    const ended = world.trace.observer?.operated(
      client.name,
      /list|watch|query/.test(action) ? "read" : "write",
      what,
    );
    world.trace.note(client.name, what);
    (Reflect.get(feature, action) as Action).call(feature, client.cluster, createRandom(seed, what)).then(
      () => {
        ended?.("ok");
        checks.history.probe(`completed ${what}`);
        checks.history.probe(`checked ${features[kind][1]}`);
      },
      (error: unknown) => {
        ended?.(outcomeOf(error));
        if (isExpected(error, feature.expectedErrors)) {
          world.trace.note(client.name, `${what} failed with ${error.code}`);
        } else {
          this.#fail(kind, `${what} failed with ${errorMessage(error)}`, error);
        }
      },
    );
  }

  applied(logged: LoggedCommand): void {
    for (const feature of this.#started.values()) feature.applied(logged);
  }

  /** See `Workload.finish`. */
  finish(): ReadonlySet<WorkloadName> {
    const unfinished = new Set(this.#started.keys());
    for (const [kind, feature] of this.#started) {
      feature.finish(this.#connect()).then(
        () => unfinished.delete(kind),
        (error: unknown) =>
          this.#fail(kind, `a call to a healed cluster failed with ${errorMessage(error)}`, error),
      );
    }
    return unfinished;
  }

  #start(kind: WorkloadName): Oracle {
    const known = this.#started.get(kind);
    if (known !== undefined) return known;
    const cluster = this.#cluster;
    const store = this.#store;
    const clocks = this.#clocks;
    const { scheduler } = cluster.world;
    const [Feature] = features[kind];
    const feature = new Feature({
      cluster,
      clocks,
      store,
      nowMs: () => scheduler.nowMs,
      assert: (holds, message) => holds || this.#fail(kind, message),
      // A clock within the bound gains less than 1%.
      isEarly: ({ sinceMs, forMs }) =>
        scheduler.nowMs < sinceMs + 0.99 * forMs && clocks.anyDriftMs < sinceMs,
      connect: (token) => this.#connect(token),
      async until(condition) {
        while (!condition()) {
          await new Promise<void>((resolve) => scheduler.schedule(pollMs, undefined, resolve));
        }
      },
    });
    this.#started.set(kind, feature);
    return feature;
  }

  #connect(token?: string): SimulatedClient {
    const { hosts, world } = this.#cluster;
    this.#clientsMade += 1;
    return connectStoreClient(world, world.process(`u${this.#clientsMade}`), {
      ...resolveClientOptions({ endpoints: hosts.map(({ address }) => address), sessionTtlMs: 3_000 }),
      host: clientsHost,
      token: token === undefined ? undefined : () => token,
    });
  }

  #fail(kind: WorkloadName, message: string, cause?: unknown): void {
    this.#cluster.checks.history.fail(features[kind][1], message, cause);
  }
}
