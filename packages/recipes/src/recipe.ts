/** The ports and helpers that all recipes share. */

import {
  type Backoff,
  type Cancel,
  type Clock,
  invalidArgument,
  QuorateError,
  retry,
  withTimeout,
} from "@quorate/base";
import type { FencedOptions, RequestOptions } from "@quorate/client-base";
import { keyBytes, undoTimeoutMs } from "@quorate/client-base/internal";
import { recipeSeparator } from "@quorate/protocol";
import type { RecipeHost } from "./host.ts";
import { RecipeMeters } from "./supervision/meters.ts";
import { Supervisor } from "./supervision/supervisor.ts";

/** The host, and what the recipes of one client share. */
export interface RecipePorts extends RecipeHost {
  readonly meters: RecipeMeters;
  readonly supervisor: Supervisor;
  readonly closeHooks: CloseHooks;
}

export function recipePorts(host: RecipeHost): RecipePorts {
  const meters = new RecipeMeters(host.clock);
  const supervisor = new Supervisor({ ...host, meters });
  return { ...host, meters, supervisor, closeHooks: new CloseHooks(host.clock) };
}

/** A `close()` inside the work that it stops must not wait, because that work may wait for the call. */
export function isInsideWork(ports: RecipeHost, isOwn: (lease: string) => boolean): boolean {
  return ports.lease.enclosing().some(({ isRunning, lease }) => isRunning && isOwn(lease.name));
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
