/** Connects the recipes to a client. */

import type { KeyValueStore } from "@quorate/client-base";
import type { RecipeLeaseStore, Write } from "@quorate/client-base/internal";
import {
  createBarrier,
  createDoubleBarrier,
  createElection,
  createGroup,
  createLock,
  createReadWriteLock,
  createSemaphore,
  createShards,
  queueMethod,
  type RecipeHost,
  type RecipePorts,
  recipePorts,
  runOnce,
  scheduleMethods,
} from "@quorate/recipes/internal";
import type { ClusterMembers, Namespace } from "../api/cluster.ts";
import type { WritePorts } from "../lease/fencedCalls.ts";
import { LeaseHandle } from "../lease/handle.ts";
import type { WorkTracker } from "../lease/workTracker.ts";
import type { Router } from "../rpc/router.ts";
import type { SessionWriter } from "../session/sessionWriter.ts";
import { queueRequests } from "./queueRequests.ts";

interface ClientParts extends WritePorts, Omit<RecipeHost, "kv" | "lease" | "shutdown"> {
  /** It has no default fence. */
  readonly kv: KeyValueStore;
  readonly write: Write;
  readonly lease: RecipeLeaseStore;
  readonly members: ClusterMembers;
  readonly router: Router;
  readonly sessions: SessionWriter | undefined;
  readonly workTracker: WorkTracker;
  readonly holder: string;
  readonly sessionTtlMs: number;
}

/** Implements `RecipeHost`, and starts the supervisor on it. */
export function hostRecipes(parts: ClientParts): RecipePorts {
  const { clock, logger, random, hold, warn, node, router, retrier, workTracker } = parts;
  const { stateOf, forApplication, forJob, releaseBehind } = LeaseHandle;
  const kv: RecipeHost["kv"] = {
    ...parts.kv,
    write: parts.write,
    queues: queueRequests(parts, parts.sessions),
    requestTimeoutMs: parts.requestTimeoutMs,
    clusterId: () => retrier.clusterId,
    recoveredMs: () => router.reconnectedMs,
    ping: parts.members.list,
  };
  const lease: RecipeHost["lease"] = {
    ...parts.lease,
    defaults: { holder: parts.holder, ttlMs: parts.sessionTtlMs },
    forApplication,
    forJob,
    releaseBehind,
    wasReleased: (held) => stateOf(held).wasReleased,
    use: (held) => workTracker.track(stateOf(held)),
    abandon: (held) => stateOf(held).abandon(),
    enclose: (held, isCall) => workTracker.enclose(stateOf(held), isCall),
    enclosing: () => workTracker.enclosing(),
  };
  return recipePorts({ kv, lease, clock, logger, shutdown: parts.calls, random, hold, warn, node });
}

type Recipes = Omit<Namespace, "namespace" | "kv" | "lease">;

/** Returns the recipe methods of a client. */
export function recipesOf(ports: RecipePorts): Recipes {
  return {
    ...scheduleMethods(ports),
    group: (name) => createGroup(ports, name),
    barrier: (name) => createBarrier(ports, name),
    doubleBarrier: (name, options) => createDoubleBarrier(ports, name, options),
    election: (name, options = {}) => createElection(ports, name, options),
    lock: (name, ...options: readonly unknown[]) => createLock(ports, name, options[0]),
    queue: queueMethod(ports),
    readWriteLock: (name, ...options: readonly unknown[]) => createReadWriteLock(ports, name, options[0]),
    semaphore: (name, options) => createSemaphore(ports, name, options),
    shards: (name, options = {}) => createShards(ports, name, options),
    once: async (key, work, options) => runOnce(ports, key, work, options),
  };
}
