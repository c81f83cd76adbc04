/** Distributed locks on top of the public lease API. */
import type { Cluster, RequestOptions } from "../cluster.ts";
import type { Lease, LeaseOptions } from "../leaseApi.ts";
import { checkOptions } from "../optionNames.ts";
import {
  requireWorkOptions,
  runWithLease,
  type Work,
  type WorkOptions,
  type WorkPorts,
} from "./workUnderLease.ts";

export interface Lock {
  readonly name: string;
  /** Waits for the lock. On abort or timeout, leaves the queue. Use `await using` to release the lock. */
  acquire(options?: LeaseOptions): Promise<Lease>;
  /** Acquires the lock without waiting. Returns undefined if it is unavailable. */
  tryAcquire(options?: LeaseOptions): Promise<Lease | undefined>;
  /**
   * Acquires the lock, runs `work`, releases the lock, and returns the result. If the lock was lost, rejects
   * with `LeaseLostError` even if the work succeeded. An error from the work becomes its `cause`.
   */
  run<Result>(work: Work<Result>, options?: LeaseOptions & WorkOptions): Promise<Result>;
}

export type LockCluster = Pick<Cluster, "lease"> & WorkPorts;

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
