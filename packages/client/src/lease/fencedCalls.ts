/**
 * Tracks calls that depend on a lease held by this client. Without an explicit timeout, such a call waits as
 * long as the lease is valid. An outage can therefore delay the work or end the lease, but never causes a
 * timeout error.
 */

import {
  type Cancel,
  type Clock,
  InFlightMap,
  invalidArgument,
  QuorateError,
  showValue,
} from "@quorate/base";
import { type Command, type LeaseRef, maxRequestTimeoutMs } from "@quorate/protocol";
import type { Fence, FencedOptions } from "../api/types.ts";
import { LeaseLostError } from "../errors.ts";
import { StaleTermError } from "../fencing/term.ts";
import type { BoundOptions, CallContext } from "../rpc/context.ts";
import { type RequestPorts, runCall } from "../rpc/retry.ts";
import type { Executed, Writer } from "../session/writer.ts";
import type { HeldLease } from "./lease.ts";
import { leaseName } from "./options.ts";

export class FencedCalls {
  readonly #clock: Clock;
  readonly #requestTimeoutMs: number;
  readonly #held: InFlightMap<string, HeldLease> = new InFlightMap();
  /**
   * For each lease, the listeners to call when the lease ends. If each call added its own listener to `lease.signal`,
   * concurrent calls could exceed Node's listener limit.
   */
  readonly #listeners: WeakMap<HeldLease, Set<(loss: LeaseLostError) => void>> = new WeakMap();

  constructor(clock: Clock, requestTimeoutMs: number) {
    this.#clock = clock;
    this.#requestTimeoutMs = requestTimeoutMs;
  }

  /** Tracks a lease until it is lost or released. */
  add(lease: HeldLease): void {
    if (lease.isOver) return;
    const keys = lease.names.map((name) => keyOf({ name: leaseName(name), term: lease.term }));
    for (const key of keys) this.#held.set(key, lease);
    lease.onEnd(() => {
      for (const key of keys) this.#held.delete(key);
      for (const listener of this.#listeners.get(lease) ?? []) listener(lease.loss as LeaseLostError);
    });
  }

  /** Returns the leases that the command uses as fences, if this client holds them and they are still valid. */
  leasesOf(command: Command): HeldLease[] {
    return fencesOf(command)
      .flatMap((fence) => this.#held.get(keyOf(fence)) ?? [])
      .filter((lease) => lease.remainingMs() > 0);
  }

  /**
   * Runs `body`. If one of the leases ends before `body` finishes, cancels the call and rejects with a `LeaseLostError`
   * that has the call's outcome. The cancellation is normally delayed by one request timeout, so that the response can
   * still arrive. If the cluster is unreachable, the call is cancelled immediately.
   */
  async whileHeld<T>(
    leases: readonly HeldLease[],
    call: CallContext,
    body: (call: CallContext) => Promise<T>,
  ): Promise<T> {
    let cancelTimer: Cancel | undefined;
    let endedBy: LeaseLostError | undefined;
    const onLoss = (loss: LeaseLostError): void => {
      cancelTimer ??= this.#clock.after(loss.reason === "unreachable" ? 0 : this.#requestTimeoutMs, () => {
        endedBy = loss;
        call.end({ kind: "aborted", reason: loss });
      });
    };
    for (const lease of leases) {
      this.#listeners.set(lease, (this.#listeners.get(lease) ?? new Set()).add(onLoss));
    }
    try {
      return await body(call);
    } catch (error) {
      if (endedBy === undefined || !(error instanceof QuorateError)) throw error;
      throw new LeaseLostError(endedBy.lease, endedBy.term, endedBy.reason, { outcome: error.outcome });
    } finally {
      cancelTimer?.();
      for (const lease of leases) this.#listeners.get(lease)?.delete(onLoss);
    }
  }
}

function keyOf({ name, term }: LeaseRef): string {
  return `${term}/${name}`;
}

function fencesOf(command: Command): readonly LeaseRef[] {
  if (command.kind === "transaction") {
    return command.compares.flatMap((compare) => (compare.kind === "holds" ? compare.lease : []));
  }
  return "fence" in command && command.fence !== undefined ? [command.fence] : [];
}

/**
 * Runs a call that depends on `leases`. Without an explicit timeout, the call waits as long as all of the leases are
 * valid.
 */
export function runFenced<T>(
  ports: RequestPorts & { readonly fenced: FencedCalls },
  leases: readonly HeldLease[],
  options: BoundOptions,
  body: (call: CallContext) => Promise<T>,
): Promise<T> {
  const areHeld = leases.length > 0 && leases.every((lease) => !lease.isOver);
  if (!areHeld || options.timeoutMs !== undefined) return runCall(ports, options, body);
  return runCall(ports, { ...options, timeoutMs: maxRequestTimeoutMs }, (call) =>
    ports.fenced.whileHeld(leases, call, body),
  );
}

export interface WritePorts extends RequestPorts {
  readonly writer: Writer;
  readonly fenced: FencedCalls;
}

/**
 * Executes a command, and adds the `fence` of the options to it. Rejects with `StaleTermError` if that is stale. Terms
 * and revisions are valid only in the cluster that issued them, so a command with either is never sent to another one.
 */
export async function executeFenced(
  ports: WritePorts,
  given: Command,
  options: BoundOptions & FencedOptions,
  hasRevision: boolean = false,
): Promise<Executed> {
  const { fence, clusterId = fence?.clusterId ?? ports.retrier.clusterId } = options;
  const bound = fence !== undefined || hasRevision ? { ...options, clusterId } : options;
  const command = fence === undefined ? given : { ...given, fence: leaseRefOf(fence) };
  const leases = ports.fenced.leasesOf(command);
  const executed = await runFenced(ports, leases, bound, (call) =>
    ports.writer.execute(command, call, leases[0]?.params.session.id),
  );
  if (fence === undefined || executed.result.kind !== "staleFence") return executed;
  const { term } = executed.result;
  const why = term === 0 ? "the lease is not held" : `the lease is held in term ${term}`;
  throw new StaleTermError(fence.name, fence.term, term, why);
}

export function leaseRefOf({ name, term }: Fence): LeaseRef {
  if (Number.isSafeInteger(term) && term >= 1) return { name: leaseName(name), term };
  throw invalidArgument(
    `Invalid fence term ${showValue(term)}. Pass a lease that you have awaited, or its name and term.`,
  );
}
