/** Distributed locks on top of the public lease API. */

import type { Lease, LeaseOptions, LeaseStore } from "../api/lease.ts";
import type { Lock, Work, WorkOptions } from "../api/recipes.ts";
import type { RequestOptions } from "../api/types.ts";
import { checkOptions } from "../options.ts";
import { requireWorkOptions, runWithLease, type WorkPorts } from "./runWithLease.ts";

export type LockCluster = { readonly lease: LeaseStore } & WorkPorts;

export function createLock(cluster: LockCluster, name: string): Lock {
  return {
    name,
    acquire: async (options) => cluster.lease.acquire(name, checkOptions("lock.acquire", options)),
    tryAcquire: async (options) => cluster.lease.tryAcquire(name, checkOptions("lock.tryAcquire", options)),
    run: async (work, options = {}) => runLocked(cluster, name, work, checkOptions("lock.run", options)),
  };
}

/** Implements `cluster.using`. */
export function usingLocks<Result>(
  cluster: LockCluster,
  names: string | readonly string[],
  ms: number,
  work: (signal: AbortSignal, lease: Lease) => Result | Promise<Result>,
  options: RequestOptions = {},
): Promise<Result> {
  const request = checkOptions("cluster.using", options);
  return runLocked(cluster, names, (lease) => work(lease.signal, lease), { ...request, ttlMs: ms });
}

async function runLocked<Result>(
  cluster: LockCluster,
  names: string | readonly string[],
  work: Work<Result>,
  { exitOnLossMs, exit, ...options }: LeaseOptions & WorkOptions,
): Promise<Result> {
  const workOptions: WorkOptions = {
    ...(exitOnLossMs === undefined ? {} : { exitOnLossMs }),
    ...(exit === undefined ? {} : { exit }),
  };
  requireWorkOptions(workOptions);
  const lease = await cluster.lease.acquire(names, options);
  const outcome = await runWithLease(cluster, lease, work, workOptions);
  if (outcome.kind === "done") return outcome.result;
  throw outcome.error;
}
