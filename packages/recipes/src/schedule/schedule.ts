/**
 * Implements `cluster.schedule`. All replicas wait for the same lease, and its holder runs every occurrence of the job.
 */
import { AbortScope, deferred, errorCode, onAbort, QuorateError, whenAborted } from "@quorate/base";
import { scheduleKey } from "@quorate/protocol";
import type { StopOptions } from "../api/recipes.ts";
import type {
  Schedule,
  ScheduleControl,
  ScheduleInfo,
  ScheduleJob,
  ScheduleListOptions,
  ScheduleOptions,
  ScheduleRun,
} from "../api/schedule.ts";
import { checkOptions } from "../options.ts";
import { isInsideWork, type RecipePorts, requireRecipeName } from "../recipe.ts";
import { runWithLease } from "../runWithLease.ts";
import { listSchedules, scheduleControl } from "./control.ts";
import { unevenStepIn } from "./cron.ts";
import { planOf, type SchedulePlan } from "./plan.ts";
import { Registration } from "./registration.ts";
import { runSchedule } from "./runner.ts";
import type { Replica } from "./runs.ts";
import { type SchedulePorts, schedulePorts } from "./shared.ts";

interface ScheduleMethods {
  schedule(name: string, cron: string, job: ScheduleJob, options?: ScheduleOptions): Schedule;
  schedule(name: string): ScheduleControl;
  listSchedules(options?: ScheduleListOptions): Promise<readonly ScheduleInfo[]>;
}

export function scheduleMethods(recipePorts: RecipePorts): ScheduleMethods {
  const ports = schedulePorts(recipePorts);
  /** The replicas of this client that have not begun to stop. */
  const replicas = new Map<string, Registration>();
  const schedule = ((name: string, ...rest: [] | [string, ScheduleJob, ScheduleOptions?]) => {
    requireRecipeName("schedule name", name);
    const control = scheduleControl(ports, name, () => replicas.get(name));
    if (rest.length === 0) return control;
    const [cron, job, options = {}] = rest;
    const plan = planOf(ports, name, cron, job, checkOptions("cluster.schedule", options));
    if (replicas.has(name) && !plan.signal?.aborted) {
      throw new QuorateError(
        "IN_USE",
        `This client already has a replica of schedule ${JSON.stringify(name)}. To change the schedule, call ` +
          "close() on that replica first, even if another client has just removed the schedule. " +
          "For another job, use another name.",
      );
    }
    const unevenStep = unevenStepIn(cron);
    if (unevenStep !== undefined) ports.warn("QUORATE_UNEVEN_STEP", unevenStep);
    return { ...control, ...startReplica(ports, plan, replicas) };
  }) as ScheduleMethods["schedule"];
  return {
    schedule,
    async listSchedules(given = {}) {
      const options = checkOptions("cluster.listSchedules", given);
      const { prefix = "", signal, timeoutMs } = options;
      // As for `info()`, the call takes effect after those that have started the replicas of this client.
      for (const [name, replica] of replicas) {
        if (name.startsWith(prefix)) await replica.store({ signal, timeoutMs });
      }
      return listSchedules(ports, options);
    },
  };
}

function startReplica(
  ports: SchedulePorts,
  plan: SchedulePlan,
  replicas: Map<string, Registration>,
): Omit<Schedule, keyof ScheduleControl> {
  const { name, signal, onError } = plan;
  const registration = new Registration(ports, plan);
  const { task, done } = ports.supervisor.start<ScheduleRun>(
    { recipe: "schedule", name, signal, onError },
    (started) =>
      started
        .repeat((recovered) => serve({ ports, plan, task: started, registration }, recovered))
        .catch((error: unknown) => (errorCode(error) === "CLOSED" ? undefined : Promise.reject(error))),
  );
  if (!task.stopping.aborted) replicas.set(name, registration);
  onAbort(task.stopping, () => replicas.delete(name));
  registration.removed.onEnd(() => task.interrupt());
  const closed = Promise.race([done, whenAborted(task.ended)]);
  // The supervisor reports a rejection, so the application need not handle it.
  void Promise.allSettled([closed]);
  const close = async (options: StopOptions = {}): Promise<void> => {
    const stop = checkOptions("schedule.close", options);
    const closing = task.close(stop.timeoutMs, stop.signal);
    if (!isInsideWork(ports, (lease) => lease === scheduleKey(name))) await closing;
  };
  return {
    closed,
    close,
    [Symbol.asyncDispose]() {
      task.warnIfNew();
      return close();
    },
  };
}

/** Waits to become the runner, and runs the schedule until this replica gives up or loses the lease. */
async function serve(replica: Replica, recovered: () => void): Promise<void> {
  const { ports, plan, task, registration } = replica;
  const { name, holder, ttlMs, health } = plan;
  const signal = task.stopping;
  // A write that is sent is not aborted, so that closing the replica does not undo its change.
  if (!registration.isStored) await ports.requests.run(signal, () => registration.store({}));
  if (health !== undefined) await task.untilHealthy(health, signal);
  const options = { holder, signal, ttlMs };
  // A waiting acquire cannot count towards the limit on requests. The first call paces the second one.
  const lease =
    (await ports.requests.run(signal, () => ports.lease.tryAcquire(scheduleKey(name), options))) ??
    (await ports.lease.acquire(scheduleKey(name), options));
  const abandoned: unknown[] = [];
  const gaveUp = deferred<undefined>();
  const work = async (): Promise<void> => {
    // Check the health again, because the wait for the lease may have been long.
    if (health !== undefined && !(await health.passes(signal))) return;
    try {
      await runSchedule({ ...replica, lease, abandoned }, recovered);
    } finally {
      if (abandoned.length > 0) {
        // Ending the lease fences the jobs. They still count as work under the lease, so `exitOnLossMs` applies.
        ports.lease.abandon(lease);
        gaveUp.resolve(undefined);
        await Promise.allSettled(abandoned);
      }
    }
  };
  using serving = new AbortScope();
  serving.onEnd(task.meter.track("runner"));
  // Do not wait for the job, whose fenced writes could bring back what the application has deleted.
  serving.onEnd(registration.removed.onEnd(() => void lease[Symbol.asyncDispose]()));
  const outcome = await Promise.race([runWithLease(ports, lease, work, plan), gaveUp.promise]);
  if (outcome !== undefined && outcome.kind !== "done") throw outcome.error;
}
