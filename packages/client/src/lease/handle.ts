/**
 * Reports a lease that the application has dropped without releasing it, as Node.js does for a `FileHandle`.
 *
 * The session keeps each `HeldLease` alive, so the application gets a handle, to which the client does not refer. A
 * collected handle causes only a warning. A release would be unsafe, because the work may continue with the term alone.
 */

import type { Cancel } from "@quorate/base";
import type { Lease, LeaseCheck, LeaseMode, LeaseStatus } from "../api/lease.ts";
import type { RequestOptions, Value } from "../api/types.ts";
import type { Warn } from "../supervision/warnings.ts";
import { type HeldLease, heldLeaseOf } from "./lease.ts";

/** Returns the object that the application gets for a lease that it must release itself. */
export type HandleOf = (lease: Lease) => Lease;

/** Without `warn`, the handles are not watched. */
export function leaseHandles(warn: Warn | undefined): HandleOf {
  const collected = new FinalizationRegistry((lease: HeldLease) =>
    warn?.("QUORATE_LEASE_FORGOTTEN", describe(lease)),
  );
  return (given) => {
    const lease = heldLeaseOf(given);
    const stopWatching = (): void => void collected.unregister(lease);
    const handle = new LeaseHandle(lease, stopWatching);
    // A lease that needs calls of `renew()` or `progress()` ends by itself.
    if (warn !== undefined && !lease.params.isManual && lease.params.progressMs === undefined) {
      collected.register(handle, lease, lease);
      lease.onEnd(stopWatching);
    }
    return handle;
  };
}

function describe({ names, term }: HeldLease): string {
  return (
    `The lease ${names.map((name) => JSON.stringify(name)).join(", ")} (term ${term}) was garbage-collected ` +
    "without release(). The client renews it until the client closes, whatever its ttlMs. Release it on every path, " +
    'for example with run(). To hold it on purpose, handle its loss with lease.signal.addEventListener("abort", …).'
  );
}

class LeaseHandle implements Lease {
  readonly name: string;
  readonly names: readonly string[];
  readonly term: number;
  readonly clusterId: string;
  readonly #lease: Lease;
  readonly #stopWatching: Cancel;

  constructor(lease: Lease, stopWatching: Cancel) {
    this.name = lease.name;
    this.names = lease.names;
    this.term = lease.term;
    this.clusterId = lease.clusterId;
    this.#lease = lease;
    this.#stopWatching = stopWatching;
  }

  /** A holder may keep only the signal. That cannot be observed, because the client must keep the signal too. */
  get signal(): AbortSignal {
    this.#stopWatching();
    return this.#lease.signal;
  }

  get handoverSignal(): AbortSignal {
    return this.#lease.handoverSignal;
  }

  get status(): LeaseStatus {
    return this.#lease.status;
  }

  get mode(): LeaseMode {
    return this.#lease.mode;
  }

  check(): LeaseCheck {
    return this.#lease.check();
  }

  remainingMs(): number {
    return this.#lease.remainingMs();
  }

  progress(...given: []): void {
    this.#lease.progress(...given);
  }

  onJeopardy(fn: () => unknown): () => void {
    return this.#lease.onJeopardy(fn);
  }

  onSafe(fn: () => unknown): () => void {
    return this.#lease.onSafe(fn);
  }

  proclaim(data: Value, options?: RequestOptions): Promise<void> {
    return this.#lease.proclaim(data, options);
  }

  checkpoint(data: Value, options?: RequestOptions): Promise<void> {
    return this.#lease.checkpoint(data, options);
  }

  lastCheckpoint(options?: RequestOptions): Promise<unknown> {
    return this.#lease.lastCheckpoint(options);
  }

  deleteCheckpoint(options?: RequestOptions): Promise<void> {
    return this.#lease.deleteCheckpoint(options);
  }

  renew(options?: RequestOptions): Promise<LeaseCheck> {
    return this.#lease.renew(options);
  }

  ensure(ms: number, options?: RequestOptions): Promise<LeaseCheck> {
    return this.#lease.ensure(ms, options);
  }

  sequencer(): string {
    return this.#lease.sequencer();
  }

  downgrade(options?: RequestOptions): Promise<Lease> {
    return this.#lease.downgrade(options);
  }

  release(options?: RequestOptions): Promise<void> {
    return this.#lease.release(options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#lease[Symbol.asyncDispose]();
  }
}
