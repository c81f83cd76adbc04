/** All that the recipes get from their client. */

import type { Cancel, Clock, Logger, Random } from "@quorate/base";
import type { FencedOptions, KeyValueStore, Lease, RequestOptions } from "@quorate/client-base";
import type { RecipeLeaseStore, Warn, Write } from "@quorate/client-base/internal";
import type {
  Command,
  CommandResult,
  JobState,
  QueueRequest,
  RequestOf,
  ResponseTo,
} from "@quorate/protocol";

export interface RecipeHost {
  readonly kv: RecipeStore;
  readonly lease: RecipeLeases;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly shutdown: ShutdownSignals;
  /** The source of jitter, which a simulation must control. */
  readonly random: Random;
  /** Keeps the process alive until the returned function is called. The clock's timers do not. */
  readonly hold: () => Cancel;
  /** Reaches an application that has no logger, which is the default. */
  readonly warn: Warn;
  readonly node?: EmbeddedNode | undefined;
}

/** Its writes have no default fence, because the records of a recipe outlive the work that has started it. */
export interface RecipeStore extends KeyValueStore {
  /** Makes a write that the application has asked for, with the application's default fence. */
  readonly write: Write;
  readonly queues: QueueRequests;
  readonly requestTimeoutMs: number;
  /** The id changes after a restore. A revision is meaningful only in the cluster that assigned it. */
  readonly clusterId: () => string | undefined;
  /** Returns when the store last became available after an outage or a restore. */
  readonly recoveredMs: () => number;
  /** Sends a linearizable read that needs no permission for a key. */
  readonly ping: (options: RequestOptions) => Promise<unknown>;
}

export interface QueueRequests {
  /** Rejects unless the result has the kind `expected`. With `clusterId`, no other cluster gets the command. */
  execute<Kind extends CommandResult["kind"]>(
    command: Command,
    expected: Kind,
    options: FencedOptions & { readonly clusterId?: string | undefined },
  ): Promise<Extract<CommandResult, { kind: Kind }> & { readonly clusterId: string }>;
  /** Sends a read or a long poll to the leader. `awaitMessages` is sent for the client's session. */
  request<Kind extends QueueRequest["kind"] | "usage">(
    body: RequestOf<Kind>,
    options: RequestOptions,
  ): Promise<ResponseTo<Kind>>;
  /** Throws `INVALID_ARGUMENT` if the client was created with `session: false`. */
  requireSession(): void;
}

export interface RecipeLeases extends RecipeLeaseStore {
  /** The defaults of `acquire`. */
  readonly defaults: { readonly holder: string; readonly ttlMs: number };
  /** Returns a lease that the application must release itself. Dropping it causes a warning. */
  forApplication(lease: Lease): Lease;
  /**
   * Returns the lease that the work of a job gets. Both of its signals are `stop`, which must abort when `lease` ends.
   * A release of either lease waits for `beforeRelease`, which must not reject.
   */
  forJob(lease: Lease, stop: AbortSignal, beforeRelease: () => Promise<void>): Lease;
  /**
   * Releases `lease` behind the writes that `write` starts at once, normally in the same log entry. It can still fence
   * those writes, but no later one. Settles like `write`, or rejects with `LeaseLostError` if the lease is lost first.
   */
  releaseBehind(lease: Lease, write: () => Promise<unknown>): Promise<void>;
  /** True if the holder has released `lease`. Unlike `check()`, it builds no error. */
  wasReleased(lease: Lease): boolean;
  /** Marks `lease` as in use until the returned function is called, so that a closing client does not pass it on. */
  use(lease: Lease): Cancel;
  /** Gives up the lease of work that does not stop. The lease is lost, not released. */
  abandon(lease: Lease): void;
  /** Prepares a call of the application's work, whose writes `lease` fences. */
  enclose(lease: Lease, isCall: boolean): LeasedWork;
  /** Returns the works that have started the current code, innermost first. */
  enclosing(): readonly LeasedWork[];
}

/** One call of the application's work. */
export interface LeasedWork {
  readonly lease: Pick<Lease, "name" | "term" | "remainingMs">;
  /** True for `run()` and `once()`, and false for a job. */
  readonly isCall: boolean;
  readonly isRunning: boolean;
  /** Settles after the work and the writes that it has started. */
  run<Result>(work: () => Result | Promise<Result>): Promise<Result>;
  /** Refuses all later writes of running work, whether or not its lease is held. */
  revoke(why: string): void;
}

export interface ShutdownSignals {
  /** Aborts when the client can no longer send requests. */
  readonly closing: AbortSignal;
  /** Aborts just before `closing`, unless the client closes because its embedded node has failed. */
  readonly closedOnRequest: AbortSignal;
}

/** The node that ends if the client's process ends. */
export interface EmbeddedNode {
  /** Lets the other members see the state of the client's jobs. */
  onJobState(state: JobState): void;
  /** Resolves with true if a voter is down, and the quorum would be lost with this node. Never rejects. */
  isQuorumAtRisk(): Promise<boolean>;
  /** Resolves when the `close()` that is in progress, if any, has stopped the node. Never rejects. */
  whenClosed(): Promise<unknown>;
}
