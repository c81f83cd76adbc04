import type { Cluster } from "../cluster.ts";
import { checkOptions } from "../optionNames.ts";
import { createElection } from "./election.ts";
import { createLock, usingLocks } from "./lock.ts";
import { runOnce } from "./once.ts";
import type { WorkPorts } from "./workUnderLease.ts";

export type Recipes = Pick<Cluster, "election" | "lock" | "using" | "once">;

/** Returns the recipe methods of a client. */
export function recipesOf(
  cluster: () => Cluster,
  workTracker: NonNullable<WorkPorts["workTracker"]>,
): Recipes {
  const ports = (): Pick<Cluster, "kv" | "lease"> & WorkPorts => {
    const { kv, lease, clock } = cluster();
    return { kv, lease, clock, workTracker };
  };
  return {
    election: (name, options = {}) => createElection(ports(), name, options),
    lock: (name, ...options: readonly unknown[]) => {
      checkOptions("cluster.lock", options[0]);
      return createLock(ports(), name);
    },
    using: async (names, ms, work, options) => usingLocks(ports(), names, ms, work, options),
    once: async (key, work, options = {}) => runOnce(ports(), key, work, options),
  };
}
