/**
 * Every step of a liveness check has the same deadline. It is generous, so a random run reports a cluster that is
 * stuck, and not one that is slow. Scripted tests check how fast a cluster recovers.
 */
import { type Member, newestConfiguration } from "@quorate/raft";
import type { InvariantName } from "../../invariants/names.ts";
import { runFor, type Simulation } from "../../setup.ts";
import { isExcused } from "./excuses.ts";
import { type HealthySet, namesOf } from "./healthySet.ts";
import type { Pending } from "./pending.ts";

const defaultElectionTimeoutMaxMs = 300;
const deadlineTimeouts = 200;
/** A follower may receive the whole log one entry at a time, from a disk that needs 100 ms for a read. */
const perEntryMs = 200;

/** Returns `timeouts` times the longest election timeout of any running node, or the default if that is longer. */
export function timeoutsMs({ cluster, profile }: Simulation, timeouts: number): number {
  const options = [profile.options, ...cluster.hosts.map(({ member }) => member?.state?.options)];
  const allMs = options.map((each) => each?.electionTimeoutMaxMs ?? 0);
  return timeouts * Math.max(defaultElectionTimeoutMaxMs, ...allMs);
}

/** The deadline of one step. Its time starts when it is created. */
export class Deadline {
  readonly withinMs: number;
  readonly #untilMs: number;
  readonly #simulation: Simulation;
  readonly #healthy: HealthySet;

  constructor(simulation: Simulation, healthy: HealthySet) {
    const { history, world } = simulation;
    this.#simulation = simulation;
    this.#healthy = healthy;
    this.withinMs =
      healthy.withinMs ?? timeoutsMs(simulation, deadlineTimeouts) + perEntryMs * history.commitIndex;
    this.#untilMs = world.scheduler.nowMs + this.withinMs;
  }

  /** 0 once the deadline has passed or the run has a violation. */
  get leftMs(): number {
    const { history, world } = this.#simulation;
    return history.violations.length > 0 ? 0 : Math.max(0, this.#untilMs - world.scheduler.nowMs);
  }

  /** Runs until nothing is pending, and returns true. At the deadline, reports what is pending and returns false. */
  async waitFor(pending: () => Pending | undefined): Promise<boolean> {
    if (await runFor(this.#simulation, this.leftMs, () => pending() === undefined)) return true;
    const left = pending();
    return left !== undefined && this.miss(left);
  }

  /** Like `waitFor`, for a single condition. `message` describes the failure. */
  until(isMet: () => boolean, invariant: InvariantName, message: string): Promise<boolean> {
    return this.waitFor(() => (isMet() ? undefined : { invariant, message }));
  }

  miss({ invariant, message }: Pending): false {
    return failUnlessExcused(
      this.#simulation,
      this.#healthy,
      invariant,
      `after ${this.withinMs} ms, ${message}`,
    );
  }
}

/** Reports a lack of progress as the run's first violation. If the set has an excuse, only notes it in the trace. */
export function failUnlessExcused(
  simulation: Simulation,
  healthy: HealthySet,
  invariant: InvariantName,
  message: string,
): false {
  const { history, world } = simulation;
  if (history.violations.length > 0) return false;
  const names = ["damaged bootstrap", "no quorum"] as const;
  const excuse = names.find((name) => isExcused(simulation, name, healthy));
  if (excuse === undefined) {
    history.fail(invariant, `${message}; healed: ${namesOf(healthy)}; ${describeCluster(simulation)}`);
  } else {
    world.trace.note("##", `${message}, but an excuse applies: ${excuse}`);
  }
  return false;
}

/** Summarizes the nodes and the membership for a violation message. */
export function describeCluster(simulation: Simulation): string {
  return `${describeNodes(simulation)}; ${describeMembership(simulation)}`;
}

function describeNodes({ cluster }: Simulation): string {
  return cluster.hosts
    .map((host) => {
      const state = host.member?.state;
      if (!host.isUp) return `${host.name} down (${host.stopReason ?? "killed"})`;
      const paused = host.isPaused ? " paused" : "";
      if (state === undefined) return `${host.name} uninitialized${paused}`;
      const { role, currentTerm, commitIndex, log, recoveryTarget } = state;
      const recovering = recoveryTarget === undefined ? "" : " recovering";
      return `${host.name} ${role}${recovering}${paused} t${currentTerm} commit ${commitIndex}/${log.lastIndex}`;
    })
    .join(", ");
}

/** Describes the leader's newest configuration. */
function describeMembership({ cluster }: Simulation): string {
  const state = cluster.leader()?.member?.state;
  if (state === undefined) return "no leader";
  const { index, configuration } = newestConfiguration(state.log);
  const { voters, outgoing, learners } = configuration;
  const names = (members: readonly Member[]): string => members.map(({ id }) => id).join(" ");
  const coming = learners.map(
    ({ id, promotes, replaces }) => `${id}${promotes ? ` (to replace ${replaces ?? "no voter"})` : ""}`,
  );
  return `entry ${index}: voters ${names(voters)}, outgoing ${names(outgoing)}, learners ${coming.join(" ")}`;
}
