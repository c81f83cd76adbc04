import type { FencedOptions, Lease, LeaseCheck, RequestOptions } from "@quorate/client-base";

export interface BarrierSetOptions extends FencedOptions {
  /**
   * If true, the barrier is removed when this client's session ends. By default, the barrier stays set even if this
   * client crashes.
   */
  readonly attached?: boolean;
}

/** The result of `set()`. Disposing it removes the barrier, but only if that `set()` call created the barrier. */
export interface BarrierSetting extends AsyncDisposable {
  /** False if the barrier was already set. */
  readonly created: boolean;
}

/** Blocks any number of processes until the barrier is removed, like Curator's `DistributedBarrier`. */
export interface Barrier {
  readonly name: string;
  set(options?: BarrierSetOptions): Promise<BarrierSetting>;
  /** Releases all waiters. Returns false if the barrier was not set. */
  remove(options?: FencedOptions): Promise<boolean>;
  isSet(options?: RequestOptions): Promise<boolean>;
  /**
   * Waits until the barrier is not set. A removal ends the wait even if the barrier is set again immediately. There is
   * no default timeout.
   */
  wait(options?: RequestOptions): Promise<void>;
}

export interface DoubleBarrierOptions {
  /** The number of participants in a round, from 1 to 128. All participants must use the same number. */
  readonly parties: number;
}

/** Lets processes start and finish a step together, like Curator's `DistributedDoubleBarrier`. */
export interface DoubleBarrier {
  readonly name: string;
  /**
   * Resolves when the number of waiting participants reaches `parties` and the previous round has ended. If a round is
   * already full, further participants join the following rounds in order of arrival. There is no default timeout.
   * After an error, the caller no longer counts as arrived.
   *
   * Rejects with `INVALID_ARGUMENT` if another participant uses a different value of `parties`, and with `LEASE_LOST`
   * or `SESSION_ENDED` if the session is lost.
   */
  enter(options?: RequestOptions): Promise<Participant>;
}

/** A participant in one round. Disposing it leaves the round without waiting for the other participants. */
export interface Participant extends AsyncDisposable {
  /** A shared lease, for use as the `fence` of a write. `term`, `signal` and `check()` refer to this lease. */
  readonly lease: Lease;
  /** Identifies this participant among all rounds of the barrier. `lease.name` is the same for all of them. */
  readonly term: number;
  readonly signal: AbortSignal;
  /** Throws `LeaseLostError` if the other participants may have stopped waiting for this one. */
  check(): LeaseCheck;
  /**
   * Resolves when every participant of the round has left. There is no default timeout. If the lease of another one
   * ended before it left, rejects with `PARTICIPANT_LOST` when the rest have left. Rejects with `LeaseLostError` if the
   * lease of this one had ended.
   */
  leave(options?: RequestOptions): Promise<void>;
}
