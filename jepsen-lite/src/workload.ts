/** The interface between the runner and a workload. */
import type { DeterministicRandom } from "@quorate/sim-cluster/random";
import type { Cluster, ErrorCode, Json } from "quorate";
import type { CheckResult, History } from "./history.ts";

export interface Invocation {
  readonly f: string;
  readonly value: Json;
}

export interface Completion {
  readonly type: "ok" | "fail" | "info";
  /** Default: the value of the invocation. */
  readonly value?: Json;
  readonly error?: string;
}

export interface WorkerContext<Client = Cluster> {
  /** This worker's own connection. */
  readonly client: Client;
  /** Opens another connection, which the worker must close. */
  connect(): Promise<Client>;
  /** Unique within the workload, counted from 0. */
  readonly worker: number;
  readonly random: DeterministicRandom;
  /** The address returned by `Workload.serve`, or an empty string. */
  readonly service: string;
  /** Returns the current history time. */
  now(): number;
  /** Records an observation. The value of an `error` is the code of an error outside an operation's result. */
  observe(f: string, value: Json): void;
  /** Reports whether this worker holds a lease, so that nemeses can target lease holders. */
  setHolding(holding: boolean): void;
}

export interface Worker {
  /** The generator: returns the next operation. The runner limits the rate. */
  next(): Invocation;
  /**
   * Runs one operation, which must complete within a few seconds. If it throws an error with `outcome: "none"`, the
   * operation is recorded as `fail`. Any other error is recorded as `info`. The run is invalid if the error has no
   * `outcome`, or a code that is neither in `faultErrors` nor in `Workload.expectedErrors`.
   */
  invoke(invocation: Invocation): Promise<Completion>;
  /** Returns the final reads. They run after all workers have stopped, and each is retried until it succeeds. */
  final?(): readonly Invocation[];
}

export interface Workload<Client = Cluster> {
  readonly description: string;
  /**
   * The operation names (`f`) that need a quorum. Each must succeed during the run. Only these operations show that the
   * cluster has recovered.
   */
  readonly required: readonly string[];
  /** The codes with which the workload's calls may fail, apart from those that a fault can cause in any call. */
  readonly expectedErrors?: readonly ErrorCode[];
  /**
   * True if the checkers allow for the writes that a restore loses. Other workloads are suspended from the start of
   * the backup until the old cluster has stopped, so they must lose nothing.
   */
  readonly toleratesRollback?: boolean;
  /** Starts a shared resource in the runner's process, where no fault reaches it. */
  serve?(): Promise<{ readonly address: string; close(): Promise<void> }>;
  /** Writes the initial data. Runs once, before any worker starts. */
  setup?(client: Client): Promise<void>;
  /** Creates a worker. The replacement of a killed client process gets a new `worker` number. */
  open(context: WorkerContext<Client>): Worker | Promise<Worker>;
  /** Checks a history from which the operations and observations of other workloads have been removed. */
  check(history: History): readonly CheckResult[];
}

/** Returns a generator of integers that no other worker produces. The last four digits are the worker's number. */
export function uniqueValues(worker: number): () => number {
  let count = 0;
  return () => ++count * 10_000 + worker;
}
