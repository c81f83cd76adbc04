/** Leader election on top of the public lease API. The holder of the lease is the leader. */

import { AbortScope, afterEffect, invalidArgument, QuorateError, requireFunction } from "@quorate/base";
import type { Lease, LeaseInfo, LeaseOptions } from "@quorate/client-base";
import { abortOnReturn, HealthMonitor } from "@quorate/client-base/internal";
import type { Election, ElectionOptions, Leader, LeadOptions, Work } from "./api/recipes.ts";
import { type LeasedEnd, runLeasedAttempt } from "./leasedAttempt.ts";
import { checkOptions } from "./options.ts";
import type { RecipePorts } from "./recipe.ts";
import { AttemptLog } from "./supervision/attemptLog.ts";
import type { SupervisedTask, TaskOptions } from "./supervision/task.ts";

/** One call of `lead`. */
interface Candidate<Result> {
  readonly ports: RecipePorts;
  readonly task: SupervisedTask<string>;
  readonly health: HealthMonitor | undefined;
  readonly campaign: (signal: AbortSignal) => Promise<Lease>;
  readonly work: Work<Result>;
  readonly options: LeadOptions;
}

export function createElection(cluster: RecipePorts, name: string, options: ElectionOptions): Election {
  const leaseOptions = electionLease(options, cluster.lease.defaults.ttlMs);
  let current: Lease | undefined;

  async function campaign(request: LeaseOptions = {}): Promise<Lease> {
    const lease = await cluster.lease.acquire(name, { ...leaseOptions, ...request }, { isElection: true });
    current = lease;
    return lease;
  }

  const election: Election = {
    name,
    get isLeading() {
      return current !== undefined && current.remainingMs() > 0;
    },
    async campaign(request) {
      // The election keeps the handle, because an application that has the election can still resign.
      current = cluster.lease.forApplication(await campaign(checkOptions("election.campaign", request)));
      return current;
    },
    async lead(work, given = {}) {
      const leadOptions = checkOptions("election.lead", given);
      const { onError, signal: stopSignal, healthCheck = leaseOptions.healthCheck } = leadOptions;
      requireFunction(work, "The work");
      if (
        leadOptions.rejoin === false &&
        (leadOptions.maxAttempts ?? leadOptions.retryDelayMs) !== undefined
      ) {
        throw invalidArgument(
          "With rejoin: false, there is no retry, so remove maxAttempts and retryDelayMs",
        );
      }
      const subject = `election ${JSON.stringify(name)}`;
      const candidate = {
        ports: cluster,
        health: healthCheck && new HealthMonitor(cluster, subject, healthCheck),
        campaign: (signal: AbortSignal) => campaign({ signal, healthCheck }),
        work,
        options: leadOptions,
      };
      const supervision: TaskOptions<string> = { recipe: "election", name, stopSignal, onError };
      return cluster.supervisor.run(supervision, (task) => campaignLoop({ ...candidate, task }));
    },
    candidates: async (request) =>
      cluster.lease.candidates(name, checkOptions("election.candidates", request)),
    leader: async (request) =>
      leaderIn(await cluster.lease.get(name, checkOptions("election.leader", request))),
    watch: (watchOptions) =>
      abortOnReturn(cluster.shutdown, checkOptions("election.watch", watchOptions)?.signal, (signal) =>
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

async function campaignLoop<Result>(candidate: Candidate<Result>): Promise<Result> {
  const { ports, task, health, work, options } = candidate;
  const { signal, rejoin = true } = options;
  const log = new AttemptLog(ports, task, options);
  using scope = new AbortScope(task.stopping);
  const stop = scope.signal;
  let hasLed = false;
  let last: Promise<{ readonly result: Result } | undefined> | undefined;
  const explain = (error: unknown): unknown =>
    hasLed ? afterEffect(error, "The work ran in an earlier term.") : error;
  const term = async (recovered: () => void): Promise<void> => {
    await log.untilDue(stop);
    if (health !== undefined) await task.untilHealthy(health, stop);
    const lease = await candidate.campaign(stop);
    const { handoverSignal } = lease;
    const end = await runLeasedAttempt(ports, lease, { ...options, task, log, stop }, (jobLease) => {
      hasLed = true;
      recovered();
      return work(jobLease);
    });
    last = conclude(candidate, end, handoverSignal.aborted && !stop.aborted, log.isExhausted || stop.aborted);
    if (await last.catch(() => true)) scope.abort();
  };
  const refuse = (error: unknown): void => {
    if (rejoin || stop.aborted || (error instanceof QuorateError && error.retryable)) throw error;
    scope.abort();
    last = Promise.reject(explain(error));
  };
  await task
    .repeat((recovered) => term(recovered).catch(refuse), stop)
    .catch((error: unknown) => {
      throw explain(error);
    });
  const ending = await last;
  if (ending !== undefined) return ending.result;
  if (!signal?.aborted) ports.supervisor.requireOpen(hasLed ? "unknown" : "none");
  throw explain(new QuorateError("ABORTED", "The campaign was aborted.", { cause: signal?.reason }));
}

/** Returns or throws the result of `lead`. Returns undefined if this term does not decide the result. */
async function conclude<Result>(
  { task, options }: Candidate<Result>,
  end: LeasedEnd<Result>,
  isHandover: boolean,
  isLast: boolean,
): Promise<{ readonly result: Result } | undefined> {
  const { rejoin = true, signal } = options;
  if (end.kind === "failed" && end.hasReturnedEarly) throw end.error;
  if (isHandover && !rejoin && (end.kind === "done" || end.kind === "stopped")) {
    throw new QuorateError("ABORTED", "The work was asked to hand over.", { outcome: "unknown" });
  }
  const isCutShort = isHandover || (task.stopping.aborted && !signal?.aborted);
  if (end.kind === "done") return isCutShort ? undefined : end;
  if (end.kind === "stopped" && (isCutShort || end.error === undefined)) return undefined;
  if (!rejoin || (isLast && !(end.kind === "lost" && task.stopping.aborted))) throw end.error;
  return undefined;
}

async function* watchLeader(
  cluster: RecipePorts,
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
function leaderIn(info: LeaseInfo | undefined): Leader | undefined {
  const { state, term = null, holder, data } = info ?? {};
  if (term === null || (state !== "held" && state !== "ending")) return undefined;
  return { term, holder: holder ?? "", data };
}

function notLeading(name: string): QuorateError {
  return new QuorateError("INVALID_STATE", `This candidate is not the leader of ${JSON.stringify(name)}.`);
}

/** The `JitterFactor` of client-go. */
const jitterFactor = 1.2;

/** Validates election options by client-go's rules and converts them to lease options. Throws `INVALID_ARGUMENT`. */
function electionLease(given: ElectionOptions, sessionTtlMs: number): LeaseOptions {
  const options = checkOptions("cluster.election", given);
  const { ttlMs = sessionTtlMs, renewDeadlineMs = Math.floor((2 * ttlMs) / 3) } = options;
  const { renewIntervalMs = Math.ceil(renewDeadlineMs / 5) } = options;
  if (ttlMs <= renewDeadlineMs) {
    throw invalidArgument(`ttlMs (${ttlMs}) must be greater than renewDeadlineMs (${renewDeadlineMs})`);
  }
  if (renewDeadlineMs <= jitterFactor * renewIntervalMs) {
    throw invalidArgument(
      `renewDeadlineMs (${renewDeadlineMs}) must be greater than ${jitterFactor} × renewIntervalMs (${renewIntervalMs})`,
    );
  }
  const { holder, data, priority, healthCheck, preempt = false } = options;
  if (preempt && priority === undefined) throw invalidArgument("preempt requires the priority option");
  return {
    ttlMs,
    renewDeadlineMs,
    renewIntervalMs,
    ...(priority === undefined ? {} : { priority, requestHandover: true, preempt }),
    holder,
    healthCheck,
    data,
  };
}
