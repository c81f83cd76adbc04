/**
 * `quorate lock` runs a command under a lease, and exits with the command's exit code. The following codes are
 * reserved: 120 (lease not acquired), 121 (lease lost), 125 (quorate failed), and 126 and 127 (as in `env`).
 */
import { AbortScope, errorText, QuorateError } from "@quorate/base";
import type { Cluster, Lease } from "@quorate/client";
import { CommandFailure, exitCodes, quorateError, requireSignals, UsageError } from "../errors.ts";
import { runGuarded } from "../lease/guardedChild.ts";
import { inheritedLeases, passOn } from "../lease/inherited.ts";
import { Interruption } from "../lease/interruption.ts";
import type { CommandResult, GuardedCommand } from "../lease/watchdogProtocol.ts";
import type { ParsedOptions } from "../optionTable.ts";
import { durationOption } from "../optionValues.ts";
import { connectionOptions, withCluster } from "./connection.ts";

const defaultTtlMs = 15_000;

/**
 * The command receives SIGTERM shortly before the lease's deadline. The margin is this fraction of the TTL, but at most
 * `maxGraceMs`. By the time of the signal, at least two renewals have failed.
 */
const graceOfTtl = 0.25;
const maxGraceMs = 5_000;

/**
 * After an unsuccessful wait for a lease, the CLI sends a read request with this timeout to check that the cluster is
 * reachable.
 */
const probeTimeoutMs = 1_000;

export interface WaitOptions {
  readonly ttlMs: number;
  /** How long to wait for the lease. 0 means no waiting, and undefined means no time limit. */
  readonly waitMs: number | undefined;
}

export async function runLock(positionals: readonly string[], options: ParsedOptions): Promise<number> {
  const waiting = waitingOptions(options);
  if (options.reacquire && waiting.waitMs !== undefined) {
    throw new UsageError("--reacquire cannot be used with --try or --wait.");
  }
  return withLeases(waiting.ttlMs, options, async (cluster, interruption) => {
    const [name = "", ...argv] = positionals;
    const commandUnder = guardedCommand(argv, waiting.ttlMs, options);
    if (waiting.waitMs !== 0) await rejectNested(cluster, name);
    const acquire = (): Promise<Lease> => acquireLease(cluster, name, waiting, interruption);
    for (let lease = await acquire(); ; lease = await acquire().catch(rejectAfterRun)) {
      const result = await runUnder(lease, commandUnder(lease), interruption);
      // Do not wait again after a termination signal, even if the lease was also lost.
      if (!options.reacquire || result.kind !== "lost" || interruption.signal.aborted) {
        return exitCodeOfResult(result);
      }
      process.stderr.write(
        `quorate: Released or lost lease ${JSON.stringify(name)} (term ${lease.term}); waiting for it again.\n`,
      );
    }
  });
}

/** The variable can outlast its lease, as in a daemon, so the cluster decides whether that is still held. */
async function rejectNested(cluster: Cluster, name: string): Promise<void> {
  const terms = inheritedLeases().flatMap((lease) => (lease.name === name ? lease.term : []));
  if (terms.length === 0 || !terms.includes((await cluster.lease.get(name))?.term ?? 0)) return;
  throw new QuorateError(
    "INVALID_STATE",
    `An enclosing quorate lock already holds ${JSON.stringify(name)}, so this one would wait for ever. ` +
      "A lock is not reentrant. Run the inner command directly.",
  );
}

/** Reports a failure to reacquire as a lost lease, because any other error would suggest that the command never ran. */
function rejectAfterRun(error: unknown): never {
  const message = `The lease was lost, and was not acquired again. ${errorText(error)}`;
  throw new CommandFailure(exitCodes.leaseLost, message, quorateError(error));
}

export function waitingOptions(options: ParsedOptions): WaitOptions {
  const waitMs = durationOption(options, "wait");
  if (options.try && waitMs !== undefined) {
    throw new UsageError("--try cannot be used with --wait.");
  }
  return { ttlMs: durationOption(options, "ttl") ?? defaultTtlMs, waitMs: options.try ? 0 : waitMs };
}

export async function withLeases(
  ttlMs: number,
  options: ParsedOptions,
  use: (cluster: Cluster, interruption: Interruption) => Promise<number>,
): Promise<number> {
  requireSignals();
  // Handle signals until the session is closed. Otherwise, a signal could kill the process, and the lease would stay
  // held until it expired.
  using interruption = new Interruption();
  return await withCluster(connectionOptions(options), (cluster) => use(cluster, interruption), {
    session: true,
    sessionTtlMs: ttlMs,
  });
}

/** Acquires the lease. If another client holds the lease for the whole wait, rejects with exit code 120. */
async function acquireLease(
  cluster: Cluster,
  name: string,
  { waitMs }: WaitOptions,
  { signal: interrupted }: Interruption,
): Promise<Lease> {
  using stop = new AbortScope(interrupted);
  const timer = waitMs ? setTimeout(() => stop.abort(), waitMs) : undefined;
  const { signal } = stop;
  try {
    if (waitMs === 0) {
      const lease = await tryAcquire(cluster, name, { signal });
      if (lease !== undefined) return lease;
      throw notAcquired(`Lease ${JSON.stringify(name)} is held by another client.`);
    }
    using _notice = new UnreachableWarning(cluster, name);
    return await cluster.lease.acquire(name, { signal });
  } catch (error) {
    if (quorateError(error)?.code !== "ABORTED") throw error;
    // This read rejects if the cluster is unreachable. An outage is then reported as a failure, and is not mistaken for
    // a lease that another client holds.
    await cluster.lease.get(name, { timeoutMs: probeTimeoutMs });
    const why = interrupted.aborted
      ? `Interrupted by ${interrupted.reason} while`
      : `Timed out after ${waitMs} ms`;
    throw notAcquired(`${why} waiting for lease ${JSON.stringify(name)}.`);
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Tries to acquire the lease. A restored cluster grants no leases during its grace period. This function reports that
 * case as "not acquired" rather than as a failure.
 */
async function tryAcquire(
  cluster: Cluster,
  name: string,
  options: { readonly signal: AbortSignal },
): Promise<Lease | undefined> {
  try {
    return await cluster.lease.tryAcquire(name, options);
  } catch (error) {
    const fields = quorateError(error);
    throw fields?.code === "GRACE_PERIOD"
      ? new CommandFailure(exitCodes.notAcquired, fields.message, fields)
      : error;
  }
}

async function runUnder(
  lease: Lease,
  command: GuardedCommand,
  interruption: Interruption,
): Promise<CommandResult> {
  interruption.isCommandRunning = true;
  try {
    return await runGuarded(lease, command);
  } finally {
    interruption.isCommandRunning = false;
    await releaseLease(lease);
  }
}

/** Returns the function that describes the command for each lease under which it runs. */
export function guardedCommand(
  argv: readonly string[],
  ttlMs: number,
  options: ParsedOptions,
): (lease: Lease, variables?: Readonly<Record<string, string>>) => GuardedCommand {
  const { endpoints } = connectionOptions(options);
  return (lease, variables) => ({
    argv: argv as [string, ...string[]],
    environment: {
      ...process.env,
      ...variables,
      ...passOn(lease, endpoints),
      QUORATE_TERM: String(lease.term),
      // This is a lower bound, because renewals extend the deadline.
      QUORATE_DEADLINE: String(Math.floor(wallNowMs() + lease.remainingMs())),
    },
    graceMs: Math.min(maxGraceMs, ttlMs * graceOfTtl),
  });
}

/** Releases the lease. If that fails, the exit code does not change, because the lease expires anyway. */
async function releaseLease(lease: Lease): Promise<void> {
  try {
    await lease.release();
  } catch (error) {
    process.stderr.write(`quorate: ${errorText(error)} The lease will expire after its TTL.\n`);
  }
}

function exitCodeOfResult(result: CommandResult): number {
  switch (result.kind) {
    case "exited":
      return result.code;
    case "lost":
      process.stderr.write(
        "quorate: The command was stopped because the lease was lost, was about to expire, " +
          "or was requested by another client.\n",
      );
      return exitCodes.leaseLost;
    case "notStarted":
      throw new CommandFailure(result.code, `Cannot run the command: ${result.message}.`);
    default:
      return unknownResult(result);
  }
}

function unknownResult(result: never): never {
  throw new Error(`unreachable: ${JSON.stringify(result)}`);
}

function notAcquired(message: string): CommandFailure {
  return new CommandFailure(exitCodes.notAcquired, message);
}

/** Returns the time in milliseconds since the Unix epoch, so that the value also has a meaning in another process. */
function wallNowMs(): number {
  return performance.timeOrigin + performance.now();
}

/** How long an acquire may wait before `UnreachableWarning` checks the cluster. */
const warnAfterMs = 1_000;

/** Warns once if the cluster is unreachable during an acquire. An outage would otherwise look like a normal wait. */
export class UnreachableWarning implements Disposable {
  readonly #cluster: Cluster;
  readonly #name: string;
  readonly #over = new AbortController();
  readonly #timer: NodeJS.Timeout;

  constructor(cluster: Cluster, name: string) {
    this.#cluster = cluster;
    this.#name = name;
    this.#timer = setTimeout(() => void this.#probe(), warnAfterMs);
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer);
    this.#over.abort();
  }

  async #probe(): Promise<void> {
    try {
      await this.#cluster.lease.get(this.#name, { signal: this.#over.signal });
    } catch (error) {
      if (this.#over.signal.aborted) return;
      const why = quorateError(error)?.message ?? String(error);
      process.stderr.write(
        `quorate: Still waiting for ${JSON.stringify(this.#name)}. The cluster is not responding: ${why}\n`,
      );
    }
  }
}
