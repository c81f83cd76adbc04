/**
 * Follows the work of a lease through everything that it starts, so that its writes can be fenced and a nested lock can
 * be detected.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import { Wakeup } from "@quorate/base";
import type { Fence, Lease, LeaseLostError } from "@quorate/client-base";

/** See `HeldLease`. */
interface WorkLease extends Pick<Lease, "name" | "term" | "clusterId" | "status" | "remainingMs"> {
  readonly current: WorkLease;
  readonly seemsHeld: boolean;
  readonly loss: LeaseLostError | undefined;
  works: Works;
}

/** A work and those that have started it, innermost first. */
export type Works = readonly EnclosingWork[];

export const noWork: Works = [];

export const notHeld = "the lease is no longer held";

const storage = new AsyncLocalStorage<Works>();
/** The number of works that run, or that still fence what they have started. */
let followed = 0;

/** Before Node.js 24, an enabled `AsyncLocalStorage` slows down every promise of the process. */
function unfollow(): void {
  if (--followed === 0) storage.disable();
}

/** Work is collected when nothing that it has started is left. */
const collected = new FinalizationRegistry(unfollow);

/** Returns the works of all clients that have started the current code. */
export function enclosingWorks(): Works {
  return storage.getStore() ?? noWork;
}

/**
 * Calls `fn` as a part of `works`. Without this, a listener would belong to whichever work has opened the connection or
 * set the timer that calls it.
 */
export function asPartOf<Result>(works: Works, fn: () => Result): Result {
  const store = works.some(({ matters }) => matters) ? works : noWork;
  return store === enclosingWorks() ? fn() : storage.run(store, fn);
}

/** Records that the cluster has refused a fence. The notice of the loss may arrive only after the work has ended. */
export function noteRefused({ name, term }: Fence): void {
  enclosingWorks()
    .find(({ lease }) => lease.name === name && lease.term === term)
    ?.revoke(notHeld);
}

/** One call of the application's work. */
export class EnclosingWork {
  readonly client: object;
  /** True for `run()` and `once()`, and false for a job. */
  readonly isCall: boolean;
  isRunning = false;
  readonly #lease: WorkLease;
  readonly #works: EnclosingWork[];
  #isDropped = false;
  #revocation: string | undefined;
  #writes = 0;
  readonly #written: Wakeup = new Wakeup();

  constructor(client: object, lease: WorkLease, isCall: boolean) {
    this.client = client;
    this.isCall = isCall;
    this.#lease = lease;
    // A job outlives the work that has started it, and a new grant of a lease replaces a lost one.
    const outer = enclosingWorks().filter(
      (other) =>
        (isCall ? other.matters : other.isRunning) &&
        !(other.client === client && other.lease.name === lease.name),
    );
    this.#works = [this, ...outer];
  }

  /** False once the work has ended and has dropped its fence. */
  get matters(): boolean {
    return this.isRunning || this.isFenced;
  }

  get lease(): WorkLease {
    return this.#lease.current;
  }

  get isFenced(): boolean {
    return !this.#isDropped;
  }

  /** Why the work may no longer write, if this client knows. A closing client keeps the lease while the work runs. */
  get refusal(): string | undefined {
    const { lease } = this;
    if (this.#revocation !== undefined || lease.seemsHeld) return this.#revocation;
    return lease.loss?.reason === "closed" ? undefined : notHeld;
  }

  /** Settles after the writes that the work has not awaited, because the release of the lease could overtake them. */
  async run<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    followed += 1;
    collected.register(this, undefined, this);
    this.isRunning = true;
    this.#lease.works = this.#works;
    try {
      return await storage.run(this.#works, work);
    } finally {
      this.isRunning = false;
      const written = this.leave();
      // Otherwise, a series of runs that each start the next would keep all its leases in memory.
      this.#works.splice(0, Infinity, ...this.#works.filter(({ matters }) => matters));
      if (this.#isDropped && collected.unregister(this)) unfollow();
      if (written !== undefined) await written;
    }
  }

  get #isLost(): boolean {
    return this.lease.remainingMs() === 0 && this.lease.status !== "released";
  }

  /** Refuses all later writes of running work, whether or not its lease is held. */
  revoke(why: string): void {
    if (this.isRunning) this.#revocation ??= why;
  }

  /** Drops the fence, unless the lease was lost first. Returns a promise if a release must wait for writes. */
  leave(): Promise<void> | undefined {
    this.#isDropped ||= this.#revocation === undefined && !this.#isLost;
    return this.#writes > 0 ? this.#written.wait() : undefined;
  }

  writeStarted(): void {
    this.#writes += 1;
  }

  writeEnded(): void {
    if (--this.#writes === 0) this.#written.wake();
  }
}
