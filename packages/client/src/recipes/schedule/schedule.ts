/**
 * Implements `cluster.schedule`. All replicas wait for the same lease, and its holder runs every occurrence of the job.
 */
import { AbortScope } from "@quorate/base";
import type { Cluster } from "../../api/cluster.ts";
import type { Schedule, ScheduleJob, ScheduleOptions } from "../../api/schedule.ts";
import { checkOptions } from "../../options.ts";
import { keepRunning } from "../background.ts";
import { type RecipePorts, requireRecipeName } from "../recipe.ts";
import { runWithLease } from "../runWithLease.ts";
import { planOf, type SchedulePlan } from "./plan.ts";
import { runTerm } from "./runner.ts";
import { scheduleControl, scheduleKey } from "./state.ts";

export function scheduleMethod(ports: RecipePorts): Cluster["schedule"] {
  return ((name: string, ...rest: [] | [string, ScheduleJob, ScheduleOptions?]) => {
    requireRecipeName("schedule name", name);
    if (rest.length === 0) return scheduleControl(ports, name, () => false);
    const [cron, job, options = {}] = rest;
    return startReplica(
      ports,
      planOf(name, cron, job, { holder: ports.holder, ...checkOptions("cluster.schedule", options) }),
    );
  }) as Cluster["schedule"];
}

function startReplica(ports: RecipePorts, plan: SchedulePlan): Schedule {
  const { name, holder, ttlMs } = plan;
  const scope = new AbortScope(plan.signal, ports.closing);
  const { signal } = scope;
  const closed = keepRunning(ports, `Schedule ${JSON.stringify(name)}`, signal, async () => {
    const lease = await ports.lease.acquire(scheduleKey(name), { holder, signal, ttlMs });
    const untrack = ports.meters.of("schedule", name).track("runner");
    const outcome = await runWithLease(ports, lease, () => runTerm(ports, plan, lease, signal), plan);
    untrack();
    if (outcome.kind !== "done") throw outcome.error;
  });
  const stopped = Promise.allSettled([closed]).then(() => scope[Symbol.dispose]());
  const close = (): Promise<void> => {
    scope.abort();
    return stopped;
  };
  return {
    ...scheduleControl(ports, name, () => !signal.aborted),
    closed,
    close,
    [Symbol.asyncDispose]: close,
  };
}
