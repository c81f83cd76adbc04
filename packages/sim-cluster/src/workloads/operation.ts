/**
 * A client operation as plain data, so that a run can be saved, replayed and shrunk.
 *
 * The `raft` layer uses `write` and `read`. A custom state machine uses `command` and `read`. The key-value
 * store uses all kinds but `command`. An operation is skipped if its node or client is unavailable, which can happen in
 * an edited schedule.
 */
export type ClientOperation =
  | { readonly kind: "write"; readonly node: string; readonly timeoutMs: number }
  | { readonly kind: "read"; readonly node: string; readonly timeoutMs: number }
  /**
   * `client` (0 to 2) sends `command` to the node that it believes is the leader. The command must be plain data,
   * unless the state machine under test has an `encode` function.
   */
  | {
      readonly kind: "command";
      readonly client: number;
      readonly command: unknown;
      readonly timeoutMs: number;
    }
  /**
   * `client` is a slot from 0 to 2. When a client leaves, a new client takes its slot. A `conditional` put succeeds
   * only if the key is still at the last observed revision.
   */
  | { readonly kind: "put"; readonly client: number; readonly key: string; readonly conditional: boolean }
  | { readonly kind: "get"; readonly client: number; readonly key: string }
  /**
   * If `graceful` is true, the client closes normally. If it is false, the client is killed. If `silent` is set, the
   * nodes are not notified that the connections of a killed client have closed.
   */
  | { readonly kind: "leave"; readonly client: number; readonly graceful: boolean; readonly silent: boolean }
  | FeatureOperation
  | LeaseOperation;

/** The actions of each optional workload, and their relative frequencies. */
export const actionWeights = {
  ranges: { fill: 8, remove: 3, list: 6, watch: 1, compact: 0.5, raise: 0.5 },
  expiry: { put: 8, increment: 2, remove: 1 },
  etcdLeases: { grant: 4, attach: 5, keepAlive: 4, revoke: 1, publish: 0.3 },
  queues: { send: 10, receive: 8, work: 1, get: 1, cancel: 1, pause: 0.5, redrive: 1, purge: 0.5 },
  users: { allow: 3, restrict: 3, use: 8, fill: 1 },
  machines: { propose: 8, query: 3, deploy: 1 },
  order: { burst: 6, large: 1 },
} as const;

export type WorkloadName = keyof typeof actionWeights;

export const workloadNames = Object.keys(actionWeights) as readonly WorkloadName[];

/** `client` is a slot from 0 to 2. `seed` determines the arguments of the action. */
export interface FeatureOperation {
  readonly kind: WorkloadName;
  readonly client: number;
  readonly action: string;
  readonly seed: number;
}

/** The traffic that a lease client loses while a `leaseCut` operation partitions it from the nodes. */
export const cutDirections = ["requests", "replies", "both"] as const;

/** An operation of a client that uses leases. `client` is a slot from 0 to 2. */
export type LeaseOperation =
  /**
   * Waits up to `timeoutMs` for the lease, then holds it for `holdMs`. If `timeoutMs` is 0, the client tries only once.
   * If `ttlMs` is 0, the lease uses the client's own session.
   */
  | {
      readonly kind: "acquire";
      readonly client: number;
      readonly names: readonly string[];
      readonly timeoutMs: number;
      readonly holdMs: number;
      readonly ttlMs: number;
      readonly priority: number;
      readonly lockDelayMs: number;
    }
  /** A write that uses the client's most recent lease as its fence, even if that lease has been lost. */
  | { readonly kind: "fencedPut"; readonly client: number }
  | {
      readonly kind: "breakLease";
      readonly client: number;
      readonly name: string;
      readonly afterMs: number;
      readonly force: boolean;
    }
  | { readonly kind: "requestHandover"; readonly client: number; readonly name: string }
  | {
      readonly kind: "leaseLeave";
      readonly client: number;
      readonly graceful: boolean;
      readonly silent: boolean;
    }
  | {
      readonly kind: "leaseStall";
      readonly client: number;
      readonly suspended: boolean;
      readonly timersFirst: boolean;
      readonly forMs: number;
    }
  | {
      readonly kind: "leaseCut";
      readonly client: number;
      readonly lost: (typeof cutDirections)[number];
      readonly forMs: number;
    }
  | { readonly kind: "leaseDrift"; readonly client: number; readonly rate: number; readonly forMs: number };

export function isLeaseOperation(operation: ClientOperation): operation is LeaseOperation {
  return (
    !("action" in operation) && !["write", "read", "command", "put", "get", "leave"].includes(operation.kind)
  );
}

/** An operation and its start time, in virtual milliseconds from the start of the run. */
export interface ScheduledOperation {
  readonly atMs: number;
  readonly operation: ClientOperation;
}
