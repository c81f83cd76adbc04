/** The checks that all phases share. Each returns false if the run has a violation, or has used an excuse to end. */
import type { SimulatedHost } from "../../cluster/host.ts";
import type { InvariantName } from "../../invariants/names.ts";
import { runFor, type Simulation } from "../../setup.ts";
import { Deadline } from "./deadline.ts";
import { isExcused } from "./excuses.ts";
import type { HealthySet } from "./healthySet.ts";
import { intactHosts, pending } from "./pending.ts";
import { observeActivity } from "./quiescence.ts";

const requestTimeoutMs = 1_000;
const retryMs = 50;

/** Checks that a set that the caller has healed converges, serves requests and becomes idle. */
export async function checkHealthySet(simulation: Simulation, healthy: HealthySet): Promise<boolean> {
  const isLive =
    (await checkSettled(simulation, healthy)) &&
    (await checkSteadyService(simulation, healthy)) &&
    (await checkIdle(simulation, healthy));
  if (isLive) simulation.history.probe("checked liveness");
  return isLive;
}

/** Checks that nothing stays pending, and that the nodes then have equal states. */
export async function checkSettled(
  simulation: Simulation,
  healthy: HealthySet,
  deadline: Deadline = new Deadline(simulation, healthy),
): Promise<boolean> {
  if (!(await deadline.waitFor(() => pending(simulation, healthy)))) return false;
  const [first, ...others] = intactHosts(simulation, healthy.hosts);
  const digest = first?.running?.digest();
  const other = others.find(({ running }) => running?.digest() !== digest);
  simulation.history.require(
    other === undefined,
    "replica equality",
    () => `${other?.name} and ${first?.name} have applied the same entries and hold different states`,
  );
  return other === undefined;
}

/** Checks that a round of requests passes without an election, at the latest the first round after the deadline. */
async function checkSteadyService(simulation: Simulation, healthy: HealthySet): Promise<boolean> {
  const { leaders } = simulation.history;
  const deadline = new Deadline(simulation, healthy);
  for (;;) {
    const elections = leaders.size;
    const isLast = deadline.leftMs === 0;
    if (!(await checkService(simulation, healthy, { each: 10 }))) return false;
    if (leaders.size === elections) return true;
    if (isLast) {
      return deadline.miss({ invariant: "stable leader", message: "requests keep causing elections" });
    }
  }
}

/** Checks that an idle period begins before the deadline. Until then, the leader and the members may change. */
export async function checkIdle(simulation: Simulation, healthy: HealthySet): Promise<boolean> {
  const deadline = new Deadline(simulation, healthy);
  while (await checkSettled(simulation, healthy, deadline)) {
    const activity = await observeActivity(simulation, healthy);
    if (activity === undefined) return checkSettled(simulation, healthy);
    if (deadline.leftMs === 0) return deadline.miss(activity);
    simulation.history.probe(`idle period interrupted: ${activity.invariant}`);
  }
  return false;
}

interface Service {
  /** The number of reads, and of writes, through each host. Default: 1. */
  readonly each?: number;
  /** Default: the intact members in the set. */
  readonly hosts?: readonly SimulatedHost[];
  readonly invariant?: InvariantName;
}

/** Checks that reads and writes succeed through every host. */
export async function checkService(
  simulation: Simulation,
  healthy: HealthySet,
  { each = 1, hosts = intactHosts(simulation, healthy.hosts), invariant = "service" }: Service = {},
): Promise<boolean> {
  const { cluster, workload } = simulation;
  const deadline = new Deadline(simulation, healthy);
  // The leader must serve writes too, even if it is not in `hosts`. The filter removes every host if the simulation
  // runs a custom state machine.
  const writers = cluster.hosts.filter(
    (host) => (hosts.includes(host) || host === cluster.leader()) && workload.takesWrites(host),
  );
  for (const host of hosts) {
    if (!(await succeeds(simulation, deadline, each, () => workload.read(host, requestTimeoutMs)))) {
      return deadline.miss({ invariant, message: `${host.name} serves no read` });
    }
  }
  for (const host of writers) {
    const write = async (): Promise<boolean> => {
      const writer = hosts.includes(host) && workload.takesWrites(host) ? host : cluster.leader();
      return writer !== undefined && workload.write(writer, requestTimeoutMs);
    };
    if (!(await succeeds(simulation, deadline, each, write))) {
      return deadline.miss({ invariant, message: `${host.name} serves no write` });
    }
  }
  return true;
}

/** Repeats the attempt until it has succeeded `times` times. Returns false at the deadline. */
async function succeeds(
  simulation: Simulation,
  deadline: Deadline,
  times: number,
  attempt: () => Promise<boolean>,
): Promise<boolean> {
  let successes = 0;
  while (successes < times && deadline.leftMs > 0) {
    const leader = simulation.cluster.leader();
    if (leader !== undefined && isExcused(simulation, "starved leader", leader)) leader.process?.starve(0);
    let outcome: boolean | undefined;
    void attempt().then((worked) => {
      outcome = worked;
    });
    await runFor(simulation, deadline.leftMs, () => outcome !== undefined);
    if (outcome === true) successes += 1;
    else await runFor(simulation, retryMs);
  }
  return successes === times;
}
