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
import type { Fence, FencedOptions } from "@quorate/client-base";
import { LeaseLostError, StaleTermError } from "@quorate/client-base/internal";
import { type ByteString, type Command, type LeaseRef, maxRequestTimeoutMs } from "@quorate/protocol";
import { noteRefused } from "../enclosingWork.ts";
import type { BoundOptions, CallContext } from "../rpc/context.ts";
import { type RequestPorts, runCall } from "../rpc/retry.ts";
import type { Executed, Writer } from "../session/writer.ts";
import type { HeldLease } from "./lease.ts";
import { leaseName } from "./options.ts";

interface Tracked {
  readonly lease: HeldLease;
  readonly names: readonly ByteString[];
  /** If each call added its own listener to `lease.signal`, concurrent calls could exceed Node's listener limit. */
  readonly listeners: InFlightMap<number, (loss: LeaseLostError) => void>;
}

export class FencedCalls {
  readonly #clock: Clock;
  readonly #requestTimeoutMs: number;
  /** The leases by term. Grants of different names can share a term. */
  readonly #held: InFlightMap<number, readonly Tracked[]> = new InFlightMap();
  #serial = 0;

  constructor(clock: Clock, requestTimeoutMs: number) {
    this.#clock = clock;
    this.#requestTimeoutMs = requestTimeoutMs;
  }

  /** Tracks a lease until it is lost or released. */
  add(lease: HeldLease): void {
    if (lease.isOver) return;
    const { term } = lease;
    const tracked: Tracked = { lease, names: lease.names.map(leaseName), listeners: new InFlightMap() };
    this.#held.set(term, [...(this.#held.get(term) ?? []), tracked]);
    lease.onEnd(() => {
      const others = this.#held.get(term)?.filter((each) => each !== tracked) ?? [];
      if (others.length === 0) this.#held.delete(term);
      else this.#held.set(term, others);
      for (const listener of tracked.listeners.values()) listener(lease.loss as LeaseLostError);
    });
  }

  /** Returns the leases that this client holds among `fences`, if they are still valid. */
  find(fences: readonly LeaseRef[]): Tracked[] {
    const found: Tracked[] = [];
    for (const { name, term } of fences) {
      const tracked = this.#held.get(term)?.find(({ names }) => names.includes(name));
      if (tracked?.lease.seemsHeld) found.push(tracked);
    }
    return found;
  }

  /**
   * Runs `body`. If one of the leases ends before `body` finishes, cancels the call and rejects with a `LeaseLostError`
   * that has the call's outcome. The cancellation is normally delayed by one request timeout, so that the response can
   * still arrive. If the cluster is unreachable, the call is cancelled immediately.
   */
  whileHeld<T>(
    leases: readonly Tracked[],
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
    const running = body(call);
    const id = this.#serial++;
    for (const { listeners } of leases) listeners.set(id, onLoss);
    const finish = <Result>(result: Result): Result => {
      cancelTimer?.();
      for (const { listeners } of leases) listeners.delete(id);
      return result;
    };
    return running.then(finish, (error: unknown) => {
      finish(undefined);
      if (endedBy === undefined || !(error instanceof QuorateError)) throw error;
      throw new LeaseLostError(endedBy.lease, endedBy.term, endedBy.reason, { outcome: error.outcome });
    });
  }
}

function fencesOf(command: Command): readonly LeaseRef[] {
  if (command.kind === "transaction") {
    return command.compares.flatMap((compare) => (compare.kind === "holds" ? compare.lease : []));
  }
  return "fence" in command && command.fence !== undefined ? [command.fence] : [];
}

type FencedPorts = RequestPorts & { readonly fenced: FencedCalls };

/** Runs a call that depends on `lease`. Without an explicit timeout, the call waits as long as the lease is valid. */
export function runFenced<T>(
  ports: FencedPorts,
  lease: HeldLease,
  options: BoundOptions,
  body: (call: CallContext) => Promise<T>,
): Promise<T> {
  return runWhileHeld(ports, ports.fenced.find([leaseRefOf(lease)]), options, body);
}

function runWhileHeld<T>(
  ports: FencedPorts,
  leases: readonly Tracked[],
  options: BoundOptions,
  body: (call: CallContext) => Promise<T>,
): Promise<T> {
  const { signal, timeoutMs, clusterId } = options;
  if (leases.length === 0 || timeoutMs !== undefined) return runCall(ports, options, body);
  return ports.calls.run({ timeoutMs: maxRequestTimeoutMs, signal, clusterId }, (call) =>
    ports.fenced.whileHeld(leases, call, body),
  );
}

/** Once the default fence has been chosen, `fence: false` is the same as no fence. */
export function fenceOf({ fence }: FencedOptions): Fence | undefined {
  return fence || undefined;
}

export interface WritePorts extends RequestPorts {
  readonly writer: Writer;
  readonly fenced: FencedCalls;
}

/**
 * Executes a command, and adds the `fence` of the options to it in place. Rejects with `StaleTermError` if that is
 * stale. Terms and revisions are valid only in the cluster that issued them, so a command with either is never sent to
 * another one.
 */
export function executeFenced(
  ports: WritePorts,
  given: Command,
  options: BoundOptions & FencedOptions,
  hasRevision: boolean = false,
): Promise<Executed> {
  const fence = fenceOf(options);
  const { signal, timeoutMs, clusterId = fence?.clusterId ?? ports.retrier.clusterId } = options;
  const bound = fence !== undefined || hasRevision ? { signal, timeoutMs, clusterId } : options;
  // V8 gives each object of the form `{ ...given, fence }` its own shape, which slows down all code that reads it.
  const command = fence === undefined ? given : Object.assign(given, { fence: leaseRefOf(fence) });
  const leases = ports.fenced.find(fencesOf(command));
  const executing = runWhileHeld(ports, leases, bound, (call) =>
    ports.writer.execute(command, call, leases[0]?.lease.params.session.id),
  );
  return fence === undefined ? executing : executing.then((executed) => unlessStale(executed, fence));
}

function unlessStale(executed: Executed, fence: Fence): Executed {
  if (executed.result.kind !== "staleFence") return executed;
  const { term } = executed.result;
  const why = term === 0 ? "the lease is not held" : `the lease is held in term ${term}`;
  throw staleFence(fence, term, why);
}

export function staleFence(fence: Fence, highest: number | undefined, why: string): StaleTermError {
  noteRefused(fence);
  return new StaleTermError(fence.name, fence.term, highest, why);
}

export function leaseRefOf({ name, term }: Fence): LeaseRef {
  if (name === undefined && term !== undefined) {
    throw invalidArgument("The fence has no name. Pass a lease, such as run.lease in a scheduled run.");
  }
  if (Number.isSafeInteger(term) && term >= 1) return { name: leaseName(name), term };
  throw invalidArgument(
    `Invalid fence term ${showValue(term)}. Pass a lease that you have awaited, or its name and term.`,
  );
}
