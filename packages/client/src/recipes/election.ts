/** Leader election on top of the public lease API. The holder of the lease is the leader. */
import { afterEffect, QuorateError } from "@quorate/raft";
import type { Cluster, RequestOptions, Value } from "../cluster.ts";
import type { Lease, LeaseCandidate, LeaseInfo } from "../leaseApi.ts";
import type { LeaseLostError } from "../leaseLostError.ts";
import { checkOptions } from "../optionNames.ts";
import { type ElectionOptions, electionLease } from "./electionOptions.ts";
import { watchNewLeaders } from "./newLeaders.ts";
import { pauseFor } from "./pause.ts";
import {
  requireWorkOptions,
  runWithLease,
  type Work,
  type WorkOptions,
  type WorkPorts,
} from "./workUnderLease.ts";

export interface Leader {
  readonly term: number;
  readonly candidate: string;
  readonly data: unknown;
}

export interface LeadOptions extends WorkOptions {
  /**
   * Stops campaigning. A waiting candidate rejects with `ABORTED`. If the work is running, `lead` waits for
   * it and returns its result, so pass the same signal to the work.
   */
  readonly signal?: AbortSignal;
  /** Campaigns again after losing the lease. If false, `lead` rejects with `LeaseLostError`. Default: true. */
  readonly rejoin?: boolean;
  /**
   * Like `OnStoppedLeading` in client-go. Called after each loss once the work has settled, and awaited
   * before the next campaign. If the work threw another error, that is the `cause`. If the callback fails,
   * `lead` rejects with its error.
   */
  readonly onLost?: (error: LeaseLostError) => unknown;
  /**
   * Like `OnNewLeader` in client-go. Called once for each leader that this process observes, in term order,
   * including the initial leader and this candidate. It is not called while the process is disconnected or
   * when a leader steps down. Use `observe()`, `leader()` or `lease.signal` to detect a step-down.
   *
   * Async calls may overlap, and `lead` waits for all of them before it settles. If a call fails, `lead`
   * rejects with its error after any running work has settled.
   */
  readonly onNewLeader?: (leader: Leader) => unknown;
}

export interface Election {
  readonly name: string;
  /** True if this candidate is the leader, according to the same local deadline as `lease.check()`. */
  readonly isLeading: boolean;
  /**
   * Campaigns, runs `work` as the leader, resigns, and returns the result. If the lease is lost, waits for
   * the work to settle, calls `onLost`, and campaigns again. The work should call `lease.check()` before each
   * side effect.
   *
   * Stops campaigning and rejects with:
   * - the error from a callback, or from `work` while the lease is held
   * - `ABORTED` if the signal aborts while the candidate is waiting
   * - `CLOSED` if the client is closed, after the work has settled
   * - an `AggregateError` if several of these occur
   */
  lead<Result>(work: Work<Result>, options?: LeadOptions): Promise<Result>;
  /** Waits until this candidate is the leader. To resign, release the lease or use `await using`. */
  campaign(options?: RequestOptions): Promise<Lease>;
  /** Returns the leader, followed by the other candidates in order of succession. */
  candidates(options?: RequestOptions): Promise<readonly LeaseCandidate[]>;
  /**
   * Returns the current leader, or undefined if there is none. Rejects with `TIMED_OUT` if the cluster has no
   * quorum.
   */
  leader(options?: RequestOptions): Promise<Leader | undefined>;
  /** Yields the current leader, then each observed change until `signal` aborts. */
  observe(options?: { readonly signal?: AbortSignal }): AsyncIterable<Leader | undefined>;
  /** Replaces the leader's `data`. Rejects with `REFUSED` if this candidate is not the leader. */
  proclaim(data: Value, options?: RequestOptions): Promise<void>;
  /** Gives up leadership. Does nothing if this candidate is not the leader. */
  resign(options?: RequestOptions): Promise<void>;
}

/** Backoff between failed campaigns. */
const firstPauseMs = 50;
const longestPauseMs = 1_000;

export type ElectionCluster = Pick<Cluster, "lease"> & WorkPorts;

export function createElection(cluster: ElectionCluster, name: string, options: ElectionOptions): Election {
  const leaseOptions = electionLease(options);
  let current: Lease | undefined;

  async function campaign(request: RequestOptions = {}): Promise<Lease> {
    const lease = await cluster.lease.acquire(name, { ...leaseOptions, ...request });
    current = lease;
    return lease;
  }

  const election: Election = {
    name,
    get isLeading() {
      return current !== undefined && current.remainingMs() > 0;
    },
    campaign: async (request) => campaign(checkOptions("election.campaign", request)),
    lead: async (work, leadOptions = {}) =>
      lead(cluster, election, work, checkOptions("election.lead", leadOptions)),
    candidates: async (request) =>
      cluster.lease.candidates(name, checkOptions("election.candidates", request)),
    leader: async (request) =>
      leaderIn(await cluster.lease.get(name, checkOptions("election.leader", request))),
    observe: (observeOptions) =>
      observe(cluster, name, checkOptions("election.observe", observeOptions)?.signal),
    async proclaim(data, request) {
      checkOptions("election.proclaim", request);
      if (current === undefined || !election.isLeading) throw notLeading(name);
      await current.proclaim(data, request);
    },
    async resign(request) {
      checkOptions("election.resign", request);
      await current?.release(request);
    },
  };
  return election;
}

async function lead<Result>(
  cluster: ElectionCluster,
  election: Election,
  work: Work<Result>,
  options: LeadOptions,
): Promise<Result> {
  requireWorkOptions(options);
  const newLeaders = watchNewLeaders(cluster.clock, election, options.onNewLeader);
  const leading = campaignLoop(cluster, election, work, options, newLeaders.failed);
  const [led] = await Promise.allSettled([leading]);
  const failures = await newLeaders.end();
  const errors = [...new Set([...(led.status === "rejected" ? [led.reason] : []), ...failures])];
  if (errors.length > 1) throw new AggregateError(errors, aggregateMessage(election.name, errors));
  if (failures.length > 0) throw failures[0];
  return leading;
}

async function campaignLoop<Result>(
  cluster: ElectionCluster,
  election: Election,
  work: Work<Result>,
  options: LeadOptions,
  failed: AbortSignal,
): Promise<Result> {
  const { signal, rejoin = true } = options;
  const stop = signal === undefined ? failed : AbortSignal.any([signal, failed]);
  for (let hasLed = false; ; hasLed = true) {
    const lease = await campaignWithRetry(cluster, election, stop, failed).catch((error: unknown) => {
      throw hasLed && !failed.aborted ? afterEffect(error, "The work ran in an earlier term.") : error;
    });
    const outcome = await runWithLease(cluster, lease, work, options);
    if (outcome.kind === "done") return outcome.result;
    if (outcome.kind === "lost") await options.onLost?.(outcome.error);
    if (outcome.kind === "failed" || !rejoin) throw outcome.error;
  }
}

/** Retries with no time limit after retryable errors, such as an outage or an expired session. */
async function campaignWithRetry(
  { clock }: ElectionCluster,
  election: Election,
  signal: AbortSignal,
  failed: AbortSignal,
): Promise<Lease> {
  for (let delayMs = firstPauseMs; ; delayMs = Math.min(2 * delayMs, longestPauseMs)) {
    try {
      return await election.campaign({ signal });
    } catch (error) {
      if (failed.aborted) throw failed.reason;
      if (signal.aborted || !(error instanceof QuorateError) || !error.retryable) throw error;
    }
    // A local error can occur without any I/O, so retrying without a delay would starve the event loop.
    await pauseFor(clock, delayMs, signal);
  }
}

async function* observe(
  cluster: ElectionCluster,
  name: string,
  signal: AbortSignal | undefined,
): AsyncGenerator<Leader | undefined> {
  let last: string | undefined;
  for await (const info of cluster.lease.watch(name, signal === undefined ? {} : { signal })) {
    const leader = leaderIn(info);
    const shown = JSON.stringify([leader?.term, leader?.candidate, leader?.data]);
    if (shown === last) continue;
    last = shown;
    yield leader;
  }
}

/** An unclaimed grant does not count as leadership. */
function leaderIn({ state, term, holder, data }: LeaseInfo): Leader | undefined {
  if (term === null || (state !== "held" && state !== "ending")) return undefined;
  return { term, candidate: holder ?? "", data };
}

function notLeading(name: string): QuorateError {
  return new QuorateError("REFUSED", `This candidate is not the leader of ${JSON.stringify(name)}.`);
}

function aggregateMessage(name: string, errors: readonly unknown[]): string {
  return `Multiple errors occurred in election ${JSON.stringify(name)}: ${errors.map(String).join("; ")}`;
}
