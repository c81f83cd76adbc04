import type { SimulatedCluster } from "../../cluster/cluster.ts";
import type { SimulatedHost } from "../../cluster/host.ts";
import { acceptError } from "../../invariants/errors.ts";
import { outcomeOf, type WorkloadStats } from "../workload.ts";

/** Performs and checks a linearizable read. Resolves with true on success. Never settles if the node dies first. */
export async function readAt(
  cluster: SimulatedCluster,
  host: SimulatedHost,
  timeoutMs: number,
  acknowledged: number,
  stats: WorkloadStats,
): Promise<boolean> {
  const machine = host.running?.list?.machine ?? host.running?.instance;
  if (host.running === undefined || machine === undefined) return false;
  const { history } = cluster.checks;
  // The read must see every entry that was committed or acknowledged when the read began.
  const committed = history.commitIndex;
  const ended = cluster.world.trace.observer?.operated(host.name, "read", "read index");
  const abort = abortAfter(cluster, host, timeoutMs);
  try {
    const { index, asLeader } = await host.running.raft.readIndex({ signal: abort.signal });
    ended?.("ok");
    stats.reads += 1;
    const seen = machine.appliedIndex;
    history.probe(asLeader ? "read by a leader" : "read by a follower");
    history.require(
      index >= committed && seen >= index && seen >= acknowledged,
      "linearizable reads",
      () =>
        `${host.name} serves a read at index ${index} with applied index ${seen}, but index ${committed} ` +
        `was committed and index ${acknowledged} was acknowledged before the read began`,
    );
    return true;
  } catch (error) {
    ended?.(outcomeOf(error));
    acceptError(history, host.name, error, ["ABORTED"]);
    stats.readsFailed += 1;
    return false;
  } finally {
    abort.cancel();
  }
}

/** Returns a signal that aborts after `timeoutMs`. The timer runs in the node's process. */
export function abortAfter(
  cluster: SimulatedCluster,
  host: SimulatedHost,
  timeoutMs: number,
): { signal: AbortSignal; cancel: () => void } {
  const controller = new AbortController();
  const cancel = cluster.world.scheduler.schedule(timeoutMs, host.process, () => controller.abort());
  return { signal: controller.signal, cancel };
}
