/** Spreads shards over workers, with one lease per shard, like the Kinesis Client Library. */
import type { FencedOptions, Lease, RequestOptions } from "@quorate/client-base";
import type { JobOptions, StopOptions, WorkOptions } from "./recipes.ts";

export interface ShardsOptions {
  /**
   * The initial shard keys, which `run` stores if the set does not exist. If the set was created with different keys,
   * `run` rejects with `INVALID_ARGUMENT`. This option has no effect once the keys have been changed.
   */
  readonly keys?: readonly string[];
  /** The time after which the shards of a silent worker move. Default: the client's `sessionTtlMs`. */
  readonly ttlMs?: number;
  /** A human-readable name for this worker, at most 256 bytes. Default: `HOST/PID`. */
  readonly holder?: string;
  /** The maximum number of shards that this worker takes, from 1 to 2,000. Default: 2,000. */
  readonly concurrency?: number;
}

export interface ShardRunOptions extends JobOptions, WorkOptions {
  /** If this signal aborts, the worker hands over all its shards and stops. */
  readonly signal?: AbortSignal;
  /**
   * How long the `work` function may continue after `shard.signal` aborts. After that time, the shard's lease
   * ends. Default: 30,000 ms.
   */
  readonly handoverTimeoutMs?: number;
  /**
   * Called if the work for shard `key` fails or times out. Also called, with an undefined `key`, if the
   * worker is unhealthy or cannot use the cluster. The worker continues after an error. Default: emit a rate-limited
   * process warning.
   */
  readonly onError?: (error: unknown, key: string | undefined) => unknown;
}

/**
 * The ownership of one shard. Pass it as the `fence` of a write. `name` includes the namespace, the set and the key, so
 * use it as a fenced resource or in an idempotency key.
 */
export interface Shard
  extends Pick<
    Lease,
    "name" | "term" | "clusterId" | "check" | "remainingMs" | "sequencer" | "checkpoint" | "lastCheckpoint"
  > {
  /** The key as it was passed to `keys`, `addKeys` or `setKeys`. It is unique only within its set. */
  readonly key: string;
  /**
   * Aborts when the work must return. This happens if the shard is reassigned, removed or lost, or if the worker stops.
   * Unless the shard is lost, the work can still write a last checkpoint.
   */
  readonly signal: AbortSignal;
}

export interface ShardsStatus {
  /**
   * The live workers, oldest first. `assigned` counts the shards that are assigned to a worker, including shards that
   * are still being handed over to it. A restored cluster can reuse a `session`.
   */
  readonly workers: readonly {
    readonly holder: string;
    readonly session: number;
    readonly concurrency: number;
    readonly assigned: number;
  }[];
  /** The shards, sorted by key. `holder`, `session` and `term` are null while a shard has no owner. */
  readonly shards: readonly {
    readonly key: string;
    readonly holder: string | null;
    readonly session: number | null;
    readonly term: number | null;
  }[];
}

/** Disposing this object calls `close()`. */
export interface Shards extends AsyncDisposable {
  readonly name: string;
  /**
   * Joins as a worker and calls `work` for each shard that the worker receives. If `work` throws, it is called again
   * after a backoff delay, with a new lease term. After two failures, the shard moves to another worker. The worker
   * rejoins after losing its session.
   *
   * Resolves when the worker has stopped or the client has closed. If `work` returns before `shard.signal` has aborted,
   * the worker hands over all its shards and rejects with `INVALID_STATE`. Rejects with `CLOSED` as `lead` does.
   */
  run(work: (shard: Shard) => unknown, options?: ShardRunOptions): Promise<void>;
  /**
   * Stops the workers that `run` has started, and waits a bounded time for their work to return. `shard.signal`
   * aborts at once, because the work of a shard does not end by itself.
   */
  close(options?: StopOptions): Promise<void>;
  /**
   * Replaces the set of shards, and deletes the checkpoints of removed shards. Accepts up to 10,000 distinct keys with
   * a total size of at most 512 KiB. Each key must have 1 to 240 bytes and must not contain `#`. Rejects with
   * `INVALID_ARGUMENT` or `TOO_LARGE` if the keys do not meet these requirements. Rejects with `INVALID_STATE` if it
   * would remove a key from a set to which `addKeys` has added one.
   */
  setKeys(keys: readonly string[], options?: FencedOptions): Promise<void>;
  /**
   * Adds the keys that the set lacks, and creates the set if it does not exist. Concurrent changes are not lost. The
   * limits are those of `setKeys`.
   */
  addKeys(keys: readonly string[], options?: FencedOptions): Promise<void>;
  /** Removes shards and deletes their checkpoints. Ignores keys that the set lacks. Concurrent changes are not lost. */
  removeKeys(keys: readonly string[], options?: FencedOptions): Promise<void>;
  /**
   * Returns the workers and owners, or undefined if the set does not exist. The result combines several reads, so its
   * parts may come from different revisions.
   */
  status(options?: RequestOptions): Promise<ShardsStatus | undefined>;
  /** Deletes the set and its checkpoints. Running workers hand over their shards. */
  remove(options?: FencedOptions): Promise<void>;
}
