import { isError } from "@quorate/base";
import type { SimulatedHost } from "../cluster/host.ts";
import type { Outcome } from "../viewer/browser/recording.ts";
import type { LeaseCandidate } from "./leaseCandidate.ts";
import type { ClientOperation, WorkloadName } from "./operation.ts";

export interface WorkloadStats {
  acknowledged: number;
  /** Writes that definitely had no effect. */
  failed: number;
  unknown: number;
  reads: number;
  readsFailed: number;
}

export function emptyStats(): WorkloadStats {
  return { acknowledged: 0, failed: 0, unknown: 0, reads: 0, readsFailed: 0 };
}

/** A notable event and its time, in virtual milliseconds from the start of the run. */
export interface WorkloadEvent {
  readonly atMs: number;
  readonly message: string;
}

/** The part of the lease workload that the liveness checks use. */
export interface LeaseLiveness {
  /** True if this run has lease clients. */
  readonly isEnabled: boolean;
  /**
   * Describes a stuck lease in the leader's store, if there is one. A lease is stuck if its holder has left, or if it
   * has waiters but no holder.
   */
  leftOver(): string | undefined;
  /** Creates an idle client. */
  candidate(): LeaseCandidate;
}

export interface OperationStream {
  readonly name: string;
  readonly meanGapMs: number;
  generate(): ClientOperation | undefined;
}

export interface Workload {
  readonly stats: WorkloadStats;
  /** Generates a random operation. Returns undefined if the chosen client is busy or no node is available. */
  generate(): ClientOperation | undefined;
  perform(operation: ClientOperation): void;
  /** Further operations, which are generated at their own rates. */
  readonly streams?: readonly OperationStream[];
  /** Omitted if the simulated layer does not support leases. */
  readonly leases?: LeaseLiveness;
  /** Called after each event. */
  afterEvent?(): void;
  /** Performs one write through `host`, and resolves with true on success. */
  write(host: SimulatedHost, timeoutMs: number): Promise<boolean>;
  /** Performs one read through `host`, and resolves with true on success. */
  read(host: SimulatedHost, timeoutMs: number): Promise<boolean>;
  /** Returns true if `host` accepts writes. */
  takesWrites(host: SimulatedHost): boolean;
  /**
   * Checks that `host` has every acknowledged write and no failed write. `host` must have caught up with the leader.
   */
  checkFinalState(host: SimulatedHost): void;
  /** Starts the last steps of the optional workloads. Each name leaves the set when its workload has finished. */
  finish?(): ReadonlySet<WorkloadName>;
  /** Starts a watch in the embedded client of `host`, which must keep running. */
  watchThrough?(host: SimulatedHost): void;
  /** Describes any open watches that have not received all of their events. */
  incompleteWatches?(): string | undefined;
  /** Checks the recorded history for linearizability and returns the number of operations. */
  checkHistory?(): number;
  /** Returns the commands that were resent after an unknown outcome, and where each copy was applied. */
  retries?(): readonly WorkloadEvent[];
}

/** Classifies an error as a definite failure or an unknown outcome. */
export function outcomeOf(error: unknown): Outcome {
  const isDefinite = isError(error) && "outcome" in error && error.outcome === "none";
  return isDefinite ? "failed" : "unknown";
}
