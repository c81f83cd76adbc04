/** The forms of the client's calls that only Quorate itself uses. */

import type { AcquireOptions, Lease, LeaseStore } from "./api/lease.ts";
import type { FencedOptions } from "./api/types.ts";

/** The options that only a recipe can pass. */
export interface RecipeOptions {
  /** See `GrantFields.isElection`. */
  readonly isElection?: true;
  /** How long a checkpoint is kept. By default, it is kept until it is deleted. */
  readonly checkpointTtlMs?: number | undefined;
  /** Called after each acquire command is queued. A write that it starts normally shares that command's log entry. */
  readonly onRequest?: (() => void) | undefined;
}

export interface RecipeLeaseStore extends LeaseStore {
  acquire(
    names: string | readonly string[],
    options?: AcquireOptions,
    recipe?: RecipeOptions,
  ): Promise<Lease>;
}

/** Checks the options of `call`, which writes, and passes them to `send` with the fence that applies. Never throws. */
export type Write = <Options extends FencedOptions, Result>(
  call: string,
  given: Options | undefined,
  send: (options: Options) => Promise<Result>,
) => Promise<Result>;
