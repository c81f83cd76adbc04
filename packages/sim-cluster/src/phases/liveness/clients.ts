/** A client that reaches a healthy quorum must keep working, whatever is wrong with the node that it has used. */
import { errorText } from "@quorate/base";
import type { Lease } from "@quorate/client";
import type { SimulatedHost } from "../../cluster/host.ts";
import { setHanging } from "../../environment/disk/stores.ts";
import type { DeterministicRandom } from "../../environment/random.ts";
import type { Simulation } from "../../setup.ts";
import { checkIdle, checkService } from "./checks.ts";
import { Deadline } from "./deadline.ts";
import { allNodes, canSpare, type HealthySet, isRunning } from "./healthySet.ts";
import { intactHosts, type Pending } from "./pending.ts";

const invariant = "sick node";
/** A node that lacks this many committed entries has stopped. A healthy one lacks only the last write. */
const stuckEntries = 8;

/** Every watch must reconnect and catch up. */
export function pendingWatches({ workload }: Simulation): Pending | undefined {
  const watches = workload.incompleteWatches?.();
  if (watches === undefined) return undefined;
  return { invariant: "complete watches", message: `watches are missing events: ${watches}` };
}

/** Checks the connected clients, and the embedded clients of the faulty nodes that reach the healthy set. */
export async function checkClients(simulation: Simulation, healthy: HealthySet): Promise<boolean> {
  const { paths } = simulation.world;
  const reachesSet = (host: SimulatedHost): boolean =>
    isRunning(host) &&
    healthy.hosts.every(({ name }) => paths.isIntact(host.name, name) && paths.isIntact(name, host.name));
  const hosts = healthy.outside.filter((host) => host.running?.store !== undefined && reachesSet(host));
  if (hosts.length > 0) simulation.history.probe("client of a faulty node");
  return (
    (await checkService(simulation, healthy, { invariant, hosts })) &&
    new Deadline(simulation, healthy).waitFor(() => pendingWatches(simulation))
  );
}

/** Lets the disk of a random member hang for good. All faults must be healed. */
export async function checkSickNode(simulation: Simulation, random: DeterministicRandom): Promise<void> {
  const { history, workload, world } = simulation;
  const all = allNodes(simulation);
  if (!(await checkIdle(simulation, all))) return;
  const members = intactHosts(simulation, all.hosts);
  const candidates = members.filter((host) => canSpare(simulation, all, host));
  if (candidates.length === 0) return;
  const sick = random.pick(candidates);
  const healthy = { hosts: all.hosts.filter((host) => host !== sick), outside: [sick] };
  workload.watchThrough?.(sick);
  if (!(await new Deadline(simulation, all).waitFor(() => pendingWatches(simulation)))) return;
  world.trace.announce("fault", `the disk of ${sick.name} hangs for good`);
  setHanging(sick.diskProfile, true);
  // The node goes on applying entries until the leader's window is full.
  const writers = { invariant, hosts: [random.pick(members.filter((host) => host !== sick))] } as const;
  while (history.commitIndex - (sick.member?.state?.commitIndex ?? 0) < stuckEntries) {
    if (!(await checkService(simulation, healthy, writers))) return;
  }
  if ((await checkJobStarts(simulation, healthy, sick)) && (await checkClients(simulation, healthy))) {
    history.probe("checked a sick node");
  }
}

/** The job must start without an error, and so under its first grant. */
function checkJobStarts(simulation: Simulation, healthy: HealthySet, host: SimulatedHost): Promise<boolean> {
  let hasStarted = false;
  let problem: string | undefined;
  const onError = (error: unknown): void => {
    problem ??= errorText(error);
  };
  const work = (lease: Lease): Promise<void> => {
    hasStarted = problem === undefined;
    return lease.release();
  };
  host.running?.store?.election("sick node").lead(work, { onError }).catch(onError);
  return new Deadline(simulation, healthy).waitFor(() => {
    const message = `the job of ${host.name} does not start: ${problem ?? "there is no error"}`;
    return hasStarted ? undefined : { invariant, message };
  });
}
