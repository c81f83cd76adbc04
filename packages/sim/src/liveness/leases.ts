/**
 * L17: in the healthy set, a dead client's lease passes to a waiter within its TTL, and a live client keeps
 * its lease. The check uses three new clients: a live holder, a holder that dies, and a waiter.
 */
import type { FaultyHost } from "../faults/faultyCluster.ts";
import { type FaultySimulation, runFor } from "../simulation.ts";
import type { LeaseCandidate } from "../workload/leaseCandidate.ts";
import type { LeaseLiveness } from "../workload/workload.ts";
import type { Chance } from "../world/chance.ts";
import { boundMs, timeoutsMs } from "./bounds.ts";
import { type Core, mayMiss } from "./core.ts";
import { stuck } from "./coreChecks.ts";
import { areLed, sound } from "./progress.ts";

const invariant = "L17 leases pass on";
/** Allows for the drift of a healed leader's clock (5%) and the drift that leases tolerate (2%). */
const slowerClocks = 1.07;

export async function checkLeases(simulation: FaultySimulation, core: Core, chance: Chance): Promise<void> {
  const { history, workload } = simulation;
  const { leases } = workload;
  if (leases?.areWanted !== true) return;
  const hosts = sound(simulation, core.hosts);
  // A restarted set may still be electing. If it finds no leader, an earlier check has already found an
  // exemption.
  if (!(await runFor(simulation, boundMs(simulation, 10), () => areLed(simulation, hosts)))) return;
  if (!(await checkLeftOvers(simulation, core, hosts, leases))) return;
  await checkPassingOn(simulation, core, leases, chance);
  if (history.violations.length > 0) return;
  history.mark("lease passed on in a healed core");
  if (chance.happens(0.5)) await checkShortTerms(simulation, core, leases.candidate(), chance);
}

/** A dead holder expires although each leader transfers its leadership or crashes after a quarter of the TTL. */
async function checkShortTerms(
  simulation: FaultySimulation,
  core: Core,
  holder: LeaseCandidate,
  chance: Chance,
): Promise<void> {
  const { cluster, history } = simulation;
  const name = "short terms";
  const maxTerms = 10;
  const termMs = Math.ceil(timeoutsMs(simulation, 3));
  const timeoutMs = boundMs(simulation, 20);
  const hosts = sound(simulation, core.hosts);
  holder.ask(name, timeoutMs, 4 * termMs);
  if (!(await runFor(simulation, timeoutMs, () => holder.isHolder))) {
    stuck(simulation, core, invariant, `did not grant a free lease within ${timeoutMs} ms`);
    return;
  }
  holder.vanish(chance.happens(0.5));
  for (let terms = 0; terms < maxTerms; terms += 1) {
    await runFor(simulation, timeoutMs, () => areLed(simulation, hosts));
    await runFor(simulation, termMs);
    if (holder.hasExpired(name) || history.violations.length > 0) return;
    const leader = cluster.leader();
    if (leader === undefined) continue;
    const others = hosts.filter((host) => host !== leader);
    if (hosts.includes(leader) && mayMiss(simulation, core, leader) && chance.happens(0.5)) {
      cluster.crash(leader, false);
      cluster.start(leader);
    } else if (others.length > 0) cluster.transfer(leader, chance.pick(others).name);
  }
  stuck(
    simulation,
    core,
    invariant,
    `did not expire dead holder ${holder.name} in ${maxTerms} terms of a quarter of its TTL`,
  );
}

/** Checks that the leases of clients that left during the safety phase are freed. */
async function checkLeftOvers(
  simulation: FaultySimulation,
  core: Core,
  hosts: readonly FaultyHost[],
  leases: LeaseLiveness,
): Promise<boolean> {
  const withinMs = slowerClocks * leases.longestTtlMs + timeoutsMs(simulation, 10);
  const isDone = (): boolean => areLed(simulation, hosts) && leases.leftOver() === undefined;
  if (await runFor(simulation, withinMs, isDone)) return true;
  stuck(simulation, core, invariant, `has had a leader for ${withinMs} ms, but ${leases.leftOver()}`);
  return false;
}

async function checkPassingOn(
  simulation: FaultySimulation,
  core: Core,
  leases: LeaseLiveness,
  chance: Chance,
): Promise<void> {
  const { history, world } = simulation;
  const [living, dying, waiting] = [leases.candidate(), leases.candidate(), leases.candidate()];
  const patienceMs = boundMs(simulation, 20);
  const isAnswered = async (sentence: string, isSo: () => boolean): Promise<boolean> => {
    if (await runFor(simulation, patienceMs, isSo)) return true;
    stuck(simulation, core, invariant, `${sentence} within ${patienceMs} ms`);
    return false;
  };
  living.ask("kept", patienceMs);
  dying.ask("passed on", patienceMs);
  const areHeld = (): boolean => living.isHolder && dying.isHolder;
  if (!(await isAnswered("did not grant a free lease", areHeld))) return;
  waiting.ask("passed on", 3 * patienceMs);
  if (!(await isAnswered("did not queue a waiter", () => waiting.isQueued("passed on")))) return;
  const elections = history.leaders.size;
  const diedMs = world.timeline.nowMs;
  dying.vanish(chance.happens(0.5));
  // Each new leader restarts the TTL, minus the idle time that was checkpointed.
  const boundNowMs = (): number =>
    (1 + history.leaders.size - elections) * (slowerClocks * dying.ttlMs + timeoutsMs(simulation, 3));
  const elapsedMs = (): number => world.timeline.nowMs - diedMs;
  while (elapsedMs() < boundNowMs()) {
    const leftMs = boundNowMs() - elapsedMs();
    if (await runFor(simulation, leftMs, () => waiting.isHolder)) break;
    if (history.violations.length > 0) return;
  }
  const passedMs = elapsedMs();
  // Wait long enough for the live holder's lease to expire if its renewals were ignored.
  await runFor(simulation, slowerClocks * living.ttlMs);
  judge(simulation, core, { living, waiting }, passedMs);
}

function judge(
  simulation: FaultySimulation,
  core: Core,
  { living, waiting }: { readonly living: LeaseCandidate; readonly waiting: LeaseCandidate },
  elapsedMs: number,
): void {
  if (!waiting.isHolder) {
    const ms = Math.round(elapsedMs);
    stuck(
      simulation,
      core,
      invariant,
      `has not passed a lease on to ${waiting.name} ${ms} ms after its holder died`,
    );
  }
  if (living.loss !== undefined) {
    stuck(simulation, core, invariant, `took a lease from live client ${living.name}: ${living.loss}`);
  }
  living.leave();
  waiting.leave();
}
