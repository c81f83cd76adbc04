/**
 * Locks, read-write locks and semaphores. Each is one lease, which is either exclusive or shared by a limited number of
 * holders.
 */

import { QuorateError, requireFunction } from "@quorate/base";
import { parseValue, text } from "@quorate/base/options";
import type { AcquireOptions, Lease } from "@quorate/client-base";
import { maxLeaseCapacity } from "@quorate/protocol";
import type { Lock, ReadWriteLock, Semaphore, SemaphoreOptions, Work, WorkOptions } from "./api/recipes.ts";
import type { LeasedWork } from "./host.ts";
import { checkOptions } from "./options.ts";
import type { RecipePorts } from "./recipe.ts";
import { runWithLease } from "./runWithLease.ts";
import type { RecipeMeter } from "./supervision/meters.ts";

interface Target {
  readonly kind: "lock" | "semaphore";
  readonly name: string;
  readonly sharing?: { readonly capacity: number };
  /** Plain locks have no metrics, because an application may use very many lock names, such as one per record. */
  readonly meter?: RecipeMeter;
}

export function createLock(ports: RecipePorts, name: string, options: unknown): Lock {
  checkOptions("cluster.lock", options);
  parseValue(text, name, "The name");
  return lockOf(ports, { kind: "lock", name });
}

export function createReadWriteLock(ports: RecipePorts, name: string, options: unknown): ReadWriteLock {
  checkOptions("cluster.readWriteLock", options);
  parseValue(text, name, "The name");
  const sharing = { capacity: maxLeaseCapacity };
  return {
    name,
    read: lockOf(ports, { kind: "lock", name, sharing, meter: ports.meters.of("read_lock", name) }),
    write: lockOf(ports, { kind: "lock", name, meter: ports.meters.of("write_lock", name) }),
  };
}

export function createSemaphore(ports: RecipePorts, name: string, options: SemaphoreOptions): Semaphore {
  parseValue(text, name, "The name");
  const { capacity } = checkOptions("cluster.semaphore", options);
  const meter = ports.meters.of("semaphore", name);
  return { ...lockOf(ports, { kind: "semaphore", name, sharing: { capacity }, meter }), capacity };
}

function lockOf(ports: RecipePorts, target: Target): Lock {
  const { kind, name, sharing, meter } = target;
  return {
    name,
    async acquire(options) {
      if (kind === "lock") rejectNested(ports, target);
      const request = { ...checkOptions(`${kind}.acquire`, options), ...sharing };
      return ports.lease.forApplication(await metered(meter, ports.lease.acquire(name, request)));
    },
    async tryAcquire(options) {
      const request = { ...checkOptions(`${kind}.tryAcquire`, options), ...sharing };
      const lease = await metered(meter, ports.lease.tryAcquire(name, request));
      return lease && ports.lease.forApplication(lease);
    },
    run: async (work, options = {}) => runLocked(ports, target, work, checkOptions(`${kind}.run`, options)),
  };
}

async function metered<Result extends Lease | undefined>(
  meter: RecipeMeter | undefined,
  acquiring: Promise<Result>,
): Promise<Result> {
  if (meter === undefined) return acquiring;
  const lease = await acquiring.finally(meter.track("waiting"));
  meter.count(lease === undefined ? "unavailable" : "acquired");
  if (lease === undefined) return lease;
  const untrack = meter.track("held");
  const onEnd = (): void => {
    untrack();
    meter.count(lease.status);
  };
  if (lease.signal.aborted) onEnd();
  else lease.signal.addEventListener("abort", onEnd, { once: true });
  return lease;
}

/**
 * Throws if an enclosing `run` call holds the lease. This also applies to shared leases, because the nested
 * request could queue behind a client that is waiting for the outer lease to be released.
 */
function rejectNested(ports: RecipePorts, { kind, name }: Target): void {
  if (isHeldByEnclosingRun(ports, name)) {
    throw new QuorateError(
      "INVALID_STATE",
      `The caller already holds ${kind} ${JSON.stringify(name)} in an enclosing run(), so waiting for it could deadlock. ` +
        `A ${kind} is not reentrant. Pass the lease to the inner code instead.`,
    );
  }
}

/** Returns the leases that the enclosing calls of `run` and `once` still hold. */
function enclosingLeases(ports: RecipePorts): LeasedWork["lease"][] {
  return ports.lease
    .enclosing()
    .flatMap(({ isCall, isRunning, lease }) => (isCall && isRunning && lease.remainingMs() > 0 ? lease : []));
}

export function isHeldByEnclosingRun(ports: RecipePorts, name: string): boolean {
  return enclosingLeases(ports).some((lease) => lease.name === name);
}

async function runLocked<Result>(
  ports: RecipePorts,
  target: Target,
  work: Work<Result>,
  { exitOnLossMs, ...options }: AcquireOptions & WorkOptions,
): Promise<Result> {
  requireFunction(work, "The work");
  rejectNested(ports, target);
  const acquire = () =>
    metered(target.meter, ports.lease.acquire(target.name, { ...options, ...target.sharing }));
  return runDrained(ports, acquire, (lease) => runEnclosed(ports, lease, work), { exitOnLossMs });
}

/** Acquires a lease, and runs `work` under it. A closing client waits for the work, and does not start new work. */
export async function runDrained<Result>(
  ports: RecipePorts,
  acquire: () => Promise<Lease>,
  work: Work<Result>,
  options: WorkOptions,
): Promise<Result> {
  const { supervisor } = ports;
  const isNested = enclosingLeases(ports).length > 0;
  supervisor.admitCall(isNested);
  const lease = await acquire();
  let call: Disposable;
  try {
    call = supervisor.trackCall(isNested);
  } catch (error) {
    await lease[Symbol.asyncDispose]();
    throw error;
  }
  using _call = call;
  const outcome = await runWithLease(ports, lease, work, options);
  if (outcome.kind === "done") return outcome.result;
  throw outcome.error;
}

/** Runs the work of a call, whose writes `lease` fences. */
export function runEnclosed<Result>(ports: RecipePorts, lease: Lease, work: Work<Result>): Promise<Result> {
  return ports.lease.enclose(lease, true).run(() => work(lease));
}
