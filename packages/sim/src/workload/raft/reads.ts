import { QuorateError } from "@quorate/base";
import type { SimulatedCluster, SimulatedHost } from "../../cluster/cluster.ts";
import type { FaultyHost } from "../../cluster/types.ts";
import type { History } from "../../invariants/history.ts";
import type { WorkloadStats } from "../workload.ts";
import { outcomeOf } from "../workload.ts";

/** Performs and checks a linearizable read. Resolves with true on success. Never settles if the node dies first. */
export async function readAt(
  cluster: SimulatedCluster,
  host: SimulatedHost,
  timeoutMs: number,
  acknowledged: number,
  stats: WorkloadStats,
): Promise<boolean> {
  const machine = host.running?.list?.machine ?? host.running?.replica;
  if (host.running === undefined || machine === undefined) return false;
  const { history } = cluster.checks;
  const floor = { committed: history.commitIndex, acknowledged };
  const ended = cluster.world.trace.observer?.operated(`at ${host.name}`, "read", "read index");
  const abort = abortAfter(cluster, host, timeoutMs);
  try {
    const point = await host.running.raft.readIndex({ signal: abort.signal });
    ended?.("ok");
    stats.reads += 1;
    checkRead(history, host, floor, { ...point, seen: machine.appliedIndex });
    return true;
  } catch (error) {
    ended?.(outcomeOf(error));
    if (!(error instanceof QuorateError)) throw error;
    stats.readsFailed += 1;
    return false;
  } finally {
    abort.cancel();
  }
}

/**
 * The highest committed index and the highest acknowledged index when a read began. The read must see the entries up to
 * both indexes.
 */
export interface ReadFloor {
  readonly committed: number;
  readonly acknowledged: number;
}

/** Checks a read. `index` is its read index, and `seen` is the node's applied index when the node served the read. */
export function checkRead(
  history: History,
  host: FaultyHost,
  { committed, acknowledged }: ReadFloor,
  { index, seen, asLeader }: { readonly index: number; readonly seen: number; readonly asLeader: boolean },
): void {
  history.probe(asLeader ? "read by a leader" : "read by a follower");
  history.require(
    index >= committed && seen >= index && seen >= acknowledged,
    "linearizable reads",
    () =>
      `${host.name} serves a read at index ${index} with applied index ${seen}, but index ${committed} ` +
      `was committed and index ${acknowledged} was acknowledged before the read began`,
  );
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
