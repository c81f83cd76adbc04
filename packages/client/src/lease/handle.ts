/**
 * The public `Lease`, and the calls that a holder makes. The session keeps each `HeldLease` alive, but the client does
 * not refer to a handle. It can thus report a lease that the application has dropped without releasing it, as Node.js
 * does for a `FileHandle`. A release would be unsafe then, because the work may continue with the term alone.
 */

import {
  afterEffect,
  errorCode,
  invalidArgument,
  invariant,
  type Logger,
  onAbort,
  QuorateError,
  requireFunction,
  showValue,
  within,
} from "@quorate/base";
import type {
  KeyValueStore,
  Lease,
  LeaseCheck,
  LeaseMode,
  LeaseStatus,
  RequestOptions,
  Value,
} from "@quorate/client-base";
import {
  decodeValue,
  keyBytes,
  keyTtl,
  LeaseLostError,
  lostDuringWork,
  type Warn,
} from "@quorate/client-base/internal";
import { type Command, maxRequestTimeoutMs } from "@quorate/protocol";
import { enclosingWorks } from "../enclosingWork.ts";
import { checkOptions } from "../options.ts";
import { CallContext } from "../rpc/context.ts";
import { type RequestPorts, runCall } from "../rpc/retry.ts";
import type { Router } from "../rpc/router.ts";
import type { SessionWriter } from "../session/sessionWriter.ts";
import { expectResult } from "../session/writer.ts";
import { type FencedCalls, runFenced } from "./fencedCalls.ts";
import type { HeldLease } from "./lease.ts";
import { leaseData, leaseName } from "./options.ts";

export interface HandlePorts extends RequestPorts {
  readonly logger: Logger;
  readonly router: Router;
  /** Undefined if the client was created with `session: false`. Such a client cannot hold leases. */
  readonly sessions: SessionWriter | undefined;
  readonly kv: KeyValueStore;
  readonly fenced: FencedCalls;
  /** See `forgottenLeases`. Without it, no handle is watched. */
  readonly forgotten: FinalizationRegistry<HeldLease> | undefined;
}

const checkpointPrefix = "quorate/checkpoint/";

export class LeaseHandle implements Lease {
  readonly name: string;
  readonly names: readonly string[];
  readonly term: number;
  readonly clusterId: string;
  readonly #ports: HandlePorts;
  readonly #lease: HeldLease;
  /** The only signal of a job, which must also stop for other reasons than the end of its lease. */
  readonly #stop: AbortSignal | undefined;
  #isWatched = false;

  constructor(ports: HandlePorts, lease: HeldLease, stop?: AbortSignal) {
    this.name = lease.name;
    this.names = lease.names;
    this.term = lease.term;
    this.clusterId = lease.clusterId;
    this.#ports = ports;
    this.#lease = lease;
    this.#stop = stop;
  }

  static stateOf(lease: Lease): HeldLease {
    invariant(#lease in lease, "a recipe uses a lease that the client has acquired");
    return lease.#lease;
  }

  /** See `RecipeLeases.forApplication`. */
  static forApplication(given: Lease): Lease {
    const lease = LeaseHandle.stateOf(given);
    const handle = new LeaseHandle((given as LeaseHandle).#ports, lease);
    const { forgotten } = handle.#ports;
    // A lease that needs calls of `renew()` or `progress()` ends by itself.
    if (forgotten !== undefined && !lease.params.isManual && lease.params.progressMs === undefined) {
      handle.#isWatched = true;
      forgotten.register(handle, lease, lease);
      lease.onEnd(() => forgotten.unregister(lease));
    }
    return handle;
  }

  /** See `RecipeLeases.forJob`. */
  static forJob(given: Lease, stop: AbortSignal, beforeRelease: () => Promise<void>): Lease {
    const lease = LeaseHandle.stateOf(given);
    lease.beforeRelease = beforeRelease;
    return new LeaseHandle((given as LeaseHandle).#ports, lease, stop);
  }

  /** See `RecipeLeases.releaseBehind`. */
  static async releaseBehind(given: Lease, write: () => Promise<unknown>): Promise<void> {
    const ports = (given as LeaseHandle).#ports;
    const lease = LeaseHandle.stateOf(given);
    lease.check();
    // The next holder may start before the response arrives, but the writes must still wait as long as the grant lasts.
    const grant = lease.markReleasedAndCopy();
    ports.fenced.add(grant);
    const writing = write();
    const send = (): Promise<void> => release(ports, lease, {});
    lease.releasing = ports.sessions?.hasSentAllIn(lease.params.session) ? send() : writing.then(send, send);
    // The release is retried in the background, and `release()` reports its error.
    lease.releasing.catch(() => {});
    try {
      await writing;
    } catch (error) {
      throw explainedByLoss(error, grant.loss);
    } finally {
      grant.discard();
    }
  }

  /** A holder may keep only the signal. That cannot be observed, because the client must keep the signal too. */
  get signal(): AbortSignal {
    if (this.#isWatched) this.#ports.forgotten?.unregister(this.#lease);
    return this.#stop ?? this.#lease.signal;
  }

  get handoverSignal(): AbortSignal {
    return this.#stop ?? this.#lease.handoverSignal;
  }

  get status(): LeaseStatus {
    return this.#lease.status;
  }

  get mode(): LeaseMode {
    return this.#lease.params.mode;
  }

  check(): LeaseCheck {
    return this.#lease.check();
  }

  remainingMs(): number {
    return this.#lease.remainingMs();
  }

  progress(...given: readonly unknown[]): void {
    if (given.length > 0) {
      throw invalidArgument(
        "lease.progress() takes no arguments. To publish a value, call lease.proclaim().",
      );
    }
    this.#lease.progress();
  }

  onJeopardy(fn: () => unknown): () => void {
    requireFunction(fn, "The listener");
    return this.#lease.onJeopardy(fn);
  }

  onSafe(fn: () => unknown): () => void {
    requireFunction(fn, "The listener");
    return this.#lease.onSafe(fn);
  }

  async proclaim(data: Value, given: RequestOptions = {}): Promise<void> {
    const lease = this.#lease;
    lease.check();
    const options = checkOptions("lease.proclaim", given);
    const { bytes, format } = leaseData(data);
    const command: Command = { kind: "updateLease", lease: refOf(lease), data: bytes, format };
    try {
      const executed = await runFenced(this.#ports, lease, options, (context) =>
        lease.params.session.execute(command, context),
      );
      if (executed === undefined || executed.result.kind === "leaseNotHeld") {
        throw new LeaseLostError(lease.name, lease.term, "revoked");
      }
      expectResult(executed, "leaseDone");
    } catch (error) {
      throw error instanceof LeaseLostError && error.outcome === "none" ? (lease.loss ?? error) : error;
    }
  }

  async checkpoint(data: Value, given: RequestOptions = {}): Promise<void> {
    const lease = this.#lease;
    lease.check();
    const options = { ...checkOptions("lease.checkpoint", given), ...keyTtl(lease.params.checkpointTtlMs) };
    await this.#ports.kv.put(checkpointPrefix + lease.name, data, { ...options, fence: lease });
  }

  async lastCheckpoint(given: RequestOptions = {}): Promise<unknown> {
    const options = checkOptions("lease.lastCheckpoint", given);
    const key = keyBytes(checkpointPrefix + this.#lease.name, "key");
    const { body } = await runFenced(this.#ports, this.#lease, options, (call) =>
      this.#ports.retrier.call({ kind: "get", key, consistency: "linearizable" }, call),
    );
    return body.pair === undefined ? undefined : decodeValue(body.pair);
  }

  async deleteCheckpoint(given: RequestOptions = {}): Promise<void> {
    const lease = this.#lease;
    lease.check();
    const options = checkOptions("lease.deleteCheckpoint", given);
    await this.#ports.kv.delete(checkpointPrefix + lease.name, { ...options, fence: lease });
  }

  /** Renews the lease's session. Stops waiting for the response if the signal of the lease aborts. */
  async renew(options: RequestOptions = {}): Promise<LeaseCheck> {
    const lease = this.#lease;
    checkOptions("lease.renew", options);
    lease.check();
    lease.progress();
    lease.explicitRenewals += 1;
    const signal = this.#stop ?? lease.signal;
    try {
      // Avoid `AbortSignal.any`. In Node.js 20, it leaks memory if a source signal is long-lived.
      await runFenced(this.#ports, lease, options, (context) =>
        lease.params.session.refresh(context).finally(onAbort(signal, () => context.abort(signal.reason))),
      );
    } catch (error) {
      throw lease.loss ?? error;
    } finally {
      lease.explicitRenewals -= 1;
    }
    lease.refreshed();
    return lease.check();
  }

  async ensure(ms: number, options: RequestOptions = {}): Promise<LeaseCheck> {
    const lease = this.#lease;
    checkOptions("lease.ensure", options);
    const { allowanceMs } = lease.params;
    if (!(typeof ms === "number" && ms >= 0 && ms < allowanceMs)) {
      throw invalidArgument(
        `Cannot ensure ${showValue(ms)} ms: this lease can never have more than ${Math.floor(allowanceMs)} ms left.`,
      );
    }
    const before = lease.check();
    if (before.remainingMs >= ms) return before;
    const after = lease.ending === "none" ? await this.renew(options) : before;
    if (after.remainingMs >= ms) return after;
    const why = lease.ending === "none" ? "a renewal took too long" : `it was ${lease.ending}`;
    throw new QuorateError(
      "LEASE_EXPIRING",
      `The lease ${JSON.stringify(lease.name)} has ${Math.floor(after.remainingMs)} ms left, because ${why}. ` +
        `The call requested ${ms} ms. Start only work that fits in the remaining time.`,
      { retryable: lease.ending === "none" },
    );
  }

  sequencer(): string {
    return `${this.name}:${this.mode}:${this.term}`;
  }

  async downgrade(given: RequestOptions = {}): Promise<Lease> {
    const lease = this.#lease;
    const options = checkOptions("lease.downgrade", given);
    if (lease.params.mode === "shared" || lease.names.length > 1) {
      throw invalidArgument("Only an exclusive lease with one name can be downgraded.");
    }
    lease.check();
    lease.markReleased();
    try {
      const shared = await lease.params.downgrade(lease, options);
      lease.downgraded = LeaseHandle.stateOf(shared);
      return LeaseHandle.forApplication(shared);
    } catch (error) {
      // Ignore an error from the release, because the caller needs the error from the downgrade. A failed release is
      // retried in the background.
      release(this.#ports, lease, {}).catch(() => {});
      throw afterEffect(error, "The exclusive lease is being released.");
    }
  }

  async release(options: RequestOptions = {}): Promise<void> {
    const lease = this.#lease;
    checkOptions("lease.release", options);
    // The next waiter starts to poll only if the result of the release does not bring its grant.
    const followers = lease.params.session.takeFollowers(lease.params.sequence);
    if (!lease.isOver) {
      const own = enclosingWorks().find((work) => work.lease === lease);
      const waits = [own?.leave(), lease.beforeRelease?.()].filter((wait) => wait !== undefined);
      const send = (): Promise<void> => release(this.#ports, lease, options);
      lease.markReleased();
      lease.releasing = waits.length === 0 ? send() : Promise.all(waits).then(send);
    } else if (lease.takeLostRelease()) {
      void releaseLost(this.#ports, lease);
    }
    try {
      await lease.releasing;
    } finally {
      for (const fn of followers ?? []) fn();
    }
  }

  /** Never rejects. A failed release is retried in the background. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.release().catch(() => {});
  }
}

/** Returns the registry that warns of a held lease whose handle was collected. */
export function forgottenLeases(warn: Warn): FinalizationRegistry<HeldLease> {
  return new FinalizationRegistry((lease) => warn("QUORATE_LEASE_FORGOTTEN", describe(lease)));
}

function describe({ names, term }: HeldLease): string {
  return (
    `The lease ${names.map((name) => JSON.stringify(name)).join(", ")} (term ${term}) was garbage-collected ` +
    "without release(). The client renews it until the client closes, whatever its ttlMs. Release it on every path, " +
    'for example with run(). To hold it on purpose, handle its loss with lease.signal.addEventListener("abort", …).'
  );
}

/** If the call is cancelled or denied, the release continues in the background. */
async function release(ports: HandlePorts, lease: HeldLease, options: RequestOptions): Promise<void> {
  const { session } = lease.params;
  let onDenied: ((error: QuorateError) => void) | undefined;
  const released = ownsSession(ports, lease)
    ? session.close()
    : session.executeEventually({ kind: "releaseLease", lease: refOf(lease) }, (error) => onDenied?.(error));
  try {
    await runCall(ports, options, async (context) => {
      const outcome = new Promise<void>((resolve, reject) => {
        onDenied = reject;
        void released.then(resolve);
      });
      await within(outcome, context);
      if (context.ended !== undefined) throw ports.retrier.ended(context, true);
    });
  } catch (error) {
    throw afterEffect(error, "The release continues in the background.");
  }
  if (session.closeDenial !== undefined) throw session.closeDenial;
}

/** The holder's own release looks like a revocation, so that reason explains only an error about the lease. */
function explainedByLoss(error: unknown, loss: LeaseLostError | undefined): unknown {
  if (loss === undefined || loss.reason === "closed") return error;
  if (error instanceof LeaseLostError) return lostDuringWork(loss);
  return loss.reason !== "revoked" || errorCode(error) === "STALE_TERM" ? lostDuringWork(loss, error) : error;
}

/** Frees a lease that this client has declared lost. Otherwise the lease would stay held until its session ends. */
export function giveUp(ports: HandlePorts, lease: HeldLease): void {
  const { session } = lease.params;
  if (session.hasEnded) return;
  // If a dedicated session can expire, let it expire. An expiry triggers the lock delay, but closing the session does
  // not.
  if (ownsSession(ports, lease)) {
    if (session.hasInfiniteTtl) void session.close();
    else session.giveUp();
  } else {
    void session.executeEventually({ kind: "loseLease", lease: refOf(lease) });
  }
}

/**
 * Frees a lease after `giveUp` without waiting for its expiry, because its holder has stopped using it. Waits through
 * an outage, because a new leader would keep the session for up to another TTL. Never rejects.
 */
async function releaseLost(ports: HandlePorts, lease: HeldLease): Promise<void> {
  const { session } = lease.params;
  if (!ownsSession(ports, lease) || session.hasInfiniteTtl) return;
  const { router, calls, logger } = ports;
  using context = new CallContext(router.clock, { timeoutMs: maxRequestTimeoutMs, signal: calls.closing });
  await session.send({ kind: "loseLease", lease: refOf(lease) }, context).catch((error: unknown) => {
    logger.debug({ lease: lease.name, err: error }, "Failed to free a lost lease, which will expire.");
  });
}

function ownsSession({ sessions }: HandlePorts, lease: HeldLease): boolean {
  return sessions?.isShared(lease.params.session) === false;
}

function refOf(lease: HeldLease): { readonly name: string; readonly term: number } {
  return { name: leaseName(lease.name), term: lease.term };
}
