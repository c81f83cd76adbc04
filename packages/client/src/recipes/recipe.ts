/** The ports and helpers that all recipes share. */

import {
  type Backoff,
  type Cancel,
  type Clock,
  invalidArgument,
  type Logger,
  QuorateError,
  type Random,
  retry,
  withTimeout,
} from "@quorate/base";
import { recipeSeparator } from "@quorate/protocol";
import type { Cluster } from "../api/cluster.ts";
import type { Lease } from "../api/lease.ts";
import type { FencedOptions, RequestOptions } from "../api/types.ts";
import { keyBytes } from "../encoding/keys.ts";
import type { RecipeLeaseStore, Write } from "../lease/options.ts";
import { undoTimeoutMs } from "../shutdownTimeouts.ts";
import type { RecipeMeters } from "../supervision/meters.ts";
import type { Supervisor } from "../supervision/supervisor.ts";
import type { Warn } from "../supervision/warnings.ts";
import type { WorkPorts } from "./runWithLease.ts";

export interface RecipePorts extends Pick<Cluster, "kv">, WorkPorts {
  readonly lease: RecipeLeaseStore;
  /** Makes a write that the application has asked for. `kv` has no default fence. */
  readonly write: Write;
  readonly requestTimeoutMs: number;
  readonly sessionTtlMs: number;
  /** The default of every `holder` option. `lease.acquire` applies it by itself. */
  readonly holder: string;
  /** Wraps a lease that the application must release itself, so that dropping it causes a warning. */
  readonly handleOf: (lease: Lease) => Lease;
  readonly meters: RecipeMeters;
  readonly supervisor: Supervisor;
  /**
   * Keeps the process alive until the returned function is called. The client's timers do not keep the process alive.
   */
  readonly hold: () => Cancel;
  /** Aborts when the client is closed. */
  readonly closing: AbortSignal;
  /** See `CallTracker.closedOnRequest`. */
  readonly calls: { readonly closedOnRequest: AbortSignal };
  readonly closeHooks: CloseHooks;
  /**
   * Returns the id of the cluster that the client currently uses. The id changes after a restore. A revision is
   * meaningful only in the cluster that assigned it.
   */
  readonly clusterId: () => string | undefined;
  /** See `Router.reconnectedMs`. */
  readonly router: { readonly reconnectedMs: number };
  readonly logger: Logger;
  readonly warn: Warn;
  readonly random: Random;
}

/**
 * Hooks that run when a client or a queue starts to close. A recipe uses them to undo its pending writes while the
 * client can still send requests.
 */
export class CloseHooks {
  readonly #clock: Clock;
  readonly #hooks: Set<() => Promise<unknown> | undefined> = new Set();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** `hook` returns undefined if it has nothing to undo. */
  add(hook: () => Promise<unknown> | undefined): Cancel {
    this.#hooks.add(hook);
    return () => void this.#hooks.delete(hook);
  }

  /** Waits up to one second for the hooks. Returns undefined if there is nothing to wait for. Never rejects. */
  run(): Promise<unknown> | undefined {
    const undoing = [...this.#hooks].flatMap((hook) => hook() ?? []);
    if (undoing.length === 0) return undefined;
    return withTimeout(this.#clock, undoTimeoutMs, Promise.allSettled(undoing));
  }
}

/** Keeps `recipeKey(kind, name, part)` within the size limit of a lease name. */
const maxNameBytes = 240;

/** Validates a recipe name or a part of a key. `what` describes the argument in errors, as in "queue name". */
export function requireRecipeName(what: string, name: string): void {
  if (typeof name !== "string") {
    throw invalidArgument(`The ${what} must be a string, but has type ${typeof name}.`);
  }
  keyBytes(name, what, 1, maxNameBytes);
  if (name.includes(recipeSeparator)) {
    throw invalidArgument(`The ${what} ${JSON.stringify(name)} must not contain "${recipeSeparator}".`);
  }
}

/** Returns the options for the reads that a fenced call makes. */
export function forReads({ fence: _, ...options }: FencedOptions): RequestOptions {
  return options;
}

/** With jitter, the delays range from 50 ms to 1 s. */
const backoff: Backoff = { firstMs: 100, capMs: 1_000 };

/**
 * Repeats `attempt` with backoff as long as it fails with a retryable error. The attempt must be idempotent, and must
 * pass `signal` to its requests.
 */
export function retrying<T>(
  ports: Pick<RecipePorts, "clock" | "random" | "hold">,
  signal: AbortSignal | undefined,
  attempt: () => Promise<T>,
): Promise<T> {
  const shouldRetry = (error: unknown): boolean => error instanceof QuorateError && error.retryable;
  return retry(ports, { backoff, signal, shouldRetry }, attempt);
}
