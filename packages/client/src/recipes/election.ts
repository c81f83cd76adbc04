/** Leader election on top of the public lease API. The holder of the lease is the leader. */

import {
  AbortScope,
  afterEffect,
  type Backoff,
  backoffMs,
  invalidOptions,
  QuorateError,
  sleep,
  unreachable,
} from "@quorate/base";
import type { Lease, LeaseInfo, LeaseOptions } from "../api/lease.ts";
import type { Election, ElectionOptions, Leader, LeadOptions, Work } from "../api/recipes.ts";
import type { RequestOptions } from "../api/types.ts";
import { abortOnReturn } from "../iterators.ts";
import { checkOptions } from "../options.ts";
import { type RecipePorts, retrying } from "./recipe.ts";
import { requireWork, runWithLease, type WorkPorts } from "./runWithLease.ts";

export type ElectionCluster = Pick<RecipePorts, "lease" | "hold" | "random"> & WorkPorts;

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
    watch: (watchOptions) =>
      abortOnReturn([checkOptions("election.watch", watchOptions)?.signal], (signal) =>
        watchLeader(cluster, name, signal),
      ),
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
  requireWork(work);
  const newLeaders = watchNewLeaders(cluster, election, options.onNewLeader);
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
  using stop = new AbortScope(signal, failed);
  for (let hasLed = false; ; hasLed = true) {
    // If a campaign fails with a retryable error, such as an outage or an expired session, try again without a time
    // limit.
    const campaign = () => election.campaign({ signal: stop.signal });
    const lease = await retrying(cluster, stop.signal, campaign).catch((error: unknown) => {
      if (failed.aborted) throw failed.reason;
      throw hasLed ? afterEffect(error, "The work ran in an earlier term.") : error;
    });
    const outcome = await runWithLease(cluster, lease, work, options);
    if (outcome.kind === "done") return outcome.result;
    if (outcome.kind === "lost") await options.onLost?.(outcome.error);
    if (outcome.kind === "failed" || !rejoin) throw outcome.error;
  }
}

async function* watchLeader(
  cluster: ElectionCluster,
  name: string,
  signal: AbortSignal,
): AsyncGenerator<Leader | undefined> {
  let last: string | undefined;
  for await (const info of cluster.lease.watch(name, { signal })) {
    const leader = leaderIn(info);
    const shown = JSON.stringify([leader?.term, leader?.holder, leader?.data]);
    if (shown === last) continue;
    last = shown;
    yield leader;
  }
}

/** An unclaimed grant does not count as leadership. */
function leaderIn({ state, term, holder, data }: LeaseInfo): Leader | undefined {
  if (term === null || (state !== "held" && state !== "ending")) return undefined;
  return { term, holder: holder ?? "", data };
}

function notLeading(name: string): QuorateError {
  return new QuorateError("NOT_ELECTED", `This candidate is not the leader of ${JSON.stringify(name)}.`);
}

function aggregateMessage(name: string, errors: readonly unknown[]): string {
  return `Multiple errors occurred in election ${JSON.stringify(name)}: ${errors.map(String).join("; ")}`;
}

const maxZones = 1_000;
/** The `JitterFactor` of client-go. */
const jitterFactor = 1.2;

/** Validates election options by client-go's rules and converts them to lease options. Throws `INVALID_OPTIONS`. */
function electionLease(given: ElectionOptions): LeaseOptions {
  const options = checkOptions("cluster.election", given);
  const { ttlMs = 15_000, renewDeadlineMs = 10_000, renewIntervalMs = 2_000 } = options;
  if (ttlMs <= renewDeadlineMs)
    throw invalidOptions(`ttlMs (${ttlMs}) must be greater than renewDeadlineMs (${renewDeadlineMs})`);
  if (renewDeadlineMs <= jitterFactor * renewIntervalMs) {
    throw invalidOptions(
      `renewDeadlineMs (${renewDeadlineMs}) must be greater than ${jitterFactor} × renewIntervalMs (${renewIntervalMs})`,
    );
  }
  const { holder, data, zone, healthCheck, preempt = false } = options;
  const rank = { ...rankOf(options), ...zoneRankOf(options) };
  if (preempt && rank.requestHandover !== true)
    throw invalidOptions('preempt requires preferredZones or a strategy other than "fifo"');
  return {
    ttlMs,
    renewDeadlineMs,
    renewIntervalMs,
    ...rank,
    ...(preempt ? { preempt: true } : {}),
    zone,
    holder,
    healthCheck,
    data,
  };
}

type Rank = Pick<LeaseOptions, "preference" | "priority" | "requestHandover" | "version">;

function zoneRankOf({ zone, preferredZones }: ElectionOptions): Rank {
  if (preferredZones === undefined) return {};
  if (zone === undefined) throw invalidOptions("preferredZones requires the zone option");
  if (new Set(preferredZones).size < preferredZones.length || preferredZones.length > maxZones)
    throw invalidOptions(`preferredZones must list at most ${maxZones} zones, without duplicates`);
  const at = preferredZones.indexOf(zone);
  return { preference: at < 0 ? 0 : preferredZones.length - at, requestHandover: true };
}

function rankOf(options: ElectionOptions): Rank {
  const { strategy = "fifo", priority, version } = options;
  switch (strategy) {
    case "fifo":
      if (priority === undefined && version === undefined) return {};
      throw invalidOptions('priority and version require the strategy "priority" or "oldest-version"');
    case "priority":
      return { priority: priority ?? 0, requestHandover: true };
    case "oldest-version":
      return {
        priority: -versionNumber(version),
        requestHandover: true,
        ...(version === undefined ? {} : { version }),
      };
    default:
      return unreachable(strategy);
  }
}

/** Maps a version to an integer, so that a newer version has a larger integer. */
function versionNumber(version: string | undefined): number {
  const parts =
    /^(\d+)\.(\d+)\.(\d+)$/
      .exec(version ?? "")
      ?.slice(1)
      .map(Number) ?? [];
  const [major = -1, minor = -1, patch = -1] = parts;
  if (major < 0 || major > 1_023 || minor > 1_023 || patch > 2_047) {
    throw invalidOptions(
      `The version is ${String(version)}; it must be major.minor.patch, at most 1023.1023.2047`,
    );
  }
  return (major * 1_024 + minor) * 2_048 + patch;
}

const watchBackoff: Backoff = { firstMs: 1_000, capMs: 1_000 };

interface NewLeaders {
  /** Aborts as soon as the listener fails or `watchWithRetry` rejects. The abort reason is the error. */
  readonly failed: AbortSignal;
  /** Stops notifications, waits for running callbacks, and returns their errors. Never rejects. */
  end(): Promise<readonly unknown[]>;
}

/**
 * Calls `listener` once for each new leader, in order of lease term, and keeps retrying during outages. Notifications
 * stop when the listener fails. Without a listener, no requests are sent.
 */
function watchNewLeaders(
  cluster: ElectionCluster,
  election: Pick<Election, "watch">,
  listener: ((leader: Leader) => unknown) | undefined,
): NewLeaders {
  const stopped = new AbortController();
  const failed = new AbortController();
  const failures: unknown[] = [];
  let allSettled: Promise<unknown> = Promise.resolve();
  const follow = (promise: Promise<unknown>): void => {
    const settled = promise.catch((error: unknown) => {
      failures.push(error);
      stopped.abort();
      failed.abort(error);
    });
    allSettled = Promise.all([allSettled, settled]);
  };
  if (listener !== undefined) {
    const onLeader = onlyNew((leader) => {
      if (!stopped.signal.aborted) follow(Promise.resolve(leader).then(listener));
    });
    follow(watchWithRetry(cluster, election, stopped.signal, onLeader));
  }
  return {
    failed: failed.signal,
    end: async () => {
      stopped.abort();
      await allSettled;
      return failures;
    },
  };
}

function onlyNew(listener: (leader: Leader) => void): (leader: Leader | undefined) => void {
  let last: Leader | undefined;
  return (leader) => {
    // A lower lease term also means a new leader, because terms restart if the cluster is bootstrapped again.
    if (leader === undefined || (leader.term === last?.term && leader.holder === last.holder)) return;
    last = leader;
    listener(leader);
  };
}

async function watchWithRetry(
  cluster: ElectionCluster,
  election: Pick<Election, "watch">,
  signal: AbortSignal,
  onLeader: (leader: Leader | undefined) => void,
): Promise<void> {
  while (!signal.aborted) {
    try {
      for await (const leader of election.watch({ signal })) onLeader(leader);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      // If the error is permanent, stop without reporting it. The campaign gets the same error and reports it.
      if (!error.retryable) return;
    }
    await sleep(cluster.clock, backoffMs(cluster.random, watchBackoff, 0), signal);
  }
}
